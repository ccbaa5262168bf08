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

_DATA_FOLDERS = ("/usr/share", "/usr/local/share")
"""A course in one of these is hidden. Its neighbours can't be told from the system's data, so they stay visible."""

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
    """It is visible, and writes to it are discarded or refused."""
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


class _Settings(NamedTuple):
    """The resolved paths that the teacher's commands lead to."""

    named: set[str]
    files: set[str]
    """The files among `named`, and the programs that the commands find on PATH."""
    wrapped: set[str]
    """The paths in those `files` that are scripts."""
    scripts: set[str]
    """The scripts among `files` and `wrapped`."""
    spellings: list[str]
    """`named` and `wrapped`, as they were written."""


class GradingPolicy:
    """Makes the rules for graded programs, with one method for each row of the table in docs/sandbox.md."""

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
        self._hidden = {*confidential, *(path for path in self._occupied if os.path.dirname(path) in _DATA_FOLDERS)}

    def rules(
        self,
        commands: Sequence[str],
        program: Path,
        packages: Iterable[str],
        origin: Path | None,
        caches: Iterable[Rule],
    ) -> list[Rule]:
        """Return the rules for the submission *origin*, or without one for a program that runs in place.

        *commands* are the teacher's arguments and shell commands. *program* is the file that is executed, and
        *packages* are the folders that it may import from.
        """
        settings = self._read_settings(commands)
        wanted = [
            Rule("/", Access.HIDDEN),
            *self._system,
            *_rules(Access.PRIVATE, self._toolchains | self._interpreter_of(program)),
            *_rules(Access.PRIVATE, self._python_environment | _resolve(packages)),
            *_rules(Access.PRIVATE, self._folders_in_variables),
            *_rules(Access.PRIVATE, self._paths_in_settings(settings)),
            *_rules(Access.HIDDEN, self._hidden),
            *_rules(Access.PRIVATE, settings.files),  # A command may name even one of the teacher's files.
        ]
        forced = [
            *_rules(Access.HIDDEN, self._empty - settings.named),
            *_rules(Access.PRIVATE, self._own_files(origin, settings)),
            *caches,
        ]
        return _merge(wanted, forced, [*settings.spellings, *software.paths_in(self._variables.values())])

    def _own_files(self, origin: Path | None, settings: _Settings) -> set[str]:
        """Return the submission, or else the projects of those paths that aren't visible as part of the system."""
        if origin:
            return {str(origin)}
        system = {rule.path: rule for rule in (*self._system, *_rules(Access.HIDDEN, self._hidden))}
        paths = settings.named | (settings.wrapped & settings.scripts)
        return {self._project_of(path) for path in paths if _access_to(path, system) is not Access.PRIVATE}

    @cached_property
    def _system(self) -> list[Rule]:
        """Show the system folders. If one such as /opt holds the course, it may hold others: show only its software."""
        mixed = self._occupied.intersection(map(os.path.realpath, software.MIXED_FOLDERS))
        entries = _resolve(entry for folder in mixed for entry in software.software_entries(folder)) - self._occupied
        return [*_rules(Access.PRIVATE, _resolve(software.SYSTEM) | entries), *_rules(Access.HIDDEN, mixed)]

    @cached_property
    def _toolchains(self) -> set[str]:
        return self._software_in(self._variables.get("PATH", "").split(":"))

    @cached_property
    def _python_environment(self) -> set[str]:
        """Return the environment of Daadkvs. That of `--python` is on PATH, or in the command."""
        return self._software_in([f"{sys.prefix}/bin", f"{sys.base_prefix}/bin"])

    @cached_property
    def _folders_in_variables(self) -> set[str]:
        values = [value for name, value in self._variables.items() if name != "PATH"]
        return _resolve(software.paths_in(values)) - self._occupied

    def _paths_in_settings(self, settings: _Settings) -> set[str]:
        programs = settings.files | settings.wrapped
        installations = _resolve(folder for file in programs for folder in self._installations_of(file))
        neighbours = _resolve(path for script in settings.scripts for path in self._neighbours_of(script))
        return settings.named | settings.wrapped | installations | (neighbours - self._occupied)

    def _read_settings(self, commands: Sequence[str]) -> _Settings:
        in_commands = [*software.paths_in(commands)]
        named = _resolve(in_commands) - self._too_wide
        files = {*filter(os.path.isfile, named), *_resolve(software.programs_in(commands))}
        in_scripts = [path for file in filter(software.is_script, files) for path in software.paths_in_script(file)]
        wrapped = _resolve(in_scripts) - self._occupied
        scripts = {*filter(software.is_script, files | wrapped)}
        return _Settings(named, files, wrapped, scripts, in_commands + in_scripts)

    def _neighbours_of(self, script: str) -> Iterable[str]:
        """Return a script's folder. If the teacher's files are in there too, return only what the script uses."""
        if os.path.islink(script):
            return ()
        folder = os.path.dirname(script)
        return software.used_neighbours(script, self._occupied) if folder in self._occupied else [folder]

    def _software_in(self, folders: Iterable[str]) -> set[str]:
        absolute = filter(os.path.isabs, folders)
        return _resolve(path for folder in absolute for path in software.software_in(folder, self._occupied))

    def _interpreter_of(self, program: Path) -> set[str]:
        """Return the interpreter in a student's `#!` line, with its installation. No other program qualifies."""
        for path in software.paths_in((software.shebang(program) or "").split()[:1]):
            if _INTERPRETER.fullmatch(Path(path).name) and (installations := [*self._installations_of(path)]):
                return _resolve([path, *installations])
        return set()

    def _installations_of(self, file: str) -> Iterator[str]:
        """Yield the installation of a program, and that of its target if it is a link."""
        for path in filter(os.path.isfile, {file, os.path.realpath(file)}):
            if os.access(path, os.X_OK):
                yield from software.installation(os.path.dirname(path), self._occupied)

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
    spellings = [*software.paths_in([*texts, sys.prefix, sys.base_prefix, *sys.path])]
    named = _resolve(spellings)
    if project:
        named |= _resolve(os.path.normpath(project / text) for text in texts if text.startswith("../"))
        named.add(str(project))
    nearby = named | {_outermost_in_temporary(path) for path in named}
    # An overlay can't copy up folders of other users, so writable folders need overlays that start below those.
    writable = {home, str(project.parent)} if project else {home}
    forced = [*_rules(Access.HIDDEN, TEMPORARY), *_rules(Access.PRIVATE, writable), *_rules(Access.HIDDEN, hidden)]
    inside = {path for path in nearby if project and Path(path).is_relative_to(project)}  # The copy has these.
    return _merge(_rules(Access.PRIVATE, {"/", *nearby} - inside), [*forced, *mounts], spellings)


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


