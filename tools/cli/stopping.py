"""Stop a tool on a signal without leaving a process or half an output."""

import os
import signal
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from types import FrameType
from typing import NoReturn, Self

from base.system.stop_signals import STOP_SIGNALS, deferred_signals

die_with_parent: Callable[[], None] | None = None
with suppress(ImportError):  # Python can be built without ctypes
    from tools.grading.running.isolation import die_with_parent

END_TIMEOUT_SECONDS = 5.0
"""The grace period between asking a master to stop, and SIGKILL."""


def try_to_die_with_parent() -> None:
    """Ask for SIGKILL when the thread that started this process exits. Only Linux can do that."""
    if die_with_parent is not None:
        with suppress(OSError):  # a sandbox may forbid it
            die_with_parent()


class SignalRelay:
    """Passes SIGINT, SIGTERM and SIGHUP on to child processes, within a `with` block in the main thread.

    Once the children have exited, the signal has its usual effect on this process. An ignored signal stays ignored.
    Children that are still running at the end of the block get SIGTERM. One that outlasts `END_TIMEOUT_SECONDS` is
    killed.
    """

    def __init__(self) -> None:
        self.children: set[int] = set()
        """The pids. Start and add a child under `deferred_signals`, and remove it when it has been reaped."""
        self._pid = os.getpid()
        self._mask = signal.pthread_sigmask(signal.SIG_BLOCK, ())
        relayed = [signum for signum in STOP_SIGNALS if signal.getsignal(signum) not in (signal.SIG_IGN, None)]
        self._handlers = {signum: signal.getsignal(signum) for signum in relayed}

    def __enter__(self) -> Self:
        for signum in self._handlers:
            signal.signal(signum, self._relay)
        return self

    def __exit__(self, *_: object) -> None:
        self._finish(signal.SIGTERM)

    def prepare_child(self) -> None:
        """In a new child, undo the signal handling that it has inherited, and make it die with its parent."""
        try_to_die_with_parent()
        if os.getppid() != self._pid:  # the parent has died already
            os._exit(1)
        for signum in self._handlers:
            signal.signal(signum, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_SETMASK, self._mask)

    def _relay(self, signum: int, _: FrameType | None) -> NoReturn:
        self._finish(signum)
        signal.raise_signal(signum)
        sys.exit(128 + signum)  # a container's first process survives a signal that it doesn't handle

    def _finish(self, signum: int) -> None:
        """Signal the children, wait for them, and restore the handlers. A child may have been reaped a moment ago."""
        with deferred_signals():
            for pid in self.children:
                with suppress(ProcessLookupError):
                    os.kill(pid, signum)
            deadline = time.monotonic() + END_TIMEOUT_SECONDS
            while self.children:
                _reap(self.children.pop(), deadline)
            for number, handler in self._handlers.items():
                signal.signal(number, handler)


def _reap(pid: int, deadline: float) -> None:
    """Wait for a child to exit, and kill it at the *deadline*."""
    with suppress(ChildProcessError, ProcessLookupError):
        while not os.waitpid(pid, os.WNOHANG)[0]:
            if time.monotonic() >= deadline:
                os.kill(pid, signal.SIGKILL)
            time.sleep(0.005)
