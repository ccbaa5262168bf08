"""A brute-force enumeration of a tiny script's outputs, written from docs/semantics.md, to compare with `outcomes`.

A state holds each server's store, the stores in flight over each link, each session's versions and the output so far.
Between two commands, and while a get asks one server after another, any server may merge any store that a neighbour has
held since their link was created. All reachable states are kept, without any reduction. This takes exponential time, so
it only suits a handful of servers and lines.
"""

from collections.abc import Iterator, Sequence
from itertools import permutations
from random import Random
from typing import NamedTuple

from scripts.dev.topology import Topology

MAX_STATES = 15_000

Store = tuple[int, ...]
"""The number of the winning put for each key, or 0."""


class State(NamedTuple):
    stores: tuple[tuple[int, Store], ...]
    in_flight: frozenset[tuple[int, int, Store]]
    """(source, target, a store that the source has held since their link was created)."""
    seen: tuple[tuple[int, int, int], ...]
    printed: bytes


class TooManyStatesError(Exception):
    """The script has too many states to enumerate."""


def every_output(script: str, deaths: int = 0) -> set[bytes]:
    """Return all possible outputs. Lines must be well formed, but commands may fail. Raises TooManyStatesError."""
    lines = [line.split(maxsplit=3) for line in script.splitlines()]
    return set(_outputs(lines, deaths))


def every_forceable_output(script: str) -> set[bytes]:
    """Return the outputs that need no delay and no exchange during a get. Raises TooManyStatesError."""
    return _InstantEnumerator([line.split(maxsplit=3) for line in script.splitlines()]).run()


def every_output_of_any_order(script: str) -> set[bytes]:
    """Return all possible outputs if any of several concurrent puts may win."""
    lines = [line.split(maxsplit=3) for line in script.splitlines()]
    orders = permutations(range(1, 1 + sum(line[0] == "put" for line in lines)))
    return {printed for order in orders for printed in _Enumerator(lines, order).run()}


def _outputs(lines: list[list[str]], deaths: int) -> Iterator[bytes]:
    yield from _Enumerator(lines).run()
    if deaths:
        servers = {line[1] for line in lines if line[0] == "joinServer"}
        for index in range(len(lines)):
            for server in servers:
                died = ["died", server]
                if lines[index][0] != "died":
                    yield from _outputs([*lines[:index], died, *lines[index:]], deaths - 1)


class _Enumerator:
    def __init__(self, lines: list[list[str]], order: Sequence[int] = ()) -> None:
        """Prepare the search. *order* gives each put's version; the default is script order."""
        self._lines = lines
        self._order = iter(order or range(1, len(lines) + 1))
        self._keys = sorted({line[2] for line in lines if line[0] in ("put", "get")})
        self._values = {0: b"ERR_KEY"}
        self._topology = Topology()
        self._states = {State((), frozenset(), (), b"")}

    def run(self) -> set[bytes]:
        handlers = {"put": self._put, "get": self._get, "printStore": self._print_store, "stabilize": self._stabilize}
        handlers["gossip"] = self._gossip
        for command, *arguments in self._lines:
            self._exchange()
            ids = [int(text) for text in arguments[: 1 if command in ("put", "get") else 2]]
            if command in handlers:
                handlers[command](*ids, *arguments[len(ids) :])
            else:
                self._change_topology(command, ids)
        return {state.printed for state in self._states}

    # -- exchanges -----------------------------------------------------------------------------------------

    def _exchange(self) -> None:
        frontier = list(self._states)
        while frontier:
            state = frontier.pop()
            stores = dict(state.stores)
            for _, target, held in state.in_flight:
                updated = tuple(map(max, stores[target], held))
                if updated != stores[target]:
                    after = self._holds(state, target, updated)
                    if after not in self._states:
                        self._states.add(after)
                        frontier.append(after)
            if len(self._states) > MAX_STATES:
                raise TooManyStatesError

    def _exchange_during_get(self) -> None:
        self._exchange()

    def _holds(self, state: State, server: int, store: Store) -> State:
        """Return the state in which a server holds *store* and has sent it to its neighbours."""
        stores = {**dict(state.stores), server: store}
        in_flight = {(server, target, store) for source, target in self._topology.channels if source == server}
        return state._replace(stores=tuple(sorted(stores.items())), in_flight=state.in_flight | in_flight)

    def _change_topology(self, command: str, ids: list[int]) -> None:
        self._topology.apply("killServer" if command == "died" else command, *ids)
        channels = self._topology.channels
        empty = dict.fromkeys(self._topology.servers, (0,) * len(self._keys))
        after = set()
        for state in self._states:
            stores = empty | dict(state.stores)
            in_flight = {message for message in state.in_flight if message[:2] in channels}
            in_flight |= {(source, target, stores[source]) for source, target in channels}
            after.add(state._replace(stores=tuple(sorted(stores.items())), in_flight=frozenset(in_flight)))
        self._states = after

    def _stabilize(self) -> None:
        after = set()
        for state in self._states:
            stores = dict(state.stores)
            for server in self._topology.running:
                partition = [stores[other] for other in self._topology.partition(server)]
                stores[server] = tuple(map(max, zip(*partition, strict=True)))
            for server, store in stores.items():
                state = self._holds(state, server, store)
            after.add(state)
        self._states = after

    def _gossip(self, source: int, target: int) -> None:
        if (source, target) in self._topology.channels:
            self._states = {self._pulls(state, source, target) for state in self._states}

    def _pulls(self, state: State, source: int, target: int) -> State:
        stores = dict(state.stores)
        return self._holds(state, target, tuple(map(max, stores[source], stores[target])))

    # -- puts and answers ----------------------------------------------------------------------------------

    def _put(self, client: int, key: str, value: str) -> None:
        servers = self._topology.usable(client)
        if not servers:
            return
        index, version = self._keys.index(key), next(self._order)
        self._values[version] = value.encode()
        after = set()
        for state in self._states:
            store = dict(state.stores)[servers[0]]
            if version < max(store[index], {(c, p): v for c, p, v in state.seen}.get((client, index), 0)):
                continue  # a put must supersede its server's version and its session's
            updated = (*store[:index], version, *store[index + 1 :])
            after.add(self._sees(self._holds(state, servers[0], updated), client, index, version))
        self._states = after

    @staticmethod
    def _sees(state: State, client: int, index: int, version: int) -> State:
        others = {one for one in state.seen if one[:2] != (client, index)}
        return state._replace(seen=tuple(sorted({*others, (client, index, version)})))

    def _get(self, client: int, key: str) -> None:
        index, servers = self._keys.index(key), self._topology.usable(client)
        if not servers:
            return
        answered: set[State] = set()
        for server in servers:
            self._exchange_during_get()
            behind = set()
            for state in self._states:
                version = dict(state.stores)[server][index]
                seen = next((v for c, p, v in state.seen if (c, p) == (client, index)), 0)
                if version < seen:
                    behind.add(state)
                else:
                    line = key.encode() + b":" + self._values[version] + b"\n"
                    after = state._replace(printed=state.printed + line)
                    answered.add(self._sees(after, client, index, version) if version else after)
            self._states = behind
        self._states = answered | {
            state._replace(printed=state.printed + key.encode() + b":ERR_DEP\n") for state in self._states
        }

    def _print_store(self, server: int) -> None:
        if server not in self._topology.running:
            return
        after = set()
        for state in self._states:
            store = dict(state.stores)[server]
            lines = [
                key.encode() + b":" + self._values[version] + b"\n"
                for key, version in zip(self._keys, store, strict=True)
                if version
            ]
            after.add(state._replace(printed=state.printed + b"".join(lines)))
        self._states = after


