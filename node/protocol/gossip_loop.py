"""Starts the exchanges that node/protocol/gossip.py asks for. This module does no I/O."""

from collections import deque

from node.protocol.peer import Exchange, ExchangeAbortedError, GossipAnswer, Peer


class RedundantExchangeError(ExchangeAbortedError):
    """Another exchange is fetching the same writes, and is ahead."""


class GossipLoop:
    """The scheduler of a server's gossip, which allows one exchange per neighbour at a time.

    Run each exchange that `next` returns, then call `done` or `failed`. Do not wait for one to end before calling
    `next` again: its neighbour may never answer.
    """

    def __init__(self, peer: Peer) -> None:
        self.in_flight: dict[int, Exchange] = {}
        """The unfinished exchanges, by neighbour."""
        self._peer = peer
        self._partners: deque[int] = deque()
        self._repeat: set[int] = set()  # neighbours that became due again during an exchange

    def next(self, now: float) -> Exchange | None:
        """Start the next exchange that is due, or return None. `Gossip.due` says when to try again."""
        while True:
            if not self._partners:
                self._partners.extend(self._peer.gossip.partners(now))
                if not self._partners:
                    return None
            neighbour = self._partners.popleft()
            if neighbour in self.in_flight:
                self._repeat.add(neighbour)
            elif self._peer.gossip.needs_exchange(neighbour) and self._peer.link(neighbour) is not None:
                self._peer.gossip.started(neighbour)
                exchange = self.in_flight[neighbour] = self._peer.exchange(neighbour, is_gossip=True)
                return exchange

    def check_not_redundant(self, answer: GossipAnswer | None) -> None:
        """Raise RedundantExchangeError for a chunk of a long answer with only known writes. The exchange should fail.

        A server that is far behind pulls from all its partners at once. This leaves the bulk to the fastest of them.
        """
        if answer is None or answer.pull is None or answer.pull.cursor is None:
            return
        writes = answer.delta.writes  # none, if the chunk had only losers that await their winners
        if writes and all(map(self._peer.model.context.covers_write, writes)):
            raise RedundantExchangeError

    def done(self, exchange: Exchange) -> None:
        """Record that an exchange has completed."""
        if self._peer.link(exchange.neighbour) is exchange.link:
            self._peer.gossip.done(exchange.neighbour, exchange.advertised)
        del self.in_flight[exchange.neighbour]
        if exchange.neighbour in self._repeat:
            self._repeat.discard(exchange.neighbour)
            self._partners.append(exchange.neighbour)

    def failed(self, exchange: Exchange, now: float) -> None:
        """Record that an exchange has ended without completing, for whatever reason."""
        if self._peer.link(exchange.neighbour) is not None:
            self._peer.gossip.failed(exchange.neighbour, now)
        del self.in_flight[exchange.neighbour]
        self._repeat.discard(exchange.neighbour)
