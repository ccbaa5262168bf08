"""The one rule for every option that writes: check all output paths before any work starts.

An output may replace that of an earlier run, but neither a script nor an input or another output of the same run. Files
are compared by identity, so that links and redirections count. Devices and pipes hold no data, and are always accepted.
An output that the user didn't name replaces only our own (own_outputs.py).
"""

import errno
import os
import re
import stat
from collections.abc import Iterable
from contextlib import suppress
from itertools import filterfalse, islice
from pathlib import Path

from base.formats.commands import COMMAND_NAMES
from base.system.output_file import AnyPath
from base.system.text import WHITESPACE_PATTERN, LineSplitter, NotTextError, is_blank_or_comment, stripped
from base.system.user_errors import MultilineError

SAMPLE_BYTES = 1 << 20
SAMPLE_LINES = 10
"""How much of a file is examined to decide whether it is a script. Comments and blank lines are not counted."""


class OutputError(MultilineError):
    """An output can't or mustn't be written. The message names its path and the cause."""


def check_outputs(
    files: Iterable[AnyPath | None] = (),
    *,
    scripts: Iterable[AnyPath | None] = (),
    folders: Iterable[AnyPath | None] = (),
    inputs: Iterable[AnyPath | int | None] = (),
) -> None:
    """Raise OutputError unless all outputs of a run can be written without destroying anything. Changes nothing.

    The run writes *files* and *scripts*, and only the latter may replace a script. It first creates *folders*, with
    their parents. It reads *inputs*, which are paths or file descriptors. None stands for an option that wasn't given.
    """
    created: set[Path] = set()
    existing: dict[tuple[int, int], AnyPath] = {}
    targets: set[object] = set()
    other_files = [*filter(None, files)]
    try:
        for path in filter(None, folders):
            created.update(_check_folder(path))
        for path in (*other_files, *filter(None, scripts)):
            _check_file(path, created)
            if identity := _identity(path):
                existing[identity] = path
            elif os.path.exists(path):  # a device or a pipe
                continue
            if (target := identity or os.path.realpath(path)) in targets:
                raise OutputError(f"{path}: two outputs would be written to this file")
            targets.add(target)
    except OSError as error:
        raise OutputError(f"{path}: {error.strerror}") from error
    for source in inputs if existing else ():
        if source is not None and (identity := _identity(source)) in existing:
            raise OutputError(f"{existing[identity]}: the output would overwrite an input of this run")
    for path in other_files:
        if holds_script(path):
            raise OutputError(f"{path}: the output would overwrite this script")


def can_write(file: AnyPath, folder: AnyPath | None = None) -> bool:
    """Check whether a file could be written once any *folder* has been created, whatever it would replace."""
    try:
        _check_file(file, set(_check_folder(folder) if folder else ()))
    except OSError, ValueError:  # ValueError is for a name with a character that no file name can have.
        return False
    return True


def is_own_output(file: AnyPath | int) -> bool:
    """Check whether a path or a descriptor is the regular file to which stdout or stderr has been redirected."""
    identity = _identity(file)
    return identity is not None and identity in (_identity(1), _identity(2))


def holds_script(path: AnyPath) -> bool:
    """Check whether a regular file starts with a command, or has commands on most of its first lines."""
    if _identity(path) is None:
        return False
    text: list[bytes] = []
    splitter = LineSplitter()
    with suppress(NotTextError):  # a script that is invalid further down is still a script
        text += splitter.feed(_sample(path))
        text += splitter.feed(b"")
    names = "|".join((*COMMAND_NAMES, "versions")).encode()
    command = re.compile(rb'(?:%b) +[0-9]+(?: |$)|stabilize$|\{.*"f" *: *"(?:%b)"' % (names, names), re.IGNORECASE)
    lines = islice(filterfalse(is_blank_or_comment, map(bytes.strip, text)), SAMPLE_LINES)
    sample = [re.sub(WHITESPACE_PATTERN, b" ", stripped(line)[:200]).strip() for line in lines]
    # Histories and the output of --json also name commands in "f", but each of their objects has a "type".
    is_command = [bool(command.match(line)) and not re.match(rb'\{.*"type"', line) for line in sample]
    return bool(sample) and (is_command[0] or 2 * sum(is_command) > len(sample))


def _sample(path: AnyPath) -> bytes:
    """Return the start of a regular file, or b"" if it can't be read."""
    with suppress(OSError), open(path, "rb") as file:
        return file.read(SAMPLE_BYTES)
    return b""


def _identity(file: AnyPath | int) -> tuple[int, int] | None:
    """Return the device and inode of a regular file, or None for anything else."""
    try:
        status = os.stat(file)
    except OSError:
        return None
    return (status.st_dev, status.st_ino) if stat.S_ISREG(status.st_mode) else None


def _check_folder(folder: AnyPath) -> list[Path]:
    """Return the directories that must be created for *folder*. Raises OSError if it couldn't be written to."""
    path = Path(os.path.realpath(folder))
    missing = []
    while _is_missing(path):
        missing.append(path)
        path = path.parent
    _check_writable(path, is_folder=True)
    return missing


def _is_missing(path: Path) -> bool:
    """Check whether nothing has this path. Raises OSError if nothing can, for example because it is too long."""
    try:
        path.lstat()
    except FileNotFoundError:
        return True
    return False


def _check_file(file: AnyPath, created: set[Path]) -> None:
    """Raise OSError if *file* couldn't be written once the directories in *created* exist."""
    try:
        _check_writable(file, is_folder=False)
    except FileNotFoundError:
        path = Path(os.path.realpath(file))
        if path in created:
            raise _os_error(errno.EISDIR) from None
        if path.parent not in created:
            _check_writable(path.parent, is_folder=True)


def _check_writable(path: AnyPath, is_folder: bool) -> None:
    if stat.S_ISDIR(os.stat(path).st_mode) != is_folder:
        raise _os_error(errno.ENOTDIR if is_folder else errno.EISDIR)
    if not os.access(path, os.W_OK | (os.X_OK if is_folder else 0)):
        raise _os_error(errno.EROFS if os.statvfs(path).f_flag & os.ST_RDONLY else errno.EACCES)


def _os_error(number: int) -> OSError:
    return OSError(number, os.strerror(number))
