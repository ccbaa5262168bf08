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
import re
import shlex
import signal
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import chain, count, islice
from pathlib import Path

from base.system.display import counted, printable
from base.system.process_table import HAS_PROC
from base.system.user_errors import escape_message
from control.console import signals
from control.output_paths import OutputError, can_write, check_outputs
from control.own_outputs import users_files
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
from tools.grading.execution.grader import Grader
from tools.grading.intake.archives import SUFFIXES as ARCHIVES
from tools.grading.intake.downloads import SubmissionSource, find_sources
from tools.grading.intake.locator import AMBIGUOUS, PROGRAMS
from tools.grading.intake.roster import RosterError, read_roster
from tools.grading.intake.submissions import (
    Fault,
    Submission,
    SubmissionError,
    by_command,
    check_access,
    choose_python,
    prepare,
)
from tools.grading.judging.settings import normalize_name
from tools.grading.judging.suite import (
    FILE,
    SUFFIXES,
    Suite,
    SuiteError,
    describe_unused_output,
    read_suite,
    write_template,
)
from tools.grading.record.attention import AttentionList
from tools.grading.record.grading_run import GradingRun
from tools.grading.record.marksheet import Marksheet, errors_of
from tools.grading.record.outputs import GradeOutputs, is_file_path
from tools.grading.record.record import stamp_of
from tools.grading.record.record_file import check_csv_place, locked
from tools.grading.record.record_version_1 import copies_of
from tools.grading.record.recorded_submission import RecordedResult, result_to_record
from tools.grading.results.explain import explain
from tools.grading.results.gradebook import Gradebook, check_is_not_upload
from tools.grading.results.reporters import FORMATS, text
from tools.grading.results.scoring import SubmissionResult, total_points
from tools.grading.running import folders
from tools.grading.running.grader_failures import concerning, exit_message
from tools.grading.running.launch import user_problem
from tools.grading.running.program import Limits
from tools.grading.running.workers import Workers

MIB = 1 << 20

_TEST_FILE = re.compile(r"^tests\.toml$|[._-](out|output|ans|answers?|expected)(\.[a-z]+)?$", re.IGNORECASE)

_SOURCE_SUFFIXES = (".py", ".sh", ".java", ".go", ".rs", ".c", ".cc", ".cpp", ".h", ".js", ".ts", ".gz", *ARCHIVES)


def main(argv: Sequence[str] | None = None, program: str | None = None) -> int:
    """Return the exit status: 0 if everything was graded, 1 for a score below --fail-under, 2 for a problem."""
    parser = _parser(program)
    options = parser.parse_args(argv)
    options.is_class = bool(options.submissions or options.forget)
    if options.gradebook and not (options.roster and options.is_class):
        parser.error("--gradebook needs --class and --submissions")
    if options.gradebook and options.only:
        parser.error("--gradebook needs the whole suite, so it can't be used with --only")
    for option in ("gradebook", "forget"):
        if getattr(options, option) and not is_file_path(options.csv):
            parser.error(f"--{option} needs --csv FILE, which keeps the marks of all runs")
    if options.column and not options.gradebook:
        parser.error("--column needs --gradebook")
    if options.roster:
        need("chardet", "requirements-grading.txt")
    if options.junit:
        need("junitparser", "requirements-grading.txt")
    signals.install(signal.SIG_IGN if signal.getsignal(signal.SIGINT) == signal.SIG_IGN else signals.stop)
    try:
        if options.init:
            print(f"{write_template(options.tests)} lists the settings of all tests; edit it as needed")
            return 0
        return _run(options)
    except signals.Stop as stop:
        show_progress("")
        return 128 + stop.signum
    except (OutputError, SuiteError, RosterError, SubmissionError) as error:
        return fail(*error.args)
    except Exception as error:
        return fail(exit_message(error))


def _run(options: argparse.Namespace) -> int:
    if not HAS_PROC:
        return fail("grading requires Linux, because it uses /proc to find the processes that a program starts")
    if options.user and (problem := user_problem(options.user)):
        return fail(problem)
    if missing := [path for path in options.submissions if not os.path.lexists(path)]:
        return fail(*(f"{path}: no such submission" for path in missing))
    options.python = options.python and choose_python(options.python)
    overrides = {name: value for name in ("runs", "timeout", "per_line") if (value := getattr(options, name))}
    suite = read_suite(options.tests, options.only, overrides)
    _check_outputs(options, suite)
    print_messages("error", suite.problems)
    print_messages("warning", suite.warnings)
    if not options.is_class and not options.master:
        return fail("there is nothing to grade: give --master COMMAND or --submissions PATH …")
    if options.gradebook and suite.problems:
        return fail("--gradebook needs the whole suite; correct the errors above")
    files = {form: str(path) for form in (*FORMATS, "gradebook") if (path := getattr(options, form))}
    stamp = stamp_of(options.tests, options.only, suite.cases)
    outputs = GradeOutputs(files, options.feedback, stamp, options.is_class, suite.problems)
    if not outputs.csv:
        return _grade_and_write(options, suite, outputs)
    check_csv_place(outputs.csv, [options.tests, *options.submissions], copies_of([outputs.csv]))
    waiting = [f"{options.csv}: waiting for another run that writes to it"]
    with locked(outputs.csv, lambda: print_messages("note", waiting)):
        return _grade_and_write(options, suite, outputs)


