"""Running every submission on every test, and adding the marks up to scores."""

import re
from collections import defaultdict, deque
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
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
    runs: tuple[RunResult, ...] = ()
    """The run behind each mark, until `Reruns` has used it."""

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


class Reruns:
    """Explains the failed tests of one submission better, by running it on the start of their scripts.

    The first test with each kind of failure goes first. Hidden tests are left out, because students never see them.
    """

    def __init__(
        self, submission: Submission, results: Iterable[CaseResult], limits: Limits, seconds: float = RERUN_SECONDS
    ) -> None:
        self._results = sorted(results, key=lambda result: result.number)
        self._searches: dict[int, PrefixSearch] = {}  # by the number of the test
        firsts: dict[object, int] = {}
        for result in self._results:
            if not result.passed and result.case.settings.visibility != "hidden":
                case, mark = result.case.with_pattern(submission.rules.pattern), result.shown
                self._searches[result.number] = PrefixSearch(case, result.runs[result.marks.index(mark)], mark)
                firsts.setdefault(tuple(violation.kind for violation in mark.violations), result.number)
        order = dict.fromkeys([*firsts.values(), *self._searches])
        self._jobs = self._make_jobs(submission, [self._searches[number] for number in order], limits, seconds)

    @property
    def results(self) -> list[CaseResult]:
        """The results in the order of the tests, with what the reruns have found so far."""
        return [*map(self._explained, self._results)]

    def next_job(self, previous: RunResult | None = None) -> Job | None:
        """Return the next rerun, given the result of the *previous* one, or None if there is no more."""
        try:
            return self._jobs.send(previous) if previous else next(self._jobs)
        except StopIteration:
            return None
        except Exception as error:  # A bug here must not cost the marks.
            diagnose(error)
            return None

    def run(self, workers: Workers) -> list[CaseResult]:
        """Do all reruns, and return the `results`. Nothing else may be running on these workers."""
        run = None
        while job := self.next_job(run):
            ((_, run),) = workers.run([job])
        return self.results

    def _make_jobs(
        self, submission: Submission, searches: Iterable[PrefixSearch], limits: Limits, seconds: float
    ) -> Generator[Job, RunResult]:
        for search in searches:
            prefixes = search.reruns()
            with suppress(StopIteration):
                prefix = next(prefixes)
                while seconds > 0:
                    timeout = min(prefix.settings.timeout, seconds)
                    run = yield submission.job(None, input_of(prefix), limits._replace(seconds=timeout))
                    seconds -= run.seconds + _OVERHEAD_SECONDS
                    if run.ending == "time" or failure_of_run(run):
                        break
                    prefix = prefixes.send(run)

    def _explained(self, result: CaseResult) -> CaseResult:
        search, shown = self._searches.get(result.number), result.shown
        return replace(
            result, marks=tuple(search.mark if search and one is shown else one for one in result.marks), runs=()
        )


class _Token(NamedTuple):
    """Identifies a run by the indexes of its submission and its case."""

    submission: int
    case: int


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

    def grade(self, submissions: Sequence[Submission], reruns: bool = True) -> Iterator[tuple[int, CaseResult | str]]:
        """Run all tests. Yield each result with the index of its submission, a failed one after the *reruns*.

        If the grader fails, yield the problem instead, and skip the rest of that submission.
        """
        runs: dict[_Token, list[tuple[Mark, bool, RunResult]]] = {}
        failed: defaultdict[int, list[CaseResult]] = defaultdict(list)
        tests_left = [len(self._cases)] * len(submissions)
        skipped: set[int] = set()
        urgent: deque[Job] = deque()

        def rerun(index: int, pending: Reruns, previous: RunResult | None) -> Iterator[tuple[int, CaseResult]]:
            if job := pending.next_job(previous):
                urgent.append(job._replace(token=partial(rerun, index, pending)))
            else:
                yield from ((index, result) for result in pending.results)

        jobs = (job for job in self._jobs(submissions) if job.token.submission not in skipped)
        for job, run in self._run(jobs, urgent):
            if callable(job.token):
                yield from job.token(run)
                continue
            index, number = job.token
            if index in skipped:
                continue
            done = runs.setdefault(job.token, [])
            try:
                marked, answered = self._mark(number, run, submissions[index].rules.pattern)
            except Exception as error:
                skipped.add(index)
                yield index, diagnose(error)
                continue
            done.append((marked, answered, run._replace(stdout=run.stdout[:_MAX_KEPT_BYTES], stderr_head=b"")))
            if len(done) < self._cases[number].settings.runs:
                continue
            marks, answers, kept = zip(*runs.pop(job.token), strict=True)
            seconds = round(sum(one.seconds for one in kept), 3)
            result = CaseResult(self._cases[number], number + 1, marks, seconds, any(answers), kept)
            if result.passed or not reruns:
                yield index, replace(result, runs=()) if reruns else result
            else:
                failed[index].append(result)
            tests_left[index] -= 1
            if not tests_left[index]:
                yield from rerun(index, Reruns(submissions[index], failed.pop(index, ()), self._limits), None)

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
        return marked, marked.correct or bool(marked.suggested_pattern) or has_answers(case, run.stdout)

    def _with_reasons(self, number: int, case: Case) -> Case:
        """Add the explanations of a test to one of its cases. They are computed once."""
        if self._explain is not None and number not in self._explained:
            self._explained.add(number)
            self._cases[number] = self._explain(self._cases[number])
        return replace(case, reasons=self._cases[number].reasons)


def collect(
    submissions: Sequence[Submission], results: Iterator[tuple[int, CaseResult | str]], cases: Sequence[Case]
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
            yield index, result_of(submissions[index], sorted(done, key=lambda test: test.number), cases)


def result_of(submission: Submission, tests: Sequence[CaseResult], cases: Sequence[Case]) -> SubmissionResult:
    """Combine a submission with its results on all *cases*, or on none if it has a problem."""
    details = submission.problem, submission.notes, submission.built, total_points(cases)
    is_empty = bool(submission.problem) and submission.fault is Fault.EMPTY
    return SubmissionResult(submission.name, tuple(tests), *details, is_empty=is_empty, advice=_advice_of(submission))


def _advice_of(submission: Submission) -> tuple[str, ...]:
    """Return the messages about a submission that only the teacher can act on."""
    is_for_teacher = submission.problem and submission.fault in (Fault.SETUP, Fault.REVIEW)
    return (*submission.advice, submission.problem) if is_for_teacher else submission.advice
