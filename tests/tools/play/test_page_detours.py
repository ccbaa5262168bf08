"""The user's own commands in a lesson."""

from __future__ import annotations

import re
from typing import Any

from support.play_page import BRANCH_UNDO, enter, expect, open_lesson, paste, press, shown, texts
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


def test_command_at_an_earlier_line_keeps_the_lesson(page: Any, play: PlayProcess) -> None:
    def go_to_the_end() -> list[list[str]]:
        pages = [texts(page, "#sentence, #go-on")]
        while (label := pages[-1][-1]) != "Next lesson":
            press(page, "PageDown", "Next" if label == "Run" else "Run|Next")
            pages.append(texts(page, "#sentence, #go-on"))
        return pages

    open_lesson(page, play, "1-partition")
    lines, pages = play.lines(), go_to_the_end()
    for selected, pasted, following, start in (
        ("breakConnection 2 1", ["printStore 1", "printStore 2"], "put 10 menu salad", "Answer: updates cross"),
        ("put 10 menu soup", ["printStore 1", "# both", "printStore 2"], "stabilize", "Client 10 writes"),
    ):
        page.click(f"#lines button:has-text('{selected}')")
        enter(page, "printstore")
        expect(page, "#refusal", "usage")
        shown(page)
        assert play.lines() == lines and "After line" in page.inner_text("#notice")
        page.fill("#command", "")
        paste(page, "#command", "\n".join(pasted))
        enter(page, "printStore 0")
        expect(page, "#facts", "printStore 0 → menu:soup")
        position = lines.index(following, lines.index(selected))
        lines[position:position] = [*pasted, "printStore 0"]
        assert (play.lines(), len(play.until_done())) == (lines, position + len(pasted) + 1)
        assert page.is_hidden(BRANCH_UNDO)
        page.click("#sentence")
        rest = [[text.removesuffix(" both") for text in one] for one in go_to_the_end()]
        assert rest[0][0].startswith(start) and rest == pages[-len(rest) :]


def test_notice_while_the_original_runs(page: Any, play: PlayProcess) -> None:
    """The original's put takes two minutes. The user's own doesn't, since the user has restored the link."""
    setup = "joinServer 0\njoinClient 10 0\nshapeConnection 10 0 60s\n"
    play.post("write", text=f"{setup}# How long?\nput 10 k slow\n# Answer: two minutes.\n", place=0)
    play.do("shapeConnection 10 0 0ms")
    play.post("go-on")
    play.until_running("# Answer: two minutes.")
    page.locator("#notice", has_text=re.compile("Answer|original")).wait_for()
    assert page.inner_text("#notice") == "Comparing this run with the original lesson…"
