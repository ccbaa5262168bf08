#!/usr/bin/env python3
"""Soak test: check every answer of a long run, and look for leaks.

    scripts/load.py                         1,000,000 operations, 10 servers, 50 clients, then 200 restarts
    scripts/load.py --operations 50000      a shorter run

Prints a table of memory, descriptors and threads over time. The key space is bounded, so these must be too. Gossip is
off, which lets scripts/dev/oracle.py predict each answer exactly.
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__)

import time
from collections.abc import Callable
from random import Random
from typing import NamedTuple

from base.system import process_table
from base.system.user_errors import ArgumentParser
from scripts.dev.checksums import force_batches
from scripts.dev.driver import MasterProcess
from scripts.dev.oracle import Oracle, PredictionError
from tools.cli.shared import at_least, run_main

SERVERS = tuple(range(10))
CLIENTS = tuple(range(100, 150))
KEYS = 2_000
CHUNK_LINES = 1000
"""The number of puts and gets between two topology changes."""


class Usage(NamedTuple):
    """The resources of one kind of process: total and largest memory in MB, descriptors and threads."""

    memory: float
    largest: float
    descriptors: int
    threads: int


class Load:
    """The run: a master, and an oracle that follows it."""

    def __init__(self, master: MasterProcess, seed: int) -> None:
        self.oracle = Oracle(gossip=False)
        self._master = master
        self._rng = Random(seed)
        self._puts = 0
        self.do([b"joinServer %d" % server for server in SERVERS])
        self.do([b"joinClient %d %d" % (client, SERVERS[client % len(SERVERS)]) for client in CLIENTS])

    def do(self, lines: list[bytes]) -> None:
        """Execute commands and check their output. Raises PredictionError."""
        output = self._master.do(b"\n".join(lines))
        self.oracle.answers.extend(output.stdout.splitlines())
        wrong = [number for number, line in enumerate(lines, 1) if self.oracle.step(line)]
        self.oracle.check_end()
        if self._master.numbers != wrong:
            wrong_lines = [lines[number - 1] for number in wrong[:5]]
            raise PredictionError(f"the errors are {output.errors[:5]}, but the wrong lines are {wrong_lines}")

    def operations(self, count: int) -> list[bytes]:
        """Make random puts and gets."""
        lines = []
        for client, key, is_put in zip(
            self._rng.choices(CLIENTS, k=count),
            self._rng.choices(range(KEYS), k=count),
            self._rng.choices((True, False), k=count),
            strict=True,
        ):
            self._puts += is_put
            lines.append(b"put %d k%d v%d" % (client, key, self._puts) if is_put else b"get %d k%d" % (client, key))
        return lines

    def topology(self) -> list[bytes]:
        """Return a random link change, client move, server restart or stabilize."""
        one, other = self._rng.sample(SERVERS, 2)
        client = self._rng.choice(CLIENTS)
        home = SERVERS[client % len(SERVERS)]
        away = SERVERS[(client + self._rng.randrange(1, len(SERVERS))) % len(SERVERS)]
        return self._rng.choice(
            [
                [b"breakConnection %d %d" % (one, other)],
                [b"createConnection %d %d" % (one, other)],
                [b"joinClient %d %d" % (client, away), *self.operations(50), b"breakConnection %d %d" % (client, away)],
                [b"breakConnection %d %d" % (client, home), *self.operations(50), b"joinClient %d %d" % (client, home)],
                [b"killServer %d" % one, *self.operations(50), b"joinServer %d" % one],
                [b"stabilize"],
            ]
        )

    def cycles(self, count: int) -> None:
        """Kill and restart servers *count* times, then have each client use its connection once more."""
        for cycle in range(count):
            server = SERVERS[cycle % len(SERVERS)]
            self.do([b"killServer %d" % server, b"joinServer %d" % server, *self.operations(20)])
        self.do([b"get %d k0" % client for client in CLIENTS])
        self.do([b"stabilize"])

    def usage(self) -> dict[str, Usage]:
        """Measure what the processes of each kind use now."""
        pids = {"master": [self._master.process.pid]}
        for name, pid in self._master.pids().items():
            pids.setdefault(name.split()[0], []).append(pid)
        return {kind: _usage(found) for kind, found in sorted(pids.items())}


def _usage(pids: list[int]) -> Usage:
    memory = [process_table.memory(pid) / (1 << 20) for pid in pids]
    descriptors = sum(len(process_table.descriptors(pid)) for pid in pids)
    threads = sum(int(process_table.status(pid)["Threads"]) for pid in pids)
    return Usage(sum(memory), max(memory), descriptors, threads)


def row(done: str, usage: dict[str, Usage]) -> str:
    """Format a row of the table."""
    cells = [f"{usage[kind].memory:.1f} ({usage[kind].largest:.1f})" for kind in ("master", "client", "server")]
    counts = [f"{sum(one.descriptors for one in usage.values())}", f"{sum(one.threads for one in usage.values())}"]
    return f"| {' | '.join([done, *cells, *counts])} |"


def run(operations: int, cycles: int, seed: int, show: Callable[[str], None] = print) -> list[str]:
    """Run the test and *show* the table. Return the leaks found; raise PredictionError for a wrong answer."""
    show("| operations | master, MB | clients, MB (largest) | servers, MB (largest) | descriptors | threads |")
    show("|---|---|---|---|---|---|")
    wrong = []
    with MasterProcess("--gossip-interval", "0") as master:
        load = Load(master, seed)
        # About ten rows; the first tenth of the operations fills the stores and the sessions.
        every = max(CHUNK_LINES, operations // 10)
        memory: list[float] = []
        begin, done = time.monotonic(), 0
        while done < operations:
            load.do([*load.operations(CHUNK_LINES), *load.topology()])
            done += CHUNK_LINES
            if done % every < CHUNK_LINES:
                usage = load.usage()
                memory.append(usage["master"].memory)
                show(row(f"{done:,}", usage))
        seconds = time.monotonic() - begin
        load.cycles(len(SERVERS))  # from here on, no process has connections from before
        before = load.usage()
        show(row("before the cycles", before))
        load.cycles(cycles)
        after = load.usage()
        show(row("after the cycles", after))
    show(f"\n{done / seconds:,.0f} operations/s with all checks; {cycles} kills and joins; every answer was correct")
    if len(memory) > 4 and memory[-1] > 1.1 * memory[len(memory) // 2] + 1:
        wrong.append(f"the master's memory has grown in the second half: {memory}")
    for kind in before:
        if before[kind][2:] != after[kind][2:]:
            counts = f"{before[kind][2:]} before the cycles, {after[kind][2:]} after them"
            wrong.append(f"descriptors and threads of {kind}s: {counts}")
    return wrong


def main() -> int:
    """Return the exit status: 1 for a wrong answer or a leak."""
    parser = ArgumentParser(
        description="Check every answer of a long run, and look for memory, descriptor and thread leaks."
    )
    parser.add_argument(
        "--operations", type=at_least(1), default=1_000_000, metavar="N", help="puts and gets (default: %(default)s)"
    )
    parser.add_argument(
        "--cycles", type=at_least(0), default=200, metavar="N", help="kills and joins (default: %(default)s)"
    )
    parser.add_argument("--seed", type=at_least(0), default=0, metavar="N", help="random seed (default: %(default)s)")
    options = parser.parse_args()
    force_batches()
    try:
        wrong = run(options.operations, options.cycles, options.seed, lambda line: print(line, flush=True))
    except (PredictionError, AssertionError) as error:
        wrong = [str(error)]
    for what in wrong:
        print(what)
    return 1 if wrong else 0


if __name__ == "__main__":
    run_main(main)
