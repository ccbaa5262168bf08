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

from __future__ import annotations

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from console import environment

environment.enter(__name__, ("msgpack",))

import argparse
from collections.abc import Sequence

from scripts.shared import make_parser, output_gone, run_main
from scripts.workload import Workload, WorkloadPlan, add_options


class _Formatter(argparse.ArgumentDefaultsHelpFormatter, argparse.RawDescriptionHelpFormatter):
    """Shows the defaults."""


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
