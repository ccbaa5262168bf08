"""Hold gossip back until the input pauses, so that a script prints the same from a file and through a pipe.

Theory of operation
-------------------
An input *pauses* when it is open and has nothing to read. A file never does, and neither does a closed pipe. But the
master can overtake a writer that is not pausing, so an empty pipe is judged by the last read:

    the last read was                   the writer may be        it is a pause if the input stays empty
    whole lines, less than a block      waiting for answers      until the master has executed them
    whole lines, a block or more        waiting, or streaming    for `PAUSE_SECONDS` after all such reads together
    a full buffer, or part of a line    streaming                for `PAUSE_SECONDS` after that read

Pauses count only after the first command: a writer may print a comment and then take a while to generate its script.

The second row adds up, because a program that sends blocks and waits for their answers never leaves one long gap. The
input is also checked between commands, because the writer may sleep while the master is busy.

Reading ahead to find the end would be simpler, but it removes the back-pressure on the writer, whose sleeps would then
no longer fall between the commands that they separate.
"""

import os
import select
import signal
import stat
import time
from collections.abc import Callable

from base.system.descriptors import wait_for
from control.language.line_reader import READ_BYTES, LineReader

BLOCK_BYTES = 4096
"""The smallest read that suggests a streaming writer. Buffered output is written in blocks of at least this size."""

PAUSE_SECONDS = 0.8
"""How long a streaming writer may leave the input empty. It is less than the gossip interval, so gossip isn't late."""

ENDLESS_SECONDS, ENDLESS_LINES = 10.0, 100_000
"""An input that is still open after both of these seems endless, and no longer holds gossip back.

By time alone, what a piped file prints would depend on the speed of the machine.
"""

WARNING = (
    f"the input is still open after {ENDLESS_SECONDS:g} s and {ENDLESS_LINES:,} lines without a pause, so gossip "
    "starts now and answers may depend on timing; use `< FILE` for repeatable answers, or set --gossip-interval"
)

_CLOSED = select.POLLHUP | getattr(select, "POLLRDHUP", 0)  # Linux reports a half-closed socket only as POLLRDHUP


class GossipHold:
    """Watches the scripts of a run, one after another, and releases gossip at the first pause."""

    def __init__(self, is_held: Callable[[], bool], release: Callable[[], None], warn: Callable[[str], None]) -> None:
        """*is_held* says whether gossip is still held back, since commands can end that too."""
        self._is_held = is_held
        self._release = release
        self._warn = warn
        self._reader: LineReader | None = None  # None if the current script can't pause
        self._has_begun = False  # whether any script has had a command
        self._since: float | None = None  # when the current script was first checked after that
        self._empty_seconds = 0.0  # the total, while the writer may have been waiting for answers
        self._counted_until = 0.0

    def watch(self, reader: LineReader) -> None:
        """Start watching the next script."""
        self._reader = None if is_complete(reader.fd) else reader
        self._since = None
        reader.before_wait = self._before_wait

    def open_script(self, path: str) -> int:
        """Open the next script. Waiting for the writer of a FIFO is a pause too. Raises OSError."""
        if not (self._has_begun and self._is_held() and stat.S_ISFIFO(os.stat(path).st_mode)):
            return os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        signal.signal(signal.SIGALRM, lambda *_: self._release())  # `open` has no timeout
        signal.setitimer(signal.ITIMER_REAL, PAUSE_SECONDS)
        try:
            return os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)

    def before_step(self, is_command: bool, lines: int = 1) -> None:
        """Release gossip if the input has paused while the master was busy, or seems endless. Never blocks.

        The step is the last *lines* that were taken from the reader.
        """
        self._has_begun |= is_command
        self._check(may_wait=False, pending_lines=lines)

    def _before_wait(self) -> None:
        """Wait for input as long as that is not a pause, and then release gossip."""
        self._check(may_wait=True, pending_lines=0)

    def _check(self, may_wait: bool, pending_lines: int) -> None:
        reader = self._reader
        if reader is None or not self._has_begun or not self._is_held():
            return
        self._since = self._since or time.monotonic()
        if self._has_paused(reader, may_wait):
            self._release()
        elif time.monotonic() - self._since >= ENDLESS_SECONDS and reader.consumed - pending_lines >= ENDLESS_LINES:
            self._reader = None
            if not is_complete(reader.fd):
                self._warn(WARNING)
                self._release()

    def _has_paused(self, reader: LineReader, may_wait: bool) -> bool:
        now = time.monotonic()
        if wait_for(reader.fd, select.POLLIN, 0):
            return False
        may_await_answers = 0 < reader.last_read_bytes < READ_BYTES and not reader.is_within_line
        if may_wait and may_await_answers and reader.last_read_bytes < BLOCK_BYTES:
            return True
        since = max(reader.last_read_time, self._counted_until)
        left = since + PAUSE_SECONDS - (self._empty_seconds if may_await_answers else 0.0) - now
        if left <= 0 or (may_wait and not wait_for(reader.fd, select.POLLIN, left)):
            return True
        if may_await_answers:
            self._counted_until = time.monotonic()
            self._empty_seconds += self._counted_until - since
        return False


def is_complete(fd: int) -> bool:
    """Check whether an input is a regular file, or a pipe or socket that its writer has closed."""
    if stat.S_ISREG(os.fstat(fd).st_mode):
        return True
    poller = select.poll()
    poller.register(fd, select.POLLIN | _CLOSED)  # without POLLIN, macOS misses the hang-up of a pipe that holds data
    return any(events & _CLOSED for _, events in poller.poll(0))
