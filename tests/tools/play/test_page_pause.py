"""Commands don't depend on how far the animation, or the cluster, has got."""

from __future__ import annotations

from typing import Any

from support.play_page import centre, drag, enter, expect, open_lesson, shown
from support.playing import INITIAL_LINES, PlayProcess


def added_lines(page: Any, play: PlayProcess) -> list[str]:
    """Return the lines after those of a new script, once the page has sent them all."""
    enter(page, "# the end")
    expect(page, "#lines", "the end")
    return play.lines()[INITIAL_LINES:-1]


def test_gestures_in_a_pause(page: Any, play: PlayProcess) -> None:
    page.click("#pause")
    for server in (1, 2):
        drag(page, centre(page, 10), centre(page, server))
        shown(page)
    page.mouse.click(*centre(page, 0))
    page.click("#inspector :text('Kill')")
    page.click("#add-client")
    page.click("#inspector :text('Restart')")
    assert added_lines(page, play) == [
        *("createConnection 10 1", "breakConnection 10 0", "createConnection 10 2", "breakConnection 10 1"),
        *("killServer 0", "joinClient 12 1", "joinServer 0"),
    ]


def test_buttons_wait_for_earlier_commands(page: Any, play: PlayProcess) -> None:
    play.post("do", lines=["shapeConnection 10 0 500ms", "put 10 k slow", "killServer 1"])
    page.dblclick("#add-client")
    assert added_lines(page, play)[3:] == ["joinClient 12 2", "joinClient 13 4"]


def test_double_click_branches_once(page: Any, play: PlayProcess) -> None:
    shown(page, len(play.do("put 10 k one", "put 10 k two")))
    page.click("#lines :text('k one')")
    page.locator("#add-server").evaluate("button => { button.click(); button.click(); }")
    assert added_lines(page, play) == ["put 10 k one", "joinServer 5", "joinServer 6"]


def test_step_runs_nothing_and_escape_returns(page: Any, play: PlayProcess) -> None:
    open_lesson(page, play, "1-partition")
    count = len(play.until_done())
    page.click("#step")
    page.click("#lines :text('joinServer 0')")
    page.click("#step")
    expect(page, "#notice", "Paused")
    page.keyboard.press("Escape")
    shown(page, count)
    assert len(play.until_done()) == count


def test_closed_inspector_lets_escape_pass(page: Any) -> None:
    """A hidden element keeps the focus until the browser's next frame."""
    page.click("#lines :text('joinClient 10')")
    shown(page, INITIAL_LINES - 1)
    page.mouse.click(*centre(page, 0))
    page.evaluate(
        2 * "document.activeElement.dispatchEvent(new KeyboardEvent('keydown', {key: 'Escape', bubbles: true}));"
    )
    shown(page, INITIAL_LINES)
