"""The random scripts of `daadkvs test`.

This is swarm testing: each script has its own random subset of actions, because a bug that one action exposes is often
masked by another. A stabilize, for example, repairs the stale server that a session guarantee needs.
"""

from collections.abc import Callable, Iterator
from itertools import combinations, count, pairwise
from random import Random
from string import ascii_letters, digits

from base.formats.commands import Command
from tools.grading.bug_search.portable import Commands, make_portable
from tools.grading.dense_scripts import dense_scripts
from tools.grading.judging.script_rules import CLIENT_IDS, MAX_KEY_LENGTH, MAX_VALUE_LENGTH, SERVER_IDS
from tools.grading.script_builder import MAX_STABILIZES, ScriptBuilder

_MAX_LINES = 50
"""A script starts no further action once it is this long."""

_MAX_STABILIZES = MAX_STABILIZES - 1
"""The final check adds one more."""

_MAX_KILLS = 3
"""Starting a server is slow in many programs."""

_KEY_SETS = (
    *[(b"x",)] * 4,
    *[(b"x", b"y")] * 2,
    (b"x", b"y", b"z"),
    (b"key", b"Key", b"key1"),
    (b"7", b"07", b"k" * MAX_KEY_LENGTH),
)


def random_scripts(seed: int | str) -> Iterator[Commands]:
    """Yield an endless sequence of scripts that the handout allows. Two short ones are followed by a dense one."""
    rng = Random(seed)
    for dense in dense_scripts(seed):
        for _ in range(2):
            yield make_portable(_ScriptWriter(rng).write())
        yield dense


