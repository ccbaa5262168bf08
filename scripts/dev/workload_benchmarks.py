"""Benchmarks that look for performance cliffs by comparing an unusual workload with an ordinary or smaller one."""

import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from scripts.dev.driver import ROOT, MasterProcess, wait_until
from scripts.dev.measure import Row, cluster, compare_times, prints, puts, restart_script, run_script, timed_master


def _ratio[T](name: str, measure: Callable[[T], float], workload: T, baseline: T, goal: float, times: int = 3) -> Row:
    return compare_times(name, partial(measure, workload), partial(measure, baseline), goal, times)


def snapshot_recovery() -> list[Row]:
    """Measure recovery from a snapshot whose writes are not in dot order."""

    def recover(keys: int) -> float:
        old, new = (puts(keys // 2, keys // 2, 50, 1, prefix) for prefix in "ab")
        with tempfile.TemporaryDirectory() as data, timed_master("--gossip-interval=0", "--data-dir", data) as master:
            master.do(cluster(2, 1) + "joinClient 99 1\n" + old + "killServer 0\njoinServer 0\n" + new + old * 7)
            wait_until(lambda: any(Path(data).glob("server-0/snapshot.*[0-9]")), "a snapshot")
            master.do("killServer 0")
            return master.do("joinServer 0")

    return [_ratio("recovery from a snapshot of 40,000 keys, against 4,000", recover, 40_000, 4000, 12)]


def outcomes() -> list[Row]:
    """Measure how `outcomes` scales with puts and stabilizes, and what exchanges in chunks cost."""

    def analyse(script: str) -> float:
        command = [sys.executable, str(ROOT / "scripts" / "outcomes.py"), "-"]
        start = time.perf_counter()
        done = subprocess.run(command, input=script.encode(), capture_output=True, check=False)
        if done.returncode not in (0, 1) or done.stderr:  # 1 means that there are several outputs
            raise RuntimeError(f"outcomes failed with status {done.returncode}: {done.stderr.decode()}")
        return time.perf_counter() - start

    def stable(count: int, after_put: str = "") -> str:
        return cluster(3, 1) + puts(count, count, 8, 1).replace("\n", f"\n{after_put}") + "stabilize\nget 100 z\n"

    large_values = cluster(5, 5) + puts(15, 7, 100_000, 5) + prints(2) + "stabilize\n" + prints(5)
    many_puts = stable(15_000)
    many_stabilizes, few_stabilizes = (stable(count, "stabilize\n") for count in (1000, 100))
    return [
        _ratio("outcomes of 15,000 puts, against 1,500", analyse, many_puts, stable(1500), 12),
        _ratio("outcomes of 1,000 stabilizes, against 100", analyse, many_stabilizes, few_stabilizes, 12),
        _ratio("outcomes of 15 large puts and 2 stores, against 15,000 puts", analyse, large_values, many_puts, 2),
    ]


def restarts() -> list[Row]:
    """Measure the cost of incarnations: each one that accepts a put adds an entry to every clock and context."""

    def cycles(count: int) -> float:
        return run_script(restart_script(count))

    return [_ratio("2,000 cycles of put, kill, join and stabilize, against 200", cycles, 2000, 200, 15, 1)]


def why_record() -> list[Row]:
    """Measure the record behind `why`, which `--json` keeps, for scripts with many keys and many other commands."""

    def measure(lines: str, rounds: int) -> float:
        gets = "".join(f"get 100 k{number}\n" for number in range(10 * rounds))
        return run_script(cluster(2, 1) + puts(10 * rounds, 10 * rounds, 8, 1) + lines * rounds + gets, "--json")

    shapes = {
        "stabilizes": "breakConnection 0 1\nstabilize\ncreateConnection 0 1\nstabilize\n",
        "gossip lines": "gossip 0 1\ngossip 1 0\n",
        "restarts": "killServer 1\njoinServer 1\n" * 2,
    }
    return [
        _ratio(f"--json with 3,000 keys and 600 {name}, against a tenth", partial(measure, lines), 300, 30, 12, 1)
        for name, lines in shapes.items()
    ]


def non_ascii() -> list[Row]:
    """Compare large values with and without a non-ASCII character."""

    def put(last: str) -> float:
        return run_script(f"{cluster(1, 1)}put 100 k {'v' * (60 << 20)}{last}\n")

    return [_ratio("a 60 MiB value with one é, against pure ASCII", put, "é", "e", 1.5)]


def frozen_servers() -> list[Row]:
    """Check stabilize's bound of 5 s while some of 5 servers don't respond, and others have crashed."""
    chain = "".join(f"breakConnection {a} {b}\n" for a in range(5) for b in range(a + 2, 5)) + puts(8, 8, 1 << 20, 1)
    cases = {
        "one frozen server": _stabilize_frozen({"server 2": 0}),
        "five frozen servers": _stabilize_frozen({f"server {number}": 0 for number in range(5)}),
        "a frozen server, watchdog and client": _stabilize_frozen({"server 2": 0, "watchdog 2": 0, "client 102": 0}),
        "servers of a chain freezing in turn": _stabilize_frozen(
            {"server 2": 0, "server 0": 1.4, "server 4": 2.8}, chain
        ),
        "a frozen and a crashed server": _stabilize_frozen({"server 2": 0}, crashed=(3,)),
        "a frozen and three crashed servers, all watchdogs frozen": _stabilize_frozen(
            {"server 2": 0, **{f"watchdog {number}": 0 for number in range(5)}}, crashed=(0, 1, 3)
        ),
        "a crash, and servers of a chain freezing in turn": _stabilize_frozen(
            {"server 2": 0, "server 0": 1.4, "server 4": 2.8}, chain, crashed=(3,)
        ),
    }
    return [Row(f"stabilize of 5 with {name}", f"{took:.2f} s", "", took, "s", 5) for name, took in cases.items()]


def _stabilize_frozen(delays: dict[str, float], setup: str = "", crashed: tuple[int, ...] = ()) -> float:
    """Time a stabilize during which each named process is frozen after its delay, in seconds.

    The *crashed* servers are killed just before it.
    """
    with MasterProcess("--gossip-interval", "0") as master:
        master.do(cluster(5, 5) + puts(5, 5, 16, 5) + setup)
        timers = []
        for name, delay in delays.items():
            if delay:
                timers.append(threading.Timer(delay, master.signal, (name, signal.SIGSTOP)))
                timers[-1].start()
            else:
                master.signal(name, signal.SIGSTOP)
        for number in crashed:
            master.signal(f"server {number}", signal.SIGKILL)
        start = time.perf_counter()
        master.do("stabilize")
        seconds = time.perf_counter() - start
        for timer in timers:
            timer.cancel()
            timer.join()
        return seconds
