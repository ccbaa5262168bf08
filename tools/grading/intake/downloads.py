"""Turns the paths given to --submissions into named submissions, splitting Canvas and Moodle bulk downloads.

platforms.py parses the names of their entries. A name alone never makes one submission of two given paths:

| entries that name one account | are one submission if |
|---|---|
| inside one given folder or archive | always |
| in several of those | one of them has other accounts too, so that it is a download, and no file id has two contents |
| given one by one | the platform's export lists the account, or their content shows it (joining.py) |

When a student uploads a file name for the second time, Canvas renames `master.py` to `master-1.py`. But the number may
also be the student's own, so a file keeps both names where that is harmless, and only its own if another file refers
to it.
"""

import filecmp
import os
import re
import shutil
import zipfile
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from base.system.display import listed
from tools.grading.intake.archives import ArchiveError, Unpacker, is_archive, stem
from tools.grading.intake.joining import Entries
from tools.grading.intake.locator import PROGRAMS, abbreviate
from tools.grading.intake.owners import listed_accounts
from tools.grading.intake.platforms import Account, Evidence, Upload, accounts_of_a_class, contradicted, parse_upload
from tools.grading.intake.roster import Roster
from tools.grading.intake.submissions import Fault, Submission
from tools.grading.running import folders
from tools.grading.running.grader_failures import concerning, shortage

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
    parts: tuple[Path, ...] = ()
    """The absolute paths of its entries, if several were given one by one."""


class _Listing(NamedTuple):
    """What the given paths hold. A path that is not a download is its own only entry."""

    holders: dict[Path, Path]
    """For each entry, the given path that has it."""
    uploads: dict[Path, Upload]
    """The entries that are named like a platform's."""
    errors: dict[Path, tuple[str, Fault]]
    whole: set[Path]
    """The given paths that are one submission, or a part of one."""

    def is_given(self, entry: Path) -> bool:
        """Check whether an entry was given by its own path."""
        return self.holders[entry] == entry


class _Group(NamedTuple):
    """The entries of one submission."""

    entries: list[Path]
    account: Account | None = None
    doubts: tuple[str, ...] = ()
    cautions: tuple[str, ...] = ()


def find_sources(
    paths: Sequence[Path], scratch: Path, known: Collection[SubmissionSource] = (), roster: Roster | None = None
) -> list[tuple[SubmissionSource, Submission]]:
    """Return one submission per student, in the order of the paths. Downloads are unpacked below *scratch*.

    *known* is the rest of the class. The final names depend on it too, and come from `names_of`.
    """
    listing = _list_entries([*{os.path.abspath(path): path for path in paths}.values()], scratch, known)
    evidence = _weigh_accounts(listing, known, roster)
    positions = {entry: at for at, entry in enumerate(listing.holders)}
    groups = sorted(_groups(listing, evidence), key=lambda group: positions[group.entries[0]])
    return [_submission_of(group, listing, scratch) for group in groups]


def _list_entries(paths: Sequence[Path], scratch: Path, known: Collection[SubmissionSource]) -> _Listing:
    others = {source.path.name: source.path for source in known if source.is_whole}
    parsed = _parse_all([*paths, *(others[name] for name in others.keys() - {path.name for path in paths})])
    listing = _Listing({}, {path: parsed[path] for path in paths if path in parsed}, {}, set(paths))
    for path in paths:
        try:
            with concerning(str(path)):
                entries, incomplete = ([], set[Path]()) if path in parsed else _open_download(path, scratch)
            listing.errors.update(dict.fromkeys(incomplete, (_TOO_LONG, Fault.SUBMISSION)))
        except ArchiveError as error:
            entries, listing.errors[path] = [], (str(error), Fault.SUBMISSION)
        except OSError as error:
            entries, listing.errors[path] = [], (shortage(error.errno), Fault.SETUP)
        uploads = _parse_all(entries)
        is_sorted_by_student = len(paths) > 1 and len({upload.account for upload in uploads.values()}) == 1
        if entries and not is_sorted_by_student:
            listing.whole.remove(path)
        listing.uploads.update(uploads)
        listing.holders.update(dict.fromkeys(entries or [path], path))
    return listing


def _weigh_accounts(
    listing: _Listing, known: Collection[SubmissionSource], roster: Roster | None
) -> dict[Account, Evidence]:
    """Return the strongest evidence for each account that has more than its name."""
    given: list[Upload] = []
    inside: defaultdict[Path, list[Upload]] = defaultdict(list)
    for entry, upload in listing.uploads.items():
        (given if listing.is_given(entry) else inside[listing.holders[entry]]).append(upload)
    earlier = {source.account.key for source in known if source.account and source.account.evidence > Evidence.NAME}
    disputed = _with_different_copies(listing.uploads)
    classes = [accounts_of_a_class(uploads) for uploads in inside.values()]
    certain = {account for accounts in classes if accounts.isdisjoint(disputed) for account in accounts}
    if roster:  # A student's own folder may hold a classmate's upload, so the export vouches for nothing inside one.
        enclosed = {upload.account for uploads in inside.values() for upload in uploads}
        certain |= listed_accounts(roster, {upload.account for upload in given} - enclosed)
    likely = earlier | accounts_of_a_class(given)
    return dict.fromkeys(likely, Evidence.NEIGHBOURS) | dict.fromkeys(certain, Evidence.DOWNLOAD)


