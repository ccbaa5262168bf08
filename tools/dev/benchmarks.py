"""The benchmarks, each with its goal: of clusters, of what programs and graders use, and of the report's page.

May live here: what is run, and what each figure is compared with. May not: how runs are made and measured
(measure.py), and what takes many servers, much data or several hosts (scale_benchmarks.py).
"""

from __future__ import annotations

import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import daadkvs
from rpc.tracing import read_run
from tools.dev.browser import NoBrowserError, launched, opened, started_playwright
from tools.dev.driver import ROOT
from tools.dev.measure import (
    Row,
    bare_cpu_seconds,
    bare_put_seconds,
    by_turns,
    cluster,
    conversation,
    cpu_seconds,
    median,
    memory_of,
    peak_of,
    prints,
    puts,
    run_script,
    whole,
)
from tools.dev.scale_benchmarks import (
    disk,
    gossip_50,
    hosts,
    hosts_100,
    large_values,
    scale_50,
    scale_200,
    scale_1000,
    slow_disk,
)
from tools.report.builder import tell


def interpreters(count: int) -> float:
    """Measure how long it takes to start and end so many bare interpreters, one after another."""
    start = time.perf_counter()
    for _ in range(count):
        subprocess.run([sys.executable, "-c", ""], check=True)
    return time.perf_counter() - start


def _whole_run(name: str, script: str, goal: float) -> list[Row]:
    seconds, bare, ratio = by_turns(lambda: run_script(script), lambda: interpreters(16), 7)
    baseline = f"16 bare interpreters: {bare * 1e3:,.0f} ms"
    return [Row(f"{name}: whole run", f"{seconds * 1e3:,.0f} ms", baseline, ratio, "×", goal, False)]


def puts_16() -> list[Row]:
    return _whole_run("20,000 puts of 16 bytes, 5 + 5, stabilize, print", whole(20000, 1000, 16), 2.5)


def puts_800() -> list[Row]:
    return _whole_run("4,000 puts of 800 bytes, 5 + 5, stabilize, print", whole(4000, 1000, 800), 2)


def mixed() -> list[Row]:
    chance = random.Random(1)
    lines = []
    for number in range(20000):
        client, key = 100 + chance.randrange(25), chance.randrange(40)
        lines.append(f"put {client} k{key} v{number}" if number % 2 else f"get {client} k{key}")
    return _whole_run(
        "20,000 puts and gets, 25 clients, 5 servers, 40 keys", cluster(5, 25) + "\n".join(lines) + "\n", 4
    )


def long_script() -> list[Row]:
    """The CPU time of a put and of a get among many, in the master, the clients and the servers together."""
    rows = []
    fill = "v" * 16
    for name, line, goal in (("put", f"put 100 key%d {fill}", 8), ("get", "get 100 key%d", 10)):
        found, bares = [], []
        for _ in range(3):
            bares.append(bare_cpu_seconds(line.encode()))
            found.append(sum(_cpu_of_each(line.replace("100", "%d", 1)).values()))
        ratio = statistics.median(each / bare for each, bare in zip(found, bares, strict=True))
        cost, bare = (f"{statistics.median(column) * 1e6:.1f} µs" for column in (found, bares))
        baseline = f"the same data in one bare process: {bare}"
        rows.append(Row(f"a {name} in a long script: CPU of all processes", cost, baseline, ratio, "×", goal, False))
    return rows


def _cpu_of_each(line: str, count: int = 200_000) -> dict[str, float]:
    """The CPU time, for each line, that processes of each kind take; *line* has places for a client and a number."""
    with conversation("--gossip-interval", "0") as talk:
        talk.do(cluster(5, 5) + "joinClient 99 0\n" + puts(1000, 1000, 16, 5, "key"))
        kinds = {"master": [talk.process.pid], "clients": talk.pids("client 1"), "servers": talk.pids("server ")}
        before = {kind: cpu_seconds(pids) for kind, pids in kinds.items()}
        talk.do("\n".join(line % (100 + number % 5, number % 1000) for number in range(count)))
        return {kind: (cpu_seconds(pids) - before[kind]) / count for kind, pids in kinds.items()}


