"""The diagram under a finger on a phone, and how a selection scrolls the page."""

from collections.abc import Iterator
from typing import Any

import pytest
from support.browser import BROWSERS
from support.pages import resize
from support.play_page import (
    IS_IN_VIEW,
    PHONE,
    SKIPPING_SPEED,
    centre,
    enter,
    expect,
    middle,
    open_lesson,
    paste,
    pause_at_a_message,
    shown,
    visited,
)
from support.playing import INITIAL_LINES, PlayProcess

WATCH_CLICKS = "window.clicks = []; addEventListener('click', ({target}) => clicks.push(target.textContent), true)"
SHOWS_CONTROLS = """() => [...inspector.querySelectorAll("button, input")].every((control) => {
    const {x, y, width, height} = control.getBoundingClientRect();
    return !width || control.contains(document.elementFromPoint(x + width / 2, y + height / 2));
})"""


class Finger:
    """Touches the screen. Playwright itself can only tap, and can't rest or drag."""

    def __init__(self, page: Any) -> None:
        self.page, self.session = page, page.context.new_cdp_session(page)

    def send(self, event: str, *points: tuple[float, float]) -> None:
        self.session.send(
            "Input.dispatchTouchEvent", {"type": event, "touchPoints": [{"x": x, "y": y} for x, y in points]}
        )

    def tap(self, point: tuple[float, float]) -> None:
        self.send("touchStart", point)
        self.send("touchEnd")

    def swipe(self, start: tuple[float, float], right: float, down: float) -> None:
        self.send("touchStart", start)
        for step in range(1, 11):
            self.send("touchMove", (start[0] + right * step / 10, start[1] + down * step / 10))
        self.send("touchEnd")

    def assert_no_click(self) -> None:
        """A click lands on whatever has moved under the finger. A tap on the title shows that none is still to come."""
        self.page.tap("h1")
        self.page.wait_for_function("clicks.includes('Daadkvs')")
        assert self.page.evaluate("clicks.splice(0)") == ["Daadkvs"]


@pytest.fixture
def phone(chromium: Any, play: PlayProcess) -> Iterator[Any]:
    with visited(
        chromium, play.address, SKIPPING_SPEED, viewport=PHONE, has_touch=True, is_mobile=True, reduced_motion="reduce"
    ) as page:
        shown(page, INITIAL_LINES)
        page.evaluate(WATCH_CLICKS)
        yield page


def check_node_is_redrawn_under_the_finger(phone: Any) -> None:
    """The element that was touched is gone by the end of the tap, so its touchend reaches no ancestor."""
    finger = Finger(phone)
    finger.send("touchStart", centre(phone, 1))
    phone.evaluate("document.getElementById('clocks').onclick()")
    phone.locator(".node-clock").first.wait_for()
    finger.send("touchEnd")
    expect(phone, "#inspector h2", "Server 1")
    finger.assert_no_click()


def check_tap_on_a_paused_message(phone: Any, play: PlayProcess) -> None:
    finger = Finger(phone)
    pause_at_a_message(phone)
    play.do("put 10 tea green")
    expect(phone, "#notice", "Paused")
    finger.tap(middle(phone, ".message rect"))
    expect(phone, "#message", "From client 10 to server 0")
    finger.assert_no_click()
    phone.evaluate("pause.onclick()")  # a tap would count as a click
    shown(phone, INITIAL_LINES + 1)


def check_taps_and_a_drag(phone: Any, play: PlayProcess) -> None:
    finger, count = Finger(phone), len(play.lines())
    for node, title in ((1, "Server 1"), (10, "Client 10")):
        finger.tap(centre(phone, node))
        expect(phone, "#inspector h2", title)
        finger.assert_no_click()
    (x1, y1), (x2, y2) = centre(phone, 0), centre(phone, 1)
    finger.tap(((x1 + x2) / 2, (y1 + y2) / 2))
    shown(phone, count + 1)
    finger.assert_no_click()
    finger.send("touchStart", centre(phone, 10))
    finger.send("touchMove", centre(phone, 2))
    finger.send("touchEnd")
    shown(phone, count + 3)
    finger.assert_no_click()
    assert play.lines()[count:] == ["breakConnection 0 1", "createConnection 10 2", "breakConnection 10 0"]


