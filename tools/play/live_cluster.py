"""One running cluster, with its answers and snapshots translated for the page (see entries.py)."""

import time
from bisect import bisect
from collections import defaultdict
from collections.abc import Iterable, Sequence
from functools import reduce
from hashlib import sha256
from itertools import groupby
from operator import itemgetter
from pathlib import Path
from typing import Any, cast

from control.language import grammar
from daadkvs import Run
from tools.play.entries import Clock, ClusterChange, LineResult, Message, Seen
from tools.play.gossip_mode import GossipMode
from tools.play.gossip_timers import GossipTimers

MAX_VALUE_LENGTH = 100
"""The page gets only this many characters of a value."""

GOSSIP_POLL_SECONDS = 0.1

MAX_ROUND_POLLS = 5
"""How often to look for more exchanges of one round of gossip."""

MAX_GOSSIP_SECONDS = 60.0
"""How long a lesson waits for gossip, which a user's slow links could delay for much longer."""

WHY_IN_SCRIPT = "why can't be a line of a script; type it in the command field"

Json = dict[str, Any]
"""An object of the master's JSON mode."""


class PlayRun(Run):
    """A run with the parts of the master's JSON mode that only play uses."""

    @property
    def trace(self) -> Path:
        """The folder of the traces."""
        return Path(self._recording(self._trace))

    def replay_gossip(self) -> Json:
        """Pause gossip for `repeat_pull`, and return the JSON reply."""
        return self._request(b"replayGossip", "gossip")

    def repeat_pull(self, source: int, target: int) -> None:
        """Repeat a pull of background gossip at once. It is not a line, and does nothing without a link."""
        self._request(b"repeatPull %d %d" % (source, target), "gossip")