def lock_step() -> list[Row]:
    pairs, gets, bares = [], [], []
    for _ in range(5):
        bares.append(bare_put_seconds(16))
        with conversation() as talk:
            talk.do("joinServer 0\njoinServer 1\njoinClient 99 0\njoinClient 5 0")
            pair, get = [], []
            for number in range(500):
                start = time.perf_counter()
                talk.input.write(b"put 5 k v%015d\nget 5 k\n" % number)
                talk.output.read(1 << 16)
                middle = time.perf_counter()
                talk.input.write(b"get 5 k\n")
                talk.output.read(1 << 16)
                pair.append(middle - start)
                get.append(time.perf_counter() - middle)
        pairs.append(statistics.median(pair))
        gets.append(statistics.median(get))
    bare, pair_seconds, get_seconds = map(statistics.median, (bares, pairs, gets))
    return [
        Row("lock-step: put and get of a key", f"{pair_seconds * 1e6:,.0f} µs",
            f"two bare round trips: {bare * 2e6:,.0f} µs", pair_seconds / bare / 2, "×", 5.5, False),
        Row("lock-step: a lone get", f"{get_seconds * 1e6:,.0f} µs", f"a bare round trip: {bare * 1e6:,.0f} µs",
            get_seconds / bare, "×", 6.5, False),
    ]  # fmt: skip


def start_up() -> list[Row]:
    seconds, bare, ratio = by_turns(lambda: run_script(whole(40, 40, 16)), lambda: interpreters(16), 7)
    empty, two, _ = by_turns(lambda: run_script(""), lambda: interpreters(2), 15)
    return [
        Row("an empty script", f"{empty * 1e3:.1f} ms", f"two bare interpreters: {two * 1e3:.1f} ms",
            (empty - two) * 1e3, "ms more", 45, False),
        Row("5 + 5 up, 40 puts, stabilize, print, exit", f"{seconds * 1e3:,.0f} ms",
            f"16 bare interpreters: {bare * 1e3:,.0f} ms", ratio, "×", 1.2, False),
    ]  # fmt: skip


def stabilize() -> list[Row]:
    rows = []
    nothing: dict[int, float] = {}
    ten: dict[int, float] = {}
    for keys in (1000, 100000):
        with conversation("--gossip-interval", "0") as talk:
            talk.do(cluster(5, 5) + "joinClient 99 0\n" + puts(keys, keys, 16, 5) + "stabilize")
            nothing[keys] = median(lambda: talk.do("stabilize") - talk.do(""), 21)
            some = []
            for _ in range(11):
                talk.do(puts(10, 10, 16, 5))
                some.append(talk.do("stabilize") - talk.do(""))
            ten[keys] = statistics.median(some)
    rows.append(Row("stabilize of 5 with nothing new, 100,000 keys", f"{nothing[100000] * 1e3:.2f} ms", "",
                    nothing[100000] * 1e3, "ms", 10, False))  # fmt: skip
    rows.append(Row("stabilize of 5 with nothing new, 100,000 keys, compared with 1,000",
                    f"{nothing[100000] * 1e3:.2f} ms",
                    f"{nothing[1000] * 1e3:.2f} ms", nothing[100000] / nothing[1000], "×", 1.5, False))  # fmt: skip
    rows.append(Row("stabilize of 5 with 10 new writes, 100,000 keys, compared with 1,000",
                    f"{ten[100000] * 1e3:.2f} ms",
                    f"{ten[1000] * 1e3:.2f} ms", ten[100000] / ten[1000], "×", 1.5, False))  # fmt: skip

    def new_writes() -> float:
        with conversation("--gossip-interval", "0") as talk:
            talk.do(cluster(5, 5) + "joinClient 99 0\n" + puts(4000, 4000, 800, 5))
            return talk.do("stabilize")

    seconds = median(new_writes)
    rows.append(
        Row("stabilize of 5 with 4,000 new writes of 800 bytes", f"{seconds:.3f} s", "", seconds, "s", 0.25, False)
    )
    return rows


