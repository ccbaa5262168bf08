"""Handle the signals that stop a run. At the prompt, SIGINT only interrupts the current line or command."""

import signal
import sys
from types import FrameType
from typing import NoReturn

from base.diagnostics import debuggers
from base.system.stop_signals import STOP_SIGNALS


class Stop(BaseException):
    """A request to stop the run. Like KeyboardInterrupt, it is not an error and passes through `except Exception`."""

    def __init__(self, signum: int) -> None:
        self.signum = signum


def reset() -> None:
    """Prepare signal handling. The parent may have left SIGINT or SIGCHLD ignored, which breaks Ctrl-C or waitpid."""
    for signum in (signal.SIGINT, signal.SIGCHLD):
        signal.signal(signum, signal.SIG_DFL)
    sys.unraisablehook = unraisable


def stop(signum: int, _: FrameType | None) -> NoReturn:
    """Handle a signal by raising Stop. Further signals are ignored."""
    ignore()
    raise Stop(signum)


def unraisable(details: sys.UnraisableHookArgs) -> None:
    """Handle an exception that can't propagate, as in a finalizer: print no traceback, and raise a Stop again later."""
    if isinstance(details.exc_value, Stop):
        signum = details.exc_value.signum
        signal.signal(signal.SIGALRM, lambda *_: stop(signum, None))
        # The timer repeats, because a signal that arrives just before a system call does not interrupt it.
        signal.setitimer(signal.ITIMER_REAL, 0.001, 0.05)
    elif debuggers.is_requested():
        sys.__unraisablehook__(details)


def ignore() -> None:
    """Ignore all of `STOP_SIGNALS` from now on."""
    signal.setitimer(signal.ITIMER_REAL, 0)
    for signum in STOP_SIGNALS:
        signal.signal(signum, signal.SIG_IGN)


def install(interrupt: signal._HANDLER) -> None:
    """Make SIGTERM and SIGHUP stop the run, and install *interrupt* as the handler for SIGINT."""
    signal.signal(signal.SIGINT, interrupt)
    for signum in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(signum) != signal.SIG_IGN:  # nohup stays in force
            signal.signal(signum, stop)


def block() -> None:
    """Defer `STOP_SIGNALS` until `unblock` is called."""
    signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)


def unblock() -> None:
    """Deliver `STOP_SIGNALS` again, including those that were deferred."""
    signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP_SIGNALS)
