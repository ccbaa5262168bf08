"""Why a get is ERR_DEP, in sentences.

May live here: the sentences, which reports use as well; what each session has put and read, and where; finding the
reasons of an ERR_DEP; what the prompt's `why` remembers and says. May not: when a get is ERR_DEP
(model.py); calls; what is written where.

A report takes its facts from the traces of all processes (tools/report/explanations.py). A running master knows only what
it has seen itself, and what the servers say when it asks them right after the answer. If gossip has moved a write in
between, the sentences say so. No other command must move one, so a get that may be ERR_DEP (`is_sure`) runs alone.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, NamedTuple, Protocol

import router
from formats.messages import Command, Outcome, Stored, Value
from formats.text import capital, listed, shown

if TYPE_CHECKING:
    from control.membership import Overview

# -- the sentences ---------------------------------------------------------------------------------------

NOBODY_COULD = "At that moment, no running server could have answered."

PARTITIONED = "No path of links led from there to the servers that were asked: they were in different partitions."


class Seen(NamedTuple):
    """What a session had seen of a key: the value, whether it had put it itself, and where in the script."""

    value: str
    put: bool
    where: str


class Had(NamedTuple):
    """What a server had that was asked: the value, None for none; who had put it, and where; "" where nobody knows."""

    value: str | None
    author: str = ""
    where: str = ""
    age: str = ""
    """Compared with what the session had seen: "older", "same" or "later"; empty where it had seen nothing."""


def bound_by(client: str, key: str, what: Seen) -> str:
    """Which guarantee binds the session."""
    how, guarantee = ("put", "Read Your Writes") if what.put else ("read", "Monotonic Reads")
    return (
        f"{capital(client)} had itself {how} {key} = {what.value}{place(what.where)}. "
        f"It must not read anything older from now on ({guarantee})."
    )


def unbound(client: str, key: str) -> str:
    """No guarantee binds the session."""
    return f"{capital(client)} had neither read nor written {key} before, so any value, or none, is right."


def had(server: str, what: Had, bound: bool) -> str:
    """What a server that was asked had, and what follows; *bound*: whether the session had seen something."""
    server = capital(server)
    if what.value is None:
        answer = f"{server} had no value for it"
        return f"{answer}, which counts as older than any." if bound else f"{answer}: ERR_KEY."
    by = f", put by {what.author}{place(what.where)}" if what.author else ""
    endings = {
        "older": ". This value is older, so the server must not answer.",
        "same": ". This is the value that the session had seen.",
        "later": ". This value is later, so the server may answer.",
    }
    return f"{server} had {what.value}{by}{endings.get(what.age, '.')}"


def somebody_could(servers: Iterable[str]) -> str:
    """The sentence that says which servers could have answered."""
    return f"At that moment, {listed(servers)} could have answered."


def not_moved(servers: Iterable[str]) -> str:
    """The sentence for a write that links could have moved, but that nothing had moved yet."""
    return (
        f"Links led from {listed(servers)} to the servers that were asked, "
        "but neither stabilize nor gossip had moved the write over them yet."
    )


def had_but(server: str, end: str, where: str = "") -> str:
    """A server had what was asked for, and can't answer: *end* says what became of it, in the line *where*."""
    line = f" ({line_of(where)})" if where else ""
    return f"{capital(server)} had it, but {end}{line}."


def nobody_has(key: str) -> str:
    """The sentence for a value that no server has any more."""
    return f"No server has it any more, so this session gets ERR_DEP until {key} is written again."


def had_since(server: str, value: str) -> str:
    """A server was behind when it was asked, and isn't any more."""
    return f"{capital(server)} was behind when it was asked; gossip has brought it {value} since then."


def are_silent(servers: list[str]) -> str:
    """The sentence for servers that run and don't answer, so that they may or may not have had it."""
    are, they, have = ("is", "it", "has") if len(servers) == 1 else ("are", "they", "have")
    return f"{capital(listed(servers))} {are} silent, so what {they} {have} is unknown."


def place(where: str) -> str:
    """Return the place of a command in its script, as a part of a sentence."""
    return f" in {line_of(where)}" if where else ""


def line_of(where: str) -> str:
    """Return "line 12" for the place of a command, which is "line 12" or "file: line 12"."""
    return where.rpartition(": ")[2]