def chain_50() -> list[Row]:
    lines = []
    for server in range(50):
        lines.append(f"joinServer {server}")
        lines += [f"breakConnection {server} {other}" for other in range(server - 1)]
    lines += [f"joinClient {100 + client} {client}" for client in range(50)]
    start_script = "\n".join(lines) + "\njoinClient 99 0\n" + puts(500, 500, 16, 50)
    steps, totals = [], []
    for _ in range(3):
        start = time.perf_counter()
        with conversation() as talk:
            talk.do(start_script)
            steps.append(talk.do("stabilize"))
            talk.do(prints(50))
        totals.append(time.perf_counter() - start)
    step, total = statistics.median(steps), statistics.median(totals)
    return [
        Row("stabilize of a chain of 50 with 500 new writes", f"{step:.2f} s", "", step, "s", 2, False),
        Row("whole run of the chain of 50, with 50 clients and 50 prints", f"{total:.1f} s", "", total, "s", 25, False),
    ]


def profile() -> None:
    """Print the CPU time that a put takes in the processes of each kind, summed over all of that kind."""
    for kind, seconds in _cpu_of_each(f"put %d key%d {'v' * 16}").items():
        print(f"{kind}: {seconds * 1e6:.1f} µs of CPU for each put")


def memory() -> list[Row]:
    with conversation("--gossip-interval", "0") as talk:
        talk.do("joinServer 0\njoinClient 99 0\njoinServer 1\nbreakConnection 0 1\njoinClient 100 1")
        full, empty = [pid for number in (1, 0) for pid in talk.pids(f"server {number} ")]
        talk.do(puts(100000, 100000, 16, 1))
        megabytes = (memory_of(full) - memory_of(empty)) / 1e6
    return [Row("memory of 100,000 keys with 16-byte values", f"{megabytes:.0f} MB", "", megabytes, "MB", 100, False)]


def transfer() -> list[Row]:
    """Bring 200 MB to a server that has just joined: the time, and the peak memory of both processes."""
    with conversation("--gossip-interval", "0") as talk:
        talk.do("joinServer 0\njoinClient 99 0\njoinClient 100 0")
        for number in range(20):
            talk.do(puts(1000, 1000, 10000, 1, f"p{number}-"))
        sender = talk.pids("server 0 ")[0]
        before = memory_of(sender)
        talk.do("joinServer 1")
        receiver = talk.pids("server 1 ")[0]
        seconds = talk.do("stabilize")
        after = max(memory_of(sender), before), memory_of(receiver)
        peaks = [peak_of(sender), peak_of(receiver)]
    return [
        Row("200 MB to a server that has just joined", f"{seconds:.1f} s", "", seconds, "s", 30, False),
        Row("peak memory of sender and receiver of these 200 MB", f"{max(peaks) / 1e6:.0f} MB",
            f"at rest {max(after) / 1e6:.0f} MB", max(peaks) / max(after), "×", 1.5, False),
    ]  # fmt: skip


def recovery() -> list[Row]:
    def recover() -> float:
        with conversation("--gossip-interval", "0") as talk:
            talk.do("joinServer 0\njoinServer 1\njoinClient 99 0\njoinClient 100 1\n" + puts(100000, 100000, 16, 1))
            talk.do("killServer 1")
            return talk.do("joinServer 1")

    seconds = median(recover, 3)
    return [Row("revival of a server with 100,000 keys", f"{seconds:.2f} s", "", seconds, "s", 1, False)]


def idle() -> list[Row]:
    with conversation() as talk:
        talk.do(cluster(5, 5) + "joinClient 99 0\n" + puts(100, 100, 16, 5))
        time.sleep(3)  # until gossip has come to rest
        pids = [talk.process.pid, *talk.pids("")]
        before = cpu_seconds(pids)
        time.sleep(10)
        seconds = cpu_seconds(pids) - before
    return [Row("CPU of 5 + 5 idle for 10 s", f"{seconds:.2f} s", "", seconds, "s", 0.1, False)]


