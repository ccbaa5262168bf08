"""The lessons in examples/ and their exercises.

Each file in examples/exercises/ belongs to the lesson of the same name. An exercise starts with a `# Exercise: …`
comment, followed by the commands of a solution. Lines that start with `> ` are the output of the preceding command.
goals.py decides whether an exercise is solved.

A comment that starts with `# Play:` is a *direction* for the commands after it, and one that starts with `#> ` is a
*note*, which is shown among the commands. Other comments are a lesson's *text*, which outline.py places on pages.
"""

import re
from collections.abc import Sequence
from functools import cache
from itertools import takewhile
from pathlib import Path
from typing import NamedTuple

from base.formats.commands import Command
from base.system.display import capital
from base.system.text import is_blank_or_comment, stripped
from control.language import grammar
from control.language.examples import EXAMPLES, example_names

ANSWER = re.compile(r"answer\s*:\s*", re.IGNORECASE)
DIRECTION = re.compile(r"#+\s*play\s*:", re.IGNORECASE)
HEADER = "# Made with daadkvs play"
NOTE = "#> "
SAVE_NOTE = f"{NOTE}Save: the next command "
"""The start of the notes that Save writes (see saved_script.py)."""
EXERCISE = "# Exercise: "
SOLUTION = "# A solution:"
LET_GOSSIP = "# Play: let gossip do the work of stabilize"

REMOVE_DISK = re.compile(r"#> now, in another terminal: rm -r DIR/(server-\d+)")
"""The note at which the reader deletes a server's data, which is not possible in play."""

POSITIONS = {"first-steps": "0", "shopping-cart": "3"}
"""Lessons are sorted by name. One without a number is sorted as if it had this name."""

UNLISTED = ("6-lost-disk", "8-rumours", "tour")
"""The page does not offer these: they have the user delete files, need a hundred servers, or repeat another lesson."""

WITH_CLOCKS = ("shopping-cart", "3-concurrent-writes", "5-chain")
"""These lessons and their exercises open with the vector clocks visible, unless a direction hides them."""

WITH_DISKS = ("4-revival",)
"""These lessons and their exercises show each server's disk."""

WITH_GOSSIP = ("9-outcomes",)
"""These lessons and their exercises also work with gossip. The page switches it off when it opens any other."""


class Exercise(NamedTuple):
    """A task that follows a lesson."""

    lesson: str
    number: int
    """Its position among the lesson's exercises, from 0."""
    comments: list[str]
    """The lines that state the task."""
    lines: list[tuple[str, list[str]]]
    """The commands of a solution, each with its output."""

    @property
    def task(self) -> str:
        """The task as one paragraph."""
        return capital(" ".join(line.removeprefix(EXERCISE).removeprefix("#").strip() for line in self.comments))

    @property
    def commands(self) -> list[str]:
        """The commands of the solution."""
        return [command for command, _ in self.lines]

    @property
    def output(self) -> str:
        """The stdout of the solution."""
        return "".join(f"{line}\n" for _, output in self.lines for line in output)

    def setup(self) -> list[str]:
        """Return the script that a student starts from: the task and the initial joins."""
        return [*self.comments, "", *takewhile(lambda command: command.startswith("join"), self.commands)]

    def solution(self) -> list[str]:
        """Return the task and its solution as a script."""
        return [*self.comments, "", SOLUTION, *self.commands]

    def is_solution_in(self, lines: Sequence[str]) -> bool:
        """Return whether a script has the whole sample solution, under its heading."""
        return "\n".join([SOLUTION, *self.commands, ""]) in "".join(f"{plain(line)}\n" for line in lines)


class Lesson(NamedTuple):
    """A script in examples/. Its first line is its title."""

    name: str
    lines: list[str]
    exercises: list[Exercise]

    @property
    def title(self) -> str:
        """The first line, without the comment sign."""
        return self.lines[0].lstrip("# ")


@cache
def catalogue() -> dict[str, Lesson]:
    """Return all lessons by name, in order."""
    names = sorted(example_names(), key=lambda name: POSITIONS.get(name, name))
    texts = {name: Path(EXAMPLES, f"{name}.txt").read_text("utf-8", "replace") for name in names}
    return {name: Lesson(name, text.splitlines(), _read_exercises(name)) for name, text in texts.items() if text}


def _read_exercises(name: str) -> list[Exercise]:
    path = Path(EXAMPLES, "exercises", f"{name}.txt")
    exercises: list[Exercise] = []
    for line in path.read_text("utf-8").splitlines() if path.exists() else ():
        if line.startswith(EXERCISE):
            exercises.append(Exercise(name, len(exercises), [line], []))
        elif line.startswith("#"):
            exercises[-1].comments.append(line)
        elif line.startswith("> "):
            _, output = exercises[-1].lines[-1]
            output.append(line.removeprefix("> "))
        elif line:
            exercises[-1].lines.append((line, []))
    return exercises


def find_lesson(lines: Sequence[str]) -> Lesson | None:
    """Return the bundled lesson that a script is a version of: it has the title, and most of the other text."""
    titles = [*map(comment_in, lines[:2])]
    for lesson in catalogue().values():
        if f"# {lesson.title}" in titles:
            text = {*map(text_in, lesson.lines[1:])} - {""}
            kept = text.intersection(map(text_in, lines))
            if 2 * len(kept) > len(text):
                return lesson
    return None