def _with_different_copies(uploads: Mapping[Path, Upload]) -> set[Account]:
    """Return the accounts that have different files under one file id. Those can't be from Canvas's downloads."""
    first: dict[Upload, Path] = {}
    accounts = set()
    for entry, upload in uploads.items():
        other = first.setdefault(upload, entry)
        with suppress(OSError):  # Grading reports a file that can't be read.
            if upload.file_id and other != entry and not filecmp.cmp(other, entry, shallow=False):
                accounts.add(upload.account)
    return accounts


def _groups(listing: _Listing, evidence: Mapping[Account, Evidence]) -> Iterator[_Group]:
    """Divide the entries into submissions, by the table at the top."""
    alike: defaultdict[tuple[Account, Path | None], list[Path]] = defaultdict(list)
    for entry, holder in listing.holders.items():
        if entry not in listing.uploads:
            yield _Group([entry])
            continue
        account = listing.uploads[entry].account
        account = account._replace(evidence=evidence.get(account, Evidence.NAME))
        stays_in_holder = not listing.is_given(entry) and account.evidence is not Evidence.DOWNLOAD
        alike[account, holder if stays_in_holder else None].append(entry)
    for (account, enclosing), entries in alike.items():
        files = _with_files(entries, listing)
        if len(files) <= 1 or account.evidence is Evidence.DOWNLOAD:
            yield _Group(entries, account)
        else:
            yield from _groups_by_content(_Group(entries, account), files, enclosing)


def _groups_by_content(group: _Group, files: dict[Path, Upload], enclosing: Path | None) -> Iterator[_Group]:
    """Keep a group together, or make a submission of each of its *files*. Say so if the other reading matters."""
    assert group.account
    content, account = Entries(files), group.account
    readings = f"may be the uploads of one {account.platform.value} user, or the work of several students"
    if enclosing or content.are_one_submission(account.evidence):
        if len(candidates := content.candidates()) > 1:
            names = abbreviate([path.name for path in candidates])
            remedy = "if they are several students', put each into a folder of its own, and give those folders"
            group = group._replace(cautions=(f"{names} {readings}, and were graded together; {remedy}",))
        yield group
        return
    names = abbreviate([path.name for path in files])
    remedy = "put each student's files into a folder of their own, and give those folders"
    doubt = f"{names} {readings}, and were graded apart; {remedy}"
    for path in files:
        doubts = (doubt,) if content.may_need_others(path) else ()
        yield _Group([path], account._replace(evidence=Evidence.NAME), doubts)


def _with_files(entries: Collection[Path], listing: _Listing) -> dict[Path, Upload]:
    """Select the uploads that aren't online text or a link."""
    return {entry: listing.uploads[entry] for entry in entries if listing.uploads[entry].file is not None}


def _submission_of(group: _Group, listing: _Listing, scratch: Path) -> tuple[SubmissionSource, Submission]:
    entries, account = group.entries, group.account
    path = listing.holders[entries[0]]
    aliases = [alias for entry in entries for alias in _file_names(entry, listing.is_given(entry))]
    if not account:
        (entry,) = entries
        place = Path(os.path.abspath(path if entry == path else path / entry.name))
        source = SubmissionSource(place, os.path.isfile(entry), aliases=tuple(aliases))
        problem, fault = listing.errors.get(entry, ("", Fault.SUBMISSION))
        return source, Submission(entry.name, entry, aliases=source.aliases, problem=problem, fault=fault)
    files = _with_files(entries, listing)
    holders = {listing.holders[entry] for entry in files}
    path = min(holders, default=path)
    account = account._replace(id_is_certain=not all(listing.uploads[entry].has_second_reading for entry in entries))
    aliases += [account.name, f"{account.name}_{account.id}", account.id]
    holds_nothing_else = all(entry in entries for entry, holder in listing.holders.items() if holder == path)
    if holds_nothing_else and path not in entries:
        aliases += _file_names(path, is_given=True)  # It may be the student's own folder or archive.
    is_whole = len(holders) == 1 and path in listing.whole
    is_loose = len(files) > 1 and all(map(listing.is_given, files))
    parts = tuple(Path(os.path.abspath(entry)) for entry in files) if is_loose else ()
    source = SubmissionSource(
        Path(os.path.abspath(path)), os.path.isfile(path), account, is_whole, tuple(aliases), parts
    )
    submission = Submission(
        account.name, aliases=source.aliases, account=account, doubts=group.doubts, cautions=group.cautions
    )
    if not listing.errors.keys().isdisjoint(entries):
        return source, replace(submission, problem=_TOO_LONG)
    with concerning(account.name):
        return source, _assemble(submission, files, scratch)


