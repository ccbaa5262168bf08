#!/usr/bin/env python3
"""Run simulated clusters: thousands of small ones to find bugs, or a large one to see how gossip scales.

    scripts/simulate.py                      check the guarantees of docs/reliability.md on 10,000 random schedules
    scripts/simulate.py --seed 37            repeat the schedules of one seed
    scripts/simulate.py --replay FILE        run one schedule (checking/simulator/simulation.py lists the steps)
    scripts/simulate.py --exhaustive 5       check convergence after every sequence of up to 5 changes and stalls
    scripts/simulate.py --servers 1000 --topology random
                                             count rounds, messages and bytes until a write reaches all servers
    scripts/simulate.py --plot FILE          chart these for several topologies and sizes (needs matplotlib)
    scripts/simulate.py --plot-delay FILE    chart how long gossip takes on slow and lossy links

The real code runs in one process, and a seed controls the network, the disks and the clock. Hypothesis shrinks a
failure to a minimal schedule, which is printed with its seed.
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__, ("msgpack", "hypothesis"))

import argparse
import itertools
import time
import traceback
from pathlib import Path

from base.system.display import counted
from base.system.text import NotTextError, clean, read_file
from base.system.user_errors import ArgumentParser
from checking.simulator import exhaustive, measurements
from checking.simulator.ghost_state import InvariantError
from checking.simulator.random_schedules import SCHEDULES_PER_SEED, STEPS, check_seeds, run_in_memory, spread_over_seeds
from checking.simulator.simulation import ScheduleStep
from control.output_paths import OutputError, check_outputs
from tools.cli.shared import at_least, fail, need, run_main, show_progress


def check(options: argparse.Namespace) -> int:
    """Run random schedules and print the result. Return the exit status."""
    seeds = spread_over_seeds(options.schedules) if options.seed is None else {options.seed: SCHEDULES_PER_SEED}
    begin = time.monotonic()
    failure = check_seeds(seeds, options.jobs, not options.no_shrink, lambda done: show_progress(f"{done:,} schedules"))
    show_progress("")
    if failure is not None:
        print(failure)
        return 1
    seconds = time.monotonic() - begin
    print(f"{counted(sum(seeds.values()), 'schedule')} of {STEPS} steps in {seconds:.0f} s: all invariants held")
    return 0


def search(depth: int) -> int:
    """Run the exhaustive search in every mode and print the results. Return the exit status."""
    rules = (  # name, the most neighbours that count as few, the most stalls
        ("every link", 3, depth),
        ("the overlay", 0, 1),
        ("both", 2, depth),
    )
    for (name, few, stalls), with_data, gossip_between in itertools.product(rules, (False, True), (False, True)):
        data = "earlier data" if with_data else "empty stores"
        gossip = "gossip after each change" if gossip_between else "gossip only at the end"
        try:
            with exhaustive.router_limits(few):
                states = exhaustive.search(depth, with_data=with_data, gossip_between=gossip_between, max_stalls=stalls)
        except InvariantError as error:
            print(f"{name}, {data}, {gossip}: {error}")
            return 1
        print(f"{name}, {data}, {gossip}: all {states:,} states converge", flush=True)
    return 0


def replay(path: Path) -> int:
    """Run the schedule in a file, and show each step. Return the exit status."""
    try:
        schedule = _read(path)
    except OSError as error:
        return fail(f"{path}: {error.strerror}")
    except (NotTextError, ValueError) as error:
        return fail(f"{path}: {error}")
    try:
        run_in_memory(schedule, lambda step: print(step, flush=True))
    except Exception as error:
        print(f"{type(error).__name__}: {error}", flush=True)
        if not isinstance(error, InvariantError):
            traceback.print_exc()
        return 1
    print("all invariants held")
    return 0


def _read(path: Path) -> list[ScheduleStep]:
    """Read the schedule in a file. Raises OSError, NotTextError, and ValueError if a line is not a step."""
    schedule = []
    for number, line in enumerate(clean(read_file(path)).decode(errors="replace").splitlines(), 1):
        if line.strip() and not line.strip().startswith("#"):
            try:
                schedule.append(ScheduleStep.parse(line))
            except ValueError as error:
                raise ValueError(f"line {number}: {error}") from None
    return schedule


def scale(options: argparse.Namespace) -> int:
    """Measure one large cluster. Return the exit status."""
    name, writes = options.topology or measurements.TOPOLOGY, options.writes or measurements.WRITES
    graph = measurements.topology(name, options.servers)
    links = sum(map(len, graph.values())) // 2
    print(f"{options.servers} servers, {links} links ({name}), {writes} writes at one server")
    print("| method | rounds | messages | per server | bytes | per server |")
    print("|---|---|---|---|---|---|")
    for name, measure in (
        ("gossip", measurements.measure_gossip),
        ("stabilize", measurements.measure_stabilize),
    ):
        show_progress(f"{name} …")
        rounds, messages, size = measure(graph, writes)
        show_progress("")
        each = f"{messages / options.servers:.1f} | {size:,} | {size / options.servers:,.0f}"
        print(f"| {name} | {rounds} | {messages:,} | {each} |", flush=True)
    print(f"\n{measurements.WHAT_IS_COUNTED}")
    return 0


def main() -> int:
    """Run the chosen mode. Return 0 on success, 1 if an invariant was violated, and 2 for bad input."""
    parser = ArgumentParser(
        description="Run simulated clusters: thousands to find bugs, or a large one to see how gossip scales.",
        epilog="checking/simulator/simulation.py explains what is simulated, and what the steps of a schedule do.",
    )
    schedules = parser.add_argument_group("many random schedules")
    schedules.add_argument(
        "--schedules", type=at_least(1), default=10_000, metavar="N", help="number of schedules (default: %(default)s)"
    )
    schedules.add_argument(
        "--seed", type=at_least(0), metavar="N", help=f"run only this seed's {SCHEDULES_PER_SEED} schedules"
    )
    schedules.add_argument(
        "--jobs",
        type=at_least(1),
        default=os.process_cpu_count(),
        metavar="N",
        help="worker processes (default: %(default)s)",
    )
    schedules.add_argument("--no-shrink", action="store_true", help="do not minimize a failing schedule")
    schedules.add_argument("--replay", type=Path, metavar="FILE", help="run the schedule in FILE, one step per line")
    parser.add_argument_group("exhaustive search").add_argument(
        "--exhaustive",
        type=at_least(1),
        metavar="DEPTH",
        help="check that gossip converges after every sequence of up to DEPTH joins, kills, link changes and stalls",
    )
    large = parser.add_argument_group("one large cluster")
    large.add_argument("--servers", type=at_least(1), metavar="N", help="number of servers; 1,000 take a few seconds")
    large.add_argument(
        "--topology",
        choices=measurements.TOPOLOGIES,
        help=f"how the servers are linked (default: {measurements.TOPOLOGY})",
    )
    large.add_argument(
        "--writes", type=at_least(1), metavar="N", help=f"number of writes (default: {measurements.WRITES})"
    )
    large.add_argument("--plot", type=Path, metavar="FILE", help="draw all topologies, up to --servers (default: 200)")
    large.add_argument("--plot-delay", type=Path, metavar="FILE", help="draw how long gossip takes over slow links")
    options = parser.parse_args()
    environment.require_versions("msgpack")
    if (options.topology or options.writes) and (options.plot or not options.servers):
        parser.error("--topology and --writes require --servers, and cannot be used with --plot")
    try:
        check_outputs([options.plot, options.plot_delay])
    except OutputError as error:
        parser.error(str(error))
    if options.plot:
        need("matplotlib", "requirements-plots.txt")
        measurements.plot(options.plot, options.servers or 200)
        return 0
    if options.plot_delay:
        need("matplotlib", "requirements-plots.txt")
        measurements.plot_staleness(options.plot_delay)
        return 0
    if options.exhaustive:
        return search(options.exhaustive)
    if options.servers:
        return scale(options)
    return replay(options.replay) if options.replay else check(options)


if __name__ == "__main__":
    run_main(main)