def _merge(wanted: Sequence[Rule], forced: Sequence[Rule], spellings: Iterable[str]) -> list[Rule]:
    """Sort rules, of which the last for a path wins. Drop the *wanted* ones that change nothing.

    The path `/a/../b` leads nowhere without `/a`, so such folders in the *spellings* exist, if only as empty ones.
    """
    kept: dict[str, Rule] = {}
    for path, rule in sorted({rule.path: rule for rule in (*wanted, *forced)}.items()):
        if rule.access is not _access_to(path, kept) or rule in forced:
            kept[path] = rule
    steps = [step for path in map(Path, spellings) for step in (path, *path.parents)]
    for folder in {os.path.realpath(step.parent) for step in steps if step.name == ".."}:
        if _access_to(folder, kept) is Access.HIDDEN:
            kept[folder] = Rule(folder, Access.HIDDEN)
    return [kept[path] for path in sorted(kept)]


def _access_to(path: str, rules: Mapping[str, Rule]) -> Access | None:
    return next((rules[nearest].access for nearest in (path, *_ancestors(path)) if nearest in rules), None)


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


def _outermost_in_temporary(path: str) -> str:
    """Return the ancestor of a path that lies directly in a temporary folder, or else the path itself."""
    return next((parent for parent in _ancestors(path) if os.path.dirname(parent) in TEMPORARY), path)


def _read_lines(path: str) -> list[bytes]:
    try:
        return Path(path).read_bytes().splitlines()
    except OSError:
        return []