def names_of(sources: Sequence[SubmissionSource]) -> list[str]:
    """Name the submissions of a class after their paths, or else after their accounts, or after both."""
    whole = {source.path for source in sources if source.is_whole}
    accounts = Counter(source.account and source.account.key for source in sources)
    enclosed = [source for source in sources if not source.parts and source.path not in whole]
    repeated = {source for source in enclosed if source.account and accounts[source.account.key] > 1}
    files = {source.path for source in sources if source.is_file}
    by_path = _distinct_names([*whole.union(source.path for source in repeated)], files)
    sharers = Counter(source.path for source in sources)
    namesakes = Counter(source.account.name if source.account else by_path[source.path] for source in sources)
    names = []
    for source in sources:
        account, path = source.account, source.path
        if source.is_whole or not account:
            names.append(by_path[path])
        elif source in repeated:
            names.append(by_path[path] if sharers[path] == 1 else f"{by_path[path]}/{account.name}_{account.id}")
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


def _parse_all(paths: Collection[Path], is_folder: Callable[[Path], bool] = os.path.isdir) -> dict[Path, Upload]:
    """Parse the names of uploads. A repeated file id, as in `hw_1_2025_ann` and `hw_1_2025_bob`, isn't from Canvas."""
    uploads = {path: upload for path in paths if (upload := parse_upload(path.name, is_folder(path)))}
    uses = Counter((upload.account, upload.file_id) for upload in uploads.values() if upload.file_id)
    return {path: upload for path, upload in uploads.items() if uses[upload.account, upload.file_id] <= 1}


def _is_download(entries: Collection[Path], is_folder: Callable[[Path], bool] = os.path.isdir) -> bool:
    """Distinguish a bulk download from one student's files, some of which may have similar names.

    A download has the accounts of several students, or else nothing but uploads under a single name.
    """
    uploads = _parse_all(entries, is_folder).values()
    strays = [path for path in entries if not parse_upload(path.name)]  # not the folders of unpacked uploads
    if any(path.name.lower() in PROGRAMS for path in entries) or len(uploads) <= len(strays):
        return False
    has_one_name = len(uploads) == len(entries) and len({upload.account.name for upload in uploads}) == 1
    return bool(accounts_of_a_class(uploads)) or (has_one_name and not contradicted(uploads))


def _open_download(path: Path, scratch: Path) -> tuple[list[Path], set[Path]]:
    """List the entries of a bulk download, or nothing if the path isn't one.

    Also return those that could not be unpacked completely, because one student's long path must not affect the others.
    Raises ArchiveError, or OSError for a `shortage`.
    """
    too_long: list[Path] = []
    try:
        if is_archive(path) and _is_zipped_download(path):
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


def _is_zipped_download(path: Path) -> bool:
    """Check the top level of a zip file, or of the one folder that wraps its contents."""
    with zipfile.ZipFile(path) as archive:
        names = [name.replace("\\", "/") for name in archive.namelist()]
    members = [Path(name) for name in names if not any(map(folders.is_clutter, Path(name).parts))]
    known_folders = {Path(name) for name in names if name.endswith("/")}
    known_folders |= {Path(*member.parts[:depth]) for member in members for depth in (1, 2) if member.parts[depth:]}
    top, below = ({Path(*one.parts[:depth]) for one in members if len(one.parts) >= depth} for depth in (1, 2))
    is_folder = known_folders.__contains__
    return _is_download(top, is_folder) or (len(top) == 1 and _is_download(below, is_folder))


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
    doubts = [*submission.doubts]
    doubts += [
        f"it has {listed(files)}; the last upload, {files[-1]}, was used as {name}"
        for name, files in versions.items()
        if len(files) > 1
    ]
    return replace(submission, origin=folder, notes=tuple(notes), doubts=tuple(doubts))


def _original_name(path: Path, uploads: dict[Path, Upload]) -> str:
    """Return the name of one of a student's files without the number that Canvas may have added. Raises OSError."""
    given = uploads[path].file or ""
    name = uploads[path].unnumbered
    others = [other for other in uploads if other != path and other.is_file()]
    has_rival = any(uploads[other].unnumbered == name for other in others)
    if name == given or (_HARMLESS_COPY.fullmatch(name) and not has_rival):
        return name
    return given if any(os.fsencode(given) in other.read_bytes() for other in others) else name


def _copy_upload(source: Path, target: Path) -> None:
    shutil.copyfile(source, target)
    target.chmod(0o755)  # An upload loses its permissions.
