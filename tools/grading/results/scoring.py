"""Running every submission on every test, and adding the marks up to scores."""

import re
from collections import defaultdict, deque
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import zip_longest
from typing import NamedTuple

from tools.grading.intake.submissions import Fault, Submission
from tools.grading.judging.case import Case
from tools.grading.judging.marking import Mark, mark
from tools.grading.judging.output import ParsedOutput
from tools.grading.judging.patterns import resemble_answers
from tools.grading.judging.prefixes import PrefixSearch
from tools.grading.running.grader_failures import GraderError, concerning, diagnose, failure_of_run
from tools.grading.running.program import Input, Limits, RunResult
from tools.grading.running.workers import Workers
from tools.grading.running.workspace import Job

_MAX_LINES, _MAX_LINE_BYTES = 100, 1_000
"""How much of an output is searched for answers in another format."""

RERUN_SECONDS = 30.0
"""For all reruns of one submission."""

_OVERHEAD_SECONDS = 0.05
"""What starting and checking a rerun adds to the program's own time."""

_MAX_KEPT_BYTES = 1 << 20
"""How much of an output is kept for its reruns."""

_RerunJobs = Generator[Job | None, RunResult | None]


@dataclass(frozen=True)
class CaseResult:
    """One submission's result on one test."""

    case: Case
    number: int
    """The test's position in the suite, from 1."""
    marks: tuple[Mark, ...]
    """One per run."""
    seconds: float
    """The total time of all runs."""
    has_answers: bool = True
    """Whether any run answered a get, rightly or wrongly. Only a `Grader` finds that out."""
    failed_runs: Mapping[Mark, RunResult] = field(default_factory=dict)
    """What the reruns need. Only a `Grader` keeps them."""

    @property
    def correct_runs(self) -> int:
        """The number of fully correct runs."""
        return sum(mark.correct for mark in self.marks)

    @property
    def share(self) -> float:
        """The fraction of the points earned, averaged over the runs."""
        if self.case.settings.credit == "script":
            return self.correct_runs / len(self.marks)
        return sum(mark.share for mark in self.marks) / len(self.marks)

    @property
    def score(self) -> float:
        """The points earned. Full points aren't rounded, so that they add up to the total."""
        points = self.case.settings.points
        return points if self.share == 1 else round(self.share * points, 4)

    @property
    def passed(self) -> bool:
        """Whether every run was correct."""
        return self.correct_runs == len(self.marks)

    @property
    def shown(self) -> Mark:
        """The run that reports describe: the worst one."""
        return min(self.marks, key=lambda mark: (mark.correct, mark.share))


@dataclass(frozen=True)
class SubmissionResult:
    """One submission's results on all tests."""

    name: str
    cases: tuple[CaseResult, ...]
    problem: str = ""
    """Why it has no `cases`, or only those of earlier work."""
    notes: tuple[str, ...] = ()
    """The adjustments that were needed to run it."""
    built: str = ""
    """The output of its build."""
    possible: float = 0.0
    """The maximum score, used if no test was run."""
    id: str = ""
    """The student's id on Canvas or Moodle, or in the class list."""
    login: str = ""
    qualifier: str = ""
    """What sets this student apart from others with the same name. It is empty if the name is unique."""
    is_empty: bool = False
    """Whether the `problem` is that nothing was handed in. That is the only one that earns a mark: 0."""
    advice: tuple[str, ...] = ()
    """Those of the `notes` and the `problem` that are for the teacher, and stay off the student's page."""
    hand_mark: float | None = None
    """The teacher's score, which takes the place of the tests'."""
    is_kept: bool = False
    """Whether the mark is an earlier one, because the latest work couldn't be judged."""

    @property
    def has_mark(self) -> bool:
        """Whether `score` is a mark. If not, no output may show it."""
        return bool(self.cases) or self.is_empty or self.hand_mark is not None

    @property
    def outcome(self) -> str:
        """The mark in words."""
        return f"{self.score:g} of {self.max_score:g} points" if self.has_mark else "no mark"

    @property
    def title(self) -> str:
        """The name, with its qualifier."""
        return f"{self.name} ({self.qualifier})" if self.qualifier else self.name

    @property
    def score(self) -> float:
        """The points earned."""
        return round(sum(case.score for case in self.cases), 4) if self.hand_mark is None else self.hand_mark

    @property
    def remark(self) -> str:
        """A sentence about a mark that doesn't come from the tests of the latest work, or ""."""
        by_hand = "" if self.hand_mark is None else "The mark was entered by hand."
        kept = "The mark was kept from an earlier run, because the latest work could not be judged."
        return f"{by_hand} {kept * self.is_kept}".strip()

    @property
    def max_score(self) -> float:
        """The points available."""
        return total_points([test.case for test in self.cases]) if self.cases else self.possible

    @property
    def seconds(self) -> float:
        """The total time of all runs."""
        return round(sum(case.seconds for case in self.cases), 3)

    def reaches(self, percent: float) -> bool:
        """Check whether the score is at least this part of the points, either as reported or before any rounding."""
        if self.score >= round(percent * self.max_score / 100, 8):  # without the error of floating point
            return True
        surplus = sum((test.share - percent / 100) * test.case.settings.points for test in self.cases)
        return bool(self.cases) and self.hand_mark is None and round(surplus, 8) >= 0


