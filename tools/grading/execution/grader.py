"""Running every submission on every test.

A submission's marks are final when its last test ends. Its reruns follow, and change only the explanations. In
namespaces they go ahead of the other submissions' tests, so that its result is printed soon. Without namespaces they
wait until all tests have ended, because a file that they leave behind could lower another student's mark.
"""

import re
from collections import defaultdict, deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from tools.grading.execution.inputs import input_of
from tools.grading.execution.reruns import RERUN_SECONDS, Reruns
from tools.grading.intake.submissions import Submission
from tools.grading.judging.case import Case
from tools.grading.judging.marking import mark
from tools.grading.judging.output import ParsedOutput
from tools.grading.judging.patterns import resemble_answers
from tools.grading.judging.verdict import describe_symptoms
from tools.grading.results.scoring import CaseResult, SubmissionResult, combine_runs, result_of
from tools.grading.running.grader_failures import concerning, diagnose, failure_of_run
from tools.grading.running.program import Limits, RunResult
from tools.grading.running.workers import Workers
from tools.grading.running.workspace import Job

_MAX_LINES, _MAX_LINE_BYTES = 100, 1_000
"""How much of an output is searched for answers in another format."""

_MAX_KEPT_BYTES = 1 << 20
"""How much of an output is kept for its reruns."""


class Graded(NamedTuple):
    """The result of one submission."""

    position: int
    """The submission's index among those that are graded."""
    result: SubmissionResult
    is_final: bool = True
    """False if the reruns are still to come. The same marks are then reported again, with better explanations."""


class _TestToken(NamedTuple):
    """Identifies the run of a test by the indexes of its submission and its case."""

    submission: int
    case: int


class _RerunToken(NamedTuple):
    """Identifies a rerun."""

    submission: int
    reruns: Reruns


class Grader:
    """Grades some submissions on the same cases."""

    def __init__(
        self,
        submissions: Sequence[Submission],
        cases: Sequence[Case],
        workers: Workers,
        limits: Limits,
        explain: Callable[[Case], Case] | None = None,
    ) -> None:
        """Run with these *limits* and each case's own timeout. *explain* is called when a case first fails."""
        self._submissions = submissions
        self._cases = list(cases)
        self._workers = workers
        self._limits = limits
        self._explain = explain
        self._explained: set[int] = set()
        self._runs: defaultdict[_TestToken, list[CaseResult]] = defaultdict(list)  # of unfinished tests
        self._tests: defaultdict[int, list[CaseResult]] = defaultdict(list)  # of unfinished submissions
        self._abandoned: set[int] = set()  # the submissions on which the grader has failed
        self._waiting_reruns: deque[Job] = deque()

    def grade(self, on_test_done: Callable[[], None] = lambda: None) -> Iterator[Graded]:
        """Run all tests and reruns. Yield each submission's result as soon as its marks are final.

        If the grader fails on a submission, its result has that problem instead of marks. Raises GraderError.
        """
        for index, submission in enumerate(self._submissions):
            if submission.problem:
                yield Graded(index, result_of(submission, (), self._cases))
        for job, run in self._run_jobs():
            if isinstance(job.token, _RerunToken):
                yield from self._continue_reruns(job.token, run)
            elif job.token.submission not in self._abandoned:
                yield from self._add_run(job.token, run, on_test_done)

    def _run_jobs(self) -> Iterator[tuple[Job, RunResult]]:
        """Run the tests, and the reruns that are added meanwhile."""
        tests = (job for job in self._test_jobs() if job.token.submission not in self._abandoned)

        def next_job() -> Job | None:
            return self._waiting_reruns.popleft() if self._waiting_reruns else next(tests, None)

        if len(self._submissions) > 1 and not self._workers.has_namespaces:
            yield from self._workers.run(tests)
        yield from self._workers.run(iter(next_job, None))
        while self._waiting_reruns:  # They were added after the workers had found no more jobs.
            yield from self._workers.run(iter(next_job, None))

    def _test_jobs(self) -> Iterator[Job]:
        for index, submission in enumerate(self._submissions):
            if submission.problem:
                continue
            for number, case in enumerate(self._cases):
                job = _test_job(submission, case, self._limits)._replace(token=_TestToken(index, number))
                yield from [job] * case.settings.runs

    def _add_run(self, token: _TestToken, run: RunResult, on_test_done: Callable[[], None]) -> Iterator[Graded]:
        """Mark the run of a test. After a submission's last one, yield its result and start its reruns."""
        index, submission = token.submission, self._submissions[token.submission]
        case = self._cases[token.case]
        try:
            self._runs[token].append(_mark_run(submission, case, run, partial(self._with_reasons, token.case)))
        except Exception as error:
            self._abandoned.add(index)
            yield Graded(index, result_of(submission.ungraded(diagnose(error)), (), self._cases))
            return
        if len(self._runs[token]) < case.settings.runs:
            return
        self._tests[index].append(combine_runs(case, token.case + 1, self._runs.pop(token)))
        on_test_done()
        if len(self._tests[index]) == len(self._cases):
            reruns = Reruns(submission, self._tests.pop(index), self._limits, RERUN_SECONDS)
            yield from self._continue_reruns(_RerunToken(index, reruns), None)

    def _continue_reruns(self, token: _RerunToken, previous: RunResult | None) -> Iterator[Graded]:
        """Queue a submission's next rerun. Yield its result before the first one, and after the last."""
        job = token.reruns.next_job(previous)
        if job:
            self._waiting_reruns.append(job._replace(token=token))
        if previous is None or job is None:
            result = result_of(self._submissions[token.submission], token.reruns.results(), self._cases)
            yield Graded(token.submission, result, is_final=job is None)

    def _with_reasons(self, number: int, case: Case) -> Case:
        """Add the explanations of a test to one of its cases. They are computed once."""
        if self._explain is not None and number not in self._explained:
            self._explained.add(number)
            self._cases[number] = self._explain(self._cases[number])
        return replace(case, reasons=self._cases[number].reasons)


