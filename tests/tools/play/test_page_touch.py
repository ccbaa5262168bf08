"""The diagram under a finger, on a phone."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from support.play_page import PHONE, centre, expect, middle, shown, visited
from support.playing import INITIAL_LINES, PlayProcess

WATCH_CLICKS = "window.clicks = []; addEventListener('click', ({target}) => clicks.push(target.textContent), true)"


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

    def assert_no_click(self) -> None:
        """A click lands on whatever has moved under the finger. A tap on the title shows that none is still to come."""
        self.page.tap("h1")
        self.page.wait_for_function("clicks.includes('Daadkvs')")
        assert self.page.evaluate("clicks.splice(0)") == ["Daadkvs"]


@pytest.fixture
def phone(chromium: Any, play: PlayProcess) -> Iterator[Any]:
    with visited(
        chromium, play.address, viewport=PHONE, has_touch=True, is_mobile=True, reduced_motion="reduce"
    ) as page:
        shown(page, INITIAL_LINES)
        page.evaluate(WATCH_CLICKS)
        yield page


def test_taps_and_a_drag(phone: Any, play: PlayProcess) -> None:
    finger = Finger(phone)
    for node, title in ((1, "Server 1"), (10, "Client 10")):
        finger.tap(centre(phone, node))
        expect(phone, "#inspector h2", title)
        finger.assert_no_click()
    (x1, y1), (x2, y2) = centre(phone, 0), centre(phone, 1)
    finger.tap(((x1 + x2) / 2, (y1 + y2) / 2))
    shown(phone, INITIAL_LINES + 1)
    finger.assert_no_click()
    finger.send("touchStart", centre(phone, 10))
    finger.send("touchMove", centre(phone, 2))
    finger.send("touchEnd")
    shown(phone, INITIAL_LINES + 3)
    finger.assert_no_click()
    assert play.lines()[INITIAL_LINES:] == ["breakConnection 0 1", "createConnection 10 2", "breakConnection 10 0"]


def test_tap_on_a_paused_message(phone: Any, play: PlayProcess) -> None:
    finger = Finger(phone)
    phone.evaluate("""new MutationObserver((_, observer) => {
        if (!stage.querySelector(".message")) return;
        observer.disconnect();
        pause.onclick();
    }).observe(stage, {childList: true, subtree: true})""")
    play.do("put 10 tea green")
    expect(phone, "#notice", "Paused")
    finger.tap(middle(phone, ".message rect"))
    expect(phone, "#message", "From client 10 to server 0")
    finger.assert_no_click()


def test_node_is_redrawn_under_the_finger(phone: Any) -> None:
    """The element that was touched is gone by the end of the tap, so its touchend reaches no ancestor."""
    finger = Finger(phone)
    finger.send("touchStart", centre(phone, 1))
    phone.evaluate("document.getElementById('clocks').onclick()")
    phone.locator(".node-clock").first.wait_for()
    finger.send("touchEnd")
    expect(phone, "#inspector h2", "Server 1")
    finger.assert_no_click()
