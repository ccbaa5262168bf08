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


class GraderError(Exception):
    """The grader can't do its work. The message names the cause and the remedy."""


class BugError(GraderError):
    """Daadkvs itself has failed, and a traceback has been printed."""

    def __init__(self) -> None:
        super().__init__("a bug in Daadkvs stopped the grading; please report it with its traceback")


def shortage(number: int | None) -> str:
    """Say what the machine has run out of, given the errno of an operation in the temporary folder, or return ""."""
    message = _SHORTAGES.get(number or 0, "")
    return message and message.format(tempfile.gettempdir())


def failure_of_run(result: RunResult) -> GraderError | None:
    """Explain why a run says nothing about its program, or return None if it does."""
    if result.ending == "lost" and result.status > 0:  # The worker has printed a traceback.
        return BugError()
    if result.ending == "failed" and (problem := shortage(result.status)):
        return GraderError(problem)
    return None


def diagnose(error: Exception) -> GraderError:
    """Describe an exception in one line. If it is a bug, also print its traceback."""
    if isinstance(error, GraderError):
        return error
    if isinstance(error, OSError) and (problem := shortage(error.errno)):
        return GraderError(problem)
    traceback.print_exception(error)
    return BugError()


def exit_message(error: Exception) -> str:
    """Like `diagnose`, for an exception that ends a command. Raises OSError if stdout is the cause."""
    if isinstance(error, OSError) and not error.filename:
        print(flush=True)  # A flush alone may have nothing left to write.
    failure, submission = diagnose(error), vars(error).get("submission")
    return f"{submission}: {failure}" if submission and isinstance(failure, BugError) else str(failure)


@contextmanager
def concerning(submission: str) -> Iterator[None]:
    """Add the name of a submission to any exception of the body, for its traceback and for `exit_message`."""
    try:
        yield
    except Exception as error:
        error.add_note(f"while grading {submission}")
        vars(error).setdefault("submission", submission)
        raise
