"""The scripts that can be opened in the page: the lessons and their exercises.

May live here: which there are, where a lesson stops, how a file of exercises is read, and what is written above a
script. May not: carrying them out (tools/play/live_cluster.py), and the pages of the lessons (tools/dev/lesson_pages.py).

A file of exercises has those of one lesson. Each begins with a comment, `# Exercise: …`, and goes on with the commands
of the solution. Behind a command, `> ` stands before each line that it prints.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile
from pathlib import Path
from typing import NamedTuple

from control.script_reader import EXAMPLES, example_names
from formats.text import clean

MADE = "# Made with daadkvs play"
EXACT = ". This prints the same: ./master --gossip-interval 0 FILE"
GOSSIPING = ", with gossip, so another run may print something else."

BEGIN = "# Exercise: "

NOT_HERE = ("6-lost-disk", "8-rumours")
"""Lessons for which a person has to remove files, or which need a hundred servers."""


class Exercise(NamedTuple):
    """A task for somebody who has done a lesson."""

    comments: list[str]
    """The task, as it stands in the file."""
    lines: list[tuple[str, list[str]]]
    """The lines of a solution, each with what it prints."""

    @property
    def task(self) -> str:
        """The task as one text."""
        return " ".join(line.removeprefix(BEGIN).removeprefix("#").strip() for line in self.comments)

    @property
    def script(self) -> str:
        """The solution."""
        return "".join(f"{line}\n" for line, _ in self.lines)

    @property
    def printed(self) -> str:
        """What the solution prints."""
        return "".join(f"{line}\n" for _, printed in self.lines for line in printed)


def headed(script: bytes, gossips: bool) -> str:
    """A script as text, with a first line that says how to run it. Raises NotText."""
    text = clean(script).decode("utf-8", "replace")
    return text if text.startswith(MADE) else f"{MADE}{GOSSIPING if gossips else EXACT}\n{text}"


def lessons() -> list[tuple[str, str, int]]:
    """The name of each lesson, its title, and how many exercises it has."""
    names = [name for name in example_names() if name not in NOT_HERE]
    return [(name, lesson(name).decode().partition("\n")[0].lstrip("# "), len(exercises(name))) for name in names]


def lesson(name: str) -> bytes:
    """The script of a lesson. Raises KeyError if there is none of this name."""
    if name not in example_names():
        raise KeyError(name)
    return Path(EXAMPLES, f"{name}.txt").read_bytes()


def is_stepwise(script: str) -> bool:
    """Whether a script stops before its commands: one that gives answers, as a lesson does, asks first."""
    return "\n# Answer: " in script


def stop_after(lines: Sequence[str], start: int) -> int:
    """Where to stop in a lesson: behind the next commands, what is said of them, and the question that follows."""
    stop = start
    while stop < len(lines) and _is_command(lines[stop]):
        stop += 1
    while stop < len(lines) and not _is_command(lines[stop]):
        stop += 1
    return stop


def _is_command(line: str) -> bool:
    return line.strip() != "" and not line.lstrip().startswith("#")


def exercises(name: str) -> list[Exercise]:
    """The exercises of a lesson; none if it has none."""
    path = Path(EXAMPLES, "exercises", f"{name}.txt")
    found: list[Exercise] = []
    for line in path.read_text("utf-8").splitlines() if path.exists() else ():
        if line.startswith(BEGIN):
            found.append(Exercise([line], []))
        elif line.startswith("#"):
            found[-1].comments.append(line)
        elif line.startswith("> "):
            found[-1].lines[-1][1].append(line[2:])
        elif line:
            found[-1].lines.append((line, []))
    return found


def script_of(exercise: Exercise, is_solved: bool) -> bytes:
    """The script to begin with: the task, and the commands that start servers and clients, or all."""
    solution = [line for line, _ in exercise.lines]
    begun = takewhile(lambda line: line.startswith("join"), solution)
    return "\n".join([*exercise.comments, "", *(["# A solution:", *solution] if is_solved else begun)]).encode()


def solution_of(script: list[str]) -> bytes | None:
    """The solution of the exercise that a script is about; None if it is about none."""
    every = [exercise for name in example_names() for exercise in exercises(name)]
    return next((script_of(one, is_solved=True) for one in every if one.comments[0] in script), None)
