"""Finds the rows of the record that each of a run's submissions continues.

Work with an account continues every row whose names show that account. Other work continues the row at its path, or
else one whose files have evidently been moved or replaced.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain

from tools.grading.intake.archives import stem
from tools.grading.intake.platforms import Account, Platform
from tools.grading.record.recorded_submission import RecordedSubmission

type _Works = Sequence[RecordedSubmission]


@dataclass
class Lineage:
    """The versions of one submission: those in the record, and those that the run was given."""

    recorded: list[RecordedSubmission] = field(default_factory=list)
    given: list[RecordedSubmission] = field(default_factory=list)

    def extend(self, other: Lineage) -> None:
        """Add the versions that had another name or id."""
        self.recorded += other.recorded
        self.given += other.given


def by_account(recorded: _Works, found: _Works, exported: Collection[Account]) -> list[Lineage]:
    """Return a lineage for each account that was *found*. *exported* has the students of Canvas's export."""
    lineages: defaultdict[Account, Lineage] = defaultdict(Lineage)
    for old in recorded:
        for account in old.source.named_accounts:
            lineages[account].recorded.append(old)
    downloads: defaultdict[object, list[tuple[Account, RecordedSubmission]]] = defaultdict(list)
    for work in found:
        if work.source.account:
            downloads[work.source.parts[0].parent].append((work.source.account, work))

    for download in downloads.values():
        present = dict(download)
        absent = [account for account in lineages if account not in present]
        # Two groups whose names differ only in punctuation look like one, unless a download could have had both.
        is_whole = bool(exported) and len(present) > 1
        groups = [account for account in present if is_whole or account not in lineages]
        for is_same, accounts in ((_is_same_group, groups), (_is_same_user, present)):
            for account in accounts:
                for former in [one for one in absent if is_same(one, lineages[one], present[account], exported)]:
                    absent.remove(former)
                    lineages[account].extend(lineages.pop(former))
        for account, work in download:
            lineages[account].given.append(work)

    unclaimed = {old.id: old for old in recorded}  # A name with two readings is in two lineages.
    return [
        Lineage([unclaimed.pop(old.id) for old in lineage.recorded if old.id in unclaimed], lineage.given)
        for lineage in lineages.values()
        if lineage.given
    ]


def _is_same_group(former: Account, lineage: Lineage, work: RecordedSubmission, exported: Collection[Account]) -> bool:
    """Recognise a Canvas group that is now filed under another member. Its name alone could be a namesake's."""
    account = work.source.account
    if not account or former.name != account.name or {former.platform, account.platform} != {Platform.CANVAS}:
        return False
    if former in exported or account in exported:
        return False
    versions = [one.source for one in (*lineage.recorded, *lineage.given)]
    has_same_file = any(work.source.file_ids(account.name) & one.file_ids(account.name) for one in versions)
    return has_same_file or bool(exported and account.name)  # The export shows that the name is no student's.


def _is_same_user(former: Account, lineage: Lineage, work: RecordedSubmission, _: Collection[Account]) -> bool:
    """Recognise an account whose name was corrected, or is no longer hidden."""
    account = work.source.account
    if not account or not account.id or (former.id, former.platform) != (account.id, account.platform):
        return False
    return any(one.source.account for one in (*lineage.recorded, *lineage.given))


def by_place(recorded: _Works, found: _Works, names: Mapping[str, str]) -> Iterator[Lineage]:
    """Yield a lineage for each work that was *found* without an account. *names* are those of the *recorded* ids."""
    found = [work for work in found if not work.source.account]
    at_address = {old.source.address: old for old in recorded if not old.source.account}
    with_part = {part: old for old in recorded for part in old.source.parts}
    unused = {old.id: old for old in recorded}
    direct = []
    for work in found:
        old = at_address.get(work.source.address) or next(filter(None, map(with_part.get, work.source.parts)), None)
        direct.append(old and unused.pop(old.id, None))
    lost = [old for old in at_address.values() if old.id in unused and old.is_gone]
    for new, predecessor in zip(found, direct, strict=True):
        if not predecessor:
            best_first = chain(
                (old for old in lost if _was_renamed(old, new)),
                (old for old in lost if _was_moved(old, new, names[old.id])),
                (old for old in lost if _was_replaced(old, new)),
            )
            if predecessor := next(best_first, None):
                lost.remove(predecessor)
        yield Lineage([predecessor] if predecessor else [], [new])


def _was_renamed(old: RecordedSubmission, new: RecordedSubmission) -> bool:
    """Recognise the same file or folder under another name."""
    return (old.digest, old.inode) == (new.digest, new.inode)


def _was_moved(old: RecordedSubmission, new: RecordedSubmission, name: str) -> bool:
    """Recognise a copy in another place, whose path still has the *name* of the old work."""
    path = new.source.path
    names = stem(path.name), path.name, path.parent.name, "/".join(path.parts[-2:])
    return old.digest == new.digest and name in names


def _was_replaced(old: RecordedSubmission, new: RecordedSubmission) -> bool:
    """Recognise new work in the same place and in another form, such as `ann.zip` for the folder `ann`."""
    return old.source.path.parent == new.source.path.parent and _bare_name(old) == _bare_name(new)


def _bare_name(work: RecordedSubmission) -> str:
    name = work.source.path.name
    return stem(name) if work.source.is_file else name
