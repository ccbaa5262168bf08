"""The fork server ("spawner" in `ps`), which starts watchdogs and clients, and the master's handle on it.

Theory of operation
-------------------
Starting Python and importing RPyC takes far longer than a fork. So the master forks the fork server before it opens
anything. The fork server imports the code of every role once, and forks watchdogs and clients on request. (A watchdog
forks its server itself, in order to be its parent.)

These processes form one process group in their own session, so Ctrl-C at the terminal reaches only the master. Their
working directory is the run directory; tools/cleanup.py recognizes them by it and by the session.

When the master exits for any reason, every process sees its connection close. Watchdogs kill their servers and exit.
Clients exit too. The fork server waits for them, removes the run's directories, and kills the rest of the group,
because a frozen process notices nothing.

Two pipes that carry no data serve as *sentinels*. The master reads end of file from one when all other processes are
gone. A process that the master hasn't connected to yet reads end of file from the other when the master is gone.
"""

import gc
import os
import select
import signal
import socket
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Literal, NoReturn

from base.diagnostics import debugging
from base.formats.limits import DYING_SECONDS, END_TIMEOUT_SECONDS, PROBE_SECONDS
from base.processes.forking import exit_signal_of, fork, fork_listening, inherit
from base.rpc import addresses, transport
from base.rpc.fair_deadline import FairDeadline
from base.rpc.stubs import Call, stub
from base.system import process_table
from base.system.deadline import Deadline
from base.system.descriptors import raise_descriptor_limit, wait_for

GC_THRESHOLDS = (100_000, 20, 100)
"""A store consists of many small, long-lived tuples. The default thresholds would double the run time."""

THREAD_STACK_BYTES = 8 << 20
"""The usual default. Otherwise each thread would reserve all of `ulimit -s`, and a few could exhaust `ulimit -v`."""

REAP_LIMIT = 16
"""How many children are checked for having exited at each start."""

RoleName = Literal["watchdog", "client"]

Role = Callable[[transport.Listener, int, str], object]
"""The main function of a forked process. It takes a listener, its id and the run directory."""

Roles = Mapping[RoleName, Role]


class ForkService(transport.Service):
    """The calls that the master makes to the fork server."""

    def __init__(self, roles: Roles, run_directory: str, listen_at: str = "") -> None:
        """Serve *roles*. Children listen in the run directory, or at *listen_at* (see `addresses.new_address`)."""
        self._roles = roles
        self._run_directory = run_directory
        self._listen_at = listen_at or run_directory
        self._children: dict[str, tuple[int, str]] = {}
        """The process id and address of each child, by name."""
        self._exit_signals: dict[int, int] = {}
        """The signal that killed each reaped child, or 0, by process id."""

    def exposed_start(self, role: RoleName, node_id: int, name: str) -> tuple[int, str]:
        """Start a process under a *name* unique in the run. Return its id and address. Raises ResourceLimitError."""
        self._reap()
        started = fork_listening(
            f"{role} {node_id}",
            self._run_directory,
            addresses.new_address(self._listen_at, name),
            (),
            lambda listener: self._roles[role](listener, node_id, self._run_directory),
        )
        self._children[name] = started
        self._exit_signals.pop(started[0], None)
        return started

    def exposed_abandon(self, name: str) -> None:
        """Kill the named process, if it exists, because the master has stopped waiting for it."""
        if name in self._children:
            pid, address = self._children.pop(name)
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)
            addresses.discard(address)

    def exposed_exit_signal(self, pid: int) -> int:
        """Wait briefly for a child that seems to be dying. Return the signal that killed it, or 0."""
        names = [name for name, (child, _) in self._children.items() if child == pid]

        def has_exited(seconds: float) -> bool:
            return Deadline(seconds).poll(lambda: self._try_reap(names[0]), process_table.EXIT_POLL_SECONDS)

        if names:
            FairDeadline(DYING_SECONDS, lambda: [pid]).wait(has_exited)
        return self._exit_signals.pop(pid, 0)

    def _reap(self) -> None:
        """Reap killed children. Each call checks only a few, in rotation, so that a start takes constant time."""
        for name in [*islice(self._children, REAP_LIMIT)]:
            self._try_reap(name)

    def _try_reap(self, name: str) -> bool:
        """Reap a child if it has exited, or else move it to the back of the queue."""
        pid, address = self._children.pop(name)
        exited, status = os.waitpid(pid, os.WNOHANG)
        if exited:
            self._exit_signals[pid] = exit_signal_of(status)
        else:
            self._children[name] = pid, address
        return bool(exited)

    def shut_down(self, remove_folders: Callable[[], None]) -> NoReturn:
        """Wait up to `END_TIMEOUT_SECONDS` for the children, remove the run's directories, and kill the group."""

        def finish(*_: object) -> NoReturn:
            remove_folders()
            os.killpg(0, signal.SIGKILL)
            raise AssertionError("unreachable")

        signal.signal(signal.SIGALRM, finish)
        signal.setitimer(signal.ITIMER_REAL, END_TIMEOUT_SECONDS)
        for pid, _ in self._children.values():
            os.waitpid(pid, 0)
        signal.setitimer(signal.ITIMER_REAL, 0)
        finish()


def prepare_to_fork() -> None:
    """Configure the garbage collector and the threads of all processes that are forked from this one."""
    gc.freeze()
    gc.set_threshold(*GC_THRESHOLDS)
    gc.enable()
    threading.stack_size(THREAD_STACK_BYTES)


