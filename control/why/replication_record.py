"""What the master can tell from its own commands about the writes that each server has received.

A stopped server can't be asked what it holds. But the master has seen which server accepted each put and answered each
get, and which servers each `stabilize` and `gossip` has synchronized. That gives a lower bound of each server's winner,
which is exact unless background gossip or a failed command has moved writes too.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from operator import attrgetter
from typing import NamedTuple

from control.why.whereabouts import DataLoss, HeldWrite

MAX_PUTS = 100_000
"""The number of recent puts whose client and line are remembered."""


class Transfer(NamedTuple):
    """The effect of one command that replicates writes."""

    routes: Sequence[tuple[Collection[int], Collection[int]]]
    """Pairs of sources and targets. Each target has received what any of the sources held."""
    is_certain: bool = True
    """If false, any part of that may have happened."""

    @classmethod
    def within(cls, groups: Iterable[Collection[int]], is_certain: bool = True) -> Transfer:
        """Return the transfer that makes the stores in each group of servers identical."""
        return cls([(group, group) for group in groups], is_certain)

    @classmethod
    def between(cls, source: int, target: int, is_certain: bool = True) -> Transfer:
        """Return the transfer in which one server pulls from another."""
        return cls([((source,), (target,))], is_certain)


def may_have_carried(transfers: Sequence[Transfer], span: range, origins: Iterable[int], server: int) -> bool:
    """Return whether the transfers with the indexes in *span* can have brought a write from *origins* to a server."""
    reached = set(origins)
    for index in span:
        if server in reached:
            break
        reached.update(*[targets for sources, targets in transfers[index].routes if not reached.isdisjoint(sources)])
    return server in reached


class _Put(NamedTuple):
    write: HeldWrite
    servers: tuple[int, ...]
    """The servers that may have accepted it, starting with the one that acknowledged it. Empty if none did."""
    transfers: int
    """The number of transfers before it."""


@dataclass(slots=True)
class _Key:
    transfers: int
    """The number of transfers that `winners` accounts for. The others are applied when the key is next used."""
    winners: dict[int, HeldWrite] = field(default_factory=dict)
    losses: tuple[tuple[int, DataLoss], ...] = ()
    last_put: int | None = None
    """The timestamp of the last put to the key, if known."""


class ReplicationRecord:
    """Follows the writes of one run. It must be told of everything in execution order."""

    def __init__(self) -> None:
        self._keys: dict[bytes, _Key] = {}
        self._puts: dict[int, _Put] = {}  # by timestamp
        self._put_order: deque[int] = deque()
        self._transfers: list[Transfer] = []
        self._doubtful_until = 0  # a failure may have moved or replaced the writes up to this timestamp

    @property
    def latest_put(self) -> int:
        """The timestamp of the last put, or 0."""
        return self._put_order[-1] if self._put_order else 0

    # -- events --------------------------------------------------------------------------------------------

    def put(self, key: bytes, write: HeldWrite, servers: tuple[int, ...]) -> None:
        """Record a put. *servers* may have accepted it; the first, if there is any, has."""
        self._puts[write.timestamp] = _Put(write, servers, len(self._transfers))
        self._put_order.append(write.timestamp)
        if len(self._put_order) > MAX_PUTS:
            self._puts.pop(self._put_order.popleft(), None)
        state = self._key(key)
        state.last_put = write.timestamp
        if servers:
            state.winners[servers[0]] = write
        if len(servers) != 1:
            self._doubtful_until = write.timestamp

    def interrupted_put(self, key: bytes) -> None:
        """Record a put whose outcome and timestamp are unknown."""
        self._key(key).last_put = None
        self._doubtful_until = self.latest_put

    def held(self, key: bytes, server: int, write: HeldWrite) -> None:
        """Record that a server has been seen with this winner."""
        self._key(key).winners[server] = write

    def transferred(self, transfer: Transfer) -> None:
        """Record a command that has replicated writes, or may have."""
        self._transfers.append(self._transfers[-1] if self._transfers[-1:] == [transfer] else transfer)
        if not transfer.is_certain:
            self._doubtful_until = self.latest_put

    def restarted(self, server: int, where: str, winners: Mapping[bytes, int] | None) -> None:
        """Record the timestamps of the *winners* with which a server has restarted, or None if they are unknown."""
        if winners is None:
            self._doubtful_until = self.latest_put
        for key in self._keys:
            state, timestamp = self._key(key), (winners or {}).get(key, 0)
            if (before := state.winners.get(server)) is None or before.timestamp <= timestamp:
                continue
            del state.winners[server]
            if winners is not None:
                state.losses += ((server, DataLoss(before, where)),)
            if (older := self.write(timestamp)) is not None:
                state.winners[server] = older

    # -- queries -------------------------------------------------------------------------------------------

    def write(self, timestamp: int) -> HeldWrite | None:
        """Return the write of a recent put of this run."""
        put = self._puts.get(timestamp)
        return put and put.write

    def is_complete(self, timestamp: int, gossiped_until: int) -> bool:
        """Return whether the record knows all movements of a write, and of the later ones."""
        return timestamp in self._puts and timestamp > max(self._doubtful_until, gossiped_until)

    def winners(self, key: bytes, gossiped_until: int) -> dict[int, HeldWrite]:
        """Return the latest write to a key that each server is known to have received."""
        return {server: self._settled(key, one, gossiped_until) for server, one in self._key(key).winners.items()}

    def losses(self, key: bytes, timestamp: int, gossiped_until: int) -> dict[int, DataLoss]:
        """Return each server's last loss of a write to a key with this timestamp or a later one."""
        return {
            server: DataLoss(self._settled(key, write, gossiped_until), where)
            for server, (write, where) in self._key(key).losses
            if write.timestamp >= timestamp
        }

    def gossiped_from(self, timestamp: int, server: int) -> int | None:
        """Return the server that accepted a put, unless commands can have brought it from there to *server*."""
        put = self._puts.get(timestamp)
        if put is None or not put.servers:
            return None
        since = range(put.transfers, len(self._transfers))
        return None if may_have_carried(self._transfers, since, put.servers, server) else put.servers[0]

    def _settled(self, key: bytes, write: HeldWrite, gossiped_until: int) -> HeldWrite:
        """Clear `or_later`, unless a later write can have replaced this one before it was transferred."""
        if write.timestamp == self._keys[key].last_put or self.is_complete(write.timestamp, gossiped_until):
            return write._replace(or_later=False)
        return write

    def _key(self, key: bytes) -> _Key:
        """Return the state of a key, with all transfers applied."""
        if (state := self._keys.get(key)) is None:
            state = self._keys[key] = _Key(len(self._transfers))
        previous = None
        for transfer in self._transfers[state.transfers :]:
            if transfer is not previous and transfer.is_certain:  # a repeated one changes nothing
                _apply(transfer, state.winners)
            previous = transfer
        state.transfers = len(self._transfers)
        return state


def _apply(transfer: Transfer, winners: dict[int, HeldWrite]) -> None:
    for sources, targets in transfer.routes:
        held = [winners[source] for source in sources if source in winners]
        if (latest := max(held, key=attrgetter("timestamp"), default=None)) is None:
            continue
        if behind := [one for one in targets if one not in winners or winners[one].timestamp < latest.timestamp]:
            winners |= dict.fromkeys(behind, latest._replace(or_later=True))
