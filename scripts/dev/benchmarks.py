"""The registry of all benchmarks, and the benchmarks of small clusters, the Python API and reports."""

import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from pathlib import Path

import daadkvs
from base.diagnostics.tracing import read_run
from base.system import process_table
from scripts.dev import workload_benchmarks
from scripts.dev.baselines import bare_cpu_seconds, bare_put_seconds, floor_seconds
from scripts.dev.batch_benchmarks import batches, interleaved
from scripts.dev.browser import NoBrowserError, launched, opened, started_playwright
from scripts.dev.clock_benchmarks import long_pull, siblings
from scripts.dev.driver import ROOT
from scripts.dev.host_benchmarks import hosts, hosts_100
from scripts.dev.measure import (
    Row,
    alternate,
    cluster,
    compare_times,
    cpu_seconds,
    duration,
    median,
    prints,
    put_script,
    puts,
    run_script,
    timed_master,
)
from scripts.dev.scale_benchmarks import scale_50, scale_200, scale_1000
from scripts.dev.tool_benchmarks import SHAPES, measure_tool, prepare_report, usage
from tools.report.builder import build_timeline


def interpreters(count: int) -> float:
    """Return the seconds to start and exit *count* bare interpreters in sequence."""
    start = time.perf_counter()
    for _ in range(count):
        subprocess.run([sys.executable, "-c", ""], check=True)
    return time.perf_counter() - start


def _whole_run(name: str, script: str, goal: float | None) -> list[Row]:
    name = f"{name}: whole run, against 16 bare interpreters"
    return [compare_times(name, partial(run_script, script), partial(interpreters, 16), goal, 7)]


def distinct_puts() -> list[Row]:
    return _whole_run("20,000 puts of 16 bytes to distinct keys, stabilize, print", put_script(20000, 20000, 16), None)


def puts_16() -> list[Row]:
    return _whole_run("20,000 puts of 16 bytes to 1,000 keys, stabilize, print", put_script(20000, 1000, 16), 2.5)


def puts_800() -> list[Row]:
    return _whole_run("4,000 puts of 800 bytes to 1,000 keys, stabilize, print", put_script(4000, 1000, 800), 2)


def mixed() -> list[Row]:
    rng = random.Random(1)
    lines = []
    for number in range(20000):
        client, key = 100 + rng.randrange(25), rng.randrange(40)
        lines.append(f"put {client} k{key} v{number}" if number % 2 else f"get {client} k{key}")
    return _whole_run(
        "20,000 puts and gets, 25 clients, 5 servers, 40 keys", cluster(5, 25) + "\n".join(lines) + "\n", 4
    )


def long_script() -> Iterator[Row]:
    """Measure the CPU time of a batched put and get, summed over all processes."""

    def total(line: str) -> float:
        return sum(_cpu_of_each(line.replace("100", "%d", 1)).values())

    for command, line, goal in (("put", f"put 100 key%d {'v' * 16}", 9), ("get", "get 100 key%d", 10)):
        name = f"a {command} in a long script: CPU of all processes, against one bare process"
        yield compare_times(name, partial(total, line), partial(bare_cpu_seconds, line.encode()), goal, 3)


def _cpu_of_each(line: str, count: int = 200_000) -> dict[str, float]:
    """Return the CPU time per line for each kind of process. *line* has placeholders for a client and a key."""
    with timed_master("--gossip-interval", "0") as master:
        master.do(cluster(5, 5) + "joinClient 99 0\n" + puts(1000, 1000, 16, 5, "key"))
        kinds = {"master": [master.process.pid], "clients": master.pids("client 1"), "servers": master.pids("server ")}
        before = {kind: cpu_seconds(pids) for kind, pids in kinds.items()}
        master.do("\n".join(line % (100 + number % 5, number % 1000) for number in range(count)))
        return {kind: (cpu_seconds(pids) - before[kind]) / count for kind, pids in kinds.items()}


