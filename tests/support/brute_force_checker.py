"""A brute-force history checker, written from the docs alone, to compare with checking/history/.

For each key it tracks every possible state of the cluster: each server's version, and the versions in flight. Any
version that a server has held since a link was created may still arrive over that link. Any number may arrive between
two lines, or while a get asks one server after another. States that contradict a line are discarded, and the history is
invalid if none remains. This takes exponential time, so it only suits a handful of servers and lines.
"""

import json
from collections.abc import Callable
from typing import Any

from scripts.dev.topology import Topology

Held = tuple[tuple[int, int], ...]
"""(server, version), sorted."""

Sent = frozenset[tuple[int, int, int]]
"""The (source, target, version) of the messages in flight that would raise their target's version."""

State = tuple[Held, Sent]


class _ImpossibleError(Exception):
    """No run can produce this line."""


class BruteForceChecker:
    """Checks the text of a well-formed history."""

    def __init__(self, text: str) -> None:
        header, *self._lines = map(json.loads, text.splitlines())
        self._gossip = header["gossip_interval"] > 0
        self._topology = Topology()
        self._died: set[int] = set()
        self._lingering: set[tuple[int, int]] = set()  # the channels of servers found dead by the current command
        self._seen: dict[tuple[int, str], int] = {}
        self._writes: dict[str, dict[int, str]] = {}
        self._states: dict[str, set[State]] = {}
        for line in self._lines:
            if line["f"] in ("put", "get"):
                self._states[line["value"][0]] = {((), frozenset())}
            elif line["f"] == "printStore" and line["type"] == "ok":
                for key, _ in line["value"]:
                    self._states[key] = {((), frozenset())}
        self._answers = {"put": self._put, "get": self._get, "printStore": self._print_store}

    def is_valid(self) -> bool:
        """Return whether some run can produce this history."""
        try:
            for line in self._lines:
                if line["type"] == "invoke":
                    self._died.clear()
                else:
                    self._run_gossip()
                    self._apply(line)
                    if line["f"] != "died":
                        self._lingering.clear()
        except _ImpossibleError:
            return False
        return True

    def _apply(self, line: dict[str, Any]) -> None:
        """Apply the completion line of a command. Raises _ImpossibleError."""
        if line["f"] == "stabilize":
            self._stabilize()
        elif line["f"] == "gossip":
            self._pull(*line["value"])
        elif line["f"] not in self._answers:
            self._change_topology(line["f"], line["value"])
        elif line["type"] == "fail":
            if self._topology.usable(line["process"]):
                raise _ImpossibleError
        else:
            self._answers[line["f"]](line)

    def _change_topology(self, command: str, ids: list[int]) -> None:
        before = set(self._topology.channels)
        self._topology.apply("killServer" if command == "died" else command, *ids)
        if command == "died":
            self._died.update(ids)
            self._lingering |= before - self._topology.channels
        created = self._topology.channels - before  # a new link doesn't deliver what was sent over an old one
        empty = dict.fromkeys(self._topology.servers, 0)
        for key, states in self._states.items():
            self._states[key] = {
                (
                    tuple(sorted((empty | dict(held)).items())),
                    frozenset(message for message in sent if message[:2] not in created),
                )
                for held, sent in states
            }

    # -- replication -----------------------------------------------------------------------------------------

    def _run_gossip(self) -> None:
        if not self._gossip:
            return
        channels = self._topology.channels | self._lingering
        for key, states in self._states.items():
            frontier = [self._send(dict(held), sent, channels) for held, sent in states]
            found: dict[Held, list[Sent]] = {}
            while frontier:
                held, sent = frontier.pop()
                known = found.setdefault(held, [])
                if any(sent <= other for other in known):
                    continue  # subsumed by a state with more messages in flight
                known[:] = [other for other in known if not other <= sent]
                known.append(sent)
                frontier += [self._send({**dict(held), target: version}, sent, channels) for _, target, version in sent]
            self._states[key] = {(held, sent) for held, known in found.items() for sent in known}

    @staticmethod
    def _send(held: dict[int, int], sent: Sent, channels: set[tuple[int, int]]) -> State:
        """Return the state after every server has sent its version to its neighbours."""
        in_flight = {message for message in sent if message[:2] in channels} | {
            (one, other, held[one]) for one, other in channels
        }
        return tuple(sorted(held.items())), frozenset(message for message in in_flight if message[2] > held[message[1]])

    def _stabilize(self) -> None:
        for key, states in self._states.items():
            after = set()
            for held, sent in states:
                state = dict(held)
                for server in self._topology.running:
                    state[server] = max(state[other] for other in self._topology.partition(server))
                after.add((tuple(sorted(state.items())), sent))
            self._states[key] = after

    def _pull(self, source: int, target: int) -> None:
        if (source, target) not in self._topology.channels:
            raise _ImpossibleError
        for key, states in self._states.items():
            pulled = ((dict(held), sent) for held, sent in states)
            self._states[key] = {
                (tuple((held | {target: max(held[source], held[target])}).items()), sent) for held, sent in pulled
            }

    # -- puts and answers ----------------------------------------------------------------------------------

    def _before(self, client: int, server: int) -> list[int]:
        """Return the running servers that a client must have asked before *server*, which may have died since."""
        connections = self._topology.clients.get(client, [])
        if server not in connections or server not in self._topology.running | self._died:
            raise _ImpossibleError
        return [other for other in connections[: connections.index(server)] if other in self._topology.running]

    def _put(self, line: dict[str, Any]) -> None:
        key, value = line["value"]
        version = line["timestamp"]
        if any(version <= other for writes in self._writes.values() for other in writes):
            raise _ImpossibleError
        self._writes.setdefault(key, {})[version] = value
        if line["type"] == "ok":
            if self._before(line["process"], line["server"]):
                raise _ImpossibleError
            self._states[key] = self._with_write(key, line["server"], version)
            self._seen[line["process"], key] = version
        for server in self._died & set(self._topology.clients[line["process"]]):  # it may have logged the put
            self._states[key] |= self._with_write(key, server, version)
        self._run_gossip()  # a server may have gossiped the put before it died

    def _with_write(self, key: str, server: int, version: int) -> set[State]:
        return {(tuple(sorted({**dict(held), server: version}.items())), sent) for held, sent in self._states[key]}

    def _get(self, line: dict[str, Any]) -> None:
        client, (key, value) = line["process"], line["value"]
        usable, seen = self._topology.usable(client), self._seen.get((client, key), 0)
        answer = line.get("answer")
        if answer == "ERR_DEP":
            if not seen or not (usable or self._died & set(self._topology.clients.get(client, ()))):
                raise _ImpossibleError
            self._require_behind(key, usable, seen)
            return
        server = line["server"]
        before = self._before(client, server)
        version = self._version(key, value, 0 if answer else line["timestamp"])
        if version < seen:
            raise _ImpossibleError
        self._require_behind(key, before, seen)
        self._keep_states(key, lambda state: state[server] == version)
        self._seen[client, key] = version

    def _require_behind(self, key: str, servers: list[int], seen: int) -> None:
        for server in servers:
            self._keep_states(key, lambda state, server=server: state[server] < seen)
            self._run_gossip()

    def _print_store(self, line: dict[str, Any]) -> None:
        server = line["server"]
        if server not in self._topology.running:
            raise _ImpossibleError
        shown = {
            key: self._version(key, value, version)
            for (key, value), version in zip(line["value"], line["timestamp"], strict=True)
        }
        for key in self._states:
            version = shown.get(key, 0)
            self._keep_states(key, lambda state, version=version: state[server] == version)

    def _version(self, key: str, value: str | None, version: int) -> int:
        if version and self._writes.get(key, {}).get(version) != value:
            raise _ImpossibleError
        return version

    def _keep_states(self, key: str, fits: Callable[[dict[int, int]], bool]) -> None:
        self._states[key] = {state for state in self._states[key] if fits(dict(state[0]))}
        if not self._states[key]:
            raise _ImpossibleError
