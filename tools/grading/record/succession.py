"""Decides which earlier submission in the record a new one replaces.

That is the one with the same address: its path or, in a download, its account. Failing that, it is one whose files have
evidently been moved or replaced. An account that only a name suggests never makes two paths one student's.
"""

import os
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from pathlib import Path

from tools.grading.intake.archives import stem
from tools.grading.intake.locator import abbreviate
from tools.grading.intake.platforms import Evidence, Platform, Upload, parse_upload
from tools.grading.intake.submissions import Cause
from tools.grading.record.recorded_submission import RecordedSubmission, in_doubt


def after_splitting(work: RecordedSubmission, found: Sequence[RecordedSubmission]) -> RecordedSubmission:
    """Take the mark from a submission that was made of several paths, if a run has *found* them as separate work.

    It keeps the paths that the run wasn't given, so that their students get no mark instead of 0.
    """
    source = work.source
    parts = {part for part in source.parts if os.path.lexists(part)}
    sharing = [new.source for new in found if not parts.isdisjoint(_paths_of(new))]
    is_still_one = any(parts <= {*new.parts} for new in sharing) and work.result.cause is not Cause.SPLIT
    if not sharing or is_still_one:
        return work
    left = sorted(parts.difference(*map(_paths_of, found)))
    taken = {alias for new in sharing for alias in new.aliases}
    source = source._replace(
        path=min(left, default=source.path),
        account=source.account and source.account._replace(evidence=Evidence.NAME),
        aliases=tuple(alias for alias in source.aliases if alias not in taken),
        parts=tuple(left),
    )
    problem = "it was made of paths that may be several students' work"
    if left:
        problem += f", and has no mark for {abbreviate([part.name for part in left])}"
    return replace(work, source=source, result=in_doubt(problem, Cause.SPLIT), kept=None, is_withdrawn=False)


def _paths_of(work: RecordedSubmission) -> Sequence[Path]:
    """Return the given paths that hold nothing but this work."""
    return [work.source.path] if work.source.is_whole and not work.source.parts else work.source.parts


def predecessors(
    earlier: Sequence[RecordedSubmission], works: Sequence[RecordedSubmission], names: Mapping[str, str]
) -> Iterator[RecordedSubmission | None]:
    """Yield the earlier version of each work: the one at its address, or else one whose address has changed.

    *names* has the name of each *earlier* work, by its id.
    """
    unused = {work.address: work for work in earlier if work.result.cause is not Cause.SPLIT}
    same_address = [unused.pop(work.address, None) for work in works]
    lost = [work for work in unused.values() if work.source.account or work.is_gone]
    for new, predecessor in zip(works, same_address, strict=True):
        if predecessor:
            yield predecessor
            continue
        best_first = chain(
            (old for old in lost if _has_lost_its_account(old, new)),
            (old for old in lost if _has_same_account(old, new)),
            (old for old in lost if _was_renamed(old, new)),
            (old for old in lost if _was_moved(old, new, names[old.id])),
            (old for old in lost if _was_replaced(old, new)),
        )
        match = next(best_first, None)
        if match:
            lost.remove(match)
        yield match


def is_guessed_successor(old: RecordedSubmission, new: RecordedSubmission) -> bool:
    """Check whether work has replaced other files at another path, although no download says that both are one's."""
    accounts = [account for account in (old.source.account, new.source.account) if account]
    is_uncertain = len(accounts) > 1 and all(account.evidence is not Evidence.DOWNLOAD for account in accounts)
    return is_uncertain and old.source.path != new.source.path and {*_uploads_of(old)}.isdisjoint(_uploads_of(new))


def _has_lost_its_account(old: RecordedSubmission, new: RecordedSubmission) -> bool:
    """Recognise the work at a path whose name, or that of its content, is no longer taken for an upload's."""
    return old.source.is_whole and old.source.path == new.source.path and not new.source.account


def _has_same_account(old: RecordedSubmission, new: RecordedSubmission) -> bool:
    """Recognise a student, even under a corrected name. On Moodle, a group may have a participant's number."""
    one, other = old.source.account, new.source.account
    if not one or not other or (one.platform, one.id) != (other.platform, other.id):
        return False
    if one.name != other.name:
        id_suffices = one.platform is not Platform.MOODLE and one.id_is_certain and other.id_is_certain
        if not one.id or not (id_suffices or old.digest == new.digest):
            return False
    elif old.source.path == new.source.path or not set(_paths_of(old)).isdisjoint(_paths_of(new)):
        return True
    if Evidence.DOWNLOAD in (one.evidence, other.evidence):
        return other.evidence > Evidence.NAME
    return Evidence.NAME not in (one.evidence, other.evidence) and (old.is_gone or _has_same_file(old, new))


def _has_same_file(old: RecordedSubmission, new: RecordedSubmission) -> bool:
    """Check for an upload that both have, or that the new work has again, with the number that Canvas then adds."""
    return any(
        one == other or (one.unnumbered == other.unnumbered and one.file != other.file)
        for one in _uploads_of(old)
        for other in _uploads_of(new)
    )


def _uploads_of(work: RecordedSubmission) -> list[Upload]:
    return [upload for alias in work.source.aliases if (upload := parse_upload(alias))]


def _was_renamed(old: RecordedSubmission, new: RecordedSubmission) -> bool:
    """Recognise the same file or folder under another name."""
    return (old.digest, old.inode) == (new.digest, new.inode)


def _was_moved(old: RecordedSubmission, new: RecordedSubmission, name: str) -> bool:
    """Recognise a copy in another place, whose path still has the *name* of the old work."""
    path = new.source.path
    is_copy = old.digest == new.digest and _are_plain(old, new)
    return is_copy and name in (stem(path.name), path.name, path.parent.name, "/".join(path.parts[-2:]))


def _was_replaced(old: RecordedSubmission, new: RecordedSubmission) -> bool:
    """Recognise new work in the same place and in another form, such as `ann.zip` for the folder `ann`."""
    is_in_same_folder = old.source.path.parent == new.source.path.parent
    return is_in_same_folder and _bare_name(old) == _bare_name(new) and _are_plain(old, new)


def _bare_name(work: RecordedSubmission) -> str:
    name = work.source.path.name
    return stem(name) if work.source.is_file else name


def _are_plain(*works: RecordedSubmission) -> bool:
    """Check that no work has an account, which would say whose it is."""
    return not any(work.source.account for work in works)
