"""Unpacks zip and tar archives, within a size limit and without writing outside the target folder.

`..` and leading slashes are dropped from member names. Symbolic links are created last, so no file is written through
one, and are kept only if they point into the target. Sockets, FIFOs and devices are skipped.
"""

import errno
import io
import os
import re
import shutil
import stat
import tarfile
import zipfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import IO, NamedTuple

from base.system.text import read_file
from tools.grading.running import folders
from tools.grading.running.grader_failures import shortage

SUFFIXES = (
    *(".zip", ".tar", ".tar.gz", ".tgz", ".taz", ".tar.bz2", ".tbz", ".tbz2", ".tz2"),
    *(".tar.xz", ".txz", ".tar.lzma", ".tlz", ".tar.zst", ".tzst"),
    *(".rar", ".7z", ".tar.lz", ".tar.lz4", ".tar.lzo", ".tar.z"),
)
"""The last row can't be unpacked, but recognising such files gives a clearer error than executing them."""

_SUFFIX = re.compile(f"({'|'.join(map(re.escape, SUFFIXES))})$", re.IGNORECASE)

_XZ_MAGIC = b"\xfd7zXZ\0"
_ZIP_UTF8_FLAG = 0x800
_MAX_BYTES = 1 << 30
_MAX_LINK_BYTES = 4096
_MAX_PADDING_BYTES = 16 << 20


class ArchiveError(Exception):
    """An archive is corrupt, unsupported or too large."""


class _Member(NamedTuple):
    """A file (with `content`), a symbolic link (with `link`) or a folder."""

    name: str
    size: int = 0
    mode: int = 0
    content: IO[bytes] | None = None
    link: str = ""


def is_archive(path: Path) -> bool:
    """Check whether a path is a file with the suffix of an archive."""
    return _SUFFIX.search(path.name) is not None and os.path.isfile(path)


def is_zip(path: Path) -> bool:
    """Check whether a path has the suffix of a zip archive."""
    return path.suffix.lower() == ".zip"


def stem(name: str) -> str:
    """Remove the suffix from a file name, counting `.tar.gz` as one."""
    return _SUFFIX.sub("", name) if _SUFFIX.search(name) else Path(name).stem


class Unpacker:
    """Unpacks archives against one budget, so that nesting them doesn't multiply the limit."""

    def __init__(self, max_bytes: int = _MAX_BYTES, max_files: int = 100_000) -> None:
        self._max_bytes, self._max_files = max_bytes, max_files
        self._bytes = self._files = 0

    def unpack(self, archive: Path, target: Path, too_long: list[Path] | None = None) -> None:
        """Unpack an archive into a new folder. Raises ArchiveError, or OSError if the disk is full.

        If the list *too_long* is given, a path that is too long to be created is added to it, and is not an error.
        """
        try:
            target.mkdir()
            links = {}
            for member in _members(archive):
                self._charge(member)
                path = target.joinpath(*(part for part in re.split(r"[/\\]", member.name) if part != ".."))
                if member.link:
                    links[path] = member.link
                    continue
                try:
                    _write(member, path)
                except OSError as error:
                    if too_long is None or error.errno != errno.ENAMETOOLONG:
                        raise
                    too_long.append(path)
            _create_links(links, target.resolve())
        except Exception as error:  # Each decompressor has its own exceptions for corrupt data.
            if isinstance(error, OSError) and shortage(error.errno):
                raise
            reason = getattr(error, "strerror", None) or str(error) or "it is truncated"
            raise ArchiveError(f"{archive.name} can't be unpacked: {reason}") from error

    def _charge(self, member: _Member) -> None:
        self._bytes += member.size
        self._files += 1
        if self._bytes > self._max_bytes:
            raise ArchiveError(f"it holds more than {self._max_bytes >> 20} MiB")
        if self._files > self._max_files:
            raise ArchiveError(f"it holds more than {self._max_files:,} files")


def _members(archive: Path) -> Iterator[_Member]:
    """Read an archive according to its content, since students rename them."""
    if tarfile.is_tarfile(archive):
        return _tar_members(archive)
    starts_like_zip = folders.head(archive, 2) == b"PK"
    if (starts_like_zip or is_zip(archive)) and zipfile.is_zipfile(archive):  # A damaged tar may end in a zip file.
        return _zip_members(archive)
    raise ArchiveError("it is not a valid zip or tar archive, or its compression is not supported")


def _tar_members(path: Path) -> Iterator[_Member]:
    with tarfile.open(path, fileobj=_without_xz_padding(path)) as archive:
        sizes: dict[str, int] = {}
        for info in archive:
            if info.isdir():
                yield _Member(info.name)
            elif info.issym():
                yield _Member(info.name, link=info.linkname)
            elif info.isfile() or (info.islnk() and info.linkname in sizes):
                sizes[info.name] = sizes[info.linkname] if info.islnk() else info.size
                yield _Member(info.name, sizes[info.name], info.mode, archive.extractfile(info))
        _check_end(archive)


def _without_xz_padding(path: Path) -> IO[bytes] | None:
    """Return the content of an xz file that ends in zeros, without them. `lzma` would take them for another stream."""
    with path.open("rb") as file:
        is_xz = file.read(len(_XZ_MAGIC)) == _XZ_MAGIC
        file.seek(-1, os.SEEK_END)
        is_padded = is_xz and file.read() == b"\0"
    return io.BytesIO(read_file(path, _MAX_BYTES).rstrip(b"\0")) if is_padded else None


def _check_end(archive: tarfile.TarFile) -> None:
    """Raise an exception unless only zeros follow the last member.

    `tarfile` takes a damaged or missing header for the end, and a decompressor verifies its checksum only at the end.
    """
    assert archive.fileobj
    archive.fileobj.seek(archive.offset)
    padding = archive.fileobj.read(_MAX_PADDING_BYTES)
    if len(padding) < tarfile.BLOCKSIZE:
        raise ArchiveError("it is truncated")
    if padding.strip(b"\0") or len(padding) == _MAX_PADDING_BYTES:
        raise ArchiveError(f"the header at byte {archive.offset} is damaged")


def _zip_members(path: Path) -> Iterator[_Member]:
    with zipfile.ZipFile(path) as archive:
        for info in archive.infolist():
            name, mode = info.filename, info.external_attr >> 16
            if not info.flag_bits & _ZIP_UTF8_FLAG:  # Many tools write UTF-8 without saying so.
                with suppress(UnicodeError):
                    name = name.encode("cp437").decode()
            with archive.open(info) as content:
                if name.endswith(("/", "\\")) or stat.S_ISDIR(mode):
                    yield _Member(name)
                elif stat.S_ISLNK(mode):
                    yield _Member(name, link=os.fsdecode(content.read(_MAX_LINK_BYTES)))
                elif stat.S_IFMT(mode) in (0, stat.S_IFREG):
                    yield _Member(name, info.file_size, mode, content)


def _write(member: _Member, path: Path) -> None:
    if member.content is None:
        folders.create(path)
        return
    folders.create(path.parent)
    with path.open("wb") as file:
        shutil.copyfileobj(member.content, file)
    path.chmod((member.mode & 0o777 or 0o755) | 0o600)  # Windows records no permissions.


def _create_links(links: dict[Path, str], target: Path) -> None:
    for path in links:  # With all parents in place as real folders, no link can redirect another.
        folders.create(path.parent)
    created = [path for path in links if not path.exists()]
    for path in created:
        path.symlink_to(links[path])
    for path in [path for path in created if not Path(os.path.realpath(path)).is_relative_to(target)]:
        path.unlink()
