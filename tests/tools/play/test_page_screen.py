"""The controls, the caption and the results refer to what is on the screen."""

from pathlib import Path
from typing import Any

from support.pages import resize
from support.play_page import (
    BRANCH_UNDO,
    IS_IN_VIEW,
    LECTURE,
    PHONE,
    OpenPage,
    centre,
    edit,
    enter,
    expect,
    open_path,
    press,
    run_step,
    shown,
    skip_steps,
    starting_with,
    texts,
)
from support.playing import INITIAL_LINES, SLOW_PUT, PlayProcess

SETUP = ["joinServer 0", "joinClient 10 0"]
PUTS = [f"put 10 k {line}" for line in range(3, 39)]
"""Each value is the number of its line. At the lowest speed, they take more than two minutes."""

LESSON_PAGE = "#topic, #context, #sentence, #go-on, #keys [aria-checked=true]"


def open_script(page: Any, folder: Path, lines: list[str]) -> None:
    (folder / "script.txt").write_text("\n".join(lines))
    open_path(page, folder / "script.txt")


def line_on_the_screen(page: Any) -> int:
    return int(page.inner_text("#lines [aria-current] .number"))


def test_click_pauses_a_script_that_is_playing(page: Any, play: PlayProcess, tmp_path: Path) -> None:
    page.select_option("#speed", "0.25")
    lines = [*SETUP, *PUTS, "killServer 0"]
    open_script(page, tmp_path, lines)
    play.until_done()
    expect(page, "#playing", "put")
    page.locator("#stage[data-still=true]").wait_for()
    x, y = centre(page, 0)
    page.mouse.click(x, y + 30)  # a message may cover the middle
    expect(page, "#inspector h2", "Server 0")
    assert "not running" not in page.inner_text("#inspector h2")
    expect(page, "#notice", "Paused at line")
    line = line_on_the_screen(page)
    page.click("#inspector :text('Kill')")
    expect(page, "#inspector h2", "not running")
    assert play.lines() == [*lines[:line], "killServer 0"]
    page.click(BRANCH_UNDO)
    expect(page, "#notice", f"After line {line}.")
    assert play.lines() == lines


def test_command_follows_the_line_that_is_playing(page: Any, play: PlayProcess, tmp_path: Path) -> None:
    page.select_option("#speed", "0.25")
    open_script(page, tmp_path, [*SETUP, *PUTS])
    play.until_done()
    expect(page, "#playing", "put")
    page.fill("#command", "get 10 k")
    expect(page, "#notice", "Paused at line")
    line = line_on_the_screen(page)
    enter(page, "get 10 k", "put 10 k mine", "get 10 k")
    expect(page, "#lines", "put 10 k mine")
    page.keyboard.press("Escape")
    shown(page, line + 3)
    assert texts(page, "#lines .answer") == [f"k:{line}", "k:mine"]


def test_controls_ignore_the_lines_after_a_slow_one(page: Any, play: PlayProcess, tmp_path: Path) -> None:
    open_script(page, tmp_path, [*SETUP, *SLOW_PUT, "killServer 0"])
    expect(page, "#notice", "Running put")
    page.click("#add-client")
    shown(page, 4)
    assert play.lines() == [*SETUP, SLOW_PUT[0], "joinClient 11 0"]


@starting_with("first-steps")
def test_undo_and_redo_return_to_the_place_in_a_lesson(open_page: OpenPage, play: PlayProcess) -> None:
    def use(control: str, expected: list[str]) -> None:
        page.click(control)
        expect(page, "#sentence", expected[2])
        shown(page, len(play.until_done()))
        assert texts(page, LESSON_PAGE) == expected

    skip_steps(play, 3)
    page = open_page()
    press(page, "PageDown", "Run")
    question = texts(page, LESSON_PAGE)
    enter(page, "put 10 shape round")
    expect(page, "#keys [aria-checked=true]", "shape")
    page.click("#go-on")
    run_step(page)
    later = texts(page, LESSON_PAGE)
    for control, expected in (("#undo", question), ("#redo", later)):
        use(control, expected)


def check_edit_of_an_earlier_step_warns_at_the_same_question(page: Any, play: PlayProcess) -> None:
    press(page, "PageDown", "Run")
    question = texts(page, "#sentence, #go-on")
    edit(page, "put 10 colour red", "put 10 colour pink")
    expect(page, "#deviation", "your changes")
    shown(page, len(play.until_done()))
    assert texts(page, "#sentence, #go-on") == question
    page.click("#go-on")
    expect(page, "#sentence", "Answer: red")
    shown(page, len(play.until_done()))


def check_failures_leave_the_lesson_alone(page: Any, play: PlayProcess) -> None:
    answer = texts(page, LESSON_PAGE)
    shown(page, len(play.do("get 12 color")))
    assert (texts(page, LESSON_PAGE), texts(page, "#keys button")) == (answer, ["colour"])
    for move in (lambda: page.click("#go-on"), lambda: page.press("#narration", "PageUp")):
        enter(page, "bogus")
        expect(page, "#refusal", "bogus")
        move()
        assert page.is_hidden("#refusal")


@starting_with("first-steps")
def test_edit_and_failures_in_a_lesson(open_page: OpenPage, play: PlayProcess) -> None:
    skip_steps(play, 1)
    page = open_page()
    check_edit_of_an_earlier_step_warns_at_the_same_question(page, play)
    check_failures_leave_the_lesson_alone(page, play)


def check_errors_of_an_edit_are_in_view(page: Any) -> None:
    edit(page, "joinClient 11 3\n", "joinClient 11 3\ngosip 1 2\n" + 50 * "get 10 k\n")
    shown(page, INITIAL_LINES + 51)
    for size in (LECTURE, PHONE):
        resize(page, size)
        expect(page, "#result p:visible", "Line 9: gosip 1 2 → unknown command")
        assert page.locator("#result .error").evaluate(IS_IN_VIEW)


def check_verdict_is_in_view_on_a_phone(page: Any, play: PlayProcess) -> None:
    play.post("exercise", name="4-revival", number=0)
    shown(page, len(play.do("put 10 pet cat", "killServer 0", "get 10 pet", "joinServer 0")))
    expect(page, "#result", "Not solved yet")
    expect(page, "#verdict", "Not solved yet. The value has not been read back since the kill.")
    expect(page, ".recovery", "pet: cat")
    enter(page, "get 10 pet")
    expect(page, "#verdict", "✓ Solved")
    assert page.locator("#result").get_by_text("✓ Solved").evaluate(IS_IN_VIEW)


def test_results_are_in_view(page: Any, play: PlayProcess) -> None:
    check_errors_of_an_edit_are_in_view(page)
    check_verdict_is_in_view_on_a_phone(page, play)
