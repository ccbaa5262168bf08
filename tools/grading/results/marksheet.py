"""Assigns the results of submissions to students, and collects what the teacher should check by hand."""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from base.system.display import listed
from tools.grading.intake.owners import NO_SUBMISSION, Match, match_students
from tools.grading.intake.platforms import Platform
from tools.grading.intake.roster import Roster, RosterKind, Student, normalise
from tools.grading.intake.submissions import Fault, Submission
from tools.grading.judging.case import Case
from tools.grading.results.attention import concerns, doubt
from tools.grading.results.earlier import NOTHING_HANDED_IN, key_of
from tools.grading.results.gradebook import Gradebook
from tools.grading.results.reporters import made_unique
from tools.grading.results.scoring import SubmissionResult, advice_of, result_of

_CANVAS_GROUP = "no submission was found; in a group assignment, Canvas files it under another member"
_NOT_OVERDUE = "no submission was found, but Moodle doesn't call it overdue; an override may have moved the due date"
_MAY_BE_UNMATCHED = "no work was found, but a submission that matches no row may be this student's"
_NOT_AGAIN = "it was not graded in this run"
_UNFINISHED = "the run was stopped before it was graded"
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
    had_mark: bool = False
    """Whether an earlier run has left a mark."""


class Marksheet:
    """One row per student of the class list, followed by one per submission that is not certainly a student's."""

    def __init__(self, submissions: Sequence[Submission], roster: Roster | None = None) -> None:
        self.submissions: list[Submission] = []
        """What to grade, in row order. A team's submission appears once, and a missing one has a placeholder."""
        self.unmatched: list[str] = []
        """The names of the submissions that match no row."""
        self._rows: list[_Row] = []
        self._results: dict[int, SubmissionResult] = {}
        self._placeholders: set[int] = set()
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
                self._placeholders.add(position)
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
        if self.unmatched:
            for position in self._placeholders:
                self._withhold_zero(position, _MAY_BE_UNMATCHED)

    def titles(self) -> list[str]:
        """Return the title that the result of each row will have."""
        return [*made_unique(self._labelled(SubmissionResult(row.name, ()), row).title for row in self._rows)]

    def recall(self, marks: Mapping[str, bool], gradebook: Gradebook | None) -> None:
        """Give no 0 to a missing student whom an earlier run has seen. *marks* says, by key, who got a mark then."""
        cells = gradebook.earlier_marks if gradebook else {}
        for title, row in zip(self.titles(), self._rows, strict=True):
            found = [marks.get(key_of(title)), cells.get(row.student) if row.student else None]
            row.had_mark = any(found)
            if row.submission in self._placeholders and found != [None, None]:
                self._withhold_zero(row.submission, _NOT_AGAIN)

    def graded(self, is_final: bool) -> set[str]:
        """Return the titles, and the names of their submissions, that have a mark from this run or may get one."""
        names = set()
        for title, row in zip(self.titles(), self._rows, strict=True):
            submission = self.submissions[row.submission]
            has_mark = not submission.problem or submission.fault is Fault.EMPTY
            if (
                has_mark
                and row.submission not in self._placeholders
                and (row.submission in self._results or not is_final)
            ):
                names |= {title, submission.name}
        return names

    @property
    def has_progress(self) -> bool:
        """Whether any program has finished all tests."""
        return any(result.cases for result in self._results.values())

    def fill(self, results: Iterable[tuple[int, SubmissionResult]]) -> Iterator[SubmissionResult]:
        """Take the results of `submissions` in any order, and yield those of the rows in theirs, once they are known.

        The rows that only stand for an earlier mark are left out.
        """
        waiting = deque(self._rows)
        for index, result in results:
            submission = self.submissions[index]
            if result.problem != submission.problem:
                self.submissions[index] = submission.ungraded(result.problem)
            elif reason := doubt(submission, result.cases):
                self.submissions[index] = replace(submission, problem=reason, fault=Fault.REVIEW)
            self._results[index] = result
            while waiting and waiting[0].submission in self._results:
                if not self._is_kept(row := waiting.popleft()):
                    yield self._result(row)

    def give_up(self, cases: Sequence[Case]) -> None:
        """Leave the unfinished submissions without a mark."""
        for index, submission in enumerate(self.submissions):
            if index not in self._results:
                if not submission.problem:
                    submission = self.submissions[index] = replace(submission, problem=_UNFINISHED, fault=Fault.REVIEW)
                self._results[index] = result_of(submission, (), cases)

    def results(self, with_kept: bool = True) -> list[SubmissionResult]:
        """Return the results of the filled rows, if wanted also of those that only stand for an earlier mark."""
        return [self._result(row) for row in self._rows if with_kept or not self._is_kept(row)]

    def enter_into(self, gradebook: Gradebook) -> None:
        """Enter each certain mark of the filled rows. `attention` then lists the other students."""
        self._class_problem = self._class_problem or gradebook.problem
        if self._class_problem:
            return
        for row in self._rows:
            if row.student is None:
                continue
            result = self._result(row)
            if result.cases:
                row.why_unchanged = gradebook.enter(row.student, result.score)
            elif result.has_mark:
                row.why_unchanged = gradebook.enter_missing(row.student)
            elif not self._is_kept(row):
                row.why_unchanged = result.problem
                if not (row.had_mark or result.is_placeholder or result.problem == _UNFINISHED):
                    gradebook.withdraw(row.student)  # A 0 may be from before the work was handed in.
            row.replacement = gradebook.replacement(row.student)

    def attention(self, without_errors: bool = False) -> Iterator[str]:
        """Yield a line for each filled row that has no mark, or one that should be checked or wasn't entered.

        *without_errors* leaves out errors and `unmatched` submissions, for a caller that has reported those.
        """
        if self._class_problem:
            yield self._class_problem
        spellings: defaultdict[int, set[str]] = defaultdict(set)  # of each submission in a plain class list
        for row in self._rows:
            spellings[row.submission].add(row.student.submission if row.student else "")
        for row in self._rows:
            submission, result = self.submissions[row.submission], self._results[row.submission]
            reasons = [
                *concerns(submission, result.cases),
                row.replacement,
                "" if without_errors else row.why_unmatched,
            ]
            is_reported = without_errors and submission.fault is not Fault.REVIEW and not row.had_mark
            is_explained = is_reported or self._is_kept(row) or (self._is_anonymous and row.student)
            if submission.problem and submission.fault is not Fault.EMPTY and not is_explained:
                reasons.append(submission.problem)
                reasons += [f"the tests alone would give {result.score:g} points"] if result.score else []
                reasons += ["its earlier mark was kept"] if row.had_mark else []
            if len(cells := spellings[row.submission]) > 1:
                reasons.append(f"{listed(sorted(cells))} in the class list were taken for one team's submission")
            if row.student and result.cases and _is_unfinished(row.student):
                reasons.append(f"it was graded, but its status in Moodle is {row.student.status[0]!r}")
            if any(reasons) or row.why_unchanged:
                text = "; ".join(filter(None, dict.fromkeys([*reasons, row.why_unchanged])))
                yield f"{self._labelled(result, row).title}: {text}{row.why_unchanged and ' (gradebook unchanged)'}"

    def _result(self, row: _Row) -> SubmissionResult:
        """Return a row's result as the outputs show it: without points if they are in doubt."""
        result = self._results[row.submission]
        if problem := self.submissions[row.submission].problem:
            result = replace(result, cases=(), problem=problem, is_placeholder=row.submission in self._placeholders)
            result = replace(result, advice=advice_of(self.submissions[row.submission]))
        return self._labelled(result, row)

    def _is_kept(self, row: _Row) -> bool:
        """Check whether this run has nothing to say about a student who has an earlier mark."""
        return row.had_mark and row.submission in self._placeholders

    def _withhold_zero(self, position: int, reason: str) -> None:
        if (submission := self.submissions[position]).fault is Fault.EMPTY:
            self.submissions[position] = replace(submission, problem=reason, fault=Fault.REVIEW)

    def _add(self, submission: Submission) -> int:
        self.submissions.append(submission)
        return len(self.submissions) - 1

    def _placeholder(self, student: Student, match: Match) -> Submission:
        """Stand in for the submission of a student who has none for certain."""
        if match.doubt:
            return Submission(student.name, problem=match.doubt, fault=Fault.REVIEW)
        if self._is_anonymous:
            problem = "no submission can be matched, because the download is anonymous"
            return Submission(student.name, problem=problem, fault=Fault.REVIEW)
        if _may_have_work(student):
            problem = f"no submission was found, but the status in Moodle is {' - '.join(student.status)!r}"
            return Submission(student.name, problem=problem, fault=Fault.REVIEW)
        if student.may_have_override and not _is_overdue(student):
            return Submission(student.name, problem=_NOT_OVERDUE, fault=Fault.REVIEW)
        if self._may_hide_members:
            return Submission(student.name, problem=_CANVAS_GROUP, fault=Fault.REVIEW)
        return Submission(student.name, problem=NOTHING_HANDED_IN, fault=Fault.EMPTY)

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
