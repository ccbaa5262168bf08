"""Chaos tests: run random scripts on a real cluster while a nemesis kills and freezes its processes."""

from __future__ import annotations

import os
import re
import signal
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from random import Random
from typing import NamedTuple

from rpc import tracing
from tools.dev.driver import MasterProcess, Output, processes, run_directory, states, wait_until

TIMEOUT_SECONDS = 1.0

FREEZES_SECONDS = {0.01: 6, 0.05: 6, 0.2: 6, 0.4: 3, 0.6 * TIMEOUT_SECONDS: 4, 1.6 * TIMEOUT_SECONDS: 1}
"""Freeze durations and their weights.

After half a timeout a server stops waiting for a client; after a whole one the process is considered dead.
"""

EVENTS_PER_SECOND = 25
CALM_EVENTS_PER_SECOND = 8


class Nemesis:
    """Kills, freezes and wakes processes of a run at random instants until `stop` is called."""

    def __init__(self, conversation: MasterProcess, random: Random, log: list[str], calm: bool) -> None:
        """Start injecting faults. A *calm* nemesis acts rarely and mostly freezes clients."""
        self.kills: Counter[str] = Counter()
        self._conversation = conversation
        self._random = random
        self._log = log
        self._calm = calm
        self._over = threading.Event()
        self._frozen: list[tuple[float, int]] = []  # (when to wake it, process id)
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def stop(self) -> None:
        """Stop injecting faults and resume all frozen processes."""
        self._over.set()
        self._thread.join()
        self._wake(float("inf"))

    def _run(self) -> None:
        rate, weights = (CALM_EVENTS_PER_SECOND, (6, 1, 93)) if self._calm else (EVENTS_PER_SECOND, (86, 4, 10))
        while not self._over.wait(self._random.expovariate(rate)):
            self._wake(time.monotonic())
            self._act(weights)

    def _act(self, weights: tuple[int, int, int]) -> None:
        """Kill or freeze a random process. *weights* are for servers, watchdogs and clients."""
        found = self._conversation.pids()
        (kind,) = self._random.choices(("server", "watchdog", "client"), weights)
        victims = sorted(name for name in found if name.startswith(kind))
        freeze = self._random.random() < (0.95 if kind == "client" else 0.25)
        (seconds,) = self._random.choices(tuple(FREEZES_SECONDS), tuple(FREEZES_SECONDS.values()))
        if victims:
            self._hit(name := self._random.choice(victims), found[name], seconds if freeze else 0.0)

    def _hit(self, name: str, pid: int, freeze: float) -> None:
        try:
            os.kill(pid, signal.SIGSTOP if freeze else signal.SIGKILL)
        except ProcessLookupError:
            return
        self._log.append(f"{time.monotonic():.4f} {f'freeze for {freeze} s' if freeze else 'kill'} {name}")
        if freeze:
            self._frozen.append((time.monotonic() + freeze, pid))
        else:
            self.kills[name.split()[0]] += 1
            wait_until(lambda: all(state in "ZXx" for state in states(pid)), f"the end of {name}")

    def _wake(self, now: float) -> None:
        for when, pid in [frozen for frozen in self._frozen if frozen[0] <= now]:
            self._frozen.remove((when, pid))
            wake(pid)


def wake(pid: int) -> None:
    """Resume a process, if it still exists."""
    try:
        os.kill(pid, signal.SIGCONT)
    except ProcessLookupError:
        pass


SERVERS = (0, 1, 2, 3, 4)
CLIENTS = tuple(range(10, 20))
KEYS = tuple(f"k{number}".encode() for number in range(60))
EPOCHS = 4

WEIGHTS = {
    "put": 40,
    "get": 30,
    "joinServer": 12,
    "joinClient": 5,
    "breakConnection": 3,
    "createConnection": 5,
    "killServer": 1,
    "stabilize": 0.5,
}
"""Command weights in an epoch with many faults."""

CALM_WEIGHTS = {"put": 40, "get": 30, "joinServer": 2, "joinClient": 0.3, "createConnection": 0.3, "stabilize": 0.5}
"""Command weights in a calm epoch, which produces long batches."""

BURST = 0.01
"""The probability that a put or get is replaced by a large put that many clients then read."""

SIZES = {(1, 1): 80, (1, 1000): 10, (1000, 10_000): 8, (10_000, 100_000): 2}
"""Ranges of value sizes and their weights."""

BATCH_LIMITS = (None, None, 0, 300, 20_000, 200_000)
"""The answer size, in bytes, at which a batch is aborted; None for the default."""


class RoundOptions(NamedTuple):
    """The options of a round."""

    gossip: str
    pipeline: bool
    keep: bool
    """Whether the stores are persisted, so that the master can be killed too."""
    limit: int | None
    traced: bool
    """Whether to record a trace, from which aborted batches are counted."""
    delay: str
    """The delay of links between servers."""


