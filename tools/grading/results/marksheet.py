"""Names and matches all work in a record, and gives each row its mark. Also collects what the teacher should check."""

import os
import re
import shlex
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from base.system.display import listed, printable
from control.output_paths import OutputError
from tools.grading.intake.locator import abbreviate
from tools.grading.intake.owners import NO_SUBMISSION, Match, match_students
from tools.grading.intake.platforms import Platform
from tools.grading.intake.roster import Roster, RosterKind, Student, normalise
from tools.grading.intake.submissions import Fault
from tools.grading.judging.case import Case
from tools.grading.results.attention import NO_ANSWER
from tools.grading.results.gradebook import Gradebook
from tools.grading.results.hand_marks import assign_hand_marks, student_keys
from tools.grading.results.latest import latest_works, named
from tools.grading.results.record import ClassRecord, HandMark, RowKey, WrittenRow
from tools.grading.results.recorded_submission import UNFINISHED, RecordedResult, RecordedSubmission, in_doubt
from tools.grading.results.reporters import csv_rows, made_unique, one_line
from tools.grading.results.scoring import SubmissionResult, total_points
from tools.grading.running.grader_failures import BUG

_NOTHING_HANDED_IN = RecordedResult(problem="nothing was handed in", fault=Fault.EMPTY)
_NOT_COUNTED = in_doubt("it was not graded, because other work counted then")

_MANY = 3
"""So many rows with the same cause share an entry."""

_MAX_ENTRY_LENGTH = 1000
_PLACE_OF_ERROR = re.compile(r'; File "[^"]*", line \d+')

_CANVAS_GROUP = "no submission was found; in a group assignment, Canvas files it under another member"
_NOT_OVERDUE = "no submission was found, but Moodle doesn't call it overdue; an override may have moved the due date"
_MAY_BE_UNMATCHED = "no work was found, but a submission that matches no row may be this student's"
_ANONYMOUS = (
    "The download comes from Canvas's anonymous grading, which hides whose work each file is, so it can't fill a "
    "gradebook. Download the submissions again once Canvas shows the names."
)