def test_finger_never_clicks_too(phone: Any, play: PlayProcess) -> None:
    check_tap_on_a_paused_message(phone, play)
    check_taps_and_a_drag(phone, play)
    check_node_is_redrawn_under_the_finger(phone)


def test_swipe_scrolls_and_a_sideways_stroke_cuts(phone: Any, play: PlayProcess) -> None:
    finger = Finger(phone)
    (x1, y1), (x2, y2) = centre(phone, 0), centre(phone, 2)
    y = (y1 + y2) / 2
    finger.swipe((20, y), PHONE["width"] - 40, 5)
    expect(phone, "#lines", "breakConnection")
    phone.tap("#undo")
    shown(phone, INITIAL_LINES)
    finger.swipe(((x1 + x2) / 2, y + 60), 10, -150)
    phone.wait_for_function("scrollY > 0")
    enter(phone, "# the end")
    expect(phone, "#lines", "the end")
    assert play.lines()[INITIAL_LINES:] == ["# the end"]


def check_result_of_a_command_is_in_view(page: Any, play: PlayProcess) -> None:
    def check(text: str, line: int) -> None:
        shown(page, line)
        expect(page, "#type", text)
        assert page.locator("#type").get_by_text(text).evaluate(IS_IN_VIEW)

    shown(page, len(play.do("put 10 k one", "killServer 3")))
    page.mouse.click(*centre(page, 11))
    page.click("#inspector :text('Put')")
    check("not running", 11)
    for lines, text, last_line in (
        ("get 10 k", "k:one", 13),
        ("printStore 1", "(empty)", 15),
        ("killServer 7\nget 10 k", "server 7 is", 18),
    ):
        page.fill("#command", "")
        paste(page, "#command", f"# next\n{lines}")
        check(text, last_line)
    enter(page, "stabilize")
    page.locator("#result").wait_for(state="hidden")
    page.click("#lines :text('k one')")
    enter(page, "stabilize")
    check("were removed", 10)


def check_picture_stays_in_view_with_a_why_card(page: Any, play: PlayProcess) -> None:
    shown(page, len(play.do("put 10 k two", "createConnection 10 1", "breakConnection 10 0", "get 10 k")))
    enter(page, "why")
    expect(page, "#query", "ERR_DEP")
    shown(page)
    point, picture = centre(page, 1), page.locator("#stage").bounding_box()
    page.mouse.click(*point)
    expect(page, "#inspector h2", "Server 1")
    shown(page)
    assert page.evaluate(SHOWS_CONTROLS)
    assert page.locator("#stage").bounding_box() == picture


@pytest.mark.parametrize("page", BROWSERS, indirect=True)
def test_phone_keeps_results_and_the_picture_in_view(page: Any, play: PlayProcess) -> None:
    resize(page, PHONE)
    check_result_of_a_command_is_in_view(page, play)
    check_picture_stays_in_view_with_a_why_card(page, play)


@pytest.mark.parametrize(
    ("screen", "lesson"),
    [("phone", "2-sessions"), pytest.param("narrow", None, marks=pytest.mark.search), ("wide", "2-sessions")],
)
def test_every_selection_shows_its_controls(chromium: Any, play: PlayProcess, screen: str, lesson: str | None) -> None:
    """The wide window is so low that the page could scroll, but must not."""
    viewport = {"width": 1280, "height": 440} if screen == "wide" else {"width": 390, "height": 600}
    is_phone = screen == "phone"
    options = {"viewport": viewport, "has_touch": is_phone, "is_mobile": is_phone, "reduced_motion": "reduce"}
    with visited(chromium, play.address, SKIPPING_SPEED, **options) as page:
        if lesson:
            open_lesson(page, play, lesson)
        for node in (1, 1, 11, 0):
            page.evaluate("scrollTo(0, 0)")
            shown(page)
            point, scrolled = centre(page, node), page.evaluate("scrollY")
            (page.touchscreen.tap if is_phone else page.mouse.click)(*point)
            expect(page, "#inspector h2", f" {node}")
            shown(page)
            assert page.evaluate(SHOWS_CONTROLS), node
            assert screen != "wide" or page.evaluate("scrollY") == scrolled
