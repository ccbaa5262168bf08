"""Decides what a run's submissions do to the record: which of them count, and which rows they replace.

An account has one row (lineage.py finds it). One of its versions is known to be older if its Canvas file ids are lower,
or if the record has already replaced it. Among the others, the one that was given last counts.

A run may read names in another way than an earlier run did, because of `--platform` or an earlier release. It then
joins the rows of one account, and removes a row that was several submissions.
"""

import os
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from itertools import chain
from pathlib import Path

from control.output_paths import OutputError
from tools.grading.intake.locator import abbreviate
from tools.grading.intake.platforms import Account
from tools.grading.intake.submissions import Cause
from tools.grading.record.hand_marks import detach, join_hand_marks
from tools.grading.record.lineage import Lineage, by_account, by_place
from tools.grading.record.record import ClassRecord
from tools.grading.record.recorded_submission import RecordedSubmission


class Succession:
    """What the submissions of one run do to a record."""

    def __init__(
        self,
        record: ClassRecord,
        found: Sequence[RecordedSubmission],
        paths: Collection[Path],
        exported: Collection[Account],
    ) -> None:
        """Match the work that was *found* at these absolute *paths*. Raises OutputError.

        *exported* has the accounts of the students in Canvas's export, if there is one.
        """
        self._paths, self._names = paths, record.names()
        self.warnings: list[str] = []
        """What is skipped, and what replaces a row of another name."""
        self.works: dict[int, RecordedSubmission] = {}
        """The submissions that count, by their `position`."""
        self._predecessors: dict[int, list[RecordedSubmission]] = {}

        lineages = by_account(record.works, found, exported)
        claimed = {old.id for lineage in lineages for old in lineage.recorded}
        others = [self._noting_withdrawal(old) for old in record.works if old.id not in claimed]
        self._divided = {*self._find_divided(others, found)}
        lineages += by_place([old for old in others if old.id not in self._divided], found, self._names)
        for lineage in sorted(lineages, key=lambda lineage: lineage.given[0].position):
            self._choose(lineage)

    def _find_divided(
        self, recorded: Sequence[RecordedSubmission], found: Sequence[RecordedSubmission]
    ) -> Iterator[str]:
        """Yield the ids of the rows whose parts now belong to other submissions. Raises OutputError."""
        owners = {path: work for work in found for path in (work.source.path, *work.source.parts)}
        for old in recorded:
            takers = {owners[part].position: owners[part].source for part in old.source.parts if part in owners}
            if not takers:
                continue
            unseen = [part for part in old.source.parts if part not in owners and part.parent not in owners]
            if missing := [os.path.relpath(part) for part in dict.fromkeys(unseen) if os.path.lexists(part)]:
                cause = f"this run takes apart the files of the row {self._names[old.id]}"
                raise OutputError(f"{cause}, so give {abbreviate(missing)} too")
            first, *others = takers.values()
            if others or first.account or not first.parts:
                yield old.id

    def _noting_withdrawal(self, work: RecordedSubmission) -> RecordedSubmission:
        """Note that work is no longer at its path. If the run has found it there, its successor replaces it."""
        return replace(work, is_withdrawn=True) if work.lies_in(self._paths) else work

    def _choose(self, lineage: Lineage) -> None:
        """Choose the version that counts, unless that is the record's."""
        reasons = {work.position: _why_older(work, lineage) for work in lineage.given}
        candidates = [work for work in lineage.given if not reasons[work.position]]
        newest = max(candidates, key=lambda work: work.position, default=None)
        for work in lineage.given:
            if not newest or work.digest != newest.digest:
                reason = reasons[work.position] or f"{_where(newest or work)} was given after it"
                self.warnings.append(f"{_describe(work)} was skipped, because {reason}")
        if not newest:
            return
        if account := newest.source.account:
            older = {digest for old in lineage.recorded for digest in old.replaced}
            older |= {work.digest for work in (*lineage.recorded, *candidates) if not _is_selection(newest, work)}
            newest = replace(newest, replaced=tuple(sorted(older - {newest.digest})))
            if len(lineage.recorded) > 1 or any(old.source.account != account for old in lineage.recorded):
                rows = abbreviate([f"{self._names[old.id]} ({_where(old)})" for old in lineage.recorded])
                self.warnings.append(f"{_describe(newest)} has replaced the earlier {rows}")
        self.works[newest.position] = newest
        self._predecessors[newest.position] = lineage.recorded

    def applied_to(self, record: ClassRecord) -> ClassRecord:
        """Return a record, which may have further hand marks by now, with the `works` in place of their rows."""
        earlier = {work.id: self._noting_withdrawal(work) for work in record.works}
        marks, found = record.hand_marks, []
        for position, work in self.works.items():
            rows = [earlier[old.id] for old in self._predecessors[position]]
            if not rows:
                found.append(replace(work, id=os.urandom(8).hex()))
                continue
            kept = max(rows, key=lambda old: (old.digest == work.digest, old.last_change))
            found.append(work.succeeding(kept))
            if len(rows) > 1:
                marks = join_hand_marks(marks, rows, found[-1], self._names)
            for old in rows:
                if old is not kept:
                    del earlier[old.id]
        marks = detach(marks, {row: self._names[row] for row in self._divided})
        needed = {work.id for work in found} | {mark.subject.work for mark in marks}
        left = [work for work in earlier.values() if work.id in needed or not _was_misread(work, self._paths)]
        left = [work for work in left if work.id not in self._divided]
        return replace(record, works=tuple(_in_order(left, found)), hand_marks=marks)

    def removed_rows(self, record: ClassRecord) -> list[str]:
        """Name the earlier rows that a final *record* lacks, although nothing has replaced them."""
        kept = {work.id for work in chain(record.works, *self._predecessors.values())}
        return [name for row, name in self._names.items() if row not in kept]