class _ScriptWriter(ScriptBuilder):
    """Writes one short script."""

    def __init__(self, rng: Random) -> None:
        super().__init__(rng, repeat_share=rng.choice((0, 0, 0.2, 0.5)))
        self._servers = rng.sample(SERVER_IDS, rng.choice((2, 2, 2, 3, 3, 4, 5, 5)))
        self._clients = rng.sample(CLIENT_IDS, rng.choice((1, 2, 2, 2, 3, 3, 5)))
        self._keys = list(rng.choice(_KEY_SETS))
        self._value_form = rng.choice((b"v%d", b"v%d", b"v%d", b"Val%dx", b"0%d"))
        self._has_long_values = rng.random() < 0.1
        self._numbers = count(1)

    def write(self) -> list[Command]:
        rng = self._rng
        for server in self._servers[: -1 if rng.random() < 0.2 else None]:
            self._add("joinServer", server)
        openings = [self._get, self._split, self._form_chain if len(self._servers) > 2 else self._restart]
        openings += [self._swap_writers, self._read_and_move, self._restart]
        rng.choices(openings, (1.5, 3, 4, 1.5, 0.7, 1))[0]()
        weights = self._choose_actions()
        for action in rng.choices([*weights], [*weights.values()], k=rng.randint(2, 20)):
            if len(self._script) < _MAX_LINES:
                action()
        self._check_convergence()
        return self._script

    def _choose_actions(self) -> dict[Callable[[], object], float]:
        """Return this script's actions with their weights."""
        optional = (  # the action, the share of scripts that have it, and its usual weight
            (self._stabilize, 0.7, 2.0),
            (self._print_store, 0.3, 1.0),
            (self._break_link, 0.4, 1.5),
            (self._restore_link, 0.4, 1.5),
            (self._split, 0.3, 1.0),
            (self._move_client, 0.5, 3.0),
            (self._connect_client, 0.3, 1.5),
            (self._disconnect_client, 0.3, 1.5),
            (self._kill, 0.25, 1.0),
            (self._start_server, 0.4, 1.0),
            (self._join_briefly, 0.15, 1.5),
            (self._restart, 0.3, 2.0),
            (self._lose_new_connection, 0.2, 1.5),
            (self._read_and_move, 0.2, 1.5),
            (self._write_and_move, 0.15, 1.5),
            (self._swap_writers, 0.05, 1.0),
            (self._read_everywhere, 0.15, 1.5),
            (self._take_over_key, 0.25, 1.5),
            (self._overwrite, 0.2, 1.5),
            (self._put_new_keys, 0.05, 1.0),
        )
        weights: dict[Callable[[], object], float] = {self._put: 3.0, self._get: 4.0}
        weights |= {action: weight for action, share, weight in optional if self._rng.random() < share}
        return {action: weight * self._rng.uniform(0.5, 1.5) for action, weight in weights.items()}

    # -- clients -------------------------------------------------------------------------------------------

    def _client(self) -> int:
        """Choose a client, and connect it to a server if it has none."""
        client = self._any(self._clients)
        if not self._network.servers_of(client):
            self._connect(client, self._any(self._network.running))
        return client

    def _other_client(self, client: int) -> int:
        return self._any(set(self._clients) - {client} or set(CLIENT_IDS) - {client})

    def _move_elsewhere(self, client: int) -> None:
        """Move a client to another server, sometimes after a stabilize that can't reach that server."""
        server = self._other_server(client)
        if self._rng.random() < 0.25:
            self._isolate(server)
            self._stabilize()
        self._move(client, server)

    def _move_client(self) -> None:
        client = self._client()
        self._move_elsewhere(client)
        if self._rng.random() < 0.5:
            self._add("get", client, key=self._rng.choice(self._keys))

    def _connect_client(self) -> None:
        self._connect(self._client(), self._any(self._network.running))

    def _disconnect_client(self) -> None:
        client = self._client()
        self._add("breakConnection", client, self._any(self._network.servers_of(client)))

    def _lose_new_connection(self) -> None:
        """Give a client another server, take that one away again, and use the client."""
        client, server = self._client(), self._any(self._network.running)
        if server not in self._network.servers_of(client):
            self._connect(client, server)
            self._add("breakConnection", client, server)
            self._put(client)

    def _read_and_move(self) -> None:
        """Have a client read another's writes, and then use their key on a server that may not have the last."""
        writer, key = self._client(), self._rng.choice(self._keys)
        reader = self._other_client(writer)
        self._move(reader, self._any(self._network.servers_of(writer)))
        self._put(writer, key)
        if self._rng.random() < 0.5:  # The other server keeps the first write that the client reads.
            self._stabilize()
            self._add("get", reader, key=key)
            self._isolate(server := self._other_server(reader))
            self._put(writer, key)
            self._add("get", reader, key=key)
            self._move(reader, server)
        else:
            self._put(writer, key)
            self._add("get", reader, key=key)
            self._move_elsewhere(reader)
        for written in self._rng.choice(((), (), (key,), (key,), (b"other",) * 3)):
            self._put(reader, written)
        self._add("get", reader, key=key)

    def _swap_writers(self) -> None:
        """Have two clients write a key on servers that are cut off from each other, and then read it on the other.

        The writes have equal clocks if nothing came before them, so only the tie-breaker orders them.
        """
        if len(self._network.running) < 2:
            return
        clients = self._clients[0], self._other_client(self._clients[0])
        servers, key = self._shuffled_servers()[:2], self._rng.choice(self._keys)
        self._isolate(servers[0])
        for client, server in zip(clients, servers, strict=True):
            self._move(client, server)
            self._put(client, key)
        for client, server in zip(clients, reversed(servers), strict=True):
            self._read_on(client, server, [key])

    def _read_everywhere(self) -> None:
        """Replicate a write, and have a client read it on up to three servers, and again on the first."""
        client, key = self._client(), self._rng.choice(self._keys)
        self._put(client, key)
        self._stabilize()
        self._read_in_turn(client, self._shuffled_servers()[:3], [key])

    def _write_and_move(self) -> None:
        """Have a client overwrite its own writes on another server, after reading a key that it wrote before them."""
        client, key = self._client(), self._rng.choice(self._keys)
        self._put(client, b"old")
        for _ in range(3):
            self._put(client, key)
        self._add("get", client, key=b"old")
        self._move_elsewhere(client)
        self._put(client, key)

    # -- reads and writes ----------------------------------------------------------------------------------

    def _get(self) -> None:
        self._add("get", self._client(), key=self._rng.choice(self._keys))

    def _put(self, client: int | None = None, key: bytes = b"") -> None:
        value = self._value_form % next(self._numbers)
        if self._has_long_values and self._rng.random() < 0.5:
            length = self._rng.choice((300, 1_500, MAX_VALUE_LENGTH))
            value += b"x" + "".join(self._rng.choices(ascii_letters + digits, k=length - len(value) - 1)).encode()
        client = self._client() if client is None else client
        key = key or self._rng.choice(self._keys)
        self._add("put", client, key=key, value=self._maybe_repeat(key, value))

    def _take_over_key(self) -> None:
        """Replicate one client's writes, and have another client overwrite them without reading them first."""
        first, key = self._client(), self._rng.choice(self._keys)
        second = self._any(set(CLIENT_IDS) - {first})
        self._move(second, self._other_server(first))
        for _ in range(3):
            self._put(first, key)
        self._stabilize()
        self._put(second, key)
        self._add("get", second, key=key)

    def _overwrite(self) -> None:
        """Write one key often enough to give a counter a second digit."""
        client, key = self._client(), self._rng.choice(self._keys)
        for _ in range(self._rng.randint(6, 12)):
            self._put(client, key)

    def _put_new_keys(self) -> None:
        for _ in range(self._rng.randint(10, 35)):
            self._keys.append(b"k%d" % len(self._keys))
            self._put(key=self._keys[-1])

    def _print_store(self) -> None:
        self._add("printStore", self._any(self._network.running))

    def _stabilize(self) -> None:
        if self._count("stabilize") < _MAX_STABILIZES:
            self._add("stabilize")
            if self._rng.random() < 0.5:
                self._print_store()

    def _check_convergence(self) -> None:
        """Stabilize and read all stores, perhaps after restoring all links."""
        if self._rng.random() < 0.3:
            self._link([*combinations(sorted(self._network.running), 2)])
        self._client()  # for the markers between the stores
        self._add("stabilize")
        for client in self._clients[:2]:
            self._add("get", client, key=self._keys[0])
        self._print_stores()

    # -- faults --------------------------------------------------------------------------------------------

    def _break_link(self) -> None:
        self._add("breakConnection", *self._rng.sample(self._servers, 2))

    def _restore_link(self) -> None:
        self._add("createConnection", *self._rng.sample(self._servers, 2))

    def _split(self) -> None:
        side = self._rng.sample(self._servers, self._rng.randint(1, len(self._servers) // 2))
        for first, second in combinations(self._servers, 2):
            if (first in side) != (second in side):
                self._add("breakConnection", first, second)

    def _form_chain(self) -> None:
        """Leave only a chain of links, in the order of the ids, the joins or neither, and write at each end."""
        servers = [server for server in self._servers if server in self._network.running]
        chain = self._rng.choice((servers, sorted(servers), self._shuffled_servers()))
        self._link([*pairwise(chain)])
        for client, end in zip(self._clients, self._rng.sample((chain[0], chain[-1]), 2), strict=False):
            self._connect(client, end)
            self._put(client)

    def _kill(self) -> None:
        if len(self._network.running) > 1 and self._count("killServer") < _MAX_KILLS:
            self._add("killServer", self._any(self._network.running))

    def _start_server(self) -> None:
        if stopped := set(self._servers) - self._network.running:
            self._add("joinServer", self._any(stopped))

    def _join_briefly(self) -> None:
        """Start a server and kill it again, which must leave every partition as it was."""
        if (unused := set(SERVER_IDS) - self._network.running) and self._count("killServer") < _MAX_KILLS:
            self._split()
            server = self._any(unused)
            self._add("joinServer", server)
            self._add("killServer", server)
            self._put()

    def _restart(self) -> None:
        """Restart a client's server, and have another client write there before the server can have caught up.

        If the server counts from 0 again, the new write may get the version of a replicated write, or of a lost one.
        """
        if self._count("killServer") == _MAX_KILLS:
            return
        writer, key = self._client(), self._rng.choice(self._keys)
        server = self._any(self._network.servers_of(writer))
        self._put(writer, key)
        if is_replicated := self._rng.random() < 0.7:
            self._stabilize()
        self._add("killServer", server)
        self._add("joinServer", server)
        client = self._any(set(self._clients) - {writer} or self._clients)
        self._move(client, server)
        if is_replicated and self._rng.random() < 0.7:
            self._isolate(server)
        self._put(client, key if is_replicated else self._rng.choice((key, b"other")))
        self._read_in_turn(client if is_replicated else writer, (server, self._other_server(client)), [key])
        if self._rng.random() < 0.5 and self._count("stabilize") < _MAX_STABILIZES:
            self._check_convergence()
