"""Names and matches all work in a record, and gives each row its mark."""

from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from control.output_paths import OutputError
from tools.grading.intake.locator import abbreviate
from tools.grading.intake.owners import NO_SUBMISSION, Match, match_students
from tools.grading.intake.platforms import Platform
from tools.grading.intake.roster import Roster, RosterKind, Student, normalise
from tools.grading.intake.submissions import Cause, Fault, Submission
from tools.grading.judging.case import Case
from tools.grading.record.hand_marks import assign_hand_marks
from tools.grading.record.latest import latest_works, named
from tools.grading.record.record import ClassRecord, HandMark, RowKey, WrittenRow
from tools.grading.record.recorded_submission import RecordedResult, RecordedSubmission, in_doubt
from tools.grading.record.student_keys import StudentKey, student_keys
from tools.grading.results.gradebook import Gradebook
from tools.grading.results.reporters import csv_rows, made_unique
from tools.grading.results.scoring import SubmissionResult, total_points

_NOTHING_HANDED_IN = RecordedResult(problem="nothing was handed in", fault=Fault.EMPTY)
_NOT_COUNTED = in_doubt("it was not graded, because other work counted then")

_CANVAS_GROUP = "no submission was found; in a group assignment, Canvas files it under another member"
_NOT_OVERDUE = "no submission was found, but Moodle doesn't call it overdue; an override may have moved the due date"
_MAY_BE_UNMATCHED = "no work was found, but a submission that matches no row may be this student's"


@dataclass
class Row:
    """A student, a submission, or both."""

    name: str
    work_index: int | None
    """In `Marksheet.works`."""
    student: Student | None = None
    absence: RecordedResult = _NOTHING_HANDED_IN
    """The result of a student without work."""
    hand_mark: HandMark | None = None
    why_unmatched: str = ""
    """Why a submission has no student, although there is a class list."""


