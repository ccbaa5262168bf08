"""A reference model that predicts a master's output.

The oracle shares only the names of the commands with the store, and has no vector clocks. It numbers writes in script
order, and the highest number wins. For each server and key it tracks the *set* of writes that may be current. Without
gossip the set has one element, so predictions are exact. With gossip, a write may have reached any server in its
partition, and each answer narrows the set again.
"""

import re
from collections import defaultdict, deque
from collections.abc import Iterable
from typing import assert_never

from base.formats.commands import CommandName, is_command_name
from scripts.dev.topology import Topology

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
        self.topology = Topology()
        self.stores: dict[int, dict[bytes, set[int]]] = defaultdict(dict)
        self.seen: dict[tuple[int, bytes], int] = {}
        self.values: list[bytes] = [b"ERR_KEY"]  # by the number of the write
        self.answers: deque[bytes] = deque()

    def step(self, line: bytes) -> bool:
        """Execute a line and return whether it fails. Consumes its output from `answers`; raises PredictionError."""
        words = re.split(rb"[ \t]+", line.rstrip(b"\n").removesuffix(b"\r").strip(b" \t"))
        if words[0] == b"" or words[0].startswith(b"#"):
            return False
        name = words[0].decode("ascii", "replace")
        if not is_command_name(name):
            return True
        try:
            self.execute(name, line, words)
        except FaultError:
            return True
        if self.gossip:
            self.spread()
        return False

    def execute(self, name: CommandName, line: bytes, words: list[bytes]) -> None:
        """Execute a command. Raises FaultError or PredictionError."""
        match name:
            case "put":
                self.put(line, words)
            case "get":
                (client,) = numbers(words[1:-1], 1)
                self.get(client, words[-1])
            case "printStore":
                self.print_store(*numbers(words[1:], 1))
            case "stabilize":
                numbers(words[1:], 0)
                self.stabilize()
            case "joinServer" | "killServer":
                require(self.topology.apply(name, *numbers(words[1:], 1)))
            case "joinClient" | "breakConnection" | "createConnection":
                require(self.topology.apply(name, *numbers(words[1:], 2)))
            case "shapeConnection":  # the shape is assumed to be valid
                require(len(words) > 3 and self.topology.apply(name, *numbers(words[1:3], 2)))
            case "gossip":
                self.pull(*numbers(words[1:], 2))
            case _:
                assert_never(name)

    # -- what moves writes ---------------------------------------------------------------------------------

    def held(self, partition: Iterable[int], key: bytes) -> list[set[int]]:
        return [self.stores[server].get(key, {NOTHING}) for server in partition]

    def stabilize(self) -> None:
        for partition in self.topology.partitions():
            for key in {key for server in partition for key in self.stores[server]}:
                sets = self.held(partition, key)
                oldest = max(map(min, sets))
                for server in partition:
                    self.stores[server][key] = {write for write in set().union(*sets) if write >= oldest}

    def pull(self, source: int, target: int) -> None:
        require((source, target) in self.topology.channels)
        for key in self.stores[source]:
            sets = self.held((source, target), key)
            self.stores[target][key] = {write for write in set().union(*sets) if write >= max(map(min, sets))}

    def spread(self) -> None:
        """Allow for gossip having replicated any write within its partition."""
        for partition in self.topology.partitions():
            for key in {key for server in partition for key in self.stores[server]}:
                anywhere = set().union(*self.held(partition, key))
                for server in partition:
                    oldest = min(self.stores[server].get(key, {NOTHING}))
                    self.stores[server][key] = {write for write in anywhere if write >= oldest}

    # -- puts and answers ----------------------------------------------------------------------------------

    def usable(self, client: int) -> list[int]:
        servers = self.topology.usable(client)
        require(bool(servers))
        return servers

    def put(self, line: bytes, words: list[bytes]) -> None:
        require(len(words) >= 4)
        match = re.match(rb"[ \t]*put[ \t]+[0-9]+[ \t]+[^ \t]+[ \t]+(.*?)[ \t]*\r?\n?\Z", line, re.DOTALL)
        (client,) = numbers(words[1:2], 1)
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
        require(server in self.topology.running)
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


def require(condition: bool) -> None:
    """Raise FaultError unless the condition holds."""
    if not condition:
        raise FaultError


def numbers(words: list[bytes], count: int) -> list[int]:
    """Parse exactly *count* ids. Raises FaultError."""
    require(len(words) == count and all(re.fullmatch(rb"[0-9]{1,18}", word) for word in words))
    return list(map(int, words))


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
