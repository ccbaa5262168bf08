"""Assigns the results of submissions to students, and collects what the teacher should check by hand."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from formats.text import listed
from tools.grading.crashes import blames_environment
from tools.grading.roster import Roster, RosterKind, Student
from tools.grading.scoring import SubmissionResult
from tools.grading.submissions import Fault, Submission

_CANVAS_GROUP = "no submission was found; in a group assignment, Canvas files it under another member"


@dataclass(frozen=True)
class _Row:
    name: str
    submission: int
    """An index into `Marksheet.submissions`."""
    student: Student | None = None


class Marksheet:
    """One row per student of the class list, followed by one per submission that matches no student."""

    def __init__(self, submissions: Sequence[Submission], roster: Roster | None = None) -> None:
        self.submissions: list[Submission] = []
        """What to grade, in row order. A team's submission appears once, and a missing one has a placeholder."""
        self.unmatched: list[str] = []
        self._rows: list[_Row] = []
        self._results: list[SubmissionResult] = []
        positions: dict[int, int] = {}
        from_canvas = bool(roster and roster.kind is RosterKind.CANVAS and any(each.account for each in submissions))
        for student, indexes in roster.match(submissions).items() if roster else ():
            if len(indexes) != 1:
                position = self._add(_placeholder(student, [submissions[index].name for index in indexes], from_canvas))
            elif indexes[0] in positions:
                position = positions[indexes[0]]
            else:
                position = positions[indexes[0]] = self._add(submissions[indexes[0]])
            self._rows.append(_Row(student.name, position, student))
        for index, submission in enumerate(submissions):
            if index in positions:
                continue
            if roster:
                self.unmatched.append(submission.name)
            self._rows.append(_Row(submission.name, self._add(submission)))

    def fill(self, results: Iterable[SubmissionResult]) -> Iterator[SubmissionResult]:
        """Take the results of `submissions` in order, and yield that of each row as soon as it is known."""
        remaining = iter(results)
        for row in self._rows:
            if row.submission == len(self._results):
                self._results.append(next(remaining))
            yield replace(self._results[row.submission], name=row.name)

    def attention(self, guesses_only: bool = False) -> Iterator[str]:
        """Yield a line for each filled row whose mark may not reflect the student's work.

        *guesses_only* leaves out errors and `unmatched` submissions, for a caller that has reported those.
        """
        for row in self._rows:
            submission, result = self.submissions[row.submission], self._results[row.submission]
            notes = (note for case in result.cases if not case.passed for note in case.shown.notes)
            reasons = [
                *submission.doubts,
                next((f"the setup may be at fault. {note}" for note in notes if blames_environment(note)), ""),
            ]
            if submission.choice and result.cases and not any(case.passed for case in result.cases):
                reasons.append(f"no test passed, so check that the intended program ran. {submission.choice}")
            if submission.fault is Fault.REVIEW or (not guesses_only and submission.fault is not Fault.EMPTY):
                reasons.append(submission.problem)
            if not guesses_only and self.unmatched and not row.student:
                reasons.append("it matches no row of the class list")
            if any(reasons):
                yield f"{row.name}: {'; '.join(filter(None, reasons))}"

    def scores(self) -> dict[Student, float | None]:
        """Return the students' scores, with None for an empty or missing submission.

        Students who could not be graded are left out. So are those without a submission if an unmatched one, or that of
        a Canvas group, may be theirs.
        """
        scores: dict[Student, float | None] = {}
        for row in self._rows:
            submission = self.submissions[row.submission]
            if row.student and not submission.problem:
                scores[row.student] = self._results[row.submission].score
            elif row.student and submission.fault is Fault.EMPTY and not submission.doubts and not self.unmatched:
                scores[row.student] = None
        return scores

    def _add(self, submission: Submission) -> int:
        self.submissions.append(submission)
        return len(self.submissions) - 1


def _placeholder(student: Student, candidates: Sequence[str], from_canvas: bool) -> Submission:
    if candidates:
        problem = f"several submissions match this student: {listed(candidates)}"
        return Submission(student.name, problem=problem, fault=Fault.REVIEW)
    doubts = (_CANVAS_GROUP,) if from_canvas else ()
    return Submission(student.name, problem="nothing was handed in", fault=Fault.EMPTY, doubts=doubts)
