"""The user's own commands in a lesson."""

from __future__ import annotations

from typing import Any

from support.play_page import open_lesson, press, shown, texts
from support.playing import PlayProcess

PAGE = "#context, #sentence, #go-on"


def test_commands_turn_no_page(page: Any, play: PlayProcess) -> None:
    open_lesson(page, play, "1-partition")
    for number in range(100):
        before = texts(page, PAGE)
        play.post("do", lines=[f"get 10 key{number}"])
        shown(page, len(play.until_done()))
        assert texts(page, PAGE) == before
        assert f"key{number}:ERR_KEY" in page.inner_text("#facts")
        assert texts(page, "#keys [aria-checked=true]") == [f"key{number}"]
        if before[-1] == "Next lesson":
            break
        press(page, "PageDown", "Next" if before[-1] == "Run" else "Run|Next")
        if "Both sides" in page.inner_text("#sentence"):
            assert texts(page, "#keys [aria-checked=true]") == ["menu"]
    assert "sibling" in before[1]
