"""Compare CPU time and memory with a checkout of another release (`scripts/bench.py --release`)."""

import resource
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from functools import partial
from itertools import batched
from pathlib import Path
from typing import NamedTuple

from base.system import process_table
from scripts.dev.batch_benchmarks import INTERLEAVED, describe_interleaved, interleaved_script
from scripts.dev.buggy_class import STUDENTS, grading_command, write_class
from scripts.dev.driver import ROOT
from scripts.dev.measure import MASTER, Row, alternate, cluster, prints, puts, restart_script, timed_master
from scripts.dev.scale_benchmarks import has_memory_for_1000_servers
from tools.grading.running.isolation import become_subreaper
from tools.grading.running.process_tree import has_children

SHORT_RUN_SECONDS = 6.0
"""Runs with less CPU time are repeated more often, because a moment of load can change one by a third."""

MEMORY_PER_KEY = "memory-per-key"
BUGGY_CLASS = "buggy-class"

GOAL = 1.05
"""The largest ratio to the other release that counts as no slowdown."""


class Workload(NamedTuple):
    """A script to run in both checkouts."""

    description: str
    script: str
    measures_memory: bool = False
    options: tuple[str, ...] = ()


def compare_release(checkout: Path, names: Sequence[str] = ()) -> Iterator[Row]:
    """Run the workloads with these *names*, or else all of them, here and in *checkout* in turns."""
    known = workloads()
    for name in dict.fromkeys(names or comparison_names()):
        if name == MEMORY_PER_KEY:
            ours, theirs, ratio = alternate(partial(_bytes_per_key, ROOT), partial(_bytes_per_key, checkout), 1)
            yield Row("a server's memory per key", f"{ours:.0f} bytes", f"{theirs:.0f} bytes", ratio, "×", GOAL)
        elif name == BUGGY_CLASS:
            yield _compare_grading(checkout)
        else:
            yield from _compare(known[name], checkout)


def comparison_names() -> list[str]:
    """List the names that `compare_release` accepts."""
    return [*workloads(), MEMORY_PER_KEY, BUGGY_CLASS]


def _compare(workload: Workload, checkout: Path) -> Iterator[Row]:
    measure = partial(_cpu_seconds, workload.script, workload.options)
    pairs = 15 if measure(ROOT) < SHORT_RUN_SECONDS else 3
    ours, theirs, ratio = alternate(partial(measure, ROOT), partial(measure, checkout), pairs)
    yield Row(f"CPU time of {workload.description}", f"{ours:.2f} s", f"{theirs:.2f} s", ratio, "×", GOAL)
    if workload.measures_memory:
        measure = partial(_peak_megabytes, workload.script, workload.options)
        ours, theirs, ratio = alternate(partial(measure, ROOT), partial(measure, checkout), 1)
        name = f"peak memory of {workload.description}"
        yield Row(name, f"{ours:.1f} MB", f"{theirs:.1f} MB", ratio, "×", GOAL)


def _compare_grading(checkout: Path) -> Row:
    """Grade one class in both checkouts. It gets the other's assignment, which both can read."""
    with tempfile.TemporaryDirectory(prefix="daadkvs-bench-") as name:
        folder = Path(name)
        write_class(folder, checkout)
        measure = partial(_grading_seconds, folder)
        ours, theirs, ratio = alternate(partial(measure, ROOT), partial(measure, checkout), 3)
    description = f"CPU time of grading {len(STUDENTS)} programs, all but one with a bug"
    return Row(description, f"{ours:.1f} s", f"{theirs:.1f} s", ratio, "×", GOAL)


def _grading_seconds(folder: Path, checkout: Path) -> float:
    with tempfile.TemporaryDirectory(dir=folder) as results:
        return _total_cpu_seconds(grading_command(folder, checkout, Path(results, "pages")), "")


def compare_large_runs(checkout: Path) -> Iterator[Row]:
    """Run each workload with long vector clocks once here and once in *checkout*."""
    for name, script in _large_workloads():
        ours, theirs = _cpu_seconds(script, (), ROOT), _cpu_seconds(script, (), checkout)
        yield Row(f"CPU time of {name}", f"{ours:.0f} s", f"{theirs:.0f} s", ours / theirs, "×")


def _large_workloads() -> Iterator[tuple[str, str]]:
    """Yield a name and a script."""
    yield "2,000 restarts of one server, with one key", restart_script(2000)
    cycles = (f"put {100 + n % 3} k{n} v\nkillServer {n % 3}\njoinServer {n % 3}\nstabilize\n" for n in range(2000))
    yield "2,000 restarts of three servers in turn, each with a new key", cluster(3, 3) + "".join(cycles)
    if has_memory_for_1000_servers(16 << 30):  # their clients need memory too
        rounds = (puts(1000, 1000, 16, 1000, first=1000) + "stabilize\n") * 3
        yield "1,000 servers and 1,000 clients, 3 rounds of a put each", cluster(1000, 1000, first=1000) + rounds


def workloads() -> dict[str, Workload]:
    """Return the workloads by name."""
    return {**_replication(), **_ordinary_workloads(), **_interleaved(), **_conflicts()}


def _interleaved() -> dict[str, Workload]:
    """Return workloads that have another command after every few puts and gets."""
    return {
        f"interleaved-{kind}": Workload(describe_interleaved(kind), interleaved_script(kind)) for kind in INTERLEAVED
    }