def lock_step() -> Iterator[Row]:
    pairs, gets, bares = [], [], []
    for _ in range(5):
        bares.append(bare_put_seconds(16))
        with timed_master() as master:
            master.do("joinServer 0\njoinServer 1\njoinClient 99 0\njoinClient 5 0")
            pair, get = [], []
            for number in range(500):
                start = time.perf_counter()
                master.input.write(b"put 5 k v%015d\nget 5 k\n" % number)
                master.output.read(1 << 16)
                middle = time.perf_counter()
                master.input.write(b"get 5 k\n")
                master.output.read(1 << 16)
                pair.append(middle - start)
                get.append(time.perf_counter() - middle)
        pairs.append(statistics.median(pair))
        gets.append(statistics.median(get))
    trip, both, one = map(statistics.median, (bares, pairs, gets))
    name = "lock-step: a put and a get, against two bare round trips"
    yield Row(name, duration(both), duration(2 * trip), both / trip / 2, "×", 7)
    yield Row("lock-step: one get, against a bare round trip", duration(one), duration(trip), one / trip, "×", 7)


def start_up() -> Iterator[Row]:
    yield from _whole_run("40 puts, stabilize, print", put_script(40, 40, 16), 1.2)
    empty, two, _ = alternate(partial(run_script, ""), partial(interpreters, 2), 15)
    name = "an empty script, against two bare interpreters"
    yield Row(name, duration(empty), duration(two), (empty - two) * 1e3, "ms more")
    name = "20 puts, stabilize, print: whole run, against 16 forked RPyC processes"
    yield compare_times(name, partial(run_script, put_script(20, 20, 16)), floor_seconds, 3, 31)


def stabilize() -> list[Row]:
    rows = []
    nothing: dict[int, float] = {}
    ten: dict[int, float] = {}
    for keys in (1000, 100000):
        with timed_master("--gossip-interval", "0") as master:
            master.do(cluster(5, 5) + "joinClient 99 0\n" + puts(keys, keys, 16, 5) + "stabilize")
            nothing[keys] = median(lambda: master.do("stabilize") - master.do(""), 21)
            some = []
            for _ in range(11):
                master.do(puts(10, 10, 16, 5))
                some.append(master.do("stabilize") - master.do(""))
            ten[keys] = statistics.median(some)
    for what, times in (("nothing new", nothing), ("10 new writes", ten)):
        large, small = times[100000], times[1000]
        name = f"stabilize of 5 with {what}, 100,000 keys, compared with 1,000"
        rows.append(Row(name, f"{large * 1e3:.2f} ms", f"{small * 1e3:.2f} ms", large / small, "×", 1.5))

    def new_writes() -> float:
        with timed_master("--gossip-interval", "0") as master:
            master.do(cluster(5, 5) + "joinClient 99 0\n" + puts(4000, 4000, 800, 5))
            return master.do("stabilize")

    seconds = median(new_writes)
    rows.append(Row("stabilize of 5 with 4,000 new writes of 800 bytes", f"{seconds:.3f} s", "", seconds, "s", 5))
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
        with timed_master() as master:
            master.do(start_script)
            steps.append(master.do("stabilize"))
            master.do(prints(50))
        totals.append(time.perf_counter() - start)
    step, total = statistics.median(steps), statistics.median(totals)
    return [
        Row("stabilize of a chain of 50 with 500 new writes", f"{step:.2f} s", "", step, "s"),
        Row("whole run of the chain of 50, with 50 clients and 50 prints", f"{total:.1f} s", "", total, "s"),
    ]


def profile() -> None:
    """Print the CPU time that a put takes in the processes of each kind, summed over all of that kind."""
    for kind, seconds in _cpu_of_each(f"put %d key%d {'v' * 16}").items():
        print(f"{kind}: {seconds * 1e6:.1f} µs of CPU for each put")


def memory() -> list[Row]:
    with timed_master("--gossip-interval", "0") as master:
        master.do("joinServer 0\njoinClient 99 0\njoinServer 1\nbreakConnection 0 1\njoinClient 100 1")
        full, empty = [pid for number in (1, 0) for pid in master.pids(f"server {number} ")]
        master.do(puts(100000, 100000, 16, 1))
        megabytes = (process_table.private_memory(full) - process_table.private_memory(empty)) / 1e6
    return [Row("memory of 100,000 keys with 16-byte values", f"{megabytes:.0f} MB", "", megabytes, "MB", 100)]


