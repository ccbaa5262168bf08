"""Controlling the cluster in a real browser, with the mouse, the keyboard and typed commands."""

from pathlib import Path
from typing import Any

import pytest
from support.errors import not_running
from support.pages import axe, resize
from support.play_page import (
    LECTURE,
    OVERLAPS,
    PHONE,
    SKIPPING_SPEED,
    OpenPage,
    centre,
    choose_file,
    drag,
    enter,
    expect,
    shown,
    texts,
    visited,
)
from support.playing import PlayProcess

from scripts.dev.driver import run, wait_until


def follow_hints(page: Any) -> None:
    """Do what the hints say until the first ERR_DEP, leaving the panel open."""
    shown(page, 8)
    expect(page, "#sentence", "click client 10")
    page.mouse.click(*centre(page, 10))
    page.click("#inspector button:text('Put')")
    shown(page, 9)
    expect(page, "#sentence", "“gold” is on 1 of 5 servers")
    page.click("#stabilize")
    shown(page, 10)
    expect(page, "#sentence", "draw a line")
    height = (centre(page, 1)[1] + centre(page, 2)[1]) / 2
    stage = page.locator("#stage").bounding_box()
    drag(page, (stage["x"] + 5, height), (stage["x"] + stage["width"] - 5, height))
    shown(page, 16)
    assert page.locator(".partition").count() == 2
    page.mouse.click(*centre(page, 10))
    page.keyboard.type("pink")
    page.keyboard.press("Enter")
    shown(page, 17)
    expect(page, "#sentence", "Drag client 10 to server 2")
    drag(page, centre(page, 10), centre(page, 2))
    shown(page, 19)
    page.click("#inspector button:text('Get')")
    shown(page, 20)
    assert texts(page, '[data-id="10"] .answer') == ["ERR_DEP"]
    assert texts(page, ".why summary") == ["Client 10 wrote pink, which server 2 did not have."]
    page.click(".why summary")
    expect(page, ".why p", "colour = pink in line 17")


@pytest.mark.search
def test_first_err_dep_on_a_phone(play: PlayProcess, chromium: Any) -> None:
    with visited(chromium, play.address, viewport=PHONE) as page:
        follow_hints(page)
        with page.expect_download() as download:
            page.click("#save")
        assert run(download.value.path().read_bytes(), "--gossip-interval", "0").stdout == b"colour:ERR_DEP\n"


def test_first_err_dep_in_firefox(play: PlayProcess, firefox: Any, downloads: Path) -> None:
    with visited(firefox, play.address, SKIPPING_SPEED, reduced_motion="reduce") as page:
        follow_hints(page)
        page.click("#save")
        saved = downloads / "script.txt"
        wait_until(lambda: saved.exists() and b"get 10 colour" in saved.read_bytes(), "the saved script")
        assert run(saved.read_bytes(), "--gossip-interval", "0").stdout == b"colour:ERR_DEP\n"


def test_open_edit_and_click_links(page: Any, play: PlayProcess, tmp_path: Path) -> None:
    def choose(data: bytes) -> None:
        (tmp_path / "my script.txt").write_bytes(data)
        choose_file(page, tmp_path / "my script.txt")
        page.click("dialog :text('Discard')")

    shown(page, len(play.do("put 10 k unsaved")))
    page.click("#open")
    choose("put 1 drink café\n".encode("cp1252"))
    expect(page, "dialog .error", "UTF-8")
    choose(b"joinServer 7\n")  # a refused file can be chosen again
    shown(page, 1)
    assert page.title().startswith("my script.txt")
    page.click("#edit")
    page.fill("textarea", page.input_value("textarea") + "joinServer 8\n")
    page.click("dialog button:text('Run')")
    shown(page, 2)
    for line in (3, 4):
        (left, y), (right, _) = centre(page, 7), centre(page, 8)
        page.mouse.click((left + right) / 2, y)
        shown(page, line)
    page.click("#add-client")
    page.click("#add-server")
    shown(page, 6)
    commands = ["breakConnection 7 8", "createConnection 7 8", "joinClient 10 7", "joinServer 0"]
    assert texts(page, "#lines code")[2:] == commands


