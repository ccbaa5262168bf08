"""Check a chaos run's stdout and stderr. Every value is unique, so a value identifies its put."""

import re
import time
from collections import Counter
from dataclasses import dataclass

NOTICES = re.compile(
    r"\w+: (server|client) (\d+) (?:died(?: with its (?:host, \S+|watchdog))?(?: \(SIGKILL\))?|"
    r"(?P<timeout>made no progress for \S+ s, and was killed))"
)
"""Errors that report another process's death. The command itself still runs."""

FAILURES = re.compile(
    r"(put|get): ("
    r"client \d+ is not running(?P<cut>; uncertain: the value may still appear later)?|"
    r"client \d+ has no connection|"
    r"client \d+ has only server \d+, which is not running|"
    r"none of the servers of client \d+ is running: .*|"
    r"(?P<uncertain>uncertain: the server was lost before it answered; the value may still appear later))"
)
"""The reasons for which a put or get may fail."""

TOPOLOGY_FAILURES = re.compile(
    r"joinServer: server \d+ (is already running|is not running|could not be started: .*)|"
    r"joinClient: (client \d+ could not be started: .*|client \d+ is not running|server \d+ is not running)|"
    r"(kill|print)\w+: server \d+ is not running|"
    r"(break|create)Connection: (server|client) \d+ is not running|"
    r"(break|create)Connection: id \d+ is unknown: .*"
)


@dataclass
class Freeze:
    """A period in which a process was stopped, on the monotonic clock."""

    name: str
    start: float
    end: float = float("inf")


class ViolationError(Exception):
    """The master printed something that the contract does not allow."""


SHORTEST_FATAL_FREEZE_SECONDS = 0.3
"""A process may be killed as unresponsive only after it has been frozen for this long in all. The shortest timeout,
that of stabilize after two deaths, is a little longer."""


class InjectedFaults:
    """The kills and freezes that can explain a death. Processes have names such as "server 3"."""

    def __init__(self) -> None:
        self.kills: list[str] = []
        """The victims whose deaths have not been reported yet. Add each one before it is killed."""
        self.freezes: list[Freeze] = []

    def explain(self, name: str, is_timeout: bool) -> bool:
        """Return whether a fault accounts for a reported death. Each kill accounts for only one."""
        if is_timeout:
            now = time.monotonic()
            frozen = sum(min(now, freeze.end) - freeze.start for freeze in self.freezes if freeze.name == name)
            return frozen >= SHORTEST_FATAL_FREEZE_SECONDS
        for victim in (name, name.replace("server", "watchdog")):
            if victim in self.kills:
                self.kills.remove(victim)
                return True
        return False

    def clear(self) -> None:
        """Forget all faults, once the cluster has recovered from them."""
        self.kills.clear()
        self.freezes.clear()


