"""A double click or tap does what one click does."""

from typing import Any

import pytest
from support.clicks import double_click, time_presses
from support.play_page import (
    SKIPPING_SPEED,
    OpenPage,
    centre,
    drag,
    enter,
    expect,
    middle,
    open_lesson,
    shown,
    starting_with,
    texts,
    visited,
)
from support.playing import INITIAL_LINES, PlayProcess

SCROLL_AND_FOCUS = "[scrollY, document.activeElement.outerHTML, `${getSelection()}`]"


@starting_with("2-sessions")
@pytest.mark.parametrize(
    ("name", "device"),
    [
        ("chromium", "finger"),
        *(pytest.param(name, "mouse", marks=pytest.mark.search) for name in ("chromium", "firefox")),
    ],
)
def test_double_click_only_selects(
    request: pytest.FixtureRequest, playwright: Any, play: PlayProcess, name: str, device: str
) -> None:
    viewport = {"width": 768, "height": 730} if device == "mouse" else {"width": 390, "height": 600}
    options = {"has_touch": True, "is_mobile": True} if device == "finger" else {}
    with visited(
        request.getfixturevalue(name),
        play.address,
        SKIPPING_SPEED,
        viewport=viewport,
        reduced_motion="reduce",
        **options,
    ) as page:
        shown(page, len(play.until_done()))
        press, slip = (page.mouse.click, 3) if device == "mouse" else (page.touchscreen.tap, 12)
        lines = play.lines()
        for node in (1, 11):
            page.evaluate("scrollTo(0, 0)")
            x, y = centre(page, node)
            press(x, y)
            shown(page)
            state = page.evaluate(SCROLL_AND_FOCUS)
            time_presses(page, 450)
            press(x + slip, y + slip)
            shown(page)
            assert page.locator("#inspector h2", has_text=f" {node}").is_visible()
            assert (page.evaluate(SCROLL_AND_FOCUS), play.lines()) == (state, lines)
        assert state[0] > 0
        time_presses(page, 1000, 450)
        page.locator("#clocks").scroll_into_view_if_needed()
        x, y = middle(page, "#clocks")
        for offset in (0, slip):
            press(x + offset, y)
        press(*middle(page, "#lessons"))  # its click comes after theirs
        page.locator("dialog").wait_for()
        shown(page)
        assert page.is_checked("#clocks"), "a control acts once"


LATER_PRESSES = {
    "double": ([(150, 0, 2)], 1),
    "triple": ([(150, 0, 2), (150, 0, 3)], 1),
    "slow system setting": ([(800, 0, 2)], 1),
    "slipped": ([(450, 4, 1)], 1),
    "later": ([(550, 4, 1)], 2),
    "elsewhere": ([(150, 20, 1)], 2),
    "steady clicking": ([(300, 0, 2), (300, 0, 3)], 2),
}
"""The presses after a first one, as (delay, distance from the first, count), and the total of clicks that must act."""


def check_only_a_double_click_is_ignored(page: Any) -> None:
    """A button covers the window."""
    page.evaluate("""() => {
        window.cover = document.body.appendChild(document.createElement("button"));
        Object.assign(cover.style, {position: "fixed", inset: 0, width: "100%", height: "100%", zIndex: 99});
        cover.onclick = () => cover.clicks++;
    }""")
    for case, (presses, clicks) in LATER_PRESSES.items():
        page.evaluate("cover.clicks = 0")
        for delay, slip, count in [(1000, 0, 1), *presses]:
            time_presses(page, delay)
            page.mouse.move(100 + slip, 100)
            page.mouse.down(click_count=count)
            page.mouse.up(click_count=count)
        assert page.evaluate("cover.clicks") == clicks, case
        page.keyboard.press("Enter")
        assert page.evaluate("cover.clicks") == clicks + 1, case


def check_double_click_selects_a_word(page: Any) -> None:
    page.mouse.click(*centre(page, 10))
    page.evaluate("addEventListener('mousedown', (press) => { window.lastPress = press; })")
    for field in map(page.locator, ("#command", "[name=key]", "[name=value]")):
        field.fill("word two")
        time_presses(page, 1000, 150)
        field.dblclick(position={"x": 20, "y": 15})
        assert not page.evaluate("lastPress.defaultPrevented")
        assert field.evaluate("node => [node.selectionStart, node.selectionEnd]") == [0, 4]


def check_second_press_may_slip_off_a_node_or_drag_it(page: Any, play: PlayProcess) -> None:
    x, y = centre(page, 10)
    top = y
    while page.evaluate("point => Boolean(document.elementFromPoint(...point).closest('[data-id]'))", [x, top]):
        top -= 1
    time_presses(page, 1000, 100, 100)
    page.mouse.click(x, top + 4)
    page.mouse.click(x, top - 4)
    shown(page)
    assert page.locator("#inspector h2", has_text="Client 10").is_visible()
    drag(page, (x, top + 4), centre(page, 2))
    shown(page, INITIAL_LINES + 2)
    assert play.lines()[INITIAL_LINES:] == ["createConnection 10 2", "breakConnection 10 0"]


def check_link_is_cut_once(page: Any, play: PlayProcess) -> None:
    (x1, y1), (x2, y2) = centre(page, 0), centre(page, 1)
    assert_double_click_adds(page, play, ((x1 + x2) / 2, (y1 + y2) / 2), "breakConnection 0 1")


def assert_double_click_adds(page: Any, play: PlayProcess, point: tuple[float, float], *added: str) -> None:
    lines = [*play.lines(), *added, "# end"]
    double_click(page, point)
    enter(page, "# end")  # the page sends its requests in order
    page.locator("#lines li:last-child", has_text="end").wait_for()
    shown(page, len(lines))
    assert play.lines() == lines


def test_double_clicks(page: Any, play: PlayProcess) -> None:
    check_second_press_may_slip_off_a_node_or_drag_it(page, play)
    check_link_is_cut_once(page, play)
    check_double_click_selects_a_word(page)
    check_only_a_double_click_is_ignored(page)


def test_quick_clicks_on_undo_redo_and_step_all_count(open_page: OpenPage, play: PlayProcess) -> None:
    for number in range(5):
        play.post("do", lines=[f"put 10 k {number}"])
    page = open_page()
    for control, left in (("#undo", 3), ("#redo", 5)):
        time_presses(page, 1000, 100)
        page.click(control, click_count=2)
        shown(page, INITIAL_LINES + left)
    page.click("#lines :text('k 0')")
    page.select_option("#speed", "2")  # the later clicks come during the first step
    time_presses(page, 1000, 100, 100)
    page.click("#step", click_count=3)
    shown(page)
    assert texts(page, "#playing") == ["line 12: put 10 k 3"]
    expect(page, "#notice", "Paused")


@pytest.mark.search
def test_controls_act_once(page: Any, play: PlayProcess) -> None:
    for node, label, line in (
        (1, "Kill", "killServer 1"),
        (2, "Cut 3", "breakConnection 2 3"),
        (10, "Put", "put 10 colour gold"),
    ):
        page.mouse.click(*centre(page, node))
        assert_double_click_adds(page, play, middle(page, f"#inspector button:text-is('{label}')"), line)
    assert_double_click_adds(page, play, middle(page, "#add-server"), "joinServer 5")
    assert_double_click_adds(page, play, middle(page, "#clocks"))
    assert page.is_checked("#clocks")
    open_lesson(page, play, "first-steps")
    double_click(page, middle(page, "#go-on"))
    assert page.inner_text("#go-on") == "Run"
