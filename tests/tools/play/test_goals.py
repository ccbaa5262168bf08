"""Attempts at the exercises, and what the page says about them.

attempts/LESSON.txt has the attempts at a lesson's exercises. Each runs in a cluster of its own, after the joins that
the exercise starts with. Starting a cluster is the main cost, so most attempts fail in several ways and then succeed.

    = 2: TITLE         starts an attempt at the second exercise
    COMMAND; COMMAND   commands that must succeed, unless they start with `!`. `(gossip)` lets gossip converge
    > SENTENCE         what is missing at this point. `> solved` follows the very command that solves the exercise
    # COMMENT
"""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tools.play.goals import GOALS, find_missing_part
from tools.play.gossip_mode import GossipMode
from tools.play.lessons import Exercise, catalogue, is_command, plain
from tools.play.live_cluster import LiveCluster, PlayRun

pytestmark = pytest.mark.long


def attempts() -> Iterator[Any]:
    for lesson in GOALS:
        text = Path(__file__).with_name("attempts").joinpath(f"{lesson}.txt").read_text("utf-8")
        for block in re.split(r"^= ", text, flags=re.MULTILINE)[1:]:
            title, *lines = filter(is_command, block.splitlines())
            exercise = catalogue()[lesson].exercises[int(title.partition(":")[0]) - 1]
            yield pytest.param(exercise, lines, id=f"{lesson}/{title}")


def play(exercise: Exercise, lines: list[str]) -> Iterator[tuple[str, list[str]]]:
    """Yield each `>` line, with the verdict after each command since the previous one."""
    interval = 0.001 if any("(gossip)" in line for line in lines) else 0
    entries: list[dict[str, Any]] = []
    verdicts: list[str] = []
    with PlayRun(gossip_interval=interval) as run:
        cluster = LiveCluster(run, GossipMode.STEP if interval else GossipMode.OFF, interval)
        for line in [*filter(is_command, exercise.setup()), *lines]:
            if line.startswith("> "):
                yield line.removeprefix("> "), verdicts
                verdicts = []
                continue
            for command in line.split("; "):
                if command == "(gossip)":
                    entries[-1]["changes"] += [*cluster.let_gossip(), cluster.observe()]
                else:
                    text = command.removeprefix("!")
                    (result,) = cluster.execute(len(entries) + 1, [text])
                    assert (result["type"] == "ok") == (text == command), result
                    entries.append({"text": text, "plain": plain(text), **result, "changes": [cluster.observe()]})
                verdicts.append(find_missing_part(exercise, entries) or "solved")


@pytest.mark.parametrize(("exercise", "lines"), list(attempts()))
def test_attempt(exercise: Exercise, lines: list[str]) -> None:
    is_solved = False
    for expected, (*earlier, last) in list(play(exercise, lines)):
        assert last == expected
        assert all((verdict == "solved") == is_solved for verdict in earlier)
        is_solved = last == "solved"