class ChaosChecker:
    """Tracks puts and sessions, and raises ViolationError for an impossible answer or an unprovoked death."""

    def __init__(self, faults: InjectedFaults | None) -> None:
        """Accept the deaths that *faults* explain, or if it is None, any death that `healthy` allows."""
        self._faults = faults
        self.healthy: set[str] = set()  # processes that may time out, but must not die otherwise
        self.last = 0  # the number of the latest put
        self.puts: dict[bytes, tuple[bytes, int]] = {}  # value -> its key, and the number of its put
        self.acknowledged: dict[bytes, int] = {}  # key -> the last put that was certainly stored
        self.uncertain: dict[bytes, set[int]] = {}  # key -> puts that may have been stored
        self.seen: dict[tuple[int, bytes], int] = {}  # (client, key) -> the last put that the client has made or read
        self.counts: Counter[str] = Counter()

    def put(self, key: bytes, value: bytes) -> None:
        """Note a put that is going to be sent. No value may be put twice."""
        self.last += 1
        self.puts[value] = key, self.last

    def outcome(self, line: bytes, errors: list[str], answers: list[bytes]) -> None:
        """Check a finished command, given its *errors*. A get consumes the first of *answers*."""
        failure = self._take_errors(line, errors)
        self.counts["commands"] += 1
        word, *words = line.split(b" ", 3)
        if word == b"put":
            self._conclude_put(int(words[0]), words[1], words[2], failure)
        elif word == b"get" and failure is None:
            if not answers:
                raise ViolationError(f"{line!r} has printed nothing")
            self._conclude_get(int(words[0]), words[1], answers.pop(0))

    def _take_errors(self, line: bytes, errors: list[str]) -> re.Match[str] | None:
        """Check a command's error lines. Return the reason why it failed, or None."""
        failure = None
        for error in errors:
            notice = NOTICES.fullmatch(error)
            if notice is not None:
                if not self._may_die(f"{notice[1]} {notice[2]}", bool(notice["timeout"])):
                    raise ViolationError(f"{line[:100]!r}: {error}, but no injected fault explains that")
                if notice[1] == "client":
                    self.forget(int(notice[2]))
                self.counts[re.sub(r"\d+ ", "", error.partition(": ")[2]).partition(" for ")[0]] += 1
                continue
            allowed = FAILURES if line.startswith((b"put", b"get")) else TOPOLOGY_FAILURES
            match = allowed.fullmatch(error)
            if match is None or failure is not None or not error.startswith(line.split()[0].decode()):
                raise ViolationError(f"{line!r}: {error}")
            failure = match
        return failure

    def _may_die(self, name: str, is_timeout: bool) -> bool:
        if self._faults:
            return self._faults.explain(name, is_timeout)
        return is_timeout or name not in self.healthy

    def forget(self, client: int) -> None:
        """Forget a client that has died: the next one with its id begins a new session."""
        for seen in [seen for seen in self.seen if seen[0] == client]:
            del self.seen[seen]

    def _conclude_put(self, client: int, key: bytes, value: bytes, failure: re.Match[str] | None) -> None:
        number = self.puts[value][1]
        if failure is None:
            self.acknowledged[key] = self.seen[client, key] = number
            self.counts["acknowledged puts"] += 1
        elif failure["uncertain"] or failure["cut"]:
            self.mark_uncertain(key, value)
        else:
            del self.puts[value]  # it was not executed, so no client may ever read it

    def mark_uncertain(self, key: bytes, value: bytes) -> None:
        """Record that a put may or may not have been stored."""
        self.uncertain.setdefault(key, set()).add(self.puts[value][1])
        self.counts["uncertain puts"] += 1

    def _number(self, key: bytes, value: bytes, where: str) -> int:
        known, number = self.puts.get(value, (b"", 0))
        if known != key:
            raise ViolationError(f"{where}: {value!r}, which was never put there")
        return number

    def _conclude_get(self, client: int, key: bytes, answer: bytes) -> None:
        where = f"get {client} {key.decode()}"
        if not answer.startswith(key + b":"):
            raise ViolationError(f"{where}: {answer!r}")
        value, seen = answer[len(key) + 1 :], self.seen.get((client, key), 0)
        if value in (b"ERR_KEY", b"ERR_DEP"):
            if bool(seen) != (value == b"ERR_DEP"):
                raise ViolationError(f"{where}: {value.decode()}, where the session had seen put {seen}")
            return
        number = self._number(key, value, where)
        if number < seen:
            raise ViolationError(f"{where}: put {number}, where the session had seen put {seen}")
        self.seen[client, key] = number

    def stores(self, stores: dict[int, list[bytes]]) -> None:
        """Check the printStore output of all servers after they were reconnected and stabilized."""
        first = stores[min(stores)]
        for server, store in stores.items():
            if store != first:
                differing = [line[:40] for line in sorted(set(store) ^ set(first))]
                raise ViolationError(f"servers {min(stores)} and {server} differ after stabilize: {differing}")
        found = dict(line.split(b":", 1) for line in first)
        if list(found) != sorted(found) or len(found) != len(first):
            raise ViolationError(f"printStore is not sorted: {first}")
        for key in sorted({*found, *self.acknowledged}):
            number = self._number(key, found[key], "printStore") if key in found else 0
            last = self.acknowledged.get(key, 0)
            if number != last and not (number > last and number in self.uncertain.get(key, ())):
                raise ViolationError(f"printStore: {key!r} has put {number}; put {last} had been acknowledged")
            self.acknowledged[key] = number
        self.uncertain.clear()