def _replication() -> dict[str, Workload]:
    """Return workloads that spend much of their time on replicating or recovering writes."""

    def workload(description: str, commands: str, measures_memory: bool = False) -> Workload:
        return Workload(description, cluster(5, 5) + commands + "stabilize\n" + prints(1), measures_memory)

    rounds = (puts(10_000, 10_000, 16, 5) + "stabilize\n") * 6
    revivals = puts(30_000, 30_000, 16, 5) + "stabilize\n" + "killServer 0\njoinServer 0\n" * 6
    return {
        "distinct-keys": workload("60,000 puts to distinct keys", puts(60_000, 60_000, 16, 5), measures_memory=True),
        "overwrites": workload("6 rounds of 10,000 puts to the same 10,000 keys, and a stabilize", rounds),
        "five-siblings": workload("60,000 puts that cycle through 12,001 keys", puts(60_000, 12_001, 16, 5)),
        "revivals": workload("30,000 distinct puts, a stabilize, and 6 revivals of one server", revivals),
    }


def _ordinary_workloads() -> dict[str, Workload]:
    """Return workloads in which no two servers write the same key, so that there are no siblings."""
    five = cluster(5, 5)
    second = "".join(f"createConnection {100 + client} {(client + 1) % 5}\n" for client in range(5))
    mixed = "".join(f"put {100 + n % 5} k{n % 1000} {n:016}\nget {100 + n % 5} k{n % 1000}\n" for n in range(10_000))
    gets = five + puts(5, 5, 16, 5) + "stabilize\n" + "get 100 k1\n" * 5000
    found = {
        "two-connections": Workload(
            "20,000 puts and gets with two connections", five + second + mixed, measures_memory=True
        ),
        "single-gets": Workload("5,000 gets, one at a time", gets, measures_memory=True, options=("--no-pipeline",)),
        "restarts": Workload("200 cycles of put, kill, join and stabilize", restart_script(200)),
    }
    for size in (50, 200):
        rounds = (puts(10 * size, 10 * size, 16, size, first=1000) + "stabilize\n") * 3
        description = f"{size} servers and {size} clients, 3 rounds of puts and stabilize"
        found[f"scale-{size}"] = Workload(description, cluster(size, size, first=1000) + rounds)
    stale = five + second + "put 100 stale v\nbreakConnection 100 0\ncreateConnection 100 0\n"
    for period in (50, 300, 2000):
        work = (puts(period - 1, 1000, 16, 5) + "get 100 stale\n") * (20_000 // period)
        description = f"20,000 puts with a get that fails over every {period:,} lines"
        found[f"fail-over-{period}"] = Workload(description, stale + work)
    return found


def _conflicts() -> dict[str, Workload]:
    """Return workloads in which all servers write the same keys."""

    def rounds(servers: int, keys: int, size: int, count: int) -> str:
        """Let each server's client put each key in turn, with a stabilize after each round of *size* puts."""
        lines = [f"put {1000 + n % servers} k{n // servers % keys} {n:016}\n" for n in range(size * count)]
        return "".join("".join(part) + "stabilize\n" for part in batched(lines, size, strict=True))

    five, fifty, large = (cluster(size, size, first=1000) for size in (5, 50, 200))
    shared = rounds(200, 1, 200, 1)
    # A server's next clock differs from all others if its client has heard of another server's own put.
    own = puts(200, 200, 16, 200, "own", 1000)
    visits = "".join(
        f"createConnection {1000 + n} {(n + 1) % 200}\nbreakConnection {1000 + n} {n}\n" for n in range(200)
    )
    return {
        "conflicts-5": Workload(
            "5 servers that all write the same 500 keys, with a stabilize every 2,000 of 20,000 puts",
            five + rounds(5, 500, 2000, 10) + prints(5),
            measures_memory=True,
        ),
        "conflicts-50": Workload(
            "50 servers that all write the same 50 keys, 3 rounds",
            fifty + rounds(50, 50, 2500, 3),
            measures_memory=True,
        ),
        "conflicts-200": Workload("one key written at each of 200 servers", large + shared),
        "conflicts-200-clocks": Workload(
            "one key written at each of 200 servers, with long clocks that all differ",
            large + own + "stabilize\n" + own + visits + shared,
        ),
    }


def _master(checkout: Path) -> list[str]:
    return [*MASTER[:-1], str(checkout / "master.py")]


def _cpu_seconds(script: str, options: tuple[str, ...], checkout: Path) -> float:
    """Return the CPU time of all processes of a run. Gossip is off, or its share would depend on the wall clock."""
    return _total_cpu_seconds([*_master(checkout), "--gossip-interval=0", *options], script)


def _total_cpu_seconds(command: Sequence[str | Path], stdin: str) -> float:
    """Run a command, and return the CPU time of all its processes."""
    become_subreaper()  # CPU time counts only for processes that are waited for, and a slow exit leaves orphans
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run(command, input=stdin.encode(), stdout=subprocess.DEVNULL, check=True)
    while has_children(wait=True):
        pass
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def _peak_megabytes(script: str, options: tuple[str, ...], checkout: Path) -> float:
    """Return the peak resident memory of the master, the servers and the clients, added up."""
    with timed_master("--gossip-interval=0", *options, program=_master(checkout)) as master:
        master.do(f"{script}joinClient 99 0")
        pids = [master.process.pid, *master.pids("server "), *master.pids("client ")]
        return sum(process_table.memory(pid, "VmHWM") for pid in pids) / 1e6


def _bytes_per_key(checkout: Path, keys: int = 200_000) -> float:
    """Return how much a server grows per key, half of which it gets from puts and half from the other servers."""
    with timed_master("--gossip-interval=0", program=_master(checkout)) as master:
        master.do(cluster(5, 5) + "joinClient 99 0\n" + puts(5, 5, 16, 5) + "stabilize")
        (server,) = master.pids("server 0 ")
        before = process_table.memory(server)
        master.do(puts(keys // 2, keys, 16, 1, "a") + puts(keys // 2, keys, 16, 4, "b", 101) + "stabilize")
        return (process_table.memory(server) - before) / keys
