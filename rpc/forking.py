"""Forking a process that keeps nothing of its parent's except the descriptors that it is given.

While a child held a copy of its parent's socket, nobody would see that connection close.
"""

from __future__ import annotations

import os
import resource
import signal
import socket
import sys
from collections.abc import Callable, Iterable
from contextlib import suppress
from itertools import pairwise

from rpc import transport

if sys.platform != "darwin":  # on macOS, merely importing it can crash the processes that are forked later
    from setproctitle import setproctitle

MAX_DESCRIPTORS = 10_240 if sys.platform == "darwin" else 65_536
"""The highest descriptor limit that a run requests."""

TERMINAL_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGTSTP)
"""The signals that a terminal sends to every process started from it."""


def raise_descriptor_limit() -> None:
    """Raise the descriptor limit for this process and its children. The usual 1,024 allows about 500 servers."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = MAX_DESCRIPTORS if hard == resource.RLIM_INFINITY else min(hard, MAX_DESCRIPTORS)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


_inherited: tuple[int, ...] = ()


def inherit(*descriptors: int) -> None:
    """Keep these descriptors open in all descendants that are forked from now on."""
    global _inherited
    _inherited = descriptors


def fork(
    title: str,
    keep: Iterable[int],
    main: Callable[[], object],
    on_error: Callable[[BaseException], object],
    new_session: bool = False,
) -> int:
    """Fork a process that runs *main* and exits, and return its id. Raises OSError.

    `ps` shows the child as *title*. It keeps only the descriptors in *keep* and those given to `inherit`. Its standard
    streams are /dev/null, except for stderr if DAADKVS_DEBUG is set, so it reports an exception by calling *on_error*.
    With *new_session*, it leads its own session, and discards signals that reached its parent's group before that.
    """
    blocked = signal.pthread_sigmask(signal.SIG_BLOCK, TERMINAL_SIGNALS)
    child = -1  # stays -1 if the fork fails
    try:
        child = os.fork()
    finally:
        if child:
            signal.pthread_sigmask(signal.SIG_SETMASK, blocked)
    if child:
        return child
    status = 1
    try:
        _detach(title, keep, new_session)
        main()
        status = 0
    except (KeyboardInterrupt, SystemExit):
        pass
    except BaseException as error:
        if "DAADKVS_DEBUG" in os.environ:
            sys.excepthook(*sys.exc_info())
        on_error(error)
    finally:
        os._exit(status)


def fork_listening(
    title: str, address: str, keep: Iterable[int], main: Callable[[transport.Listener], object]
) -> tuple[int, str] | str:
    """Fork a process that runs *main* with a listener. Return its id and address, or an error message.

    If the child fails before accepting a connection, it sends the reason to its first caller.
    """
    listener = None
    try:
        listener = bound = transport.listen(address)

        def serve() -> None:
            bound.listen(socket.SOMAXCONN)  # again, so that callers see this process as their peer, not its parent
            main(bound)

        pid = fork(title, (bound.fileno(), *keep), serve, lambda error: transport.refuse_first_caller(bound, error))
        return pid, bound.address
    except (OSError, MemoryError) as error:
        if listener is not None:
            transport.discard(address)
        return f"can't start a process: {transport.describe_error(error)}"
    finally:
        if listener is not None:
            listener.close()


def exit_signal_of(wait_status: int) -> int:
    """Return the signal that killed a child, given its status from `waitpid`, or 0 if it exited by itself."""
    return os.WTERMSIG(wait_status) if os.WIFSIGNALED(wait_status) else 0


def _detach(title: str, keep: Iterable[int], new_session: bool) -> None:
    transport.set_interrupt_fd(None)
    if new_session:
        os.setsid()
        for signum in TERMINAL_SIGNALS:
            signal.signal(signum, signal.SIG_IGN)  # discards pending signals
    for signum in TERMINAL_SIGNALS:
        signal.signal(signum, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    null = os.open(os.devnull, os.O_RDWR)
    for standard in (0, 1) if "DAADKVS_DEBUG" in os.environ else (0, 1, 2):
        os.dup2(null, standard)
    kept = sorted({2, *keep, *_inherited, _highest_descriptor() + 1})
    for low, high in pairwise(descriptor for descriptor in kept if descriptor >= 2):
        os.closerange(low + 1, high)
    if sys.platform != "darwin":
        setproctitle(title)


def _highest_descriptor() -> int:
    """Return a number that no open descriptor exceeds. A sandbox may have neither directory that lists them."""
    for directory in ("/proc/self/fd", "/dev/fd"):
        with suppress(OSError):
            return max(map(int, os.listdir(directory)), default=MAX_DESCRIPTORS)
    return MAX_DESCRIPTORS