def check_keyboard(page: Any) -> None:
    page.focus('.picture [tabindex="0"]')
    page.keyboard.press("ArrowLeft")
    page.keyboard.press("Enter")
    for line, label in ((9, "Kill"), (10, "Restart")):
        assert texts(page, ":focus") == [label]
        page.keyboard.press("Enter")
        shown(page, line)
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    shown(page, 14)
    assert texts(page, "#inspector p") == ["Isolated: it has no links."]
    assert "Line 14, breakConnection 4 3: done" in page.inner_text("#announcement")
    page.keyboard.press("Escape")
    assert page.get_attribute(":focus", "data-id") == "4"


def check_awkward_user_data(page: Any, play: PlayProcess) -> None:
    for key in ("constructor", "__proto__", "k" * 120):
        shown(page, len(play.do(f"put 10 {key} white")))
        assert texts(page, ".server:not(.empty) .id") == ["0"]
    assert page.evaluate("stores.scrollWidth <= stores.clientWidth")
    style = "(node, name) => getComputedStyle(node)[name]"
    for white, empty in ((0, 1), (10, 11)):
        body, other = (page.locator(f'[data-id="{node_id}"] .body') for node_id in (white, empty))
        assert body.evaluate(style, "fill") not in (other.evaluate(style, "fill"), body.evaluate(style, "stroke"))
    large_id = "9" * 18
    play.do(f"joinClient {large_id} 1", f"put {large_id} <u>k</u> <u>v</u>", f"get {large_id} <u>k</u>")
    expect(page, "#lines .answer", "<u>k</u>:<u>v</u>")
    expect(page, "#explanations", f"Client {large_id} writes")
    assert page.locator("u").count() == 0


def check_help_and_errors(page: Any) -> None:
    enter(page, "help")
    expect(page, "dialog dt", "put clientId key value")
    page.keyboard.press("Escape")
    enter(page, "putt")
    expect(page, "#refusal", "did you mean put?")
    enter(page, "killServer 1", "killServer 2", "killServer 2", "killServer 3")
    expect(page, "#lines", "killServer 1, 2, 2, 3")  # similar lines are folded
    expect(page, "#lines .error", not_running("server 2"))


def test_keyboard_and_unusual_input(page: Any, play: PlayProcess) -> None:
    check_keyboard(page)
    check_awkward_user_data(page, play)
    check_help_and_errors(page)


def test_accessibility(open_page: OpenPage, play: PlayProcess) -> None:
    pytest.importorskip("axe_playwright_python")
    play.do("put 10 k gold", "put 11 k blue", "stabilize", "put 10 k red", "killServer 0", "get 10 k")
    play.do("joinClient 10 1", "get 10 shape", "get 10 k")
    page = open_page(bypass_csp=True)
    page.click("#clocks")
    shown(page, 17)
    page.mouse.click(*centre(page, 10))
    for scheme, size in (("light", LECTURE), ("dark", PHONE)):
        page.emulate_media(color_scheme=scheme)
        resize(page, size)
        page.evaluate("scrollTo(0, 0)")
        assert axe(page) == [], scheme
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth"), scheme
    page.click("#lessons")
    assert axe(page) == []


def test_six_servers_with_siblings_are_legible(open_page: OpenPage, play: PlayProcess) -> None:
    play.do("joinServer 5", *(f"joinClient 2{server} {server}" for server in (1, 2, 4, 5)))
    play.do(*(f"put {one} k value-{one}" for one in (10, 11, 21, 22, 24, 25)), "stabilize")
    page = open_page()
    page.click("#clocks")
    shown(page)
    assert texts(page, ".server .siblings") == ["5 siblings"] * 6
    assert page.evaluate("stores.scrollWidth <= stores.clientWidth")
    page.select_option("#speed", "0.25")
    page.emulate_media(reduced_motion="no-preference")
    page.clock.install(time=0)
    page.clock.pause_at(30)
    play.do("get 10 k")
    page.locator(".message").wait_for()
    page.clock.run_for(100)  # the get has just left its client
    assert page.evaluate(OVERLAPS) == []
