"""Running every submission on every test."""

import re
from collections import defaultdict, deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from tools.grading.execution.inputs import input_of
from tools.grading.execution.reruns import RERUN_SECONDS, RerunJobs, rerun_jobs
from tools.grading.intake.submissions import Submission
from tools.grading.judging.case import Case
from tools.grading.judging.marking import Mark, mark
from tools.grading.judging.output import ParsedOutput
from tools.grading.judging.patterns import resemble_answers
from tools.grading.results.scoring import CaseResult, SubmissionResult, result_of
from tools.grading.running.grader_failures import GraderError, concerning, diagnose, failure_of_run
from tools.grading.running.program import Limits, RunResult
from tools.grading.running.workers import Workers
from tools.grading.running.workspace import Job

_MAX_LINES, _MAX_LINE_BYTES = 100, 1_000
"""How much of an output is searched for answers in another format."""

_MAX_KEPT_BYTES = 1 << 20
"""How much of an output is kept for its reruns."""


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


class _Token(NamedTuple):
    """Identifies a run by the indexes of its submission and its case."""

    submission: int
    case: int


_Graded = tuple[int, CaseResult | str]
"""The index of a submission, with a result or the problem that stopped its grading."""


class Grader:
    """Grades any number of submissions on the same cases."""

    def __init__(
        self,
        cases: Sequence[Case],
        workers: Workers,
        limits: Limits,
        explain: Callable[[Case], Case] | None = None,
    ) -> None:
        """Run with these *limits* and each case's own timeout. *explain* is called when a case first fails."""
        self._cases = list(cases)
        self._workers = workers
        self._limits = limits
        self._explain = explain
        self._explained: set[int] = set()

    def grade(self, submissions: Sequence[Submission], rerun_seconds: float = RERUN_SECONDS) -> Iterator[_Graded]:
        """Run all tests. Yield each result with the index of its submission, a failed one after the reruns.

        If the grader fails, yield the problem instead, and skip the rest of that submission.
        """
        runs: dict[_Token, list[tuple[Mark, bool, RunResult]]] = {}
        failed: defaultdict[int, list[CaseResult]] = defaultdict(list)
        tests_left = [len(self._cases)] * len(submissions)
        skipped: set[int] = set()
        reruns: deque[Job] = deque()  # The token of each is the function that takes its result.

        def continue_reruns(index: int, jobs: RerunJobs, previous: RunResult | None) -> Iterator[_Graded]:
            if job := jobs.send(previous):
                reruns.append(job._replace(token=partial(continue_reruns, index, jobs)))
            else:
                yield from ((index, result) for result in failed.pop(index))

        tests = (job for job in self._jobs(submissions) if job.token.submission not in skipped)
        for job, run in self._run(tests, reruns):
            if callable(job.token):
                yield from job.token(run)
                continue
            index, number = job.token
            if index in skipped:
                continue
            done = runs.setdefault(job.token, [])
            try:
                done.append((*self._mark(number, run, submissions[index].rules.pattern), _shortened(run)))
            except Exception as error:
                skipped.add(index)
                yield index, diagnose(error)
            if len(done) < self._cases[number].settings.runs:
                continue
            result = _combine(self._cases[number], number + 1, runs.pop(job.token))
            if result.passed:
                yield index, result
            else:
                failed[index].append(result)
            tests_left[index] -= 1
            if not tests_left[index]:
                jobs = rerun_jobs(submissions[index], failed[index], self._limits, rerun_seconds)
                yield from continue_reruns(index, jobs, None)

    def _run(self, jobs: Iterator[Job], urgent: deque[Job]) -> Iterator[tuple[Job, RunResult]]:
        """Run the *jobs*. Those that are added to *urgent* meanwhile go first."""
        while True:
            yield from self._workers.run(iter(lambda: urgent.popleft() if urgent else next(jobs, None), None))
            if not urgent:  # Otherwise they came after the workers had found no more jobs.
                return

    def _jobs(self, submissions: Sequence[Submission]) -> Iterator[Job]:
        for index, submission in enumerate(submissions):
            if submission.problem:
                continue
            for number, case in enumerate(self._cases):
                with concerning(submission.name):
                    limits = self._limits._replace(seconds=case.settings.timeout)
                    job = submission.job(_Token(index, number), input_of(case), limits)
                yield from [job] * case.settings.runs

    def _mark(self, number: int, run: RunResult, pattern: str) -> tuple[Mark, bool]:
        """Mark a run, and say whether it has answers. A *pattern* overrides the case's. Raises GraderError."""
        if failure := failure_of_run(run):
            raise GraderError(failure)
        case = self._cases[number].with_pattern(pattern)
        marked = mark(case, run, partial(self._with_reasons, number))
        return marked, bool(marked.suggested_pattern) or has_answers(case, run.stdout)

    def _with_reasons(self, number: int, case: Case) -> Case:
        """Add the explanations of a test to one of its cases. They are computed once."""
        if self._explain is not None and number not in self._explained:
            self._explained.add(number)
            self._cases[number] = self._explain(self._cases[number])
        return replace(case, reasons=self._cases[number].reasons)


def _shortened(run: RunResult) -> RunResult:
    return run._replace(stdout=run.stdout[:_MAX_KEPT_BYTES], stderr_head=b"")


def _combine(case: Case, number: int, runs: Sequence[tuple[Mark, bool, RunResult]]) -> CaseResult:
    """Make the result of a test from each run's mark, whether it has answers, and the run itself."""
    marks, answered, _ = zip(*runs, strict=True)
    failed = {mark: run for mark, _, run in runs if not mark.correct}
    return CaseResult(case, number, marks, round(sum(run.seconds for *_, run in runs), 3), any(answered), failed)


def collect(
    submissions: Sequence[Submission], results: Iterator[_Graded], cases: Sequence[Case]
) -> Iterator[tuple[int, SubmissionResult]]:
    """Group results by submission, and yield each submission's, with its index, as soon as it is complete."""
    found: dict[int, list[CaseResult]] = {}
    for index, submission in enumerate(submissions):
        if submission.problem:
            yield index, result_of(submission, (), cases)
    for index, result in results:
        if isinstance(result, str):
            yield index, result_of(submissions[index].ungraded(result), (), cases)
            continue
        done = found.setdefault(index, [])
        done.append(result)
        if len(done) == len(cases):
            yield index, result_of(submissions[index], sorted(found.pop(index), key=lambda test: test.number), cases)
