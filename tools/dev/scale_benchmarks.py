"""The benchmarks of what is large: many servers, much data, several hosts; and the picture of how figures grow.

May live here: what grows with the number of servers or with the size of a store, the log alone, and runs on the hosts
of a lab. May not: how runs are made and measured (measure.py), and how hosts are made (lab.py).

All hosts of a lab share the cores of this machine. So what is measured on several hosts, against one machine in the
same run, is what TLS, TCP and agents cost, and no network.
"""

from __future__ import annotations

import os
import random
import re
import shutil
import stat
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from importlib.util import find_spec
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

from formats.messages import Operation
from model import Model, pack_delta
from storage import Storage
from tools.dev.lab import ssh_in_a_lab, why_no_ssh, why_not
from tools.dev.measure import (
    MASTER,
    Row,
    by_turns,
    cluster,
    conversation,
    cpu_seconds,
    median,
    memory_of,
    prints,
    puts,
    run_script,
)
from vector_clock import Replica

# -- many servers, and much data in one ---------------------------------------------------------------------

CLIENTS = 1000
"""The id of the first client; the servers have smaller ones."""


def scale_50() -> list[Row]:
    """50 servers, 50 clients, 5,000 puts, stabilize and 50 prints: as a full mesh, and as a random tree."""
    return _whole_runs(50, 25, 3)


def scale_200() -> list[Row]:
    """The same with 200 servers and 200 clients, and what memory each server has of its own."""
    rows = _whole_runs(200, 30, 1)
    with conversation("--gossip-interval", "0") as talk:
        talk.do(cluster(200, 200, CLIENTS) + "joinClient 999 0\n" + _writes(200) + "stabilize", 999)
        found = sorted(memory_of(pid) / 1e6 for pid in talk.pids("server "))
    for which, megabytes in (("a server in the middle", found[100]), ("the largest server", found[-1])):
        rows.append(Row(f"200 + 200: private memory of {which}", f"{megabytes:.1f} MB", "", megabytes, "MB", 15, False))
    return rows


SIZES = {10: 5, 100: 15, 1000: 60}
"""Number of servers -> how many seconds a whole run may take."""

MOST_BYTES = 12 << 30
"""How much memory 1,000 servers may need."""

JOINS = 9
"""Over how many joins a cost is measured."""


def scale_1000() -> list[Row]:
    """10, 100 and 1,000 servers, fully connected, with up to 100 clients: what a join costs, and whole runs."""
    rows, before, sizes = [], None, _sizes()
    for servers, cost in zip(sizes, _join_costs(sizes), strict=True):
        baseline, ratio = (f"with a tenth of them: {before * 1e3:.1f} ms", cost / before) if before else ("", 1.0)
        what = f"a join, as the last of {servers:,} servers: CPU of all processes"
        rows.append(Row(what, f"{cost * 1e3:.1f} ms", baseline, ratio, "×", 1.5 if before else None, False))
        before = cost
    for servers in sizes:
        seconds = _run_mesh(servers)
        what = f"{servers:,} + {min(servers, 100)}, fully connected, 5,000 puts, stabilize, print"
        rows.append(Row(what, f"{seconds:.1f} s", "", seconds, "s", SIZES[servers], False))
    return rows


def _sizes() -> list[int]:
    """Those of `SIZES` for which this machine has the memory."""
    if _available_bytes() >= MOST_BYTES:
        return [*SIZES]
    print(f"1,000 servers are not measured: they need {MOST_BYTES >> 30} GiB of memory", file=sys.stderr)
    return [*SIZES][:-1]


