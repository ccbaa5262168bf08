"""Low-level access to the user's terminal.

A terminal can disappear at any time. Writes are then discarded, and reads return end of file, which ends the run.
"""

import fcntl
import os
import signal
import struct
import termios
import time
import tty
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from base.diagnostics import debugging
from base.system.descriptors import write_fully
from base.system.display import PASTE_OFF, PASTE_ON
from base.system.foreground import is_in_foreground

ERASE_LINE = "\r\x1b[K"

EOF_KEYS = (b"\x04", b"\x00")
"""Ctrl-D, as it is read in cbreak mode. It is NUL if it was typed in canonical mode."""

DEFAULT_COLUMNS = 80
DEFAULT_ROWS = 24

DEBUGGER_POLL_SECONDS = 0.05


def open_for_writing() -> int:
    """Return a descriptor for the terminal: stderr, or the controlling terminal if stderr is redirected."""
    if not os.isatty(2):
        with suppress(OSError):
            return os.open("/dev/tty", os.O_WRONLY | os.O_CLOEXEC)
    return 2


def supports_ansi(fd: int) -> bool:
    """Check whether a descriptor is a terminal that understands escape sequences."""
    return os.isatty(fd) and os.environ.get("TERM", "") not in ("", "dumb", "unknown")


def supports_colour(fd: int) -> bool:
    """Check whether output to a descriptor should be coloured."""
    return supports_ansi(fd) and not os.environ.get("NO_COLOR")


def size(fd: int) -> os.terminal_size:
    """Return the size of a terminal, or the default size if it reports none."""
    try:
        columns, rows = os.get_terminal_size(fd)
    except OSError:
        columns = rows = 0
    return os.terminal_size((columns or DEFAULT_COLUMNS, rows or DEFAULT_ROWS))


def write(fd: int, text: str) -> None:
    """Write text to a terminal."""
    with suppress(OSError):
        write_fully(fd, text.encode("utf-8", "surrogateescape"))


def draw(fd: int, text: str) -> None:
    """Draw or erase a progress line. In the background, do nothing, because the user is typing in that line."""
    if is_in_foreground(fd):
        write(fd, text)


def read(limit: int) -> bytes:
    """Wait for input on stdin and return up to *limit* bytes, or b"" at end of file."""
    try:
        return os.read(0, limit)
    except OSError:
        return b""


def wait_for_debugger() -> bool:
    """Wait while pdb, in some process of the run, is reading from the terminal. Return whether it was."""
    was_prompting = False
    while debugging.is_prompting():
        was_prompting = True
        time.sleep(DEBUGGER_POLL_SECONDS)
    return was_prompting


def pending_bytes() -> int:
    """Count the bytes that are waiting on stdin."""
    try:
        return int(struct.unpack("i", fcntl.ioctl(0, termios.FIONREAD, struct.pack("i", 0)))[0])
    except OSError:
        return 0


@contextmanager
def cbreak_mode(resumed: Callable[[], None] | None = None) -> Iterator[None]:
    """Deliver keys one by one and without echo in this block. Ctrl-C still sends SIGINT.

    A shell resets the mode after Ctrl-Z. If *resumed* is given, `fg` restores the mode and then calls it.
    """
    try:
        saved = termios.tcgetattr(0)
    except termios.error:
        yield
        return
    changed = [*saved]
    changed[tty.LFLAG] &= ~(termios.ICANON | termios.ECHO | termios.IEXTEN)
    termios.tcsetattr(0, termios.TCSADRAIN, changed)

    def resume(*_: object) -> None:
        assert resumed is not None
        with suppress(termios.error):  # after `bg`, this stops us again, and the SIGCONT of `fg` interrupts it
            termios.tcsetattr(0, termios.TCSADRAIN, changed)
            resumed()

    handler = signal.signal(signal.SIGCONT, resume if resumed else signal.SIG_DFL)
    try:
        yield
    finally:
        signal.signal(signal.SIGCONT, handler)
        with suppress(termios.error):
            termios.tcsetattr(0, termios.TCSADRAIN, saved)


@contextmanager
def bracketed_paste(fd: int, resumed: Callable[[], None]) -> Iterator[None]:
    """Have the terminal mark pasted text in this block, so that its tabs don't act as keys.

    SIGTSTP (Ctrl-Z) and SIGQUIT give the terminal back to a program that may not expect the marks, so they end this
    mode. `fg` restores it, and then calls *resumed*.
    """

    def leave(signum: int, _: object) -> None:
        draw(fd, PASTE_OFF)
        with _restoring_mode():  # the shell resets it, and the marks would be echoed
            signal.signal(signum, signal.SIG_DFL)
            signal.raise_signal(signum)
            signal.signal(signum, leave)
        draw(fd, PASTE_ON)
        resumed()

    signals = [signum for signum in (signal.SIGTSTP, signal.SIGQUIT) if signal.getsignal(signum) == signal.SIG_DFL]
    try:
        for signum in signals:
            signal.signal(signum, leave)
        draw(fd, PASTE_ON)
        yield
    finally:
        draw(fd, PASTE_OFF)
        for signum in signals:
            signal.signal(signum, signal.SIG_DFL)


@contextmanager
def _restoring_mode() -> Iterator[None]:
    """Restore the terminal's mode after this block, unless the terminal is gone or belongs to another job."""
    saved = None
    with suppress(termios.error):
        saved = termios.tcgetattr(0)
    yield
    if saved is not None and is_in_foreground(0):
        with suppress(termios.error):
            termios.tcsetattr(0, termios.TCSADRAIN, saved)
