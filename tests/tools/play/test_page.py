"""The page of `daadkvs play` in a real browser: what is done by hand, by keys, and what is seen of it."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support.pages import axe
from support.playing import Played, played, visited

from tools.dev.driver import processes, run, wait_until

SIZES = {"lecture": (1280, 800), "large": (1920, 1080), "telephone": (390, 800)}


@pytest.fixture
def play(tmp_path: Path) -> Iterator[Played]:
    with played(tmp_path) as found:
        yield found


def shown(page: Any, line: int) -> None:
    """Wait until the picture shows the cluster after this line, and nothing moves any more."""
    page.locator(f"html[data-shown='{line}'] #sea[data-still=true]").wait_for()


def middle(page: Any, ident: int) -> tuple[float, float]:
    box = page.locator(f'[data-id="{ident}"] > g > :first-child').bounding_box()
    return box["x"] + box["width"] / 2, box["y"] + box["height"] / 2


def drag(page: Any, start: tuple[float, float], end: tuple[float, float]) -> None:
    page.mouse.move(*start)
    page.mouse.down()
    page.mouse.move((start[0] + end[0]) / 2, (start[1] + end[1]) / 2)
    page.mouse.move(*end)
    page.mouse.up()


def do(page: Any, line: str) -> None:
    page.fill("#command", line)
    page.press("#command", "Enter")


def script(page: Any) -> list[str]:
    """The commands, as they are shown."""
    return [" ".join(text.split()) for text in page.locator("#lines [data-index] code").all_inner_texts()]


def lead_to_err_dep(page: Any) -> None:
    """By hand, on the way that the page leads a newcomer."""
    shown(page, 8)
    assert page.inner_text("#hint").endswith("click client 10, and put a value.")
    page.mouse.click(*middle(page, 10))
    page.keyboard.type("lightgreen")
    page.keyboard.press("Enter")
    shown(page, 9)
    page.keyboard.press("Escape")
    page.click("#stabilize")
    shown(page, 10)
    assert page.locator("#stores td i").count() == 5
    sea = page.locator("#sea").bounding_box()
    height = (middle(page, 1)[1] + middle(page, 2)[1]) / 2
    drag(page, (sea["x"] + 20, height), (sea["x"] + sea["width"] - 20, height))
    shown(page, 16)
    assert page.locator(".ground").count() == 2 and page.locator(".bridge").count() == 1
    page.mouse.click(*middle(page, 10))
    page.keyboard.type("gold")
    page.keyboard.press("Enter")
    shown(page, 17)
    page.keyboard.press("Escape")
    drag(page, middle(page, 10), middle(page, 3))
    shown(page, 19)
    page.mouse.click(*middle(page, 10))
    page.click("#menu >> text=get")
    shown(page, 20)
    assert page.inner_text("#lines .answer") == "colour:ERR_DEP"
    why = "Client 10 has already seen gold, and server 3 has not heard of it yet."
    assert page.inner_text("#lines .why") == why
    page.click("#lines summary")
    assert "Client 10 had itself put colour = gold in line 17." in page.inner_text("#lines .why")
    assert page.locator('[data-id="10"] .value').text_content() == "ERR_DEP"


@pytest.mark.long
@pytest.mark.parametrize("name", ["lecture", "telephone"])
def test_a_first_err_dep_by_hand(name: str, play: Played, chromium: Any, tmp_path: Path) -> None:
    width, height = SIZES[name]
    with visited(chromium, play, viewport={"width": width, "height": height}) as page:
        lead_to_err_dep(page)
        with page.expect_download() as download:
            page.click("#save")
        saved = tmp_path / "script"
        download.value.save_as(saved)
    assert run(saved.read_bytes(), "--gossip-interval", "0").stdout == b"colour:ERR_DEP\n"
    saved.unlink()


@pytest.mark.long
def test_a_first_err_dep_in_firefox(play: Played, firefox: Any, downloads: Path) -> None:
    with visited(firefox, play) as page:
        lead_to_err_dep(page)
        page.click('[data-index="8"]')
        shown(page, 9)
        assert page.locator("#stores td i").count() == 1  # as it was before stabilize
        page.click("#save")
        saved = downloads / "script.txt"
        wait_until(lambda: saved.exists() and b"get 10 colour" in saved.read_bytes(), "the saved script")
    assert run(saved.read_bytes(), "--gossip-interval", "0").stdout == b"colour:ERR_DEP\n"


@pytest.mark.long
def test_looking_back_and_going_on_from_there(play: Played, chromium: Any) -> None:
    with visited(chromium, play) as page:
        shown(page, 8)
        for value in ("red", "green", "blue"):
            do(page, f"put 10 colour {value}")
        shown(page, 11)
        page.click('[data-index="8"]')
        shown(page, 9)
        assert page.inner_text("#stores td span >> nth=0") == "red"
        page.press('[data-index="8"]', "ArrowDown")
        shown(page, 10)
        assert page.inner_text("#stores td span >> nth=0") == "green"
        do(page, "get 10 colour")
        page.locator("#undo").wait_for()
        shown(page, 11)
        assert script(page)[-3:] == ["put 10 colour red", "put 10 colour green", "get 10 colour"]
        assert page.inner_text("#lines .answer") == "colour:green"
        page.click("#undo button")
        page.locator('#lines [data-index="10"] >> text=put 10 colour blue').wait_for()
        page.locator("#stores td span >> text=blue").wait_for()


@pytest.mark.long
def test_all_of_it_by_keys(play: Played, chromium: Any) -> None:
    with visited(chromium, play) as page:
        shown(page, 8)
        page.focus('.picture [tabindex="0"]')
        assert page.evaluate("document.activeElement.dataset.id") == "0"
        page.keyboard.press("ArrowDown")
        server = page.evaluate("document.activeElement.dataset.id")
        assert server != "0"
        page.keyboard.press("Enter")
        assert page.evaluate("document.activeElement.textContent") == "kill it"
        page.keyboard.press("Enter")
        shown(page, 9)
        assert page.evaluate("document.activeElement.textContent") == "revive it"
        page.keyboard.press("Enter")
        shown(page, 10)
        page.keyboard.press("Tab")
        page.keyboard.press("Enter")  # the first link
        shown(page, 11)
        page.keyboard.press("Escape")
        assert page.evaluate("document.activeElement.dataset.id") == server
        assert script(page)[-3:] == [f"killServer {server}", f"joinServer {server}", f"breakConnection {server} 0"]
        assert f"Line 11, breakConnection {server} 0: done" in page.inner_text("#said")


@pytest.mark.long
def test_a_lesson_asks_before_it_tells(play: Played, chromium: Any) -> None:
    with visited(chromium, play) as page:
        shown(page, 8)
        page.click("#open")
        page.click("text=Session guarantees")
        for coming in ("joinServer 0", "breakConnection 0 1", "breakConnection 10 0"):
            page.locator("#coming", has_text=coming).wait_for()
            assert "must not answer her" not in page.inner_text("#lines")
            page.click("#go-on")
        page.locator("#coming", has_text="get 11 password").wait_for()
        page.locator("#lines >> text=must not answer her").wait_for()
        assert page.inner_text("#lines .answer.ERR_DEP") == "password:ERR_DEP"


@pytest.mark.long
def test_texts_of_users_stay_texts(play: Played, chromium: Any) -> None:
    nasty = "<img src=x onerror=alert(1)>"
    with visited(chromium, play) as page:
        shown(page, 8)
        do(page, f"put 10 <b>k</b> {nasty}")
        do(page, "get 10 <b>k</b>")
        shown(page, 10)
        assert page.inner_text("#lines .answer") == f"<b>k</b>:{nasty}"
        assert page.locator("#lines b, #stores b, #keys b, img").count() == 0


@pytest.mark.long
def test_several_tabs_show_the_same_also_after_a_reload(play: Played, chromium: Any) -> None:
    with visited(chromium, play) as one, visited(chromium, play) as other:
        shown(one, 8)
        do(other, "put 10 colour red")
        shown(one, 9)
        one.reload()
        shown(one, 9)
        assert one.locator('[data-id="0"] .value').text_content() == "red"


@pytest.mark.long
def test_a_slow_command_is_said_to_be_under_way(play: Played, chromium: Any) -> None:
    with visited(chromium, play) as page:
        shown(page, 8)
        do(page, "shapeConnection 10 0 1500ms")
        do(page, "put 10 colour red")
        page.locator("#then >> text=put 10 colour red is under way").wait_for()
        page.click('[data-index="6"]')  # everything else goes on
        page.locator("#then >> text=After line 7.").wait_for()
        page.keyboard.press("Escape")
        shown(page, 10)
        assert page.locator("#then").is_hidden()


@pytest.mark.long
def test_deaths_from_outside_and_the_end_are_seen(play: Played, chromium: Any) -> None:
    with visited(chromium, play) as page:
        shown(page, 8)
        os.kill(processes(play.cluster())["server 2"], signal.SIGKILL)
        page.locator("#lines >> text=server 2 died").wait_for()
        assert page.locator('[data-id="2"] .value').text_content() == "killed"
        do(page, "putt")
        page.locator("#refusal", has_text="unknown command: putt; did you mean put?").wait_for()


@pytest.mark.long
def test_errors_of_folded_lines_are_seen(play: Played, chromium: Any) -> None:
    play.ask("do", {"lines": ["killServer 1", "killServer 2", "killServer 2", "killServer 3"]})
    with visited(chromium, play) as page:
        shown(page, 12)
        assert script(page)[-1] == "killServer 1, 2, 2, 3"
        assert page.inner_text("#lines .error") == "server 2 is not running"


@pytest.mark.long
def test_after_the_end_of_the_master_all_begins_anew(play: Played, chromium: Any) -> None:
    with visited(chromium, play) as page:
        shown(page, 8)
        do(page, "put 10 colour red")
        shown(page, 9)
        os.kill(int((play.cluster() / "owner").read_text().split()[1]), signal.SIGKILL)
        page.locator("#then >> text=The cluster has ended").wait_for()
        page.click("#then button")
        page.locator("#then").wait_for(state="hidden")
        do(page, "get 10 colour")
        shown(page, 10)
        assert page.inner_text("#lines .answer") == "colour:red"


@pytest.mark.long
def test_with_gossip_values_move_by_themselves(chromium: Any, tmp_path: Path) -> None:
    with played(tmp_path, "--gossip-interval=0.05") as play, visited(chromium, play) as page:
        shown(page, 8)
        assert "another run may print something else" in page.inner_text("#lines .made")
        do(page, "put 10 colour red")
        page.locator('[data-id="4"] .value', has_text="red").wait_for()
        assert page.locator("#stores td i").count() == 5


@pytest.mark.long
@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_axe_finds_nothing(scheme: str, play: Played, chromium: Any) -> None:
    pytest.importorskip("axe_playwright_python")
    script = (
        "put 10 colour gold|stabilize|breakConnection 10 0|get 10 shape|put 10 colour red|killServer 4|joinClient 10 1"
    )
    play.ask("do", {"lines": [*script.split("|"), "get 10 colour", "get 10 shape"]})
    for width, height in SIZES.values():
        with visited(
            chromium, play, viewport={"width": width, "height": height}, color_scheme=scheme, bypass_csp=True
        ) as page:
            shown(page, 17)
            assert axe(page) == []
            assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
            page.mouse.click(*middle(page, 10))
            assert axe(page) == []
            page.keyboard.press("Escape")
            page.click("#open")
            assert axe(page) == []
