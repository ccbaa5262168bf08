"""Turns the paths given to --submissions into submissions, by deciding which names belong to an account.

A Moodle name always does. A Canvas name does if

- it is part of a whole download (downloads.py), or
- the export, the record or such a download has that id under that name, or
- the teacher says `--platform canvas`.

With `--platform none` it never does. A name that none of this settles is a submission of its own. If the other reading
would give other rows, the run is refused until the teacher says which is right. No file's content plays a part.
"""

import os
from collections import defaultdict
from collections.abc import Collection, Hashable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Literal, NamedTuple

from tools.grading.intake.archives import stem
from tools.grading.intake.assembly import assemble
from tools.grading.intake.downloads import Entry, list_entries
from tools.grading.intake.locator import abbreviate
from tools.grading.intake.owners import exported_accounts
from tools.grading.intake.platforms import Account, NameReader, Platform, Upload, reused_file_ids
from tools.grading.intake.roster import Roster, normalise
from tools.grading.intake.sources import SubmissionSource, names_of
from tools.grading.intake.submissions import Submission
from tools.grading.running.grader_failures import concerning

type PlatformOption = Literal["canvas", "none"] | None

_QUESTION = (
    "the rows depend on who chose these names. If Canvas did, add --platform canvas: the files of one user id are then "
    "one student's work. If students did, add --platform none: each path is then a submission of its own"
)
_SEPARATE_RUN = ". That also applies to Canvas's own files, so give those in another run"


class UnclearNamesError(Exception):
    """The teacher must say whether Canvas has named some files. Each argument is a line of the message."""


class Intake(NamedTuple):
    """What the given paths hold."""

    found: list[tuple[SubmissionSource, Submission]]
    """In the order of the paths. An account has one submission for each download that has it."""
    warnings: list[str]
    """What `--platform canvas` has changed."""


def find_sources(
    paths: Sequence[Path],
    scratch: Path,
    recorded: Sequence[SubmissionSource] = (),
    roster: Roster | None = None,
    platform: PlatformOption = None,
) -> Intake:
    """Find the submissions, unpacking downloads below *scratch*. Raises UnclearNamesError.

    *recorded* is the work of earlier runs. The final names depend on it too, and come from `names_of`.
    """
    exported = exported_accounts(roster)
    known = {*exported, *(source.account for source in recorded if source.account)}
    reader = NameReader() if platform == "none" else NameReader(known, {account.id for account in exported})
    entries = list_entries(paths, scratch, reader)
    uploads = {entry: entry.upload for entry in entries if entry.upload}

    accounts = {upload.account for upload in uploads.values() if upload.account.platform is Platform.MOODLE}
    warnings = []
    if platform != "none":
        accounts |= {upload.account for entry, upload in uploads.items() if entry.in_download}
        accounts |= {upload.account for upload in uploads.values()} & known
        reused = reused_file_ids([*uploads.values(), *(upload for source in recorded for upload in source.uploads)])
        unsettled = {
            entry: upload
            for entry, upload in uploads.items()
            if upload.account not in accounts and (upload.account, upload.file_id) not in reused
        }
        effects = [*_effects_of_canvas(unsettled, accounts, recorded, roster)]
        if platform == "canvas":
            accounts |= {upload.account for upload in unsettled.values()}
            warnings = [f"because of --platform canvas, {files} counted as {effect}" for files, effect in effects]
        elif effects:
            has_canvas_files = any(account.platform is not Platform.MOODLE for account in accounts)
            question = _QUESTION + _SEPARATE_RUN if has_canvas_files else _QUESTION
            raise UnclearNamesError(*(f"{files} may be {effect}" for files, effect in effects), question)
    return Intake([*_submissions(entries, accounts, scratch)], warnings)


def _effects_of_canvas(
    unsettled: dict[Entry, Upload],
    accounts: Collection[Account],
    recorded: Sequence[SubmissionSource],
    roster: Roster | None,
) -> Iterator[tuple[str, str]]:
    """Yield the *unsettled* files that would give other rows as Canvas's, each time with what they would be.

    *accounts* are the settled ones of this run.
    """
    by_id = defaultdict(list)
    ids_in = defaultdict(set)
    for entry, upload in unsettled.items():
        by_id[upload.account.id].append(entry)
        ids_in[_own_path(entry)].add(upload.account.id)
    rows = _index_rows(recorded)
    students = _students_by_key(roster)
    settled = {account.id: account.name for account in accounts if account.platform is not Platform.MOODLE}

    for user_id, entries in by_id.items():
        first = entries[0]
        upload, account = unsettled[first], unsettled[first].account
        paths = _own_path(first), first.place
        related = (*rows[user_id], *rows[account.name], *rows[paths[0]])
        owners = sorted({f"the row {row.title}" for row in related if _depends_on_reading(row, upload, *paths)})
        if user_id in settled:
            owners.append(settled[user_id])
        keys = (user_id, account.name, f"{account.name}_{user_id}")
        owners += [students[key] for key in keys if key in students][:1]
        if owners or len(entries) > 1 or len(ids_in[_own_path(first)]) > 1:
            files = abbreviate([os.path.relpath(entry.place) for entry in entries])
            same_as = f" ({abbreviate(owners)})" if owners else ""
            yield files, f"the work of Canvas's user {user_id}{same_as}"


