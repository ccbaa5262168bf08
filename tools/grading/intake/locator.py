"""Finds the program in a copy of a submission, unpacking archives on the way.

There is one rule: if the shallowest depth that has a candidate has exactly one, use it; otherwise name the candidates.
An archive counts as a folder. A candidate is a folder that contains

- `master` or `master.py`, by default;
- a file that the `master` or `build` command refers to, if those are set.

By default, a submission without such a file is searched again for any source file or executable.
Unless the choice is obvious, it is in doubt if another program lies deeper, or may lie where the search can't look.
"""

import os
import re
import stat
from collections.abc import Callable, Iterator, Sequence
from fnmatch import fnmatch
from glob import glob
from pathlib import Path
from typing import NamedTuple

from base.system.display import listed
from base.system.files import exists
from tools.grading.intake.archives import ArchiveError, Unpacker, is_archive, is_zip
from tools.grading.judging.settings import SubmissionSettings
from tools.grading.running.folders import head, student_entries, visible_entries, walk
from tools.grading.running.software import shebang

PROGRAMS = ("master", "master.py")
"""The default programs, in order of preference."""

_BUILD_FILES = {
    "make": ("Makefile", "GNUmakefile"),
    "cmake": ("CMakeLists.txt",),
    "cargo": ("Cargo.toml",),
    "go": ("go.mod", "*.go"),
    "npm": ("package.json",),
    "mvn": ("pom.xml",),
    "gradle": ("*.gradle", "*.gradle.kts"),
    "ant": ("build.xml",),
    "dotnet": ("*.sln", "*.csproj"),
    "find": ("*",),  # It does its own searching.
}
"""The files that a tool reads without being told to."""

_UNPACKED = "__unpacked_"
"""An archive is unpacked beside itself, into a folder with this prefix."""

_BOILERPLATE = re.compile(r"(?is).*/(__MACOSX/.*|\._[^/]*|\.DS_Store|desktop\.ini|thumbs\.db|\.git(ignore|attributes))")
"""The paths of files that hold none of a student's work. Any other hidden file or folder may."""

_ELF = b"\x7fELF"
_MAX_DEPTH = 10
_MAX_NAMED = 4

_TOO_DEEP = f"its folders are nested more than {_MAX_DEPTH} deep, which is as far as the grader searches"


class Location(NamedTuple):
    """Where the program is."""

    folder: Path
    """The working directory for building and running it."""
    program: str = ""
    """Its file name, if that is not one that the rules ask for."""
    note: str = ""
    """Reports which candidate was used, unless there was nothing else."""
    problem: str = ""
    """Why no candidate could be chosen."""
    is_ambiguous: bool = False
    """Whether the problem is that there are several."""
    doubts: tuple[str, ...] = ()
    """Why another program may be meant."""


