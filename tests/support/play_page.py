"""Operate the page of `daadkvs play` in a browser."""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from math import dist
from pathlib import Path
from typing import Any

import pytest

from scripts.dev.browser import closed_on_failure
from scripts.dev.driver import LIMIT_SECONDS
from support.clicks import EVENT_CLOCK
from support.older_browser import WITHOUT_NEWER_FUNCTIONS
from support.playing import PlayProcess
from tools.play.lessons import catalogue

type OpenPage = Callable[..., Any]
"""The fixture `open_page`."""

LECTURE = {"width": 1280, "height": 800}
LAPTOP = {"width": 1366, "height": 768}
LOW_LAPTOP = {"width": 1366, "height": 650}
PHONE = {"width": 390, "height": 780}

HIGHEST_SPEED = 4
SKIPPING_SPEED = 400
"""Faster than the page offers. Each message is still drawn, but only for a frame, which saves most of the CPU time."""

BRANCH_UNDO = "#notice button:text('Undo')"

IS_IN_VIEW = """node => {
    const {x, y, width, height} = node.getClientRects()[0];
    return node.contains(document.elementFromPoint(x + width / 2, y + height / 2));
}"""

OVERLAPS = """(allowsLines) => {
    const all = (selector) => [...document.querySelectorAll(selector)];
    const boxes = (selector) => all(selector).map((node) => [node.textContent, node.getBoundingClientRect()]);
    const covers = (box, {x, y}) => box.left < x && x < box.right && box.top < y && y < box.bottom;
    const points = (path, count) => Array.from({length: count}, (_, step) =>
        path.getPointAtLength(path.getTotalLength() * step / count).matrixTransform(path.getScreenCTM()));
    const [lines, bodies] = [".line", ".body"].map((selector) => all(selector).flatMap((path) => points(path, 40)));
    const hit = (selector, spots) => boxes(selector).filter(([, box]) => spots.some((spot) => covers(box, spot)));
    const gap = (a, b) => Math.max(a.left - b.right, b.left - a.right, a.top - b.bottom, b.top - a.bottom);
    const touching = all("[data-id]").flatMap(({dataset: {id}}) => {
        const others = boxes(`[data-id]:not([data-id="${id}"]) :is(.body, .node-clock, .labels text)`);
        return boxes(`[data-id="${id}"] .labels text`).filter(([, box]) => others.some(([, one]) => gap(box, one) < 3));
    });
    // A message has round ends, so the corners of its bounding box may be over a node while the message is not.
    const fills = (shape, spot) => shape.isPointInFill(spot.matrixTransform(shape.getScreenCTM().inverse()));
    const covering = all(".message rect").filter((shape) => bodies.some((spot) => fills(shape, spot)));
    const messages = [...covering.map(({parentNode}) => parentNode.textContent), ...hit(".message text", bodies)];
    return [...touching, ...hit(".labels text", allowsLines ? bodies : [...lines, ...bodies]), ...messages];
}"""
"""A script that returns the labels and messages that touch something else. With true, lines may cross labels."""


def starting_with(lesson: str) -> pytest.MarkDecorator:
    """Make the fixture `play` start with a lesson. That is cheaper than `open_lesson`, which needs a second cluster."""
    return pytest.mark.parametrize("play", [lesson], indirect=True)


@contextmanager
def visited(browser: Any, address: str, speed: int = HIGHEST_SPEED, **options: Any) -> Iterator[Any]:
    """Open the page, and fail on any script error. *options* go to `Browser.new_context`."""
    with closing(browser.new_context(**{"viewport": LECTURE, **options})) as context:
        page = context.new_page()
        page.set_default_timeout(LIMIT_SECONDS * 1000)
        messages: list[str] = []
        page.on("console", lambda message: messages.append(message.text))
        page.add_init_script(EVENT_CLOCK)
        page.add_init_script(WITHOUT_NEWER_FUNCTIONS)
        with closed_on_failure(page):
            page.goto(address)
            if speed != HIGHEST_SPEED:
                page.locator("#speed").evaluate("(menu, speed) => menu.add(new Option(speed, speed))", speed)
            page.select_option("#speed", str(speed))
            yield page
        assert [text for text in messages if not text.startswith("Failed to load resource")] == []


def shown(page: Any, line: int | None = None) -> None:
    """Wait until nothing moves, and the picture shows the cluster after *line* if one is given."""
    page.locator(f"html[data-shown{f'={str(line)!r}' if line else ''}] #stage[data-still=true]").wait_for()


def expect(page: Any, selector: str, text: str) -> None:
    """Wait for a visible element that contains *text*."""
    page.locator(selector, has_text=text).first.wait_for()


