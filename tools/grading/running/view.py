"""Decides what an isolated run sees of the machine's files. filesystem.py turns the result into mounts.

Theory of operation
-------------------
A view is a list of rules, and the rule of a path's nearest ancestor applies to it.

In `grade`, the view starts empty. It gets the system, the toolchains, the paths that the teacher's commands name, and
the submission. Nothing that a student wrote adds to it, except that a `#!` line may choose an installed interpreter.
The teacher's files are hidden again if they lie inside something visible.

In `test`, students run their own programs, so the view starts with the whole machine. The copy of the project is
mounted at the project's own path, where the absolute paths in the files of CMake and other tools lead.
"""

from __future__ import annotations

import os
import pwd
import re
import socket
import sys
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from enum import Enum, auto
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from tools.grading.running import software

TEMPORARY = tuple(os.path.realpath(path) for path in ("/tmp", "/var/tmp", "/dev/shm") if os.path.isdir(path))
"""Programs write here regardless of TMPDIR."""

_MIXED_FOLDERS = ("/opt", "/usr/src", "/usr/share", "/usr/local", "/usr/local/src", "/usr/local/share")
"""System folders that may hold a course beside the software, as in a container."""

_PROJECT_PARTS = (
    "bin",
    "build",
    "classes",
    "cmd",
    "debug",
    "dist",
    "libs",
    "out",
    "release",
    "scripts",
    "src",
    "target",
)
"""A program in such a folder belongs to the project around it."""

_INTERPRETER = re.compile(r"(python|pypy|node|ruby|perl|lua|php|bash)[\d.]*t?")


class Access(Enum):
    """How a run sees a path."""

    HIDDEN = auto()
    """It is empty or missing."""
    PRIVATE = auto()
    """It is visible, and writes to it are discarded."""
    SHARED = auto()
    """Writes to it reach the disk."""


class Rule(NamedTuple):
    """Applies to a path and everything below it."""

    path: str
    access: Access
    source: str = ""
    """The folder to share in its place."""


class View(NamedTuple):
    """The file system of a run."""

    folder: Path
    """The run's own folder, which is shared."""
    mount_point: Path
    """An empty folder on which the file system is assembled."""
    rules: Sequence[Rule] = ()
    """Outer paths first, starting with the root."""
    files: Mapping[str, bytes] = {}
    """Replacement contents, by path."""
    aliases: Sequence[Path] = ()
    """Other paths that lead to `folder`."""


class GradingPolicy:
    """Makes the rules for graded programs."""

    def __init__(self, confidential: Collection[str], home: str, variables: Mapping[str, str]) -> None:
        """Hide the resolved *confidential* paths, and show the toolchains that the inherited *variables* name.

        *home* is the home folder of the programs' user, if it has one. It exists in every view.
        """
        self._variables = variables
        self._empty = {*TEMPORARY, *filter(None, [home])}
        teachers = {*confidential, *self._empty, os.path.realpath(os.path.expanduser("~"))}
        with suppress(OSError):  # The current folder was removed.
            teachers.add(os.getcwd())
        self._occupied = {str(folder) for path in map(Path, teachers) for folder in (path, *path.parents)}
        self._too_wide = {*TEMPORARY, *(str(folder) for path in self._empty for folder in Path(path).parents)}
        self._hidden = {*confidential, *filter(_is_course_in_system, self._occupied)}

    def rules(self, commands: Sequence[str], program: Path, origin: Path | None, caches: Iterable[Rule]) -> list[Rule]:
        """Return the rules for the submission *origin*, or without one for a program that runs in place.

        *commands* are the teacher's arguments and shell commands. *program* is the file that is executed.
        """
        named = _resolve(software.paths_in(commands)) - self._too_wide
        files = {*filter(os.path.isfile, named), *_resolve(software.programs_in(commands))}
        scripts = {*filter(software.is_script, files)}
        wrapped = _resolve(path for script in scripts for path in software.paths_in_script(script)) - self._occupied
        scripts |= {*filter(software.is_script, wrapped)}
        own = {str(origin)} if origin else self._projects(named | (wrapped & scripts))
        installations = [folder for file in files | wrapped for folder in self._installations_of(file)]
        needed = _resolve([*wrapped, *installations, *self._interpreter_of(program)])
        needed |= {os.path.dirname(script) for script in scripts if not os.path.islink(script)} - self._occupied
        shown = _rules(Access.PRIVATE, self._software | needed | named)
        hidden = _rules(Access.HIDDEN, self._hidden)
        forced = [*_rules(Access.HIDDEN, self._empty - named), *_rules(Access.PRIVATE, own), *caches]
        return _merge([Rule("/", Access.HIDDEN), *shown, *hidden, *_rules(Access.PRIVATE, files)], forced)

    @cached_property
    def _software(self) -> set[str]:
        found = [*software.SYSTEM]
        for folder in (*self._variables.get("PATH", "").split(":"), f"{sys.prefix}/bin", f"{sys.base_prefix}/bin"):
            if os.path.isabs(folder):
                found += software.software_in(folder, self._occupied)
        others = _resolve(software.paths_in(value for name, value in self._variables.items() if name != "PATH"))
        return _resolve(found) | others - self._occupied

    def _interpreter_of(self, program: Path) -> Iterator[str]:
        """Yield the interpreter in a student's `#!` line, with its installation. No other program qualifies."""
        for path in software.paths_in((software.shebang(program) or "").split()[:1]):
            if _INTERPRETER.fullmatch(Path(path).name) and (installations := [*self._installations_of(path)]):
                yield from (path, *installations)

    def _installations_of(self, file: str) -> Iterator[str]:
        """Yield the installation of a program, and that of its target if it is a link."""
        for path in filter(os.path.isfile, {file, os.path.realpath(file)}):
            if os.access(path, os.X_OK):
                yield from software.installation(os.path.dirname(path), self._occupied)

    def _projects(self, paths: Iterable[str]) -> set[str]:
        """Return the projects of those paths that aren't visible as part of the system."""
        return {
            self._project_of(path)
            for path in paths
            if not software.is_system(path) or not self._hidden.isdisjoint(_ancestors(path))
        }

    def _project_of(self, path: str) -> str:
        """Return the folder that a program in place may use: for `kvs/target/release/master`, that is `kvs`."""
        if os.path.islink(path):
            return path
        folder = Path(path) if os.path.isdir(path) else Path(path).parent
        while folder.name.lower() in _PROJECT_PARTS and str(folder.parent) not in self._too_wide | self._empty:
            folder = folder.parent
        return str(folder)


