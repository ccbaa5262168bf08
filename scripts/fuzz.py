#!/usr/bin/env python3
"""Feeds random lines to the master's line reader and parser, and compares what they make of them with the grammar.

    scripts/fuzz.py                     a million lines, from seed 1
    scripts/fuzz.py --lines 50000 --seed 7
    scripts/fuzz.py --coverage --minutes 10
                                        lines that are chosen by coverage, with atheris
                                        (pip install -r scripts/requirements-fuzz.txt)

A line must give a Command, or nothing, or a CommandError; tools/dev/fuzz.py, which states the grammar once more, says
which of them. The exit status is 1 if the two disagree; then the smallest part of the lines that still fails is
shown.
"""

from __future__ import annotations

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from console import environment

environment.enter(__name__)

import argparse
import time

from scripts.shared import at_least, minutes, need, run_main, show_progress

if __name__ == "__main__" and "--coverage" in sys.argv:
    need("atheris", "requirements-fuzz.txt")
    import atheris

    with atheris.instrument_imports(include=["control.grammar", "control.script_reader"]):
        import control.script_reader  # noqa: F401 - which imports control.cluster

from tools.dev import fuzz


def main() -> int:
    """Returns the exit status: 1 if the master and the contract disagree."""
    parser = argparse.ArgumentParser(
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,  # --coverage is looked for above as it stands
    )
    parser.add_argument(
        "--lines", type=at_least(1), default=1_000_000, metavar="N", help="how many lines (default: a million)"
    )
    parser.add_argument("--seed", type=at_least(0), default=1, metavar="N", help="default: %(default)s")
    parser.add_argument(
        "--minutes", type=minutes, metavar="N", help="end after this time at the latest", dest="seconds"
    )
    parser.add_argument(
        "--coverage", action="store_true", help="choose lines by coverage, with atheris; for one minute, or --minutes"
    )
    arguments = parser.parse_args()
    if arguments.coverage:
        return fuzz.fuzz_by_coverage(arguments.seconds or 60.0, arguments.seed)
    start = time.monotonic()
    try:
        done = fuzz.fuzz(arguments.lines, arguments.seed, arguments.seconds or float("inf"), show_progress)
    except AssertionError as error:
        show_progress("")
        print(f"seed {arguments.seed}: {error}", file=sys.stderr)
        return 1
    show_progress("")
    seconds = time.monotonic() - start
    print(f"{done} lines, {done / seconds:.0f} per second: no disagreement")
    return 0


if __name__ == "__main__":
    run_main(main)