class Marksheet:
    """One row per student of the class list, followed by one per submission that is not certainly a student's."""

    def __init__(self, record: ClassRecord, cases: Sequence[Case], roster: Roster | None = None) -> None:
        self.cases, self.roster = cases, roster
        works, superseded = latest_works(record.works, roster)
        self.works = works
        """The submissions that count."""
        self.superseded = superseded
        """For the id of each other submission, the id of the one that counts instead."""
        self.submissions = named(works)
        """The names of the `works`."""
        self.record = replace(record, works=tuple(map(self._explain_if_not_counted, record.works)))

        platforms = {work.source.account.platform for work in works if work.source.account}
        named_by = {account.platform for work in works for account in work.source.named_accounts}
        is_canvas = roster is not None and roster.kind is RosterKind.CANVAS
        self._may_hide_members = is_canvas and Platform.CANVAS in named_by
        self.is_anonymous = is_canvas and platforms == {Platform.ANONYMOUS_CANVAS}
        """Whether no work can be matched, because Canvas has hidden the names."""

        self.rows: list[Row] = []
        self.unmatched: list[str] = []
        """The names of the submissions that match no row."""
        self._add_rows(match_students(roster, self.submissions) if roster else {})
        self._name_counts = Counter(normalise(row.name) for row in self.rows if row.student)

        self.keys: list[RowKey] = []
        """What each row is about."""
        self.orphans = _by_label(self._assign_hand_marks(), record.names().values())
        """The hand marks that have no row, by what `--forget` calls them."""
        self.gradebook: Gradebook | None = None
        """The upload. It is dropped if it can't be written, so that nothing announces it."""

    def _explain_if_not_counted(self, work: RecordedSubmission) -> RecordedSubmission:
        if work.id in self.superseded and work.result.cause is Cause.UNFINISHED:
            return replace(work, result=_NOT_COUNTED)
        return work

    def _add_rows(self, matches: dict[Student, Match]) -> None:
        for student, match in matches.items():
            self.rows.append(Row(student.name, match.submission, student, self._absence(student, match)))
        matched = {match.submission for match in matches.values()}
        doubtful = {index for match in matches.values() for index in match.candidates}
        for index, submission in enumerate(self.submissions):
            if index in matched:
                continue
            row = Row(submission.name, index)
            self.rows.append(row)
            if index in doubtful:
                row.why_unmatched = "it is not certain whose submission this is"
            elif self.roster and not self.is_anonymous:
                row.why_unmatched = "it matches no row of the class list"
                self.unmatched.append(submission.name)
        if self.unmatched:  # That work may be anybody's, so nobody gets a 0 for having none.
            for row in self.rows:
                if row.absence.has_mark:
                    row.absence = in_doubt(_MAY_BE_UNMATCHED)

    def _absence(self, student: Student, match: Match) -> RecordedResult:
        """Return what a student gets without a certain submission."""
        if match.doubt:
            return in_doubt(match.doubt)
        if self.is_anonymous:
            return in_doubt("no submission can be matched, because the download is anonymous")
        if _may_have_work(student):
            return in_doubt(f"no submission was found, but the status in Moodle is {' - '.join(student.status)!r}")
        if student.may_have_override and not _is_overdue(student):
            return in_doubt(_NOT_OVERDUE)
        if self._may_hide_members:
            return in_doubt(_CANVAS_GROUP)
        return _NOTHING_HANDED_IN

    def _assign_hand_marks(self) -> list[HandMark]:
        """Give each row its key and its hand mark, and drop the replaced marks. Return those that have no row."""
        keys = student_keys([row.student for row in self.rows if row.student])
        team_sizes = Counter(row.work_index for row in self.rows)
        by_student: dict[StudentKey, int] = {}
        by_work: defaultdict[str, list[int]] = defaultdict(list)
        for at, row in enumerate(self.rows):
            key = RowKey(work="", digest="")
            if row.student:
                key = key._replace(student=keys[row.student][0], name=row.name)
                by_student |= dict.fromkeys(keys[row.student], at)
            if work := self.work_of(row):
                key = key._replace(work=work.id, digest=work.digest, is_shared=team_sizes[row.work_index] > 1)
            self.keys.append(key)
            by_work[key.work].append(at)
        by_work |= {old: by_work[new] for old, new in self.superseded.items()}

        assigned, orphans = assign_hand_marks(self.record, self.keys, by_student, by_work)
        for at, mark in assigned.items():
            self.rows[at].hand_mark = mark
        marks = sorted([*assigned.values(), *orphans], key=lambda mark: mark.time)
        self.record = replace(self.record, hand_marks=tuple(marks))
        return orphans

    def orphan_named(self, name: str) -> HandMark:
        """Find the hand mark that `--forget` means, if no submission has that name. Raises OutputError."""
        found = [mark for mark in self.orphans.values() if name in (mark.subject.name, _label_of(mark))]
        if len(found) != 1:
            known = abbreviate([*self.orphans, *self.record.names().values()]) or "none"
            raise OutputError(f"--forget: the record has no submission or former student {name!r}; it has {known}")
        return found[0]

    def due(self) -> list[int]:
        """Return the indexes of the `works` that this run was given, in the order of their rows."""
        indexes = dict.fromkeys(row.work_index for row in self.rows if self.is_due(row))
        return [index for index in indexes if index is not None]

    def fill(self, results: Iterable[tuple[int, RecordedResult]]) -> Iterator[SubmissionResult]:
        """Take the results of the `due` works, by their position there, and yield this run's rows as they complete."""
        due = self.due()
        ungraded = set(due)
        waiting = deque(row for row in self.rows if self.is_due(row))
        for position, result in results:
            index = due[position]
            planned = self.works[index]
            self.works[index] = replace(planned, result=result, kept=None).keeping(planned)
            ungraded.remove(index)
            while waiting and waiting[0].work_index not in ungraded:
                yield self.result_of(waiting.popleft())

    def titles(self) -> list[str]:
        """Return the title that the result of each row will have."""
        return [*made_unique(self._labelled(SubmissionResult(row.name, ()), row).title for row in self.rows)]

    def results(self, only_due: bool = False) -> list[SubmissionResult]:
        """Return the results of all rows, or leave out the work that this run wasn't given."""
        return [self.result_of(row) for row in self.rows if not only_due or self.is_due(row)]

    def table(self) -> tuple[WrittenRow, ...]:
        """Return the rows of the CSV file, each with what it is about."""
        header, points, *cells = csv_rows(self.results(), self.cases)
        return WrittenRow(header), WrittenRow(points), *map(WrittenRow, cells, self.keys)

    def problems(self) -> list[str]:
        """Describe the submissions that have an error."""
        pairs = zip(self.submissions, self.works, strict=True)
        return errors_of((submission.name, work.result) for submission, work in pairs)

    def depends_on(self, ids: set[str]) -> list[str]:
        """Return the titles whose marks come from one of these works, which this run wasn't given."""
        titles = []
        for title, row, key in zip(self.titles(), self.rows, self.keys, strict=True):
            has_earlier_result = key.work in ids and not self.is_due(row)
            if has_earlier_result and not row.why_unmatched and not row.hand_mark:
                titles.append(title)
        return titles

    def fill_in(self, gradebook: Gradebook) -> None:
        """Enter the marks, once all results are known."""
        self.gradebook = gradebook
        if self.is_anonymous or gradebook.problem:
            return
        for row in self.rows:
            if row.student:
                gradebook.unchanged[row.student] = self._enter(row, row.student, gradebook)

    def _enter(self, row: Row, student: Student, gradebook: Gradebook) -> str:
        """Enter the mark of one row. Return why its cell can't have it, or "" if it can."""
        result = self.result_of(row)
        if not result.has_mark:
            gradebook.skip(student)
            return result.problem
        has_new_hand_mark = row.hand_mark is not None and row.hand_mark.time == self.record.time
        is_current = self.is_due(row) or has_new_hand_mark
        is_missing = result.is_empty and result.hand_mark is None
        return gradebook.enter(student, result.score, is_current, is_missing)

    def work_of(self, row: Row) -> RecordedSubmission | None:
        """Return a row's submission, if it has one."""
        if row.work_index is None:
            return None
        return self.works[row.work_index]

    def finding_of(self, row: Row) -> RecordedResult:
        """Return what was last found about a row, without regard to a hand mark or a kept mark."""
        work = self.work_of(row)
        return work.result if work else row.absence

    def is_due(self, row: Row) -> bool:
        """Check whether this run was given a row's work, or the row has none."""
        work = self.work_of(row)
        return work is None or work.time == self.record.time

    def result_of(self, row: Row) -> SubmissionResult:
        """Return a row's result as the outputs show it."""
        work, found, mark = self.work_of(row), self.finding_of(row), row.hand_mark
        judged = found
        if work and work.judged:
            judged = work.judged
        result = SubmissionResult(
            row.name,
            judged.case_results(self.cases),
            found.problem,
            found.notes,
            found.built,
            total_points(self.cases),
            is_empty=found.fault is Fault.EMPTY,
            advice=found.advice,
            hand_mark=mark.score if mark else None,
            is_kept=not mark and judged is not found,
        )
        if result.remark:
            result = replace(result, notes=(result.remark, *result.notes))
        return self._labelled(result, row)

    def _labelled(self, result: SubmissionResult, row: Row) -> SubmissionResult:
        """Label the result of a row's submission with the row's student, or else with its account."""
        student, work = row.student, self.work_of(row)
        if student is None:
            if work and work.source.account:
                return replace(result, id=work.source.account.id)
            return result
        login = next(iter(student.logins), "")
        result = replace(result, id=student.id, login=login)
        has_namesake = self._name_counts[normalise(row.name)] > 1
        if has_namesake:
            result = replace(result, qualifier=login or student.id or student.submission or f"row {student.row + 1}")
        if result.cases:
            result = replace(result, notes=(*result.notes, *_notes_of_status(student)))
        return result


