"""Which writes to a key happened before which, as `VectorClock.compare` decides.

Comparing all pairs would take quadratic time. A new write is compared with the writes that the page can show beside
it: the key's most recent ones, and those that a server holds or a session remembers, which are all that it can meet.
The page compares any other pair itself (page/timeline.js), as for the rivals of the few writes that it lists.
"""

from collections import defaultdict, deque
from itertools import chain

from tools.play.entries import Clock, ClusterChange
from tools.play.live_cluster import held_versions
from vector_clock import Replica, VectorClock

RECENT_WRITES = 10


class WriteRelations:
    """Follows the changes of a cluster (see entries.py), and compares each write when it first appears."""

    def __init__(self) -> None:
        self._clocks: dict[int, VectorClock] = {}
        self._recent: dict[str, deque[int]] = defaultdict(lambda: deque(maxlen=RECENT_WRITES))
        self._held: dict[str, dict[int, list[int]]] = defaultdict(dict)
        """For each key, the versions that each server holds and each client remembers."""

    def annotate(self, change: ClusterChange) -> ClusterChange:
        """Return the next change, with the field `relations` if it has a write that can meet another."""
        stored = held_versions(change)
        new = {(one, key) for (_, key), versions in stored.items() for one in versions if one not in self._clocks}
        relations = {}
        for version, key in sorted(new):
            clock = self._clocks[version] = _parse_clock(change["clocks"][version])
            if others := {*self._recent[key], *chain(*self._held[key].values())} & self._clocks.keys():
                relations[version] = {other: self._clocks[other].compare(clock).value for other in sorted(others)}
            self._recent[key].append(version)
        for (server, key), versions in stored.items():
            self._held[key][server] = versions
        for client, session in change.get("seen", {}).items():
            for key, seen in session.items():
                self._held[key][client] = [seen["version"]]
        return change | {"relations": relations} if relations else change


def _parse_clock(counters: Clock) -> VectorClock:
    return VectorClock({Replica(*map(int, replica.split("."))): counter for replica, counter in counters.items()})
