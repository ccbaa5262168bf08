"""Small simulated stores with one typical bug each, which show what a script can detect.

Whether a bug shows also depends on choices that the handout leaves free. For example, a stale read needs a stale
server, which is rarer if writes spread at once. So each bug is tried in two opposite designs, and must show in both.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from enum import Enum, auto
from typing import NamedTuple, assert_never

from formats.commands import Command
from tools.grading.judging.case import Case
from tools.grading.judging.guarantees import ERR_DEP, ERR_KEY
from tools.grading.judging.output import ParsedOutput
from tools.grading.judging.readings import check_output
from tools.grading.judging.script_rules import ScriptRules


class Bug(Enum):
    """A mistake about the subject of the assignment, as opposed to a slip in parsing."""

    ONE_DICT = auto()
    LINKS_IGNORED = auto()
    ONE_HOP = auto()
    RESTART_WITHOUT_LINKS = auto()
    NO_TIE_BREAK = auto()
    NO_SESSIONS = auto()
    NO_READ_YOUR_WRITES = auto()
    NO_MONOTONIC_READS = auto()
    CLOCK_IGNORES_SESSION = auto()


def detects(case: Case, bug: Bug) -> bool:
    """Check whether a store with this bug violates the case's guarantees in both designs."""
    for is_eager in (True, False):
        output = _Store(bug, is_eager).run(case)
        if output == _Store(None, is_eager).run(case) or not check_output(case, ParsedOutput(case, output)).violations:
            return False
    return True


class _Version(NamedTuple):
    time: int
    tie_break: int
    value: bytes


_MISSING = _Version(0, 0, ERR_KEY)


class _Store:
    """Lamport clocks and per-key sessions. An eager store also pushes each put to the server's neighbours."""

    def __init__(self, bug: Bug | None, is_eager: bool) -> None:
        self._bug = bug
        self._is_eager = is_eager
        self._rules = ScriptRules()
        self._network = self._rules.network
        self._stores: defaultdict[int, dict[bytes, _Version]] = defaultdict(dict)
        self._killed: set[int] = set()
        self._written: dict[tuple[int, bytes], _Version] = {}  # by client and key
        self._read: dict[tuple[int, bytes], _Version] = {}

    def run(self, case: Case) -> bytes:
        """Execute a script that the handout allows, and return the output."""
        answers = (answer for command in case.commands.values() for answer in self._execute(command))
        return b"".join(b"%s:%s\n" % answer for answer in answers)

    def _execute(self, command: Command) -> Iterator[tuple[bytes, bytes]]:
        self._rules.apply(command)
        match command.known_name:
            case "put":
                self._put(command.ids[0], command.key, command.value)
            case "get":
                yield command.key, self._get(command.ids[0], command.key)
            case "printStore":
                yield from ((key, version.value) for key, version in sorted(self._store(command.ids[0]).items()))
            case "killServer":
                self._killed.add(command.ids[0])
            case "stabilize":
                for _ in range(1 if self._bug is Bug.ONE_HOP else len(self._network.running)):
                    before = {server: dict(self._store(server)) for server in self._network.running}
                    for server, store in before.items():
                        self._push(server, store)
            case "joinServer" | "joinClient" | "breakConnection" | "createConnection" | "shapeConnection":
                pass
            case _:
                assert_never(command.known_name)

    def _store(self, server: int) -> dict[bytes, _Version]:
        return self._stores[0 if self._bug is Bug.ONE_DICT else server]

    def _server_of(self, client: int) -> int:
        return (max if self._is_eager else min)(self._network.servers_of(client))

    def _neighbours(self, server: int) -> set[int]:
        linked = self._network.servers_of(server)
        if self._bug is Bug.RESTART_WITHOUT_LINKS:
            return set() if server in self._killed else linked - self._killed
        return self._network.running if self._bug is Bug.LINKS_IGNORED else linked

    def _put(self, client: int, key: bytes, value: bytes) -> None:
        server = self._server_of(client)
        known = [self._store(server).get(key, _MISSING)]
        if self._bug is not Bug.CLOCK_IGNORES_SESSION:
            known += [self._written.get((client, key), _MISSING), self._read.get((client, key), _MISSING)]
        version = _Version(max(known).time + 1, server if self._is_eager else -server, value)
        self._store(server)[key] = self._written[client, key] = version
        if self._is_eager:
            self._push(server, {key: version})

    def _get(self, client: int, key: bytes) -> bytes:
        version = self._store(self._server_of(client)).get(key, _MISSING)
        for session, bug in ((self._written, Bug.NO_READ_YOUR_WRITES), (self._read, Bug.NO_MONOTONIC_READS)):
            if self._bug not in (bug, Bug.NO_SESSIONS) and version < session.get((client, key), _MISSING):
                return ERR_DEP
        self._read[client, key] = max(version, self._read.get((client, key), _MISSING))
        return version.value

    def _push(self, server: int, updates: dict[bytes, _Version]) -> None:
        for neighbour in self._neighbours(server):
            store = self._store(neighbour)
            for key, new in updates.items():
                old = store.get(key, _MISSING)
                if new.time > old.time or (new > old and self._bug is not Bug.NO_TIE_BREAK):
                    store[key] = new
