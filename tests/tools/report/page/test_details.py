"""Browser tests for the report's explanation panel and tooltips."""

import re
from pathlib import Path
from typing import Any

import pytest
from support.reports import mark

from base.diagnostics.tracing import read_run, with_vector_clocks


@pytest.mark.parametrize("page", ["chromium", "firefox"], indirect=True)
def test_back_returns_from_the_link_to_a_line(page: Any) -> None:
    page.locator("#details .why button", has_text="line 16").click()
    assert page.locator("#details .big").inner_text() == "put password mellon"
    page.keyboard.press("n")  # only a link adds to the history
    for move, heading in (("back", "get password → ERR_DEP"), ("forward", "breakConnection 10 0")):
        page.evaluate(f"history.{move}()")
        page.locator("#details .big", has_text=heading).wait_for()


def test_err_dep_explanation(small: Any) -> None:
    small.keyboard.press("Escape")
    mark(small, "get password → ERR_DEP").click()
    assert small.locator("#details .why.dependency").count() == small.locator("#canvas .ring").count() == 1
    message = small.locator("#details").inner_text()
    assert "Client 10 wrote password = mellon in line 8" in message
    assert "Server 1 had swordfish, written by client 10 in line 5. That write has an earlier timestamp" in message
    assert "network partition" in message
    assert "line 11" in message
    # and leads to what the session had seen
    small.click("text=what the session had seen")
    assert "put password mellon" in small.locator("#details .big").inner_text()


@pytest.mark.long
def test_replication_path(small: Any) -> None:
    mark(small, "password = swordfish", "put").click()
    route = small.locator("#details .route li").all_inner_texts()
    assert route == ["server 0, from the client", "server 1, from server 0"]
    assert small.locator("#canvas path.followed").count() == 1
    assert small.locator(".mark.learnt.on").count() == 1
    assert small.locator("svg.following").count() == 1
    small.keyboard.press("Escape")
    assert small.locator("svg.following").count() == 0
    assert "What this shows" in small.locator("#details").inner_text()


@pytest.mark.long
def test_message_tooltip(small: Any) -> None:
    mark(small, "receives password = swordfish")
    number = small.evaluate("run.messages.findIndex((message) => message.writes.length)")
    box = small.locator(f'.reach[data-message="{number}"]').bounding_box()
    small.mouse.move(box["x"] + box["width"] / 2, box["y"] + box["height"] / 2)
    tip = small.locator("#tip").inner_text()
    assert tip.startswith("pull: reply from server 0 to server 1")
    assert "carries password = swordfish" in tip
    assert re.search(r"sent at [\d.]+ m?s, took [\d.]+ (ms|µs)", tip)
    small.mouse.move(5, 5)
    assert not small.locator("#tip").is_visible()


@pytest.mark.long
def test_event_tooltip_and_tracing_clock(small: Any) -> None:
    mark(small, "put 10 password mellon").hover()
    tip = small.locator("#tip").inner_text()
    assert tip.startswith("put 10 password mellon")
    assert "line 8" in tip
    mark(small, "put 10 password mellon").click()
    assert not small.locator("#tip").is_visible()  # the tooltip does not cover what was clicked
    raw = small.locator("#details .raw")
    assert "master:" not in raw.inner_text()  # collapsed by default
    raw.locator("summary").click()
    assert re.search(r"(?s)Tracing clock.*master:\s\d+, client\s10:\s\d+", raw.inner_text())


@pytest.mark.long
def test_tracing_clocks_are_those_of_the_trace(page: Any, trace: Path) -> None:
    clocks: dict[str, dict[str, int]] = {}
    expected = []
    for process, _, new in with_vector_clocks(read_run(trace)):
        clocks[process] = clocks.get(process, {}) | new
        expected.append(clocks[process])
    named = "([process, count]) => [run.processes[process], count]"
    shown = page.evaluate(f"run.events.map((_, number) => Object.fromEntries(run.clockAt(number).map({named})))")
    assert shown == expected
