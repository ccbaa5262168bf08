"""Track the writes that each server holds for each key, and describe conflicts.

A server keeps concurrent writes to a key as *siblings*, and shows the one with the latest timestamp, the *winner*. In
releases up to 0.4.0 it kept only the winner, so their traces have no conflicts to show.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from functools import cache

from base.formats.messages import Write, shown_once
from base.formats.omissions import abridged
from base.system.display import listed
from model import merge
from tools.report.timeline import Conflict, RunTimeline
from vector_clock import CausalOrder, rank

FIRST_RELEASE_WITH_SIBLINGS = (0, 5)

MAX_LISTED = 3
"""The number of items that one sentence or label lists."""


class Stores:
    """The writes that each server holds. Servers and writes are indexes into the timeline's lists."""

    def __init__(self, timeline: RunTimeline, writes: Sequence[Write]) -> None:
        """Create empty stores. *writes* grows together with `timeline.writes`, and has the same order."""
        self._timeline = timeline
        self._writes = writes
        self._order = CausalOrder()  # one for the run: a timeline keeps all clocks anyway
        self._held: dict[int, dict[bytes, tuple[int, ...]]] = defaultdict(dict)  # server -> key -> siblings

    def keys(self, server: int) -> Iterable[bytes]:
        """Return the keys that have a value at a server."""
        return self._held[server]

    def winners(self, servers: Iterable[int], key: bytes) -> dict[int, int | None]:
        """Return the write with which each server answers a get."""
        return {server: self._held[server].get(key, (None,))[0] for server in servers}

    def siblings(self, server: int, key: bytes) -> tuple[int, ...]:
        """Return a key's siblings, the winner first. A put that two servers stored in a fail-over counts once."""
        held = self._held[server].get(key, ())
        if len(held) < 2:
            return held
        numbers = {self._writes[number]: number for number in held}
        return tuple(numbers[write] for write in shown_once(numbers))

    def hold(self, server: int, key: bytes, writes: Sequence[int]) -> None:
        """Let a server hold these siblings, and nothing else for the key."""
        self._held[server].pop(key, None)
        if writes:
            self.merge(server, key, writes)

    def merge(self, server: int, key: bytes, writes: Sequence[int]) -> None:
        """Add a put, or another server's siblings, and drop the obsolete writes."""
        mine = {self._writes[number]: number for number in self._held[server].get(key, ())}
        theirs = {self._writes[number]: number for number in writes}
        numbers = mine | theirs
        if keeps_siblings(self._timeline.version):
            kept = merge(list(mine), list(theirs), self._order)
        else:
            kept = [max(numbers, key=rank)]
        self._held[server][key] = tuple([numbers[write] for write in kept])


@cache
def keeps_siblings(version: str) -> bool:
    """Return whether the servers of a release keep siblings. Without the master's trace, assume that they do."""
    numbers = re.match(r"(\d+)\.(\d+)", version)
    return numbers is None or (int(numbers[1]), int(numbers[2])) >= FIRST_RELEASE_WITH_SIBLINGS


def list_some(items: Sequence[str]) -> str:
    """List the first items and count the rest, as in "red, green, blue and 2 more"."""
    return listed(abridged(items, MAX_LISTED, mark="{}"))


def list_values(timeline: RunTimeline, writes: Sequence[int]) -> str:
    """List the values of some writes."""
    return list_some([timeline.writes[write].value for write in writes])


def describe_conflict(timeline: RunTimeline, conflict: Conflict) -> str:
    """Say why a server now has several siblings, or no longer has."""
    key, replaced = conflict.key, list_values(timeline, conflict.replaced)
    winner = list_values(timeline, conflict.siblings[:1])
    if conflict.is_resolved:
        return f"This resolves the conflict on {key} at this server: {winner} happened after {replaced}."
    if not conflict.is_open:
        return f"It no longer has {replaced} as siblings of {key}."
    times = [timeline.writes[write].timestamp for write in conflict.siblings]
    reason = ", which has the latest timestamp" if times[0] == max(times) else ""  # the rule may have been changed
    sentence = (
        f"There is a conflict on {key}: {list_values(timeline, conflict.siblings)} are concurrent, so the server keeps "
        f"them as siblings. A get returns {winner}{reason}."
    )
    if conflict.replaced and not conflict.is_restart:
        sentence += f" The server drops {replaced}, which happened before a sibling."
    return sentence
