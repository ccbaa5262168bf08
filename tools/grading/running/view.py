"""Decides what an isolated run sees of the machine's files. filesystem.py turns the result into mounts.

The temporary folders start empty, and the teacher's files (tests, other submissions) are hidden wherever they are.
Whatever the program needs stays visible even there: the paths in its command, its interpreter and its own submission.
"""

from __future__ import annotations

import os
import pwd
import re
import shutil
import socket
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

TEMPORARY = tuple(os.path.realpath(path) for path in ("/tmp", "/var/tmp", "/dev/shm") if os.path.isdir(path))
"""Programs write here regardless of TMPDIR."""

_EMBEDDED_PATH = re.compile(r"""(?<=["'])/[^"']+|(?<![\w.])/[^\s:;&|<>()=,"']+""")
"""An absolute path inside an argument, such as the script of `sh -c`."""


class Rule(NamedTuple):
    """Shows or hides a path and everything below it."""

    path: str
    visible: bool


class View(NamedTuple):
    """How the file system of a run differs from the machine's."""

    folder: Path
    """The run's own folder, the only one in which writes reach the disk."""
    mount_point: Path
    """An empty folder on which the file system is assembled."""
    rules: Sequence[Rule] = ()
    """Applied in order."""
    files: Mapping[str, bytes] = {}
    """Replacement contents, by path."""
    aliases: Sequence[Path] = ()
    """Other paths that lead to `folder`."""


def visibility_rules(
    command: Sequence[str], cwd: Path, origin: Path | None, variables: Iterable[str], hidden: Iterable[str], home: str
) -> list[Rule]:
    """Return the rules for a command that starts in *cwd*, outer paths first.

    *origin* is the submission as it was handed in, to which its files may refer. *variables* are the values of
    inherited environment variables, which may name paths too.
    """
    named = _resolve(_command_paths(command, cwd))
    installed = _resolve(
        [sys.prefix, sys.base_prefix, *sys.path, *(p for value in variables for p in value.split(":"))]
    )
    concealed = {*TEMPORARY, *hidden}
    nearby = {_surroundings(path) for path in named | installed if not os.path.islink(path)} | installed
    if origin is None:  # The program runs in place and may use any part of its project.
        nearby |= {_project_folder(path) for path in named}
    elif origin.is_dir():
        named.add(str(origin))
    # A program directly in /tmp needs its neighbours, but one in a hidden folder doesn't get them.
    named |= {os.path.dirname(path) for path in named if os.path.isfile(path)} & set(TEMPORARY)
    # An overlay can't copy up folders of other users, so these need overlays that start below their parents.
    writable = {home} if origin else {home, *(path for path in map(_surroundings, named) if _is_ours(path))}
    wanted = dict.fromkeys(nearby | writable, True) | dict.fromkeys(concealed, False) | dict.fromkeys(named, True)
    rules: dict[str, bool] = {}
    for path, visible in sorted(wanted.items()):
        inherited = next((rules[parent] for parent in map(str, Path(path).parents) if parent in rules), True)
        if visible != inherited or path in writable or path in TEMPORARY:
            rules[path] = visible
    return [Rule(path, visible) for path, visible in rules.items()]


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


def shebang(program: Path) -> str | None:
    """Return the rest of a script's `#!` line, or None if there is no such line or file."""
    if not os.path.isfile(program):
        return None
    with suppress(OSError), program.open("rb") as file:
        if file.read(2) == b"#!":
            return os.fsdecode(file.readline(512).removesuffix(b"\n"))
    return None


def _command_paths(command: Sequence[str], cwd: Path) -> Iterator[str]:
    """Yield everything in a command, or in its program's `#!` line, that may be a path outside *cwd*."""
    program = command[0] if "/" in command[0] else shutil.which(command[0]) or command[0]
    line = (shebang(cwd / program) or "").partition("\0")[0]  # The kernel stops there too.
    for argument in (program, *command[1:], *line.split()):
        yield from (argument, *re.split("[:=]", argument), *_EMBEDDED_PATH.findall(argument))
        target = os.path.realpath(cwd / argument)
        if not Path(target).is_relative_to(cwd) and not argument.startswith(".."):  # a link out of the submission
            yield target


def _resolve(paths: Iterable[str]) -> set[str]:
    """Return the real locations of the absolute paths that exist, and the symbolic links on the way to them."""
    resolved = set()
    for text in paths:
        path = Path(text).parent if "*" in text else Path(text)
        if not path.is_absolute() or not os.path.exists(path):
            continue
        link = next((step for step in (*reversed(path.parents), path) if step.is_symlink()), None)
        resolved.add(os.path.normpath(link or path))
        if link:
            resolved |= _resolve([str(link.parent / link.readlink() / path.relative_to(link))])
            resolved |= {str(link.parents[1])} if _is_in_virtual_environment(link) else set()
    return resolved


def _is_ours(folder: str) -> bool:
    """Check whether a folder belongs to the current user although one of its parents doesn't."""
    owner, *parents = (path.stat().st_uid for path in (Path(folder), *Path(folder).parents))
    return owner == os.geteuid() and any(parent != owner for parent in parents)


def _is_in_virtual_environment(path: Path) -> bool:
    return path.parent.name == "bin" and os.path.exists(path.parent.with_name("pyvenv.cfg"))


def _surroundings(path: str) -> str:
    """Return the folder that belongs with a path: for `jdk/bin/java` that is `jdk`."""
    folder = path if os.path.isdir(path) and not os.path.islink(path) else os.path.dirname(path)
    return os.path.dirname(folder) if os.path.basename(folder) in ("bin", "shims") else folder


def _project_folder(path: str) -> str:
    """Return the ancestor of a path that lies directly in a temporary folder, or else the path itself."""
    return next((str(parent) for parent in Path(path).parents if str(parent.parent) in TEMPORARY), path)


def _read_lines(path: str) -> list[bytes]:
    try:
        return Path(path).read_bytes().splitlines()
    except OSError:
        return []