def find_exercise(lines: Sequence[str]) -> Exercise | None:
    """Return the exercise whose task is in a script, if any."""
    exercises = (exercise for lesson in catalogue().values() for exercise in lesson.exercises)
    comments = {*map(comment_in, lines)}
    return next((exercise for exercise in exercises if exercise.comments[0] in comments), None)


def is_lesson(lines: Sequence[str]) -> bool:
    """Return whether a script runs step by step: it is one of the examples, or has answers and is not an exercise."""
    return find_lesson(lines) is not None or (has_answer(lines) and find_exercise(lines) is None)


def has_answer(lines: Sequence[str]) -> bool:
    """Return whether any of the lines starts an answer."""
    return any(ANSWER.match(text_in(line)) for line in lines)


def find_name(lines: Sequence[str]) -> str | None:
    """Return the name of the lesson that a script is, or is an exercise of."""
    lesson, exercise = find_lesson(lines), find_exercise(lines)
    return exercise.lesson if exercise else lesson.name if lesson else None


def assumes_no_gossip(lines: Sequence[str]) -> bool:
    """Return whether a script is a lesson or an exercise whose text may not hold with gossip."""
    name = find_name(lines)
    return name not in WITH_GOSSIP if name else is_lesson(lines)


def title_of(lines: Sequence[str]) -> str:
    """Return a lesson's first line of text, or "" if a command comes first."""
    return next(filter(None, map(text_in, lines[: next_command(lines, 0)])), "")


def first_stop(lines: Sequence[str]) -> int:
    """Return how many lines run when a lesson is opened: its first step, unless that has output or an answer.

    Of such a step, only the initial joins run, and at least one command waits.
    """
    stop = next_stop(lines, next_command(lines, 0))
    names = {
        index: grammar.leading_command(line.encode()) for index, line in enumerate(lines[:stop]) if is_command(line)
    }
    has_output = not {"get", "printStore", "versions"}.isdisjoint(names.values())
    if stop < len(lines) and not has_answer(lines[:stop]) and not has_output:
        return stop
    others = (index for index, name in names.items() if name not in ("joinServer", "joinClient"))
    return next(others, max(names, default=stop))


def next_stop(lines: Sequence[str], start: int) -> int:
    """Return the end of the step at *start*: its commands, its answer, and the next question."""
    return next_command(lines, next((index for index in range(start, len(lines)) if text_in(lines[index])), len(lines)))


def next_command(lines: Sequence[str], start: int) -> int:
    """Return the index of the first command from *start* on, or the number of lines if there is none."""
    return next((index for index in range(start, len(lines)) if is_command(lines[index])), len(lines))


def is_left_to_gossip(lines: Sequence[str]) -> bool:
    """Return whether the last line is a stabilize, and a direction of its step says to let gossip do its work."""
    if grammar.leading_command(lines[-1].encode()) != "stabilize":
        return False
    directions = [index for index, line in enumerate(lines) if comment_in(line) == LET_GOSSIP]
    return bool(directions) and next_stop(lines, next_command(lines, directions[-1])) == len(lines)


def as_added_to(script: Sequence[str], typed: Sequence[str]) -> list[str]:
    """Return typed lines in a form that neither changes a lesson or an exercise, nor turns a script into one."""
    if not is_lesson([*script, *typed]) and not find_exercise([*script, *typed]):
        return [*typed]
    texts = filter(None, (line if is_command(line) else comment_in(line) for line in typed))
    return [text if is_command(text) or _is_note(text) else NOTE + text.removeprefix("#").lstrip() for text in texts]


def _is_note(comment: str) -> bool:
    return f"{comment} ".startswith(NOTE)


def text_in(line: str) -> str:
    """Return the words of a comment that is part of a lesson's text, or "" for any other line."""
    comment = comment_in(line)
    is_text = not (_is_note(comment) or DIRECTION.match(comment) or comment.startswith(HEADER))
    return comment.lstrip("#").strip() if is_text else ""


def is_command(line: str) -> bool:
    """Return whether a line is neither empty nor a comment."""
    return not is_blank_or_comment(line.encode())


def counts_as_change(line: str) -> bool:
    """Return whether a line counts as a change in a lesson or an exercise, as every command but `versions` does."""
    return is_command(line) and grammar.leading_command(line.encode()) != "versions"


def comment_in(line: str) -> str:
    """Return a comment without the whitespace around it, or "" for any other line."""
    text = stripped(line.encode()) if "#" in line else b""
    return text.decode() if text.startswith(b"#") else ""


def plain(line: str) -> str:
    """Return the usual spelling of a line, so that the page needs no grammar of its own."""
    command = parse_command(line)
    return (command.line if command else stripped(line.encode())).decode()


def parse_command(line: str) -> Command | None:
    """Return the command in a line, which may be `versions`, or None if it has no valid one."""
    try:
        parsed = grammar.parse_script_line(line.encode())
    except grammar.CommandError:
        return None
    return parsed.to_command() if isinstance(parsed, grammar.Inspection) else parsed
