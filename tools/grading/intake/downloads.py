"""Turns the paths given to --submissions into named submissions, splitting Canvas and Moodle bulk downloads.

platforms.py parses the names of their entries. When a student uploads a file name for the second time, Canvas renames
`master.py` to `master-1.py`. But the number may also be the student's own, so a file keeps both names where that is
harmless, and only its own if another file refers to it.
"""

import os
import re
import shutil
import zipfile
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from base.system.display import listed
from tools.grading.intake.archives import ArchiveError, Unpacker, is_archive, stem
from tools.grading.intake.locator import PROGRAMS
from tools.grading.intake.platforms import Account, Upload, parse_upload
from tools.grading.intake.submissions import Fault, Submission
from tools.grading.running import folders
from tools.grading.running.grader_failures import concerning, shortage

_UPLOAD_NUMBER = re.compile(r"(?<=.)-(\d{1,2}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})(?=(\.[A-Za-z]\w*)*$)")
_HARMLESS_COPY = re.compile(r"[^.]*|.*\.(py|sh|[cm]?js|rb|pl|txt|json|csv|conf|cfg|ini|properties|toml|ya?ml|jar)")
"""The files that may have two names. A compiler would build a source twice, and an archive would be ambiguous."""

_TOO_LONG = "it can't be unpacked: one of its paths is too long"

_MAX_DOWNLOAD_BYTES = 16 << 30
_MAX_DOWNLOAD_FILES = 1_000_000


class SubmissionSource(NamedTuple):
    """Where a submission was found. With the sources of the rest of the class, that decides its name."""

    path: Path
    """The absolute path of the submission, or of the download that has it."""
    is_file: bool = False
    account: Account | None = None
    is_whole: bool = True
    """Whether the path is this submission and nothing else."""
    aliases: tuple[str, ...] = ()


def find_sources(
    paths: Sequence[Path], scratch: Path, known: Iterable[SubmissionSource] = ()
) -> list[tuple[SubmissionSource, Submission]]:
    """Return one submission per student, in the order of the paths. Downloads are unpacked below *scratch*.

    *known* is the rest of the class. The final names depend on it too, and come from `names_of`.
    """
    paths = [*{os.path.abspath(path): path for path in paths}.values()]
    errors: dict[Path, tuple[str, Fault]] = {}
    listed_in: dict[Path, Path] = {}  # the path that has each upload or other entry
    whole = set(paths)
    others = {source.path.name: source.path for source in known if source.is_whole}
    uploads = _parse_all([*paths, *(others[name] for name in others.keys() - {path.name for path in paths})])
    for path in paths:
        try:
            with concerning(str(path)):
                entries, incomplete = ([], set[Path]()) if path in uploads else _open_download(path, scratch)
            errors |= dict.fromkeys(incomplete, (_TOO_LONG, Fault.SUBMISSION))
        except ArchiveError as error:
            entries, errors[path] = [], (str(error), Fault.SUBMISSION)
        except OSError as error:
            entries, errors[path] = [], (shortage(error.errno), Fault.SETUP)
        parsed = _parse_all(entries)
        is_sorted_by_student = len(paths) > 1 and len({upload.account for upload in parsed.values()}) == 1
        if entries and not is_sorted_by_student:
            whole.remove(path)
        uploads |= parsed
        listed_in |= dict.fromkeys(entries or [path], path)
    by_owner: defaultdict[Account | Path, list[Path]] = defaultdict(list)
    for path in listed_in:
        by_owner[uploads[path].account if path in uploads else path].append(path)
    found = []
    for owner, entries in by_owner.items():
        path = listed_in[entries[0]]
        aliases = [alias for entry in entries for alias in _file_names(entry, is_given=entry == path)]
        if isinstance(owner, Path):
            place = Path(os.path.abspath(path if owner == path else path / owner.name))
            source = SubmissionSource(place, os.path.isfile(owner), aliases=tuple(aliases))
            problem, fault = errors.get(owner, ("", Fault.SUBMISSION))
            found.append((source, Submission(owner.name, owner, aliases=source.aliases, problem=problem, fault=fault)))
            continue
        files = {entry: uploads[entry] for entry in entries if uploads[entry].file is not None}
        holders = {listed_in[entry] for entry in files}
        path = min(holders, default=path)
        account = owner._replace(id_is_certain=not all(uploads[entry].has_second_reading for entry in entries))
        aliases += [owner.name, f"{owner.name}_{owner.id}", owner.id]
        is_whole = len(holders) == 1 and path in whole
        source = SubmissionSource(Path(os.path.abspath(path)), os.path.isfile(path), account, is_whole, tuple(aliases))
        submission = Submission(owner.name, aliases=source.aliases, account=account)
        if not errors.keys().isdisjoint(entries):
            found.append((source, replace(submission, problem=_TOO_LONG)))
            continue
        with concerning(owner.name):
            found.append((source, _assemble(submission, files, scratch)))
    return found


def names_of(sources: Sequence[SubmissionSource]) -> list[str]:
    """Name the submissions of a class after their paths, or else after their accounts."""
    files = {source.path for source in sources if source.is_file}
    by_path = _distinct_names([*{source.path for source in sources if source.is_whole}], files)
    namesakes = Counter(source.account.name if source.account else by_path[source.path] for source in sources)
    names = []
    for path, _, account, is_whole, _ in sources:
        if is_whole or not account:
            names.append(by_path[path])
        else:
            is_unique = account.name and namesakes[account.name] == 1
            names.append(account.name if is_unique else f"{account.name}_{account.id}")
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


