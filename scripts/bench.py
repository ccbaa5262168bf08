#!/usr/bin/env python3
"""Benchmark Daadkvs against baselines measured in the same run.

    scripts/bench.py                    run all benchmarks and print a table
    scripts/bench.py puts-16 start-up   run only these
    scripts/bench.py check-shapes       time a tool on the inputs that are hardest for it
    scripts/bench.py --json             print JSON
    scripts/bench.py --profile          show the CPU time of a put in the master, clients and servers
    scripts/bench.py --against COMMAND  compare with another implementation of the nine commands
    scripts/bench.py --release FOLDER   compare CPU time and memory with a checkout of another release;
                                        NAMEs select its workloads; with --large, for 2,000 restarts and 1,000 servers
    scripts/bench.py --plot FILE        chart the figures against cluster and store size (needs matplotlib)

docs/performance.md has the figures and the baselines.

Most rows alternate a workload with its baseline several times, and report the median of the ratios, which needn't
equal the ratio of the medians. Load distorts even ratios, so a fixed workload is timed before and after. A warning says
if the machine's speed changed or other programs were busy.

--release runs the same scripts in both checkouts, with gossip off. It compares the CPU time of all processes: the
median ratio of 15 pairs of runs, or of 3 pairs if a run takes 6 s or more. For memory, it runs one pair, and adds up
the peak resident sizes of the master, the servers and the clients, so a shared page counts several times. The
workload buggy-class grades six programs with the ready-made assignment instead, in 3 pairs of runs.
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__)

import argparse
import json
import statistics
import time
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path
from typing import NamedTuple

from base.system.user_errors import ArgumentParser
from control.output_paths import OutputError, check_outputs
from scripts.dev.baselines import bare_put_seconds
from scripts.dev.benchmarks import BENCHMARKS, profile
from scripts.dev.charts import plot
from scripts.dev.checksums import force_batches
from scripts.dev.comparison import compare
from scripts.dev.measure import Row, duration
from scripts.dev.release_comparison import compare_large_runs, compare_release, comparison_names
from tools.cli.shared import need, run_main


def main() -> int:
    """Return the exit status: 1 if a target was missed."""
    parser = ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"which benchmarks: {', '.join(BENCHMARKS)}")
    parser.add_argument("--json", action="store_true", help="print JSON")
    parser.add_argument("--profile", action="store_true", help="only show what a put costs each kind of process")
    parser.add_argument("--plot", metavar="FILE", help="only draw the charts, as SVG")
    parser.add_argument("--against", metavar="COMMAND", help="only compare with this program")
    parser.add_argument("--release", metavar="FOLDER", type=Path, help="only compare with this checkout")
    parser.add_argument("--large", action="store_true", help="with --release, compare the large runs instead")
    arguments = parser.parse_args()
    if arguments.large and not arguments.release:
        parser.error("--large needs --release")
    if arguments.release and not (arguments.release / "master.py").is_file():
        parser.error(f"{arguments.release} is not a checkout: it has no master.py")
    force_batches()
    if arguments.profile:
        profile()
        return 0
    if arguments.plot:
        need("matplotlib", "requirements-plots.txt")
        try:
            check_outputs([arguments.plot])
        except OutputError as error:
            parser.error(str(error))
        plot(arguments.plot)
        return 0
    known = comparison_names() if arguments.release else list(BENCHMARKS)
    if unknown := set(arguments.names) - set(known):
        parser.error(f"no such benchmark: {', '.join(sorted(unknown))}; choose from {', '.join(known)}")
    before = calibrate()
    print(f"before: {before}", file=sys.stderr)
    if arguments.against:
        print("| script | Daadkvs | the other | other over Daadkvs | |\n|---|---|---|---|---|")
        for comparison in compare(arguments.against):
            print(comparison, flush=True)
        rows: list[Row] = []
    elif arguments.release:
        benchmark = compare_large_runs if arguments.large else partial(compare_release, names=arguments.names)
        rows = _run([partial(benchmark, arguments.release.resolve())], arguments.json)
    else:
        rows = _run([BENCHMARKS[name] for name in arguments.names or BENCHMARKS], arguments.json)
    after = calibrate()
    print(f"after: {after}", file=sys.stderr)
    if why := warning(before, after):
        print(f"warning: {why}", file=sys.stderr)
    return 0 if all(row.met for row in rows) else 1


def _run(benchmarks: Iterable[Callable[[], Iterable[Row]]], as_json: bool) -> list[Row]:
    """Run benchmarks, and print what they find."""
    rows: list[Row] = []
    if not as_json:
        print("| what | figure | baseline | measured | goal | met |\n|---|---|---|---|---|---|")
    for benchmark in benchmarks:
        for row in benchmark():
            rows.append(row)
            if not as_json:
                goal = "" if row.goal is None else f"{'≥' if row.at_least else '≤'} {row.goal:g} {row.unit}"
                met = "" if row.goal is None else "yes" if row.met else "NO"
                measured = f"{row.ratio:.2f} {row.unit}"
                print(f"| {row.name} | {row.figure} | {row.baseline} | {measured} | {goal} | {met} |", flush=True)
    if as_json:
        print(json.dumps([row._asdict() | {"met": row.met} for row in rows], indent=2))
    return rows


TRIES = 15
MAX_DIFFERENCE = 0.1
BUSY_SHARE = 0.15
"""The share of all processors that other programs may use during a calibration."""


class Calibration(NamedTuple):
    """The speed and load of the machine.

    Load distorts even ratios, because it slows communicating processes more than a single one.
    """

    compute: float
    """Seconds for a loop in Python; the median of several tries."""
    wake: float
    """Seconds for a round trip through three processes; the median of several tries."""
    others: float
    """The share of all processors used by other programs or stolen by the hypervisor."""

    def __str__(self) -> str:
        return f"a loop {duration(self.compute)}, a round trip {duration(self.wake)}, other load {self.others:.0%}"


def calibrate() -> Calibration:
    """Time a fixed workload, which takes about a second."""
    began, used, own = time.monotonic(), _used(), sum(os.times()[:4])
    compute = statistics.median(_loop() for _ in range(TRIES))
    wake = statistics.median(bare_put_seconds(16, 500) for _ in range(TRIES))
    others = _used() - used - (sum(os.times()[:4]) - own)
    return Calibration(compute, wake, max(0.0, others) / (time.monotonic() - began) / (os.cpu_count() or 1))


def _loop() -> float:
    start = time.perf_counter()
    total = 0
    for number in range(200_000):
        total += number & 7
    return time.perf_counter() - start


def _used() -> float:
    """Return the busy and stolen seconds of all processors since boot."""
    with open("/proc/stat", encoding="ascii") as file:
        user, nice, system, _, _, interrupt, soft, steal = map(int, file.readline().split()[1:9])
    return (user + nice + system + interrupt + soft + steal) / os.sysconf("SC_CLK_TCK")


def difference(before: Calibration, after: Calibration) -> float:
    """Return the largest relative change between two calibrations."""
    pairs = (before.compute, after.compute), (before.wake, after.wake)
    return max(max(pair) / min(pair) - 1 for pair in pairs)


def warning(before: Calibration, after: Calibration) -> str | None:
    """Return the reason why the figures are unreliable, if there is one."""
    changed = difference(before, after)
    if changed > MAX_DIFFERENCE:
        return f"the machine's speed changed by {changed:.0%} meanwhile; please try again when it is idle"
    if max(before.others, after.others) > BUSY_SHARE:
        return "other programs were busy on this machine; please try again when it is idle"
    return None


if __name__ == "__main__":
    run_main(main)
