"""Edit keeps the user's place in a lesson, and Edit, Undo and Open lose no work."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from support.play_page import UNDO, choose_file, edit, enter, expect, open_lesson, press, run_step, shown, texts
from support.playing import PlayProcess

from tools.play.lessons import catalogue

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


def test_lesson_that_is_pasted_into_the_editor_starts_at_its_beginning(page: Any, play: PlayProcess) -> None:
    for name in ("1-partition", "2-sessions"):
        edit(page, "\n".join(play.lines()), "\n".join(catalogue()[name].lines))
        expect(page, "#topic", catalogue()[name].title)
        shown(page, len(play.until_done()))
        assert page.inner_text("#topic") == catalogue()[name].title
        run_step(page)


def test_files_open_like_lessons_and_exercises(page: Any, play: PlayProcess, tmp_path: Path) -> None:
    exercise = catalogue()["4-revival"].exercises[0]
    for lines, gossips in (
        (["joinServer 0"], True),
        (catalogue()["9-outcomes"].lines, True),
        (catalogue()["first-steps"].lines, False),
        (["joinServer 0", *NEW_STEP.splitlines()], False),
        ([*exercise.solution(), "# Answer: it is on the disk."], False),
    ):
        play.post("gossip", on=True)
        (tmp_path / "file.txt").write_text("\n".join(lines))
        page.click("#open")
        choose_file(page, tmp_path / "file.txt")
        page.locator("dialog").wait_for(state="hidden")
        assert play.post("news", seen=0)["gossip"] == gossips
    expect(page, "#verdict", "✓ Solved")


def test_undo_lasts_until_the_script_changes(page: Any, play: PlayProcess) -> None:
    shown(page, len(play.do("put 10 k one", "put 10 k two")))
    before = play.lines()
    page.click("#pause")
    page.click("#lines :text('k one')")
    enter(page, "get 10 k")
    expect(page, "#notice", "Paused")
    assert page.is_visible(UNDO)
    page.reload()
    page.click("#save")
    expect(page, "#notice", "Saved")
    page.click(UNDO)
    expect(page, "#stores", "two")
    assert play.lines() == before

    play.do("get 10 k", after=9)
    page.locator(UNDO).wait_for()
    play.do("put 10 k later")
    page.locator(UNDO).wait_for(state="hidden")
    play.post("undo")  # from a tab that has yet to hear of the put
    assert play.lines()[-1] == "put 10 k later"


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