def _file_names(path: Path, is_given: bool) -> tuple[str, ...]:
    names = path.name, stem(path.name) if os.path.isfile(path) else path.name
    return (str(path), *names) if is_given else names


def _parse_all(paths: Collection[Path]) -> dict[Path, Upload]:
    """Parse the names of uploads. A repeated file id, as in `hw_1_2025_ann` and `hw_1_2025_bob`, isn't from Canvas."""
    uploads = {path: upload for path in paths if (upload := parse_upload(path.name))}
    uses = Counter((upload.account, upload.file_id) for upload in uploads.values() if upload.file_id)
    return {path: upload for path, upload in uploads.items() if uses[upload.account, upload.file_id] <= 1}


def _is_download(entries: Collection[Path]) -> bool:
    """Distinguish a bulk download from one student's files, some of which may have similar names."""
    has_program = any(path.name.lower() in PROGRAMS for path in entries)
    return not has_program and 2 * len(_parse_all(entries)) > len(entries)


def _open_download(path: Path, scratch: Path) -> tuple[list[Path], set[Path]]:
    """List the entries of a bulk download, or nothing if the path isn't one.

    Also return those that could not be unpacked completely, because one student's long path must not affect the others.
    Raises ArchiveError, or OSError for a `shortage`.
    """
    too_long: list[Path] = []
    try:
        if is_archive(path) and _is_download(_zip_entries(path)):
            with folders.new_folder(scratch) as folder:
                Unpacker(_MAX_DOWNLOAD_BYTES, _MAX_DOWNLOAD_FILES).unpack(path, folder / "download", too_long)
            path = folder / "download"
        entries = folders.student_entries(path)
        if len(entries) == 1 and not _is_download(entries):  # in a folder of its own
            path = entries[0]
            entries = folders.student_entries(path)
    except (OSError, ValueError, NotImplementedError, zipfile.BadZipFile) as error:
        if isinstance(error, OSError) and shortage(error.errno):
            raise
        return [], set()  # It is graded as one submission, and any problem is reported then.
    names = {member.relative_to(path).parts[0] for member in too_long if member.is_relative_to(path)}
    incomplete = {path / name for name in names if not folders.is_clutter(name)}
    entries = sorted({*entries, *incomplete})
    return (entries, incomplete) if _is_download(entries) else ([], set())


def _zip_entries(path: Path) -> set[Path]:
    """List the top level of a zip file, or of the one folder that wraps its contents."""
    with zipfile.ZipFile(path) as archive:
        members = [Path(name.replace("\\", "/")).parts for name in archive.namelist()]
    members = [parts for parts in members if parts and not any(map(folders.is_clutter, parts))]
    entries = {Path(top) for top, *_ in members}
    if len(entries) == 1 and not _is_download(entries):
        return {Path(parts[1]) for parts in members if len(parts) > 1}
    return entries


def _assemble(submission: Submission, uploads: dict[Path, Upload], scratch: Path) -> Submission:
    """Gather one student's uploads in a folder, under their original names."""
    if not uploads:
        return replace(submission, problem="only online text or a link was handed in", fault=Fault.REVIEW)
    versions: defaultdict[str, list[str]] = defaultdict(list)
    try:
        with folders.new_folder(scratch) as folder:
            for path, upload in sorted(uploads.items(), key=lambda item: item[1].file_id):
                if path.is_dir() or not upload.file:
                    folders.copy(path, folder)
                    continue
                if path.exists() and not path.is_file():  # As in a folder, sockets, FIFOs and devices are skipped.
                    continue
                name = _original_name(path, uploads)
                (folder / name).unlink(missing_ok=True)  # an earlier version
                if name != upload.file and _HARMLESS_COPY.fullmatch(name):
                    _copy_upload(path, folder / upload.file)
                    (folder / name).symlink_to(upload.file)
                else:
                    _copy_upload(path, folder / name)
                versions[name].append(upload.file)
    except OSError as error:
        if problem := shortage(error.errno):
            return submission.ungraded(problem)
        return replace(submission, origin=path, problem=f"it can't be read: {error.strerror or error}")
    notes = [f"{files[-1]} was used as {name}." for name, files in versions.items() if files[-1] != name]
    if any(upload.late for upload in uploads.values()):
        notes.append("Canvas marked it as late.")
    doubts = [
        f"it has {listed(files)}; the last upload, {files[-1]}, was used as {name}"
        for name, files in versions.items()
        if len(files) > 1
    ]
    return replace(submission, origin=folder, notes=tuple(notes), doubts=tuple(doubts))


def _original_name(path: Path, uploads: dict[Path, Upload]) -> str:
    """Return the name of one of a student's files without the number that Canvas may have added. Raises OSError."""
    given = uploads[path].file or ""
    name = _UPLOAD_NUMBER.sub("", given) if uploads[path].file_id else given
    others = [other for other in uploads if other != path and other.is_file()]
    has_rival = any(_UPLOAD_NUMBER.sub("", uploads[other].file or "") == name for other in others)
    if name == given or (_HARMLESS_COPY.fullmatch(name) and not has_rival):
        return name
    return given if any(os.fsencode(given) in other.read_bytes() for other in others) else name


def _copy_upload(source: Path, target: Path) -> None:
    shutil.copyfile(source, target)
    target.chmod(0o755)  # An upload loses its permissions.
