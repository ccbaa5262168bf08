#!/usr/bin/env python3
"""Fuzz the script parser against a second implementation of the grammar.

    scripts/fuzz.py                            a million lines
    scripts/fuzz.py --lines 50000 --seed 7
    scripts/fuzz.py --coverage --minutes 10    coverage-guided (needs scripts/requirements-fuzz.txt)

If the two disagree, it prints the shrunk input and exits with status 1.
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__)

import argparse
import time

from tools.cli.shared import at_least, minutes, need, run_main, show_progress

if __name__ == "__main__" and "--coverage" in sys.argv:
    need("atheris", "requirements-fuzz.txt")
    import atheris

    with atheris.instrument_imports(
        include=["control.language.grammar", "control.language.line_reader", "control.language.script_reader"]
    ):
        import control.language.script_reader  # noqa: F401 - also imports control.language.grammar

from base.system.user_errors import ArgumentParser
from scripts.dev import fuzz


def main() -> int:
    """Return the exit status: 1 if the parsers disagree."""
    parser = ArgumentParser(
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,  # the check above needs --coverage spelled out
    )
    parser.add_argument(
        "--lines", type=at_least(1), default=1_000_000, metavar="N", help="how many lines (default: a million)"
    )
    parser.add_argument("--seed", type=at_least(0), default=1, metavar="N", help="random seed (default: %(default)s)")
    parser.add_argument("--minutes", type=minutes, metavar="N", help="time limit", dest="seconds")
    parser.add_argument(
        "--coverage", action="store_true", help="coverage-guided fuzzing with atheris (default: one minute)"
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
