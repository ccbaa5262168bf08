"""A reload shows what the page showed before."""

from pathlib import Path
from typing import Any

import pytest
from support.play_page import HIGHEST_SPEED, centre, choose_file, enter, expect, open_lesson, press, shown
from support.playing import PlayProcess

SCREEN = """() => [
    document.body.innerText.replace(announcement.innerText, ""),
    [...document.querySelectorAll("input, select")].filter((node) => node.offsetWidth).map(({value}) => value),
    [...document.querySelectorAll("[aria-checked=true]")].map(({textContent}) => textContent),
]"""


@pytest.fixture
def speed() -> int:
    """A reload must find the speed in its menu."""
    return HIGHEST_SPEED


def assert_reload_changes_nothing(page: Any) -> None:
    shown(page)
    before = page.evaluate(SCREEN)
    page.reload()
    page.locator("#lines code").first.wait_for()
    shown(page)
    assert page.evaluate(SCREEN) == before


def test_every_screen_of_a_lesson(page: Any, play: PlayProcess) -> None:
    """This lesson has questions and answers of several pages, and directions that switch the clocks."""
    open_lesson(page, play, "shopping-cart")
    page.click("#legend summary")
    page.click("#clocks")
    while (label := page.inner_text("#go-on")) != "Next lesson":
        assert_reload_changes_nothing(page)
        press(page, "PageDown", "Next" if label == "Run" else "Next|Run")


@pytest.mark.parametrize("page", ["chromium", "firefox"], indirect=True)
def test_choices_and_typed_text(page: Any, play: PlayProcess) -> None:
    shown(page, len(play.do("put 10 k one", "put 10 j two", "get 10 k", "put 10 j three", "put 10 j four")))
    enter(page, "why")
    for control in ("#clocks", ".fold", "#keys :text('k')"):
        page.click(control)
    shown(page)
    page.mouse.click(*centre(page, 11))
    page.fill("[name=value]", "hel")
    page.fill("#command", "put 10")
    for control in ("#lines :text('j two')", "#step", "#pause"):
        page.click(control)
        assert_reload_changes_nothing(page)


def test_opened_script_keeps_playing(page: Any, play: PlayProcess, tmp_path: Path) -> None:
    """It also plays when it is opened a second time."""
    lines = ["joinServer 0", "joinClient 10 0", *(f"put 10 k {number}" for number in range(15))]
    (tmp_path / "script").write_text("\n".join(lines))
    page.select_option("#speed", "0.25")
    for _ in range(2):
        page.click("#open")
        choose_file(page, tmp_path / "script")
        expect(page, "#notice", "Playing at line")
        play.until_done()
        page.reload()
        expect(page, "#notice", "Playing at line")
        page.click("#notice button:text('Back to now')")
        shown(page, len(lines))


def test_view_is_saved_when_the_tab_is_hidden(page: Any) -> None:
    """A browser may then discard the tab without `pagehide`."""
    page.fill("#command", "my draft")
    page.evaluate("document.dispatchEvent(new Event('visibilitychange', {bubbles: true}))")
    assert "my draft" in page.evaluate("sessionStorage.view")


def test_view_of_another_script_is_not_restored(page: Any, play: PlayProcess) -> None:
    open_lesson(page, play, "first-steps")
    press(page, "PageDown", "Run")
    page.goto(f"http://{play.host}/play.css")
    play.post("lesson", name="first-steps")
    page.goto(play.address)
    expect(page, "#topic", "First steps")
    shown(page, len(play.until_done()))
    assert page.inner_text("#go-on") == "Next"