def run_once(submission: Submission, workers: Workers, limits: Limits, case: Case) -> CaseResult:
    """Run one test once, and mark it. Nothing else may be running on the workers. Raises GraderError."""
    ((_, run),) = workers.run([_test_job(submission, case, limits)])
    return _mark_run(submission, case, run)


def _test_job(submission: Submission, case: Case, limits: Limits) -> Job:
    with concerning(submission.name):
        return submission.job(None, input_of(case), limits._replace(seconds=case.settings.timeout))


def _mark_run(
    submission: Submission, case: Case, run: RunResult, explain: Callable[[Case], Case] | None = None
) -> CaseResult:
    """Return the result of a single run, as that of test number 1. Raises GraderError."""
    if failure := failure_of_run(run):
        raise failure
    own_case = case.with_pattern(submission.rules.pattern)
    marked = mark(own_case, run, explain)
    is_answered = bool(marked.suggested_pattern) or has_answers(own_case, run.stdout)
    failed_runs = {}
    if not marked.correct:
        failed_runs[marked] = run._replace(stdout=run.stdout[:_MAX_KEPT_BYTES], stderr_head=b"")
    symptoms = () if is_answered else tuple(describe_symptoms(own_case, run))
    return CaseResult(case, 1, (marked,), run.seconds, is_answered, failed_runs, symptoms)


def has_answers(case: Case, stdout: bytes) -> bool:
    """Check an output for a line that may answer a get, even wrongly or in another format."""
    output = ParsedOutput(case, stdout)
    asked = {question.key for question in case.questions}  # None stands for a printStore.
    if any(None not in asked or not key or key in asked for key, _ in output.answers):
        return True
    # A line of a log may have a value by chance, but hardly a key too.
    lines = (
        line for line in output.raw[:_MAX_LINES] if not asked.isdisjoint(re.findall(rb"[\w-]+", line[:_MAX_LINE_BYTES]))
    )
    return resemble_answers(case, [*lines])
