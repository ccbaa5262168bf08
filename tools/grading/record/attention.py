"""The teacher's list, *Needs your attention*: what to check about a finished marksheet, and how to remedy it."""

import os
import re
import shlex
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace

from base.system.display import listed, printable
from tools.grading.intake.locator import abbreviate
from tools.grading.intake.owners import exported_accounts
from tools.grading.intake.platforms import Platform
from tools.grading.intake.submissions import Cause, Fault
from tools.grading.record.marksheet import Marksheet, Row, is_draft
from tools.grading.record.record import RowKey
from tools.grading.record.recorded_submission import RecordedSubmission
from tools.grading.results.reporters import one_line
from tools.grading.results.scoring import SubmissionResult, total_points

_MANY = 3
"""So many rows with the same cause share an entry."""

_MAX_ENTRY_LENGTH = 1000
_PLACE_OF_ERROR = re.compile(r'; File "[^"]*", line \d+')

_ANONYMOUS = (
    "The download comes from Canvas's anonymous grading, which hides whose work each file is, so it can't fill a "
    "gradebook. Download the submissions again once Canvas shows the names."
)


class AttentionList:
    """What the teacher should check about a finished sheet, and what can be done about it."""

    def __init__(
        self, sheet: Marksheet, digest_now: Callable[[RecordedSubmission], str], without_errors: bool = False
    ) -> None:
        """*digest_now* hashes a submission's files as they are now.

        *without_errors* leaves out this run's errors and unmatched submissions, for a caller that has reported those.
        """
        self._sheet, self._digest_now, self._without_errors = sheet, digest_now, without_errors
        self._names = sheet.record.names()
        self._spellings: defaultdict[int | None, set[str]] = defaultdict(set)  # of each work in a plain class list
        for row in sheet.rows:
            self._spellings[row.work_index].add(row.student.submission if row.student else "")
        self._about_work: defaultdict[str, list[str]] = defaultdict(list)  # by the id of the work that counts
        self._about_many_works: list[str] = []
        self._note_superseded_work()
        self._note_work_that_is_gone()
        self._note_repeated_names()

    def entries(self) -> Iterator[str]:
        """Yield the entries: the rows without a mark, the class's problems, the other rows, and unused hand marks."""
        unmarked: list[tuple[str, str]] = []
        marked: list[tuple[str, str]] = []
        for row, key in zip(self._sheet.rows, self._sheet.keys, strict=True):
            result = self._sheet.result_of(row)
            if entry := self._entry(row, key, result):
                group = marked if result.has_mark else unmarked
                group.append((one_line(result.title), entry))
        yield from _merged(unmarked)
        yield from self._about_class()
        yield from _merged(marked)
        for label, mark in self._sheet.orphans.items():
            if mark.subject.student:
                cause = f"for the {mark.subject.student} is in no output, because no row has it"
                remedy = "correct the class list, or"
            else:
                cause = f"of the former row {mark.subject.name} is in no output, because that row was joined or divided"
                remedy = "type it into the right row if it still applies, and"
            yield f"the hand mark {mark.score:g} {cause}; {remedy} remove it with {_forget(label)}"

    def _about_class(self) -> Iterator[str]:
        roster, gradebook = self._sheet.roster, self._sheet.gradebook
        if roster and (doubt := roster.encoding_doubt()):
            yield doubt
        if self._sheet.is_anonymous:
            yield _ANONYMOUS
        elif gradebook and gradebook.problem:
            yield gradebook.problem
        yield from self._about_many_works

    def _entry(self, row: Row, key: RowKey, result: SubmissionResult) -> str:
        """Say what the teacher should check about a row, and what can be done about it. Return "" if nothing."""
        cell_warning, why_unchanged = self._about_cell(row)
        doubts = self._doubts(row, key, result, is_cell_unchanged=bool(why_unchanged))
        reasons = [
            cell_warning,
            *self._about_work[key.work],
            *self._about_hand_mark(row, result),
            *doubts,
            *self._about_match(row),
        ]
        is_among_doubts = (
            not result.has_mark and self._sheet.finding_of(row).cause is Cause.NO_ANSWER
        )  # with more details
        if not is_among_doubts:
            reasons.append(why_unchanged)
        distinct = dict.fromkeys(reason for reason in reasons if reason)
        if not distinct:
            return ""
        *others, last = distinct
        text = printable("; ".join([*(reason.removesuffix(".") for reason in others), last]), _MAX_ENTRY_LENGTH)

        has_record = bool(self._sheet.record.id)
        may_need_other_mark = bool(doubts) or not result.has_mark
        if row.hand_mark:
            text += "; to remove the hand mark, empty its score"
        elif has_record and may_need_other_mark:
            remedy = "grade it again" if key.work else "correct the class list, grade the student's work,"
            text = f"{text.removesuffix('.')}; to change its mark, {remedy} or type a score into the CSV"
        if why_unchanged:
            if result.has_mark:
                text += "; if the cell is wrong, correct it on the platform"
            text += " (gradebook unchanged)"
        return text

    def _about_cell(self, row: Row) -> tuple[str, str]:
        """Return the gradebook's warning about a row's cell, and why the cell is unchanged. Either may be ""."""
        gradebook = self._sheet.gradebook
        if not gradebook or not row.student:
            return "", ""
        return gradebook.warnings.get(row.student, ""), gradebook.unchanged.get(row.student, "")

    def _doubts(self, row: Row, key: RowKey, result: SubmissionResult, is_cell_unchanged: bool) -> list[str]:
        """List the reasons why a row's mark may be wrong, or is missing."""
        doubts: list[str] = []
        is_settled = row.hand_mark is not None and row.hand_mark.subject.digest == key.digest
        if not is_settled:
            doubts += self._doubts_about_work(row, result, is_cell_unchanged)
        if row.student and result.cases and is_draft(row.student):
            doubts.append(f"it was graded, but its status in Moodle is {row.student.status[0]!r}")
        return doubts

    def _doubts_about_work(self, row: Row, result: SubmissionResult, is_cell_unchanged: bool) -> Iterator[str]:
        found = self._sheet.finding_of(row)
        gets_zero = result.is_empty and not row.hand_mark and not is_cell_unchanged
        if gets_zero:
            yield f"{found.problem}, so the mark is 0"
        elif not found.has_mark and not self._is_explained_elsewhere(row, result):
            yield found.problem
        yield from found.concerns
        if result.is_kept:
            yield "its earlier mark was kept"

    def _is_explained_elsewhere(self, row: Row, result: SubmissionResult) -> bool:
        """Check whether the teacher learns of a row's problem from an error, the class's entry, or a concern."""
        found = self._sheet.finding_of(row)
        is_new_error = found.fault is not Fault.REVIEW and self._sheet.is_due(row) and not result.is_kept
        is_reported = self._without_errors and is_new_error
        is_hidden_by_canvas = self._sheet.is_anonymous and row.work_index is None
        return is_reported or is_hidden_by_canvas or found.cause is Cause.NO_ANSWER

    def _about_hand_mark(self, row: Row, result: SubmissionResult) -> Iterator[str]:
        mark, work = row.hand_mark, self._sheet.work_of(row)
        if not mark:
            return
        by_tests = replace(result, hand_mark=None)
        yield f"its hand mark is {mark.score:g}, and the tests give {by_tests.outcome}"
        digest = self._digest_now(work) if work else ""
        if mark.subject.digest != digest:
            yield "its files have changed since the hand mark"
        points = total_points(self._sheet.cases)
        if mark.out_of != points:
            yield f"the hand mark was given when the tests were worth {mark.out_of:g} points"
        elif (mark.score or 0) > points:
            yield f"the hand mark is more than the tests' {points:g} points"

    def _about_match(self, row: Row) -> Iterator[str]:
        """Describe the doubts about whose work a row has."""
        if row.why_unmatched and not self._without_errors:
            if self._sheet.record.id:
                yield f"{row.why_unmatched}; correct the list, or --forget it"
            else:
                yield row.why_unmatched
        spellings = self._spellings[row.work_index]
        if row.work_index is not None and len(spellings) > 1:
            cause = f"{listed(sorted(spellings))} in the class list were taken for one team's submission"
            yield f"{cause}; if so, spell them alike"

    def _note_superseded_work(self) -> None:
        counting = {work.id: work for work in self._sheet.works}
        for work in self._sheet.record.works:
            if work.id not in self._sheet.superseded:
                continue
            successor = counting[self._sheet.superseded[work.id]]
            old, new = self._names[work.id], self._names[successor.id]
            has_changed = self._digest_now(work) != work.digest
            if work.source.named_accounts or successor.source.named_accounts:
                cause = f"{new} counts instead of {old}, because it was the last to change in the record"
                cause += f", but the files of {old} have changed since" * has_changed
            else:
                cause = f"{new} counts instead of {old}, which was first given earlier"
                cause += " but has changed" * (has_changed or work.changed >= successor.since)
            remedy = f"to choose, stop giving one of them, and remove it with {_forget(new)} or {_forget(old)}"
            self._about_work[successor.id].append(f"{cause}; {remedy}")

    def _note_work_that_is_gone(self) -> None:
        record = self._sheet.record
        by_place = defaultdict(list)
        for work in record.works:
            if work.time != record.time and work.is_gone:
                is_in_download = work.source.account and work.source.path not in work.source.parts
                place = f" in {os.path.relpath(work.source.path)}" if is_in_download else ""
                by_place[place].append(work)
        for place, works in by_place.items():
            if len(works) >= _MANY:
                cause = f"the files of {len(works)} submissions{place} are gone, but their marks stay"
                command = _forget(*(self._names[work.id] for work in works))
                self._about_many_works.append(f"{cause}; put them back, or remove them with {command}")
            else:
                for work in works:
                    counting = self._sheet.superseded.get(work.id, work.id)
                    self._about_work[counting].append(self._describe_gone(work))

    def _note_repeated_names(self) -> None:
        """List the rows that may be one group, and those of one account, which release 0.13.0 could leave."""
        exported, now = exported_accounts(self._sheet.roster), self._sheet.record.time
        by_name = defaultdict(list)
        for work in self._sheet.works:
            for account in work.source.named_accounts:
                may_be_group = account.platform is Platform.CANVAS and account.name and account not in exported
                by_name[account.name if may_be_group else account].append((work, account))
        for alike in by_name.values():
            works, accounts = zip(*alike, strict=True)
            rows = abbreviate([self._names[work.id] for work in works])
            has_account = any(work.source.account for work in works)
            has_new_and_old = {work.since == now for work in works} == {True, False}
            if len({*accounts}) > 1 and (has_account or has_new_and_old):
                cause = f"the rows {rows} may be one group, which Canvas has filed under different members"
                self._about_many_works.append(f"{cause}; if so, remove the older one with --forget NAME")
            elif len(works) > 1 and has_account:
                cause = f"the names of the rows {rows} show one account"
                self._about_many_works.append(f"{cause}; if they are one student's, give the whole download")

    def _describe_gone(self, work: RecordedSubmission) -> str:
        name, cases = self._names[work.id], self._sheet.cases
        tests = work.judged.case_results(cases) if work.judged else ()
        result = SubmissionResult(name, tests, possible=total_points(cases), is_empty=work.result.has_mark)
        return f"the files of {name} are gone, but it stays with {result.outcome} ({_forget(name)} removes it)"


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


def _forget(*names: str) -> str:
    return shlex.join(["--forget", *names])
