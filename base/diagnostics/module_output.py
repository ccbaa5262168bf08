"""What changed modules write: their prints, and files that they open while they are imported, such as a log.

A fork closes all descriptors that it doesn't know (base/processes/forking.py), and a process may be killed at any time.
So these files are noted before the run opens any of its own, kept open in every process, and flushed after each call.

Other descriptors that are open by then belong to a host such as Jupyter, and become /dev/null in a fork. If they were
closed, the write-ahead log could reuse a number to which the host's logger still writes.
"""

import gc
import io
import os
import stat
import sys
from collections.abc import Container, Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout, suppress
from typing import IO, Any

from base.diagnostics import debuggers, tagged_output
from base.system.descriptors import open_files

_File = tuple[int, int]
"""A descriptor and its inode."""

_files: set[_File] = set()
_buffered: list[IO[Any]] = []
_before_imports: set[_File] = set()
_foreign: set[_File] = set()


@contextmanager
def importing() -> Iterator[None]:
    """Tag what is printed within a block of imports. Whatever it leaves open is a module's, even a socket."""
    global _before_imports
    known = _before_imports = open_files()
    stdout = sys.stdout if debuggers.is_under_pdb() else tagged_output.stream
    try:
        with redirect_stdout(stdout), redirect_stderr(tagged_output.stream):
            yield
    finally:
        _keep(open_files() - known)


def note_open_files(is_hosted: bool = False) -> None:
    """Keep the files that this process has open, whichever module opened them. Call this before a run opens anything.

    Pipes and sockets are left out, since a harness may wait for them to close. If the master *is_hosted*, so is all
    that was open before its imports.
    """
    global _foreign
    opened, files = set(), set()
    for descriptor, inode in open_files() - _files:
        with suppress(OSError):  # a thread of the host has closed it
            if descriptor > 2 and not os.get_inheritable(descriptor):  # only inheritable ones come from the parent
                opened.add((descriptor, inode))
                if stat.S_IFMT(os.fstat(descriptor).st_mode) in (stat.S_IFREG, stat.S_IFCHR):
                    files.add((descriptor, inode))
    _keep(files - _before_imports if is_hosted else files)
    _foreign = opened - _files


def replace_foreign(null: int, spared: Container[int]) -> None:
    """In a fork, replace the descriptors that `note_open_files` left out with copies of *null*, and keep those."""
    for descriptor, _ in _foreign and _foreign & open_files():
        if descriptor != null and descriptor not in spared:
            os.dup2(null, descriptor, inheritable=False)
            _files.add((descriptor, os.fstat(null).st_ino))
    _foreign.clear()


def _keep(files: set[_File]) -> None:
    if files:
        _files.update(files)
        _buffered.extend(_file_objects(dict(files)))
    flush()


def _file_objects(descriptors: Container[int]) -> Iterator[IO[Any]]:
    gc.unfreeze()  # frozen objects are not listed
    for found in gc.get_objects():
        if type(found) in (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom):
            with suppress(OSError, ValueError):  # it is closed, or has no descriptor
                if found.fileno() in descriptors:
                    yield found


def descriptors() -> list[int]:
    """Return the descriptors that a fork must keep: those that were noted, and have not been closed since."""
    return [descriptor for descriptor, _ in _files & open_files()] if _files else []


def flush() -> None:
    """Write out this thread's unfinished line, and what is buffered for the modules' files."""
    tagged_output.stream.flush()
    for file in _buffered:
        with suppress(OSError, ValueError):
            file.flush()
