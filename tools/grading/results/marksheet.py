"""Assigns the results of submissions to students, and collects what the teacher should check by hand."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from formats.text import listed
from tools.grading.intake.owners import NO_SUBMISSION, Match, match_students
from tools.grading.intake.platforms import Platform
from tools.grading.intake.roster import Roster, RosterKind, Student, normalise
from tools.grading.intake.submissions import Fault, Submission
from tools.grading.results.attention import concerns
from tools.grading.results.gradebook import Gradebook
from tools.grading.results.scoring import SubmissionResult

_CANVAS_GROUP = "no submission was found; in a group assignment, Canvas files it under another member"
_NOT_OVERDUE = "no submission was found, but Moodle doesn't call it overdue; an override may have moved the due date"
_ANONYMOUS = (
    "The download comes from Canvas's anonymous grading, which hides whose work each file is, so it can't fill a "
    "gradebook. Download the submissions again once Canvas shows the names."
)


@dataclass
class _Row:
    name: str
    submission: int
    """An index into `Marksheet.submissions`."""
    student: Student | None = None
    why_unmatched: str = ""
    """Why a submission has no student, although there is a class list."""
    why_unchanged: str = ""
    """Why the student's gradebook cell was not filled in."""
    replacement: str = ""
    """Which earlier grade in that cell was overwritten."""