class _InstantEnumerator(_Enumerator):
    """Only a neighbour's current store can arrive, and only between two commands."""

    def _holds(self, state: State, server: int, store: Store) -> State:
        stores = {**dict(state.stores), server: store}
        in_flight = frozenset((source, target, stores[source]) for source, target in self._topology.channels)
        return state._replace(stores=tuple(sorted(stores.items())), in_flight=in_flight)

    def _exchange_during_get(self) -> None:
        pass


# -- scripts ---------------------------------------------------------------------------------------------------


def tiny_script(rng: Random, gossip_rate: float = 0) -> str:
    """Generate a few commands for two to four randomly linked servers, each starting with one client.

    *gossip_rate* is the probability of a gossip command after each of the others.
    """
    servers = rng.choice((2, 2, 3, 3, 3, 4))
    lines = [f"joinServer {server}" for server in range(servers)]
    links = [(one, other) for other in range(servers) for one in range(other)]
    for one, other in rng.sample(links, rng.choice((0, 0, 1, 1, 2, 3)) if servers > 2 else 0):
        lines.append(f"breakConnection {one} {other}")
    lines += [f"joinClient {10 + server} {server}" for server in range(servers)]
    left = {"put": 4, "get": 5 if servers < 4 else 3, "printStore": 1}
    keys = "ab"[: rng.choice((1, 2, 2))]
    for number in range(rng.randint(4, 11)):
        kinds = ("put", "get", "printStore", "stabilize", "cut", "link", "kill", "join", "connect", "disconnect")
        (kind,) = rng.choices(kinds, (22 - 3 * number, 8 + 2 * number, 3, 1, 3, 2, 1, 2, 3, 1))
        if left.get(kind, 1) == 0:
            continue
        if kind in left:
            left[kind] -= 1
        client, server = 10 + rng.randrange(servers), rng.randrange(servers)
        pair = "{} {}".format(*rng.sample(range(servers), 2))
        lines.append(
            {
                "put": f"put {client} {rng.choice(keys)} {number if rng.random() < 0.9 else 'same'}",
                "get": f"get {client} {rng.choice(keys)}",
                "printStore": f"printStore {server}",
                "stabilize": "stabilize",
                "cut": f"breakConnection {pair}",
                "link": f"createConnection {pair}",
                "kill": f"killServer {server}",
                "join": f"joinServer {server}",
                "connect": f"createConnection {client} {server}",
                "disconnect": f"breakConnection {client} {server}",
            }[kind]
        )
        if gossip_rate and rng.random() < gossip_rate:
            lines.append("gossip {} {}".format(*rng.sample(range(servers), 2)))
    return "\n".join(lines) + "\n"


def shift_ids(script: str, by: int) -> str:
    """Add *by* to every id in a script."""

    def shifted(line: str) -> str:
        ids = 1 if line.startswith(("put", "get")) else 2
        word, *args = line.split()
        return " ".join([word, *(str(int(one) + by) for one in args[:ids]), *args[ids:]])

    return "".join(f"{shifted(line)}\n" for line in script.splitlines())