def _main(
    sock: socket.socket, load_roles: Callable[[], Roles], run_directory: str, remove_folders: Callable[[], None]
) -> None:
    roles = load_roles()  # once, for all processes that are forked from here
    prepare_to_fork()
    service = ForkService(roles, run_directory)
    fd, on_readable = transport.serve_polled(sock, service)
    try:
        with suppress(EOFError):
            while True:
                wait_for(fd, select.POLLIN)
                on_readable()
        service.shut_down(remove_folders)
    except Exception as error:  # report it before the kill
        debugging.report_bug(error)
        transport.close_with_reason(sock, error)
        raise
    finally:
        os.killpg(0, signal.SIGKILL)


# -- the master's end --------------------------------------------------------------------------------------

_FORK_SERVICE: ForkService = stub()


def start(
    remote: transport.Remote, service_name: str, role: RoleName, node_id: int, name: str, advice: str = ""
) -> tuple[int, str]:
    """Ask a `ForkService` to start a watchdog or client, and return its process id and address.

    *name* must be unique in the run. Errors mention *service_name*, and add *advice* if the service has failed. Raises
    CallError or CallInterruptedError; a process that still starts after that is killed at once.
    """
    try:
        return remote.call(Call(_FORK_SERVICE.exposed_start, role, node_id, name))
    except (transport.CallInterruptedError, transport.UnresponsiveError) as error:
        try:
            remote.notify(Call(_FORK_SERVICE.exposed_abandon, name))
        except transport.CallError:
            pass  # the service is gone, and so are its children
        if isinstance(error, transport.UnresponsiveError):
            raise transport.CallError(f"{service_name} does not answer") from error
        raise
    except transport.RemoteError as error:
        raise transport.CallError(f"{service_name} has failed: {error}{advice}") from error
    except transport.ResourceLimitError:
        raise
    except transport.CallError as failure:
        raise transport.CallError(f"{service_name} is gone{advice}") from failure


def exit_signal(remote: transport.Remote, pid: int) -> int:
    """Ask a `ForkService` which signal has killed its child. Return 0 if none has, or the service doesn't answer."""
    try:
        return remote.call(Call(_FORK_SERVICE.exposed_exit_signal, pid), PROBE_SECONDS)
    except transport.CallError, transport.CallInterruptedError:
        return 0


def kill_in_session(leader: int, pid: int, timeout: float) -> bool:
    """Kill a process if it is in the session of *leader*. Return whether it is gone within *timeout* seconds."""
    return process_table.kill(pid, timeout, lambda pid: os.getsid(pid) == leader)


class ForkServer:
    """The master's handle on the fork server."""

    def __init__(
        self,
        load_roles: Callable[[], Roles],
        run_directory: str,
        remove_folders: Callable[[], None],
        timeout: float,
    ) -> None:
        """Start the fork server. Call this while the process has one thread and few open files.

        The fork server calls *load_roles* to import the code that it runs. It also calls *remove_folders* at the end of
        the run, because the master may have been killed. *timeout* applies to each call, in seconds.
        """
        raise_descriptor_limit()
        ours, theirs = socket.socketpair()
        self._children_sentinel, children_alive = os.pipe()
        master_sentinel, self._master_alive = os.pipe()
        master = os.getpid()

        def main() -> None:
            os.chdir(run_directory)
            inherit(children_alive, master_sentinel)
            addresses.allow_master(master, master_sentinel)
            _main(theirs, load_roles, run_directory, remove_folders)

        self.pid = fork(
            "spawner",
            run_directory,
            (theirs.fileno(), children_alive, master_sentinel),
            main,
            lambda error: transport.close_with_reason(theirs, error),
            new_session=True,
        )
        """The fork server's process id, which is also its session id."""
        theirs.close()
        os.close(children_alive)
        os.close(master_sentinel)
        self._remote = transport.Remote(ours, timeout)
        self._remote.awaited = lambda: [self.pid]
        self._was_used = False

    def start(self, role: RoleName, node_id: int, name: str) -> tuple[int, str]:
        """Start a watchdog or client; see the function `start`."""
        self._was_used = True
        return start(self._remote, "the fork server", role, node_id, name, "; restart Daadkvs")

    def exit_signal(self, pid: int) -> int:
        """Return the signal that has killed a watchdog or client, or 0."""
        return exit_signal(self._remote, pid)

    def kill(self, pid: int, timeout: float) -> bool:
        """Kill any process of this run, and return whether it is gone within *timeout* seconds.

        This works even if its parent and the fork server are unresponsive.
        """
        return FairDeadline(timeout, lambda: [pid]).wait(lambda seconds: kill_in_session(self.pid, pid, seconds))

    def end(self, timeout: float) -> None:
        """Wait for all processes to exit now that they are disconnected. Kill those left after *timeout* seconds.

        A process in uninterruptible sleep or a frozen cgroup dies only when it wakes. It gets another *timeout*.
        """
        self._remote.close()
        os.close(self._master_alive)
        if not self._was_used:
            os.kill(self.pid, signal.SIGKILL)  # it has no children, and may still be importing
        all_exited = partial(wait_for, self._children_sentinel, select.POLLIN)
        after_kill = Deadline(timeout)
        if not Deadline(timeout).wait(all_exited):
            with suppress(ProcessLookupError, PermissionError):  # macOS gives the latter if all are already exiting
                os.killpg(self.pid, signal.SIGKILL)
            after_kill.wait(all_exited)
        after_kill.poll(lambda: os.waitpid(self.pid, os.WNOHANG)[0], process_table.EXIT_POLL_SECONDS)
        os.close(self._children_sentinel)