@dataclass
class _Row:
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
        self.cases = cases
        self.works, self._superseded = latest_works(record.works, roster)
        self.submissions = named(self.works)
        """The names of the `works`."""
        self.unmatched: list[str] = []
        """The names of the submissions that match no row."""
        works = (
            replace(work, result=_NOT_COUNTED) if work.id in self._superseded and work.result == UNFINISHED else work
            for work in record.works
        )
        self.record, self._roster = replace(record, works=tuple(works)), roster
        self._rows: list[_Row] = []
        platforms = {work.source.account.platform for work in self.works if work.source.account}
        is_canvas = roster is not None and roster.kind is RosterKind.CANVAS
        self._may_hide_members = is_canvas and Platform.CANVAS in platforms
        self._is_anonymous = is_canvas and platforms == {Platform.ANONYMOUS_CANVAS}
        self._add_rows(match_students(roster, self.submissions) if roster else {})
        self._name_counts = Counter(normalise(row.name) for row in self._rows if row.student)
        self._spellings: defaultdict[int | None, set[str]] = defaultdict(set)  # of each work in a plain class list
        for row in self._rows:
            self._spellings[row.work_index].add(row.student.submission if row.student else "")
        self.keys: list[RowKey] = []
        """What each row is about."""
        self.orphans = _by_label(self._assign_hand_marks(), record.names().values())
        """The hand marks whose students have no row, by what `--forget` calls them."""
        self.gradebook: Gradebook | None = None
        """The upload. It is dropped if it can't be written, so that nothing announces it."""

    def _add_rows(self, matches: dict[Student, Match]) -> None:
        for student, match in matches.items():
            self._rows.append(_Row(student.name, match.submission, student, self._absence(student, match)))
        matched = {match.submission for match in matches.values()}
        doubtful = {index for match in matches.values() for index in match.candidates}
        for index, submission in enumerate(self.submissions):
            if index in matched:
                continue
            self._rows.append(row := _Row(submission.name, index))
            if index in doubtful:
                row.why_unmatched = "it is not certain whose submission this is"
            elif self._roster and not self._is_anonymous:
                row.why_unmatched = "it matches no row of the class list"
                self.unmatched.append(submission.name)
        for row in self._rows if self.unmatched else ():
            if row.absence.has_mark:
                row.absence = in_doubt(_MAY_BE_UNMATCHED)

    def _absence(self, student: Student, match: Match) -> RecordedResult:
        """Return what a student gets without a certain submission."""
        if match.doubt:
            return in_doubt(match.doubt)
        if self._is_anonymous:
            return in_doubt("no submission can be matched, because the download is anonymous")
        if _may_have_work(student):
            return in_doubt(f"no submission was found, but the status in Moodle is {' - '.join(student.status)!r}")
        if student.may_have_override and not _is_overdue(student):
            return in_doubt(_NOT_OVERDUE)
        return in_doubt(_CANVAS_GROUP) if self._may_hide_members else _NOTHING_HANDED_IN

    def _assign_hand_marks(self) -> list[HandMark]:
        """Give each row its key and its hand mark, and drop the replaced marks. Return those that have no row."""
        keys = student_keys([row.student for row in self._rows if row.student])
        team_sizes = Counter(row.work_index for row in self._rows)
        by_student: dict[str, int] = {}
        by_work: defaultdict[str, list[int]] = defaultdict(list)
        for at, row in enumerate(self._rows):
            key = RowKey("", "", keys[row.student][0], row.name) if row.student else RowKey("", "", "")
            if work := self._work(row):
                key = key._replace(work=work.id, digest=work.digest, is_shared=team_sizes[row.work_index] > 1)
            self.keys.append(key)
            by_work[key.work].append(at)
            by_student |= dict.fromkeys(keys[row.student] if row.student else (), at)
        by_work |= {old: by_work[new] for old, new in self._superseded.items()}
        assigned, orphans = assign_hand_marks(self.record, self.keys, by_student, by_work)
        for at, mark in assigned.items():
            self._rows[at].hand_mark = mark
        marks = sorted([*assigned.values(), *orphans], key=lambda mark: mark.time)
        self.record = replace(self.record, hand_marks=tuple(marks))
        return orphans

    def orphan_named(self, name: str) -> HandMark:
        """Find the hand mark that `--forget` means, if no submission has that name. Raises OutputError."""
        found = [mark for mark in self.orphans.values() if name in (mark.subject.name, mark.subject.student)]
        if len(found) != 1:
            known = abbreviate([*self.orphans, *self.record.names().values()]) or "none"
            raise OutputError(f"--forget: the record has no submission or former student {name!r}; it has {known}")
        return found[0]

    def due(self) -> list[int]:
        """Return the indexes of the `works` that this run was given, in the order of their rows."""
        indexes = dict.fromkeys(row.work_index for row in self._rows if self._is_due(row))
        return [index for index in indexes if index is not None]

    def fill(self, results: Iterable[tuple[int, RecordedResult]]) -> Iterator[SubmissionResult]:
        """Take the results of the `due` works, by their position there, and yield this run's rows as they complete."""
        due = self.due()
        waiting, missing = deque(filter(self._is_due, self._rows)), set(due)
        for position, result in results:
            index = due[position]
            self.works[index] = replace(self.works[index], result=result, kept=None).keeping(self.works[index])
            missing.remove(index)
            while waiting and waiting[0].work_index not in missing:
                yield self._result(waiting.popleft())

    def titles(self) -> list[str]:
        """Return the title that the result of each row will have."""
        return [*made_unique(self._labelled(SubmissionResult(row.name, ()), row).title for row in self._rows)]

    def results(self, only_due: bool = False) -> list[SubmissionResult]:
        """Return the results of all rows, or leave out the work that this run wasn't given."""
        return [self._result(row) for row in self._rows if not only_due or self._is_due(row)]

    def table(self) -> tuple[WrittenRow, ...]:
        """Return the rows of the CSV file, each with what it is about."""
        header, points, *cells = csv_rows(self.results(), self.cases)
        return WrittenRow(header), WrittenRow(points), *map(WrittenRow, cells, self.keys)

    def problems(self) -> list[str]:
        """Describe the submissions that have an error."""
        pairs = zip(self.submissions, self.works, strict=True)
        return errors_of((submission.name, work.result.problem, work.result.fault) for submission, work in pairs)

    def depends_on(self, ids: set[str]) -> list[str]:
        """Return the titles whose marks come from one of these works, which this run wasn't given."""
        return [
            title
            for title, row in zip(self.titles(), self._rows, strict=True)
            if (work := self._work(row)) and not self._is_due(row) and not row.why_unmatched
            if work.id in ids and not row.hand_mark
        ]

    def fill_in(self, gradebook: Gradebook) -> None:
        """Enter the marks, once all results are known. `attention` then lists the cells that were replaced or left."""
        self.gradebook = gradebook
        for row in () if self._is_anonymous or gradebook.problem else self._rows:
            if row.student:
                gradebook.unchanged[row.student] = self._enter(row, row.student, gradebook)

    def _enter(self, row: _Row, student: Student, gradebook: Gradebook) -> str:
        result = self._result(row)
        if not result.has_mark:
            gradebook.skip(student)
            return result.problem
        is_current = self._is_due(row) or bool(row.hand_mark and row.hand_mark.time == self.record.time)
        is_missing = result.is_empty and result.hand_mark is None
        return gradebook.enter(student, result.score, is_current, is_missing)

    def attention(self, digest_now: Callable[[RecordedSubmission], str], without_errors: bool = False) -> Iterator[str]:
        """Yield the entries of the teacher's list: the rows without a mark, the class's problems, and the other rows.

        *without_errors* leaves out this run's errors and `unmatched` submissions, for a caller that has reported those.
        """
        about_work, about_class = self._about_work(digest_now)
        unmarked: list[tuple[str, str]] = []
        marked: list[tuple[str, str]] = []
        for row, key in zip(self._rows, self.keys, strict=True):
            result = self._result(row)
            if entry := self._entry(row, result, about_work[key.work], digest_now, without_errors):
                (marked if result.has_mark else unmarked).append((one_line(result.title), entry))
        yield from _merged(unmarked)
        problem = _ANONYMOUS if self._is_anonymous else self.gradebook and self.gradebook.problem
        yield from filter(None, (self._roster and self._roster.encoding_doubt(), problem, *about_class))
        yield from _merged(marked)
        for label, mark in self.orphans.items():
            cause = f"the hand mark {mark.score:g} for the {mark.subject.student} is in no output"
            yield f"{cause}, because no row has it; correct the class list, or remove it with {_forget(label)}"

    def _entry(
        self,
        row: _Row,
        result: SubmissionResult,
        about_work: Sequence[str],
        digest_now: Callable[[RecordedSubmission], str],
        without_errors: bool,
    ) -> str:
        """Say what the teacher should check about a row, and what can be done about it. Return "" if nothing."""
        work, mark, student = self._work(row), row.hand_mark, row.student
        warning = unchanged = ""
        if self.gradebook and student:
            warning, unchanged = self.gradebook.warnings.get(student, ""), self.gradebook.unchanged.get(student, "")
        reasons, doubts = [warning, *about_work], []
        if mark:
            has_changed = mark.subject.digest != (digest_now(work) if work else "")
            reasons += self._about_hand_mark(mark, replace(result, hand_mark=None), has_changed)
        if not mark or mark.subject.digest != (work.digest if work else ""):  # A hand mark settles the doubts.
            doubts += self._concerns(row, result, without_errors, bool(unchanged))
        if student and result.cases and _is_unfinished(student):
            doubts.append(f"it was graded, but its status in Moodle is {student.status[0]!r}")
        reasons += doubts
        if row.why_unmatched and not without_errors:
            reasons.append(row.why_unmatched + "; correct the list, or --forget it" * bool(self.record.id))
        if work and len(cells := self._spellings[row.work_index]) > 1:
            cause = f"{listed(sorted(cells))} in the class list were taken for one team's submission"
            reasons.append(f"{cause}; if so, spell them alike")
        if not unchanged.startswith(NO_ANSWER):  # The doubts have that, with more details.
            reasons.append(unchanged)
        text = printable("; ".join(filter(None, dict.fromkeys(reasons))), _MAX_ENTRY_LENGTH)
        if not text:
            return ""
        if mark:
            text += "; to remove the hand mark, empty its score"
        elif self.record.id and (doubts or not result.has_mark):
            remedy = "grade it again" if work else "correct the class list, grade the student's work,"
            text = f"{text.removesuffix('.')}; to change its mark, {remedy} or type a score into the CSV"
        if unchanged and result.has_mark:
            text += "; if the cell is wrong, correct it on the platform"
        return text + " (gradebook unchanged)" * bool(unchanged)

    def _about_work(
        self, digest_now: Callable[[RecordedSubmission], str]
    ) -> tuple[defaultdict[str, list[str]], list[str]]:
        """Describe the work that is superseded or gone, by the id of the work that counts, or for many at once."""
        names, found, shared = self.record.names(), defaultdict(list), []
        since = {work.id: work.since for work in self.works}
        gone = defaultdict(list)
        for work in self.record.works:
            if counts := self._superseded.get(work.id):
                old, new = names[work.id], names[counts]
                has_changed = work.changed >= since[counts] or digest_now(work) != work.digest
                found[counts].append(
                    f"{new} counts instead of {old}, which was first given earlier{' but has changed' * has_changed}; "
                    f"to choose, stop giving one of them, and remove it with {_forget(new)} or {_forget(old)}"
                )
            if work.time != self.record.time and work.is_gone:
                gone["" if work.source.is_whole else f" in {os.path.relpath(work.source.path)}"].append(work)
        for download, works in gone.items():
            if len(works) >= _MANY:
                cause = f"the files of {len(works)} submissions{download} are gone, but their marks stay"
                command = _forget(*(names[work.id] for work in works))
                shared.append(f"{cause}; put them back, or remove them with {command}")
                continue
            for work in works:
                name, cases = names[work.id], work.judged.case_results(self.cases) if work.judged else ()
                result = SubmissionResult(name, cases, possible=total_points(self.cases), is_empty=work.result.has_mark)
                found[self._superseded.get(work.id, work.id)].append(
                    f"the files of {name} are gone, but it stays with {result.outcome} ({_forget(name)} removes it)"
                )
        return found, shared

    def _concerns(self, row: _Row, result: SubmissionResult, without_errors: bool, is_unchanged: bool) -> list[str]:
        """List the doubts about a row's work. *is_unchanged* refers to its cell in the gradebook."""
        found = self._found(row)
        if result.is_empty and not row.hand_mark and not is_unchanged:
            return [f"{found.problem}, so the mark is 0", *found.concerns]
        is_reported = without_errors and found.fault is not Fault.REVIEW and self._is_due(row) and not result.is_kept
        is_explained = is_reported or (self._is_anonymous and row.student) or found.problem.startswith(NO_ANSWER)
        problem = [] if found.has_mark or is_explained else [found.problem]
        return [*problem, *found.concerns, *["its earlier mark was kept"] * result.is_kept]

    def _about_hand_mark(self, mark: HandMark, by_tests: SubmissionResult, has_changed: bool) -> Iterator[str]:
        yield f"its hand mark is {mark.score:g}, and the tests give {by_tests.outcome}"
        if has_changed:
            yield "its files have changed since the hand mark"
        if mark.out_of != (points := total_points(self.cases)):
            yield f"the hand mark was given when the tests were worth {mark.out_of:g} points"
        elif (mark.score or 0) > points:
            yield f"the hand mark is more than the tests' {points:g} points"

    def _work(self, row: _Row) -> RecordedSubmission | None:
        return None if row.work_index is None else self.works[row.work_index]

    def _found(self, row: _Row) -> RecordedResult:
        return work.result if (work := self._work(row)) else row.absence

    def _is_due(self, row: _Row) -> bool:
        """Check whether this run was given a row's work, or the row has none."""
        return row.work_index is None or self.works[row.work_index].time == self.record.time

    def _result(self, row: _Row) -> SubmissionResult:
        """Return a row's result as the outputs show it."""
        found, mark = self._found(row), row.hand_mark
        judged = (work.judged if (work := self._work(row)) else None) or found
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
        return self._labelled(replace(result, notes=(*filter(None, [result.remark]), *result.notes)), row)

    def _labelled(self, result: SubmissionResult, row: _Row) -> SubmissionResult:
        """Label the result of a row's submission with the row's student."""
        student = row.student
        if student is None:
            account = work.source.account if (work := self._work(row)) else None
            return replace(result, id=account.id if account else "")
        login = next(iter(student.logins), "")
        is_shared = self._name_counts[normalise(row.name)] > 1
        qualifier = (login or student.id or student.submission or f"row {student.row + 1}") if is_shared else ""
        notes = (*result.notes, *(_notes_of_status(student) if result.cases else ()))
        return replace(result, id=student.id, login=login, qualifier=qualifier, notes=notes)


