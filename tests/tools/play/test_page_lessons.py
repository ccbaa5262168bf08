"""Lessons, exercises and reports in the page."""

from __future__ import annotations

import re
from typing import Any

from support.play_page import PHONE, enter, expect, run_step, shown, texts
from support.playing import PlayProcess


def test_question_then_answer_on_a_phone(page: Any) -> None:
    page.set_viewport_size(PHONE)
    page.click("#lessons")
    page.click("text=Session guarantees")
    expect(page, "#go-on", "Next")
    assert texts(page, ".server .value") == ["swordfish"] * 2
    run_step(page)
    page.click("#go-on")
    expect(page, "#sentence", "What does it tell her?")
    assert "ERR_DEP" not in page.inner_text("body")
    page.click("#go-on")
    expect(page, "#sentence", "Answer: ERR_DEP")
    expect(page, "#context", "What does it tell her?")
    expect(page, "#facts", "password:ERR_DEP")
    bottom = 0
    for selector in ("#context", "#sentence", "#facts", "#stage", "#command"):
        box = page.locator(selector).bounding_box()
        assert box["y"] >= bottom
        bottom = box["y"] + box["height"]
    assert bottom <= PHONE["height"]


def test_unsaved_work_is_protected(page: Any, play: PlayProcess) -> None:
    enter(page, "put 10 k mine")
    shown(page, 9)
    for label in ("Lessons", "A chain", "Cancel", "Lessons", "A chain"):
        page.click(f"button:text-is('{label}')")
    assert play.until_done()[-1]["text"] == "put 10 k mine"
    with page.expect_download() as download:
        page.click("dialog button:text('Save')")
    assert download.value.path().read_text().endswith("put 10 k mine\n")
    expect(page, "#topic", "A chain")


def test_exercise_verdict(page: Any) -> None:
    page.click("#lessons")
    page.get_by_label("Exercise 1 of Kill and revival").click()
    expect(page, "#verdict", "Not solved")
    enter(page, "put 10 pet cat", "killServer 0", "get 10 pet", "joinServer 0")
    expect(page, "#lines .error", "not running")
    expect(page, "#verdict", "Not solved")
    enter(page, "get 10 pet")
    expect(page, "#verdict", "✓ Solved")


def test_report_has_title_and_verdict(page: Any, play: PlayProcess) -> None:
    play.post("lesson", name="2-sessions")
    play.until_done()
    with page.context.expect_page() as report:
        page.click("#report")
    expect(report.value, "h1", "Session guarantees")
    assert re.search(r"\bvalid\b", report.value.inner_text("#verdict"), re.IGNORECASE)
