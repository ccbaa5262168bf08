"""Vector clocks, comparisons and exchanges in the page."""

from __future__ import annotations

from typing import Any

from support.play_page import centre, expect, rows, run_step, shown, texts
from support.playing import PlayProcess


def test_concurrent_writes_lesson(page: Any, play: PlayProcess) -> None:
    play.post("lesson", name="3-concurrent-writes")
    run_step(page)
    assert texts(page, ".server .clock") == ["[1, 0, 0]", "[0, 1, 0]", "[0, 0, 1]"]
    assert rows(page, "#writes")[1:] == ["red 1 0 0 green, blue", "green 0 1 0 red, blue", "blue 0 0 1 red, green"]
    run_step(page)
    assert texts(page, '[data-id="10"] .clock') == ["[1, 1, 0]"]
    assert texts(page, ".exchange .clock") == ["[1, 0, 0]", "[0, 1, 0]"]  # the version vector, and the write sent
    assert rows(page, ".conflict")[1:] == ["red 1 0 0 line 20", "green 0 1 0 line 21"]
    assert texts(page, ".conflict mark") == ["1", "0", "0", "1"]
    assert texts(page, ".result") == ["Concurrent, so the later timestamp wins (line 21) and red is lost."]
    run_step(page)
    assert texts(page, ".put .result") == ["green happened before yellow, so it is replaced."]
    assert rows(page, "#writes")[-1] == "yellow 2 1 0 blue"
    expect(page, "#writes", "yellow has won")
    page.click("#clocks")
    page.locator("#writes").wait_for(state="hidden")
    assert texts(page, ".picture .clock") == []


def test_err_dep_comparisons(page: Any, play: PlayProcess) -> None:
    play.do("put 10 k old", "stabilize", "joinServer 5", "put 11 k rival", "put 10 k new", "breakConnection 10 0")
    play.do("joinClient 10 1", "joinClient 10 3", "joinClient 10 5", "get 10 k")
    shown(page, 18)
    assert [text.removesuffix(", so the server answers ERR_DEP.") for text in texts(page, ".refused")] == [
        "A missing value is older than new",
        "Concurrent with rival, which has the earlier timestamp",
        "old happened before new",
    ]
    assert rows(page, ".refusal")[1:] == [
        "client 10 saw new 2 0 0 0 0 0 line 13",
        "server 5 has no value 0 0 0 0 0 0 –",
    ]


def test_one_server_orders_its_writes(page: Any, play: PlayProcess) -> None:
    page.click("#clocks")
    shown(page, len(play.do("put 11 k a", "breakConnection 11 3", "joinClient 11 0", "put 11 k b", "put 10 k c")))
    assert rows(page, "#writes")[1:] == ["a 0 0 0 1 0 c", "b 1 0 0 1 0 –", "c 2 0 0 0 0 a"]
    assert texts(page, ".result") == ["b happened before c, so it is replaced."]
    expect(page, ".conflict", "Server 0 accepted b")


def test_restart_adds_a_column(page: Any, play: PlayProcess) -> None:
    page.click("#clocks")
    play.do("joinClient 12 0", "put 10 k a", "put 12 k b", "killServer 0", "joinServer 0", "put 10 k c")
    shown(page, 14)
    assert rows(page, "#writes") == [
        "S0 S0′ S1 S2 S3 S4 concurrent with",
        "a 1 0 0 0 0 0 –",
        "b 2 0 0 0 0 0 c",
        "c 1 1 0 0 0 0 b",
    ]


def test_25_servers(page: Any, play: PlayProcess) -> None:
    page.click("#clocks")
    play.do(*(f"joinServer {server_id}" for server_id in range(20, 40)), "put 10 k a", "put 11 k b")
    shown(page, 30)
    assert rows(page, "#writes") == ["S0 S3 concurrent with", "a 1 0 b", "b 0 1 a"]
    for server_id in range(20, 25):
        play.do(f"joinClient 1{server_id} {server_id}", f"put 1{server_id} k v{server_id}")
    shown(page, 40)
    page.mouse.click(*centre(page, 24))
    assert texts(page, "#inspector .clock") == ["{S24: 1}"]
    assert page.evaluate("panel.scrollWidth <= panel.clientWidth")