def _grade_and_write(options: argparse.Namespace, suite: Suite, outputs: GradeOutputs) -> int:
    """Grade, and write the results. If a signal or an error stops the grading, write those that are finished."""
    roster = read_roster(options.roster) if options.roster else None
    if roster:
        check_is_not_upload(roster)
    gradebook = Gradebook(roster, total_points(suite.cases), options.column) if roster and options.gradebook else None
    run = GradingRun(outputs, suite.cases, roster if options.is_class else None, options.submissions, options.forget)

    isolate, hidden = not options.no_namespaces, [*_confidential_paths(options, suite), *run.private_paths()]
    stopped: BaseException | None = None
    with Workers(options.jobs, isolate, options.user, "tools.cli.forked_masters", hidden) as workers:
        if options.submissions and isolate:
            workers.require_namespaces()
        if options.is_class:
            found = find_sources(options.submissions, workers.folder, run.sources())
        else:
            found = [(SubmissionSource(Path("/", one.name)), one) for one in _prepare_command(options, suite, workers)]
        sheet, due = run.plan(found)
        # A page that can't be written must not cost the marks, and is reported after them.
        pages = map(outputs.shown, outputs.planned_pages(sheet).values())
        _check_outputs(options, suite, [page for page in pages if can_write(page, options.feedback)])
        run.check(sheet)
        submissions = _prepare_class(options, suite, workers, sheet, due) if options.submissions else due
        ungraded = _errors(submissions, [(one.problem, one.fault) for one in submissions], workers.folder)
        print_messages("error", ungraded)
        unmatched = (f"{options.roster}: no row matches the submission {name!r}" for name in sheet.unmatched)
        print_messages("warning", unmatched)
        results: dict[int, RecordedResult] = {}
        try:
            _grade(options, submissions, sheet, workers, results)
            signals.ignore()  # until the results are safe
        except (signals.Stop, Exception) as error:  # such as a closed stdout
            signals.ignore()
            if not any(result.tests or result.concerns for result in results.values()):
                raise
            stopped = error

    finished = [submissions[at] for at in sorted(results)]
    errors = _errors(finished, [(one.problem, one.fault) for _, one in sorted(results.items())], workers.folder)
    print_messages("error", (error for error in errors if error not in ungraded))
    sheet, write_errors = run.finish(results, gradebook, show_progress)
    signals.install(signals.stop)
    write_errors += outputs.write_streams(sheet)
    print_messages("error", write_errors)
    if not isinstance(stopped, Exception):
        repeats_errors = _prints_text(options) and options.is_class  # The results have scrolled them away.
        attention = AttentionList(sheet, run.current_digest, without_errors=not repeats_errors).entries()
        _print_closing_notes(options, suite, sheet.gradebook, workers.notes, attention)
    if stopped:
        raise stopped
    if suite.problems or errors or write_errors:
        return 2
    return int(not all(result.reaches(options.fail_under) for result in sheet.results(only_due=True)))


def _check_outputs(options: argparse.Namespace, suite: Suite, pages: Iterable[Path] = ()) -> None:
    """Raise OutputError if a result can't be written, or would replace an input."""
    results = [path for form in FORMATS if (path := getattr(options, form)) and path != "-"]
    results += pages
    inputs = chain([options.roster], _test_files(options.tests, suite), _program_files(options))
    check_outputs([*results, options.gradebook], folders=[options.feedback], inputs=inputs)


def _test_files(folder: Path, suite: Suite) -> list[Path]:
    """List the scripts, expected outputs and settings, but not other files in their folder, such as a wrapper."""
    files = [path for path in folder.iterdir() if path.is_file()]
    tests = [path for path in files if path.suffix in SUFFIXES or _TEST_FILE.search(path.name)]
    return [*tests, *suite.unused_outputs]


def _program_files(options: argparse.Namespace) -> Iterator[Path]:
    """Yield the files of what is graded. A submission's folder may also hold earlier results."""
    with suppress(ValueError):  # An invalid command is reported later.
        yield from map(Path, shlex.split(options.master or ""))
    for submission in options.submissions:
        yield submission
        contents = folders.walk(Path(os.path.realpath(submission)))
        yield from filter(_is_students_work, (Path(path) for path, _ in contents))


def _is_students_work(path: Path) -> bool:
    if path.suffix == ".html":
        return bool(users_files([path]))
    return path.name in PROGRAMS or path.name.endswith(_SOURCE_SUFFIXES)


