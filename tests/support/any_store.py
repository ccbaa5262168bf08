"""A brute-force oracle for the guarantee checker: every output of a tiny one-key script, over all correct designs.

It tries every order of the writes, every gossip schedule, every choice of server, and both outcomes of a kill.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import permutations
from typing import NamedTuple

from base.formats.commands import Command

DEPENDENCIES = {5: 7, 6: 8}
"""Only a put or get adds dependencies; carrying a write does not."""


class State(NamedTuple):
    """Writes are identified by their rank in the total order, from 1. Rank 0 is "no value"."""

    known: tuple[frozenset[int], ...]
    """By node: the writes that a server has or a client carries. At `DEPENDENCIES[client]`: those it depends on."""
    latest: tuple[int, ...]
    """By node: the write that a client last wrote or read."""
    answers: tuple[bytes, ...]

    def learning(self, node: int, writes: Iterable[int]) -> State:
        return self.knowing(node, self.known[node].union(writes))

    def knowing(self, node: int, writes: frozenset[int]) -> State:
        return self._replace(known=(*self.known[:node], writes, *self.known[node + 1 :]))

    def seeing(self, client: int, write: int) -> State:
        return self._replace(latest=(*self.latest[:client], write, *self.latest[client + 1 :]))

    def answering(self, value: bytes) -> State:
        return self._replace(answers=(*self.answers, value))


def possible_answers(script: Sequence[Command], durable: bool, client_cache: bool) -> set[tuple[bytes, ...]]:
    """Return every sequence of answers. An empty store counts as ERR_KEY."""
    values = [command.value for command in script if command.name == "put"]
    stores = (AnyStore((b"ERR_KEY", *order), durable, client_cache) for order in permutations(values))
    return {state.answers for store in stores for state in store.run(script)}


class AnyStore:
    def __init__(self, order: tuple[bytes, ...], durable: bool, client_cache: bool) -> None:
        self.order, self.durable, self.client_cache = order, durable, client_cache
        self.running: set[int] = set()
        self.links: set[tuple[int, ...]] = set()

    def run(self, script: Sequence[Command]) -> set[State]:
        states = {State((frozenset([0]),) * 9, (0,) * 7, ())}
        for command in script:
            self.connect(command)
            states = self.gossip({after for state in states for after in self.step(state, command)})
        return states

    def connect(self, command: Command) -> None:
        name, ids = command.name, command.ids
        if name == "joinServer":
            self.links |= {link for other in self.running for link in permutations((*ids, other))}
            self.running |= {*ids}
        elif name == "killServer":
            self.running -= {*ids}
            self.links -= {link for other in self.running for link in permutations((*ids, other))}
        elif name in ("joinClient", "createConnection"):
            self.links |= {*permutations(ids)}
        elif name == "breakConnection":
            self.links -= {*permutations(ids)}

    def gossip(self, states: set[State]) -> set[State]:
        nodes = self.running | {5, 6} if self.client_cache else self.running
        links = [link for link in self.links if nodes.issuperset(link)]
        new = states
        while new := {state.learning(to, state.known[source]) for state in new for source, to in links} - states:
            states |= new
        return states

    def step(self, state: State, command: Command) -> Iterator[State]:
        if command.name in ("put", "get"):
            (client,) = command.ids
            for server in self.running:
                if (client, server) in self.links:
                    yield from self.request(state, command, server)
        elif command.name == "printStore":
            yield state.answering(self.order[max(state.known[command.ids[0]])])
        elif command.name == "stabilize":
            for source, to in [link for link in self.links if self.running.issuperset(link)] * len(self.running):
                state = state.learning(to, state.known[source])
            yield state
        else:
            yield state
            if command.name == "killServer" and not self.durable:
                yield state.knowing(command.ids[0], frozenset([0]))

    def request(self, state: State, command: Command, server: int) -> Iterator[State]:
        (client,) = command.ids
        dependencies = DEPENDENCIES[client]
        state = state.learning(dependencies, state.known[server])
        latest, current = state.latest[client], max(state.known[server])
        if command.name == "put":
            if (write := self.order.index(command.value)) > latest:
                yield state.learning(server, [write]).learning(dependencies, [write]).seeing(client, write)
            return
        if current >= latest:
            yield state.seeing(client, current).answering(self.order[current])
        if latest and not state.known[dependencies] <= state.known[server]:
            yield state.answering(b"ERR_DEP")
            if self.client_cache:
                yield state.answering(self.order[latest])
