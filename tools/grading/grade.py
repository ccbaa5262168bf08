"""One run of `daadkvs grade`, from reading the tests to writing the results."""

import os
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import count, islice
from pathlib import Path
from typing import Protocol

from base.system.process_table import HAS_PROC
from control.console import signals
from control.output_paths import can_write
from tools.grading.execution.grader import Grader
from tools.grading.grade_options import GradeOptions
from tools.grading.intake.accounts import find_sources
from tools.grading.intake.platforms import Platform
from tools.grading.intake.roster import Roster, read_roster
from tools.grading.intake.sources import SubmissionSource
from tools.grading.intake.submissions import (
    Cause,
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
    Suite,
    read_suite,
)
from tools.grading.protected_paths import check_result_paths, confidential_paths
from tools.grading.record.attention import AttentionList
from tools.grading.record.grading_run import GradingRun
from tools.grading.record.marksheet import Marksheet, errors_of
from tools.grading.record.outputs import GradeOutputs
from tools.grading.record.record import stamp_of
from tools.grading.record.record_file import check_csv_place, locked
from tools.grading.record.record_version_1 import copies_of
from tools.grading.record.recorded_submission import RecordedResult, result_to_record
from tools.grading.results.explain import explain
from tools.grading.results.gradebook import Gradebook, check_is_importable, check_is_not_upload
from tools.grading.results.scoring import SubmissionResult, total_points
from tools.grading.running.launch import user_problem
from tools.grading.running.workers import Workers


class Display(Protocol):
    """What shows a run to the teacher."""

    shows_results: bool
    """Whether `result` prints anything."""

    def messages(self, severity: str, messages: Iterable[str]) -> None:
        """Show errors, warnings or notes."""

    def progress(self, text: str) -> None:
        """Replace the progress line. "" clears it."""

    def result(self, result: SubmissionResult) -> None:
        """Show a row that is complete."""

    def closing_notes(
        self, suite: Suite, gradebook: Gradebook | None, notes: Sequence[str], doubts: Iterable[str]
    ) -> None:
        """Show the upload, the *notes* about the sandbox, and the teacher's list."""


def grade(options: GradeOptions, display: Display) -> int:
    """Grade, and return the exit status: 0 if everything was graded, 1 for a score that is too low, 2 for a problem.

    Raises OutputError, SuiteError, RosterError, SubmissionError, UnclearNamesError, GraderError or signals.Stop.
    """
    if not HAS_PROC:
        return _fail(
            display, "grading requires Linux, because it uses /proc to find the processes that a program starts"
        )
    if options.user and (problem := user_problem(options.user)):
        return _fail(display, problem)
    if missing := [path for path in options.submissions if not os.path.lexists(path)]:
        return _fail(display, *(f"{path}: no such submission" for path in missing))
    options = replace(options, python=options.python and choose_python(options.python))
    suite = read_suite(options.tests, options.only, options.overrides)
    check_result_paths(options, suite)
    display.messages("error", suite.problems)
    display.messages("warning", suite.warnings)
    if not options.is_class and not options.master:
        return _fail(display, "there is nothing to grade: give --master COMMAND or --submissions PATH …")
    if options.gradebook and suite.problems:
        return _fail(display, "--gradebook needs the whole suite; correct the errors above")
    files = dict(options.results)
    if options.gradebook:
        files["gradebook"] = str(options.gradebook)
    stamp = stamp_of(options.tests, options.only, suite.cases)
    outputs = GradeOutputs(files, options.feedback, stamp, options.is_class, suite.problems)
    if not outputs.csv:
        return _grade_and_write(options, suite, outputs, display)
    check_csv_place(outputs.csv, [options.tests, *options.submissions], copies_of([outputs.csv]))
    waiting = [f"{files['csv']}: waiting for another run that writes to it"]
    with locked(outputs.csv, lambda: display.messages("note", waiting)):
        return _grade_and_write(options, suite, outputs, display)


def _grade_and_write(options: GradeOptions, suite: Suite, outputs: GradeOutputs, display: Display) -> int:
    """Grade, and write the results. If a signal or an error stops the grading, write those that are finished."""
    roster, gradebook = _read_class(options, suite)
    run = GradingRun(outputs, suite.cases, roster if options.is_class else None, options.submissions, options.forget)

    hidden = [*confidential_paths(options, suite), *run.private_paths()]
    stopped: BaseException | None = None
    with Workers(options.jobs, options.isolate, options.user, "tools.cli.forked_masters", hidden) as workers:
        if options.submissions and options.isolate:
            workers.require_namespaces()
        if options.is_class:
            found, joined = find_sources(options.submissions, workers.folder, run.sources(), roster, options.platform)
            run.warnings += joined
        else:
            found = [(SubmissionSource(Path("/", one.name)), one) for one in _prepare_command(options, suite, workers)]
        sheet, due = run.plan(found)
        # A page that can't be written must not cost the marks, and is reported after them.
        pages = map(outputs.shown, outputs.planned_pages(sheet).values())
        check_result_paths(options, suite, [page for page in pages if can_write(page, options.feedback)])
        run.check(sheet)
        submissions = _prepare_class(options, suite, workers, sheet, due, display) if options.submissions else due
        ungraded = _errors(options, submissions, submissions, workers.folder)
        display.messages("error", ungraded)
        unmatched = (f"{options.roster}: no row matches the submission {name!r}" for name in sheet.unmatched)
        display.messages("warning", unmatched)
        results: dict[int, RecordedResult] = {}
        try:
            _grade(options, submissions, sheet, workers, results, display)
            signals.ignore()  # until the results are safe
        except (signals.Stop, Exception) as error:  # such as a closed stdout
            signals.ignore()
            if not any(result.tests or result.concerns for result in results.values()):
                raise
            stopped = error

    finished = [submissions[at] for at in sorted(results)]
    errors = _errors(options, finished, [results[at] for at in sorted(results)], workers.folder)
    display.messages("error", (error for error in errors if error not in ungraded))
    sheet, write_errors = run.finish(results, gradebook, display.progress)
    signals.install(signals.stop)
    write_errors += outputs.write_streams(sheet)
    display.messages("error", write_errors)
    display.messages("warning", run.warnings)
    if not isinstance(stopped, Exception):
        repeats_errors = display.shows_results and options.is_class  # The results have scrolled them away.
        attention = AttentionList(sheet, run.current_digest, without_errors=not repeats_errors).entries()
        display.closing_notes(suite, sheet.gradebook, workers.notes, attention)
    if stopped:
        raise stopped
    if suite.problems or errors or write_errors:
        return 2
    return int(not all(result.reaches(options.fail_under) for result in sheet.results(only_due=True)))


