"""What the master can tell from its own commands about the writes that each server has received.

A stopped server can't be asked what it holds. But each put and get shows a write on one server (a *sighting*), and
`Spread` knows where that server's store has been copied since. That gives a lower bound of each server's winner, which
is exact unless background gossip or a failed command has moved writes too. It is computed only for an explanation.
"""

from bisect import bisect_right
from collections import OrderedDict, defaultdict
from collections.abc import Collection, Iterable, Mapping
from operator import itemgetter
from typing import NamedTuple

from control.why.spread import Spread
from control.why.whereabouts import DataLoss, HeldWrite

MAX_PUTS = 100_000
"""The number of recent puts whose client and line are remembered."""

_Disk = tuple[int, int]
"""A server's id, and how often it had lost data. After a loss it counts as a new store, which has received nothing."""


class _Put(NamedTuple):
    write: HeldWrite
    servers: tuple[int, ...]
    """The servers that may have accepted it, starting with the one that acknowledged it. Empty if none did."""
    time: int


class ReplicationRecord:
    """Follows the writes of one run. It must be told of everything in execution order."""

    def __init__(self) -> None:
        self.last_puts: dict[bytes, HeldWrite] = {}
        """The last acknowledged put to each key."""
        self._doubtful_keys: set[bytes] = set()  # a put whose outcome is unknown has followed that one
        self._doubtful_until = 0  # a failure may have moved or replaced the writes up to this timestamp
        self._puts: OrderedDict[int, _Put] = OrderedDict()  # by timestamp, oldest first
        self._certain = Spread()  # of disks
        self._possible = Spread()  # of servers, and also by failed commands
        self._disks: dict[int, _Disk] = {}
        self._sightings: dict[bytes, dict[_Disk, list[tuple[int, HeldWrite]]]] = defaultdict(dict)  # with their times
        self._losses: dict[bytes, list[tuple[int, DataLoss]]] = defaultdict(list)  # with their servers

    @property
    def latest_put(self) -> int:
        """The timestamp of the last put, or 0."""
        return next(reversed(self._puts), 0)

    # -- events --------------------------------------------------------------------------------------------

    def put(self, key: bytes, write: HeldWrite, servers: tuple[int, ...]) -> None:
        """Record a put. *servers* may have accepted it; the first, if there is any, has."""
        self._puts[write.timestamp] = _Put(write, servers, self._possible.now)
        if len(self._puts) > MAX_PUTS:
            self._puts.popitem(last=False)
        if len(servers) != 1:
            self._doubtful_until = write.timestamp
        if servers:
            self.last_puts[key] = write
            self._doubtful_keys.discard(key)
            self.held(key, servers[0], write)
        else:
            self._doubtful_keys.add(key)

    def interrupted_put(self, key: bytes) -> None:
        """Record a put whose outcome and timestamp are unknown."""
        self._doubtful_keys.add(key)
        self._doubtful_until = self.latest_put

    def held(self, key: bytes, server: int, write: HeldWrite) -> None:
        """Record that a server has been seen with this winner."""
        sightings, now = self._sightings[key].setdefault(self._disk(server), []), self._certain.now
        if sightings and sightings[-1][1].timestamp >= write.timestamp:
            return
        if sightings and sightings[-1][0] == now:  # the earlier write has been copied nowhere
            sightings.pop()
        sightings.append((now, write))

    def copied(self, sources: Collection[int], targets: Collection[int], is_certain: bool = True) -> None:
        """Record a command that has replicated writes, or may have. See `Spread.copy`."""
        self._possible.copy(sources, targets)
        if is_certain:
            self._certain.copy([*map(self._disk, sources)], [*map(self._disk, targets)])
        else:
            self._doubtful_until = self.latest_put

    def restarted(self, server: int, where: str, recovered: Mapping[bytes, int] | None) -> None:
        """Record a restart that may have lost data. *recovered* has the latest timestamp of each key, if known."""
        expected = {key: write for key in self._sightings if (write := self._winner(key, server))}
        if recovered is not None and all(recovered.get(key, 0) >= write.timestamp for key, write in expected.items()):
            return
        self._disks[server] = server, self._disk(server)[1] + 1
        if recovered is None:
            self._doubtful_until = self.latest_put
            return
        for key, write in expected.items():
            timestamp = recovered.get(key, 0)
            if timestamp < write.timestamp:
                self._losses[key].append((server, DataLoss(write, where)))
            if found := (write if timestamp == write.timestamp else self.write(timestamp)):
                self.held(key, server, found)

    # -- queries -------------------------------------------------------------------------------------------

    def write(self, timestamp: int) -> HeldWrite | None:
        """Return the write of a recent put of this run."""
        put = self._puts.get(timestamp)
        return put and put.write

    def is_complete(self, timestamp: int, gossiped_until: int) -> bool:
        """Return whether the record knows all movements of a write, and of the later ones."""
        return timestamp in self._puts and timestamp > max(self._doubtful_until, gossiped_until)

    def has_received(self, server: int, key: bytes, timestamp: int) -> bool:
        """Return whether a server is known to have received a write to a key with this timestamp or a later one."""
        winner = self._winner(key, server)
        return winner is not None and winner.timestamp >= timestamp

    def winners(self, key: bytes, servers: Iterable[int], gossiped_until: int) -> dict[int, HeldWrite]:
        """Return the latest write to a key that each of these servers is known to have received."""
        found = {server: self._winner(key, server) for server in servers}
        return {server: self._settled(key, write, gossiped_until) for server, write in found.items() if write}

    def losses(self, key: bytes, timestamp: int, gossiped_until: int) -> dict[int, DataLoss]:
        """Return each server's last loss of a write to a key with this timestamp or a later one."""
        return {
            server: DataLoss(self._settled(key, write, gossiped_until), where)
            for server, (write, where) in self._losses.get(key, ())
            if write.timestamp >= timestamp
        }

    def gossiped_from(self, timestamp: int, server: int) -> int | None:
        """Return the server that accepted a put, unless commands can have brought it from there to *server*."""
        put = self._puts.get(timestamp)
        if put is None or not put.servers or self._possible.has_reached(server, put.servers, put.time):
            return None
        return put.servers[0]

    def _settled(self, key: bytes, write: HeldWrite, gossiped_until: int) -> HeldWrite:
        """Clear `or_later`, unless a later write can have replaced this one before it was copied."""
        last = None if key in self._doubtful_keys else self.last_puts.get(key)
        if (last and last.timestamp == write.timestamp) or self.is_complete(write.timestamp, gossiped_until):
            return write._replace(or_later=False)
        return write

    def _winner(self, key: bytes, server: int) -> HeldWrite | None:
        """Return the latest sighted write that has reached a server. If it was sighted elsewhere, set `or_later`."""
        disk, reached = self._disk(server), []
        for origin, sightings in self._sightings.get(key, {}).items():
            if count := bisect_right(sightings, self._certain.received_until(disk, origin), key=itemgetter(0)):
                reached.append(sightings[count - 1][1]._replace(or_later=origin != disk))
        return max(reached, key=lambda write: (write.timestamp, not write.or_later), default=None)

    def _disk(self, server: int) -> _Disk:
        return self._disks.setdefault(server, (server, 0))
