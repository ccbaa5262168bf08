#!/usr/bin/env python3
"""Grades anybody's master: runs it with a folder of scripts, and judges what it prints.

    scripts/grade.py tests/ --master ./master                              one submission
    scripts/grade.py tests/ --submissions handed-in/* --csv marks.csv      a class
    scripts/grade.py tests/ --init                                         write tests/tests.toml, to begin with

docs/grading.md says how tests are written, how answers count, and what the formats have in them.
"""

from __future__ import annotations

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from console import environment

environment.enter(__name__)

import argparse
import signal
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

from rpc.process_table import HAS_PROC
from scripts.shared import at_least, between, need, parser_of, run_main, show_progress
from tools.grading.case import Case
from tools.grading.explain import explain
from tools.grading.feedback import write_pages
from tools.grading.reporters import FORMATS, printable, text, write
from tools.grading.sandbox import Limits, why_not_as
from tools.grading.scoring import Grader, SubmissionResult, collect, points_of
from tools.grading.submissions import (
    RosterError,
    Submission,
    SubmissionError,
    by_command,
    choose_python,
    in_class,
    names_of,
    prepare,
    read_class,
)
from tools.grading.suite import FILE, Suite, SuiteError, read_suite, write_start_file
from tools.grading.workers import Workers

MIB = 1 << 20


def main(words: Sequence[str] | None = None, program: str | None = None) -> int:
    """Returns the exit status: 0 if everything was graded, 1 below --fail-under, 2 if something could not be graded."""
    options = _parser(program).parse_args(words)
    if options.junit:
        need("junitparser", "requirements-grading.txt")
    if options.init:
        return _init(options.tests)
    if not HAS_PROC:
        return _refuse("grading needs Linux, whose /proc shows all that a program has started")
    if options.user and (why := why_not_as(options.user)):
        return _refuse(why)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))  # so that nothing is left
    try:
        options.python = options.python and choose_python(options.python)
        options.students = options.students and read_class(options.students)
        suite = read_suite(options.tests, options.only, _overrides(options))
    except (SuiteError, RosterError, SubmissionError) as error:
        return _refuse(str(error))
    problems = list(suite.problems)
    _complain(problems)
    if not options.submissions and not options.master:
        return _refuse("there is nothing to grade: give --master COMMAND or --submissions PATH …")
    with Workers(options.jobs, not options.no_namespaces, options.user, "scripts.forked_masters") as workers:
        submissions = _submissions(options, suite, workers)
        refused = [f"{one.origin}: {one.problem}" for one in submissions if one.problem and one.origin]
        _complain(refused)
        problems += refused
        results = [*_graded(options, suite.cases, submissions, workers)]
    try:
        for form in FORMATS:
            if path := getattr(options, form):
                write(form, path, results, suite.cases, problems)
        if options.feedback:
            write_pages(options.feedback, results, show_progress)
    except OSError as error:
        return _refuse(f"{error.filename or 'standard output'}: {error.strerror}")
    if problems:
        return 2
    most = points_of(suite.cases)
    return int(options.fail_under is not None and any(100 * one.score < options.fail_under * most for one in results))


