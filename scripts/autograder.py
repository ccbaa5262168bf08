#!/usr/bin/env python3
"""Packs a folder of scripts as an autograder for Gradescope.

    scripts/autograder.py tests/ -o autograder.zip

What each script may print is worked out now; on Gradescope the zip file needs Python 3.11 and nothing else, which its
setup.sh installs where it is missing. docs/grading.md says what to do with the file.
"""

from __future__ import annotations

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from console import environment

environment.enter(__name__)

import argparse
from collections.abc import Sequence
from pathlib import Path

from scripts.shared import at_least, minutes, parser_of, run_main, show_progress
from tools.grading.explain import explain
from tools.grading.gradescope.pack import fit_timeouts, pack, time_for_tests
from tools.grading.reporters import printable
from tools.grading.sandbox import Limits
from tools.grading.scoring import points_of
from tools.grading.suite import SuiteError, read_suite

MIB = 1 << 20


def main(words: Sequence[str] | None = None, program: str | None = None) -> int:
    """Returns the exit status: 0, or 2 if not all tests could be packed."""
    parser = _parser(program)
    options = parser.parse_args(words)
    try:
        suite = read_suite(options.tests)
    except SuiteError as error:
        parser.exit(2, "".join(f"error: {printable(line)}\n" for line in str(error).splitlines()))
    for problem in suite.problems:
        print(f"error: {printable(problem)}", file=sys.stderr)
    rules = suite.rules_of("", options.master)
    seconds = time_for_tests(options.total_time, map(suite.rules_of, ("", *suite.exceptions)))
    if seconds <= 0:
        parser.exit(2, "error: no time is left for tests: build_timeout is as long as --total-time\n")
    cases, factor = fit_timeouts(suite.cases, seconds)
    if factor < 1:
        shorter = f"time limits were made shorter, to {factor:.0%}, so that all tests take {seconds:.0f} s at most"
        print(f"warning: {shorter}", file=sys.stderr)
    explained = []
    for number, case in enumerate(cases, 1):
        show_progress(f"working out test {number} of {len(cases)}")
        explained.append(explain(case))
    show_progress("")
    limits = Limits(overtime=0, memory=options.memory * MIB, processes=options.processes)  # its time is limited, too
    try:
        requirements = options.requirements.read_bytes() if options.requirements else None
        pack(options.output, explained, rules, suite.exceptions, limits, requirements)
    except OSError as error:
        parser.exit(2, f"error: {error.filename}: {error.strerror}\n")
    print(f"{options.output}: {len(cases)} test{'s'[: len(cases) > 1]}, worth {points_of(cases):g} in all")
    if suite.exceptions:
        names = ", ".join(map(printable, suite.exceptions))
        print(f"these settings of submissions are for students with that name or e-mail address on Gradescope: {names}")
    return 2 if suite.problems else 0


def _parser(program: str | None) -> argparse.ArgumentParser:
    parser = parser_of(
        program,
        "Packs a folder of scripts as an autograder for Gradescope.",
        "mkdir homework",
        "daadkvs generate --operations 9 > homework/one.txt",
        "daadkvs autograder homework",
        more="docs/grading.md says how tests are written, and what to do with the zip file.",
    )
    add = parser.add_argument
    add("tests", type=Path, metavar="TESTS", help="a folder of scripts, as for grade")
    add("-o", "--output", type=Path, default=Path("autograder.zip"), metavar="FILE", help="(autograder.zip)")
    add("--master", metavar="COMMAND", help="how a submission is started in its folder (./master, or else master.py)")
    add(
        "--total-time",
        type=minutes,
        default=600.0,
        metavar="MINUTES",
        help="after which Gradescope ends a run, without points; the assignment's settings have it (10)",
    )
    add("--requirements", type=Path, metavar="FILE", help="a requirements.txt: the Python packages of submissions")
    add(
        "--memory",
        type=at_least(1),
        default=512,
        metavar="MIB",
        help="memory of each process (512 of Gradescope's 768)",
    )
    add("--processes", type=at_least(1), default=128, metavar="N", help="processes at a time (128)")
    return parser


if __name__ == "__main__":
    run_main(main)
