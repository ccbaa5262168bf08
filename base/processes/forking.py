"""Forking a process that keeps nothing of its parent's except the descriptors that it is given.

While a child held a copy of its parent's socket, nobody would see that connection close. Only stderr is shared,
for prints and tracebacks. If the master is killed, its stderr therefore stays open until all others have exited.
"""

import os
import signal
import socket
import sys
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from itertools import pairwise

from base.diagnostics import debuggers, debugging, module_output, tagged_output
from base.rpc import addresses, interrupts, transport
from base.system.descriptors import open_files, possible_descriptors
from base.system.stop_signals import STOP_SIGNALS

setproctitle: Callable[[str], None] | None = None
if sys.platform != "darwin":  # on macOS, merely importing it can crash the processes that are forked later
    with suppress(ModuleNotFoundError):  # titles are optional
        from setproctitle import setproctitle


TERMINAL_SIGNALS = (*STOP_SIGNALS, signal.SIGTSTP)
"""The signals that a terminal sends to every process started from it."""


_inherited: tuple[int, ...] = ()


def inherit(*descriptors: int) -> None:
    """Keep these descriptors open in all descendants that are forked from now on."""
    global _inherited
    _inherited = descriptors


def fork(
    name: str,
    run_directory: str,
    keep: Iterable[int],
    main: Callable[[], object],
    on_error: Callable[[BaseException], object],
    new_session: bool = False,
) -> int:
    """Fork a process that runs *main* and exits, and return its id. Raises OSError.

    `ps` shows the child with its *name* and *run_directory*. It keeps only stderr, the descriptors in *keep*, those
    given to `inherit`, and the files of base/diagnostics/module_output.py. What it prints goes to stderr, tagged with
    its name. An exception is passed to *on_error*.

    With *new_session*, it leads its own session, and discards signals that reached its parent's group before that.
    """
    module_output.flush()  # or the child would write it again
    known = open_files() if debuggers.is_requested() else None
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
        if known is not None:  # a debugger that follows forks has just opened a connection for the child
            keep = [*keep, *(descriptor for descriptor, _ in open_files() - known)]
        _detach(name, run_directory, keep, new_session)
        main()
        status = 0
    except KeyboardInterrupt, SystemExit:
        pass
    except BaseException as error:
        debugging.report_bug(error)
        on_error(error)
    finally:
        os._exit(status)


def fork_listening(
    name: str, run_directory: str, address: str, keep: Iterable[int], main: Callable[[transport.Listener], object]
) -> tuple[int, str]:
    """Fork a process that runs *main* with a listener. Return its id and address. Raises ResourceLimitError.

    If the child fails before accepting a connection, it sends the reason to its first caller.
    """
    listener = None
    try:
        listener = bound = addresses.listen(address)

        def serve() -> None:
            bound.listen(socket.SOMAXCONN)  # again, so that callers see this process as their peer, not its parent
            main(bound)

        pid = fork(name, run_directory, (bound.fileno(), *keep), serve, partial(transport.refuse_first_caller, bound))
        return pid, bound.address
    except (OSError, MemoryError) as error:
        if listener is not None:
            addresses.discard(address)
        raise transport.ResourceLimitError(f"can't start a process: {transport.describe_error(error)}") from error
    finally:
        if listener is not None:
            listener.close()


def exit_signal_of(wait_status: int) -> int:
    """Return the signal that killed a child, given its status from `waitpid`, or 0 if it exited by itself."""
    return os.WTERMSIG(wait_status) if os.WIFSIGNALED(wait_status) else 0


def _detach(name: str, run_directory: str, keep: Iterable[int], new_session: bool) -> None:
    tagged_output.process = name
    sys.stdin, sys.stdout, sys.stderr = debugging.NoInput(), tagged_output.stream, tagged_output.stream
    interrupts.set_interrupt_fd(None)
    if new_session:
        os.setsid()
        for signum in TERMINAL_SIGNALS:
            signal.signal(signum, signal.SIG_IGN)  # discards pending signals
    for signum in TERMINAL_SIGNALS:
        signal.signal(signum, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    null = os.open(os.devnull, os.O_RDWR)
    for standard in (0, 1):
        os.dup2(null, standard)
    given = {2, *keep, *_inherited}
    module_output.replace_foreign(null, given)
    kept = sorted({*given, *module_output.descriptors(), max(possible_descriptors()) + 1})
    for low, high in pairwise(descriptor for descriptor in kept if descriptor >= 2):
        os.closerange(low + 1, high)
    if setproctitle is not None:
        setproctitle(f"daadkvs {name} ({run_directory})")
