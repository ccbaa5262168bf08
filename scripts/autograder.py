#!/usr/bin/env python3
"""Packs a folder of scripts as an autograder for Gradescope.

    scripts/autograder.py tests/ -o autograder.zip

The allowed outputs are computed now, so on Gradescope the zip file needs only Python 3.14 or later. If the image has
none, its setup.sh installs one, preferably 3.15. docs/gradescope.md describes how to use it.
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__)

import argparse
from collections.abc import Sequence
from pathlib import Path

from base.system.display import counted, printable
from base.system.output_file import write_file
from base.system.text import read_file
from control.output_paths import OutputError, check_outputs
from control.own_outputs import check_replaceable, write_own
from tools.cli.shared import at_least, fail, make_parser, minutes, print_messages, run_main, show_progress
from tools.grading.gradescope.pack import deadline, pack
from tools.grading.gradescope.schedule import longest_run, longest_time
from tools.grading.judging.suite import Suite, SuiteError, read_suite
from tools.grading.results.explain import explain
from tools.grading.results.scoring import total_points
from tools.grading.running.program import Limits

MIB = 1 << 20

_OUTPUT = Path("autograder.zip")

_CONTAINER_MIB = 768
"""The memory of Gradescope's default container."""

_GRADER_MIB = 96
"""The part of the container's memory that is reserved for the autograder itself."""


def main(argv: Sequence[str] | None = None, program: str | None = None) -> int:
    """Return the exit status: 0, or 2 if nothing was written."""
    parser = _parser(program)
    options = parser.parse_args(argv)
    output = options.output or _OUTPUT
    try:
        suite = read_suite(options.tests)
        if suite.problems:  # A part of the suite would give wrong marks.
            raise SuiteError(*suite.problems)
        inputs = [path for path in options.tests.rglob("*") if path.suffix != ".zip"]  # not an earlier output
        check_outputs([output], inputs=[options.requirements, options.tests, *inputs])
        if not options.output:
            check_replaceable([output], "name a file with -o")
        print_messages("warning", [*suite.warnings, *_check_time(suite, options.total_time)])
    except (SuiteError, OutputError) as error:
        return fail(*error.args)
    cases, rules = suite.cases, suite.rules_of("", options.master)
    explained = []
    for number, case in enumerate(cases, 1):
        show_progress(f"preparing test {number} of {len(cases)}")
        explained.append(explain(case))
    show_progress("")
    try:
        requirements = read_file(options.requirements) if options.requirements else None
        archive = pack(explained, rules, suite.exceptions, _limits(options), options.total_time, requirements)
        write = write_own if output.name == _OUTPUT.name else write_file  # a later run may choose that name by itself
        write(output, archive)
    except OSError as error:
        return fail(f"{error.filename or output}: {error.strerror}")
    points = total_points(cases)
    print(f"{output}: {counted(len(cases), 'test')}, {points:g} point{'s' * (points != 1)}")
    if suite.exceptions:
        names = ", ".join(map(printable, suite.exceptions))
        print(f"[submissions.NAME] settings apply to the Gradescope students with these names or emails: {names}")
    return 0


def _check_time(suite: Suite, total_seconds: float) -> list[str]:
    """Raise SuiteError if a test can never have its full timeout. Return a warning if not all can have it at once."""
    rules = map(suite.rules_of, ("", *suite.exceptions))
    seconds = deadline(total_seconds) - max((rule.build_timeout for rule in rules if rule.build), default=0.0)
    if seconds <= 0:
        raise SuiteError("no time is left for tests: build_timeout is as long as --total-time")
    advice = f"but there are {seconds:.0f} s for tests; raise --total-time"
    if (pauses := longest_time(suite.cases, scale=0)) >= seconds:
        raise SuiteError(f"the pauses of per_line alone take {pauses:.0f} s, {advice}")
    if longest_run(longest := max(suite.cases, key=longest_run)) > seconds:
        raise SuiteError(f"the test {longest.name} may take {longest_run(longest):.0f} s, {advice}")
    if (total := longest_time(suite.cases)) > seconds:
        return [f"a program that is slow in most tests may need {total:.0f} s, {advice}"]
    return []


def _limits(options: argparse.Namespace) -> Limits:
    container = options.container_memory or max(_CONTAINER_MIB, options.memory * 3 // 2)
    return Limits(
        memory=options.memory * MIB,
        processes=options.processes,
        total_memory=(container - _GRADER_MIB) * MIB,
    )


def _parser(program: str | None) -> argparse.ArgumentParser:
    parser = make_parser(
        program,
        "Pack a folder of test scripts as a Gradescope autograder.",
        "daadkvs assignment homework",
        "daadkvs autograder homework/tests",
        more="Upload the zip file as the autograder of a programming assignment.",
    )
    add = parser.add_argument
    add("tests", type=Path, metavar="TESTS", help="a folder of test scripts, as for grade")
    add("-o", "--output", type=Path, metavar="FILE", help=f"the zip file to write (default: {_OUTPUT})")
    add(
        "--master",
        metavar="COMMAND",
        help="the command that starts a submission; no shell is used (default: ./master or master.py)",
    )
    add(
        "--requirements", type=Path, metavar="FILE", help="a pip requirements file of packages that submissions may use"
    )
    add(
        "--total-time",
        type=minutes,
        default=600.0,
        metavar="MINUTES",
        help="the assignment's autograder timeout; a run that exceeds it scores zero (default: 10)",
    )
    add(
        "--container-memory",
        type=at_least(2 * _GRADER_MIB),
        metavar="MIB",
        help=f"the memory of the assignment's container; a submission's processes together may use all but "
        f"{_GRADER_MIB} MiB (default: {_CONTAINER_MIB}, or 1.5 times --memory if that is more)",
    )
    add("--memory", type=at_least(1), default=512, metavar="MIB", help="memory limit per process (default: 512)")
    add(
        "--processes",
        type=at_least(1),
        default=128,
        metavar="N",
        help="limit on simultaneous processes per run (default: 128)",
    )
    return parser


if __name__ == "__main__":
    run_main(main)