class LiveCluster:
    """A run, and what has been reported about it. The methods raise DaadkvsError once the run has ended."""

    def __init__(self, run: PlayRun, mode: GossipMode = GossipMode.OFF, gossip_interval: float = 0) -> None:
        """Follow a new run that has this gossip interval, which is 0 if the mode is OFF."""
        self._run = run
        self.mode = mode
        self.is_replaying = False
        self._replays_gossip: bool | None = None
        """While `is_replaying`, whether the master explains gets as if gossip were on."""
        self._timers = GossipTimers(gossip_interval)
        if mode is GossipMode.ON:
            self._timers.resume(0)
        elif mode is not GossipMode.OFF:
            run.pause_gossip()
        self._writers: set[int] = set()
        """The servers that have accepted a put since the last change."""
        self._command_time: int | None = None
        """The middle of the latest command, if there has been one since the last change."""
        self._snapshot_number = 0
        self._reported_events = 0
        self._reported_status: dict[str, dict[Any, Any]] = {}
        self._versions: dict[int, int] = {}
        """The line of the put for each timestamp."""
        self._timestamps: list[int] = []
        self._puts: dict[int, str] = {}
        """The text of the put for each timestamp."""
        self._starts: dict[int, list[int]] = defaultdict(list)
        """The lines that started each server."""
        self._stores: dict[int, dict[str, list[int]]] = defaultdict(dict)
        """The siblings of each key on each server."""
        self._gossip_start: int | None = None
        """While `let_gossip` runs, the time of the run at which it began."""

    def execute(self, first: int, lines: Sequence[str]) -> list[LineResult]:
        """Execute *lines*, which are numbered from *first*, and return the result of each."""
        results = [_parse(line) for line in lines]
        # The master's JSON mode accepts more than a script may contain, so invalid lines are not sent.
        script = "".join(
            "#\n" if "error" in result else f"{line}\n" for line, result in zip(lines, results, strict=True)
        )
        for answer in self._run.script(script, check=False):
            results[answer.line - first] |= self._result(answer.line, lines[answer.line - first], answer.json)
        return results

    def set_replaying(self, is_replaying: bool, first_mode: GossipMode) -> ClusterChange:
        """Pause gossip for lines that have run before, or return it to its usual state. Return any restarted timers.

        The explanation of a get depends on *first_mode*, in which the next line first ran.
        """
        was_replaying, self.is_replaying = self.is_replaying, is_replaying
        if is_replaying:
            self._pause_for_replay(first_mode.has_pulls)
        elif was_replaying:
            self._replays_gossip = None
            if self.mode is GossipMode.ON:
                return self._resume()
            self._run.pause_gossip()
        return {}

    def repeat(self, pulls: Iterable[tuple[int, int]]) -> ClusterChange:
        """Repeat pulls of an earlier cluster while `is_replaying`, and return the change."""
        self._pause_for_replay(has_pulls=True)
        for source, target in pulls:
            self._run.repeat_pull(source, target)
        return self.observe()

    def _pause_for_replay(self, has_pulls: bool) -> None:
        if has_pulls != self._replays_gossip:
            self._replays_gossip = has_pulls
            reply = self._run.replay_gossip() if has_pulls else self._run.pause_gossip()
            self._timers.pause(_milliseconds(reply["time"]))

    def let_gossip(self) -> list[ClusterChange]:
        """Resume the paused gossip until the stores of each partition agree, pause it again, and return the changes."""
        resumed = self._resume()
        self._gossip_start = resumed["time"]
        change: ClusterChange = {}
        deadline = time.monotonic() + MAX_GOSSIP_SECONDS
        while not self._has_converged() and time.monotonic() < deadline:
            time.sleep(GOSSIP_POLL_SECONDS)
            change = _merge_changes(change, self.observe())
        self._timers.pause(_milliseconds(self._run.pause_gossip()["time"]))
        self._gossip_start = None
        return [resumed, change]

    def observe_round(self) -> ClusterChange:
        """Like `observe`, but let a round of gossip finish, so that the page gets its exchanges together."""
        changes = [self.observe()]
        while "messages" in changes[-1] and len(changes) < MAX_ROUND_POLLS:
            time.sleep(GOSSIP_POLL_SECONDS)
            changes.append(self.observe())
        return reduce(_merge_changes, changes)

    def _resume(self) -> ClusterChange:
        now = _milliseconds(self._run.resume_gossip()["time"])
        return {"timers": self._timers.resume(now), "time": now}

    def _has_converged(self) -> bool:
        links = self._reported_status.get("servers", {})
        return all(self._stores[server] == self._stores[other] for server in links for other in links[server] or ())

    def _result(self, line: int, text: str, answer: Json) -> LineResult:
        copied = ("type", "f", "ids", "key", "server", "why", "error")
        result = cast("LineResult", {name: answer[name] for name in copied if name in answer})
        self._command_time = _milliseconds(answer["time"] - answer["took"] // 2)
        if "versions" in answer:
            answer = {**answer, "store": [[write["key"], self._value(write)] for write in answer["versions"]]}
        match answer:
            case {"f": "joinServer", "type": "ok", "ids": [server_id]}:
                self._starts[server_id].append(line)
            case {"f": "put", "timestamp": timestamp}:
                self._versions[timestamp] = line
                self._timestamps.append(timestamp)
                self._puts[timestamp] = text
                self._writers.update([answer["server"]] if "server" in answer else ())
            case {"value": value} | {"answer": value}:
                result |= {"answer": value[:MAX_VALUE_LENGTH], **_length_of(value)}
            case {"store": store}:
                result["store"] = [[key, value[:MAX_VALUE_LENGTH]] for key, value in store]
                if lengths := {at: len(value) for at, (_, value) in enumerate(store) if len(value) > MAX_VALUE_LENGTH}:
                    result["lengths"] = lengths
        if "length" in result or "lengths" in result:
            whole = answer.get("value", answer.get("store"))
            result["digest"] = sha256(ascii(whole).encode()).hexdigest()
        if "timestamp" in answer:
            result["version"] = self._version(answer)
        return result

    def observe(self) -> ClusterChange:
        """Return the change since the previous call."""
        snapshot = self._run.snapshot(self._snapshot_number)
        self._snapshot_number = snapshot["number"]
        stores = snapshot.get("clocks", [])
        exchanges = snapshot.get("exchanges", []) + snapshot.get("empty_exchanges", [])
        messages = sorted(exchanges + snapshot.get("lost", []), key=lambda message: message["time"])
        siblings = snapshot.get("siblings", [])
        writes = [write for source in stores + siblings + exchanges for write in source["versions"]]
        status = self._status_change(snapshot["status"]) if "status" in snapshot else {}
        change: ClusterChange = {
            **status,
            **self._restart_timers(status.get("servers", {}), _milliseconds(snapshot["time"])),
            "stores": {store["id"]: {one["key"]: self._version(one) for one in store["versions"]} for store in stores},
            "siblings": {store["id"]: self._siblings(store) for store in siblings},
            "seen": {session["id"]: self._seen(session) for session in snapshot.get("sessions", ())},
            "clocks": {self._version(write): self._clock(write["clock"]) for write in writes},
            "node_clocks": {node["id"]: self._clock(node["clock"]) for node in snapshot.get("node_clocks", ())},
            "messages": [self._message(message) for message in messages],
            "why": snapshot.get("why", []),
            "events": [event.text for event in self._run.events[self._reported_events :]],
        }
        self._reported_events = len(self._run.events)
        change = cast("ClusterChange", {name: value for name, value in change.items() if value})
        if stores:
            change["whole"] = [store["id"] for store in snapshot["stores"] if "whole" in store]
        for server in change.get("whole", ()):
            self._stores[server].clear()
        for (server, key), versions in held_versions(change).items():
            self._stores[server][key] = versions
        return change

    def _restart_timers(self, changed_links: Iterable[int], now: int) -> ClusterChange:
        """Return the fields `timers` and `time`, for the servers that have new links or have accepted a put."""
        now = self._command_time or now
        timers = self._timers.restart({*changed_links, *self._writers}, now)
        self._writers, self._command_time = set(), None
        return {"timers": timers, "time": now} if timers and self._timers.are_running else {}

    def _status_change(self, status: Json) -> ClusterChange:
        before = self._reported_status
        self._reported_status = {
            "servers": {server["id"]: server.get("links") for server in status["servers"]},
            "clients": {one["id"]: one["connections"] if one["state"] == "up" else None for one in status["clients"]},
            "shapes": {" ".join(map(str, link["ids"])): link["shape"] for link in status.get("shapes", ())},
        }
        changed = {
            name: dict(item for item in states.items() if item not in before.get(name, {}).items())
            for name, states in self._reported_status.items()
        }
        return cast("ClusterChange", changed)

    def _siblings(self, store: Json) -> dict[str, list[int]]:
        by_key = groupby(store["versions"], itemgetter("key"))
        return {key: [*dict.fromkeys(map(self._version, writes))] for key, writes in by_key}

    def _seen(self, session: Json) -> dict[str, Seen]:
        return {
            seen["key"]: {"version": self._version(seen), "clock": self._clock(seen["clock"])}
            for seen in session["versions"]
        }

    def _message(self, message: Json) -> Message:
        now, receiver = _milliseconds(message["time"]), message["to"]
        ends: Message = {"from": message["from"], "to": receiver}
        if self._timers.are_running:
            ends["time"] = now
        if "vector" not in message:
            return {**ends, "lost": True}
        exchange: Message = {
            **ends,
            "vector": self._clock(message["vector"]),
            "clock": self._clock(message["clock"]),
            "merged": self._clock(message["merged"]),
            "writes": [*map(self._version, message["versions"])],
            "keys": [write["key"] for write in message["versions"]],
        }
        due = self._timers.restart([receiver], now)[receiver]
        if self._timers.are_running:
            exchange["due"] = due
        if self._gossip_start is not None:
            exchange["elapsed"] = now - self._gossip_start
        return exchange

    def _version(self, write: Json) -> int:
        return self._versions.get(write["timestamp"], 0)

    def _value(self, write: Json) -> str:
        """Return the value of a write. A client remembers only its timestamp."""
        put = grammar.parse(self._puts.get(write["timestamp"], "").encode())
        return put.value.decode() if put else ""

    def _clock(self, entries: list[list[int]]) -> Clock:
        return {self._replica(server_id, incarnation): counter for server_id, incarnation, counter in entries}

    def _replica(self, server_id: int, incarnation: int) -> str:
        """Name an incarnation that has accepted a write.

        One clock issues both incarnation numbers and timestamps, so the next put in the script ran during its lifetime.
        """
        position = bisect(self._timestamps, incarnation, hi=len(self._timestamps) - 1)
        next_put = self._versions[self._timestamps[position]]
        return f"{server_id}.{bisect(self._starts[server_id], next_put) - 1}"


def held_versions(change: ClusterChange) -> dict[tuple[int, str], list[int]]:
    """Return the siblings, the winner first, for each server and key that a change mentions."""
    stores, siblings = change.get("stores", {}), change.get("siblings", {})
    winners = {(server, key): [version] for server, store in stores.items() for key, version in store.items()}
    return winners | {(server, key): many for server, store in siblings.items() for key, many in store.items()}


def _merge_changes(earlier: ClusterChange, later: ClusterChange) -> ClusterChange:
    """Return one change with the effect of two."""
    first: Json = {**earlier}
    joined = {name: first.get(name, []) + items for name, items in later.items() if isinstance(items, list)}
    merged = cast("ClusterChange", _overlay(first, {**later}) | joined)
    for (server, key), versions in held_versions(later).items():
        if len(versions) == 1:
            merged.get("siblings", {}).get(server, {}).pop(key, None)
    return merged


def _overlay(earlier: Json, later: Json) -> Json:
    both = [name for name, value in later.items() if isinstance(value, dict) and name in earlier]
    return earlier | later | {name: _overlay(earlier[name], later[name]) for name in both}


def _milliseconds(nanoseconds: int) -> int:
    return nanoseconds // 1_000_000


def _length_of(value: str) -> LineResult:
    """Return the field `length`, if the page gets only the start of this value."""
    return {"length": len(value)} if len(value) > MAX_VALUE_LENGTH else {}


def _parse(line: str) -> LineResult:
    """Return the part of a line's result that is known without executing it."""
    try:
        command = grammar.parse_script_line(line.encode())
    except grammar.CommandError as error:
        is_why = line.lower().split()[:1] == ["why"]
        return {"type": "error", "error": WHY_IN_SCRIPT if is_why else str(error)}
    if command is None:
        return {"type": "skipped"}
    if isinstance(command, grammar.Inspection) or command.known_name != "put":
        return {}
    value = command.value.decode()
    return {"value": value[:MAX_VALUE_LENGTH], **_length_of(value)}
