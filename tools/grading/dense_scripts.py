"""Random scripts that try many situations with few processes and few stabilizes.

Theory of operation
-------------------
Starting a process and stabilizing are slow in most programs, but puts, gets and changes of connections are cheap. So a
script has only three rounds, each ending in a stabilize. During a round, the servers are cut off from each other, and
clients move between them.

The checker doesn't know which of two concurrent writes is the newer, so it can only catch a program that contradicts
itself. Most lines therefore make the program commit to an order: clients read the same keys on one server after
another, and the stores are printed before and after a stabilize.

A write hides the mistakes in earlier writes to its key. So one client only reads, keys go out of use, and some rounds
have a single write. A read hides mistakes too, by advancing its client's clock, so another client only writes.
"""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from random import Random

from tools.grading.bug_search.portable import Commands, make_portable
from tools.grading.judging.script_rules import CLIENT_IDS, SERVER_IDS
from tools.grading.script_builder import MAX_STABILIZES, ScriptBuilder

MAX_LINES = 300

_MAX_KILLS = 2

_KEYS = tuple(bytes([letter]) for letter in b"xyzabcdefg")

_OLD_KEY = b"old"
"""It is written only when a server starts, so its version is older than all others."""


def dense_scripts(seed: int | str) -> Iterator[Commands]:
    """Yield an endless sequence of scripts of nearly the maximum length."""
    rng = Random(seed)
    while True:
        yield dense_script(rng, MAX_LINES, with_outage=rng.random() < 0.4)


def dense_script(rng: Random, lines: int, with_outage: bool) -> Commands:
    """Write a script of roughly this many lines, and at most `MAX_LINES`, that the handout allows.

    *with_outage*, it uses put, get, stabilize and printStore while a server is down, and again after its restart.
    """
    while len(script := make_portable(_DenseWriter(rng).write(lines, with_outage))) > MAX_LINES:
        pass
    return script