def errors_of(problems: Iterable[tuple[object, str, Fault]]) -> list[str]:
    """Describe the problems that are errors, given with their submissions. A failure of the machine appears once."""
    errors = [
        problem if fault is Fault.SETUP and problem != BUG else f"{submission}: {problem}"
        for submission, problem, fault in problems
        if problem and fault in (Fault.SUBMISSION, Fault.SETUP)
    ]
    return list(dict.fromkeys(errors))


def _merged(entries: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Yield a line for each title and its entry, or one for many with the same cause, such as a missing package."""
    by_cause = defaultdict(list)
    for title, entry in entries:
        by_cause[_PLACE_OF_ERROR.sub("", entry)].append((title, entry))
    for cause, same in by_cause.items():
        if len(same) < _MANY:
            yield from (f"{title}: {entry}" for title, entry in same)
        else:
            yield f"{len(same)} students: {cause.removesuffix('.')}. They are {'; '.join(title for title, _ in same)}"


def _by_label(marks: Sequence[HandMark], submissions: Iterable[str]) -> dict[str, HandMark]:
    """Label hand marks with their students' names, or with their keys where a name would be ambiguous."""
    counts = Counter([*submissions, "", *(mark.subject.name for mark in marks)])
    return {mark.subject.name if counts[mark.subject.name] == 1 else mark.subject.student: mark for mark in marks}


def _forget(*names: str) -> str:
    return shlex.join(["--forget", *names])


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
