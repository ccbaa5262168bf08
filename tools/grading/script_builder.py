"""The steps that all generators of random scripts share."""

from collections.abc import Iterable, Sequence
from itertools import combinations
from random import Random

from base.formats.commands import Command, CommandName
from tools.grading.judging.script_rules import ScriptRules

MAX_STABILIZES = 3
"""Per script. Each may take 5 s, and a test has 20 s."""


class ScriptBuilder:
    """Builds one script that the handout allows. A step that is impossible at the moment adds nothing."""

    def __init__(self, rng: Random, repeat_share: float) -> None:
        """*repeat_share* is the chance that a put repeats a recent value of its key."""
        self._rng = rng
        self._repeat_share = repeat_share
        self._rules = ScriptRules()
        self._network = self._rules.network
        self._script: list[Command] = []

    def _add(self, name: CommandName, *ids: int, key: bytes = b"", value: bytes = b"") -> None:
        """Append a command if the handout allows it here."""
        if name in ("createConnection", "breakConnection") and self._rng.random() < 0.5:
            ids = ids[::-1]
        command = Command(name, ids, key, value)
        if not self._rules.problem(command):
            self._rules.apply(command)
            self._script.append(command)

    def _maybe_repeat(self, key: bytes, new: bytes) -> bytes:
        """Return the new value, or sometimes one of the last three that were written to the key."""
        if self._rng.random() >= self._repeat_share:
            return new
        earlier = [command.value for command in self._script if command.value and command.key == key]
        return self._rng.choice(earlier[-3:] or [new])

    def _count(self, name: CommandName) -> int:
        return sum(command.name == name for command in self._script)

    def _any(self, nodes: Iterable[int]) -> int:
        return self._rng.choice(sorted(nodes))

    def _connect(self, client: int, server: int) -> None:
        self._add("createConnection" if client in self._network.clients else "joinClient", client, server)

    def _move(self, client: int, server: int) -> None:
        for other in sorted(self._network.servers_of(client) - {server}):
            self._add("breakConnection", client, other)
        self._connect(client, server)

    def _get_keys(self, client: int, keys: Iterable[bytes]) -> None:
        for key in keys:
            self._add("get", client, key=key)

    def _read_on(self, client: int, server: int, keys: Iterable[bytes]) -> None:
        self._move(client, server)
        self._get_keys(client, keys)

    def _read_in_turn(self, client: int, servers: Sequence[int], keys: Sequence[bytes]) -> None:
        """Have a client read the same keys on each of these servers, and again on the first."""
        for server in (*servers, servers[0]):
            self._read_on(client, server, keys)

    def _other_server(self, client: int) -> int:
        """Choose a server that the client is not connected to, if there is one."""
        return self._any(self._network.running - self._network.servers_of(client) or self._network.running)

    def _link(self, links: Sequence[tuple[int, int]]) -> None:
        """Leave exactly these links between the running servers."""
        for pair in combinations(sorted(self._network.running), 2):
            self._add("createConnection" if pair in links or pair[::-1] in links else "breakConnection", *pair)

    def _shuffled_servers(self) -> list[int]:
        return self._rng.sample(sorted(self._network.running), len(self._network.running))

    def _print_stores(self) -> None:
        for server in sorted(self._network.running):
            self._add("printStore", server)

    def _isolate(self, server: int) -> None:
        for other in sorted(self._network.running - {server}):
            self._add("breakConnection", server, other)