def transfer() -> Iterator[Row]:
    """Measure the time and peak memory of replicating 200 MB to a new server."""
    with timed_master("--gossip-interval", "0") as master:
        master.do("joinServer 0\njoinClient 99 0\njoinClient 100 0")
        for number in range(20):
            master.do(puts(1000, 1000, 10000, 1, f"p{number}-"))
        sender = master.pids("server 0 ")[0]
        before = process_table.private_memory(sender)
        master.do("joinServer 1")
        receiver = master.pids("server 1 ")[0]
        seconds = master.do("stabilize")
        after = max(process_table.private_memory(sender), before), process_table.private_memory(receiver)
        peaks = [process_table.memory(sender, "VmHWM"), process_table.memory(receiver, "VmHWM")]
    yield Row("200 MB to a server that has just joined", f"{seconds:.1f} s", "", seconds, "s")
    name, peak, rest = "peak memory of sender and receiver of these 200 MB", max(peaks) / 1e6, max(after) / 1e6
    yield Row(name, f"{peak:.0f} MB", f"at rest {rest:.0f} MB", peak / rest, "×", 1.5)


def recovery() -> list[Row]:
    def recover() -> float:
        with timed_master("--gossip-interval", "0") as master:
            master.do("joinServer 0\njoinServer 1\njoinClient 99 0\njoinClient 100 1\n" + puts(100000, 100000, 16, 1))
            master.do("killServer 1")
            return master.do("joinServer 1")

    seconds = median(recover, 3)
    return [Row("recovery of a server with 100,000 keys", f"{seconds:.2f} s", "", seconds, "s")]


def idle() -> list[Row]:
    with timed_master() as master:
        master.do(cluster(5, 5) + "joinClient 99 0\n" + puts(100, 100, 16, 5))
        time.sleep(3)  # until gossip has stopped
        pids = [master.process.pid, *master.pids("")]
        before = cpu_seconds(pids)
        time.sleep(10)
        seconds = cpu_seconds(pids) - before
    return [Row("CPU of 5 servers, 5 clients idle for 10 s", f"{seconds:.2f} s", "", seconds, "s")]


def delays() -> list[Row]:
    """Measure the actual latency of messages between two servers under --delay 20ms."""
    with tempfile.TemporaryDirectory(prefix="daadkvs-bench-") as folder:
        script = cluster(2, 1) + "".join(f"put 100 k{number} v\nstabilize\n" for number in range(100))
        run_script(script, "--gossip-interval", "0", "--delay", "20ms", "--trace", folder)
        timeline = build_timeline(read_run(Path(folder)))
    ends = [
        (timeline.events[one.sent], timeline.events[one.received]) for one in timeline.messages if one.name == "pull"
    ]
    times = [received.time - sent.time for sent, received in ends]
    off = abs(statistics.median(times) - 20_000) / 1e3
    figure = f"{statistics.median(times) / 1e3:.2f} ms, of {len(times)} messages"
    return [Row("a message under --delay 20ms, from one end to the other", figure, "20 ms", off, "ms off", 2)]


def records() -> list[Row]:
    """Measure the relative throughput with --trace and --history, batched and unbatched."""
    rows = []
    batched, unbatched = put_script(20000, 1000, 16), put_script(3000, 1000, 16)
    for option in ("--trace", "--history"):
        for how, script, options in (("batched", batched, ()), ("one at a time", unbatched, ("--no-pipeline",))):
            shares, seconds = [], []
            for _ in range(5):
                with tempfile.TemporaryDirectory() as folder:
                    plain = run_script(script, *options)
                    seconds.append(run_script(script, *options, option, os.path.join(folder, "records")))
                    shares.append(plain / seconds[-1])
            took = f"{statistics.median(seconds):.2f} s"
            share, goal = statistics.median(shares), 0.7 if options else 0.5
            rows.append(Row(f"puts with {option}, {how}", took, "a run without the option", share, "×", goal, True))
    return rows


SCRIPTS = 250


