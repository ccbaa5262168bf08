"""A reload shows what the page showed before."""

from pathlib import Path
from typing import Any

import pytest
from support.browser import BROWSERS
from support.play_page import (
    HIGHEST_SPEED,
    OpenPage,
    centre,
    choose_file,
    enter,
    expect,
    press,
    shown,
    skip_steps,
    starting_with,
)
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


@starting_with("shopping-cart")
@pytest.mark.parametrize("first_step", [3, pytest.param(0, marks=pytest.mark.search)])
def test_screens_of_a_lesson(first_step: int, open_page: OpenPage, play: PlayProcess) -> None:
    """After step 3, this lesson has a question of two pages, and a direction that switches the clocks."""
    skip_steps(play, first_step)
    page = open_page()
    page.click("#legend summary")
    page.click("#clocks")
    for _ in range(4 if first_step else 100):
        if (label := page.inner_text("#go-on")) == "Next lesson":
            break
        assert_reload_changes_nothing(page)
        press(page, "PageDown", "Next" if label == "Run" else "Next|Run")


@pytest.mark.parametrize("page", BROWSERS, indirect=True)
def test_choices_and_typed_text(page: Any, play: PlayProcess) -> None:
    play.do("put 10 k one", "put 10 j two", "get 10 k", "put 10 j three", "put 10 j four")
    expect(page, "#lines", "j four")
    page.keyboard.press("Escape")  # skips the animation
    shown(page, 13)
    enter(page, "why")
    for control in ("#clocks", ".fold", "#keys :text('k')"):
        page.click(control)
    shown(page)
    page.mouse.click(*centre(page, 11))
    page.fill("[name=value]", "hel")
    page.fill("#command", "put 10")
    page.evaluate("document.dispatchEvent(new Event('visibilitychange', {bubbles: true}))")
    assert "put 10" in page.evaluate("sessionStorage.view"), "a browser may discard a hidden tab without `pagehide`"
    for control in ("#lines :text('j two')", "#step", "#pause"):
        page.click(control)
        assert_reload_changes_nothing(page)


def check_view_of_another_script_is_not_restored(page: Any, play: PlayProcess) -> None:
    press(page, "PageDown", "Run")
    page.goto(f"http://{play.host}/play.css")
    play.post("lesson", name="first-steps")
    page.goto(play.address)
    expect(page, "#topic", "First steps")
    shown(page, len(play.until_done()))
    assert page.inner_text("#go-on") == "Next"


def check_opened_script_keeps_playing(page: Any, play: PlayProcess, tmp_path: Path) -> None:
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


@starting_with("first-steps")
def test_reload_after_opening_a_script(page: Any, play: PlayProcess, tmp_path: Path) -> None:
    check_view_of_another_script_is_not_restored(page, play)
    check_opened_script_keeps_playing(page, play, tmp_path)
