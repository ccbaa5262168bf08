"""Edit keeps the user's place in a lesson, every change returns to the present, and none loses work."""

from typing import Any

import pytest
from support.play_page import BRANCH_UNDO, edit, enter, expect, open_lesson, press, run_step, shown, texts
from support.playing import PlayProcess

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


@pytest.mark.parametrize("change", ["edit", "edit after Step", "redo", "other tab"])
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
