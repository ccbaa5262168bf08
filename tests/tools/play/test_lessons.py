"""Where lessons stop, and whether exercises count as solved."""

from __future__ import annotations

from contextlib import closing
from typing import Any

import pytest

from tools.dev.driver import wait_until
from tools.play.goals import is_solved
from tools.play.lessons import catalogue, first_stop
from tools.play.live_script import LiveScript

EXERCISES = {f"{name}/{one.number + 1}": one for name, lesson in catalogue().items() for one in lesson.exercises}

NEAR_MISSES = {
    "1-partition/1": ("breakConnection 1 2", ""),
    "1-partition/2": ("breakConnection 0 1", ""),
    "2-sessions/1": ("put 11 password friend", "createConnection 0 1\nstabilize"),
    "2-sessions/2": ("joinClient 6 1", "joinClient 6 0"),
    "3-concurrent-writes/1": ("put 10 colour orange", ""),
    "3-concurrent-writes/2": ("get 11 colour", ""),
    "4-revival/1": ("killServer 0", ""),
    "4-revival/2": ("killServer 1", "breakConnection 0 1"),
    "5-chain/1": ("killServer 0", "killServer 2"),
    "6-lost-disk/1": ("killServer 1", ""),
    "7-slow-links/1": ("50%", "1%"),
    "8-rumours/1": ("breakConnection 1 3", ""),
    "9-outcomes/1": ("breakConnection 0 1", ""),
    "9-outcomes/2": ("stabilize", ""),
}
"""For each exercise, a replacement after which its solution no longer does what the task asks."""


def execute(lines: list[str]) -> list[dict[str, Any]]:
    with closing(LiveScript(0)) as script:
        script.edit(lines)
        wait_until(lambda: len(script.executed()) == len(lines), "the end of the script")
        return script.executed()


@pytest.mark.parametrize("name", catalogue())
def test_lesson_opens_with_servers(name: str) -> None:
    lines = catalogue()[name].lines
    opening = lines[: first_stop(lines)]
    assert "joinServer 1" in opening
    assert not any(line.startswith(("get", "printStore", "# Answer")) for line in opening)


def test_opening_stops_before_output() -> None:
    assert first_stop(["# What is stored?", "joinServer 0", "printStore 0", "# Answer: nothing"]) == 2


@pytest.mark.long
@pytest.mark.parametrize("name", EXERCISES)
def test_solution_is_accepted(name: str) -> None:
    exercise = EXERCISES[name]
    entries = execute(exercise.commands)
    pairs = [[(entry["key"], entry["answer"])] if "answer" in entry else entry.get("store", []) for entry in entries]
    assert "".join(f"{key}:{value}\n" for printed in pairs for key, value in printed) == exercise.output
    assert {entry["type"] for entry in entries} == {"ok"}
    assert is_solved(exercise, entries)
    assert is_solved(exercise, entries[: len(entries) // 2]) is False


@pytest.mark.long
@pytest.mark.parametrize("name", NEAR_MISSES)
def test_near_miss_is_rejected(name: str) -> None:
    lines = "\n".join(EXERCISES[name].commands).replace(*NEAR_MISSES[name]).split("\n")
    assert is_solved(EXERCISES[name], execute(lines)) is False
