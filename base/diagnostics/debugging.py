"""Support for those who change the code: tracebacks of bugs, `breakpoint()`, and timeouts that wait for a debugger.

Theory of operation
-------------------
The local processes of a run share two files in its directory, which an unmodified run never creates:

- `bug` is created by a process that reports an uncaught exception. The master then exits with status 1.
- `breakpoint` is locked while pdb prompts (terminal_pdb.py). No call times out meanwhile, and the master leaves the
  terminal alone.

Other debuggers can't take that lock. For them, DAADKVS_DEBUG=1 turns the timeouts of calls off for the whole run.
"""

import errno
import fcntl
import io
import os
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

from base.diagnostics import debuggers, tagged_output
from base.formats.validation import is_rejection
from base.formats.wal import StorageError

SHORTAGES = (errno.ENOMEM, errno.EAGAIN, errno.EMFILE, errno.ENFILE, errno.ENOSPC, errno.EDQUOT)

SPARE_BYTES = 1 << 20

BASIC_REPL = "PYTHON_BASIC_REPL"
"""The variable that turns off pdb's line editor, which would make the terminal raw at every later SIGCONT."""

_run_directory: str | None = None  # None outside a run, and on other machines
_terminal: str | None = None
_is_local = False
_reported: set[tuple[str, int | None]] = set()  # files and lines
_reporting = threading.Lock()


def begin(run_directory: str, is_local: bool) -> None:
    """Set this process up for a run, and with it all that are forked later. A run *is_local* without other machines."""
    global _run_directory, _terminal, _is_local
    _run_directory, _is_local = run_directory, is_local
    with suppress(OSError):  # forked processes have no controlling terminal, so they need its name
        _terminal = next((os.ttyname(fd) for fd in (0, 2, 1) if os.isatty(fd)), None)


def end() -> bool:
    """Make all timeouts count again, for the shutdown. Return whether any process has reported a bug."""
    global _run_directory
    found, _run_directory = has_bug(), None
    return found


def has_bug() -> bool:
    """Return whether any local process of the run has reported a bug."""
    return _run_directory is not None and os.path.exists(f"{_run_directory}/bug")


def install_hooks() -> None:
    """Report the uncaught exceptions of all threads, and take over `breakpoint()` unless a debugger has."""
    threading.excepthook = lambda details: report_bug(details.exc_value)
    if sys.breakpointhook is sys.__breakpointhook__:
        sys.breakpointhook = _breakpoint
    os.environ[BASIC_REPL] = "1"


# -- bugs --------------------------------------------------------------------------------------------------


def report_bug(error: BaseException | None) -> None:
    """Print the traceback of an uncaught exception if it is a bug, once for each place in this process.

    Call this before another process can see the failure, because the master kills a process that fails. On return,
    the traceback has been written, even if another thread was first to report it.
    """
    if error is None or not _is_bug(error):
        return
    with _reporting, suppress(OSError, MemoryError):
        bytes(SPARE_BYTES)  # a lack of memory can also surface as another error, such as RuntimeError
        import traceback  # most runs never need it

        frames = traceback.extract_tb(error.__traceback__)
        place = (frames[-1].filename, frames[-1].lineno) if frames else (repr(error), None)
        if place not in _reported:
            _reported.add(place)
            tagged_output.write_lines("".join(traceback.format_exception(error)))
        if _run_directory is not None:
            os.close(os.open(f"{_run_directory}/bug", os.O_CREAT | os.O_WRONLY, 0o600))


def _is_bug(error: BaseException) -> bool:
    """Tell bugs from a lack of resources, quitting pdb, and a malformed message that may be from another machine."""
    is_shortage = isinstance(error, MemoryError | StorageError) or getattr(error, "errno", None) in SHORTAGES
    is_exit = not isinstance(error, Exception) or debuggers.is_quit(error)
    return not (is_shortage or is_exit or (is_rejection(error) and not _is_local))


# -- debuggers ---------------------------------------------------------------------------------------------


def suspends_timeouts() -> bool:
    """Return whether a process that doesn't answer may be waiting in a debugger."""
    return is_prompting() or (_run_directory is not None and debuggers.is_requested())


def is_prompting() -> bool:
    """Return whether pdb is waiting for a command in some process of the run."""
    if _run_directory is None:
        return False
    try:
        with open(f"{_run_directory}/breakpoint", "rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return False


@contextmanager
def _prompting() -> Iterator[None]:
    """Hold the lock that `is_prompting` tests. One thread of the run has it at a time."""
    with open(f"{_run_directory}/breakpoint", "ab") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def _breakpoint(*, header: str | None = None, **options: Any) -> None:
    caller = sys._getframe(1)
    if _terminal is None or _run_directory is None:
        place = f"{caller.f_code.co_filename}, line {caller.f_lineno}"
        tagged_output.write_lines(f"skipped the breakpoint in {place}: pdb needs a terminal on the master's machine")
        return
    from base.diagnostics.terminal_pdb import TerminalPdb  # pdb is slow to import

    TerminalPdb(_terminal, _prompting, header).set_trace(caller, **options)


class NoInput(io.StringIO):
    """An empty `sys.stdin`. It tells a plain pdb to continue, which would take the end of its input for `quit`."""

    def readline(self, size: int = -1, /) -> str:  # type: ignore[override]
        if sys._getframe(1).f_globals.get("__name__") not in ("cmd", "pdb"):
            return ""
        tagged_output.write_lines("pdb.set_trace() can't reach the terminal, and is skipped; use breakpoint() instead")
        return "continue\n"
