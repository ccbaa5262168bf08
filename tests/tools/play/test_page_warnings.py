"""A lesson's warning in the browser.

A random user changes a lesson, and reads all of it again after each change. The oracle looks only at the page: the
answers, what the cluster has printed, and the text in the editor. test_answers.py tries more kinds of change, without a
browser.
"""

from itertools import count
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

import pytest
from support.pages import resize
from support.play_page import PHONE, edit, enter, expect, open_path, shown, texts
from support.playing import PlayProcess
from support.watched_page import WatchedPage

pytestmark = pytest.mark.long

LESSON = """\
# Stale reads
joinServer 0
joinServer 1
joinClient 10 0
joinClient 11 1

# What does client 11 read?
put 10 colour red
get 11 colour
# Answer: ERR_KEY.

# And now?
stabilize
get 11 colour
# Answer: red.
"""
SETUP = LESSON.splitlines().index("")

COMMANDS = ("put 10 colour pink", "put 11 colour blue", "get 10 colour", "printStore 1", "stabilize")


class Answer(NamedTuple):
    """What precedes an answer, and whether its page warns."""

    commands: list[str]
    printed: list[str]
    has_warning: bool


def is_command(line: str) -> bool:
    return line[:1] not in ("", "#")


class Reader(WatchedPage):
    """Remembers each answer as it first appeared, or as it was when a change was last kept."""

    def __init__(self, page: Any, play: PlayProcess, seed: int, file: Path) -> None:
        super().__init__(page, play)
        self.rng, self.file, self.numbers = Random(seed), file, count()
        file.write_text(LESSON)
        open_path(page, file)
        self.first = self.read_lesson()
        self.earlier: list[dict[str, Answer]] = []
        self.used = set()

    def act(self) -> None:
        """Do something, at first what hasn't been done yet, and check every answer."""
        actions = [self.type, self.edit_command, self.edit_comment]
        actions += [self.undo] * bool(self.earlier)
        actions += [self.reopen, self.restore, self.keep] * self.page.is_visible("#deviation :text('Restore')")
        action = self.rng.choice([action for action in actions if action not in self.used] or actions)
        self.used.add(action)
        print(action.__name__)  # pytest shows the sequence if it fails
        if action != self.undo:
            self.earlier.append(self.first)
        action()
        answers = self.read_lesson()
        self.first = answers if action == self.keep else answers | self.first
        for text, now in answers.items():
            first = self.first[text]
            assert now.has_warning or now.printed == first.printed, f"false answer without a warning: {text}"
            assert now.has_warning == (now.commands != first.commands), f"missing or needless warning: {text}"

    # -- reading ---------------------------------------------------------------------------------------------

    def read_lesson(self) -> dict[str, Answer]:
        """Go back to the start, and on to the last answer."""
        self.come_to_rest()
        lines = self.editor_text().splitlines()
        while self.page.is_enabled("#go-back"):
            self.click("#go-back")
        answers = {}
        for index, line in enumerate(lines):
            if line.startswith("# Answer: "):
                while not self.page.inner_text("#sentence").startswith(line.removeprefix("# ")):
                    assert self.page.inner_text("#go-on") in ("Next", "Run"), f"never shown: {line}"
                    self.click("#go-on")
                commands = [*filter(is_command, lines[:index])]
                answers[line] = Answer(commands, texts(self.page, "#lines .answer"), self.page.is_visible("#deviation"))
        return answers

    def editor_text(self) -> str:
        self.page.click("#edit")
        text = self.page.input_value("textarea")
        self.page.click("dialog button:text('Cancel')")
        return text

    def click(self, selector: str) -> None:
        self.page.click(selector)
        self.come_to_rest()

    def come_to_rest(self) -> None:
        shown(self.page, len(self.settle().done))

    # -- actions ---------------------------------------------------------------------------------------------

    def type(self) -> None:
        for _ in range(self.rng.randrange(4)):
            self.click("#go-back")
        enter(self.page, self.rng.choice(COMMANDS))

    def edit_command(self) -> None:
        text = self.editor_text()
        lines = text.splitlines()
        at = self.rng.choice([at for at, line in enumerate(lines) if at > SETUP and is_command(line)])
        command = self.rng.choice([command for command in COMMANDS if command != lines[at]])
        lines[at : at + 1] = self.rng.choice([[command], [command, lines[at]], [f"# {lines[at]}", command]])
        edit(self.page, text, "\n".join(lines))

    def edit_comment(self) -> None:
        """Add a comment, or rewrite an answer."""
        text, number = self.editor_text(), next(self.numbers)
        lines = text.splitlines()
        at = self.rng.choice([at for at, line in enumerate(lines) if line.startswith("# Answer: ") or is_command(line)])
        lines[at : at + 1] = [f"# comment {number}", lines[at]] if is_command(lines[at]) else [f"# Answer: {number}."]
        edit(self.page, text, "\n".join(lines))

    def reopen(self) -> None:
        with self.page.expect_download() as download:
            self.page.click("#save")
        download.value.save_as(self.file)
        self.settle()
        open_path(self.page, self.file)

    def undo(self) -> None:
        self.page.click("#undo")
        self.first = self.earlier.pop()

    def restore(self) -> None:
        self.page.click("#deviation :text('Restore')")

    def keep(self) -> None:
        self.page.click("#deviation :text('accept the answers')")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Run one sequence by default, since each reading replays the lesson several times."""
    if "seed" in metafunc.fixturenames:
        metafunc.parametrize("seed", range(max(1, metafunc.config.getoption("seeds") // 6)))


@pytest.mark.search
def test_false_answer_has_a_warning(page: Any, play: PlayProcess, seed: int, tmp_path: Path) -> None:
    reader = Reader(page, play, seed, tmp_path / "lesson.txt")
    for _ in range(8):
        reader.act()


def test_author_is_told_of_warnings_and_accepts_the_answers(page: Any, play: PlayProcess) -> None:
    resize(page, PHONE)
    play.post("write", text=LESSON, place=0)
    play.post("go-on")
    expect(page, "#sentence", "Answer: ERR_KEY.")
    enter(page, "put 11 colour blue")
    expect(page, "#deviation .main", "Restore the lesson")
    assert [one.bounding_box()["height"] >= 44 for one in page.locator("#deviation button").all()] == [True, True]
    page.click("#save")
    expect(page, "#notice", "Step 2 still has a warning")
    page.click("#deviation :text('accept the answers')")
    page.locator("#deviation").wait_for(state="hidden")
    shown(page, len(play.until_done()))
    assert texts(page, "#sentence, #go-on") == ["Answer: ERR_KEY.", "Next"]
    page.click("#save")
    page.locator("#notice :text-is('Saved as script.txt.')").wait_for()