def _confidential_paths(options: argparse.Namespace, suite: Suite) -> list[Path]:
    """List what a run must not see: tests, expected outputs, submissions, the class list and the results."""
    tests = _test_files(options.tests, suite)
    others = [getattr(options, name) for name in ("roster", "gradebook", *FORMATS)]
    return [*tests, *options.submissions, *(Path(path) for path in others if path and os.path.isfile(path))]


def _prepare_command(options: argparse.Namespace, suite: Suite, workers: Workers) -> list[Submission]:
    try:
        return check_access([replace(by_command(options.master, options.python), rules=suite.rules)], workers)
    except SubmissionError as error:
        raise SubmissionError(f"{options.master}: {error}") from error


def _prepare_class(
    options: argparse.Namespace, suite: Suite, workers: Workers, sheet: Marksheet, due: Sequence[Submission]
) -> list[Submission]:
    def table_of(submission: Submission) -> str:
        names = map(normalize_name, (submission.name, *submission.aliases))
        return next((name for name in names if name in suite.exceptions), submission.name)

    unused = suite.exceptions.keys() - map(table_of, sheet.submissions)
    print_messages("warning", (f"{options.tests / FILE}: there is no submission {name!r}" for name in sorted(unused)))
    submissions = [replace(one, rules=suite.rules_of(table_of(one), options.master)) for one in due]
    submissions = prepare(submissions, workers, _limits(options), options.python)
    if len(submissions) == 1 and submissions[0].problem.startswith(AMBIGUOUS) and options.submissions[0].is_dir():
        hint = f"if it is a folder of submissions, give {options.submissions[0]}/*"
        return [replace(submissions[0], problem=f"{submissions[0].problem}; {hint}")]
    return submissions


def _errors(submissions: Sequence[Submission], problems: Sequence[tuple[str, Fault]], scratch: Path) -> list[str]:
    """Describe the problems that are errors, with the paths that the teacher has given."""

    def label(submission: Submission) -> object:
        is_given_by_path = submission.origin and not submission.origin.is_relative_to(scratch)
        return submission.origin if is_given_by_path else submission.name

    return errors_of((label(one), *problem) for one, problem in zip(submissions, problems, strict=True))


def _grade(
    options: argparse.Namespace,
    submissions: Sequence[Submission],
    sheet: Marksheet,
    workers: Workers,
    results: dict[int, RecordedResult],
) -> None:
    """Run all tests. Add each result to *results* once its marks are final, and print it after its reruns."""
    total = len(sheet.cases) * sum(not submission.problem for submission in submissions)
    grader = Grader(submissions, sheet.cases, workers, _limits(options), explain)
    done = count(1)

    def explained() -> Iterator[tuple[int, RecordedResult]]:
        for index, graded, is_final in grader.grade(lambda: show_progress(f"graded {next(done)} of {total} tests")):
            results[index] = result_to_record(submissions[index], graded)
            if is_final:
                yield index, results[index]

    printed = 0
    try:
        for result in sheet.fill(explained()):
            printed += 1
            _print_result(options, result)
    except signals.Stop:
        with suppress(OSError):  # The terminal may be gone.
            for result in islice(sheet.fill(results.items()), printed, None):  # These were waiting for their reruns.
                _print_result(options, result)
        raise
    show_progress("")


def _print_result(options: argparse.Namespace, result: SubmissionResult) -> None:
    if _prints_text(options):
        show_progress("")
        with concerning(result.title):
            print("\n".join(text(result)), flush=True)


def _print_closing_notes(
    options: argparse.Namespace, suite: Suite, gradebook: Gradebook | None, notes: Sequence[str], doubts: Iterable[str]
) -> None:
    """Print what may have affected the marks. Without text output, stderr gets what the teacher doesn't know yet."""
    quiet = not _prints_text(options)
    lines: list[str] = []
    if gradebook and not quiet:
        lines += _describe_upload(options, suite, gradebook)
    if not (quiet and options.no_namespaces):
        lines += notes
    lines = [escape_message(line) for line in lines]
    if attention := [*doubts, *map(describe_unused_output, suite.unused_outputs)]:
        lines += ["Needs your attention:", *(f"  {printable(line, sys.maxsize)}" for line in attention)]
    for line in lines:
        print(line, file=sys.stderr if quiet else sys.stdout)


def _describe_upload(options: argparse.Namespace, suite: Suite, gradebook: Gradebook) -> Iterator[str]:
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


def _prints_text(options: argparse.Namespace) -> bool:
    return not options.quiet and all(str(getattr(options, form)) != "-" for form in (*FORMATS, "gradebook"))


def _limits(options: argparse.Namespace) -> Limits:
    return Limits(memory=options.memory * MIB, processes=options.processes, output=options.output * MIB)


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
        "--forget",
        nargs="+",
        action="extend",
        default=[],
        metavar="NAME",
        help="remove these submissions, or the hand marks of these former students, from the record of --csv",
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
