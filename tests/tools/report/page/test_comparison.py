"""Browser tests for the report of two runs."""

from pathlib import Path
from typing import Any

import pytest
from support.reports import LESSON_SCRIPT, assert_no_overlap, boxes, make_report, opened, record, size


@pytest.mark.long
def test_two_runs_side_by_side(trace: Path, tmp_path: Path, chromium: Any) -> None:
    text = LESSON_SCRIPT.read_text().replace("put 10 password mellon", "put 10 password melon", 1)
    other = record(text, tmp_path / "other", "--no-pipeline")
    with opened(chromium, make_report(tmp_path, trace, other), viewport=size("laptop")) as page:
        text_shown = page.locator("#verdict").inner_text()
        assert "After line 16, server 0 has password = mellon in A, and has password = melon in B." in text_shown
        assert "Line 16 is put 10 password mellon in A, and put 10 password melon in B." in text_shown
        assert page.locator("#lines .current .text").inner_text() == "put 10 password mellon"
        assert page.locator(".narration").all_inner_texts() == [
            "Client 10 receives the acknowledgement for password = mellon.",
            "Client 10 receives the acknowledgement for password = melon.",
        ]
        page.locator("#lines button", has_text="get 10 shoesize").click()
        assert (
            page.evaluate("views.map(({run, diagram}) => run.events[diagram.selected].text)")
            == ["get shoesize → ERR_KEY"] * 2
        )
        assert "B: password:melon" in page.locator("#lines .differs").all_inner_texts()
        assert_no_overlap(boxes(page, "header, nav, #script, .player, .viewport, .stores, footer"))
    with opened(chromium, make_report(tmp_path, trace, trace), viewport=size("laptop")) as page:
        assert "No difference" in page.locator("#verdict").inner_text()


@pytest.mark.long
def test_what_the_comparison_cannot_show(tmp_path: Path, chromium: Any) -> None:
    start, middle = "joinServer 0\njoinClient 5 0\n", "get 5 other\n" * 1500
    traces = [record(f"{start}put 5 k {'x' * 200}{end}\n{middle}put 5 k {end}\n", tmp_path / end) for end in "AB"]
    with opened(chromium, make_report(tmp_path, *traces)) as page:
        assert page.inner_text("#summary") == "1,504 lines; 2 lines differ by position"
        assert "Too many lines to align" in page.inner_text("#verdict")
        assert page.inner_text("#lines .current .differs") == "differs in a hidden part"
