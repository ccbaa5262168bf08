"""Checks a history line by line against the guarantees in docs/semantics.md.

Session guarantees and values are checked immediately. What each answer reveals about a server's version of a key is
collected in a `KeyLog`, and verified at the next stabilize of all servers or at the end of the history.
"""

from bisect import bisect_left
from collections import defaultdict, deque
from dataclasses import dataclass
from hashlib import blake2b
from typing import Any, NamedTuple, TypedDict, assert_never

from base.formats.causes import read_cause
from base.formats.commands import CommandName
from base.system.display import printable
from base.system.text import from_text
from checking.history.membership import InvalidHistoryError, RecordedMembership
from checking.history.propagation import ContradictionError, KeyLog, UndecidedError
from checking.history.reasons import verify_key
from checking.history.timeline import TICKS_PER_LINE, Timeline

MAX_SHOWN = 40
"""Longer values are shortened in messages, and stored as hashes to save memory."""


@dataclass(eq=False)
class ImpossibleHistoryError(InvalidHistoryError):
    """A server showed a version of a key that it can't have held. verdict.py builds the message."""

    name: str
    server: int
    line: int
    written: int
    because: list[tuple[int, int]]
    """The conflicting lines, each with the server that it concerns."""
    cuts: list[int]
    """The lines that broke links over which the version could have arrived."""
    otherwise: str
    """The reason to report if no line conflicts with it."""

    def __post_init__(self) -> None:
        super().__init__("", self.line, self.written, *(reason for reason, _ in self.because), *self.cuts)


class UnknownVerdictError(Exception):
    """The history can be neither accepted nor rejected."""


class RecordedWrite(NamedTuple):
    """A put; its timestamp is its version."""

    line: int
    value: str | bytes
    session: int


class SeenVersion(NamedTuple):
    """The newest version of a key that a session had seen after a line of the history."""

    line: int
    version: int
    own: bool
    """Whether the session had written it rather than read it."""


class Gap(NamedTuple):
    """An event whose effects the history doesn't record, such as disk corruption or an interrupted command."""

    line: int
    reason: str


class Violations(TypedDict):
    """The violations of a property that Daadkvs doesn't guarantee."""

    count: int
    examples: list[str]
    """A sentence for each of the first few."""


