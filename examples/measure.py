"""Measure the store in four experiments, and draw the results into measure.png. See docs/measure-the-store.md."""

import math
import statistics
import tempfile
import time
from itertools import combinations, pairwise
from pathlib import Path

from matplotlib import pyplot

from daadkvs import Run

SERVERS = [2, 4, 8, 16]
INTERVALS = [0.05, 0.1, 0.2]  # seconds
LOSSES = [0, 10, 20, 40]  # percent
READS = 60
PUTS = [100, 2000, 4000, 6000, 8000, 10000]
REPEATS = 5

WRITER, READER = 100, 101  # the ids of the clients


def build(run: Run, servers: int, topology: str) -> None:
    """Start a "mesh", a "ring" or a "chain", with the writer at server 0. New servers are linked to all others."""
    for server in range(servers):
        run.join_server(server)
    for one, other in combinations(range(servers), 2):
        if not {"mesh": True, "ring": other - one in (1, servers - 1), "chain": other - one == 1}[topology]:
            run.break_connection(one, other)
    run.join_client(WRITER, 0)
    run.stabilize()


def stabilize_cost(servers: int, topology: str) -> tuple[float, int]:
    """Return the milliseconds that stabilize takes after one put, and its messages between servers."""
    with Run(gossip_interval=0) as run:
        build(run, servers, topology)
        seconds = []
        for number in range(REPEATS):
            run.put(WRITER, "key", str(number))
            answer = run.stabilize()
            seconds.append(answer.seconds)
        messages = [message for message in run.messages() if message["line"] == answer.line]
    between_servers = [message for message in messages if "master" not in (message["sender"], message["receiver"])]
    return 1000 * statistics.median(seconds), len(between_servers)


def seconds_until_visible(interval: float, keep_writing: bool) -> float:
    """Return how long gossip takes to carry a put over four hops, or NaN if it doesn't arrive."""
    with Run(gossip_interval=interval, trace=False) as run:
        build(run, 5, "chain")
        run.join_client(READER, 4)
        time.sleep(2 * interval)  # let the gossip about the new links end
        run.put(WRITER, "key", "value")
        start = time.monotonic()
        while time.monotonic() - start < 30 * interval:
            if run.get(READER, "key").value == "value":
                return time.monotonic() - start
            if keep_writing:
                run.put(WRITER, "other key", "value")
            time.sleep(0.005)
    return math.nan


def bad_reads(loss: int) -> tuple[float, float]:
    """Return the percentages of ERR_DEP and of stale reads, for a reader that moves to the next server after each."""
    refused = stale = 0
    with Run(f"--loss={loss}%", gossip_interval=0.01, trace=False) as run:
        build(run, 3, "mesh")
        for number in range(READS):
            run.put(WRITER, "key", str(number))
            time.sleep(0.03)  # enough for gossip, unless a message is lost
            run.join_client(READER, number % 3)
            answer = run.get(READER, "key")
            run.break_connection(READER, number % 3)
            if answer.error == "ERR_DEP":
                refused += 1
            elif answer.value != str(number):
                stale += 1
    return 100 * refused / READS, 100 * stale / READS


def recovery_costs(keys: int) -> tuple[list[float], list[float]]:
    """Keep putting 100 bytes to these keys in turn. Return the megabytes on disk, and the milliseconds of a restart."""
    megabytes, milliseconds = [], []
    with tempfile.TemporaryDirectory() as folder, Run("--fsync=never", data_dir=folder, trace=False) as run:
        build(run, 1, "mesh")
        for first, last in pairwise([0, *PUTS]):
            run.script("".join(f"put {WRITER} key{number % keys} {'x' * 100}\n" for number in range(first, last)))
            seconds = []
            for _ in range(REPEATS):
                run.kill_server(0)
                seconds.append(run.join_server(0).seconds)
            megabytes.append(sum(file.stat().st_size for file in Path(folder, "server-0").iterdir()) / 1e6)
            milliseconds.append(1000 * statistics.median(seconds))
    return megabytes, milliseconds


def main() -> None:
    figure, plots = pyplot.subplot_mosaic("TV;MV;LR;LR", figsize=(11, 9), layout="constrained")

    for topology, style in ("mesh", "s-"), ("ring", "o--"), ("chain", "x:"):
        times, messages = zip(*[stabilize_cost(servers, topology) for servers in SERVERS], strict=True)
        plots["T"].plot(SERVERS, times, style, label=topology)
        plots["M"].plot(SERVERS, messages, style, label=topology)
    plots["T"].set(title="1. stabilize after one put", ylabel="milliseconds")
    plots["M"].set(xlabel="servers", ylabel="messages between servers")

    for label, keep_writing in ("idle cluster", False), ("steady writer", True):
        seconds = [seconds_until_visible(interval, keep_writing) for interval in INTERVALS]
        plots["V"].plot(INTERVALS, seconds, "o-", label=label)
    plots["V"].set(title="2. A put crosses four hops", xlabel="gossip interval in seconds", ylabel="seconds")

    refused, stale = zip(*[bad_reads(loss) for loss in LOSSES], strict=True)
    plots["L"].plot(LOSSES, stale, "o-", label="stale")
    plots["L"].plot(LOSSES, refused, "o-", label="ERR_DEP")
    plots["L"].set(title="3. A moving client", xlabel="% of messages lost between servers", ylabel="% of reads")

    for label, keys, style in ("distinct keys", max(PUTS), "o-"), ("100 keys, overwritten", 100, "x"):
        megabytes, milliseconds = recovery_costs(keys)
        plots["R"].plot(megabytes, milliseconds, style, label=label)
    plots["R"].set(title="4. Recovery", xlabel="MB of log and snapshot", ylabel="milliseconds")

    for plot in plots.values():
        plot.set(xlim=(0, None), ylim=(0, 1.05 * plot.get_ylim()[1]))
        plot.legend()
    figure.savefig("measure.png")
    print("wrote measure.png")


if __name__ == "__main__":
    main()