def texts(page: Any, selector: str) -> list[str]:
    """Return the text of each matching element."""
    return list(page.locator(selector).all_text_contents())


def rows(page: Any, selector: str) -> list[str]:
    """Return the rows of the first table in an element, with single spaces between cells."""
    return [" ".join(row.split()) for row in page.locator(f"{selector} table").first.locator("tr").all_inner_texts()]


def centre(page: Any, node_id: int) -> tuple[float, float]:
    """Scroll the picture into view, and return the position of a server or client."""
    page.locator("#stage").scroll_into_view_if_needed()
    return middle(page, f'[data-id="{node_id}"] .body')


def middle(page: Any, selector: str) -> tuple[float, float]:
    """Return the position of the middle of an element."""
    box = page.locator(selector).bounding_box()
    return box["x"] + box["width"] / 2, box["y"] + box["height"] / 2


def places(page: Any, selector: str = "[data-id]") -> dict[str, list[float]]:
    """Return the position on the screen of each matching server or client."""
    script = "nodes => nodes.map(node => [node.dataset.id, [node.getScreenCTM().e, node.getScreenCTM().f]])"
    return dict(page.locator(selector).evaluate_all(script))


def assert_unmoved(before: dict[str, list[float]], after: dict[str, list[float]]) -> None:
    """Assert that every node of *before* is still in its place."""
    moved = [node for node in before if dist(before[node], after[node]) > 1]
    assert not moved, moved


def enter(page: Any, *lines: str) -> None:
    """Type commands into the command field."""
    for line in lines:
        page.fill("#command", line)
        page.press("#command", "Enter")


def paste(page: Any, selector: str, text: str) -> None:
    """Paste a text into a field from the clipboard."""
    copy = """text => addEventListener("copy", (event) => {
        event.clipboardData.setData("text/plain", text);
        event.preventDefault();
    }, {once: true})"""
    page.evaluate(copy, text)
    page.press(selector, "ControlOrMeta+c")
    page.press(selector, "ControlOrMeta+v")


def drag(page: Any, start: tuple[float, float], end: tuple[float, float]) -> None:
    """Drag the mouse from one position to another."""
    page.mouse.move(*start)
    page.mouse.down()
    page.mouse.move(*end, steps=2)
    page.mouse.up()


def edit(page: Any, old: str, new: str) -> None:
    """Replace the first occurrence of a text in the editor, and run the script."""
    page.click("#edit")
    text = page.input_value("textarea")
    assert old in text
    page.fill("textarea", text.replace(old, new, 1))
    page.click("dialog button:text('Run')")
    page.locator("dialog").wait_for(state="hidden")


def choose_file(page: Any, path: Path) -> None:
    """Choose a file in the dialog of Open."""
    with page.expect_file_chooser() as chooser:
        page.click("dialog :text('Choose a file')")
    chooser.value.set_files(path)


def open_path(page: Any, path: Path) -> None:
    """Open a file with the Open button, and wait until its dialog has closed."""
    page.click("#open")
    choose_file(page, path)
    page.locator("dialog").wait_for(state="hidden")


def press(page: Any, key: str, label: str) -> None:
    """Press a key in a lesson, and wait until nothing moves and the main button's label matches the pattern *label*."""
    page.keyboard.press(key)
    page.locator(f"#go-on:text-matches('{label}')").wait_for()
    shown(page)


def pause_at_a_message(page: Any, selector: str = ".message") -> None:
    """Have Pause pressed as soon as the next matching message is drawn."""
    script = """selector => new MutationObserver((_, observer) => {
        if (!stage.querySelector(selector)) return;
        observer.disconnect();
        pause.onclick();
    }).observe(stage, {childList: true, subtree: true})"""
    page.evaluate(script, selector)


def open_lesson(page: Any, play: PlayProcess, name: str) -> None:
    """Open a lesson, and wait until its setup is shown."""
    play.post("lesson", name=name)
    expect(page, "#topic", catalogue()[name].title)
    shown(page, len(play.until_done()))


def skip_steps(play: PlayProcess, count: int) -> None:
    """Run *count* steps of the current lesson, without a page."""
    for _ in range(count):
        play.post("go-on")


def run_step(page: Any) -> None:
    """Go to the next question of a lesson, run it, and wait for the end of its animation."""
    page.locator("#go-on:text('Next')").wait_for()
    while page.inner_text("#go-on") == "Next":
        page.click("#go-on")
        shown(page)
    page.click("#go-on:text('Run')")
    page.locator("#go-on:text-matches('Next|More')").wait_for()
    shown(page)