class Round:
    """A random script, its faults, and the masters that execute it."""

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.random = Random(seed)
        self.plan = RoundOptions(
            gossip=self.random.choice(("0", "0.002", "0.02", "1")),
            pipeline=self.random.random() < 0.8,
            keep=self.random.random() < 0.4,
            limit=self.random.choice(BATCH_LIMITS),
            traced=self.random.random() < 0.5,
            delay=self.random.choice(("0ms", "0ms", "2ms")),
        )
        self.judge = ChaosChecker()
        self.log: list[str] = []
        self.kills: Counter[str] = Counter()
        self.epochs = EPOCHS
        self._options: list[str] = ["--gossip-interval", self.plan.gossip, "--timeout", str(TIMEOUT_SECONDS)]
        if not self.plan.pipeline:
            self._options.append("--no-pipeline")
        if self.plan.delay != "0ms":
            self._options += ["--delay", self.plan.delay]
        if self.plan.limit is not None:
            self._options += ["--group-limit", str(self.plan.limit)]
        self._conversation: MasterProcess

    def run(self) -> None:
        """Run the round. Raises ViolationError, and AssertionError if something is left behind or hangs."""
        with ExitStack() as stack:
            if self.plan.keep:
                self._options += ["--data-dir", self._make_folder(stack)]
            trace = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="daadkvs-chaos-")))
            if self.plan.traced:
                self._options += ["--trace", str(trace)]
            epochs = self.epochs
            while epochs:
                with self._start() as self._conversation:
                    epochs = self._run_master(epochs)
                if self.plan.traced:
                    self.judge.counts["aborted batches in traced rounds"] += tracing.given_up(trace)

    def _make_folder(self, stack: ExitStack) -> str:
        """Make a data directory, which *stack* removes."""
        return stack.enter_context(tempfile.TemporaryDirectory(prefix="daadkvs-chaos-"))

    def _start(self) -> MasterProcess:
        """Start a master."""
        return MasterProcess(*self._options)

    def _nemesis(self, calm: bool) -> Nemesis:
        """Start injecting an epoch's faults."""
        return Nemesis(self._conversation, self.random, self.log, calm)

    def _run_master(self, epochs: int) -> int:
        """Run epochs until none is left, or the master is killed; returns how many are left."""
        self._do(b"joinServer 0\n" + b"".join(b"joinClient %d 0\n" % client for client in CLIENTS))
        self._recover()
        while epochs:
            epochs -= 1
            calm = self.random.random() < 0.5
            nemesis = self._nemesis(calm)
            try:
                for _ in range(self.random.randint(2, 4)):
                    self._do(self._script(self.random.choice((60, 300) if calm else (10, 60, 300)), calm))
                if self.plan.keep and epochs and self.random.random() < 0.5:
                    self._kill_master()
                    return epochs
            finally:
                nemesis.stop()
                self.kills += nemesis.kills
            self._recover()
        return 0

    def _kill_master(self) -> None:
        """Kill the master in the middle of a script, which makes all of its puts uncertain."""
        script = self._script(200, calm=False)
        self._conversation.send(script)
        threading.Event().wait(self.random.random() / 20)  # so that the kill comes at a random instant
        self._kill()
        self.log.append(f"{time.monotonic():.4f} kill master")
        self.kills["master"] += 1
        for line in script.splitlines():
            if line.startswith(b"put"):
                _, _, key, value = line.split(b" ", 3)
                self.judge.mark_uncertain(key, value)
        for client in CLIENTS:
            self.judge.forget(client)

    def _kill(self) -> None:
        """Kill the master by SIGKILL, and wait for the end of all its processes."""
        directory = run_directory(self._conversation.process.pid)
        self._conversation.process.kill()
        self._conversation.process.wait()
        if directory is not None:
            for pid in processes(directory).values():
                wake(pid)  # a frozen process cannot notice that the master is gone
            wait_until(lambda: not processes(directory), "the end of all processes")

    def _do(self, script: bytes) -> None:
        self.log += [f"{time.monotonic():.4f} send {line[:100]!r}" for line in script.splitlines()]
        output = self._conversation.do(script)
        self._check(script.splitlines(), output, self._conversation.numbers)

    def _check(self, lines: list[bytes], output: Output, numbers: list[int]) -> None:
        """Check the output of some commands. *numbers* has the line number of each error."""
        errors: dict[int, list[str]] = {}
        for number, error in zip(numbers, output.errors, strict=True):
            if not 1 <= number <= len(lines) + 1:
                raise ViolationError(f"error without a line: {error}")
            errors.setdefault(number, []).append(error)
        answers = output.stdout.splitlines()
        for number, line in enumerate(lines, 1):
            self.judge.outcome(line, errors.get(number, []), answers)
        if answers:
            raise ViolationError(f"unexpected output: {answers}")

    def _heal(self) -> None:
        """Wait until all processes can be started."""

    def _recover(self) -> None:
        """Restart and reconnect everything, stabilize, and check that the stores converged."""
        self._heal()
        # Each server twice, since a joinServer may be the first command to notice a death.
        self._do(b"".join(b"joinServer %d\n" % server for server in (*SERVERS, *SERVERS)))
        pairs = [(one, other) for one in SERVERS for other in SERVERS if one < other]
        self._do(b"".join(b"createConnection %d %d\n" % pair for pair in pairs))
        for client in CLIENTS:
            home = self.random.choice(SERVERS)
            single = self.random.random() < 0.7  # a single connection lets its gets be batched
            away = [server for server in SERVERS if server != home and single]
            moves = [b"breakConnection %d %d\n" % (client, server) for server in away]
            self._do(b"joinClient %d %d\n" % (client, home) + b"".join(moves))
        self._do(b"stabilize\n")
        self.judge.stores(
            {server: self._conversation.do(b"printStore %d" % server).stdout.splitlines() for server in SERVERS}
        )

    def _script(self, length: int, calm: bool) -> bytes:
        weights = CALM_WEIGHTS if calm else WEIGHTS
        lines: list[bytes] = []
        while len(lines) < length:
            (kind,) = self.random.choices(tuple(weights), tuple(weights.values()))
            if kind in ("put", "get") and self.random.random() < BURST:
                lines += self._burst()
            else:
                lines.append(self._line(kind))
        return b"".join(line + b"\n" for line in lines)

    def _burst(self) -> list[bytes]:
        """Put a large value, perhaps stabilize, and have many clients get it."""
        choose = self.random.choice
        key = choose(KEYS)
        lines = [self._put(key, self.random.randint(1000, 100_000))]
        if self.random.random() < 0.5:
            lines.append(b"stabilize")
        for _ in range(self.random.randint(2, 20)):
            lines.append(b"get %d %s" % (choose(CLIENTS), key))
            if self.random.random() < 0.3:
                lines.append(self._line("put"))
        return lines

    def _put(self, key: bytes, size: int) -> bytes:
        value = (b"v%d" % (self.judge.last + 1)).ljust(size, b".")
        self.judge.put(key, value)
        return b"put %d %s %s" % (self.random.choice(CLIENTS), key, value)

    def _line(self, kind: str) -> bytes:
        choose = self.random.choice
        if kind == "put":
            (sizes,) = self.random.choices(tuple(SIZES), tuple(SIZES.values()))
            return self._put(choose(KEYS), self.random.randint(*sizes))
        if kind == "get":
            return b"get %d %s" % (choose(CLIENTS), choose(KEYS))
        if kind == "joinClient":
            return b"joinClient %d %d" % (choose(CLIENTS), choose(SERVERS))
        if kind in ("breakConnection", "createConnection"):
            one = choose(SERVERS)
            other = choose([end for end in (*SERVERS, *CLIENTS) if end != one])
            return b"%s %d %d" % (kind.encode(), one, other)
        return kind.encode() if kind == "stabilize" else b"%s %d" % (kind.encode(), choose(SERVERS))


