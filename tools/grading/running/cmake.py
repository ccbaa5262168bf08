"""Points the CMake build folders in a copy of a project at that copy, for `test` without namespaces.

CMake writes absolute paths into the files that it generates. A build in the copy would therefore change the real folder
and leave the copy's old binaries to be tested. The paths are replaced in the files that drive a build, and that build
then makes CMake regenerate the others.

After that, CMake downloads the project's dependencies again, and first deletes the old ones. They must therefore be
part of the copy.
"""

import os
import re
import stat
from pathlib import Path

from tools.grading.running import folders

_CACHE = "CMakeCache.txt"
_RECORDED_FOLDER = re.compile(rb"^CMAKE_(?:CACHEFILE_DIR|HOME_DIRECTORY):INTERNAL=(/.*)", re.MULTILINE)
_BANNER = b"# CMAKE generated file"
_HEAD_BYTES = 1 << 12

_DISCONNECTED = re.compile(r"(?mi)^FETCHCONTENT_FULLY_DISCONNECTED:\w+=(ON|TRUE|YES|1)$")
_FETCHED = re.compile(r"(?m)^FETCHCONTENT_SOURCE_DIR_(.+?):\w+=(.*)")
"""FetchContent adds this cache entry for each dependency. It is empty unless the user supplies the sources."""
_DOWNLOAD_RECORD = re.compile(r"(.+?)(-populate)?-(?:git|url|hg|svn|cvs)info\.txt")
"""ExternalProject, which FetchContent uses, records each download in such a file."""

_PATH_START = rb"""(?<![^\s"'=;:,(\[<>])(?P<option>-[A-Za-z]+)?"""
_PATH_END = rb"""(?![^\s"';:,)\]>/\\])"""
"""What may surround a whole path, so that /src matches in `-I/src/lib`, but not in `build/src` or `/src2`."""


def find_caches(folder: Path) -> list[Path]:
    """Return the cache file of each build folder in *folder*."""
    return [Path(path) for path in _regular_files(folder) if os.path.basename(path) == _CACHE]


def external_downloads(cache: Path, project: Path) -> list[str]:
    """Name the dependencies of a build folder that CMake would download to a place outside *project*, or may."""
    entries = os.fsdecode(cache.read_bytes())
    fetched = {name.lower(): sources for name, sources in _FETCHED.findall(entries)}
    is_inside = {name: False for name, sources in fetched.items() if not sources and not _DISCONNECTED.search(entries)}
    for file in map(Path, _regular_files(project)):
        if record := _DOWNLOAD_RECORD.fullmatch(file.name):
            name, is_fetched = record[1], record[2] or record[1] in fetched
            is_ours = (name in is_inside) if is_fetched else file.is_relative_to(cache.parent)
            if is_ours:
                for folder in re.findall(r"(?m)^source_dir=(.*)", os.fsdecode(file.read_bytes())):
                    is_inside[name] = Path(os.path.realpath(folder)).is_relative_to(project)
    return sorted(name for name, inside in is_inside.items() if not inside)


def relocate(copy: Path, origin: Path) -> None:
    """Replace the resolved path *origin* by *copy* in the files that CMake generated there. Raises OSError."""
    for cache in find_caches(copy):
        # CMake records a folder as the shell names it, which may be through a link.
        recorded = [Path(os.fsdecode(name)) for name in _RECORDED_FOLDER.findall(cache.read_bytes())]
        names = {name for path in recorded for name in (path, *path.parents) if os.path.realpath(name) == str(origin)}
        if names:
            any_name = b"|".join(map(_with_optional_escapes, {*names, origin}))
            old = re.compile(b"%s(?:%s)%s" % (_PATH_START, any_name, _PATH_END))
            for file in map(Path, _regular_files(cache.parent)):
                if file == cache or _is_generated_text(file, cache.parent):
                    _rewrite(file, old, bytes(copy))


def _regular_files(folder: Path) -> list[str]:
    """List the files at any depth, without following links."""
    return [path for path, status in folders.walk(folder) if stat.S_ISREG(status.st_mode)]


def _with_optional_escapes(path: Path) -> bytes:
    """Return an expression for a path whose special characters may be escaped for make or Ninja."""
    return re.sub(rb"[^\w/]", lambda special: rb"[\\$]?" + re.escape(special[0]), bytes(path))


def _is_generated_text(file: Path, build_folder: Path) -> bool:
    """Tell CMake's files from sources, which may be in the same folder, and from compiled ones."""
    head = folders.head(file, _HEAD_BYTES)
    return head.startswith(_BANNER) or ("CMakeFiles" in file.relative_to(build_folder).parts and b"\0" not in head)


def _rewrite(file: Path, old: re.Pattern[bytes], new: bytes) -> None:
    def replacement(found: re.Match[bytes]) -> bytes:
        space = re.search(rb"[\\$]? ", found[0])
        return (found["option"] or b"") + new.replace(b" ", space[0] if space else _unquoted_space(file))

    status, before = file.stat(), file.read_bytes()
    if (after := old.sub(replacement, before)) == before:
        return
    file.chmod(status.st_mode | stat.S_IWUSR)
    file.write_bytes(after)
    # A new time makes the build configure, link or compile again. That is needed only if a product may hold the path.
    is_compiled_in = any(map(old.search, re.findall(rb"\s-D.*", before))) and file.name == "flags.make"
    if file.name not in (_CACHE, "link.txt") and not is_compiled_in:
        os.utime(file, ns=(status.st_atime_ns, status.st_mtime_ns))


def _unquoted_space(file: Path) -> bytes:
    """Return how this file writes a space in a path that CMake saw no need to quote."""
    if file.name in ("Makefile", "Makefile2", "rules.ninja") or file.suffix in (".make", ".d"):
        return rb"\ "
    return b"$ " if file.suffix == ".ninja" else b" "
