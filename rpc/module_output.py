"""What changed modules write: their prints, and files that they open while they are imported, such as a log.

A fork closes all descriptors that it doesn't know (rpc/forking.py), and a process may be killed at any time. So these
files are noted during the import, kept open in every process, and flushed after each call.
"""

from __future__ import annotations

import gc
import io
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout, suppress
from typing import IO, Any

from rpc import tagged_output
from rpc.descriptors import open_files

IS_UNDER_PDB = "pdb" in sys.modules
"""Whether pdb was there before the store's modules. With `python -m pdb`, it needs the master's standard streams."""

_files: set[tuple[int, int]] = set()
_buffered: list[IO[Any]] = []


@contextmanager
def importing() -> Iterator[None]:
    """Tag what is printed within a block of imports, and note the files that it leaves open."""
    known = open_files()
    stdout = sys.stdout if IS_UNDER_PDB else tagged_output.stream
    try:
        with redirect_stdout(stdout), redirect_stderr(tagged_output.stream):
            yield
    finally:
        if new := open_files() - known:
            _files.update(new)
            _buffered.extend(_file_objects(dict(new)))
        flush()


def _file_objects(descriptors: Iterable[int]) -> Iterator[IO[Any]]:
    for found in gc.get_objects():
        if type(found) in (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom):
            with suppress(OSError, ValueError):  # it is closed, or has no descriptor
                if found.fileno() in descriptors:
                    yield found


def descriptors() -> list[int]:
    """Return the descriptors of the files that modules have opened, and not closed since."""
    return [descriptor for descriptor, _ in _files & open_files()] if _files else []


def flush() -> None:
    """Write out this thread's unfinished line, and what is buffered for the modules' files."""
    tagged_output.stream.flush()
    for file in _buffered:
        with suppress(OSError, ValueError):
            file.flush()