class Checker:
    """An incremental checker. `add` and `finish` raise InvalidHistoryError or UnknownVerdictError."""

    def __init__(self, header: dict[str, Any]) -> None:
        self.timeline = Timeline(gossips=header["gossip_interval"] > 0)
        self.persisted = bool(header["kept_stores"])
        """Whether servers may have started with data from an earlier run."""
        self.operations = 0
        self.gap: Gap | None = None
        """The first gap. A violation after it makes the verdict unknown instead of invalid."""
        self.undecided = 0
        self.broken = {name: Violations(count=0, examples=[]) for name in ("Monotonic Writes", "Writes Follow Reads")}
        self.has_failures = False
        """Whether any command has failed or was malformed."""
        self.has_answers = False
        """Whether any put or get has succeeded."""
        self.keys: dict[str, KeyLog] = {}
        self._unverified: dict[str, KeyLog] = {}
        self._writes: dict[tuple[str, int], RecordedWrite] = {}  # by key and version
        self._seen: defaultdict[int, dict[str, list[SeenVersion]]] = defaultdict(dict)  # by session and key, ascending
        self._members = RecordedMembership(self.timeline)
        self._first = 0
        self._newest = 0
        self._newest_line = 0
        self._in_flight: defaultdict[object, deque[tuple[int, str, Any]]] = defaultdict(deque)
        self._time = 0
        self._printed_at: dict[int, int] = {}
        self._held: defaultdict[int, dict[int, int]] = defaultdict(dict)
        """Server -> session -> the line of its newest write there."""

    # -- lines ---------------------------------------------------------------------------------------------

    def add(self, line: int, entry: dict[str, Any]) -> None:
        """Check the next line, which must have passed `schema.find_defect`."""
        kind, f, process, value = entry["type"], entry["f"], entry["process"], entry["value"]
        if entry["index"] != line - 2:
            raise UnknownVerdictError(
                f"line {line}: its index is {show(str(entry['index']))}, not {line - 2}; a line was added or removed"
            )
        if entry["time"] < self._time:
            raise UnknownVerdictError(f"line {line}: its time is earlier than the previous line's")
        self._time = entry["time"]
        if kind == "invoke":
            self._in_flight[process].append((line, f, value))
        elif f == "died":
            began = self._in_flight.get("master")
            _, during, ids = began[0] if began else (0, "", [])
            self._members.died(line, value[0], during, ids)
        elif f == "warning":
            self._note_gap(line, printable(entry["error"], 1000))
        elif f == "malformed":
            self.has_failures = True
        else:
            self._complete(line, entry)

    def _complete(self, line: int, entry: dict[str, Any]) -> None:
        """Check a line that completes a command."""
        kind, f, process, value = entry["type"], entry["f"], entry["process"], entry["value"]
        waiting = self._in_flight[process]
        if not waiting:
            raise UnknownVerdictError(f"line {line}: this command has no invoke line")
        began, asked_f, asked = waiting.popleft()
        answered = asked if f == "printStore" or (f == "get" and kind == "ok" and value[:1] == asked[:1]) else value
        if asked_f != f or asked != answered:
            raise UnknownVerdictError(f"line {line}: it does not match its invoke line ({began})")
        self.operations += 1
        if kind == "info":
            self.has_failures = True
            self._indeterminate(line, began, process, entry)
        elif kind == "fail":
            self.has_failures = True
            self._members.failed(line, f, asked, entry["error"], read_cause(entry, entry["error"]))
        else:
            self._succeeded(line, began, asked, entry)
        self.timeline.close_dead_links(TICKS_PER_LINE * line)

    def _succeeded(self, line: int, began: int, asked: list[Any], entry: dict[str, Any]) -> None:
        """Check an `ok` line. *asked* is the value in its invoke line, *began*."""
        f: CommandName = entry["f"]
        match f:
            case "get":
                self.has_answers = True
                self._get(line, began, entry["process"], entry)
            case "put":
                self.has_answers = True
                self._put(line, began, entry["process"], entry)
            case "printStore":
                self._print_store(line, began, asked[0], entry)
            case "stabilize":
                self._stabilize(TICKS_PER_LINE * line)
            case "gossip":
                self._members.gossip(line, *asked)
            case "joinServer":
                self._members.join_server(line, *asked)
            case "killServer":
                self._members.kill_server(line, *asked)
            case "joinClient":
                self._members.join_client(line, *asked)
            case "breakConnection" | "createConnection":
                self._members.change_connection(line, f == "createConnection", *asked)
            case "shapeConnection":
                pass  # delay and loss don't affect which answers are allowed
            case _:
                assert_never(f)

    def finish(self) -> None:
        """Verify the remaining keys after the last line."""
        for name, key in self._unverified.items():
            self._verify(name, key)

    def _note_gap(self, line: int, why: str) -> None:
        if self.gap is None:
            self.gap = Gap(line, why)

    # -- keys ----------------------------------------------------------------------------------------------

    def _stabilize(self, time: int) -> None:
        if self.timeline.is_connected():
            for name in [name for name, key in self._unverified.items() if key.can_close()]:
                key = self._unverified.pop(name)
                self._verify(name, key)
                key.close(time)
        self.timeline.stabilize(time)

    def _verify(self, name: str, key: KeyLog) -> None:
        try:
            verify_key(self.timeline, key)
        except UndecidedError:
            self.undecided += 1
        except ContradictionError as contradiction:
            raise self._impossible(name, key, contradiction) from None

    # -- puts and gets -------------------------------------------------------------------------------------

    def _key(self, name: str) -> KeyLog:
        key = self.keys.get(name)
        if key is None:
            key = self.keys[name] = KeyLog()
            if self.persisted:
                for server, time in self._printed_at.items():
                    key.saw(server, time, 0, self.timeline)  # the store was printed without this key
        return key

    def _put(self, line: int, began: int, client: int, entry: dict[str, Any]) -> None:
        name, value = entry["value"]
        server, version = entry["server"], entry["timestamp"]
        asked, usable, certain = self._members.usable(line, began, client)
        if server not in usable or (certain and usable.index(certain[0]) < usable.index(server)):
            raise self._members.wrong_server(line, client, asked, certain, server, "stored the put")
        key = self._write(line, asked.session, name, value, version)
        time = TICKS_PER_LINE * line
        key.put(server, time, version)
        for other in self._members.died_since(began):
            if other != server and other in asked.connections:
                key.may_put(other, time, version, later=False, timeline=self.timeline)
        self.timeline.close_dead_links(time + 2)  # a server may have gossiped the put before it died
        self._unverified[name] = key
        self._see(name, asked.session, line, version, own=True)
        self._held[server][asked.session] = line

    def _write(self, line: int, session: int, name: str, value: str, version: int) -> KeyLog:
        if version <= self._newest:
            text = f"line {line}: timestamp {version} is not larger than the previous put's (line {self._newest_line})"
            raise InvalidHistoryError(text, self._newest_line, line)
        self._first = self._first or version
        self._newest, self._newest_line = version, line
        key = self._key(name)
        key.is_written = True
        self._writes[name, version] = RecordedWrite(line, fingerprint(value), session)
        return key

    def _indeterminate(self, line: int, began: int, client: int, entry: dict[str, Any]) -> None:
        if entry["f"] != "put" or "timestamp" not in entry:
            self._note_gap(line, f"{entry['f']} may or may not have taken effect")
            return
        name, value = entry["value"]
        asked = self._members.asked(began, client)
        key = self._write(line, 0 if asked is None else asked.session, name, value, entry["timestamp"])
        died = self._members.died_since(began)
        for server in () if asked is None else asked.connections:
            alive = server in self.timeline.running  # the put may still be in flight to it
            if alive or server in died:
                key.may_put(server, TICKS_PER_LINE * line, entry["timestamp"], later=alive, timeline=self.timeline)
        self.timeline.close_dead_links(TICKS_PER_LINE * line + 2)
        self._unverified[name] = key

    def _get(self, line: int, began: int, client: int, entry: dict[str, Any]) -> None:
        name, value = entry["value"]
        member, usable, certain = self._members.usable(line, began, client)
        session = member.session
        key = self._key(name)
        seen = self._seen[session].get(name, ())
        dependency = seen[-1].version if seen else 0
        answer = entry.get("answer")
        if answer == "ERR_DEP":
            if not dependency:
                text = f"line {line}: client {client} got ERR_DEP for {show(name)}"
                raise InvalidHistoryError(f"{text}, but it had neither written nor read it", line)
            asked = certain
            if not usable:
                raise InvalidHistoryError(f"line {line}: client {client} has no server to ask", line)
        else:
            server = entry["server"]
            asked = [other for other in usable[: usable.index(server)] if other in certain] if server in usable else []
            if server not in usable or (asked and not dependency):
                raise self._members.wrong_server(line, client, member, certain, server, "answered")
        time = TICKS_PER_LINE * line
        try:
            for other in asked:
                if key.is_written or self.persisted:
                    key.at_most(other, time, dependency - 1, self.timeline)
                    self._unverified[name] = key
                time += 2  # one after another: gossip may run in between
            self.timeline.close_dead_links(time)
            if answer != "ERR_DEP":
                version = 0 if answer == "ERR_KEY" else self._read(line, name, key, value, entry["timestamp"])
                self._check_session(line, client, name, value, version, seen)
                self._observe(line, time, name, key, server, version)
                self._check_cross_key_order(line, name, key, server, version)
                if version:
                    self._see(name, session, line, version, own=False)
        except ContradictionError as contradiction:
            raise self._impossible(name, key, contradiction) from None

    def _read(self, line: int, name: str, key: KeyLog, value: str, version: int) -> int:
        """Check that this version of the key was written with this value, and return the version."""
        write = self._writes.get((name, version))
        if write is None:
            if self.persisted and (not self._first or version < self._first):
                self._writes[name, version] = RecordedWrite(0, fingerprint(value), 0)
                key.earlier += (version,)
                return version
            if self.persisted:
                text = f"line {line}: {show(name)}={show(value)} was not written in this run"
                raise UnknownVerdictError(f"{text}, but its timestamp is too recent for an earlier run")
            raise InvalidHistoryError(
                f"line {line}: {show(name)}={show(value)} was read but had not been written", line
            )
        if write.value != fingerprint(value):
            text = f"line {line}: {show(name)}={show(value)} was read"
            raise InvalidHistoryError(
                f"{text}, but the put with that timestamp wrote a different value", write.line, line
            )
        return version

    def _check_session(
        self, line: int, client: int, name: str, value: str | None, version: int, seen: list[SeenVersion] | tuple[()]
    ) -> None:
        """Check Read Your Writes and Monotonic Reads."""
        if not seen or version >= seen[-1].version:
            return
        before, newest = seen[-1], self._writes[name, seen[-1].version]
        if version:
            written = self._writes[name, version].line
            shown = f"read {show(name)}={show(value)}{f' (written in line {written})' if written else ''}"
        else:
            written, shown = 0, f"got ERR_KEY for {show(name)}"
        verb = "written" if before.own else "read"
        guarantee = "Read Your Writes" if before.own else "Monotonic Reads"
        text = f"line {line}: client {client} {shown}, but it had already {verb} {show(newest.value)}"
        raise InvalidHistoryError(f"{text} in line {before.line} ({guarantee})", written, before.line, line)

    def _see(self, name: str, session: int, line: int, version: int, own: bool) -> None:
        seen = self._seen[session].get(name)
        if seen is None:
            self._seen[session][name] = [SeenVersion(line, version, own)]
        elif seen[-1].version < version:
            seen.append(SeenVersion(line, version, own))

    def _print_store(self, line: int, began: int, asked: int, entry: dict[str, Any]) -> None:
        server = entry["server"]
        if server != asked:
            raise InvalidHistoryError(
                f"line {line}: server {server} printed its store, but server {asked} was asked to", began, line
            )
        self._members.require_running(line, server)
        shown: dict[str, int] = {}
        last: bytes | None = None
        for (name, value), version in zip(entry["value"], entry["timestamp"], strict=True):
            raw = from_text(name)
            if last is not None and raw <= last:
                raise InvalidHistoryError(f"line {line}: the store's keys are not sorted, at {show(name)}", line)
            last = raw
            shown[name] = self._read(line, name, self._key(name), value, version)
        missing = [name for name in self.keys if name not in shown] if len(shown) < len(self.keys) else []
        time = TICKS_PER_LINE * line
        for name, version in (*shown.items(), *dict.fromkeys(missing, 0).items()):
            try:
                self._observe(line, time, name, self.keys[name], server, version)
            except ContradictionError as contradiction:
                raise self._impossible(name, self.keys[name], contradiction) from None
        for name, version in shown.items():
            self._check_cross_key_order(line, name, self.keys[name], server, version)
        self._printed_at[server] = time

    def _observe(self, line: int, time: int, name: str, key: KeyLog, server: int, version: int) -> None:
        """Record that a server held exactly this version at *time*."""
        if version:
            write = self._writes[name, version]
            held = self._held[server]
            if held.get(write.session, 0) < write.line:
                held[write.session] = write.line
        if name not in self._unverified:
            if not key.is_written and not self.persisted:
                return
            if not key.bounds and version == key.base_at(server, self.timeline):
                return
            self._unverified[name] = key
        key.saw(server, time, version, self.timeline)

    def _check_cross_key_order(self, line: int, name: str, key: KeyLog, server: int, version: int) -> None:
        """Count violations of Monotonic Writes and Writes Follow Reads across keys.

        In both, a server has a session's write, but is missing a version of this key that the session saw earlier.
        """
        if version == max(key.newest, key.base):
            return
        for session, until in self._held[server].items():
            seen = self._seen[session].get(name)
            if seen and seen[-1].version > version and session:
                position = bisect_left(seen, until, key=lambda one: one.line) - 1
                if position >= 0 and seen[position].version > version:
                    broken = self.broken["Monotonic Writes" if seen[position].own else "Writes Follow Reads"]
                    broken["count"] += 1
                    if len(broken["examples"]) < 3:
                        earlier = "its earlier write to" if seen[position].own else "what it had read from"
                        broken["examples"].append(
                            f"line {line}: server {server} has a client's write from line {until} "
                            f"but not {earlier} {show(name)} (line {seen[position].line})"
                        )

    # -- reasons -------------------------------------------------------------------------------------------

    def _impossible(self, name: str, key: KeyLog, found: ContradictionError) -> ImpossibleHistoryError:
        line, server = found.time // TICKS_PER_LINE, found.server
        write = self._writes.get((name, found.version))
        written = write.line if write else 0
        reasons = {
            (time // TICKS_PER_LINE, at) for time, at in found.because if time and (time, at) != (found.time, server)
        }
        if key.base and any(time == key.base_time for time, _ in found.because):
            reasons.add((self._writes[name, key.base].line, server))
        because = sorted(one for one in reasons if one[0] != written)
        cuts = [time // TICKS_PER_LINE for time in found.cuts]
        since = key.puts.get(found.version)
        if since is None:
            otherwise = f"but it can't have reached server {server}"
        elif self.timeline.gossips:
            otherwise = f"but there was no path for it from server {since[0]} to server {server}"
        else:
            otherwise = f"but gossip is off and no command copied it from server {since[0]} to server {server}"
        return ImpossibleHistoryError(name, server, line, written, because, cuts, otherwise)


# -- keys and values ---------------------------------------------------------------------------------------------


def fingerprint(value: str) -> str | bytes:
    """Return the value itself, or its hash if it is long."""
    if len(value) <= MAX_SHOWN:
        return value
    return blake2b(value.encode("utf-8", "surrogatepass"), digest_size=16).digest()


def show(value: str | bytes | None) -> str:
    """Format a key, a value or its fingerprint for a message."""
    if isinstance(value, bytes):
        return "(a long value)"
    return printable(value, MAX_SHOWN) if value else '""'
