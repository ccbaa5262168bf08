"""Browser tests for the report's menu, search and filters."""

import re
from pathlib import Path
from typing import Any

import pytest
from support.pages import use
from support.reports import filter_key, mark, opened, reported, table, toggle


@pytest.mark.long
def test_search(page: Any) -> None:
    for text, text_shown in (
        ("ERR_DEP", "get password → ERR_DEP"),
        ("line 16", "put 10 password mellon"),
        ("shoesize", "get 10 shoesize"),
        ("server 1", "starts empty"),
        ("swordfish", "put 10 password swordfish"),
    ):
        for _ in range(2):
            page.keyboard.press("Escape")
        page.keyboard.press("/")
        page.fill("#search", text)
        page.press("#search", "Enter")
        assert page.locator("#details .big").inner_text() == text_shown
        assert re.match(r"1 of \d+$", page.locator("#finds").inner_text())
    page.fill("#search", "ERR_DEP")
    page.press("#search", "Enter")
    page.press("#search", "Enter")
    first = page.locator("#details .place").inner_text()
    page.press("#search", "Shift+Enter")
    assert page.locator("#details .place").inner_text() != first
    page.fill("#search", "nowhere to be found")
    assert page.locator("#finds").inner_text() == "no matches"
    assert page.locator("#find-forth").is_disabled()


@pytest.mark.long
def test_filters(small: Any) -> None:
    use(small, "#fit")
    count = small.locator(".mark").count
    everything = count()
    filter_key(small, "shoesize")
    assert 0 < count() < everything
    assert "get shoesize → ERR_KEY" in small.locator(".label").all_text_contents()
    assert not [label for label in small.locator(".label").all_text_contents() if "password" in label]
    assert small.locator("#table").inner_text() == "No store has shoesize."
    filter_key(small, "")
    assert count() == everything
    small.uncheck('[data-process="client 11"]')
    small.uncheck('[data-process="server 1"]')
    assert small.locator("#heads text").all_text_contents() == ["master", "client 10", "server 0"]
    assert table(small)[0] == ["key", "server 0"]
    small.click("#processes button >> text=all")
    assert count() == everything
    small.click("#menu summary")
    toggle(small, "operations")
    assert small.locator("#canvas .mark.put, #canvas .mark.get").count() == 0
    toggle(small, "operations")
    arrows = small.locator(".message").count()
    toggle(small, "calls")
    assert small.locator(".message").count() > arrows


@pytest.mark.long
def test_unknown_key(small: Any) -> None:
    message = small.locator("#no-key")
    assert not message.is_visible()
    filter_key(small, "shoe")
    assert message.is_visible()
    assert message.inner_text() == "no such key"
    filter_key(small, "shoesize")
    assert not message.is_visible()
    filter_key(small, "")
    assert not message.is_visible()


@pytest.mark.long
def test_filter_clears_hidden_selection(small: Any) -> None:
    text = "get password → ERR_DEP"
    selected = small.locator("#details .big")
    mark(small, text).click()
    filter_key(small, "password")
    assert selected.inner_text() == text
    filter_key(small, "shoesize")
    assert selected.count() == small.locator("#canvas .ring").count() == 0
    assert "What this shows" in small.locator("#details").inner_text()
    filter_key(small, "")
    mark(small, text).click()
    toggle(small, "operations")
    assert selected.count() == small.locator("svg.following").count() == 0
    toggle(small, "operations")
    mark(small, text).click()
    small.click("#menu summary")
    small.uncheck('[data-process="client 11"]')
    assert selected.count() == 1
    small.uncheck('[data-process="client 10"]')
    assert selected.count() == 0


@pytest.mark.long
def test_the_menu_closes(small: Any) -> None:
    box = small.locator('[data-process="client 11"]')
    mark(small, "get password → ERR_DEP").click()
    small.click("#menu summary")
    box.uncheck()
    assert box.is_visible()
    small.keyboard.press("Escape")
    assert not box.is_visible()
    assert small.locator("#details .big").count() == 1  # Escape does one thing at a time
    small.click("#menu summary")
    assert box.is_visible()
    small.click("#summary")
    assert not box.is_visible()


@pytest.mark.long
def test_search_looks_inside_an_exchange(tmp_path: Path, chromium: Any) -> None:
    puts = "".join(f"put 10 {key} {key.upper()}s\n" for key in ("apple", "banana", "cherry", "damson", "fig"))
    script = f"joinServer 0\njoinServer 1\njoinClient 10 0\n{puts}stabilize\n"
    with opened(chromium, reported(script, tmp_path, "--gossip-interval=0")) as page:
        page.keyboard.press("/")
        for query in ("fig", "apples"):
            page.evaluate("view.deselect()")
            page.fill("#search", query)
            page.keyboard.press("Shift+Enter")
            assert page.inner_text("#finds") == "4 of 4"
            assert page.inner_text("#details .big") == "receives 5 writes"