def errors_of(findings: Iterable[tuple[object, Submission | RecordedResult]]) -> list[str]:
    """Describe the problems that are errors, given with their labels. A failure of the machine appears once."""
    errors = []
    for label, found in findings:
        if not found.problem or found.fault not in (Fault.SUBMISSION, Fault.SETUP):
            continue
        is_failure_of_machine = found.fault is Fault.SETUP and found.cause is not Cause.BUG
        errors.append(found.problem if is_failure_of_machine else f"{label}: {found.problem}")
    return list(dict.fromkeys(errors))


def _by_label(marks: Sequence[HandMark], submissions: Iterable[str]) -> dict[str, HandMark]:
    """Label hand marks with their students' names, or with their keys where a name would be ambiguous."""
    counts = Counter([*submissions, *(mark.subject.name for mark in marks)])
    labelled = {}
    for mark in marks:
        name = mark.subject.name
        is_unique = bool(name) and counts[name] == 1
        labelled[name if is_unique else _label_of(mark)] = mark
    return labelled


def _label_of(mark: HandMark) -> str:
    return str(mark.subject.student or f"former row {mark.subject.name}")


def _may_have_work(student: Student) -> bool:
    """Check whether Moodle says that a student has handed something in, or may still do so."""
    has_extension = any(part.startswith("Extension granted") for part in student.status)
    return has_extension or (bool(student.status) and student.status[0] != NO_SUBMISSION)


def _is_overdue(student: Student) -> bool:
    return any(part.startswith("Assignment is overdue") for part in student.status)


def is_draft(student: Student) -> bool:
    """Check whether Moodle says that a student's work is not final."""
    return any(part.startswith(("Draft", "Reopened")) for part in student.status[:1])


def _notes_of_status(student: Student) -> Iterator[str]:
    if is_draft(student):
        yield f"Its status in Moodle is {student.status[0]!r}."
    yield from (f"Moodle marked it as {part}." for part in student.status if part.endswith(" late"))
