"""A lesson as its author wrote it, and where the user's run departs from it.

A lesson's text is prose, so nothing can check it against another run. Any difference that could affect the cluster
therefore counts, whether or not it has changed what is printed.
"""

from collections.abc import Container, Iterator, Sequence
from difflib import SequenceMatcher

from tools.play import lessons
from tools.play.entries import DeviationCause, Entry
from tools.play.gossip_mode import GossipMode
from tools.play.outline import Outline, read_outline


class OriginalLesson:
    """The lines of a lesson. The *origin* of a line of the script is its index here, or None if the user added it."""

    def __init__(self, script: Sequence[str], typed: Container[int] = ()) -> None:
        """Find the lesson in a script that is being opened or edited. It has no lines if the script is not a lesson.

        A script with exactly the text of a bundled lesson is that lesson, though the user may have changed its
        commands. Any other is the user's own, as it is written, except for the lines with an index in *typed*.
        """
        bundled = lessons.find_lesson(script)
        self.lines: Sequence[str] = []
        self.is_bundled = False
        if bundled and _text(script) == _text(bundled.lines):
            self.lines, self.is_bundled = bundled.lines, True
        elif lessons.is_lesson(script):
            self.lines = [line for index, line in enumerate(script) if index not in typed]
        self.allows_gossip = bundled is not None and bundled.name in lessons.WITH_GOSSIP
        self._plain = [*map(lessons.plain, self.lines)]

    def origins(self, script: Sequence[str], typed: Container[int]) -> list[int | None]:
        """Return the origin of each line of a script. A typed line has none, even if the lesson has an equal one."""
        origins: list[int | None] = [None] * len(script)
        if self.lines:
            candidates = [index for index in range(len(script)) if index not in typed]
            matcher = SequenceMatcher(None, self._plain, [lessons.plain(script[index]) for index in candidates])
            for origin, start, size in matcher.get_matching_blocks():
                for offset in range(size):
                    origins[candidates[start + offset]] = origin + offset
        return origins

    def outline(self, entries: Sequence[Entry]) -> Outline:
        """Return the steps of the script, including the user's commands. There are none if it is not a lesson."""
        added = {index for index, entry in enumerate(entries) if entry["origin"] is None}
        return read_outline([entry["plain"] for entry in entries] if self.lines else [], added)

    def stop_after(self, passed: Sequence[Entry]) -> int:
        """Return how many of the lesson's lines have run for a user who has passed these entries."""
        origins = [entry["origin"] for entry in passed if entry["origin"] is not None and entry["plain"]]
        return lessons.next_command(self.lines, origins[-1] + 1 if origins else 0)

    def deviations(self, entries: Sequence[Entry], gossip: GossipMode) -> dict[DeviationCause, int]:
        """Return why a run differs from the lesson's, with the index of the first entry that each cause affects.

        A changed command counts before it has run, but not once it has failed.
        """
        first: dict[DeviationCause, int] = {}
        if self.lines:
            if gossip is GossipMode.ON and not self.allows_gossip:
                first["gossip"] = 0
            for cause, index in self._differences(entries):
                first.setdefault(cause, index)
        return first

    def _differences(self, entries: Sequence[Entry]) -> Iterator[tuple[DeviationCause, int]]:
        expected = 0
        for index, entry in enumerate(entries):
            if (origin := entry["origin"]) is None:
                if entry.get("type") != "error" and _can_change_cluster(entry["plain"]):
                    yield "commands", index
            else:
                if any(map(_can_change_cluster, self._plain[expected:origin])):  # the user has removed them
                    yield "commands", index
                expected = origin + 1
            if any("events" in change for change in entry["changes"]):
                yield "failure", index
            if lessons.REMOVE_DISK.fullmatch(entry["plain"]):
                yield "disk", index


def _text(lines: Sequence[str]) -> list[str]:
    return [*filter(None, map(lessons.text_in, lines))]


def _can_change_cluster(plain: str) -> bool:
    """Even a get can: its client remembers the version, and merges the server's clock."""
    return lessons.is_command(plain) and not plain.startswith("printStore ")
