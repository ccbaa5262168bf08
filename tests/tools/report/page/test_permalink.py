"""Browser tests for the report's URL fragment."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from support.pages import use

from tools.dev.browser import opened


@pytest.mark.long
def test_url_restores_the_view(lesson: Path, chromium: Any) -> None:
    with opened(chromium, lesson) as page:
        page.locator("#lines button", has_text="get 10 shoesize").click()
        use(page, "[data-view=bars]")
        use(page, "[data-axis=time]")
        use(page, "#in")
        page.wait_for_function("location.hash.includes('zoom')")  # URL updates are throttled
        link = page.evaluate("location.hash.slice(1)")
        zoom = page.evaluate("layout.zoom")
    with opened(chromium, lesson, f"#{link}") as page:
        assert page.locator("#details .big").inner_text() == "get shoesize → ERR_KEY"
        assert page.evaluate("[layout.view, layout.axis]") == ["bars", "time"]
        assert page.evaluate("layout.zoom") == pytest.approx(zoom, rel=1e-3)
        assert page.locator("[data-view=bars]").get_attribute("aria-pressed") == "true"
    for invalid in ("#at=99999", "#at=x&view=y&zoom=-1", "#%"):
        with opened(chromium, lesson, invalid) as page:
            assert page.locator("#lines li").count() > 0


@pytest.mark.long
def test_rejected_url_update(page: Any) -> None:
    """Safari and Firefox reject frequent URL changes."""
    refuse = "() => { globalThis.refused = true; throw new DOMException('too often'); }"
    page.evaluate(f"() => {{ history.replaceState = {refuse}; }}")
    page.keyboard.press("Home")
    page.wait_for_function("globalThis.refused")
    assert page.locator("#narration").inner_text() == "Line 7 starts server 0."


@pytest.mark.long
def test_link_in_an_open_report(page: Any) -> None:
    opening = page.inner_text("#details .big")
    event = page.evaluate("run.operations.find(({key}) => key === 'shoesize').event")
    page.evaluate(f"location.hash = 'at={event}&view=bars&key=shoesize'")
    page.locator("#details .big", has_text="get shoesize → ERR_KEY").wait_for()
    assert page.evaluate("[layout.view, layout.key]") == ["bars", "shoesize"]
    page.evaluate("location.hash = ''")
    page.locator("#details .big", has_text=opening).wait_for()
    assert page.evaluate("[layout.view, layout.key]") == ["diagram", ""]
    assert page.locator("[data-view=diagram]").get_attribute("aria-pressed") == "true"


@pytest.mark.long
def test_link_does_not_skip_ahead_in_the_quiz(page: Any) -> None:
    page.click("#predict")
    question, last = page.evaluate("[diagram.selected, run.operations.at(-1).event]")
    page.evaluate(f"new Promise((done) => {{ addEventListener('hashchange', done); location.hash = 'at={last}'; }})")
    assert page.evaluate("diagram.selected") == question
