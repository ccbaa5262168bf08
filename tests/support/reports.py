"""Helpers for driving the HTML report in a browser."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from scripts.dev import browser
from scripts.dev.driver import ROOT, run
from support.clicks import EVENT_CLOCK
from support.older_browser import WITHOUT_NEWER_FUNCTIONS
from support.pages import report

LESSON_SCRIPT = ROOT / "tests" / "tools" / "report" / "sessions.txt"


SIZES = {"laptop": (1280, 800), "monitor": (1920, 1080), "phone": (390, 844)}


@contextmanager
def opened(*arguments: Any, **options: Any) -> Iterator[Any]:
    """Open a report as `browser.opened` does, in an older browser in which quick clicks are not double clicks."""
    with browser.opened(*arguments, init_script=WITHOUT_NEWER_FUNCTIONS, **options) as page:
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
    rows = page.locator("#table tr").all()
    return [[cell.text_content() for cell in row.locator("th, td").all()] for row in rows]