# -- the facts, while a run goes on ----------------------------------------------------------------------

PUTS = 100_000
"""Of how many puts it is remembered who made them: the last ones."""


class ClusterView(Protocol):
    """What is asked of a cluster (`control.cluster.SimulatedCluster`)."""

    def overview(self) -> Overview:
        """What there is, as far as the master knows."""

    def connections(self, client: int) -> tuple[int, ...]:
        """A client's servers, in order; none where there is no such client."""

    def standing(self, key: bytes) -> Mapping[int, tuple[bytes, int] | None] | None:
        """What running servers have under a key: value and timestamp, None for nothing; of those that answer."""


class _Seen(NamedTuple):
    """The largest version that a session has seen of a key, whether it has put it itself, and in which line."""

    timestamp: int
    put: bool
    value: str
    where: str
    server: int
    """The server that last showed the session this version, or a later one."""
    life: int
    """In which of that server's lives it did so."""


class SessionTracker:
    """Remembers what each session has put and read. It must be told of all outcomes, in the order of their effects."""

    def __init__(self, cluster: Callable[[], ClusterView]) -> None:
        self._cluster = cluster
        self._sessions: dict[int, dict[bytes, _Seen]] = {}
        self._lives: dict[int, int] = {}
        self._ends: dict[int, tuple[str, str]] = {}
        """How a server's last life has ended, and where in the script."""
        self._known: dict[bytes, dict[int, int]] = {}
        """The largest timestamp that a server is known to have had, by key."""
        self._authors: dict[int, tuple[int, str]] = {}
        """The client that made a put, and the line of that put, by the put's timestamp."""
        self._order: deque[int] = deque()

    # -- what happens --------------------------------------------------------------------------------------

    def done(self, command: Command, outcome: Outcome, where: str) -> None:
        """A command was carried out, in the line *where* of the script."""
        if command.name == "joinServer":
            self._lives[command.ids[0]] = self._lives.get(command.ids[0], 0) + 1
        elif command.name == "killServer":
            self._ends[command.ids[0]] = ("had been killed", where)
        elif isinstance(outcome, Stored):
            self._remember_author(outcome.timestamp, command.ids[0], where)
            self._saw(command, outcome.server, outcome.timestamp, command.value, True, where)
        elif isinstance(outcome, Value):
            self._saw(command, outcome.server, outcome.timestamp, outcome.value, False, where)

    def uncertain(self, command: Command, timestamp: int, where: str) -> None:
        """A put may have been carried out."""
        self._remember_author(timestamp, command.ids[0], where)

    def died(self, ident: int) -> None:
        """A server or a client has died by itself. A client's session is gone with it."""
        self._sessions.pop(ident, None)
        self._ends[ident] = ("had died", "")

    def _remember_author(self, timestamp: int, client: int, where: str) -> None:
        self._authors[timestamp] = client, where
        self._order.append(timestamp)
        if len(self._order) > PUTS:
            self._authors.pop(self._order.popleft(), None)

    def _saw(self, command: Command, server: int, timestamp: int, value: bytes, put: bool, where: str) -> None:
        session = self._sessions.setdefault(command.ids[0], {})
        before, life = session.get(command.key), self._lives.get(server, 0)
        if before is not None and before.timestamp == timestamp:  # it goes on to owe this to the first sight of it
            session[command.key] = before._replace(server=server, life=life)
        else:
            session[command.key] = _Seen(timestamp, put, shown(value), where, server, life)
        self._known.setdefault(command.key, {})[server] = timestamp

    # -- questions -----------------------------------------------------------------------------------------

    def is_sure(self, client: int, key: bytes) -> bool:
        """Whether a get of a client with one connection can't be ERR_DEP.

        A server has all that it has shown to a session, as long as it lives.
        """
        seen = self._sessions.get(client, {}).get(key)
        return seen is None or (
            self._cluster().connections(client) == (seen.server,) and seen.life == self._lives.get(seen.server, 0)
        )

    def why(self, command: Command) -> list[str]:
        """Why a get was ERR_DEP a moment ago, in sentences; none where a server answers nonsense. Asks all servers."""
        cluster = self._cluster()
        standing = cluster.standing(command.key)
        return [] if standing is None else list(self._reasons(command, standing, cluster.overview()))

    def _reasons(
        self, command: Command, standing: Mapping[int, tuple[bytes, int] | None], overview: Overview
    ) -> Iterator[str]:
        (client,), key = command.ids, shown(command.key)
        seen = self._sessions.get(client, {}).get(command.key)
        if seen is None:
            return
        yield bound_by(f"client {client}", key, Seen(seen.value, seen.put, seen.where))
        asked = [server for server in self._cluster().connections(client) if server in overview.links]
        for server in asked:
            if server in standing:
                yield self._had(server, standing[server], seen)
        able = [
            server
            for server, found in sorted(standing.items())
            if found is not None and found[1] >= seen.timestamp and server not in asked
        ]
        if able:
            yield from self._where(able, asked, overview)
        elif not any(found is not None and found[1] >= seen.timestamp for found in standing.values()):
            yield NOBODY_COULD
            yield from self._lost(command.key, seen, standing, overview)
        silent = sorted(overview.links.keys() - standing.keys())
        if silent and not able:
            yield are_silent(_names(silent))

    def _had(self, server: int, found: tuple[bytes, int] | None, seen: _Seen) -> str:
        if found is None:
            return had(f"server {server}", Had(None), bound=True)
        value, timestamp = found
        if timestamp >= seen.timestamp:
            return had_since(f"server {server}", shown(value))
        author, where = self._authors.get(timestamp, (None, ""))
        by = "" if author is None else f"client {author}"
        return had(f"server {server}", Had(shown(value), by, where, "older"), bound=True)

    @staticmethod
    def _where(able: list[int], asked: list[int], overview: Overview) -> Iterator[str]:
        """Sentences that say why a value that other servers have had not reached the servers that were asked."""
        yield somebody_could(_names(able))
        parts = router.components(overview.links)
        near = [server for server in able if any(server in part and not part.isdisjoint(asked) for part in parts)]
        yield not_moved(_names(near)) if near else PARTITIONED

    def _lost(
        self, key: bytes, seen: _Seen, standing: Mapping[int, tuple[bytes, int] | None], overview: Overview
    ) -> Iterator[str]:
        """What became of the servers that are known to have had it."""
        having = False
        for server, timestamp in sorted(self._known.get(key, {}).items()):
            if timestamp < seen.timestamp:
                continue
            if overview.servers.get(server) is None:
                having = True
                yield had_but(f"server {server}", *self._ends.get(server, ("had died", "")))
            elif server in standing:
                yield had_but(f"server {server}", "came back without it: its disk was lost or damaged")
            else:
                having = True  # it is silent: nobody knows
        if not having:
            yield nobody_has(shown(key))


