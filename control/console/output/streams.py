"""Write to stdout and stderr: completely, in order, and without mixing the output with a progress line."""

import errno
import os
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Protocol

from base.system.descriptors import write_fully
from base.system.user_errors import escape_message


class OutputClosedError(Exception):
    """A stream can't be written. The message gives the reason, and is empty if the reader closed the pipe."""


class TransientLine(Protocol):
    """A progress line on the terminal, which must be erased before anything else is written."""

    def hide(self) -> None:
        """Erase the line until it is next drawn."""

    def end(self) -> None:
        """Erase the line and stop drawing it."""


_progress: TransientLine | None = None


@contextmanager
def hidden_when_writing(progress: TransientLine | None) -> Iterator[None]:
    """Hide a progress line before each write in this block, and erase it at the end."""
    global _progress
    previous, _progress = _progress, progress
    try:
        yield
    finally:
        _progress = previous
        if progress is not None:
            progress.end()


def say(text: str, style: Callable[[str], str] = str) -> None:
    """Write one line to stderr, escaped and shortened like the tools' messages. Write errors are ignored."""
    with suppress(OutputClosedError):
        write_to_stream(2, (style(escape_message(text)) + "\n").encode())


def write_to_stream(fd: int, data: bytes) -> None:
    """Write all of *data*, even to a non-blocking descriptor. Raises OutputClosedError."""
    if _progress is not None and data:
        _progress.hide()
    try:
        write_fully(fd, data)
    except OSError as error:
        raise OutputClosedError("" if error.errno == errno.EPIPE else error.strerror) from error


def report_closed_output(error: OutputClosedError) -> int:
    """Report that stdout can't be written, unless its reader just left. Return the exit status."""
    if not str(error):
        return 128 + signal.SIGPIPE
    say(f"error: standard output: {error}")
    return 1


def fill_closed_streams() -> None:
    """Open /dev/null in place of closed standard streams, so that no socket gets their descriptors.

    Stdin and stdout are opened in the wrong direction, so using them still fails.
    """
    for fd, mode in ((0, os.O_WRONLY), (1, os.O_RDONLY), (2, os.O_RDWR)):
        try:
            os.fstat(fd)
        except OSError:
            os.open(os.devnull, mode)