def programs() -> Iterator[Row]:
    """Measure `import daadkvs`, starting a `Run`, and its gets."""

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
    yield Row("import daadkvs", f"{milliseconds:.1f} ms", "", milliseconds, "ms")
    name = "a Run with 5 servers, 5 clients, start and stop, against ./master"
    yield compare_times(name, started, partial(run_script, cluster(5, 5)), 1.3, 7)
    with daadkvs.Run(gossip_interval=0, trace=False) as run:
        run.script(cluster(5, 5) + "put 100 k v\n")

        def gets() -> float:
            start = time.perf_counter()
            for _ in range(1000):
                run.get(100, "k")
            return 1000 / (time.perf_counter() - start)

        rate = median(gets)
    yield Row("gets through a Run, one at a time", f"{rate:,.0f}/s", "", rate, "/s")


def _short_script(rng: random.Random) -> str:
    """Return a 12-line script that starts 5 servers and 5 clients."""
    put = f"put {100 + rng.randrange(5)} k{rng.randrange(3)} v{rng.randrange(100)}\n"
    client, server = 100 + rng.randrange(5), rng.randrange(5)
    return cluster(5, 5) + put + rng.choice([f"get {client} k0\n", f"printStore {server}\n", "stabilize\n"])


def many() -> list[Row]:
    """Measure running and grading many short scripts."""
    rng = random.Random(1)
    rows = []
    with tempfile.TemporaryDirectory() as folder:
        for number in range(SCRIPTS):
            Path(folder, f"{number:03}.txt").write_text(_short_script(rng))
        for name, options in (("many", ()), ("grade", ("--master", str(ROOT / "master.py")))):
            command = [sys.executable, f"{ROOT}/scripts/{name}.py", folder, *options]
            start = time.perf_counter()
            subprocess.run(command, capture_output=True, check=True)
            thousand = (time.perf_counter() - start) * 1000 / SCRIPTS
            what = f"1,000 scripts of 12 lines, 5 servers, 5 clients, by scripts/{name}.py (from {SCRIPTS})"
            rows.append(Row(what, f"{thousand:.0f} s", "", thousand, "s"))
    return rows


OPERATIONS = 10_000
TRIES = 3


def report() -> Iterator[Row]:
    """Measure the HTML report of a long run with every kind of fault."""
    what = f"report of {OPERATIONS:,} operations"
    with tempfile.TemporaryDirectory(prefix="daadkvs-bench-") as folder:
        command, page = prepare_report(Path(folder), OPERATIONS), Path(folder, "report.html")
        start = time.perf_counter()
        status, _, peak = usage(command)
        seconds = time.perf_counter() - start
        if status:
            raise RuntimeError(f"report failed with status {status}")
        size = page.stat().st_size / 1e6
        yield Row(f"{what}: written", f"{seconds:.1f} s", "", seconds, "s")
        yield Row(f"{what}: memory while it is written", f"{peak:.0f} MB", "", peak, "MB", 250.0)
        yield Row(f"{what}: size", f"{size:.1f} MB", "", size, "MB", 8.0)
        try:
            loaded = min(_load_seconds(page) for _ in range(TRIES))
        except NoBrowserError:
            return
        yield Row(f"{what}: loaded", f"{loaded:.2f} s", "", loaded, "s")


def _load_seconds(page: Path) -> float:
    with started_playwright() as playwright, launched(playwright) as browser, opened(browser, page) as shown:
        milliseconds: float = shown.evaluate("performance.getEntriesByName('ready')[0].startTime")
        return milliseconds / 1000


BENCHMARKS: dict[str, Callable[[], Iterable[Row]]] = {
    "distinct-puts": distinct_puts,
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
    "memory": memory,
    "transfer": transfer,
    "recovery": recovery,
    "idle": idle,
    "delays": delays,
    "records": records,
    "report": report,
    "hosts": hosts,
    "hosts-100": hosts_100,
    "programs": programs,
    "many": many,
    "batches": batches,
    "interleaved": interleaved,
    "snapshot-recovery": workload_benchmarks.snapshot_recovery,
    "outcomes": workload_benchmarks.outcomes,
    "siblings": siblings,
    "long-pull": long_pull,
    "restarts": workload_benchmarks.restarts,
    "why-record": workload_benchmarks.why_record,
    "non-ascii": workload_benchmarks.non_ascii,
    "frozen": workload_benchmarks.frozen_servers,
    **{f"{tool}-shapes": partial(measure_tool, tool) for tool in SHAPES},
}