def _read_class(options: GradeOptions, suite: Suite) -> tuple[Roster | None, Gradebook | None]:
    """Read the class list, and prepare the upload, if there are any. Raises RosterError."""
    if not options.roster:
        return None, None
    roster = read_roster(options.roster)
    check_is_not_upload(roster)
    if not options.gradebook:
        return roster, None
    gradebook = Gradebook(roster, total_points(suite.cases), options.column)
    check_is_importable(roster)
    return roster, gradebook


def _fail(display: Display, *messages: str) -> int:
    display.messages("error", messages)
    return 2


def _prepare_command(options: GradeOptions, suite: Suite, workers: Workers) -> list[Submission]:
    assert options.master
    try:
        return check_access([replace(by_command(options.master, options.python), rules=suite.rules)], workers)
    except SubmissionError as error:
        raise SubmissionError(f"{options.master}: {error}") from error


def _prepare_class(
    options: GradeOptions, suite: Suite, workers: Workers, sheet: Marksheet, due: Sequence[Submission], display: Display
) -> list[Submission]:
    def table_of(submission: Submission) -> str:
        names = map(normalize_name, (submission.name, *submission.aliases))
        return next((name for name in names if name in suite.exceptions), submission.name)

    unused = suite.exceptions.keys() - map(table_of, sheet.submissions)
    display.messages("warning", (f"{options.tests / FILE}: there is no submission {name!r}" for name in sorted(unused)))
    submissions = [replace(one, rules=suite.rules_of(table_of(one), options.master)) for one in due]
    submissions = prepare(submissions, workers, options.limits, options.python)
    if len(submissions) == 1 and submissions[0].cause is Cause.AMBIGUOUS and options.submissions[0].is_dir():
        hint = f"if it is a folder of submissions, give {options.submissions[0]}/*"
        return [replace(submissions[0], problem=f"{submissions[0].problem}; {hint}")]
    return submissions


def _errors(
    options: GradeOptions,
    submissions: Sequence[Submission],
    findings: Sequence[Submission | RecordedResult],
    scratch: Path,
) -> list[str]:
    """Describe the problems that are errors, with the paths that the teacher has given."""

    def label(submission: Submission) -> object:
        is_given_by_path = submission.origin and not submission.origin.is_relative_to(scratch)
        return submission.origin if is_given_by_path else submission.name

    def with_hint(submission: Submission, found: Submission | RecordedResult) -> Submission | RecordedResult:
        is_from_canvas = submission.account and submission.account.platform is not Platform.MOODLE
        if found.cause is Cause.AMBIGUOUS and is_from_canvas and len(submission.parts) > 1 and not options.platform:
            hint = "if students have named these files, and not Canvas, --platform none grades each of them alone"
            return replace(found, problem=f"{found.problem}; {hint}")
        return found

    return errors_of(zip(map(label, submissions), map(with_hint, submissions, findings), strict=True))


def _grade(
    options: GradeOptions,
    submissions: Sequence[Submission],
    sheet: Marksheet,
    workers: Workers,
    results: dict[int, RecordedResult],
    display: Display,
) -> None:
    """Run all tests. Add each result to *results* once its marks are final, and show it after its reruns."""
    total = len(sheet.cases) * sum(not submission.problem for submission in submissions)
    grader = Grader(submissions, sheet.cases, workers, options.limits, explain)
    done = count(1)

    def explained() -> Iterator[tuple[int, RecordedResult]]:
        for index, graded, is_final in grader.grade(lambda: display.progress(f"graded {next(done)} of {total} tests")):
            results[index] = result_to_record(submissions[index], graded)
            if is_final:
                yield index, results[index]

    printed = 0
    try:
        for result in sheet.fill(explained()):
            printed += 1
            display.result(result)
    except signals.Stop:
        with suppress(OSError):  # The terminal may be gone.
            for result in islice(sheet.fill(results.items()), printed, None):  # These were waiting for their reruns.
                display.result(result)
        raise
    display.progress("")
