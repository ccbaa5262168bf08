"""Lists what the paths given to --submissions hold, opening the folders and zip files that have uploads.

Only names are read here. accounts.py decides which entries are an account's.
"""

import os
import zipfile
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from tools.grading.intake.archives import ArchiveError, Unpacker, is_archive
from tools.grading.intake.locator import PROGRAMS
from tools.grading.intake.platforms import NameReader, Platform, Upload, authors, possible_accounts, readings
from tools.grading.intake.submissions import Fault
from tools.grading.running import folders
from tools.grading.running.grader_failures import concerning, shortage

_TOO_LONG = "it can't be unpacked: one of its paths is too long"

_MAX_DOWNLOAD_BYTES = 16 << 30
_MAX_DOWNLOAD_FILES = 1_000_000

_MIN_LOOSE_ACCOUNTS = 3
"""`download/*` needs so many accounts to count as a download. Two may be students who name their files differently."""


class Entry(NamedTuple):
    """A given path, or a file or folder directly inside one that was opened."""

    path: Path
    """Where it can be read."""
    given: Path
    upload: Upload | None = None
    """What its name says, if that has a platform's form."""
    in_download: bool = False
    """Whether it is part of a whole download."""
    may_be_own_file: bool = False
    """Whether *given* may be one student's own folder or archive."""
    problem: str = ""
    fault: Fault = Fault.SUBMISSION

    @property
    def is_given(self) -> bool:
        """Whether it was given by its own path."""
        return self.path == self.given

    @property
    def place(self) -> Path:
        """Its absolute path as the teacher sees it, also inside a zip file."""
        return Path(os.path.abspath(self.given if self.is_given else self.given / self.path.name))


def list_entries(paths: Sequence[Path], scratch: Path, reader: NameReader) -> list[Entry]:
    """Return the entries in the order of the paths. Zipped downloads are unpacked below *scratch*."""
    paths = [*{os.path.abspath(path): path for path in paths}.values()]
    loose = {entry.path: entry for entry in _given_uploads(paths, reader)}
    return [entry for path in paths for entry in ([loose[path]] if path in loose else _open(path, scratch, reader))]


def _given_uploads(paths: Sequence[Path], reader: NameReader) -> Iterator[Entry]:
    """Yield the given paths that are named like uploads themselves."""
    by_folder = defaultdict(list)
    for path in paths:
        by_folder[Path(os.path.abspath(path)).parent].append(path)
    for folder, siblings in by_folder.items():
        uploads = reader.read(siblings, os.path.isdir)
        is_download = (
            len(possible_accounts(uploads.values())) >= _MIN_LOOSE_ACCOUNTS
            and _is_whole_download(uploads.values())
            and _has_nothing_but(folder, uploads)
        )
        yield from _entries(uploads, uploads, None, is_download)


def _has_nothing_but(folder: Path, paths: Collection[Path]) -> bool:
    with suppress(OSError):
        return {path.name for path in folders.student_entries(folder)} <= {path.name for path in paths}
    return False


def _entries(paths: Collection[Path], uploads: dict[Path, Upload], given: Path | None, whole: bool) -> Iterator[Entry]:
    accounts = possible_accounts(uploads.values()) if whole else ()
    for path in paths:
        upload = uploads.get(path)
        yield Entry(path, given or path, upload, in_download=upload is not None and upload.account in accounts)


def _open(path: Path, scratch: Path, reader: NameReader) -> list[Entry]:
    """Return the entries of a folder or zip file that has uploads, or else the path as its own only entry."""
    try:
        with concerning(str(path)):
            paths, incomplete = _unpack(path, scratch, reader)
    except ArchiveError as error:
        return [Entry(path, path, problem=str(error))]
    except OSError as error:
        return [Entry(path, path, problem=shortage(error.errno), fault=Fault.SETUP)]
    if not _has_uploads(paths, reader):
        return [Entry(path, path)]
    uploads = reader.read(paths, os.path.isdir)
    has_one_author = len(authors(uploads.values())) <= 1
    return [
        entry._replace(may_be_own_file=has_one_author, problem=_TOO_LONG if entry.path in incomplete else "")
        for entry in _entries(paths, uploads, path, _is_whole_download(uploads.values()))
    ]


def _is_whole_download(uploads: Collection[Upload]) -> bool:
    """Check for several students. On Canvas their names must differ, since `group_1_…` and `group_2_…` are common."""
    return len({account.name if account.platform is Platform.CANVAS else account for account in authors(uploads)}) > 1


def _has_uploads(
    paths: Collection[Path], reader: NameReader, is_folder: Callable[[Path], bool] = os.path.isdir
) -> bool:
    """Distinguish a folder of uploads from one student's project, in which a few files may have similar names."""
    if any(path.name.lower() in PROGRAMS for path in paths):
        return False
    uploads = reader.read(paths, is_folder).values()
    accounts = authors(uploads)
    if any(account.platform is Platform.MOODLE or account in reader.known for account in accounts):
        return True
    if len(accounts) > 1:
        strays = [path for path in paths if not readings(path.name)]  # not the folders of unpacked uploads
        return len(uploads) > len(strays)
    return len(uploads) == len(paths) and bool(possible_accounts(uploads))


def _unpack(path: Path, scratch: Path, reader: NameReader) -> tuple[list[Path], set[Path]]:
    """List a folder, or a zip file that has uploads. A folder that only wraps the contents is skipped.

    Also return the entries that could not be unpacked completely, because one student's long path must not affect the
    others. Raises ArchiveError, or OSError for a `shortage`.
    """
    too_long: list[Path] = []
    try:
        if is_archive(path) and _zip_has_uploads(path, reader):
            with folders.new_folder(scratch) as folder:
                Unpacker(_MAX_DOWNLOAD_BYTES, _MAX_DOWNLOAD_FILES).unpack(path, folder / "download", too_long)
            path = folder / "download"
        entries = folders.student_entries(path)
        if len(entries) == 1 and entries[0].is_dir() and not _has_uploads(entries, reader):
            path = entries[0]
            entries = folders.student_entries(path)
    except (OSError, ValueError, NotImplementedError, zipfile.BadZipFile) as error:
        if isinstance(error, OSError) and shortage(error.errno):
            raise
        return [], set()  # It is graded as one submission, and any problem is reported then.
    names = {member.relative_to(path).parts[0] for member in too_long if member.is_relative_to(path)}
    incomplete = {path / name for name in names if not folders.is_clutter(name)}
    return sorted({*entries, *incomplete}), incomplete


def _zip_has_uploads(path: Path, reader: NameReader) -> bool:
    """Check the top level of a zip file, or of the one folder that wraps its contents."""
    with zipfile.ZipFile(path) as archive:
        names = [name.replace("\\", "/") for name in archive.namelist()]
    members = [Path(name) for name in names if not any(map(folders.is_clutter, Path(name).parts))]
    known_folders = {Path(name) for name in names if name.endswith("/")}
    known_folders |= {Path(*member.parts[:depth]) for member in members for depth in (1, 2) if member.parts[depth:]}
    top, below = ({Path(*one.parts[:depth]) for one in members if len(one.parts) >= depth} for depth in (1, 2))
    is_folder = known_folders.__contains__
    return _has_uploads(top, reader, is_folder) or (len(top) == 1 and _has_uploads(below, reader, is_folder))
