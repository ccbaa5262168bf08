"""Compare CPU time and memory with a checkout of another release (`scripts/bench.py --release`)."""

from __future__ import annotations

import resource
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from tools.dev.driver import ROOT
from tools.dev.measure import MASTER, Row, TimedMaster, alternate, cluster, prints, put_script, puts, restart_script
from tools.dev.scale_benchmarks import has_memory_for_1000_servers
from tools.grading.isolation import become_subreaper
from tools.grading.process_tree import has_children

SHORT_RUN_SECONDS = 3.0
"""Runs with less CPU time are repeated more often, because a moment of load can change one by a third."""


def compare_release(checkout: Path) -> Iterator[Row]:
    """Run each workload here and in *checkout* in turns. The goals are those against release 0.3.0."""
    for name, script, options, goal in _workloads():
        measure = partial(_cpu_seconds, script, options)
        pairs = 15 if measure(ROOT) < SHORT_RUN_SECONDS else 3
        ours, theirs, ratio = alternate(partial(measure, ROOT), partial(measure, checkout), pairs)
        yield Row(f"CPU time of {name}", f"{ours:.2f} s", f"{theirs:.2f} s", ratio, "×", goal)
    ours, theirs, ratio = alternate(partial(_bytes_per_key, ROOT), partial(_bytes_per_key, checkout), 1)
    yield Row("a server's memory per key", f"{ours:.0f} bytes", f"{theirs:.0f} bytes", ratio, "×", 1.1)


def compare_large_runs(checkout: Path) -> Iterator[Row]:
    """Run each workload with long vector clocks once here and once in *checkout*."""
    for name, script in _large_workloads():
        ours = _cpu_seconds(script, (), ROOT)
        try:
            theirs = _cpu_seconds(script, (), checkout)
        except subprocess.CalledProcessError:  # 0.3.0 kills healthy servers in the largest cluster
            yield Row(f"CPU time of {name}", f"{ours:.0f} s", "failed", ours, "s")
        else:
            yield Row(f"CPU time of {name}", f"{ours:.0f} s", f"{theirs:.0f} s", ours / theirs, "×")


def _large_workloads() -> Iterator[tuple[str, str]]:
    """Yield a name and a script."""
    yield "2,000 restarts of one server, with one key", restart_script(2000)
    cycles = (f"put {100 + n % 3} k{n} v\nkillServer {n % 3}\njoinServer {n % 3}\nstabilize\n" for n in range(2000))
    yield "2,000 restarts of three servers in turn, each with a new key", cluster(3, 3) + "".join(cycles)
    if has_memory_for_1000_servers(16 << 30):  # their clients need memory too
        rounds = (puts(1000, 1000, 16, 1000, first=1000) + "stabilize\n") * 3
        yield "1,000 servers and 1,000 clients, 3 rounds of a put each", cluster(1000, 1000, first=1000) + rounds


def _workloads() -> Iterator[tuple[str, str, tuple[str, ...], float]]:
    """Yield a name, a script, the master's options and the goal."""
    yield "20,000 puts", put_script(20_000, 1000, 16), (), 1.1
    rounds = (puts(2000, 1000, 16, 5) + "stabilize\n") * 10
    yield "20,000 puts with a stabilize every 2,000", cluster(5, 5) + rounds + prints(5), (), 1.15
    gets = cluster(5, 5) + puts(5, 5, 16, 5) + "stabilize\n" + "get 100 k1\n" * 5000
    yield "5,000 gets, one at a time", gets, ("--no-pipeline",), 1.15
    for size, goal in ((50, 1.15), (200, 1.4)):
        rounds = (puts(10 * size, 10 * size, 16, size, first=1000) + "stabilize\n") * 3
        yield (
            f"{size} servers and {size} clients, 3 rounds of puts and stabilize",
            cluster(size, size, first=1000) + rounds,
            (),
            goal,
        )
    yield "200 cycles of put, kill, join and stabilize", restart_script(200), (), 1.6
    second = "".join(f"createConnection {100 + client} {(client + 1) % 5}\n" for client in range(5))
    stale = cluster(5, 5) + second + "put 100 stale v\nbreakConnection 100 0\ncreateConnection 100 0\n"
    for period in (50, 300, 2000):
        work = (puts(period - 1, 1000, 16, 5) + "get 100 stale\n") * (20_000 // period)
        yield f"20,000 puts with a get that fails over every {period:,} lines", stale + work, (), 1.5


def _master(checkout: Path) -> list[str]:
    return [*MASTER[:-1], str(checkout / "master.py")]


def _cpu_seconds(script: str, options: tuple[str, ...], checkout: Path) -> float:
    """Return the CPU time of all processes of a run. Gossip is off, or its share would depend on the wall clock."""
    command = [*_master(checkout), "--gossip-interval=0", *options]
    become_subreaper()  # CPU time counts only for processes that are waited for, and a slow exit leaves orphans
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run(command, input=script.encode(), stdout=subprocess.DEVNULL, check=True)
    while has_children(wait=True):
        pass
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def _bytes_per_key(checkout: Path, keys: int = 200_000) -> float:
    """Return how much a server grows per key, half of which it gets from puts and half from the other servers."""
    master = TimedMaster("--gossip-interval=0", program=_master(checkout))
    try:
        master.do(cluster(5, 5) + "joinClient 99 0\n" + puts(5, 5, 16, 5) + "stabilize")
        (server,) = master.pids("server 0 ")
        before = _resident_bytes(server)
        master.do(puts(keys // 2, keys, 16, 1, "a") + puts(keys // 2, keys, 16, 4, "b", 101) + "stabilize")
        return (_resident_bytes(server) - before) / keys
    finally:
        master.end()


def _resident_bytes(pid: int) -> int:
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * resource.getpagesize()