def delays() -> list[Row]:
    """Between two servers and --delay 20ms: how long each message was under way, measured at its two ends."""
    with tempfile.TemporaryDirectory(prefix="daadkvs-bench-") as folder:
        script = cluster(2, 1) + "".join(f"put 100 k{number} v\nstabilize\n" for number in range(100))
        run_script(script, "--gossip-interval", "0", "--delay", "20ms", "--trace", folder)
        story = tell(read_run(Path(folder)))
    ends = [(story.events[one.sent], story.events[one.received]) for one in story.messages if one.name == "pull"]
    times = [received.time - sent.time for sent, received in ends]
    off = abs(statistics.median(times) - 20_000) / 1e3
    figure = f"{statistics.median(times) / 1e3:.2f} ms, of {len(times)} messages"
    return [Row("a message under --delay 20ms, from one end to the other", figure, "20 ms", off, "ms off", 2, False)]


def records() -> list[Row]:
    """How much throughput is left with --trace and --history, with many commands under way and with one at a time."""
    rows = []
    grouped, alone = whole(20000, 1000, 16), whole(3000, 1000, 16)
    for option in ("--trace", "--history"):
        for how, script, options in (("pipelined", grouped, ()), ("one by one", alone, ("--no-pipeline",))):
            shares, seconds = [], []
            for _ in range(5):
                with tempfile.TemporaryDirectory() as folder:
                    plain = run_script(script, *options)
                    seconds.append(run_script(script, *options, option, os.path.join(folder, "records")))
                    shares.append(plain / seconds[-1])
            took = f"{statistics.median(seconds):.2f} s"
            share = statistics.median(shares)
            rows.append(Row(f"puts with {option}, {how}", took, "a run without the option", share, "×", 0.7, True))
    return rows


# -- what programs and graders use --------------------------------------------------------------------------

SCRIPTS = 250


def programs() -> list[Row]:
    """`import daadkvs`, the start of a `Run`, and its gets one by one."""

    def imported() -> float:
        text = "import time; start = time.perf_counter(); import daadkvs; print(time.perf_counter() - start)"
        done = subprocess.run([sys.executable, "-E", "-c", text], cwd=ROOT, capture_output=True, check=True)
        return float(done.stdout)

    def started() -> float:
        start = time.perf_counter()
        with daadkvs.Run() as run:
            run.script(cluster(5, 5))
        return time.perf_counter() - start

    imported()  # compiles it
    milliseconds = median(imported, 9) * 1e3
    seconds, plain, ratio = by_turns(started, lambda: run_script(cluster(5, 5)), 7)
    with daadkvs.Run(gossip_interval=0, trace=False) as run:
        run.script(cluster(5, 5) + "put 100 k v\n")

        def gets() -> float:
            start = time.perf_counter()
            for _ in range(1000):
                run.get(100, "k")
            return 1000 / (time.perf_counter() - start)

        rate = median(gets)
    return [
        Row("import daadkvs", f"{milliseconds:.1f} ms", "", milliseconds, "ms", 20, False),
        Row("a Run with 5 + 5, up and down", f"{seconds * 1e3:.0f} ms", f"./master: {plain * 1e3:.0f} ms",
            ratio, "×", 1.3, False),
        Row("gets through a Run, one by one", f"{rate:,.0f}/s", "", rate, "/s", 2000, True),
    ]  # fmt: skip


def _short_script(chance: random.Random) -> str:
    """A script of 12 lines, ten of which start 5 servers and 5 clients."""
    put = f"put {100 + chance.randrange(5)} k{chance.randrange(3)} v{chance.randrange(100)}\n"
    client, server = 100 + chance.randrange(5), chance.randrange(5)
    return cluster(5, 5) + put + chance.choice([f"get {client} k0\n", f"printStore {server}\n", "stabilize\n"])