def _join_costs(sizes: list[int]) -> list[float]:
    """The CPU seconds that all processes need for one of the last joins of a cluster of each size, with its gossip.

    The clusters run side by side, and take turns. Much of a join is the system's work of handing out memory, and a
    virtual machine may do that several times more slowly once a few gigabytes are in use, by whichever program.
    """
    with ExitStack() as stack:
        talks = {size: stack.enter_context(conversation()) for size in sizes}

        def used() -> list[float]:
            time.sleep(2)  # until gossip has come to rest
            return [cpu_seconds([talk.process.pid, *talk.pids("")]) for talk in talks.values()]

        for size, talk in talks.items():
            talk.do(cluster(size - JOINS, 1, CLIENTS), CLIENTS)
        readings = [used()]
        for left in range(JOINS, 0, -1):
            for size, talk in talks.items():
                talk.do(f"joinServer {size - left}", CLIENTS)
            readings.append(used())
    return [statistics.median(b - a for a, b in pairwise(column)) for column in zip(*readings, strict=True)]


def _run_mesh(servers: int) -> float:
    clients = min(servers, 100)
    return _run(cluster(servers, clients, CLIENTS) + _writes(clients) + "stabilize\n" + prints(servers), servers)


def _available_bytes() -> int:
    found = re.search("^MemAvailable: *([0-9]+) kB", Path("/proc/meminfo").read_text(), re.MULTILINE)
    return int(found[1]) << 10 if found else 0


def _whole_runs(servers: int, goal: float, times: int) -> list[Row]:
    rows = []
    for name, start in (("fully connected", cluster(servers, servers, CLIENTS)), ("in a random tree", _tree(servers))):
        script = start + _writes(servers) + "stabilize\n" + prints(servers)
        seconds = median(lambda: _run(script, servers), times)  # noqa: B023
        what = f"{servers} + {servers}, {name}, 5,000 puts, stabilize, print"
        rows.append(Row(what, f"{seconds:.1f} s", "", seconds, "s", goal, False))
    return rows


def _tree(servers: int) -> str:
    """Return commands that start servers which form a random tree, and a client at each of them."""
    chance = random.Random(1)
    lines = []
    for server in range(servers):
        parent = chance.randrange(server) if server else None
        lines.append(f"joinServer {server}\n")
        lines += [f"breakConnection {server} {other}\n" for other in range(server) if other != parent]
    lines += [f"joinClient {CLIENTS + client} {client}\n" for client in range(servers)]
    return "".join(lines)


def _writes(servers: int) -> str:
    return puts(5000, 500, 16, servers, first=CLIENTS)


def _run(script: str, servers: int) -> float:
    """Run a whole script; returns the seconds. Raises RuntimeError unless every server prints all last puts."""
    last = dict(line.split()[2:] for line in script.splitlines() if line.startswith("put "))
    store = "".join(f"{key}:{value}\n" for key, value in sorted(last.items()))
    start = time.perf_counter()
    done = subprocess.run(MASTER, input=script, capture_output=True, text=True, check=False)
    seconds = time.perf_counter() - start
    if done.stderr or done.stdout != store * servers:
        raise RuntimeError(done.stderr or "a store is not what it should be")
    return seconds


def gossip_50() -> list[Row]:
    """What a round of gossip costs all servers of a full mesh of 50, after a burst of puts."""
    with conversation("--gossip-interval", "1") as talk:
        talk.do(cluster(50, 50, CLIENTS) + "joinClient 999 0\nstabilize", 999)
        time.sleep(4)  # until gossip has come to rest
        servers = talk.pids("server ")

        def round_of_gossip() -> float:
            talk.do(puts(500, 500, 16, 50, first=CLIENTS), 999)
            before = cpu_seconds(servers)
            time.sleep(5)
            return cpu_seconds(servers) - before

        seconds = median(round_of_gossip)
    what = "gossip of 50 servers, fully connected, after 500 puts: CPU of all servers"
    return [Row(what, f"{seconds:.2f} s", "", seconds, "s", 0.5, False)]


