"""Grading submissions: what was handed in is run with every case, and the marks of its runs are put together.

May live here: who is run with what, scores, and what is said about them in words. May not: how a submission is started
(grading/submissions.py), how a program is run (grading/parallel_runs.py), marks (grading/scoring.py), and
formats (grading/mark_formats.py).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from grading.case_settings import Case
from grading.parallel_runs import Job, Workers
from grading.sandbox import Input, Limits, Ran
from grading.scoring import NOTHING, Difference, Mark, mark
from grading.submissions import Submission

# -- results ------------------------------------------------------------------------------------------------

_MOST_DIFFERENCES = 5
"""How many are told at length."""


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

    def summary(self) -> str:
        """In a few words: how many answers, or runs, were right."""
        if len(self.marks) > 1:
            return f"right in {self.right} of {len(self.marks)} runs"
        mark = self.marks[0]
        if self.passed:
            return "right"
        if not self.case.questions:
            return "nothing was asked, but not all is as it should be"
        answers = f"{mark.gained} of {mark.total} lines right"
        return answers if mark.differences or not mark.notes else f"{answers}, but not all as it should be"

    def story(self) -> Iterator[str]:
        """What is to be said about what was wrong, line by line."""
        mark = self.shown
        for note in mark.notes:
            yield printable(note)
        wrong = [one for one in mark.differences if one.came != NOTHING]
        silent = [one for one in mark.differences if one.came == NOTHING]
        for difference in sorted(wrong[:_MOST_DIFFERENCES] + silent[:1]):
            yield from _told(difference)
        for more, what in ((len(wrong) - _MOST_DIFFERENCES, "answered wrongly"), (len(silent) - 1, "not answered")):
            if more > 0:
                yield f"{more} more line{'s were' if more > 1 else ' was'} {what}"


def _told(difference: Difference) -> Iterator[str]:
    yield printable(f"line {difference.line}: {difference.text}")
    for place, text in enumerate(difference.expected):
        yield from _labelled("or" if place else "expected", text)
    yield from _labelled("came", difference.came)
    yield from _labelled("why", "\n".join(difference.why))


def _labelled(label: str, text: str) -> Iterator[str]:
    for place, line in enumerate(text.split("\n") if text else ()):
        yield f"    {'' if place else label:10}{printable(line)}"


def printable(text: str, most: int = 500) -> str:
    """A line as every terminal and every parser takes it: what can't be printed is escaped, what is long is cut."""
    text = text[:most] + "…" if len(text) > most else text
    return "".join(c if c.isprintable() else c.encode("unicode_escape").decode("ascii") for c in text)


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


# -- grading ------------------------------------------------------------------------------------------------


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
                token = _Token(place, number)
                whole = submission.command, submission.folder, submission.origin and submission.origin.resolve()
                job = Job(token, *whole, given, limits, submission.warm)
                yield from [job] * case.settings.runs

    def _mark(self, number: int, ran: Ran, pattern: str) -> Mark:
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