class Marksheet:
    """One row per student of the class list, followed by one per submission that is not certainly a student's."""

    def __init__(self, submissions: Sequence[Submission], roster: Roster | None = None) -> None:
        self.submissions: list[Submission] = []
        """What to grade, in row order. A team's submission appears once, and a missing one has a placeholder."""
        self.unmatched: list[str] = []
        """The names of the submissions that match no row."""
        self._rows: list[_Row] = []
        self._results: list[SubmissionResult] = []
        platforms = {submission.account.platform for submission in submissions if submission.account}
        is_canvas = roster is not None and roster.kind is RosterKind.CANVAS
        self._may_hide_members = is_canvas and Platform.CANVAS in platforms
        self._is_anonymous = is_canvas and platforms == {Platform.ANONYMOUS_CANVAS}
        self._class_problem = _ANONYMOUS if self._is_anonymous else ""  # why no cell at all can be filled in
        positions: dict[int, int] = {}
        doubtful: set[int] = set()
        for student, match in match_students(roster, submissions).items() if roster else ():
            doubtful.update(match.candidates)
            if match.submission is None:
                position = self._add(self._placeholder(student, match))
            elif match.submission in positions:
                position = positions[match.submission]
            else:
                position = positions[match.submission] = self._add(submissions[match.submission])
            self._rows.append(_Row(student.name, position, student))
        for index, submission in enumerate(submissions):
            if index in positions:
                continue
            row = _Row(submission.name, self._add(submission))
            if index in doubtful:
                row.why_unmatched = "it is not certain whose submission this is"
            elif roster and not self._is_anonymous:
                row.why_unmatched = "it matches no row of the class list"
                self.unmatched.append(submission.name)
            self._rows.append(row)
        self._name_counts = Counter(normalise(row.name) for row in self._rows if row.student)

    def titles(self) -> list[str]:
        """Return the title that the result of each row will have."""
        return [self._labelled(SubmissionResult(row.name, ()), row).title for row in self._rows]

    def fill(self, results: Iterable[SubmissionResult]) -> Iterator[SubmissionResult]:
        """Take the results of `submissions` in order, and yield that of each row as soon as it is known."""
        remaining = iter(results)
        for row in self._rows:
            if row.submission == len(self._results):
                self._results.append(result := next(remaining))
                if result.problem != (submission := self.submissions[row.submission]).problem:
                    self.submissions[row.submission] = submission.ungraded(result.problem)
            yield self._labelled(self._results[row.submission], row)

    def enter_into(self, gradebook: Gradebook) -> None:
        """Enter each certain mark of the filled rows. `attention` then lists the other students."""
        self._class_problem = self._class_problem or gradebook.problem
        if self._class_problem:
            return
        for row in self._rows:
            submission = self.submissions[row.submission]
            if row.student is None:
                continue
            if not submission.problem:
                row.why_unchanged = gradebook.enter(row.student, self._results[row.submission].score)
                row.replacement = gradebook.replacement(row.student)
            elif submission.fault is not Fault.EMPTY or submission.doubts:
                row.why_unchanged = submission.doubts[0] if submission.fault is Fault.EMPTY else submission.problem
            elif self.unmatched:
                row.why_unchanged = "no work was found, but a submission that matches no row may be this student's"
            else:
                row.why_unchanged = gradebook.enter_missing(row.student)

    def attention(self, guesses_only: bool = False) -> Iterator[str]:
        """Yield a line for each filled row whose mark may not reflect the student's work, or was not entered.

        *guesses_only* leaves out errors and `unmatched` submissions, for a caller that has reported those.
        """
        if self._class_problem:
            yield self._class_problem
        spellings: defaultdict[int, set[str]] = defaultdict(set)  # of each submission in a plain class list
        for row in self._rows:
            spellings[row.submission].add(row.student.submission if row.student else "")
        for row in self._rows:
            submission, result = self.submissions[row.submission], self._results[row.submission]
            reasons = [*concerns(submission, result.cases), row.replacement]
            if submission.fault is Fault.REVIEW or (not guesses_only and submission.fault is not Fault.EMPTY):
                reasons.append(submission.problem)
            if not guesses_only:
                reasons.append(row.why_unmatched)
            if len(cells := spellings[row.submission]) > 1:
                reasons.append(f"{listed(sorted(cells))} in the class list were taken for one team's submission")
            if row.student and result.cases and _is_unfinished(row.student):
                reasons.append(f"it was graded, but its status in Moodle is {row.student.status[0]!r}")
            if any(reasons) or row.why_unchanged:
                text = "; ".join(filter(None, dict.fromkeys([*reasons, row.why_unchanged])))
                yield f"{self._labelled(result, row).title}: {text}{row.why_unchanged and ' (gradebook unchanged)'}"

    def _add(self, submission: Submission) -> int:
        self.submissions.append(submission)
        return len(self.submissions) - 1

    def _placeholder(self, student: Student, match: Match) -> Submission:
        """Stand in for the submission of a student who has none for certain."""
        if match.doubt:
            return Submission(student.name, problem=match.doubt, fault=Fault.REVIEW)
        if self._is_anonymous:
            problem = "no submission can be matched, because the download is anonymous"
            return Submission(student.name, problem=problem, fault=Fault.EMPTY)
        if _may_have_work(student):
            problem = f"no submission was found, but the status in Moodle is {' - '.join(student.status)!r}"
            return Submission(student.name, problem=problem, fault=Fault.REVIEW)
        if student.may_have_override and not _is_overdue(student):
            return Submission(student.name, problem=_NOT_OVERDUE, fault=Fault.REVIEW)
        doubts = (_CANVAS_GROUP,) if self._may_hide_members else ()
        return Submission(student.name, problem="nothing was handed in", fault=Fault.EMPTY, doubts=doubts)

    def _labelled(self, result: SubmissionResult, row: _Row) -> SubmissionResult:
        """Label the result of a row's submission with the row's student."""
        student = row.student
        if student is None:
            account = self.submissions[row.submission].account
            return replace(result, id=account.id if account else "")
        login = next(iter(student.logins), "")
        is_shared = self._name_counts[normalise(row.name)] > 1
        qualifier = (login or student.id or student.submission or f"row {student.row + 1}") if is_shared else ""
        notes = (*result.notes, *(_notes_of_status(student) if result.cases else ()))
        return replace(result, name=row.name, id=student.id, login=login, qualifier=qualifier, notes=notes)


def _may_have_work(student: Student) -> bool:
    """Check whether Moodle says that a student has handed something in, or may still do so."""
    has_extension = any(part.startswith("Extension granted") for part in student.status)
    return has_extension or (bool(student.status) and student.status[0] != NO_SUBMISSION)


def _is_overdue(student: Student) -> bool:
    return any(part.startswith("Assignment is overdue") for part in student.status)


def _is_unfinished(student: Student) -> bool:
    return any(part.startswith(("Draft", "Reopened")) for part in student.status[:1])


def _notes_of_status(student: Student) -> Iterator[str]:
    if _is_unfinished(student):
        yield f"Its status in Moodle is {student.status[0]!r}."
    yield from (f"Moodle marked it as {part}." for part in student.status if part.endswith(" late"))