def large_values() -> list[Row]:
    """10,000 values of 64 KiB in one server, put one by one, and 2,000 of them again: the longest that a put took."""
    value = "v" * (64 << 10)
    with conversation("--gossip-interval", "0") as talk:
        talk.do("joinServer 0\njoinClient 99 0")
        times = [talk.do(f"put 99 k{number % 10000} {value}") for number in range(12000)]
    usual, longest = sorted(times)[len(times) // 2] * 1e3, max(times) * 1e3
    what = "10,000 values of 64 KiB in a server, 2,000 put again: the longest put"
    return [Row(what, f"{longest:.0f} ms", f"the usual one: {usual:.1f} ms", longest, "ms", 500, False)]


# -- the log alone ------------------------------------------------------------------------------------------


def disk() -> list[Row]:
    """A million overwrites of 1,000 keys, straight into storage: size of the files and pauses of an append."""
    folder = Path(tempfile.mkdtemp(prefix="daadkvs-bench-"))
    try:
        model = Model(Replica(0, 1))
        storage = Storage(folder / "server-0", 1)
        if list(storage.recover().deltas):
            raise AssertionError("a store that was never written is not empty")
        storage.start(model)
        worst, slowest, timestamp, encoded = 0.0, 0.0, 0, 0
        for batch in range(10000):
            operations = []
            for number in range(100):
                timestamp += 1
                key = b"key%d" % ((batch * 100 + number) % 1000)
                operations.append(Operation(key, b"value%011d" % timestamp, timestamp, None))
            decision = model.decide(operations)
            start = time.perf_counter()
            storage.append(pack_delta(decision.writes), model)
            slowest = max(slowest, time.perf_counter() - start)
            model.take(decision)
            size = sum(path.stat().st_size for path in (folder / "server-0").iterdir())
            if batch % 1000 == 10:  # from here on, all keys have values of one size
                encoded = len(pack_delta(model.writes()))
            if encoded:
                worst = max(worst, size / (3 * encoded + (1 << 20)))
        storage.close()
    finally:
        shutil.rmtree(folder)
    return [
        Row("largest size of the files, 1,000,000 overwrites of 1,000 keys", f"{worst:.2f} of the bound",
            "3 × live data + 1 MiB", worst, "×", 1, False),
        Row("longest pause of an append", f"{slowest * 1e3:.1f} ms", "", slowest * 1e3, "ms", 50, False),
    ]  # fmt: skip


def slow_disk() -> list[Row]:
    """Overwrites of 128 MB, straight into storage, on a disk that syncs 100 MB/s: the longest pause of an append."""
    real_fsync = os.fsync
    synced: dict[int, int] = {}

    def slow_fsync(fd: int) -> None:
        real_fsync(fd)
        found = os.fstat(fd)
        if stat.S_ISREG(found.st_mode):
            time.sleep(max(0, found.st_size - synced.get(found.st_ino, 0)) / 1e8)
            synced[found.st_ino] = found.st_size

    folder = Path(tempfile.mkdtemp(prefix="daadkvs-bench-"))
    slowest, timestamp = 0.0, 0
    snapshots: set[str] = set()
    os.fsync = slow_fsync  # type: ignore[assignment]
    try:
        with ThreadPoolExecutor(1) as background:
            model = Model(Replica(0, 1))
            storage = Storage(folder / "server-0", 1, kept=True, start_executor=lambda: background)
            assert not list(storage.recover().deltas)
            storage.start(model)
            while len(snapshots) < 2:
                timestamp += 1
                operation = Operation(b"key%d" % (timestamp % 2000), b"v" * 64000, timestamp, None)
                decision = model.decide([operation])
                start = time.perf_counter()
                storage.append(pack_delta(decision.writes), model)
                slowest = max(slowest, time.perf_counter() - start)
                model.take(decision)
                if timestamp % 100 == 0:
                    snapshots |= {path.name for path in (folder / "server-0").glob("snapshot.?")}
            storage.close()
    finally:
        os.fsync = real_fsync
        shutil.rmtree(folder)
    return [
        Row("longest pause of an append, 128 MB live, a disk of 100 MB/s", f"{slowest * 1e3:.1f} ms",
            "a sync of all of it: 1,280 ms", slowest * 1e3, "ms", 100, False),
    ]  # fmt: skip


# -- several hosts ------------------------------------------------------------------------------------------


class Place(NamedTuple):
    """Where a master runs: the command that brings it there, and its options."""

    prefix: tuple[str, ...]
    options: tuple[str, ...]


HERE = Place((), ())


def _why_not() -> str | None:
    missing = [name for name in ("distributed", "cryptography") if find_spec(name) is None]
    return f"{' and '.join(missing)} are not installed" if missing else why_no_ssh() or why_not()


@contextmanager
def _hosts(count: int, with_dask: bool = False) -> Iterator[Place]:
    """The place of a master whose servers and clients are on *count* hosts, which it reaches by ssh or with Dask."""
    from tools.dev.lab_cluster import cluster_in_a_lab

    names = [f"host{number}" for number in range(count)]
    with cluster_in_a_lab(names) if with_dask else ssh_in_a_lab(names) as made:
        yield Place(made.prefix, tuple(made.options))


def _compare(there: Place, measure: Callable[[Place], float], times: int = 5) -> tuple[float, float, float]:
    """Measure in turn on the hosts and on one machine; returns both medians, and the median of the ratios."""
    return by_turns(lambda: measure(there), lambda: measure(HERE), times)


def _first_answer(place: Place) -> float:
    start = time.perf_counter()
    with conversation(*place.options, prefix=place.prefix) as talk:
        talk.do(cluster(5, 5) + "joinClient 99 0")
        return time.perf_counter() - start


def _get(place: Place) -> float:
    with conversation(*place.options, prefix=place.prefix) as talk:
        talk.do(cluster(5, 5) + "joinClient 99 0")
        return statistics.median(talk.do("") for _ in range(500))


def _grouped_puts(place: Place) -> float:
    with conversation(*place.options, prefix=place.prefix) as talk:
        talk.do(cluster(5, 5) + "joinClient 99 0")
        return talk.do(puts(20000, 1000, 16, 5))


def _stabilize(place: Place) -> float:
    with conversation("--gossip-interval", "0", *place.options, prefix=place.prefix) as talk:
        talk.do(cluster(5, 5) + "joinClient 99 0\n" + puts(4000, 4000, 800, 5))
        return talk.do("stabilize")


def _few_new(place: Place) -> float:
    with conversation("--gossip-interval", "0", *place.options, prefix=place.prefix) as talk:
        talk.do(cluster(5, 5) + "joinClient 99 0\n" + puts(1000, 1000, 16, 5) + "stabilize")
        measured = []
        for _ in range(21):
            talk.do(puts(10, 10, 16, 5))
            measured.append(talk.do("stabilize") - talk.do(""))
        return statistics.median(measured)


def hosts() -> list[Row]:
    """5 servers and 5 clients on 3 hosts, by ssh and with Dask."""
    if reason := _why_not():
        print(f"several hosts are not measured: {reason}", file=sys.stderr)
        return []
    return _three_hosts("3 hosts by ssh", False, 1.5) + _three_hosts("3 hosts with Dask", True, 3)


def _three_hosts(name: str, with_dask: bool, first_answer_goal: float) -> list[Row]:
    rows = []
    with _hosts(3, with_dask) as there:
        far, near, _ = _compare(there, _first_answer)
        rows.append(Row(f"{name}: 5 + 5 up, and the first answer", f"{far:.2f} s", f"one machine: {near:.2f} s",
                        far, "s", first_answer_goal, False))  # fmt: skip
        far, near, ratio = _compare(there, _get)
        rows.append(Row(f"{name}: a lone get", f"{far * 1e6:,.0f} µs", f"one machine: {near * 1e6:,.0f} µs",
                        ratio, "×", 2.5, False))  # fmt: skip
        far, near, ratio = _compare(there, _grouped_puts)
        rows.append(Row(f"{name}: 20,000 puts of 16 bytes, in groups", f"{20000 / far:,.0f}/s",
                        f"one machine: {20000 / near:,.0f}/s", 1 / ratio, "×", 0.5, True))  # fmt: skip
        far, near, ratio = _compare(there, _stabilize)
        rows.append(Row(f"{name}: stabilize of 5 with 4,000 new writes of 800 bytes", f"{far:.3f} s",
                        f"one machine: {near:.3f} s", ratio, "×", 2, False))  # fmt: skip
        far, near, ratio = _compare(there, _few_new)
        rows.append(Row(f"{name}: stabilize of 5 with 10 new writes", f"{far * 1e3:.2f} ms",
                        f"one machine: {near * 1e3:.2f} ms", ratio, "×", 2, False))  # fmt: skip
    return rows


def hosts_100() -> list[Row]:
    """100 servers and 100 clients on 4 hosts, fully connected."""
    if reason := _why_not():
        print(f"several hosts are not measured: {reason}", file=sys.stderr)
        return []
    script = cluster(100, 100) + puts(5000, 1000, 16, 100) + "stabilize\n" + prints(100)
    with _hosts(4) as there:
        far, near, ratio = _compare(there, lambda place: run_script(script, *place.options, prefix=place.prefix), 1)
    return [
        Row("4 hosts by ssh: 100 + 100, fully connected, 5,000 puts, stabilize, print", f"{far:.1f} s",
            f"one machine: {near:.1f} s", ratio, "×", 5, False)
    ]  # fmt: skip


# -- the picture in docs/performance.md ---------------------------------------------------------------------


def plot(path: str) -> None:
    """Draw how throughput, stabilize, joins and whole runs change with size, into a file. Needs matplotlib."""
    import matplotlib

    matplotlib.use("agg")
    from matplotlib import pyplot

    servers = [1, 2, 5, 10, 20, 35, 50]
    keys = [100, 1000, 10000, 100000]
    rates, fresh, idle_checks, few = [], [], [], []
    for count in servers:
        with conversation("--gossip-interval", "0") as talk:
            talk.do(cluster(count, count) + "joinClient 99 0")
            rates.append(20000 / talk.do(puts(20000, 1000, 16, count)))
            fresh.append(talk.do("stabilize") * 1e3)
            idle_checks.append(median(lambda: talk.do("stabilize") - talk.do("")) * 1e3)
    rates_by_keys = []
    for count in keys:
        with conversation("--gossip-interval", "0") as talk:
            talk.do(cluster(5, 5) + "joinClient 99 0")
            talk.do(puts(count, count, 16, 5) + "stabilize")
            rates_by_keys.append(20000 / talk.do(puts(20000, count, 16, 5)))
            talk.do("stabilize")

            def few_writes() -> float:
                talk.do(puts(10, 10, 16, 5))
                return talk.do("stabilize")

            few.append(median(few_writes, 11) * 1e3)
    figure, ((a, b), (c, d), (e, f)) = pyplot.subplots(3, 2, figsize=(10, 9.5), layout="constrained")
    a.plot(servers, rates, "o-")
    a.set(xlabel="servers, each with a client", ylabel="puts per second", title="Throughput: 20,000 puts of 16 bytes")
    b.plot(servers, fresh, "o-", label="after 20,000 puts over 1,000 keys")
    b.plot(servers, idle_checks, "s--", label="with nothing new")
    b.set(xlabel="servers, fully connected", ylabel="ms", title="stabilize", yscale="log")
    b.legend()
    c.semilogx(keys, rates_by_keys, "o-")
    c.set(xlabel="keys in the store", ylabel="puts per second", title="Throughput: 5 servers, 5 clients")
    d.semilogx(keys, few, "o-")
    d.set(xlabel="keys in the store", ylabel="ms", title="stabilize with 10 new writes, 5 servers")
    sizes = _sizes()
    e.semilogx(sizes, [cost * 1e3 for cost in _join_costs(sizes)], "o-")
    e.set(xlabel="servers, fully connected", ylabel="ms of CPU, all processes", title="The last joinServer")
    f.loglog(sizes, [*map(_run_mesh, sizes)], "o-")
    f.set(xlabel="servers, fully connected", ylabel="s", title="A whole run: start, 5,000 puts, stabilize, print")
    for axes in (a, c, d, e):
        axes.set_ylim(0, 1.1 * axes.get_ylim()[1])
    for axes in figure.axes:
        axes.grid(alpha=0.3)
    matplotlib.rcParams["svg.hashsalt"] = "daadkvs"
    figure.savefig(path, metadata={"Date": None} if path.endswith(".svg") else None)
