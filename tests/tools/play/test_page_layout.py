"""Where the page puts things, and what a lesson folds away."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from support.pages import resize
from support.play_page import (
    LAPTOP,
    LECTURE,
    OVERLAPS,
    PHONE,
    SKIPPING_SPEED,
    OpenPage,
    assert_unmoved,
    centre,
    expect,
    places,
    run_step,
    shown,
    starting_with,
    texts,
    visited,
)
from support.playing import PlayProcess


def check_kill_and_revival_move_no_node(page: Any, play: PlayProcess) -> None:
    """Server 3 has the only value. In the second round, its revival also heals a partition."""
    for setup in (["put 11 k a"], [f"breakConnection {one} {other}" for one in (0, 1, 2) for other in (3, 4)]):
        shown(page, len(play.do(*setup)))
        before = places(page)
        for line in ("killServer 3", "joinServer 3"):
            shown(page, len(play.do(line)))
            assert_unmoved(before, places(page))


def check_notice_leaves_the_diagram_alone(page: Any, play: PlayProcess) -> None:
    shown(page, len(play.do("stabilize")))
    before = page.locator("#stage").bounding_box()
    play.do("stabilize", after=len(play.lines()) - 1)
    expect(page, "#notice", "Undo")
    stage, notice = page.evaluate("[stage, notice].map(node => node.getBoundingClientRect().toJSON())")
    assert notice["left"] >= stage["right"] or page.is_visible("#type #notice")  # the page scrolls under that bar
    assert (stage["width"], stage["height"]) == (before["width"], before["height"])


def check_values_are_cut_only_where_there_is_no_room(page: Any, play: PlayProcess) -> None:
    play.post("exercise", name="shopping-cart", number=0)
    shown(page, len(play.do("put 10 cart green tea+ice cream", "put 11 cart green tea+fig", "stabilize")))
    assert texts(page, ".server .siblings")[0].startswith("sibling: green tea+ice cream")
    assert page.evaluate(OVERLAPS) == []
    resize(page, PHONE)
    shown(page, len(play.do(f"put 10 cart {'tea+' * 10}")))
    assert "…" in texts(page, ".server .value")[0]


def test_diagram_on_a_laptop_and_then_a_phone(open_page: OpenPage, play: PlayProcess) -> None:
    page = open_page(viewport=LAPTOP)
    check_kill_and_revival_move_no_node(page, play)
    check_notice_leaves_the_diagram_alone(page, play)
    check_values_are_cut_only_where_there_is_no_room(page, play)
    check_notice_leaves_the_diagram_alone(page, play)


@pytest.mark.search
def test_no_label_touches_a_client_with_six_servers(open_page: OpenPage, play: PlayProcess) -> None:
    play.do("joinServer 5", *(f"joinClient 2{server} {server}" for server in range(6)))
    play.do("put 10 k mediumpurple", "put 11 k mediumorchid", "stabilize", *(f"get 2{one} k" for one in range(6)))
    page = open_page(viewport=LAPTOP)
    for is_squeezed in (True, False):  # legible clocks leave no room to route every line around the labels
        page.click("#clocks")
        shown(page, 24)
        assert page.evaluate(OVERLAPS, is_squeezed) == []
    before = places(page)
    shown(page, len(play.do("killServer 2")))
    assert_unmoved(before, places(page))


@contextmanager
def visited_chain(browser: Any, play: PlayProcess, length: int, viewport: dict[str, int]) -> Iterator[Any]:
    """Build a chain of servers, and only then open the page, so that nothing is animated."""
    servers = range(length)
    cuts = [f"breakConnection {one} {other}" for one in servers for other in servers[one + 2 :]]
    writes = ["joinClient 10 0", f"joinClient 11 {length - 1}", "put 10 k red", "put 11 k blue", "stabilize"]
    play.post("write", text="\n".join([*(f"joinServer {server}" for server in servers), *cuts, *writes]))
    line = len(play.until_done())
    with visited(browser, play.address, SKIPPING_SPEED, viewport=viewport, reduced_motion="reduce") as page:
        shown(page, line)
        yield page


@pytest.mark.search
@pytest.mark.parametrize("name", ["chromium", "firefox"])
def test_chain_has_room_for_its_clocks(
    request: pytest.FixtureRequest, playwright: Any, play: PlayProcess, name: str
) -> None:
    with visited_chain(request.getfixturevalue(name), play, 5, LECTURE) as page:
        page.click("#clocks")
        shown(page)
        assert page.is_hidden("#cramped") and page.evaluate(OVERLAPS) == []


def test_arrows_of_a_chain_leave_its_links_free(chromium: Any, play: PlayProcess) -> None:
    with visited_chain(chromium, play, 7, PHONE) as page:
        page.mouse.click(*centre(page, 3))
        shown(page)
        assert page.locator(".carry").count() == 4
        (x1, y1), (x2, y2) = centre(page, 3), centre(page, 4)
        page.mouse.click((x1 + x2) / 2, (y1 + y2) / 2)
        expect(page, "#lines li:last-child", "breakConnection 3 4")


@starting_with("4-revival")
def test_lesson_folds_what_free_play_shows(page: Any, play: PlayProcess) -> None:
    def are_visible(*selectors: str) -> list[bool]:
        return [page.locator(selector).first.is_visible() for selector in selectors]

    run_step(page)
    assert are_visible("#legend li", "#stores", ".put p", ".kill p") == [False, False, True, True]
    assert texts(page, ".dead .record") == ["city: Athens"], "a disk outlives its server"
    assert texts(page, '[data-id="0"] .record') == ["city: Athens", "city: Sparta"]
    expect(page, ".kill", "watchdog")
    shown(page, len(play.do("put 10 second key")))
    assert page.is_visible("#stores")
    play.post("go-on")
    shown(page, len(play.until_done()))
    assert are_visible(".read p", ".put p") == [True, False]
    page.click(".put summary")
    page.click("#legend summary")
    page.click("#clocks")  # redraws the cards
    shown(page)
    assert are_visible(".put p", "#legend li") == [True, True]
    page.click("#legend summary")
    shown(page, len(play.do(*(f"put 10 city v{number}" for number in range(3)))))
    assert texts(page, '[data-id="0"] .record') == ["… 4 more", "city: v1", "city: v2"], "a long log is abridged"
    play.post("new")
    shown(page, len(play.do("put 10 k a", "get 10 k")))
    assert all(are_visible("#legend li", "#stores", ".put p", ".read p"))