def _names(servers: list[int]) -> list[str]:
    return [f"server {server}" for server in servers]


# -- the prompt's word `why` -------------------------------------------------------------------------------

PLACES = 5
"""How many places of ERR_DEP are named at most."""

EXPLAINED = 1000
"""The reasons of how many answers are remembered: the last ones."""


class Explained(NamedTuple):
    """Why a get was ERR_DEP, in sentences, and where it stood: `line 12`, or `FILE: line 12`."""

    where: str
    command: Command
    reasons: list[str]


class Explanations:
    """What `why` can say: the reasons of the last gets that were ERR_DEP."""

    def __init__(self) -> None:
        self._explained: deque[Explained] = deque(maxlen=EXPLAINED)

    def add(self, where: str, command: Command, reasons: list[str]) -> None:
        """Remember the reasons of the get that stands at *where*."""
        self._explained.append(Explained(where, command, reasons))

    def of(self, line: str) -> list[str]:
        """A heading and the reasons of the last ERR_DEP, or the last in a *line*, given by number; [] without one."""
        for where, command, reasons in reversed(self._explained):
            if not line or int(where.rpartition(" ")[2]) == int(line):
                heading = f"{where}: {shown(command.line)} says ERR_DEP."
                return [heading, *(reasons or ["What the servers had could not be found out."])]
        return []

    def none_in(self, line: str) -> str:
        """What is said where `of` finds nothing."""
        places = [explained.where for explained in self._explained][-PLACES:]
        known = f"; it was said in {', '.join(places)}" if places else "; ERR_KEY says that there is no value"
        return f"(no get has said ERR_DEP{f' in line {line}' if line else ' so far'}{known})"