def _why_older(work: RecordedSubmission, lineage: Lineage) -> str:
    """Say how a version of an account's work is known to be older than another, or return ""."""
    if not (account := work.source.account):
        return ""
    own = work.source.last_file_id(account.name)
    latest = max((*lineage.recorded, *lineage.given), key=lambda one: one.source.last_file_id(account.name))
    if 0 < own < latest.source.last_file_id(account.name):
        return f"{_where(latest)} has a later upload"
    for old in lineage.recorded:
        is_uploaded_again = own > old.source.last_file_id(account.name)
        if work.digest in old.replaced and not is_uploaded_again:
            return f"the record has already replaced it, and has newer work from {_where(old)}"
    return ""


def _is_selection(work: RecordedSubmission, other: RecordedSubmission) -> bool:
    """Check whether the teacher has given only some files of another version, as with `download/*.py`."""
    names, all_names = ({part.name for part in one.source.parts} for one in (work, other))
    return work.source.path in work.source.parts and names < all_names


def _where(work: RecordedSubmission) -> str:
    return os.path.relpath(work.source.path)


def _describe(work: RecordedSubmission) -> str:
    account = work.source.account
    assert account
    return f"the work of {account.name}{account.id and f' ({account.id})'} in {_where(work)}"


def _was_misread(work: RecordedSubmission, given: Collection[Path]) -> bool:
    """Check for a folder of submissions, or a damaged download, that was taken for one student's work."""
    has_mark = work.judged or work.result.cause is Cause.OUTDATED
    return not has_mark and not work.source.account and any(path.is_relative_to(work.source.path) for path in given)


def _in_order(earlier: Sequence[RecordedSubmission], found: list[RecordedSubmission]) -> list[RecordedSubmission]:
    """Order the class. A run on everyone decides the order, and a late submission goes where `in/*` would put it."""
    by_id = {work.id: work for work in (*earlier, *found)}
    works = list(by_id.values())
    if len(works) == len(found):
        return found
    known = works[: len(earlier)]
    was_sorted = known == sorted(known, key=_sort_key)
    if was_sorted:
        works.sort(key=_sort_key)
    return works


def _sort_key(work: RecordedSubmission) -> str:
    path, account = work.source.path, work.source.account
    if account:
        return f"{path}/{account.name}_{account.id}"
    return str(path)
