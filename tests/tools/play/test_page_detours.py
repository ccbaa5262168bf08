"""The user's own commands in a lesson."""

from typing import Any

import pytest
from support.play_page import (
    BRANCH_UNDO,
    OpenPage,
    enter,
    expect,
    paste,
    press,
    shown,
    skip_steps,
    starting_with,
    texts,
)
from support.playing import PlayProcess

PAGE = "#context, #sentence, #go-on"


@starting_with("1-partition")
@pytest.mark.parametrize("last_page", ["What can stabilize", pytest.param("Salad is not", marks=pytest.mark.search)])
def test_commands_turn_no_page(last_page: str, page: Any, play: PlayProcess) -> None:
    for number in range(100):
        before = texts(page, PAGE)
        play.post("do", lines=[f"get 10 key{number}"])
        shown(page, len(play.until_done()))
        assert texts(page, PAGE) == before
        assert f"key{number}:ERR_KEY" in page.inner_text("#facts")
        assert texts(page, "#keys [aria-checked=true]") == [f"key{number}"]
        if before[1].startswith(last_page):
            break
        press(page, "PageDown", "Next" if before[-1] == "Run" else "Run|Next")
        if "Both sides" in page.inner_text("#sentence"):
            assert texts(page, "#keys [aria-checked=true]") == ["menu"]
    assert before[1].startswith(last_page)


@starting_with("1-partition")
def test_command_at_an_earlier_line_keeps_the_lesson(page: Any, play: PlayProcess) -> None:
    def go_to_step_4() -> list[list[str]]:
        pages = [texts(page, "#sentence, #go-on")]
        while not pages[-1][0].startswith("What can stabilize"):
            press(page, "PageDown", "Next" if pages[-1][-1] == "Run" else "Run|Next")
            pages.append(texts(page, "#sentence, #go-on"))
        return pages

    lines, pages = play.lines(), go_to_step_4()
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
        lines[position:position] = [*(line.replace("# ", "#> ") for line in pasted), "printStore 0"]
        assert (play.lines(), len(play.until_done())) == (lines, position + len(pasted) + 1)
        assert page.is_hidden(BRANCH_UNDO)
        page.click("#sentence")
        rest = go_to_step_4()
        assert rest[0][0].startswith(start) and rest == pages[-len(rest) :]


@starting_with("1-partition")
def test_every_later_page_warns_until_the_lesson_is_restored(open_page: OpenPage, play: PlayProcess) -> None:
    def check(warns: bool) -> None:
        page.locator("#deviation").wait_for(state="visible" if warns else "hidden")
        shown(page, len(play.until_done()))
        assert texts(page, PAGE) == last_page
        assert ("salad" in page.inner_text("#stage")) != warns

    skip_steps(play, 4)
    page = open_page()
    enter(page, "versions 0", "# my note")
    expect(page, "#lines", "my note")
    assert page.is_hidden("#deviation")
    enter(page, "put 10 menu fish")
    expect(page, "#deviation", "This page describes the lesson without your changes.")
    page.click("#sentence")
    shown(page, len(play.until_done()))
    while (label := page.inner_text("#go-on")) != "Next lesson":
        press(page, "PageDown", "Next" if label == "Run" else "Run|Next")
        assert page.is_visible("#deviation") and "my note" not in page.inner_text("#narration")
    last_page = texts(page, PAGE)
    for control, warns in (("#deviation :text('Restore')", False), ("#undo", True)):
        page.click(control)
        check(warns)
    page.click("#deviation :text('accept the answers')")
    page.locator("#deviation").wait_for(state="hidden")
    assert texts(page, PAGE) == last_page and "put 10 menu fish" in play.lines()
    page.click("#undo")
    check(warns=True)
    page.click("#lines button:has-text('put 12 menu pizza')")
    page.locator("#deviation").wait_for(state="hidden")


@starting_with("1-partition")
def test_lesson_is_restored_at_the_earlier_step_on_the_screen(open_page: OpenPage, play: PlayProcess) -> None:
    play.do("put 10 menu fish")
    skip_steps(play, 3)
    page = open_page()
    assert texts(page, ".server .value") == ["salad", "soup", "pizza"], "the step shows the key that it names"
    page.click("#keys :text('drink')")
    expect(page, ".server .value", "water")
    page.click("#lines button:has-text('breakConnection 2 1')")
    expect(page, "#topic", "step 2")
    page.click("#deviation :text('Restore')")
    page.locator("#deviation").wait_for(state="hidden")
    expect(page, "#sentence", "Answer: updates cross")
    assert "put 10 menu fish" not in play.lines()
