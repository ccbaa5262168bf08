"""Small simulated stores with one typical bug each, which show what a script can detect.

Whether a bug shows also depends on choices that the handout leaves free. For example, a stale read needs a stale
server, which is rarer if writes spread at once. So each bug is tried in two opposite designs, and must show in both.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator
from enum import Enum, auto
from functools import cache
from typing import NamedTuple, assert_never

from base.formats.commands import Command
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
    SESSION_IGNORES_TIE_BREAK = auto()
    """Servers order writes by clock and server id, but a session compares only the clocks."""
    SESSION_CHECKS_SERVER_CLOCK = auto()
    """A get compares the session with the server's latest write to any key."""
    SESSION_KEEPS_FIRST_READ = auto()
    """A session remembers only its first read of a key."""
    ERR_DEP_RESETS_SESSION = auto()
    """A session takes the version of every reply, even of one that it rejects."""
    UPDATES_SENT_ONCE = auto()
    """A server sends only what is new since the last stabilize, whoever was out of reach then."""
    RELAY_CHANGES_TIE_BREAK = auto()
    """A server stores a write under the id of its sender, not of the server that accepted it."""


def detector(case: Case) -> Callable[[Bug], bool]:
    """Return a function that checks whether a store with some bug violates the case's guarantees in both designs."""
    correct = {is_eager: _Store(None, is_eager).run(case) for is_eager in (True, False)}

    @cache  # many bugs cause the same output
    def is_wrong(output: bytes) -> bool:
        return output not in correct.values() and bool(check_output(case, ParsedOutput(case, output)).violations)

    return lambda bug: all(is_wrong(_Store(bug, is_eager).run(case)) for is_eager in correct)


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
        self._sent: set[tuple[int, bytes]] = set()  # servers and values that a stabilize has covered
        self._written: dict[tuple[int, bytes], _Version] = {}  # by client and key
        self._read: dict[tuple[int, bytes], _Version] = {}

    def run(self, case: Case) -> bytes:
        """Execute a script that the handout allows, and return the output."""
        answers = (answer for command in case.commands.values() for answer in self._execute(command))
        return b"".join(b"%s:%s\n" % answer for answer in answers)

    def _execute(self, command: Command) -> Iterator[tuple[bytes, bytes]]:
        self._rules.apply(command)
        match command.standard_name:
            case "put":
                self._put(command.ids[0], command.key, command.value)
            case "get":
                yield command.key, self._get(command.ids[0], command.key)
            case "printStore":
                yield from ((key, version.value) for key, version in sorted(self._store(command.ids[0]).items()))
            case "killServer":
                self._killed.add(command.ids[0])
            case "stabilize":
                self._stabilize()
            case "joinServer" | "joinClient" | "breakConnection" | "createConnection":
                pass
            case _:
                assert_never(command.standard_name)

    def _store(self, server: int) -> dict[bytes, _Version]:
        return self._stores[0 if self._bug is Bug.ONE_DICT else server]

    def _server_of(self, client: int) -> int:
        return (max if self._is_eager else min)(self._network.servers_of(client))

    def _neighbours(self, server: int) -> set[int]:
        linked = self._network.servers_of(server)
        if self._bug is Bug.RESTART_WITHOUT_LINKS:
            return set() if server in self._killed else linked - self._killed
        return self._network.running if self._bug is Bug.LINKS_IGNORED else linked

    def _tie_break(self, server: int) -> int:
        return server if self._is_eager else -server

    def _stabilize(self) -> None:
        servers = self._network.running
        for _ in range(1 if self._bug is Bug.ONE_HOP else len(servers)):
            before = {server: dict(self._store(server)) for server in servers}
            for server, store in before.items():
                self._push(server, store)
        if self._bug is Bug.UPDATES_SENT_ONCE:
            self._sent |= {(server, version.value) for server in servers for version in self._store(server).values()}

    def _put(self, client: int, key: bytes, value: bytes) -> None:
        server = self._server_of(client)
        known = [self._store(server).get(key, _MISSING)]
        if self._bug is not Bug.CLOCK_IGNORES_SESSION:
            known += [self._written.get((client, key), _MISSING), self._read.get((client, key), _MISSING)]
        version = _Version(max(known).time + 1, self._tie_break(server), value)
        self._store(server)[key] = self._written[client, key] = version
        if self._is_eager:
            self._push(server, {key: version})

    def _get(self, client: int, key: bytes) -> bytes:
        store = self._store(self._server_of(client))
        version = store.get(key, _MISSING)
        for session, bug in ((self._written, Bug.NO_READ_YOUR_WRITES), (self._read, Bug.NO_MONOTONIC_READS)):
            needed = session.get((client, key), _MISSING)
            if self._bug not in (bug, Bug.NO_SESSIONS) and self._is_behind(store, version, needed):
                if self._bug is Bug.ERR_DEP_RESETS_SESSION:
                    self._written[client, key] = self._read[client, key] = version
                return ERR_DEP
        last_read = self._read.get((client, key), _MISSING)
        if self._bug is not Bug.SESSION_KEEPS_FIRST_READ or last_read == _MISSING:
            self._read[client, key] = max(version, last_read)
        return version.value

    def _is_behind(self, store: dict[bytes, _Version], version: _Version, needed: _Version) -> bool:
        if self._bug is Bug.SESSION_IGNORES_TIE_BREAK:
            return version.time < needed.time
        if self._bug is Bug.SESSION_CHECKS_SERVER_CLOCK:
            return max(store.values(), default=_MISSING) < needed
        return version < needed

    def _push(self, server: int, updates: dict[bytes, _Version]) -> None:
        for neighbour in self._neighbours(server):
            store = self._store(neighbour)
            for key, new in updates.items():
                if (server, new.value) in self._sent:
                    continue
                if self._bug is Bug.RELAY_CHANGES_TIE_BREAK:
                    new = new._replace(tie_break=self._tie_break(server))
                old = store.get(key, _MISSING)
                if new.time > old.time or (new > old and self._bug is not Bug.NO_TIE_BREAK):
                    store[key] = new
