#!/usr/bin/env python3
"""Grades programs that implement the nine commands, by running them on a folder of test scripts.

    scripts/grade.py tests/ --master ./master                              one program
    scripts/grade.py tests/ --submissions handed-in/* --csv marks.csv      a class
    scripts/grade.py tests/ --init                                         write a starter tests/tests.toml

docs/grading.md describes its use, and docs/writing-tests.md the tests, the scoring and the output formats.
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__)

from base.diagnostics import module_output

with module_output.importing():  # this imports the store's modules, whose prints must not mix with the results
    import checking.outcomes.analysis  # noqa: F401

import argparse
import signal
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from base.system.display import counted, printable
from base.system.user_errors import escape_message
from control.console import signals
from control.output_paths import OutputError
from tools.cli.shared import (
    at_least,
    between,
    fail,
    make_parser,
    need,
    print_messages,
    run_main,
    show_progress,
)
from tools.grading.grade import grade
from tools.grading.grade_options import GradeOptions
from tools.grading.intake.accounts import UnclearNamesError
from tools.grading.intake.roster import RosterError
from tools.grading.intake.submissions import SubmissionError
from tools.grading.judging.suite import Suite, SuiteError, describe_unused_output, write_template
from tools.grading.record.outputs import is_file_path
from tools.grading.results.gradebook import Gradebook
from tools.grading.results.reporters import FORMATS, text
from tools.grading.results.scoring import SubmissionResult, total_points
from tools.grading.running.grader_failures import concerning, exit_message
from tools.grading.running.program import Limits

MIB = 1 << 20


def main(argv: Sequence[str] | None = None, program: str | None = None) -> int:
    """Return the exit status: 0 if everything was graded, 1 for a score below --fail-under, 2 for a problem."""
    parser = _parser(program)
    arguments = parser.parse_args(argv)
    options = _grade_options(arguments)
    if options.gradebook and not (options.roster and options.is_class):
        parser.error("--gradebook needs --class and --submissions")
    if options.gradebook and options.only:
        parser.error("--gradebook needs the whole suite, so it can't be used with --only")
    for option in ("gradebook", "forget"):
        if getattr(options, option) and not is_file_path(arguments.csv):
            parser.error(f"--{option} needs --csv FILE, which keeps the marks of all runs")
    if options.platform and not options.submissions:
        parser.error("--platform needs --submissions")
    if options.column and not options.gradebook:
        parser.error("--column needs --gradebook")
    if options.roster:
        need("chardet", "requirements-grading.txt")
    if arguments.junit:
        need("junitparser", "requirements-grading.txt")
    signals.install(signal.SIG_IGN if signal.getsignal(signal.SIGINT) == signal.SIG_IGN else signals.stop)
    try:
        if arguments.init:
            print(f"{write_template(options.tests)} lists the settings of all tests; edit it as needed")
            return 0
        return grade(options, _TextDisplay(options, arguments.quiet))
    except signals.Stop as stop:
        show_progress("")
        return 128 + stop.signum
    except (OutputError, SuiteError, RosterError, SubmissionError, UnclearNamesError) as error:
        return fail(*error.args)
    except Exception as error:
        return fail(exit_message(error))


def _grade_options(arguments: argparse.Namespace) -> GradeOptions:
    return GradeOptions(
        tests=arguments.tests,
        only=arguments.only,
        overrides={name: value for name in ("runs", "timeout", "per_line") if (value := getattr(arguments, name))},
        master=arguments.master,
        submissions=arguments.submissions,
        roster=arguments.roster,
        platform=arguments.platform,
        forget=arguments.forget,
        python=arguments.python,
        limits=Limits(memory=arguments.memory * MIB, processes=arguments.processes, output=arguments.output * MIB),
        user=arguments.user,
        isolate=not arguments.no_namespaces,
        jobs=arguments.jobs,
        results={form: path for form in FORMATS if (path := getattr(arguments, form))},
        gradebook=arguments.gradebook,
        column=arguments.column,
        feedback=arguments.feedback,
        fail_under=arguments.fail_under,
    )


class _TextDisplay:
    """Prints a run. If stdout has another format, or with --quiet, it prints only to stderr."""

    messages = staticmethod(print_messages)
    progress = staticmethod(show_progress)

    def __init__(self, options: GradeOptions, quiet: bool) -> None:
        self._options = options
        self.shows_results = not quiet and "-" not in (*options.results.values(), str(options.gradebook))

    def result(self, result: SubmissionResult) -> None:
        """Print a row that is complete."""
        if self.shows_results:
            show_progress("")
            with concerning(result.title):
                print("\n".join(text(result)), flush=True)

    def closing_notes(
        self, suite: Suite, gradebook: Gradebook | None, notes: Sequence[str], doubts: Iterable[str]
    ) -> None:
        """Print what may have affected the marks. Without text output, stderr gets only what is news."""
        quiet = not self.shows_results
        lines: list[str] = []
        if gradebook and not quiet:
            lines += _describe_upload(self._options, suite, gradebook)
        if not quiet or self._options.isolate:
            lines += notes
        lines = [escape_message(line) for line in lines]
        if attention := [*doubts, *map(describe_unused_output, suite.unused_outputs)]:
            lines += ["Needs your attention:", *(f"  {printable(line, sys.maxsize)}" for line in attention)]
        for line in lines:
            print(line, file=sys.stderr if quiet else sys.stdout)


def _describe_upload(options: GradeOptions, suite: Suite, gradebook: Gradebook) -> Iterator[str]:
    if not gradebook.grades:
        yield f"note: {options.gradebook} has no grades, so there is nothing to upload."
        return
    points, content = total_points(suite.cases), counted(len(gradebook.grades), "grade")
    if gradebook.maximum != points:
        content += f", scaled from {points:g} to {float(gradebook.maximum):g} points"
    caveat = f"The upload overwrites any change to these cells since {options.roster} was exported."
    yield f"note: {options.gradebook} has {content}. {caveat}"
    for student, note in gradebook.notes.items():
        yield f"  {student.name}: {note}"


# -- options ------------------------------------------------------------------------------------------------


def _parser(program: str | None) -> argparse.ArgumentParser:
    parser = make_parser(
        program,
        "Grade programs that implement the nine commands, in any language. Each program reads each test script on "
        "stdin. Its output is compared with the test's expected output or, if there is none, with every output that "
        "Daadkvs could print.",
        "daadkvs assignment homework",
        "daadkvs grade homework/tests --master daadkvs",
        usage="%(prog)s TESTS (--master COMMAND | --submissions PATH ... | --init) [options]",
        more="Exit status: 0 if everything was graded, whatever the scores; 1 if a score is below --fail-under; "
        "2 if a test or a submission caused an error.",
    )
    parser.add_argument(
        "tests",
        type=Path,
        metavar="TESTS",
        help="a folder of test scripts (NAME.txt), optionally with expected outputs (NAME.out) and settings "
        "(tests.toml)",
    )
    for add_options in (_add_submission_options, _add_test_options, _add_sandbox_options, _add_output_options):
        add_options(parser)
    return parser


def _add_submission_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument_group("what to grade").add_argument
    add(
        "--master",
        metavar="COMMAND",
        help="the command that starts the program; no shell is used; with --submissions, it runs inside each "
        "submission (default there: ./master or master.py)",
    )
    add(
        "--submissions",
        type=Path,
        nargs="+",
        action="extend",
        default=[],
        metavar="PATH",
        help="one folder, archive or file per student, or a Canvas or Moodle bulk download",
    )
    add(
        "--class",
        type=Path,
        dest="roster",
        metavar="FILE",
        help="list the results by student; FILE is a CSV file with the columns submission and name, "
        "a Canvas gradebook or a Moodle grading worksheet",
    )
    add(
        "--platform",
        choices=["canvas", "none"],
        help="whether names like leeann_105_9006_master.py come from Canvas; needed only if a run asks for it",
    )
    add(
        "--forget",
        nargs="+",
        action="extend",
        default=[],
        metavar="NAME",
        help="remove these submissions, or the hand marks of these former students or rows, from the record of --csv",
    )
    add(
        "--python",
        metavar="PYTHON",
        help="run Python submissions with this interpreter and its packages (default: those of Daadkvs)",
    )


def _add_test_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument_group("tests").add_argument
    add("--init", action="store_true", help="write a starter TESTS/tests.toml and exit")
    add("--only", nargs="+", action="extend", default=[], metavar="NAME", help="run only these tests")
    add("--runs", type=at_least(1), metavar="N", help="run each test N times, overriding its settings")
    add("--timeout", type=between(0.001), metavar="SECONDS", help="time limit per run, overriding each test's settings")
    add(
        "--per-line",
        type=between(0.001),
        nargs="?",
        const=0.05,
        metavar="SECONDS",
        help="send one line at a time, each after SECONDS without output (default: %(const)s)",
    )


def _add_sandbox_options(parser: argparse.ArgumentParser) -> None:
    add, limits = parser.add_argument_group("sandbox").add_argument, Limits()
    for option, metavar, default, description in (
        ("--memory", "MIB", limits.memory // MIB, "memory limit per process"),
        ("--processes", "N", limits.processes, "limit on simultaneous processes per run"),
        ("--output", "MIB", limits.output // MIB, "limit on standard output per run"),
    ):
        add(option, type=at_least(1), default=default, metavar=metavar, help=f"{description} (default: {default})")
    add("--user", metavar="NAME", help="run submissions as this user (requires root)")
    add("--no-namespaces", action="store_true", help="don't isolate runs; programs can then read and change your files")
    add(
        "--jobs",
        type=at_least(1),
        metavar="N",
        help="run N programs in parallel, not counting idle ones unless N is 1 "
        "(default: one per core, or 1 without namespaces)",
    )


def _add_output_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument_group(
        "results",
        "A record beside the file of --csv keeps the results of earlier runs, and the scores that you change there. "
        "Any other run remembers nothing. A FILE of - replaces the text on standard output.",
    ).add_argument
    for form, description in FORMATS.items():
        add(f"--{form}", metavar="FILE", help=description)
    add(
        "--gradebook",
        type=Path,
        metavar="CSV",
        help="write the new grades, for upload to Canvas or Moodle; needs --csv, and their export as --class",
    )
    add("--column", metavar="ASSIGNMENT", help="the title or id of the Canvas assignment that --gradebook fills in")
    add("--feedback", type=Path, metavar="DIR", help="write an HTML feedback page for each student")
    add("--quiet", action="store_true", help="don't print the results as text")
    add(
        "--fail-under",
        type=between(0, 100),
        default=0,
        metavar="PERCENT",
        help="exit with status 1 if any score is below PERCENT",
    )


if __name__ == "__main__":
    run_main(main)
