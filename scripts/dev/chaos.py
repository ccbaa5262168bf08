"""Chaos tests: run random scripts on a real cluster while a nemesis kills, freezes and starves its processes."""

import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path
from random import Random
from typing import NamedTuple

from base.diagnostics import tracing
from node.protocol.batches.planner import EARLY_LINES
from scripts.dev.chaos_checker import ChaosChecker, InjectedFaults, ViolationError
from scripts.dev.driver import MasterProcess, Output, processes, run_directory, wait_until
from scripts.dev.nemesis import TIMEOUT_SECONDS, Nemesis, wake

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
    """Whether to record a trace, from which batches are counted."""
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
        self.faults = InjectedFaults()
        self.checker = ChaosChecker(self.faults)
        self.log: list[str] = []
        self.kills: Counter[str] = Counter()
        self.epochs = EPOCHS
        self._options: list[str] = ["--gossip-interval", self.plan.gossip, "--timeout", str(TIMEOUT_SECONDS)]
        if not self.plan.pipeline:
            self._options.append("--no-pipeline")
        if self.plan.delay != "0ms":
            self._options += ["--delay", self.plan.delay]
        if self.plan.limit is not None:
            self._options += ["--batch-limit", str(self.plan.limit)]
        self._master: MasterProcess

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
                with self._start() as self._master:
                    self._master.send(b"\n" * EARLY_LINES)  # from here on, even two commands form a batch
                    epochs = self._run_master(epochs)
                if self.plan.traced:
                    self.checker.counts["batches in traced rounds"] += tracing.count_batches(trace)
                    self.checker.counts["aborted batches in traced rounds"] += tracing.count_aborted_batches(trace)

    def _make_folder(self, stack: ExitStack) -> str:
        """Make a data directory, which *stack* removes."""
        return stack.enter_context(tempfile.TemporaryDirectory(prefix="daadkvs-chaos-"))

    def _start(self) -> MasterProcess:
        """Start a master."""
        return MasterProcess(*self._options)

    def _nemesis(self, calm: bool) -> Nemesis:
        """Start injecting an epoch's faults."""
        return Nemesis(self._master, self.random, self.log, calm, self.faults)

    def _run_master(self, epochs: int) -> int:
        """Run epochs until all are done or the master is killed. Return the number of epochs left."""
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
        self._master.send(script)
        threading.Event().wait(self.random.random() / 20)  # so that the kill comes at a random instant
        self._kill()
        self.log.append(f"{time.monotonic():.4f} kill master")
        self.kills["master"] += 1
        for line in script.splitlines():
            if line.startswith(b"put"):
                _, _, key, value = line.split(b" ", 3)
                self.checker.mark_uncertain(key, value)
        for client in CLIENTS:
            self.checker.forget(client)

    def _kill(self) -> None:
        """Kill the master by SIGKILL, and wait for the end of all its processes."""
        directory = run_directory(self._master.process.pid)
        self._master.process.kill()
        self._master.process.wait()
        if directory is not None:
            for pid in processes(directory).values():
                wake(pid)  # a frozen process cannot notice that the master is gone
            wait_until(lambda: not processes(directory), "the end of all processes")

    def _do(self, script: bytes) -> None:
        self.log += [f"{time.monotonic():.4f} send {line[:100]!r}" for line in script.splitlines()]
        output = self._master.do(script)
        self._check(script.splitlines(), output, self._master.numbers)

    def _check(self, lines: list[bytes], output: Output, numbers: list[int]) -> None:
        """Check the output of some commands. *numbers* has the line number of each error."""
        errors: dict[int, list[str]] = {}
        for number, error in zip(numbers, output.errors, strict=True):
            if not 1 <= number <= len(lines) + 1:
                raise ViolationError(f"error without a line: {error}")
            errors.setdefault(number, []).append(error)
        answers = output.stdout.splitlines()
        for number, line in enumerate(lines, 1):
            self.checker.outcome(line, errors.get(number, []), answers)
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
            single = self.random.random() < 0.7  # with several connections, gets that fail over discard their batches
            away = [server for server in SERVERS if server != home and single]
            moves = [b"breakConnection %d %d\n" % (client, server) for server in away]
            self._do(b"joinClient %d %d\n" % (client, home) + b"".join(moves))
        self._do(b"stabilize\n")
        self.checker.stores(
            {server: self._master.do(b"printStore %d" % server).stdout.splitlines() for server in SERVERS}
        )
        self.faults.clear()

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

    def _put(self, key: bytes, size: int, clients: Sequence[int] = CLIENTS) -> bytes:
        value = (b"v%d" % (self.checker.last + 1)).ljust(size, b".")
        self.checker.put(key, value)
        return b"put %d %s %s" % (self.random.choice(clients), key, value)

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
        counts += current.checker.counts
        done += 1
        progress(f"{done} rounds, {killed.total()} kills")
    return killed, counts, done
