"""A reference model that predicts a master's output.

The oracle imports nothing from the store and has no vector clocks. It numbers writes in script order, and the highest
number wins. For each server and key it tracks the *set* of writes that may be current. Without gossip the set has one
element, so predictions are exact. With gossip, a write may have reached any server in its partition, and each answer
narrows the set again.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Callable, Iterable

NOTHING = 0
"""The write number of a missing value."""

FENCE = b"~fence"
"""The prefix of keys that are never written. A get of one marks the end of a printStore's output."""


class PredictionError(AssertionError):
    """The master printed what the contract does not allow."""


class FaultError(Exception):
    """The command is an error."""


class Oracle:
    """The possible states of the cluster after each command."""

    def __init__(self, gossip: bool) -> None:
        self.gossip = gossip
        self.running: set[int] = set()
        self.stores: dict[int, dict[bytes, set[int]]] = {}  # of all servers that ever ran
        self.links: set[frozenset[int]] = set()
        self.clients: dict[int, list[int]] = {}
        self.seen: dict[tuple[int, bytes], int] = {}
        self.values: list[bytes] = [b"ERR_KEY"]  # by the number of the write
        self.answers: deque[bytes] = deque()

    def step(self, line: bytes) -> bool:
        """Execute a line and return whether it fails. Consumes its output from `answers`; raises PredictionError."""
        words = re.split(rb"[ \t]+", line.rstrip(b"\n").removesuffix(b"\r").strip(b" \t"))
        if words[0] == b"" or words[0].startswith(b"#"):
            return False
        commands: dict[bytes, tuple[Callable[..., None], int]] = {
            b"joinServer": (self.join_server, 1),
            b"killServer": (self.kill_server, 1),
            b"joinClient": (self.join_client, 2),
            b"breakConnection": (self.break_connection, 2),
            b"createConnection": (self.create_connection, 2),
            b"stabilize": (self.stabilize, 0),
            b"printStore": (self.print_store, 1),
            b"get": (self.get, 2),
        }
        try:
            if words[0] == b"put":
                self.put(line, words)
            else:
                command, count = commands.get(words[0], (None, 0))
                if command is None or len(words) != count + 1:
                    raise FaultError
                if words[0] == b"get":
                    command(number(words[1]), words[2])
                else:
                    command(*map(number, words[1:]))
        except FaultError:
            return True
        if self.gossip:
            self.spread()
        return False

    # -- topology ------------------------------------------------------------------------------------------

    def join_server(self, server: int) -> None:
        if server in self.clients or server in self.running:
            raise FaultError
        self.links |= {frozenset((server, other)) for other in self.running}
        self.running.add(server)
        self.stores.setdefault(server, {})

    def kill_server(self, server: int) -> None:
        self.check_running(server)
        self.running.discard(server)
        self.links = {link for link in self.links if server not in link}

    def join_client(self, client: int, server: int) -> None:
        if client in self.stores:
            raise FaultError
        self.check_running(server)
        connections = self.clients.setdefault(client, [])
        if server not in connections:
            connections.append(server)

    def break_connection(self, first: int, second: int) -> None:
        self.check_ends(first, second)
        self.links.discard(frozenset((first, second)))
        for client, server in ((first, second), (second, first)):
            if server in self.clients.get(client, ()):
                self.clients[client].remove(server)

    def create_connection(self, first: int, second: int) -> None:
        self.check_ends(first, second)
        for end in (first, second):
            if end not in self.clients:
                self.check_running(end)
        for client, server in ((first, second), (second, first)):
            if client in self.clients:
                if server not in self.clients[client]:
                    self.clients[client].append(server)
                return
        self.links.add(frozenset((first, second)))

    def check_running(self, server: int) -> None:
        if server not in self.running:
            raise FaultError

    def check_ends(self, first: int, second: int) -> None:
        known = self.stores.keys() | self.clients.keys()
        if not known >= {first, second} or first == second or self.clients.keys() >= {first, second}:
            raise FaultError

    # -- what moves writes ---------------------------------------------------------------------------------

    def components(self) -> list[set[int]]:
        """Return the sets of servers that can reach each other."""
        left, found = set(self.running), []
        while left:
            partition, frontier = set(), [left.pop()]
            while frontier:
                server = frontier.pop()
                partition.add(server)
                near = {other for other in left if frozenset((server, other)) in self.links}
                left -= near
                frontier += near
            found.append(partition)
        return found

    def held(self, partition: Iterable[int], key: bytes) -> list[set[int]]:
        return [self.stores[server].get(key, {NOTHING}) for server in partition]

    def stabilize(self) -> None:
        for partition in self.components():
            for key in {key for server in partition for key in self.stores[server]}:
                sets = self.held(partition, key)
                oldest = max(map(min, sets))
                for server in partition:
                    self.stores[server][key] = {write for write in set().union(*sets) if write >= oldest}

    def spread(self) -> None:
        """Allow for gossip having replicated any write within its partition."""
        for partition in self.components():
            for key in {key for server in partition for key in self.stores[server]}:
                anywhere = set().union(*self.held(partition, key))
                for server in partition:
                    oldest = min(self.stores[server].get(key, {NOTHING}))
                    self.stores[server][key] = {write for write in anywhere if write >= oldest}

    # -- puts and answers ----------------------------------------------------------------------------------

    def usable(self, client: int) -> list[int]:
        servers = [server for server in self.clients.get(client, ()) if server in self.running]
        if not servers:
            raise FaultError
        return servers

    def put(self, line: bytes, words: list[bytes]) -> None:
        if len(words) < 4:
            raise FaultError
        match = re.match(rb"[ \t]*put[ \t]+[0-9]+[ \t]+[^ \t]+[ \t]+(.*?)[ \t]*\r?\n?\Z", line, re.DOTALL)
        client = number(words[1])
        assert match is not None
        server = self.usable(client)[0]
        self.values.append(match[1])
        self.stores[server][words[2]] = {len(self.values) - 1}
        self.seen[client, words[2]] = len(self.values) - 1

    def get(self, client: int, key: bytes) -> None:
        servers = self.usable(client)
        seen = self.seen.get((client, key), NOTHING)
        answer = self.next_answer(key)
        candidates: list[tuple[int, int]] = []  # (server, write): who may have answered, and with what
        for server in servers:
            possible = self.stores[server].get(key, {NOTHING})
            candidates += [(server, write) for write in possible if write >= seen]
            if min(possible) >= seen:
                break
        else:
            if answer == b"ERR_DEP":
                return
        matching = [(server, write) for server, write in candidates if self.values[write] == answer]
        if not matching:
            allowed = {self.values[write] for _, write in candidates}
            raise PredictionError(
                f"get {client} {key!r}: {answer!r}; allowed: {allowed}, having seen {self.values[seen]!r}"
            )
        if len(matching) == 1:
            server, write = matching[0]
            self.stores[server][key] = {write}
        self.seen[client, key] = matching[0][1]

    def next_answer(self, key: bytes) -> bytes:
        answer = self.answers.popleft() if self.answers else b"(nothing)"
        if not answer.startswith(key + b":"):
            raise PredictionError(f"{answer!r} instead of a value of {key!r}")
        return answer[len(key) + 1 :]

    def print_store(self, server: int) -> None:
        self.check_running(server)
        store = self.stores[server]
        for key in sorted(store):
            writes = {self.values[write]: write for write in store[key]}
            following = self.answers[0] if self.answers else FENCE
            value = following.removeprefix(key + b":") if following.startswith(key + b":") else b"ERR_KEY"
            if value not in writes and NOTHING in store[key]:
                value = b"ERR_KEY"  # the line belongs to another key
            if value not in writes:
                raise PredictionError(f"printStore {server}: {following!r}, but {key!r} has one of {writes}")
            store[key] = {writes[value]}
            if writes[value] != NOTHING:
                self.answers.popleft()

    def check_end(self) -> None:
        """Check that nothing else was printed. Raises PredictionError."""
        if self.answers:
            raise PredictionError(f"unexpected output: {self.answers}")


