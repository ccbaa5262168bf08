"""Helpers for driving the HTML report in a browser."""

from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from scripts.dev.browser import VIEWPORT, loaded, new_tab
from scripts.dev.driver import ROOT, run
from support.clicks import EVENT_CLOCK
from support.older_browser import WITHOUT_NEWER_FUNCTIONS
from support.pages import report

LESSON_SCRIPT = ROOT / "tests" / "tools" / "report" / "sessions.txt"


SIZES = {"laptop": (1280, 800), "monitor": (1920, 1080), "phone": (390, 844)}


_idle_tabs: defaultdict[Any, list[Any]] = defaultdict(list)
"""By browser. Loading a report in a used tab takes less than half the CPU time, since its process is running."""


@contextmanager
def _tab(chromium: Any, viewport: dict[str, int] = VIEWPORT, **media: str) -> Iterator[Any]:
    """Lend an empty tab. A report keeps its state in the URL alone, so it leaves nothing there for the next."""
    idle = _idle_tabs[chromium]
    page = idle.pop() if idle else new_tab(chromium, WITHOUT_NEWER_FUNCTIONS)
    try:
        page.set_viewport_size(viewport)
        page.emulate_media(**{"media": "null", "color_scheme": "light", "reduced_motion": "no-preference", **media})
        yield page
        page.goto("about:blank")
        page.mouse.move(-1, -1)  # or it would hover over the next report
    except BaseException:
        page.context.close()
        raise
    idle.append(page)


@contextmanager
def opened(browser: Any, path: Path, query: str = "", **options: Any) -> Iterator[Any]:
    """Open a report in an older browser in which quick clicks are not double clicks.

    *options* are `viewport`, `color_scheme` and `reduced_motion`. Chromium's tab is used again, so a test must not add
    init scripts, routes or listeners to it.
    """
    with ExitStack() as stack:
        if browser.browser_type.name == "chromium":
            page = stack.enter_context(_tab(browser, **options))
        else:
            page = new_tab(browser, WITHOUT_NEWER_FUNCTIONS, **options)
            stack.callback(page.context.close)
        stack.enter_context(loaded(page, path, query))
        page.evaluate(f"() => {EVENT_CLOCK}")
        yield page


def make_report(folder: Path, *arguments: str | Path) -> Path:
    """Run scripts/report.py and return the path of the report."""
    done = report(*arguments, "-o", folder / "report.html")
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
    return folder / "report.html"


def record(script: str, folder: Path, *options: str) -> Path:
    """Run a script and return its trace directory, which also holds its history."""
    result = run(
        script, "--trace", str(folder), "--history", str(folder / "history"), "--gossip-interval", "0", *options
    )
    assert result.status == 0, result.stderr
    return folder


def size(name: str) -> dict[str, int]:
    width, height = SIZES[name]
    return {"width": width, "height": height}


def boxes(page: Any, selector: str) -> list[dict[str, Any]]:
    """Return the bounding boxes of the visible elements that match a selector."""
    found: list[dict[str, Any]] = page.evaluate(
        """selector => [...document.querySelectorAll(selector)].filter((one) => one.checkVisibility()).map((one) => {
            const {left, right, top, bottom} = one.getBoundingClientRect();
            const name = one.id || one.className.baseVal || one.className || one.textContent;
            return {name, left, right, top, bottom};
        }).filter(({left, right, top, bottom}) => right > left && bottom > top)""",
        selector,
    )
    return found


def assert_no_overlap(found: list[dict[str, Any]]) -> None:
    for number, one in enumerate(found):
        for other in found[number + 1 :]:
            apart = (
                one["right"] <= other["left"] + 1
                or other["right"] <= one["left"] + 1
                or one["bottom"] <= other["top"] + 1
                or other["bottom"] <= one["top"] + 1
            )
            assert apart, f"{one} covers {other}"


def current(page: Any) -> str:
    text: str = page.locator("#lines .current .text").inner_text()
    return text


def reported(script: str, folder: Path, *options: str) -> Path:
    """Run a script and return the path of its report."""
    result = run(script, "--trace", str(folder / "trace"), *options)
    assert result.status == 0, result.stderr
    done = report(folder / "trace", "-o", folder / "report.html")
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
    return folder / "report.html"


def mark(page: Any, text: str, style: str = "") -> Any:
    """Scroll to the event with this text and return its mark."""
    number = page.evaluate(
        "([text, look]) => run.events.findIndex((event, number) =>"
        " event.text === text && layout.marks.includes(number) && (!look || run.styleOf(event) === look))",
        [text, style],
    )
    assert number >= 0, f"no mark says {text}"
    page.evaluate("number => diagram.goTo(number)", number)
    return page.locator(f'.mark[data-event="{number}"]')


def filter_key(page: Any, key: str) -> None:
    """Filter by key."""
    page.evaluate("document.getElementById('menu').open = true")
    page.fill("#key", key)


def toggle(page: Any, kind: str) -> None:
    """Toggle the filter for one kind of event."""
    page.evaluate("document.getElementById('menu').open = true")
    page.click(f'[data-kind="{kind}"]')


def table(page: Any) -> list[list[str]]:
    """Return the text of the stores table, by row and cell."""
    cells = "rows => rows.map((row) => [...row.cells].map((cell) => cell.textContent))"
    rows: list[list[str]] = page.locator("#table tr").evaluate_all(cells)
    return rows