def total_points(cases: Sequence[Case]) -> float:
    """Add up the points available for these tests."""
    return round(sum(case.settings.points for case in cases), 4)


def input_of(case: Case) -> Input:
    """Return a case's input. Its spare time is the timeout, so a run that ends within that is never hurried."""
    if not case.settings.per_line:
        return Input(case.script)
    return Input(case.script, case.settings.per_line, case.awaited, spare=case.settings.timeout)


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


def rerun(submission: Submission, results: list[CaseResult], workers: Workers, limits: Limits, seconds: float) -> None:
    """Explain the failed ones of these *results* better, in place. Nothing else may be running on the workers."""
    jobs, run = rerun_jobs(submission, results, limits, seconds), None
    while job := jobs.send(run):
        ((_, run),) = workers.run([job])


def rerun_jobs(submission: Submission, results: list[CaseResult], limits: Limits, seconds: float) -> _RerunJobs:
    """Yield each job of `rerun`, and receive its result. Finally, yield None."""
    for result in _in_rerun_order(results):
        shown = result.shown
        search = PrefixSearch(result.case.with_pattern(submission.rules.pattern), result.failed_runs[shown], shown)
        prefixes = search.reruns()
        try:
            prefix = next(prefixes)
            while seconds > 0:
                timeout = min(prefix.settings.timeout, seconds)
                run = yield submission.job(None, input_of(prefix), limits._replace(seconds=timeout))
                assert run
                seconds -= run.seconds + _OVERHEAD_SECONDS
                prefix = prefixes.send(run)
        except StopIteration:
            pass
        except Exception as error:  # A bug here must not cost the marks.
            diagnose(error)
        marks = tuple(search.mark if mark is shown else mark for mark in result.marks)
        results[results.index(result)] = replace(result, marks=marks)
    yield None


def _in_rerun_order(results: Sequence[CaseResult]) -> list[CaseResult]:
    """Put the first test with each kind of failure first. Leave out hidden tests, which no student is shown."""
    by_kind: dict[object, list[CaseResult]] = {}
    for result in sorted(results, key=lambda result: result.number):
        if not result.passed and result.case.settings.visibility != "hidden":
            kinds = tuple(violation.kind for violation in result.shown.violations)
            by_kind.setdefault((kinds, result.shown.startup_error), []).append(result)
    return [result for results in zip_longest(*by_kind.values()) for result in results if result]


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

        def continue_reruns(index: int, jobs: _RerunJobs, previous: RunResult | None) -> Iterator[_Graded]:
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


def result_of(submission: Submission, tests: Sequence[CaseResult], cases: Sequence[Case]) -> SubmissionResult:
    """Combine a submission with its results on all *cases*, or on none if it has a problem."""
    details = submission.problem, submission.notes, submission.built, total_points(cases)
    is_empty = bool(submission.problem) and submission.fault is Fault.EMPTY
    return SubmissionResult(submission.name, tuple(tests), *details, is_empty=is_empty, advice=_advice_of(submission))


def _advice_of(submission: Submission) -> tuple[str, ...]:
    """Return the messages about a submission that only the teacher can act on."""
    is_for_teacher = submission.problem and submission.fault in (Fault.SETUP, Fault.REVIEW)
    return (*submission.advice, submission.problem) if is_for_teacher else submission.advice