def number(word: bytes) -> int:
    """Parse an id. Raises FaultError."""
    if not re.fullmatch(rb"[0-9]{1,18}", word):
        raise FaultError
    return int(word)


def check(script: list[bytes], stdout: bytes, stderr: str, status: int, gossip: bool) -> Oracle:
    """Compare what a master printed for a script with what it may print. Raises PredictionError."""
    oracle = Oracle(gossip)
    *answers, rest = stdout.split(b"\n")
    oracle.answers.extend(answers)
    wrong = []
    for index, line in enumerate(script, 1):
        try:
            if oracle.step(line):
                wrong.append(index)
        except PredictionError as mismatch:
            raise PredictionError(f"line {index}: {mismatch}") from None
    oracle.check_end()
    if rest:
        raise PredictionError(f"the last line has no newline: {rest!r}")
    errors = stderr.splitlines()
    if len(errors) != len(wrong):
        reported = {match[0] for match in (re.match(r"error: line \d+", error) for error in errors) if match}
        differing = reported ^ {f"error: line {index}" for index in wrong}
        raise PredictionError(
            f"{len(errors)} errors instead of {len(wrong)}; they differ in {sorted(differing)}: {stderr}"
        )
    for error, index in zip(errors, wrong, strict=True):
        if not error.startswith(f"error: line {index}: "):
            raise PredictionError(f"{error!r} instead of an error in line {index}: {script[index - 1]!r}")
    if status != bool(wrong):
        raise PredictionError(f"exit status {status}")
    return oracle