def author_rules(
    texts: Sequence[str], project: Path | None, home: str, hidden: Iterable[str], mounts: Iterable[Rule]
) -> list[Rule]:
    """Return the rules for a run of `test`: everything is visible, but the temporary folders only as far as needed.

    *texts* are the arguments, variables and link targets that may name paths there. *mounts* put the copy in place.
    """
    named = _resolve(software.paths_in([*texts, sys.prefix, sys.base_prefix, *sys.path]))
    if project:
        named |= _resolve(os.path.normpath(project / text) for text in texts if text.startswith("../"))
        named.add(str(project))
    nearby = named | {_outermost_in_temporary(path) for path in named}
    # An overlay can't copy up folders of other users, so writable folders need overlays that start below those.
    writable = {home, str(project.parent)} if project else {home}
    forced = [*_rules(Access.HIDDEN, TEMPORARY), *_rules(Access.PRIVATE, writable), *_rules(Access.HIDDEN, hidden)]
    inside = {path for path in nearby if project and Path(path).is_relative_to(project)}  # The copy has these.
    return _merge(_rules(Access.PRIVATE, {"/", *nearby} - inside), [*forced, *mounts])


def cache_rules(caches: Iterable[str], access: Access) -> list[Rule]:
    """Return the rules for these folders, and for the links on the way to them."""
    paths = _resolve(caches) - {"/", *TEMPORARY}
    return [Rule(path, Access.PRIVATE if os.path.islink(path) else access) for path in paths]


def covering_paths(paths: Iterable[Path]) -> list[str]:
    """Resolve the paths to hide, using one folder in place of all its entries, since each path costs a mount."""
    resolved = {Path(os.path.realpath(path)) for path in paths}
    for parent in {path.parent for path in resolved}:
        with suppress(OSError):
            if (entries := set(parent.iterdir())) and entries <= resolved:
                resolved = resolved - entries | {parent}
    return sorted(map(str, resolved))


def system_files(account: pwd.struct_passwd | None, home: str) -> dict[str, bytes]:
    """Return an /etc/hosts and an /etc/passwd that work without the network.

    The host name resolves to the loopback address. The user is listed even if the machine gets accounts from LDAP,
    and has the home folder *home*.
    """
    name = os.fsencode(socket.gethostname())
    hosts = []
    for line in _read_lines("/etc/hosts"):
        names = line.partition(b"#")[0].lower().split()[1:]
        is_own = name.lower() in names and not line.startswith((b"127.", b"::1"))
        hosts.append(b" ".join([b"127.0.0.1", *names]) if is_own else line)
    files = {"/etc/hosts": [*hosts, b"127.0.0.1 " + name]}
    if account:
        entry = f"{account.pw_name}:x:{account.pw_uid}:{account.pw_gid}::{home}:{account.pw_shell}"
        files["/etc/passwd"] = [os.fsencode(entry), *_read_lines("/etc/passwd")]
    return {os.path.realpath(path): b"\n".join(lines) + b"\n" for path, lines in files.items()}


def _rules(access: Access, paths: Iterable[str]) -> list[Rule]:
    return [Rule(path, access) for path in paths]


def _merge(wanted: Sequence[Rule], forced: Sequence[Rule]) -> list[Rule]:
    """Sort rules, of which the last for a path wins. Drop the *wanted* ones that change nothing."""
    kept: dict[str, Rule] = {}
    for path, rule in sorted({rule.path: rule for rule in (*wanted, *forced)}.items()):
        outer = next((kept[parent].access for parent in _ancestors(path) if parent in kept), None)
        if rule.access is not outer or rule in forced:
            kept[path] = rule
    return [*kept.values()]


def _ancestors(path: str) -> Iterator[str]:
    return map(str, Path(path).parents)


def _resolve(paths: Iterable[str]) -> set[str]:
    """Return the real locations of the absolute paths that exist, and the symbolic links on the way to them."""
    resolved = set()
    for path in map(Path, paths):
        if not path.is_absolute() or not os.path.exists(path):
            continue
        link = next((step for step in (*reversed(path.parents), path) if step.is_symlink()), None)
        resolved.add(os.path.normpath(link or path).replace("//", "/"))
        if link:
            resolved |= _resolve([str(link.parent / link.readlink() / path.relative_to(link))])
    return resolved


def _is_course_in_system(occupied: str) -> bool:
    """Check whether a folder with the teacher's files in it is one such as /opt/course."""
    parent, name = os.path.split(occupied)
    return parent in _MIXED_FOLDERS and occupied not in _MIXED_FOLDERS and name not in software.PREFIX_ENTRIES


def _outermost_in_temporary(path: str) -> str:
    """Return the ancestor of a path that lies directly in a temporary folder, or else the path itself."""
    return next((parent for parent in _ancestors(path) if os.path.dirname(parent) in TEMPORARY), path)


def _read_lines(path: str) -> list[bytes]:
    try:
        return Path(path).read_bytes().splitlines()
    except OSError:
        return []