class _DenseWriter(ScriptBuilder):
    """Writes one script. As in swarm testing, each script and each round has its own mix of actions."""

    def __init__(self, rng: Random) -> None:
        super().__init__(rng, repeat_share=rng.choice((0.05, 0.15, 0.3)))
        self._servers = rng.sample(SERVER_IDS, rng.choice((3, 3, 4, 4, 5, 5)))
        *self._writers, self._reader, self._blind_writer = rng.sample(CLIENT_IDS, len(CLIENT_IDS))
        self._clients = [*self._writers, self._reader]
        self._keys = [*_KEYS[: rng.choice((1, 2, 2, 3))]]  # those in use
        self._turnover = rng.choice((0, 0.3, 0.6, 1))
        self._numbers = iter(rng.sample(range(1, 1000), 999))

    def write(self, lines: int, with_outage: bool) -> Commands:
        rng, rounds = self._rng, range(MAX_STABILIZES)
        outage = rng.choice(rounds[:-1]) if with_outage else None
        quiet = rng.choice(rounds[1:]) if rng.random() < 0.25 else None
        for server in self._servers:
            self._add("joinServer", server)
        for number in rounds:
            start = len(self._script)
            if number == quiet != outage:
                self._write_at_end_of_chain()
                continue
            self._link([*pairwise(self._shuffled_servers())][: number > 0 and rng.random() < 0.25])
            if number == 0:
                self._swap_writers(is_first=True)
            else:
                rng.choice((self._swap_writers, self._write_back, self._read))()
            busy_rounds = sum(later != quiet for later in rounds[number + 1 :]) + 1
            reserve = (28 + 4 * len(self._servers)) * len(rounds[number:])
            self._act(until=start + (lines - start - reserve) / busy_rounds)
            if number == outage:
                self._stabilize_during_outage()
            else:
                rng.choice((self._heal_and_stabilize, self._heal_and_stabilize, self._stabilize_equal_values))()
        return tuple(self._script)

    def _act(self, until: float) -> None:
        """Write and read until the script has this many lines."""
        rng = self._rng
        actions = {
            self._write: 2.0,
            self._read: 1.5,
            self._tour: 1.0,
            self._write_in_conflict: 2.0,
            self._write_twice: 1.0,
            self._write_after_read: 1.5,
            self._take_turns: 0.5,
            self._use_two_servers: 0.5,
            self._restart: 0.4,
        }
        weights = [weight * rng.choice((0.1, 1, 1, 2)) for weight in actions.values()]
        while len(self._script) < until:
            if rng.random() < self._turnover:
                self._keys = [*self._keys[1:], self._any_other_key()]
            rng.choices([*actions], weights)[0]()

    # -- the network ---------------------------------------------------------------------------------------

    def _heal(self) -> None:
        """Form a chain, which may leave out one server, or a star around a restarted server."""
        rng, chain = self._rng, self._shuffled_servers()
        if rng.random() < 0.5:
            self._print_stores()
        if rng.random() < 0.2 and self._count("killServer") < _MAX_KILLS:
            self._add("killServer", chain[0])
            self._add("joinServer", chain[0])
        else:
            self._link([*pairwise(chain[len(chain) > 2 and rng.random() < 0.2 :])])

    def _heal_and_stabilize(self) -> None:
        self._heal()
        self._stabilize()
        self._check_sessions()

    def _stabilize_equal_values(self) -> None:
        """Give two servers the same value in different versions. The stabilize must replace the older one."""
        key, writer, (first, second, *_) = self._any_other_key(), self._any(self._writers), self._shuffled_servers()
        self._move(writer, first)
        value = self._put(writer, key, self._new_value())
        self._move(writer, second)
        for written in (self._new_value(), self._new_value(), value)[self._rng.choice((0, 0, 2)) :]:
            self._put(writer, key, written)
        self._heal()
        self._stabilize()
        self._check_version(writer, first)

    def _write_at_end_of_chain(self) -> None:
        """Overwrite one key, usually with the same value, so that nothing else keeps the gossip going."""
        rng, running = self._rng, sorted(self._network.running)
        chain = rng.choice((running, running[::-1], self._shuffled_servers()))
        self._link([*pairwise(chain)])
        self._move(writer := self._any(self._writers), chain[0])
        last = next(command for command in reversed(self._script) if command.value)
        self._get_keys(writer, [last.key])
        self._put(writer, last.key, self._put(writer, last.key, last.value if rng.random() < 0.7 else b""))
        self._stabilize()
        self._check_version(writer, chain[-1])

    def _stabilize_during_outage(self) -> None:
        """Kill a server that is linked to all others, and perhaps another. Go on using its clients, and revive one."""
        server, *others = self._shuffled_servers()
        self._link([(server, other) for other in others] + [*pairwise(others)][: self._rng.choice((0, 0, 1, 3))])
        for index, client in enumerate(self._writers):
            self._move(client, server)
            self._connect(client, others[index % 2])
        self._add("killServer", server)
        if len(others) > 2 and self._rng.random() < 0.6:
            self._add("killServer", others[-1])
        for client in self._writers:
            self._get_keys(client, self._keys[:1])
            self._put(client, self._any_other_key())
        self._stabilize()
        self._check_sessions()
        self._revive(server, self._last_written(2))

    def _restart(self) -> None:
        """Restart a server, and have a client that it served read there or elsewhere."""
        if not self._count("killServer"):
            client = self._arrive(self._writers)
            self._put(client, key := self._rng.choice(self._keys))
            self._add("killServer", server := self._any(self._network.servers_of(client)))
            self._revive(server, self._last_written(2))
            self._read_on(client, self._any(self._network.running), [key])

    def _revive(self, server: int, keys: Sequence[bytes]) -> None:
        """Start a killed server, and write these keys there before it can have caught up."""
        self._add("joinServer", server)
        self._isolate(server)
        self._overwrite_blindly(server, self._reader, keys)

    def _stabilize(self) -> None:
        self._add("stabilize")
        self._print_stores()

    def _check_sessions(self) -> None:
        """Have clients read their writes, mostly on another server. Only now is ERR_DEP certain to be wrong."""
        for client in self._writers:
            if self._rng.random() < 0.6 or not self._network.servers_of(client):
                self._move(client, self._other_server(client))
            self._get_keys(client, self._last_written(2, client))
        if self._count("stabilize") == 1 and not self._count("killServer") and self._rng.random() < 0.8:
            self._repeat_first_write()
        elif self._rng.random() < 0.8:
            self._overwrite_blindly(self._any(self._network.running), self._reader, self._last_written(3))

    def _repeat_first_write(self) -> None:
        """Restart the server of the first write, and write that key again. A reset counter gives the same version."""
        server = next(command.ids[1] for command in self._script if command.name == "joinClient")
        self._add("killServer", server)
        self._revive(server, [_OLD_KEY])
        self._read_in_turn(self._reader, (self._other_server(self._reader), server), [_OLD_KEY])

    def _check_version(self, writer: int, server: int) -> None:
        """Check that a server has the version of the latest write, and not just its value."""
        self._overwrite_blindly(server, writer, self._last_written(1))

    # -- single steps --------------------------------------------------------------------------------------

    def _some_keys(self) -> list[bytes]:
        return self._rng.sample(self._keys, self._rng.randint(1, len(self._keys)))

    def _any_other_key(self) -> bytes:
        return self._rng.choice([key for key in _KEYS if key not in self._keys])

    def _last_written(self, count: int, client: int | None = None) -> list[bytes]:
        """Return the keys that this client, or any, wrote last, starting with the latest."""
        puts = (command for command in reversed(self._script) if command.value and command.key != _OLD_KEY)
        return [*dict.fromkeys(put.key for put in puts if client in (None, put.ids[0]))][:count]

    def _new_value(self) -> bytes:
        return b"v%d" % next(self._numbers)

    def _put(self, client: int, key: bytes, value: bytes = b"") -> bytes:
        """Write this value, or else one that is usually new. Return the value."""
        value = value or self._maybe_repeat(key, self._new_value())
        self._add("put", client, key=key, value=value)
        return value

    def _arrive(self, clients: Sequence[int]) -> int:
        """Choose a client, and usually move it to another server."""
        client = self._rng.choice(clients)
        if self._rng.random() < 0.8 or not self._network.servers_of(client):
            self._move(client, self._other_server(client))
        return client

    # -- actions -------------------------------------------------------------------------------------------

    def _swap_writers(self, is_first: bool = False) -> None:
        """Write the same keys on two servers, whose clocks may still be equal, and read each write on the other."""
        rng, keys = self._rng, self._some_keys()
        clients, servers = rng.sample(self._writers, 2), self._shuffled_servers()[:2]
        for client, server in zip(clients, servers, strict=True):
            self._move(client, server)
            for key in (_OLD_KEY, *keys) if is_first else keys:
                self._put(client, key, self._new_value())
        if is_first:  # No client can have carried a write to another server yet.
            self._print_stores()
        if rng.random() < 0.5:
            clients[0] = self._reader
            self._read_on(self._reader, servers[0], keys)
        for route in (servers[::-1], servers)[: rng.choice((1, 2))]:
            for client, server in zip(clients, route, strict=True):
                self._read_on(client, server, keys)

    def _overwrite_blindly(self, server: int, witness: int, keys: Sequence[bytes]) -> None:
        """Have a client whose clock lags overwrite some keys. Another client reads them before and after."""
        self._read_on(witness, server, keys)
        self._move(self._blind_writer, server)
        for key in keys:
            self._put(self._blind_writer, key, self._new_value())
        self._add("printStore", server)
        self._get_keys(witness, keys)

    def _write(self) -> None:
        """Write some keys, with or without reading them before and after."""
        rng = self._rng
        client, keys = self._arrive(self._writers), self._some_keys()
        if rng.random() < 0.25:
            self._get_keys(client, self._some_keys())
        for key in keys:
            for _ in range(rng.choice((1, 1, 1, 1, 2, 3))):
                self._put(client, key)
        if rng.random() < 0.5:
            self._get_keys(client, keys)

    def _read(self) -> None:
        self._get_keys(self._arrive(self._clients), self._some_keys())

    def _tour(self) -> None:
        """Have a client read the same keys on two or three servers, and again on the first."""
        client, keys = self._rng.choice(self._clients), self._some_keys()
        self._read_in_turn(client, self._shuffled_servers()[: self._rng.choice((2, 3))], keys)

    def _write_in_conflict(self) -> None:
        """Write on two servers in one session, and concurrently on a third. Then read on the third and the first.

        An order that puts the concurrent write after the second and before the first has a cycle.
        """
        rng, keys = self._rng, self._keys
        one, other = rng.sample(self._writers, 2)
        first, second, third = (self._shuffled_servers() * 2)[:3]
        for client, server in ((one, first), (other, third), (one, second)):
            self._move(client, server)
            for key in keys:
                for _ in range(rng.choice((1, 1, 2))):
                    self._put(client, key)
        self._read_on(one, third, keys)
        self._read_on(one, first, keys)

    def _write_twice(self) -> None:
        """Write the same value on two servers, perhaps with another in between, and read on the first."""
        keys, (first, second, *_) = self._some_keys(), self._shuffled_servers()
        self._move(client := self._any(self._writers), first)
        values = [self._put(client, key) for key in keys]
        for key in keys * self._rng.choice((0, 1)):
            self._put(client, key, self._new_value())
        self._move(client := self._rng.choice((client, self._any(self._writers))), second)
        for key, value in zip(keys, values, strict=True):
            self._put(client, key, value)
        self._add("printStore", second)
        self._read_on(client, first, keys)

    def _write_back(self) -> None:
        """Write a value, another one elsewhere, and the first again. The reader sees the second value last.

        Its repeated value could come from its cache, unless its server must have every write since the stabilize.
        """
        key, writer = self._any_other_key(), self._any(self._writers)
        first = self._any(self._network.servers_of(self._blind_writer) or self._network.running)
        second = self._any(self._network.running - {first})
        self._move(writer, first)
        value = self._put(writer, key, self._new_value())
        self._read_on(self._reader, first, [key])
        for server, written in ((second, self._new_value()), (first, value)):
            self._move(writer, server)
            self._put(writer, key, written)
        for server in (first, second):
            self._read_on(self._reader, server, [key])

    def _write_after_read(self) -> None:
        """Have a client overwrite, on another server, what it has written or read. It may read an old key between."""
        rng, key = self._rng, self._rng.choice(self._keys)
        author, client = self._arrive(self._writers), self._any(self._writers)
        self._move(client, server := self._any(self._network.servers_of(author)))
        for _ in range(3):
            self._put(author, key)
        self._get_keys(client, [key] * (client != author) + [_OLD_KEY] * (rng.random() < 0.6))
        self._move(client, self._other_server(client))
        self._get_keys(client, [key] * (rng.random() < 0.5))
        self._put(client, key, self._new_value())
        self._read_on(client, server, [key])

    def _take_turns(self) -> None:
        """Have two clients of one server overwrite each other's writes without reading them."""
        keys, server = self._some_keys(), self._any(self._network.running)
        one, other = self._rng.sample(self._writers, 2)
        for client in (one, other, other, one):
            self._move(client, server)
            for key in keys:
                self._put(client, key)
        self._get_keys(other, keys)

    def _use_two_servers(self) -> None:
        """Give a client a second server after a write, and take either away again."""
        client = self._arrive(self._writers)
        self._put(client, self._rng.choice(self._keys))
        self._connect(client, self._other_server(client))
        self._get_keys(client, self._keys)
        self._read_on(client, self._any(self._network.servers_of(client)), self._keys)
