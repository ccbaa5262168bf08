"""Finds the machine's software outside the system folders, and the paths that a command names.

A folder such as `~/.pyenv` or a virtual environment is an *installation*: its programs need all of it. The parent of
any other `bin`, such as the home folder, holds its owner's files, so only its conventional subfolders are software.
"""

import os
import re
import shutil
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from glob import glob
from pathlib import Path

SYSTEM = (
    *("/bin", "/sbin", "/lib", "/lib32", "/lib64", "/libx32", "/usr", "/opt", "/etc", "/nix", "/gnu", "/snap"),
    *("/dev", "/proc", "/sys"),
    "/etc/resolv.conf",  # It is often a link into /run.
)

MIXED_FOLDERS = ("/opt", "/usr/src", "/usr/local", "/usr/local/src")
"""System folders that may hold courses beside the software, as in a container."""

_PREFIX_ENTRIES = ("bin", "sbin", "lib", "lib64", "libexec", "include", "pyvenv.cfg")
"""What is software in a folder that also holds other files."""

_SYSTEM_ENTRIES = (*_PREFIX_ENTRIES, "etc", "share", "ssl")

_INSTALLATION_MARKS = ("lib", "libexec", "shims", "pkg/tool")
"""An installation has one of these folders. The last is Go's."""

_PATH = re.compile(r"""(?<=["'])/[^"'\n]+|(?:(?<![\w.})/~-])|(?<=-[A-Za-z]))/[^\s:;&|<>()=,"']+""")
"""An absolute path inside a text: in quotes, on its own, or after an option such as -I."""

_WILDCARD = re.compile(r"(?!(/tmp|/var/tmp|/dev/shm)/[^/]*\*)/[^/*\0]+/[^\0]*\*[^\0]*")
"""A pattern for files, unless they are directly in the root or a temporary folder, as in `rm "$dir"/* /tmp/*`."""

_CACHE = re.compile(
    r"""(?:\b(?:GOCACHE|GOMODCACHE|GOPATH|CARGO_HOME|GRADLE_USER_HOME|CCACHE_DIR)=|-Dmaven\.repo\.local=
    |--cache(?:-dir)?[=\ ])(?:["'](/[^"']+)|(/[^\s:;&|<>()"']+))""",
    re.VERBOSE,
)

_MODULE_SUFFIXES = (".py", ".js", ".rb", ".pm", ".class", ".so")
"""Programs refer to such files without the suffix."""

_MAX_SCRIPT_BYTES = 16 << 10


def software_in(folder: str, occupied: Collection[str]) -> Iterator[str]:
    """Yield a folder of PATH, its installation, and those of the programs that it has links to.

    *occupied* are the folders that hold the user's own files, at any depth. None of them is yielded.
    """
    if os.path.realpath(folder) not in occupied:
        yield folder
    yield from installation(folder, occupied)
    with suppress(OSError), os.scandir(folder) as entries:
        for link in [entry.path for entry in entries if entry.is_symlink()]:
            if not _is_always_visible(target := os.path.realpath(link)) and os.path.isfile(target):
                yield link
                yield from installation(os.path.dirname(target), occupied)


def installation(folder: str, occupied: Collection[str]) -> Iterator[str]:
    """Yield what the programs in a folder need: for `jdk/bin`, that is `jdk`. It may be nothing."""
    is_bin = os.path.basename(folder.rstrip("/")) in ("bin", "shims")
    prefix = Path(folder).parent if is_bin else Path(folder)
    if not _is_installation(prefix):
        return
    if os.path.realpath(prefix) not in occupied and prefix.name != ".local":  # Its `share` has the user's data.
        yield str(prefix)
    elif is_bin:
        yield from (str(prefix / name) for name in _PREFIX_ENTRIES)
    for base in re.findall(r"(?m)^home *= *(/.*)", _read(prefix / "pyvenv.cfg")):
        if not os.path.exists(Path(base).parent / "pyvenv.cfg"):
            yield from installation(base, occupied)
    yield from (path for path in _editable_packages(prefix) if os.path.realpath(path) not in occupied)


def software_entries(folder: str) -> Iterator[str]:
    """Yield those entries of one of the `MIXED_FOLDERS` that are evidently software."""
    for entry in _entries(folder):
        if entry.name in _SYSTEM_ENTRIES or (os.path.isdir(entry / "bin") and _is_installation(entry)):
            yield str(entry)