def run_rounds(
    seed: int,
    rounds: float,
    kills: float,
    seconds: float,
    progress: Callable[[str], None] = lambda _: None,
    make: Callable[[int], Round] = Round,
) -> tuple[Counter[str], Counter[str], int]:
    """Run rounds until a limit is reached. Return the kills, the event counts and the number of rounds.

    *make* creates a round from a seed, and *progress* is called after each one. Exceptions from `Round.run` get notes
    on how to reproduce them.
    """
    deadline = time.monotonic() + seconds
    killed: Counter[str] = Counter()
    counts: Counter[str] = Counter()
    done = 0
    while done < rounds and killed.total() < kills and time.monotonic() < deadline:
        current = make(seed + done)
        try:
            current.run()
        except Exception as error:
            fd, file = tempfile.mkstemp(".log", f"daadkvs-chaos-{current.seed}-")
            with open(fd, "w") as log:
                log.write("\n".join(current.log) + "\n")
            error.add_note(f"in a round with {current.plan}; its commands and faults are logged in {file}")
            error.add_note(f"to run a similar round: scripts/chaos.py --seed {current.seed} --rounds 1")
            raise
        killed += current.kills
        counts += current.judge.counts
        done += 1
        progress(f"{done} rounds, {killed.total()} kills")
    return killed, counts, done


NOTICES = re.compile(
    r"\w+: (server|client) (\d+) (died(?: with its host, \S+)?|made no progress for \S+ s, and was killed)"
)
"""Errors that report another process's death. The command itself still runs."""

FAILURES = re.compile(
    r"(put|get): ("
    r"client \d+ is not running(?P<cut>; uncertain: the value may stand later)?|"
    r"client \d+ has no connection|"
    r"client \d+ has only server \d+, which is not running|"
    r"none of the servers of client \d+ is running: .*|"
    r"(?P<uncertain>uncertain: the server was lost before it answered; the value may stand later))"
)
"""The reasons for which a put or get may fail."""

TOPOLOGY_FAILURES = re.compile(
    r"joinServer: server \d+ (is already running|is not running|could not be started: .*)|"
    r"joinClient: (client \d+ could not be started: .*|client \d+ is not running|server \d+ is not running)|"
    r"(kill|print)\w+: server \d+ is not running|"
    r"(break|create)Connection: (server|client) \d+ is not running|"
    r"(break|create)Connection: id \d+ is unknown: .*"
)


class ViolationError(Exception):
    """The master printed something that the contract does not allow."""


class ChaosChecker:
    """Tracks puts and sessions, and raises ViolationError for an impossible answer."""

    def __init__(self) -> None:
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