def _students_by_key(roster: Roster | None) -> dict[str, str]:
    """Return the names of the students, by the cell through which an account would find their rows."""
    students = roster.students() if roster else ()
    ids = {account.id for account in exported_accounts(roster)}
    return {student.id if ids else normalise(student.submission): student.name for student in students}


class _Row(NamedTuple):
    """Work in the record whose names have Canvas's form."""

    title: str
    source: SubmissionSource
    account: Account
    """Its account, or one that its names would show."""
    file_ids: set[int]


def _index_rows(recorded: Sequence[SubmissionSource]) -> defaultdict[str | Path, list[_Row]]:
    """Index the rows by the id and the name of their account and, if that is only a name, by their path."""
    rows = defaultdict[str | Path, list[_Row]](list)
    for title, source in zip(names_of(recorded), recorded, strict=True):
        paths: list[str | Path] = [] if source.account else [source.path]
        for account in source.named_accounts:
            if account.platform is not Platform.MOODLE:
                row = _Row(title, source, account, source.file_ids(account.name))
                for key in [account.id, account.name, *paths]:
                    rows[key].append(row)
    return rows


def _depends_on_reading(row: _Row, upload: Upload, own_path: Path, place: Path) -> bool:
    """Check whether an entry would replace a row under only one of its two readings."""
    if row.source.account:  # It has the same id or the same name.
        return True
    if row.source.path == own_path or row.source.parts == (place,):  # The path alone would replace it.
        return upload.account not in row.source.named_accounts or upload.file_id < max(row.file_ids, default=0)
    is_same_group = row.account.name == upload.account.name and upload.file_id in row.file_ids
    return row.account == upload.account or is_same_group


def _own_path(entry: Entry) -> Path:
    """Return the absolute path of the submission that has an entry, if its name is not an account's."""
    return Path(os.path.abspath(entry.given)) if entry.may_be_own_file else entry.place


def _submissions(
    entries: Sequence[Entry], accounts: Collection[Account], scratch: Path
) -> Iterator[tuple[SubmissionSource, Submission]]:
    """Group the entries. Those of an account stay apart if they are from different downloads."""
    opened = {entry.given for entry in entries if entry.upload and entry.upload.account in accounts}
    groups: defaultdict[Hashable, list[Entry]] = defaultdict(list)
    by_given = defaultdict(list)
    for entry in entries:
        if entry.given in opened:
            entry = entry._replace(may_be_own_file=False)
        by_given[entry.given].append(entry)
        if entry.upload and entry.upload.account in accounts:  # In one download, all of its files are late or none.
            groups[entry.upload.account, entry.place.parent, entry.upload.late].append(entry)
        else:
            groups[_own_path(entry)].append(entry)
    for group in groups.values():
        first = group[0]
        account = first.upload.account if first.upload and first.upload.account in accounts else None
        if account:
            yield _of_account(account, group, fills_given=by_given[first.given] == group, scratch=scratch)
        else:
            yield _of_its_own(group, scratch)


def _of_account(
    account: Account, entries: Sequence[Entry], fills_given: bool, scratch: Path
) -> tuple[SubmissionSource, Submission]:
    """Make the submission of an account. If it *fills_given*, a class list may refer to it by that path too."""
    given = entries[0].given
    aliases = [alias for entry in entries for alias in _aliases(entry.path, entry.is_given)]
    aliases += [account.name, f"{account.name}_{account.id}", account.id]
    if fills_given:
        aliases += _aliases(given, is_given=True)
    parts = tuple(entry.place for entry in entries)
    source = SubmissionSource(Path(os.path.abspath(given)), os.path.isfile(given), account, tuple(aliases), parts)
    return source, _assembled(Submission(account.name, aliases=source.aliases, account=account), entries, scratch)


def _of_its_own(entries: Sequence[Entry], scratch: Path) -> tuple[SubmissionSource, Submission]:
    """Make a submission without an account, from one entry or from all entries of a student's own folder."""
    first = entries[0]
    origin = first.given if first.may_be_own_file else first.path
    aliases = _aliases(origin, is_given=origin == first.given)
    parts = tuple(entry.place for entry in entries if entry.upload)
    source = SubmissionSource(_own_path(first), os.path.isfile(origin), aliases=aliases, parts=parts)
    submission = Submission(origin.name, origin, aliases=aliases, problem=first.problem, fault=first.fault)
    if len(entries) == 1 and first.upload:  # Both readings must give it the same mark, so `Master.java` gets its name.
        return source, _assembled(replace(submission, origin=None), entries, scratch)
    return source, submission


def _assembled(submission: Submission, entries: Sequence[Entry], scratch: Path) -> Submission:
    if problems := [entry.problem for entry in entries if entry.problem]:
        return replace(submission, problem=problems[0])
    with concerning(submission.name):
        return assemble(submission, {entry.path: entry.upload for entry in entries if entry.upload}, scratch)


def _aliases(path: Path, is_given: bool) -> tuple[str, ...]:
    names = path.name, stem(path.name) if os.path.isfile(path) else path.name
    return (str(path), *names) if is_given else names
