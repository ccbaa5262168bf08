"""Browser tests for double clicks in the report."""

from __future__ import annotations

from typing import Any

import pytest

pytestmark = [pytest.mark.long, pytest.mark.parametrize("page", ["chromium"], indirect=True)]


def test_toggles_act_once(page: Any) -> None:
    page.dblclick("#menu > summary")
    page.dblclick("[data-kind=links]")
    page.dblclick("[data-process='client 11']")
    assert page.evaluate("[layout.shown.links, layout.hidden.size]") == [False, 1]
    page.dblclick("#legend > summary")
    assert page.is_visible("#legend ul")


def test_quiz_skips_nothing(page: Any) -> None:
    page.dblclick("#predict")  # the button that leaves the quiz takes its place
    for question in (1, 2, 3):
        assert f"Question {question} of" in page.inner_text("#details")
        page.dblclick(".choices button >> nth=-1")
        page.dblclick("text=next question")
        assert page.is_visible(".choices")


def test_quick_steps_all_count(page: Any) -> None:
    before = page.evaluate("layout.positionOf(view.moment)")
    page.click("#forth", click_count=3)
    assert page.evaluate("layout.positionOf(view.moment)") == before + 3
