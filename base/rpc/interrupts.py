"""Interrupting the wait for an answer, as Ctrl-C does at the prompt."""

import os
import select
import time


class CallInterruptedError(Exception):
    """A wait was interrupted through the descriptor given to `set_interrupt_fd`."""


DEFERRED_POLL_SECONDS = 0.02
"""How often a wait checks whether an interrupt is still deferred. The descriptor stays readable, so it can't tell."""

_interrupt_fd: int | None = None
_deferred_until = 0.0  # on the monotonic clock


def set_interrupt_fd(fd: int | None) -> None:
    """Make new connections raise CallInterruptedError instead of waiting while *fd* is readable (None: never).

    Only the wait for an answer is interrupted. The call has been sent by then, and the peer runs it before any later
    one. An answer that has already arrived is still returned.
    """
    global _interrupt_fd
    _interrupt_fd = fd


def interrupt_fd() -> int | None:
    """Return the descriptor that `set_interrupt_fd` has set."""
    return _interrupt_fd


def defer_interrupts(seconds: float) -> None:
    """Let waits ignore an interrupt for the next *seconds*; it stays pending. 0 ends this, even for a current wait."""
    global _deferred_until
    _deferred_until = time.monotonic() + seconds


def _is_deferred() -> bool:
    return time.monotonic() < _deferred_until


def check_interrupt() -> None:
    """Raise CallInterruptedError if an interrupt is pending and not deferred. This is for waits other than calls."""
    if _interrupt_fd is not None and not _is_deferred() and select.select([_interrupt_fd], [], [], 0)[0]:
        raise CallInterruptedError


def clear_interrupt() -> None:
    """Clear a pending interrupt, so that waits block again."""
    if _interrupt_fd is not None:
        os.read(_interrupt_fd, 4096)
