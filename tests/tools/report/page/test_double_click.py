"""Browser tests for double clicks in the report."""

from typing import Any

import pytest
from support.clicks import EVENT_CLOCK, double_click
from support.reports import filter_key

pytestmark = pytest.mark.long

both_browsers = pytest.mark.parametrize("page", ["chromium", "firefox"], indirect=True)


@pytest.fixture(autouse=True)
def timed_presses(page: Any) -> None:
    """Load the page again with the clock, which must see each press before the page does."""
    page.add_init_script(EVENT_CLOCK)
    page.reload()
    page.wait_for_function("'ready' in document.documentElement.dataset")


def click_twice(page: Any, selector: str) -> None:
    box = page.locator(selector).bounding_box()
    double_click(page, (box["x"] + box["width"] / 2, box["y"] + box["height"] / 2))


@both_browsers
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


@both_browsers
def test_quiz_skips_nothing(page: Any) -> None:
    click_twice(page, "#predict")  # the button that leaves the quiz takes its place
    for question in (1, 2, 3):
        assert f"Question {question} of" in page.inner_text("#details")
        click_twice(page, ".choices button >> nth=-1")
        click_twice(page, "text=next question")
        assert page.is_visible(".choices")


@both_browsers
def test_quick_steps_all_count(page: Any) -> None:
    before = page.evaluate("layout.positionOf(view.moment)")
    click_twice(page, "#forth")
    assert page.evaluate("layout.positionOf(view.moment)") == before + 2