def paths_in(texts: Iterable[str]) -> Iterator[str]:
    """Yield the existing absolute paths that arguments or shell commands name, with their wildcards expanded."""
    for text in texts:
        for name in {text, *re.split("[:=]", text), *_PATH.findall(text)}:
            if os.path.isabs(name) and os.path.exists(name):
                yield name
            elif _WILDCARD.fullmatch(name):
                yield from glob(name)


def programs_in(texts: Iterable[str]) -> Iterator[str]:
    """Yield the programs on PATH whose names are words of these texts."""
    words = {word for text in texts for word in re.findall(r"[\w./+-]+", text) if "/" not in word}
    return filter(os.path.isabs, filter(None, map(shutil.which, words)))


def is_script(path: str) -> bool:
    """Check whether a file is a script that may need its neighbours. The system's own need only the system."""
    is_packaged = path.startswith("/usr/") and not path.startswith("/usr/local/")
    return not is_packaged and (path.endswith((".py", ".js", ".sh")) or shebang(Path(path)) is not None)


def paths_in_script(path: str) -> Iterator[str]:
    """Yield the paths in a script's `#!` line and, if it is a shell script, in its code."""
    text = shebang(Path(path)) or ""
    if path.endswith(".sh") or re.search(r"sh\b", text):
        text += "\n" + _without_comments(_read(Path(path)))
    return paths_in([text])


def used_neighbours(script: str, occupied: Collection[str]) -> Iterator[str]:
    """Yield the entries of a script's folder that its code mentions, or that of a mentioned file, except *occupied*."""
    unused = {entry for entry in _entries(os.path.dirname(script)) if os.path.realpath(entry) not in occupied}
    unread = [Path(script)]
    while unread:
        code = _without_comments(_read(unread.pop()))
        words = {word for pattern in (r"[\w.*+-]+", r"[\w$]+", r'(?<=/)[^/"\n]+') for word in re.findall(pattern, code)}
        used = {entry for entry in unused if not words.isdisjoint(_names_of(entry))}
        unused -= used
        unread += [entry for entry in used if entry.suffix in _MODULE_SUFFIXES or is_script(str(entry))]
        yield from map(str, used)


def caches_in(texts: Iterable[str]) -> set[str]:
    """Return the folders that settings such as `GOCACHE=/path` name as caches. They may not exist yet."""
    return {quoted or bare for text in texts for quoted, bare in _CACHE.findall(text)}


def shebang(program: Path) -> str | None:
    """Return the rest of a script's `#!` line, or None if there is no such line or file."""
    if not os.path.isfile(program):
        return None
    with suppress(OSError), program.open("rb") as file:
        if file.read(2) == b"#!":
            return os.fsdecode(file.readline(512).removesuffix(b"\n"))
    return None


def _is_installation(prefix: Path) -> bool:
    return any(os.path.isdir(prefix / mark) for mark in _INSTALLATION_MARKS)


def _is_always_visible(path: str) -> bool:
    is_mixed = any(path.startswith(f"{folder}/") for folder in MIXED_FOLDERS)
    return f"/{path[1:].partition('/')[0]}" in SYSTEM and not is_mixed


def _names_of(entry: Path) -> list[str]:
    """List the words by which code may refer to a file or folder."""
    if entry.suffix in _MODULE_SUFFIXES:
        return [entry.name, entry.name.partition(".")[0]]
    return [entry.name, "*.jar"] if entry.suffix == ".jar" else [entry.name]


def _without_comments(code: str) -> str:
    return re.sub(r"(?<!\S)#.*", "", code)


def _entries(folder: str) -> list[Path]:
    try:
        return [*Path(folder).iterdir()]
    except OSError:
        return []


def _editable_packages(prefix: Path) -> Iterator[str]:
    """Yield the folders that `pip install --editable` has added to a Python's import path."""
    for pattern in ("*.pth", "__editable__*.py"):
        for name in glob(f"lib/python*/site-packages/{pattern}", root_dir=prefix):
            yield from paths_in(_read(prefix / name).splitlines())


def _read(path: Path) -> str:
    """Return the start of a regular file, or "" if there is none."""
    with suppress(OSError):
        if path.is_file():
            with path.open("rb") as file:
                return os.fsdecode(file.read(_MAX_SCRIPT_BYTES))
    return ""
