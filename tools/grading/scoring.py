"""Grading: each submission is run with every case, each run gets a mark, and the marks add up to a score.

May live here: who is run with what, credit and scores, and what is wrong with an answer. May not: which line answers
which command (tools/grading/matching.py), how a submission is started (tools/grading/submissions.py) and run
(tools/grading/workers.py), what counts as a crash (tools/grading/crashes.py), and what is printed (tools/grading/reporters.py).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from tools.grading.case import Case
from tools.grading.marking import (
    Mark,
    mark,
)
from tools.grading.sandbox import Input, Limits, RunResult
from tools.grading.submissions import Submission
from tools.grading.workers import Job, Workers


@dataclass(frozen=True)
class CaseResult:
    """One test of one submission."""

    case: Case
    number: int
    """From 1, in the order of the tests."""
    marks: tuple[Mark, ...]
    """What each run was worth."""
    seconds: float
    """The time of all runs together, in seconds."""

    @property
    def right(self) -> int:
        """In how many runs everything was right."""
        return sum(mark.right for mark in self.marks)

    @property
    def share(self) -> float:
        """From 0 to 1: the mean of all runs."""
        if self.case.settings.credit == "script":
            return self.right / len(self.marks)
        return sum(mark.share for mark in self.marks) / len(self.marks)

    @property
    def score(self) -> float:
        """Points."""
        return round(self.share * self.case.settings.points, 4)

    @property
    def passed(self) -> bool:
        """Whether every run was right."""
        return self.right == len(self.marks)

    @property
    def shown(self) -> Mark:
        """The run that is told about: the worst."""
        return min(self.marks, key=lambda mark: (mark.right, mark.share))


@dataclass(frozen=True)
class SubmissionResult:
    """All tests of one submission."""

    name: str
    cases: tuple[CaseResult, ...]
    problem: str = ""
    """Why it could not be graded at all; empty if it could."""
    notes: tuple[str, ...] = ()
    """What was put right so that it could be."""
    built: str = ""
    """What building it has printed."""
    possible: float = 0.0
    """How many points there are, where no test was run."""

    @property
    def score(self) -> float:
        """Points."""
        return round(sum(case.score for case in self.cases), 4)

    @property
    def most(self) -> float:
        """How many points there are for the tests that were run."""
        return points_of([one.case for one in self.cases]) if self.cases else self.possible

    @property
    def seconds(self) -> float:
        """The time of all runs together, in seconds."""
        return round(sum(case.seconds for case in self.cases), 3)


def points_of(cases: Sequence[Case]) -> float:
    """How many points there are."""
    return round(sum(case.settings.points for case in cases), 4)


class _Token(NamedTuple):
    """Whose run it is, by the positions of the submission and the case."""

    submission: int
    case: int


class Grader:
    """Grades any number of submissions by the same cases."""

    def __init__(
        self,
        cases: Sequence[Case],
        workers: Workers,
        limits: Limits,
        explain: Callable[[Case], Case] | None = None,
    ) -> None:
        """*limits*: those of each run, but for the case's time limit. *explain*: adds reasons, once they are needed."""
        self._cases = list(cases)
        self._workers = workers
        self._limits = limits
        self._explain = explain
        self._explained: set[int] = set()

    def grade(self, submissions: Sequence[Submission]) -> Iterator[tuple[int, CaseResult]]:
        """Run everything; yields the tests of submissions, by position, as they are done."""
        runs: dict[_Token, list[tuple[Mark, float]]] = {}
        for job, ran in self._workers.run(self._jobs(submissions)):
            token: _Token = job.token
            done = runs.setdefault(token, [])
            pattern = submissions[token.submission].rules.pattern
            done.append((self._mark(token.case, ran, pattern), ran.seconds))
            if len(done) == self._cases[token.case].settings.runs:
                marks, seconds = zip(*runs.pop(token), strict=True)
                case = self._cases[token.case]
                yield token.submission, CaseResult(case, token.case + 1, marks, round(sum(seconds), 3))

    def _jobs(self, submissions: Sequence[Submission]) -> Iterator[Job]:
        for place, submission in enumerate(submissions):
            if submission.problem:
                continue
            for number, case in enumerate(self._cases):
                given = Input(case.script, case.settings.per_line or None, case.awaited)
                limits = self._limits._replace(seconds=case.settings.timeout)
                job = submission.job(_Token(place, number), given, limits)
                yield from [job] * case.settings.runs

    def _mark(self, number: int, ran: RunResult, pattern: str) -> Mark:
        """*pattern*: what is used in place of the case's own, if it isn't empty."""
        case = self._cases[number]
        found = mark(_with_pattern(case, pattern), ran)
        if found.differences and self._explain is not None and number not in self._explained:
            self._explained.add(number)
            self._cases[number] = self._explain(case)
            found = mark(_with_pattern(self._cases[number], pattern), ran)
        return found


def _with_pattern(case: Case, pattern: str) -> Case:
    return replace(case, settings=replace(case.settings, pattern=pattern)) if pattern else case


def collect(
    submissions: Sequence[Submission], results: Iterator[tuple[int, CaseResult]], cases: Sequence[Case]
) -> Iterator[SubmissionResult]:
    """Each submission's result as soon as it and all before it are complete, in their order."""
    found: dict[int, list[CaseResult]] = {}
    for place, submission in enumerate(submissions):
        done = found.setdefault(place, [])
        while not submission.problem and len(done) < len(cases):
            owner, result = next(results)
            found.setdefault(owner, []).append(result)
        done.sort(key=lambda one: one.number)
        said = submission.problem, submission.notes, submission.built
        yield SubmissionResult(submission.name, tuple(done), *said, points_of(cases))
