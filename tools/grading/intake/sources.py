"""Where a submission was found, and the name that follows from that. The fields are stored in the record of marks."""

import os
from collections import Counter
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import NamedTuple

from tools.grading.intake.archives import stem
from tools.grading.intake.platforms import Account, Upload, readings


class SubmissionSource(NamedTuple):
    """Where a submission was found. With the sources of the rest of the class, that decides its name."""

    path: Path
    """The absolute path of the submission, of the download that has it, or of the first of its `parts`."""
    is_file: bool = False
    account: Account | None = None
    aliases: tuple[str, ...] = ()
    parts: tuple[Path, ...] = ()
    """The absolute paths of its entries, if they are named like uploads. A path may lead into a zipped download."""

    @property
    def address(self) -> tuple[str, str]:
        """The path, spelled alike whichever link leads to its folder."""
        return os.path.realpath(self.path.parent), self.path.name

    @property
    def uploads(self) -> list[Upload]:
        """Every reading of the names of its parts."""
        return [upload for part in self.parts for upload in readings(part.name)]

    @property
    def named_accounts(self) -> set[Account]:
        """Its account, or else those that its names would show if a platform had given them."""
        return {self.account} if self.account else {upload.account for upload in self.uploads}

    def file_ids(self, name: str) -> set[int]:
        """Return Canvas's ids of its files, if they are the uploads of an account with this name."""
        return {upload.file_id for upload in self.uploads if upload.account.name == name and upload.file_id}

    def last_file_id(self, name: str) -> int:
        """Return the largest of the `file_ids`, or 0. The *name* matters only if it has no account."""
        return max(self.file_ids(self.account.name if self.account else name), default=0)


def names_of(sources: Sequence[SubmissionSource]) -> list[str]:
    """Name the submissions of a class after their accounts, or else after their paths."""
    plain = [source for source in sources if not source.account]
    by_path = _distinct_names([*{source.path for source in plain}], {source.path for source in plain if source.is_file})
    names = [source.account.name if source.account else by_path[source.path] for source in sources]
    namesakes, accounts = Counter(names), Counter(source.account for source in sources)
    duplicates = [source.path for source in sources if source.account and accounts[source.account] > 1]
    places = _distinct_names([*{*duplicates}], ())  # Release 0.13.0 could give an account several rows.
    for at, source in enumerate(sources):
        if source.account and (namesakes[names[at]] > 1 or not names[at]):
            place = f"{places[source.path]}/" if accounts[source.account] > 1 else ""
            names[at] = f"{place}{source.account.name}_{source.account.id}"
    return names


def _distinct_names(paths: Sequence[Path], files: Collection[Path]) -> dict[Path, str]:
    """Name each path after its file or folder or, if that is ambiguous, after the part that sets it apart."""
    distinct = paths
    while len(distinct) > 1 and len({path.name for path in distinct}) == 1:
        distinct = [path.parent for path in distinct]
    names = [stem(path.name) if path in files else path.name for path in distinct]
    for depth in range(1, max((len(path.parts) for path in distinct), default=0) + 1):
        longer = ["/".join(path.parts[-depth:]) for path in distinct]
        counts = Counter(names)
        names = [name if counts[name] == 1 else other for name, other in zip(names, longer, strict=True)]
    return dict(zip(paths, names, strict=True))
