"""Browser tests for double clicks in the report."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support.browser import BROWSERS
from support.clicks import EVENT_CLOCK, double_click
from support.older_browser import WITHOUT_NEWER_FUNCTIONS
from support.reports import filter_key, size

from scripts.dev.browser import opened

pytestmark = pytest.mark.long


@pytest.fixture
def page(playwright: Any, lesson: Path, request: pytest.FixtureRequest) -> Iterator[Any]:
    """Open the lesson's report with the clock as an init script, since it must see each press before the page does."""
    browser = request.getfixturevalue(getattr(request, "param", "chromium"))
    with opened(browser, lesson, init_script=WITHOUT_NEWER_FUNCTIONS + EVENT_CLOCK, viewport=size("laptop")) as page:
        yield page


def click_twice(page: Any, selector: str) -> None:
    box = page.locator(selector).bounding_box()
    double_click(page, (box["x"] + box["width"] / 2, box["y"] + box["height"] / 2))


@pytest.mark.parametrize("page", BROWSERS, indirect=True)
def test_toggles_act_once(page: Any) -> None:
    for control in ("#menu > summary", "[data-kind=links]", "[data-process='client 11']", "#legend > summary"):
        click_twice(page, control)
    assert page.evaluate("[layout.shown.links, layout.hidden.size]") == [False, 1]
    assert page.is_visible("#legend ul")


def test_selects_a_word_in_a_labelled_field(page: Any) -> None:
    """Playwright's double click reaches Firefox as two single clicks."""
    filter_key(page, "green tea")
    box = page.locator("#key").bounding_box()
    page.mouse.dblclick(box["x"] + 20, box["y"] + box["height"] / 2)
    assert page.evaluate("key.value.slice(key.selectionStart, key.selectionEnd).trim()") == "green"


@pytest.mark.search
def test_quiz_skips_nothing(page: Any) -> None:
    click_twice(page, "#predict")  # the button that leaves the quiz takes its place
    for question in (1, 2, 3):
        assert f"Question {question} of" in page.inner_text("#details")
        click_twice(page, ".choices button >> nth=-1")
        click_twice(page, "text=next question")
        assert page.is_visible(".choices")


def test_quick_steps_all_count(page: Any) -> None:
    before = page.evaluate("layout.positionOf(view.moment)")
    click_twice(page, "#forth")
    assert page.evaluate("layout.positionOf(view.moment)") == before + 2
