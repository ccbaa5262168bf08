#!/usr/bin/env python3
"""Write a random script to stdout: puts and gets by many clients, with optional partitions, kills and client moves.

    scripts/generate.py > script                                     10,000 operations on 5 servers
    scripts/generate.py --topology ring --kill-every 500 > script    servers are killed and revived
    scripts/generate.py --delay 50ms --loss 10% > script             links are slow and lossy
    scripts/generate.py --clients 15 --value-size 16:90,40000:10 > script    some large values
    ./master --history history.jsonl script > printed
    scripts/check.py history.jsonl

The script runs without errors. The same options and seed always give the same script.
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__, ("msgpack",))

import argparse
from collections.abc import Sequence
from typing import Any

from control.console.command_line import argument_type
from node.protocol.shaping import loss_of, time_of
from tools.cli.shared import at_least, between, make_parser, output_gone, run_main
from tools.workload import TOPOLOGIES, Sizes, Workload, WorkloadPlan


class _Formatter(argparse.ArgumentDefaultsHelpFormatter, argparse.RawDescriptionHelpFormatter):
    """Shows the defaults."""


class _AddSizes(argparse.Action):
    """Adds to the sizes of an earlier --value-size, but not to the default, which is still text."""

    def __call__(self, _parser: argparse.ArgumentParser, options: argparse.Namespace, sizes: Any, *_: Any) -> None:
        if isinstance(options.value_size, Sizes):
            options.value_size.extend(sizes)
        else:
            options.value_size = sizes


def add_options(parser: argparse.ArgumentParser) -> None:
    """Add an option for each field of a `WorkloadPlan`."""
    add = parser.add_argument_group("random script").add_argument
    add("--operations", type=at_least(0), default=10_000, metavar="N", help="number of puts and gets")
    add("--servers", type=at_least(1), default=5, metavar="N", help="number of servers")
    add("--clients", type=at_least(1), default=5, metavar="N", help="number of clients, spread evenly over the servers")
    add("--topology", choices=TOPOLOGIES, default="full", help="how servers are linked; tree is a random tree")
    add(
        "--reads",
        type=between(0, 1, "share"),
        default=0.5,
        metavar="SHARE",
        help="fraction of operations that are gets, from 0 to 1",
    )
    add("--keys", type=at_least(1), default=100, metavar="N", help="number of keys")
    add("--distribution", choices=("uniform", "zipf"), default="uniform", help="popularity distribution of the keys")
    sizes = "value size: N, MIN-MAX, or a weighted list of these, like 16:90,1000-4000:9,40000:1"
    add("--value-size", type=argument_type(Sizes), action=_AddSizes, default="16", metavar="BYTES", help=sizes)
    add(
        "--stabilize-every",
        type=at_least(0),
        default=1000,
        metavar="N",
        help="stabilize after every N operations; 0 for never",
    )
    every = "%s every N operations on average; 0 for never"
    add("--partition-every", type=at_least(0), default=0, metavar="N", help=every % "partition or heal the network")
    add("--kill-every", type=at_least(0), default=0, metavar="N", help=every % "kill or restart a server")
    add("--move-every", type=at_least(0), default=0, metavar="N", help=every % "move a client to another server")
    add("--delay", type=argument_type(time_of), default="0ms", metavar="TIME", help="maximum delay of a server link")
    add(
        "--loss",
        type=argument_type(loss_of),
        default="0%",
        metavar="PERCENT",
        help="maximum loss rate of a server link",
    )
    add("--seed", type=at_least(0), default=0, metavar="N", help="random seed")


def main(argv: Sequence[str] | None = None, prog: str | None = None) -> int:
    """Print the script and return the exit status."""
    parser = make_parser(
        prog,
        "Write a random script to stdout. It runs without errors, and ends by healing the cluster, stabilizing it "
        "and printing every store.",
        "daadkvs generate --kill-every 500 > script",
        "daadkvs --history history.jsonl script > printed",
        "daadkvs check history.jsonl",
        formatter=_Formatter,
    )
    add_options(parser)
    options = parser.parse_args(argv)
    try:
        for line in Workload(WorkloadPlan(**vars(options))).lines():
            print(line)
        sys.stdout.flush()
    except OSError as error:
        return output_gone(error)
    return 0


if __name__ == "__main__":
    run_main(main)
