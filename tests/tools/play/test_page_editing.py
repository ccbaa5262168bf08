"""Edit keeps the user's place in a lesson, every change returns to the present, and none loses work."""

from typing import Any

import pytest
from support.play_page import BRANCH_UNDO, edit, enter, expect, open_lesson, paste, press, run_step, shown, texts
from support.playing import PlayProcess

from scripts.dev.driver import wait_until

NEW_STEP = "# Anything else?\nget 10 else\n# Answer: no.\n\n"


def test_edit_keeps_the_place(page: Any, play: PlayProcess) -> None:
    def slide() -> list[str]:
        shown(page, len(play.until_done()))
        return texts(page, "#sentence, #go-on")

    open_lesson(page, play, "1-partition")
    run_step(page)
    for later in ("# Now server 2", "# Both sides"):  # at an answer, and then at a question
        expected = slide()
        for anchor in ("# Client 10 writes", later):
            for old, new in ((anchor, NEW_STEP + anchor), (NEW_STEP, "")):
                edit(page, old, new)
                assert slide() == expected
        press(page, "PageDown", "Run|Next")


def test_undo_and_redo(page: Any, play: PlayProcess) -> None:
    def use(control: str, last_line: str) -> None:
        page.click(control)
        expect(page, "#lines li:last-child [aria-current]", last_line)

    assert page.is_disabled("#undo")
    shown(page, len(play.do("put 10 k one", "put 10 k two")))
    page.click("#lines :text('k one')")
    enter(page, "get 10 k")
    page.locator(BRANCH_UNDO).wait_for()
    enter(page, "get 11 k")
    page.locator(BRANCH_UNDO).wait_for(state="hidden")
    page.reload()
    assert page.is_disabled("#redo")
    use("#undo", "get 10 k")
    page.click("#undo")
    expect(page, "#notice", "After line 9.")
    page.keyboard.press("Escape")
    expect(page, "#stores", "two")
    use("#redo", "get 10 k")
    use("#redo", "get 11 k")
    assert page.is_disabled("#redo")


@pytest.mark.search
def test_undo_in_a_lesson_skips_no_answer(page: Any, play: PlayProcess) -> None:
    open_lesson(page, play, "1-partition")
    run_step(page)
    answer = texts(page, "#sentence, #go-on")
    shown(page, len(play.do("printStore 0")))
    for _ in range(2):
        run_step(page)
    page.click("#undo")
    page.locator("#redo:enabled").wait_for()
    shown(page, len(play.until_done()))
    assert texts(page, "#sentence, #go-on") == answer


@pytest.mark.parametrize(
    "change", ["edit after Step", *(pytest.param(one, marks=pytest.mark.search) for one in ("redo", "other tab"))]
)
def test_change_returns_to_the_present(page: Any, play: PlayProcess, change: str) -> None:
    """None of these changes needs a new cluster."""
    play.do("put 10 k one", "put 10 k two", "put 10 k three")
    if change == "redo":
        play.do("put 10 k four")
        play.post("undo")
    shown(page, len(play.until_done()))
    page.click("#lines :text('k one')")
    expect(page, "#notice", "After line 9")
    if change == "edit after Step":
        page.click("#step")
    if change == "redo":
        page.click("#redo")
    elif change == "other tab":
        play.do("put 10 k four")
    else:
        edit(page, "three\n", "three\nput 10 k four\n")
    shown(page, 12)
    enter(page, "get 10 k")
    expect(page, "#lines .answer", "k:four")


def test_command_during_an_edits_animation_removes_no_line(page: Any, play: PlayProcess) -> None:
    """The script starts as a paste, whose `versions` is answered for its own line."""
    paste(page, "#command", "put 10 k one\nversions 0 k\nput 10 k two\nget 10 k")
    expect(page, "#lines", "k:two")
    assert texts(page, "#versions h2") == ["Line 10: versions 0 k"] and "one" in page.inner_text("#versions table")
    page.select_option("#speed", "0.25")
    edit(page, "k one", "k first")
    expect(page, "#playing", "k first")
    enter(page, "get 11 k")
    expect(page, "#lines", "get 11 k")
    assert play.lines()[-3:] == ["put 10 k two", "get 10 k", "get 11 k"]


def test_command_after_one_step_follows_no_later_gossip(page: Any, play: PlayProcess) -> None:
    play.post("gossip", on=True)
    play.post("write", text="joinServer 0\njoinServer 1\njoinClient 10 0\njoinClient 11 1\nput 10 k a")
    wait_until(lambda: any(entry["memory"].get("pulls") for entry in play.executed()), "gossip")
    play.do("get 11 k")
    play.post("gossip", on=False)  # so that only remembered gossip can bring the value
    page.locator("#gossip[aria-checked=false]").wait_for()
    shown(page, 6)
    page.click("#lines button:has-text('joinClient 11')")
    page.click("#step")
    expect(page, "#notice", "Paused at line 5")
    shown(page)
    enter(page, "get 11 k")
    expect(page, "#lines .answer", "k:ERR_KEY")


def test_save_waits_for_the_command_before_it(page: Any) -> None:
    held: list[Any] = []
    page.route("**/do", lambda route: held.append(route))
    with page.expect_request("**/do"):
        enter(page, "put 10 k last")
    with page.expect_download() as download:
        page.click("#save")
        held[0].continue_()
    assert download.value.path().read_text().endswith("put 10 k last\n")


def test_editor_keeps_its_changes(page: Any, play: PlayProcess) -> None:
    page.click("#edit")
    page.keyboard.type("# mine\n")
    for _ in range(3):
        page.keyboard.press("Escape")
        expect(page, "dialog .error", "Cancel")
    with page.expect_event("dialog") as question:
        page.evaluate("setTimeout(() => location.reload())")
    question.value.dismiss()
    assert "# mine" in page.input_value("textarea")

    shown(page, len(play.do("put 10 k theirs")))
    page.click("dialog button:text('Run')")
    expect(page, "dialog .error", "has changed")
    page.click("dialog button:text('Cancel')")
    page.click("#edit")
    assert "# mine" not in page.input_value("textarea")
    page.keyboard.press("Escape")
    page.locator("dialog").wait_for(state="hidden")
