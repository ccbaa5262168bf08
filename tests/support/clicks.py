"""Decide how far apart a page sees a test's clicks.

A page takes two quick clicks in one place for a double click. A test is quicker than a person, and a busy machine is
slower, so the time of the events is set instead of measured.
"""

from typing import Any

from support.pages import wait_for_frame

EVENT_CLOCK = """{
    let now = 0;
    window.pressGaps = [];
    addEventListener("pointerdown", () => { now += pressGaps.shift() ?? 1000; }, true);
    Object.defineProperty(Event.prototype, "timeStamp", {get: () => now});
}"""
"""An init script that puts a second between any two presses, unless `time_presses` says otherwise."""


def time_presses(page: Any, *gaps: int) -> None:
    """Set the milliseconds before each of the next presses."""
    page.evaluate("gaps => { pressGaps = gaps; }", list(gaps))


def double_click(page: Any, point: tuple[float, float]) -> None:
    """Click twice in one place, and let the page redraw in between."""
    time_presses(page, 1000, 150)
    for _ in range(2):
        page.mouse.click(*point)
        wait_for_frame(page)