def many() -> list[Row]:
    """Many short scripts: run by scripts/many.py, and our own master graded by them."""
    chance = random.Random(1)
    rows = []
    with tempfile.TemporaryDirectory() as folder:
        for number in range(SCRIPTS):
            Path(folder, f"{number:03}.txt").write_text(_short_script(chance))
        for name, options in (("many", ()), ("grade", ("--master", str(ROOT / "master.py")))):
            command = [sys.executable, ROOT / "scripts" / f"{name}.py", folder, *options]
            start = time.perf_counter()
            subprocess.run(command, capture_output=True, check=True)
            thousand = (time.perf_counter() - start) * 1000 / SCRIPTS
            what = f"1,000 scripts of 12 lines, 5 + 5, by scripts/{name}.py (from {SCRIPTS})"
            rows.append(Row(what, f"{thousand:.0f} s", "", thousand, "s", 60, False))
    return rows


# -- the page of a large run --------------------------------------------------------------------------------

OPERATIONS = 10_000
FAULTS = ("--partition-every", "60", "--kill-every", "60", "--move-every", "30", "--stabilize-every", "150")
TRIES = 3

PEAK = """
import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)
"""
"""Runs a program and says how much memory it had at most. It is small itself, since Linux counts a parent's memory."""


def report() -> list[Row]:
    """Figures of the page of a run with faults of all kinds."""
    return list(_rows())


def _rows() -> Iterator[Row]:
    what = f"the page of {OPERATIONS:,} operations"
    with tempfile.TemporaryDirectory(prefix="daadkvs-bench-") as folder:
        trace, page = Path(folder, "trace"), Path(folder, "report.html")
        options = ("--operations", str(OPERATIONS), "--servers", "6", "--clients", "8", *FAULTS)
        command = [sys.executable, str(ROOT / "scripts" / "generate.py"), *options]
        script = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        run_script(script, "--trace", str(trace))
        command = [sys.executable, str(ROOT / "scripts" / "report.py"), str(trace), "-o", str(page)]
        start = time.perf_counter()
        measured = subprocess.run([sys.executable, "-c", PEAK, *command], stdout=subprocess.PIPE, check=True).stdout
        seconds = time.perf_counter() - start
        size, peak = page.stat().st_size / 1e6, int(measured.split()[-1]) / 1024
        yield Row(f"{what}: written", f"{seconds:.1f} s", "", seconds, "s", 10.0, False)
        yield Row(f"{what}: memory while it is written", f"{peak:.0f} MB", "", peak, "MB", 250.0, False)
        yield Row(f"{what}: size", f"{size:.1f} MB", "", size, "MB", 8.0, False)
        try:
            loaded = min(_load_seconds(page) for _ in range(TRIES))
        except NoBrowserError:
            return
        yield Row(f"{what}: loaded", f"{loaded:.2f} s", "", loaded, "s", 1.0, False)


def _load_seconds(page: Path) -> float:
    with started_playwright() as playwright, launched(playwright) as browser, opened(browser, page) as shown:
        milliseconds: float = shown.evaluate("performance.getEntriesByName('ready')[0].startTime")
        return milliseconds / 1000


# -- all of them --------------------------------------------------------------------------------------------

BENCHMARKS: dict[str, Callable[[], list[Row]]] = {
    "puts-16": puts_16,
    "puts-800": puts_800,
    "mixed": mixed,
    "long-script": long_script,
    "lock-step": lock_step,
    "start-up": start_up,
    "stabilize": stabilize,
    "chain-50": chain_50,
    "scale-50": scale_50,
    "scale-200": scale_200,
    "scale-1000": scale_1000,
    "gossip-50": gossip_50,
    "large-values": large_values,
    "memory": memory,
    "transfer": transfer,
    "recovery": recovery,
    "disk": disk,
    "slow-disk": slow_disk,
    "idle": idle,
    "delays": delays,
    "records": records,
    "report": report,
    "hosts": hosts,
    "hosts-100": hosts_100,
    "programs": programs,
    "many": many,
}
