#!/usr/bin/env python3
"""Run random scripts on real processes while killing, freezing and starving them at random.

    scripts/chaos.py                        run for ten minutes, or until a violation
    scripts/chaos.py --kills 200            run until 200 processes have been killed
    scripts/chaos.py --seed 7 --rounds 1    repeat a round's script and faults (their timing varies)
    scripts/chaos.py --hosts                use several hosts, and also kill workers and cut their network

A round consists of several *epochs*. In each, a few hundred commands run under faults; then all servers are restarted,
reconnected and stabilized. Every acknowledged write must have survived, the stores must be equal, and no session
guarantee may have been violated. Only processes that were killed or frozen may die. Some rounds also kill the master
and continue from its data directory. At the end no process or file may be left.
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__)

import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager

from base.system.user_errors import ArgumentParser
from scripts.dev.chaos import Round, run_rounds
from scripts.dev.chaos_checker import ViolationError
from scripts.dev.checksums import force_batches
from scripts.dev.lab import LabError
from tools.cli.shared import at_least, minutes, need, print_messages, run_main, show_progress


@contextmanager
def rounds_on_hosts() -> Iterator[Callable[[int], Round]]:
    """Yield a factory for rounds that run on the hosts of a new lab."""
    need("distributed", "requirements-cluster.txt")
    from scripts.dev.lab_chaos import ClusterRound
    from scripts.dev.lab_dask import dask_lab

    try:
        with dask_lab(["alpha", "beta", "gamma"]) as cluster:
            yield lambda seed: ClusterRound(seed, cluster)
    except LabError as error:
        print_messages("error", [f"can't create virtual hosts: {error}"])
        sys.exit(1)


def main() -> int:
    """Return the exit status: 1 for a violation."""
    parser = ArgumentParser(
        description="Run random scripts on real processes while killing, freezing and starving them at random.",
        epilog="The seed determines the scripts and the faults, but not their timing.",
    )
    parser.add_argument(
        "--seed", type=at_least(0), default=0, metavar="N", help="the seed of the first round (default: %(default)s)"
    )
    parser.add_argument(
        "--minutes",
        type=minutes,
        metavar="M",
        help="stop after this time (default: 10, unless another limit is given)",
        dest="seconds",
    )
    parser.add_argument("--kills", type=at_least(1), metavar="N", help="stop when this many processes have been killed")
    parser.add_argument(
        "--hosts",
        action="store_true",
        help="use three virtual hosts, and also kill their workers and cut their network "
        "(needs root or user namespaces, and scripts/requirements-cluster.txt)",
    )
    parser.add_argument("--rounds", type=at_least(1), metavar="N", help="stop after this many rounds")
    options = parser.parse_args()
    force_batches()
    endless = float("inf")
    seconds = options.seconds or (endless if options.kills or options.rounds else 600.0)
    begin = time.monotonic()
    show_progress("the first round is running")
    try:
        with ExitStack() as stack:
            make = stack.enter_context(rounds_on_hosts()) if options.hosts else Round
            killed, counts, rounds = run_rounds(
                options.seed, options.rounds or endless, options.kills or endless, seconds, show_progress, make
            )
    except (ViolationError, AssertionError) as error:
        show_progress("")
        print(f"violation: {error}", *error.__notes__, sep="\n")
        return 1
    show_progress("")
    print(f"{rounds} rounds in {time.monotonic() - begin:.0f} s: no violation")
    print("killed:", ", ".join(f"{count} {name}s" for name, count in sorted(killed.items())))
    print("\n".join(f"{count:>8} {name}" for name, count in counts.most_common()))
    return 0


if __name__ == "__main__":
    run_main(main)
