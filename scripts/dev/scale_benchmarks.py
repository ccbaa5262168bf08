"""Benchmarks of large clusters."""

import random
import re
import statistics
import sys
import time
from contextlib import ExitStack
from itertools import pairwise
from pathlib import Path

from base.system import process_table
from scripts.dev.measure import Row, cluster, cpu_seconds, median, prints, puts, run_script, timed_master

CLIENTS = 1000
"""The id of the first client; the servers have smaller ones."""


def scale_50() -> list[Row]:
    """Measure whole runs of 50 servers and 50 clients, as a full mesh and as a random tree."""
    return _whole_runs(50, 3)


def scale_200() -> list[Row]:
    """Measure whole runs of 200 servers and 200 clients, and each server's private memory."""
    rows = _whole_runs(200, 1)
    with timed_master("--gossip-interval", "0") as master:
        master.do(cluster(200, 200, CLIENTS) + "joinClient 999 0\n" + _writes(200) + "stabilize", 999)
        found = sorted(process_table.private_memory(pid) / 1e6 for pid in master.pids("server "))
    for which, megabytes in (("the median server", found[100]), ("the largest server", found[-1])):
        rows.append(
            Row(f"200 servers, 200 clients: private memory of {which}", f"{megabytes:.1f} MB", "", megabytes, "MB", 15)
        )
    return rows


SIZES = (10, 100, 1000)
"""Numbers of servers."""

REQUIRED_MEMORY = 12 << 30
"""How much memory 1,000 servers may need."""

JOINS = 9
"""The number of joins measured per cluster."""


def scale_1000() -> list[Row]:
    """Measure joins and whole runs in full meshes of 10, 100 and 1,000 servers."""
    rows, before, sizes = [], None, cluster_sizes()
    for servers, cost in zip(sizes, join_costs(sizes), strict=True):
        baseline, ratio = (f"with a tenth of them: {before * 1e3:.1f} ms", cost / before) if before else ("", 1.0)
        what = f"a join, as the last of {servers:,} servers: CPU of all processes"
        rows.append(Row(what, f"{cost * 1e3:.1f} ms", baseline, ratio, "×", 1.5 if before else None))
        before = cost
    for servers in sizes:
        seconds = run_mesh(servers)
        what = f"{servers:,} servers, {min(servers, 100)} clients, fully connected, 5,000 puts, stabilize, print"
        rows.append(Row(what, f"{seconds:.1f} s", "", seconds, "s"))
    return rows


def cluster_sizes() -> list[int]:
    """Return the cluster sizes that fit in this machine's memory."""
    return [*SIZES] if has_memory_for_1000_servers() else [*SIZES[:-1]]


def has_memory_for_1000_servers(required: int = REQUIRED_MEMORY) -> bool:
    """Check the available memory, and print a note if it is too little."""
    if _available_bytes() >= required:
        return True
    print(f"1,000 servers are not measured: they need {required >> 30} GiB of memory", file=sys.stderr)
    return False


def join_costs(sizes: list[int]) -> list[float]:
    """Return the total CPU seconds of one of the last joins, including its gossip, for each cluster size.

    The clusters run side by side and take turns. Much of a join is page allocation, which a virtual machine may do
    several times more slowly once any program uses a few gigabytes. A small cluster on its own may thus join twice as
    fast.
    """
    with ExitStack() as stack:
        masters = {size: stack.enter_context(timed_master()) for size in sizes}

        def used() -> list[float]:
            time.sleep(2)  # until gossip has stopped
            return [cpu_seconds([master.process.pid, *master.pids("")]) for master in masters.values()]

        for size, master in masters.items():
            master.do(cluster(size - JOINS, 1, CLIENTS), CLIENTS)
        readings = [used()]
        for left in range(JOINS, 0, -1):
            for size, master in masters.items():
                master.do(f"joinServer {size - left}", CLIENTS)
            readings.append(used())
    return [statistics.median(b - a for a, b in pairwise(column)) for column in zip(*readings, strict=True)]


def run_mesh(servers: int) -> float:
    clients = min(servers, 100)
    return _run(cluster(servers, clients, CLIENTS) + _writes(clients) + "stabilize\n" + prints(servers), servers)


def _available_bytes() -> int:
    found = re.search("^MemAvailable: *([0-9]+) kB", Path("/proc/meminfo").read_text(), re.MULTILINE)
    return int(found[1]) << 10 if found else 0


def _whole_runs(servers: int, times: int) -> list[Row]:
    rows = []
    for name, start in (("fully connected", cluster(servers, servers, CLIENTS)), ("in a random tree", _tree(servers))):
        script = start + _writes(servers) + "stabilize\n" + prints(servers)
        seconds = median(lambda: _run(script, servers), times)  # noqa: B023
        what = f"{servers} servers, {servers} clients, {name}, 5,000 puts, stabilize, print"
        rows.append(Row(what, f"{seconds:.1f} s", "", seconds, "s"))
    return rows


def _tree(servers: int) -> str:
    """Return commands that start servers which form a random tree, and a client at each of them."""
    rng = random.Random(1)
    lines = []
    for server in range(servers):
        parent = rng.randrange(server) if server else None
        lines.append(f"joinServer {server}\n")
        lines += [f"breakConnection {server} {other}\n" for other in range(server) if other != parent]
    lines += [f"joinClient {CLIENTS + client} {client}\n" for client in range(servers)]
    return "".join(lines)


def _writes(servers: int) -> str:
    return puts(5000, 500, 16, servers, first=CLIENTS)


def _run(script: str, servers: int) -> float:
    """Return the seconds that a script takes. Raises RuntimeError unless every store has the last put of each key."""
    last = dict(line.split()[2:] for line in script.splitlines() if line.startswith("put "))
    store = "".join(f"{key}:{value}\n" for key, value in sorted(last.items()))
    return run_script(script, expected=store * servers)
