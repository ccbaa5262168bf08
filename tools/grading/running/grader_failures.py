"""Describes the failures that are no program's fault: a machine that has run out of something, and bugs of ours.

They become a submission's `problem` or an error with status 2, and never a mark or a violation.
"""

import errno
import tempfile
import traceback
from collections.abc import Iterator
from contextlib import contextmanager

from tools.grading.running.program import RunResult

_DISK_IS_FULL = "the temporary folder {} is full; free some space, or set TMPDIR to a larger folder"

_SHORTAGES = {
    errno.ENOSPC: _DISK_IS_FULL,
    errno.EDQUOT: _DISK_IS_FULL,
    errno.EMFILE: "too many files are open; raise the limit with `ulimit -n`",
    errno.ENFILE: "the machine has too many open files; stop other programs",
    errno.EAGAIN: "no more processes can be started; stop other programs, or raise the limit with `ulimit -u`",
    errno.ENOMEM: "the machine is out of memory; stop other programs",
}

BUG = "a bug in Daadkvs stopped the grading; please report it with its traceback"

_NOTE = "while grading "


class GraderError(Exception):
    """The grader can't do its work. The message names the cause and the remedy."""


def shortage(number: int | None) -> str:
    """Say what the machine has run out of, given the errno of an operation in the temporary folder, or return ""."""
    message = _SHORTAGES.get(number or 0, "")
    return message and message.format(tempfile.gettempdir())


def failure_of_run(result: RunResult) -> str:
    """Explain why a run says nothing about its program, or return "" if it does."""
    if result.ending == "lost" and result.status > 0:  # The worker has printed a traceback.
        return BUG
    return shortage(result.status) if result.ending == "failed" else ""


def diagnose(error: Exception) -> str:
    """Describe an exception in one line. If it is a bug, also print its traceback."""
    if isinstance(error, GraderError):
        return str(error)
    if isinstance(error, OSError) and (problem := shortage(error.errno)):
        return problem
    traceback.print_exception(error)
    return BUG


def exit_message(error: Exception) -> str:
    """Like `diagnose`, for an exception that ends a command. Raises OSError if stdout is the cause."""
    if isinstance(error, OSError) and not error.filename:
        print(flush=True)  # A flush alone may have nothing left to write.
    message = diagnose(error)
    names = [note.removeprefix(_NOTE) for note in getattr(error, "__notes__", ()) if note.startswith(_NOTE)]
    return f"{names[0]}: {message}" if names and message == BUG else message


@contextmanager
def concerning(submission: str) -> Iterator[None]:
    """Add the name of a submission to any exception of the body, for its traceback and for `exit_message`."""
    try:
        yield
    except Exception as error:
        error.add_note(_NOTE + submission)
        raise
