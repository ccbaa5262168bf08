"""An oracle for vector clocks and siblings: the explicit set of puts that each server, client and write has heard of.

The sets follow the messages that the simulator delivers. They are derived from a clock in only two cases: a corrupt
disk leaves open how much a server remembers, and a write of a discarded batch has heard of puts that don't exist.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping

from base.formats.messages import Write
from checking.simulator.ghost_state import InvariantError
from vector_clock import Causality, Context, Dot, VectorClock, clock_of

Puts = frozenset[Dot]


class CausalHistory:
    """Who has heard of which puts. Servers and clients are given by id."""

    def __init__(self, writes: Mapping[Dot, Write]) -> None:
        """Track the *writes* that the ghost state collects."""
        self._writes = writes
        self._heard: defaultdict[int, Puts] = defaultdict(frozenset)
        self._pasts: dict[Dot, Puts] = {}  # each includes its own dot
        self._carried: dict[bytes, Puts] = {}  # by the delta of an answer to a pull
        self._uncertain: set[int] = set()  # servers that may have lost part of their disk

    def put(self, client: int | None, server: int, write: Write) -> None:
        """Record that a server has accepted a put, and check the write's clock against all others."""
        from_client = self._heard[client] if client is not None else frozenset()
        past = self._pasts[write.dot] = self._heard[server] = self._heard[server] | from_client | {write.dot}
        clock = clock_of(write.version)
        _check_clock(f"{write}", clock, past)
        for dot in self._pasts.keys() - {write.dot}:
            other = self._writes[dot]
            if clock_of(other.version).covers(write.dot):
                raise InvariantError(f"{write} has a dot that the older {other} already covers")
            expected = Causality.BEFORE if dot in past else Causality.CONCURRENT
            if clock_of(other.version).compare(clock) is not expected:
                raise InvariantError(f"the clock of {other} is not {expected.value} that of {write}")
            if dot in past and not self._pasts[dot] <= past:
                raise InvariantError(f"happened-before is not transitive from {other} to {write}")
            if dot in past and other.timestamp > write.timestamp:
                raise InvariantError(f"{other} happened before {write}, but has a later timestamp")

    def stranded(self, writes: list[Write]) -> None:
        """Record the writes of a discarded batch that have stayed in the logs of dead servers."""
        for write in writes:
            clock = clock_of(write.version)
            self._pasts[write.dot] = frozenset([*filter(clock.covers, self._writes), *clock.entries])
            self._heard[write.server] |= self._pasts[write.dot]

    def reply(self, server: int, client: int) -> None:
        """Record that a client has received a reply."""
        self._heard[client] |= self._heard[server]

    def answer_sent(self, server: int, delta: bytes) -> None:
        """Record that a server has answered a pull."""
        self._carried[delta] = self._heard[server]

    def answer_received(self, server: int, delta: bytes) -> None:
        """Record that a server has logged or applied a delta. The record of its own puts adds nothing."""
        self._heard[server] |= self._carried.get(delta, frozenset())

    def forget(self, node: int) -> None:
        """Record that a client has died, or that a server has lost its whole disk."""
        self._heard.pop(node, None)

    def may_forget(self, server: int) -> None:
        """Record that a server may have lost part of its disk."""
        self._uncertain.add(server)

    def save_disk(self, server: int) -> Callable[[], None]:
        """Return a function that restores what a stopped server has heard of to what it is now."""
        heard, uncertain = self._heard[server], self._uncertain & {server}

        def restore() -> None:
            self._heard[server], self._uncertain = heard, self._uncertain - {server} | uncertain

        return restore

    def check_recovery(self, server: int, clock: VectorClock, writes: list[Write]) -> None:
        """Check that a restart is exact. After disk faults, the clock must cover the past of all that is left."""
        if server in self._uncertain:
            self._uncertain.remove(server)
            left = [dot for dot in self._heard[server] if clock.covers(dot)] + [write.dot for write in writes]
            self._heard[server] = frozenset().union(*(self._pasts.get(dot, [dot]) for dot in left))
        self.check(server, clock)

    def check_siblings(self, server: int, received: Collection[Dot], context: Context, siblings: list[Write]) -> None:
        """Check that a server holds exactly those of the writes it has *received* that no other has made obsolete.

        Every write that its context covers must be among them, or be obsolete.
        """
        replaced = {
            earlier
            for dot in received
            for earlier in self._pasts[dot] - {dot}
            if earlier in self._writes and self._writes[earlier].key == self._writes[dot].key
        }
        expected = sorted(self._writes[dot] for dot in received if dot not in replaced)
        if sorted(siblings) != expected:
            raise InvariantError(f"server {server} has the siblings {sorted(siblings)}, not {expected}")
        for dot in self._writes.keys() - replaced - set(received):
            if context.covers(dot):
                raise InvariantError(f"the context of server {server} covers {self._writes[dot]}, which it is missing")

    def check(self, node: int, clock: VectorClock) -> None:
        """Check the clock of a server or client."""
        _check_clock(f"node {node}", clock, self._heard[node])


def _check_clock(owner: str, clock: VectorClock, puts: Puts) -> None:
    latest = dict(sorted(puts))  # by replica
    if dict(clock.entries) != latest:
        raise InvariantError(f"{owner} has {clock}, but has heard of {latest}")