class Locator:
    """Searches one submission. Its methods raise OSError."""

    def __init__(self, folder: Path, rules: SubmissionSettings) -> None:
        self._top = folder
        self._rules = rules
        self._unpacker = Unpacker()
        self._unpacked: dict[Path, Path] = {}
        self._errors: list[str] = []
        self._is_too_deep = False
        self._unpack_error = ""  # of an archive that wraps the whole submission
        self.root = self._unwrap(folder)
        """The submission without the folders and archives that merely wrap it."""

    def is_empty(self) -> bool:
        """Check whether the submission has no file with any content, not even where the search doesn't look."""
        files = [(Path(path), status) for path, status in walk(self._top) if not _BOILERPLATE.fullmatch(path)]
        return not any(
            status.st_size and not stat.S_ISDIR(status.st_mode) and path not in self._unpacked for path, status in files
        )

    def locate(self) -> Location:
        """Apply the rule."""
        if self._unpack_error:
            return Location(self.root, problem=self._unpack_error)
        levels, any_name = self._levels(self._expected_file), False
        candidates = next(levels, [])
        unseen = list(self._errors)
        if self._is_too_deep and not candidates:
            unseen.append(_TOO_DEEP)
        if not candidates and not self._errors and not self._rules.master and not self._rules.build:
            levels, any_name = self._levels(_programs), True
            candidates = next(levels, [])
        if not candidates:
            return Location(self.root, problem=next(iter(unseen), ""))
        names = self._names(candidates)
        if len(candidates) > 1:
            problem = f"the program is ambiguous: the candidates are {abbreviate(names)}"
            return Location(self.root, problem=problem, is_ambiguous=True)
        ((folder, path),) = candidates
        is_obvious = folder == self.root and (not any_name or len(visible_entries(folder)) == 1)
        deeper = [] if is_obvious else [one for level in levels for one in level]
        if rivals := [one for one in deeper if any_name or one.is_version_of(candidates[0])]:
            unseen.append(f"it also has {abbreviate(self._names(rivals))}")
        doubts = tuple(f"{names[0]} was used, but {reason}" for reason in unseen[:1])
        note = "" if is_obvious else f"{names[0]} was used."
        return Location(folder, path.name if any_name else "", note, doubts=doubts)

    def _names(self, candidates: Sequence[_Candidate]) -> list[str]:
        return [str(candidate.path.relative_to(self.root)).replace(_UNPACKED, "") for candidate in candidates]

    def _unwrap(self, folder: Path) -> Path:
        """Descend while a folder holds only one folder or archive, and the rules don't mention it."""
        for _ in range(_MAX_DEPTH):
            entries = visible_entries(folder)
            if len(entries) != 1 or self._is_mentioned(entries[0]):
                break
            try:
                inner = self._open(entries[0])
            except ArchiveError as error:
                inner, self._unpack_error = None, str(error)
            if not inner:
                break
            folder = inner
        return folder

    def _is_mentioned(self, path: Path) -> bool:
        """Check whether the rules name a path, or unpack it themselves, as `tar xf *.tgz` does."""
        rules = " ".join((self._rules.master, self._rules.build, *self._rules.files))
        globs = re.findall(r"\*\.?\w[\w.*]*", rules) if is_archive(path) and not is_zip(path) else []
        is_named = re.search(rf"(?<![\w.-]){re.escape(path.name)}(?![\w.-])", rules) is not None
        return is_named or any(fnmatch(path.name, pattern) for pattern in globs)

    def _open(self, path: Path) -> Path | None:
        """Return the folder with the contents of a folder or an archive. Raises ArchiveError."""
        if is_archive(path) and path.stat().st_size:
            if path not in self._unpacked:
                target = path.with_name(_UNPACKED + path.name)
                self._unpacker.unpack(path, target)
                self._unpacked[path] = target
            return self._unpacked[path]
        return path if path.is_dir() and not path.is_symlink() else None

    def _holds_only_packages(self, path: Path) -> bool:
        if os.path.exists(path / "pyvenv.cfg"):  # After `python -m venv .`, the program is in there too.
            return not self._expected_file(path) and not _programs(path)
        return path.name == "node_modules"

    def _levels(self, matches: Callable[[Path], list[Path]]) -> Iterator[list[_Candidate]]:
        """Search breadth first, and yield the matches of each depth that has any."""
        level = [self.root]
        for _ in range(_MAX_DEPTH):
            if candidates := [_Candidate(folder, path) for folder in level for path in matches(folder)]:
                yield candidates
            level = [inner for folder in level for inner in self._subfolders(folder)]
        self._is_too_deep = bool(level)

    def _subfolders(self, folder: Path) -> Iterator[Path]:
        for path in visible_entries(folder):
            try:
                if not self._holds_only_packages(path) and (inner := self._open(path)):
                    yield inner
            except ArchiveError as error:  # It matters only if the program isn't elsewhere.
                self._errors.append(str(error))

    def _expected_file(self, folder: Path) -> list[Path]:
        """Return the first file in a folder that the rules refer to, if there is one."""
        if not self._rules.master:
            for name in PROGRAMS:
                if actual := actual_name(folder, name):
                    return [folder / actual]
        for pattern in _patterns(f"{self._rules.master} {self._rules.build}"):
            if actual := actual_name(folder, pattern) or min(glob(pattern, root_dir=folder), default=None):
                return [folder / actual]
        return []


class _Candidate(NamedTuple):
    folder: Path
    path: Path

    def is_version_of(self, other: _Candidate) -> bool:
        """Check whether this has the name of another candidate, and is not a part of that one's project."""
        return self.path.stem.lower() == other.path.stem.lower() and not self.folder.is_relative_to(other.folder)


def actual_name(folder: Path, name: str) -> str | None:
    """Return the name of a file as it is spelled in a folder, ignoring letter case, or None if it is missing.

    Raises OSError, also for a link that may not be followed.
    """
    wanted = folder / name
    if os.path.isfile(wanted):
        return name
    if not os.path.isdir(wanted.parent):
        return None
    for path in sorted(wanted.parent.iterdir()):
        if path.name.lower() == wanted.name.lower() and exists(path) and path.is_file():
            return str(path.relative_to(folder))
    return None


def abbreviate(names: Sequence[str]) -> str:
    """List the first few names, and count the others."""
    return listed([*names[:_MAX_NAMED], f"{len(names) - _MAX_NAMED} more"] if len(names) > _MAX_NAMED else names)


def _patterns(commands: str) -> Iterator[str]:
    """Yield glob patterns for the files that shell commands may refer to."""
    for argument in re.findall(r"[\w./*+@~-]+", commands):
        if argument in _BUILD_FILES:
            yield from _BUILD_FILES[argument]
        elif argument.startswith("/") and (argument.endswith((".sh", ".py")) or shebang(Path(argument))):
            yield "*"  # A script of the teacher's may expect any layout.
        elif re.match(r"(\./)?[\w*]", argument) and not re.fullmatch(r"java|node|python[\d.]*|\d+", argument):
            yield argument
            if "/" not in argument:  # a Java class or a Python module
                yield from (argument.replace(".", "/") + suffix for suffix in (".java", ".class", ".py"))


def _programs(folder: Path) -> list[Path]:
    """List the files in a folder that look like programs."""
    entries = student_entries(folder)
    second_names = {folder / path.readlink() for path in entries if path.is_symlink()}
    return [path for path in entries if path not in second_names and is_program(path)]


def is_program(path: Path) -> bool:
    """Check for a file that can be run without a setting. Raises OSError."""
    return path.is_file() and (path.suffix == ".py" or shebang(path) is not None or head(path, 4) == _ELF)
