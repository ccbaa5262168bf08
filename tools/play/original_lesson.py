"""A lesson as its author wrote it, and whether its answers still hold in the script that the user has made of it.

An answer is prose, so it cannot be checked directly. Instead, the original lesson runs once in a cluster of its own,
and the output of each step is compared. That happens only if the user's commands, gossip or a failure could have made a
difference.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from difflib import SequenceMatcher

from tools.play import lessons
from tools.play.live_cluster import Json


class OriginalLesson:
    """The lines of a lesson. The *origin* of a line of the script is its index here, or None if the user added it."""

    def __init__(self, script: Sequence[str]) -> None:
        """Find the lesson in a script that is being opened. It has no lines if the script is not a lesson."""
        self._lines = script if lessons.is_lesson(script) else []
        bundled, remaining = lessons.find_lesson(script), iter(script)
        if bundled and all(line in remaining for line in bundled.lines):  # it may have been saved with added commands
            self._lines = bundled.lines
        self._allows_gossip = bundled is not None and bundled.name in lessons.WITH_GOSSIP
        self._results: list[Json] = []

    def origins(self, script: Sequence[str]) -> list[int | None]:
        """Return the origin of each line of a script."""
        origins: list[int | None] = [None] * len(script)
        for origin, start, size in SequenceMatcher(None, self._lines, script).get_matching_blocks():
            origins[start : start + size] = range(origin, origin + size)
        return origins

    def check_answer(
        self, origin: int | None, executed: Sequence[Json], gossips: bool, run: Callable[[Sequence[str]], list[Json]]
    ) -> Json:
        """Return the fields that qualify a line if it starts an answer. Raises DaadkvsError.

        `altered_by` lists why the *executed* entries before the answer may not have run as in the original.
        `same_output` says whether the step still printed the same, or is None if there is nothing to compare.
        *run* executes lines in a cluster of their own.
        """
        if origin is None or not lessons.comment_in(self._lines[origin]).startswith(lessons.ANSWER):
            return {}
        if any(lessons.REMOVE_DISK.fullmatch(lessons.comment_in(line)) for line in self._lines[:origin]):
            return {"altered_by": ["disk"], "same_output": None}
        commands = [index for index in range(origin) if lessons.is_command(self._lines[index])]
        causes = {
            "commands": commands != [entry["origin"] for entry in executed if _is_significant(entry)],
            "gossip": gossips and not self._allows_gossip,
            "failure": any("events" in change for entry in executed for change in entry["changes"]),
        }
        if not any(causes.values()):
            return {}
        self._results = self._results or run(self._lines)
        step = self._step_before(origin)
        expected = _outputs([self._results[index] for index in step])
        actual = _outputs([entry for entry in executed if entry["origin"] in step])
        return {
            "altered_by": [cause for cause, applies in causes.items() if applies],
            "same_output": expected == actual if expected or actual else None,
        }

    def _step_before(self, answer: int) -> range:
        """Return the lines between an answer and the comment before it."""
        comments = (index for index in reversed(range(answer)) if lessons.comment_in(self._lines[index]))
        return range(next(comments, -1) + 1, answer)


def _is_significant(entry: Json) -> bool:
    """Return whether an entry is a command of the lesson, or one of the user's that may have changed the cluster."""
    if entry["origin"] is None:
        return entry["type"] not in ("skipped", "error") and entry["f"] != "printStore"
    return lessons.is_command(entry["text"])


def _outputs(results: Sequence[Json]) -> list[object]:
    return [result[field] for result in results for field in ("answer", "store", "error") if field in result]