def _parser(program: str | None) -> argparse.ArgumentParser:
    parser = parser_of(
        program,
        "Grades any program that reads the nine commands, by a folder of scripts.",
        "mkdir homework",
        "daadkvs generate --operations 9 > homework/one.txt",
        "daadkvs grade homework --master daadkvs",
        more="The exit status is 0 if everything was graded, whatever the marks; 1 if a score is below --fail-under; "
        "2 if something could not be graded. docs/grading.md says more.",
    )
    add = parser.add_argument
    add("tests", type=Path, metavar="TESTS", help="a folder of scripts; outputs and tests.toml are optional")
    add("--master", metavar="COMMAND", help="how the program is started; with --submissions, within each of them")
    add("--submissions", type=Path, nargs="+", default=[], metavar="PATH", help="folders or files that were handed in")
    add("--class", type=Path, dest="students", metavar="FILE", help="a CSV file with columns submission and name")
    add("--python", metavar="PYTHON", help="what runs master.py (a Python without additional packages)")
    add("--init", action="store_true", help="only write TESTS/tests.toml, with all settings, to begin with")
    add("--only", nargs="+", default=[], metavar="NAME", help="only these tests")
    add("--runs", type=at_least(1), metavar="N", help="run each test so often, whatever its settings say")
    add("--timeout", type=between(0.001), metavar="SECONDS", help="each run's time limit, whatever its settings say")
    add(
        "--per-line",
        type=between(0.001),
        nargs="?",
        const=0.05,
        metavar="SECONDS",
        help="feed one line at a time, with pauses (0.05)",
    )
    limits, usual = parser.add_argument_group("what a program may use"), Limits()
    add = limits.add_argument
    add("--memory", type=at_least(1), default=usual.memory >> 20, metavar="MIB", help="in each process (%(default)s)")
    add("--processes", type=at_least(1), default=usual.processes, metavar="N", help="processes at a time (%(default)s)")
    add("--output", type=at_least(1), default=usual.output >> 20, metavar="MIB", help="what it prints (%(default)s)")
    add("--user", metavar="NAME", help="whose rights it has; only root can give it others")
    add("--no-namespaces", action="store_true", help="do not give it a network, process ids and a /tmp of its own")
    add("--jobs", type=at_least(1), default=os.cpu_count() or 1, metavar="N", help="programs at a time (one a core)")
    _add_formats(parser)
    return parser


def _add_formats(parser: argparse.ArgumentParser) -> None:
    formats = parser.add_argument_group(
        "formats, besides text on standard output", "FILE may be -, for standard output"
    )
    add = formats.add_argument
    for form, about in FORMATS.items():
        add(f"--{form}", metavar="FILE", help=about)
    add("--feedback", type=Path, metavar="DIR", help="a page for each submission, to be given back with the marks")
    add("--quiet", action="store_true", help="no text")
    parser.add_argument(
        "--fail-under", type=between(0, 100), metavar="PERCENT", help="exit status 1 if a score is below"
    )


def _refuse(why: str) -> int:
    _complain(why.splitlines())
    return 2


def _complain(problems: Iterable[str]) -> None:
    for problem in problems:
        print(f"error: {printable(problem)}", file=sys.stderr)


def _init(folder: Path) -> int:
    try:
        print(f"{write_start_file(folder)} has the settings of all tests; change what you like")
    except SuiteError as error:
        return _refuse(str(error))
    return 0


def _overrides(options: argparse.Namespace) -> dict[str, Any]:
    given = {"runs": options.runs, "timeout": options.timeout, "per_line": options.per_line}
    return {name: value for name, value in given.items() if value is not None}


def _submissions(options: argparse.Namespace, suite: Suite, workers: Workers) -> list[Submission]:
    """What to grade, ready to be started."""
    if not options.submissions:
        try:
            return [by_command(options.master, options.python)]
        except SubmissionError as error:
            return [Submission(options.master, Path(options.master), problem=str(error))]
    named = names_of(options.submissions)
    for unknown in sorted(suite.exceptions.keys() - named.values()):
        print(f"warning: {options.tests / FILE}: there is no submission {printable(unknown)!r}", file=sys.stderr)
    handed_in = [Submission(name, path, suite.rules_of(name, options.master)) for path, name in named.items()]
    submissions = prepare(handed_in, workers, _limits(options), options.python)
    return in_class(submissions, options.students) if options.students else submissions


def _limits(options: argparse.Namespace) -> Limits:
    return Limits(memory=options.memory * MIB, processes=options.processes, output=options.output * MIB)


def _graded(
    options: argparse.Namespace, cases: Sequence[Case], submissions: Sequence[Submission], workers: Workers
) -> Iterator[SubmissionResult]:
    """Grade everything, and print text about each submission as soon as it is done."""
    shows = not options.quiet and all(getattr(options, form) != "-" for form in FORMATS)
    most = len(cases) * sum(not submission.problem for submission in submissions)
    grader = Grader(cases, workers, _limits(options), explain)

    def counted() -> Iterator[tuple[int, Any]]:
        for number, result in enumerate(grader.grade(submissions), 1):
            show_progress(f"graded {number} of {most} tests")
            yield result

    for result in collect(submissions, counted(), cases):
        if shows:
            show_progress("")
            print("\n".join(text(result)), flush=True)
        yield result
    show_progress("")
    if shows and workers.sharing:
        print(workers.sharing)


if __name__ == "__main__":
    run_main(main)
