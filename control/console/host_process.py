"""Leave a program that runs the master in its own process, such as Jupyter, as it was."""

import gc
import os
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from base import environment
from base.diagnostics.debugging import BASIC_REPL
from base.system.stop_signals import STOP_SIGNALS


@contextmanager
def restored() -> Iterator[None]:
    """In a host, undo the block's changes to signal handlers, hooks, streams, the umask and the garbage collector."""
    if not environment.is_hosted():
        yield
        return
    handlers = {signum: signal.getsignal(signum) for signum in (*STOP_SIGNALS, signal.SIGCHLD)}
    hooks = sys.stdin, sys.stdout, sys.breakpointhook, sys.unraisablehook, threading.excepthook
    blocked, umask = signal.pthread_sigmask(signal.SIG_BLOCK, ()), os.umask(0o077)
    had_basic_repl = bool(os.environ.get(BASIC_REPL))
    try:
        yield
    finally:
        for signum, handler in handlers.items():
            signal.signal(signum, handler or signal.SIG_DFL)
        sys.stdin, sys.stdout, sys.breakpointhook, sys.unraisablehook, threading.excepthook = hooks
        signal.pthread_sigmask(signal.SIG_SETMASK, blocked)
        os.umask(umask)
        gc.unfreeze()
        if not had_basic_repl:
            os.environ.pop(BASIC_REPL, None)
