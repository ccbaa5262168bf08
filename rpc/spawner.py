"""Starting processes: how one is forked, and the spawner, which has everything imported and forks all others.

May live here: what every forked process has in common, the spawner and the master's end of it, and what a server is
started with. May not: what the processes then do, nor an import of them: they are handed in.

Theory of operation
-------------------
Starting Python and importing RPyC takes far longer than a fork. So the master forks the spawner first of all, before it
opens anything. The spawner imports what every role needs, and then forks watchdogs and clients when the master asks for
them. (A watchdog forks its server itself, in order to be its parent.)

All of them are one process group in a session of their own, so a Ctrl-C at the terminal reaches the master alone.
Their current folder is the run directory; control/cleanup.py recognizes them by that folder and by the session.
When the master is gone, for whatever reason, each process sees its connection end: watchdogs kill their servers and
end, clients end, and the spawner waits for them all, removes the run's folders, and kills what is left of the group,
since a frozen process can't see anything.

A forked process keeps no descriptor of its parent's except those that it is given. While it held a copy of a socket,
nobody would see that connection end.

Each process holds the ends of two pipes, over which nothing is sent. The master has the other ends. When it reads the
end of the first pipe, all others are gone. A process to which the master has not yet connected reads the end of the
second when the master is gone.
"""

from __future__ import annotations

import gc
import os
import resource
import select
import signal
import socket
import sys
from collections.abc import Callable, Iterable, Mapping
from itertools import islice
from typing import Any, Literal, NamedTuple, NoReturn, get_type_hints

from formats import validation
from formats.limits import END_TIMEOUT_SECONDS
from protocol.batch import ANSWER_BYTES
from protocol.shaping import NO_SHAPE
from rpc import process_table, transport
from rpc.deadline import Deadline

if sys.platform != "darwin":  # on macOS, merely importing it can crash the processes that are forked later
    from setproctitle import setproctitle

MOST_DESCRIPTORS = 10_240 if sys.platform == "darwin" else 65_536
"""How many descriptors a process of a run may have where the system would allow more."""

ENDING = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGTSTP)
"""The signals that a terminal sends to every process started from it."""

GC_THRESHOLDS = (100_000, 20, 100)
"""A store is a great many small tuples, none of which is garbage. Collecting often would take half of the time."""


# -- forking -----------------------------------------------------------------------------------------------


def allow_descriptors() -> None:
    """Let this process, and those that are forked from it, have as many descriptors as a large run needs.

    The usual limit of 1,024 is for programs that can't deal with more, and is reached with some 500 servers.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = MOST_DESCRIPTORS if hard == resource.RLIM_INFINITY else min(hard, MOST_DESCRIPTORS)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


_inherited: tuple[int, ...] = ()


def inherit(*descriptors: int) -> None:
    """Have all processes that are forked from here on keep these descriptors, and what these processes fork."""
    global _inherited
    _inherited = descriptors


def fork(
    title: str,
    keep: Iterable[int],
    main: Callable[[], object],
    failed: Callable[[BaseException], object],
    leads: bool = False,
) -> int:
    """Fork a process that runs *main* and then ends; returns its id. Raises OSError if no more processes are allowed.

    If the process can't begin, or *main* raises, it calls *failed* with the error, so that somebody is told, and ends.

    *leads*: the process leads a session of its own, and ignores signals that reached its parent's group before that.
    ps shows it as *title*; it holds the descriptors *keep*, those to `inherit`, and no others. Its standard streams are
    /dev/null, since everything that it has to say travels by RPyC. (DAADKVS_DEBUG, for work on Daadkvs itself, leaves
    it the standard error.)
    """
    blocked = signal.pthread_sigmask(signal.SIG_BLOCK, ENDING)
    child = -1  # as long as there is none
    try:
        child = os.fork()
    finally:
        if child:
            signal.pthread_sigmask(signal.SIG_SETMASK, blocked)
    if child:
        return child
    status = 1
    try:
        _forget_parent(title, keep, leads)
        main()
        status = 0
    except (KeyboardInterrupt, SystemExit):
        pass
    except BaseException as error:
        if "DAADKVS_DEBUG" in os.environ:
            sys.excepthook(*sys.exc_info())
        failed(error)
    finally:
        os._exit(status)


def fork_listening(
    title: str, address: str, keep: Iterable[int], main: Callable[[transport.Listener], object]
) -> tuple[int, str] | str:
    """Fork a process that runs *main* with a listener at *address*.

    Returns its id and where it listens, or the reason why it could not be started.

    If the process fails before it has accepted a connection, it tells whoever connects why.
    """
    listener = None
    try:
        listener = made = transport.listen(address)
        pid = fork(
            title,
            (made.fileno(), *keep),
            lambda: main(made),
            lambda error: transport.turn_away(made, error),
        )
        return pid, made.address
    except (OSError, MemoryError) as error:
        if listener is not None:
            transport.discard(address)
        return f"no process can be started: {transport.why(error)}"
    finally:
        if listener is not None:
            listener.close()


def _forget_parent(title: str, keep: Iterable[int], leads: bool) -> None:
    transport.interrupt_by(None)
    if leads:
        os.setsid()
        for signum in ENDING:
            signal.signal(signum, signal.SIG_IGN)  # which forgets those that came before
    for signum in ENDING:
        signal.signal(signum, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    null = os.open(os.devnull, os.O_RDWR)
    for standard in (0, 1) if "DAADKVS_DEBUG" in os.environ else (0, 1, 2):
        os.dup2(null, standard)
    for descriptor in set(map(int, os.listdir("/dev/fd"))) - {0, 1, 2, *keep, *_inherited}:
        try:
            os.close(descriptor)
        except OSError:
            pass  # it was that of the listing
    if sys.platform != "darwin":  # where a forked process must not do this
        setproctitle(title)


# -- the spawner -------------------------------------------------------------------------------------------

LOOKED_AT = 16
"""How many of the processes that were started are looked at when another one is."""

Role = Callable[[transport.Listener, int, str], object]
"""The main function of a forked process: of (listener, id, run directory)."""

Roles = Mapping[str, Role]
"""By name: "watchdog" and "client"."""


class SpawnerService(transport.Service):
    """What the master asks the spawner for."""

    def __init__(self, roles: Roles, run_directory: str, place: str = "") -> None:
        """*place*: where processes listen, as `transport.new_address` takes it (default: the run directory)."""
        self._roles = roles
        self._run_directory = run_directory
        self._place = place or run_directory
        self._children: dict[str, tuple[int, str]] = {}
        """By the name of each child: its process id, and its address."""

    def exposed_start(self, role: Literal["watchdog", "client"], ident: int, name: str) -> tuple[int, str] | str:
        """Start the "watchdog" of a server or a "client". No other process of the run has the same *name*.

        Returns its process id and its address, or the reason why it could not be started.
        """
        self._reap()
        title = f"daadkvs {role} {ident} ({self._run_directory})"
        started = fork_listening(
            title,
            transport.new_address(self._place, name),
            (),
            lambda listener: self._roles[role](listener, ident, self._run_directory),
        )
        if not isinstance(started, str):
            self._children[name] = started
        return started

    def exposed_abandon(self, name: str) -> None:
        """Kill the process with this name, if there is one: the master gave up waiting for it, and never uses it."""
        if name in self._children:
            pid, address = self._children.pop(name)
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)
            transport.discard(address)

    def _reap(self) -> None:
        """Reap processes that the master has killed, so that none of them stays listed for the rest of the run.

        Each start looks at a few, in turn, so that it takes no longer where there are many.
        """
        for name in [*islice(self._children, LOOKED_AT)]:
            child = self._children.pop(name)
            if not os.waitpid(child[0], os.WNOHANG)[0]:
                self._children[name] = child  # behind all others

    def see_off(self, remove_folders: Callable[[], None]) -> NoReturn:
        """Wait until all children have ended, `END_TIMEOUT_SECONDS` at most, and remove the run's folders."""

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


def _main(
    sock: socket.socket, load_roles: Callable[[], Roles], run_directory: str, remove_folders: Callable[[], None]
) -> None:
    roles = load_roles()  # once, for all processes that are forked from here
    gc.freeze()
    gc.set_threshold(*GC_THRESHOLDS)
    gc.enable()
    service = SpawnerService(roles, run_directory)
    fd, on_readable = transport.serve_polled(sock, service)
    poller = select.poll()
    poller.register(fd, select.POLLIN)
    try:
        while True:
            poller.poll()
            on_readable()
    except EOFError:
        service.see_off(remove_folders)
    except Exception as error:  # tell the master first
        transport.farewell(sock, error)
        raise
    finally:
        os.killpg(0, signal.SIGKILL)


# -- the master's end --------------------------------------------------------------------------------------


def start(
    remote: transport.Remote, starter: str, role: str, ident: int, name: str, advice: str = ""
) -> tuple[int, str]:
    """Have a `SpawnerService` start the "watchdog" of a server or a "client"; returns its process id and address.

    No other process of the run has the same *name*. *starter*: what the service is called in errors; *advice*: what to
    do where it is gone. Raises Failure, Interrupted. After either, no process remains: if it is started later, it is
    killed at once.
    """
    try:
        started = remote.call("start", role, ident, name)
    except (transport.CallInterruptedError, transport.UnresponsiveError) as error:
        try:
            remote.tell("abandon", name)
        except transport.CallError:
            pass  # who should start it is gone, and every process with it
        if isinstance(error, transport.UnresponsiveError):
            raise transport.CallError(f"{starter} does not answer") from error
        raise
    except transport.RemoteError as error:
        raise transport.CallError(f"{starter} has failed: {error}{advice}") from error
    except transport.ResourceLimitError:
        raise
    except transport.CallError as failure:
        raise transport.CallError(f"{starter} is gone{advice}") from failure
    if isinstance(started, str):
        raise transport.ResourceLimitError(started)
    pid, address = started
    return pid, address


def kill_in_session(leader: int, pid: int, patience: float) -> bool:
    """Kill a process, if the process *leader* leads its session; returns whether it was gone within *patience* s."""
    return process_table.kill(pid, patience, lambda pid: os.getsid(pid) == leader)


class Spawner:
    """The master's end."""

    def __init__(
        self,
        load_roles: Callable[[], Roles],
        run_directory: str,
        remove_folders: Callable[[], None],
        timeout: float,
    ) -> None:
        """Fork the spawner. To be called while the process has one thread and little open.

        *load_roles* is called in the spawner, and imports what is to be started: the master, which must start fast,
        doesn't need it. *remove_folders* removes the run's folders at its end; the spawner does so in any case, since
        the master may be killed. *timeout* of each call, in seconds.
        """
        allow_descriptors()
        ours, theirs = socket.socketpair()
        self._gone, alive = os.pipe()
        master_lives, self._lives = os.pipe()
        master = os.getpid()

        def main() -> None:
            os.chdir(run_directory)
            inherit(alive, master_lives)
            transport.let_in(master, master_lives)
            _main(theirs, load_roles, run_directory, remove_folders)

        self.pid = fork(
            f"daadkvs spawner ({run_directory})",
            (theirs.fileno(), alive, master_lives),
            main,
            lambda error: transport.farewell(theirs, error),
            leads=True,
        )
        """Its process id, and that of the session that it leads."""
        theirs.close()
        os.close(alive)
        os.close(master_lives)
        self._remote = transport.Remote(ours, timeout)
        self._asked = False

    def start(self, role: str, ident: int, name: str) -> tuple[int, str]:
        """As `start`."""
        self._asked = True
        return start(self._remote, "the process that starts all others", role, ident, name, "; start Daadkvs anew")

    def kill(self, pid: int, patience: float) -> bool:
        """Kill a process of this run, whoever started it; returns whether it was gone within *patience* seconds.

        This is for when the process that should do it doesn't. No other process has to answer, not even the spawner.
        """
        return kill_in_session(self.pid, pid, patience)

    def end(self, patience: float) -> None:
        """Wait until every process that came from here is gone; their connections to the master are closed.

        Kills what is left after *patience* seconds.
        """
        self._remote.close()
        os.close(self._lives)
        if not self._asked:
            os.kill(self.pid, signal.SIGKILL)  # it has started nothing, and may still import what it would start
        poller = select.poll()
        poller.register(self._gone, select.POLLIN)
        if not Deadline(patience).wait(lambda seconds: poller.poll(seconds * 1000)):
            try:
                os.killpg(self.pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
            poller.poll(patience * 1000)
        os.waitpid(self.pid, 0)
        os.close(self._gone)


# -- what a server is started with -------------------------------------------------------------------------


class Options(NamedTuple):
    """What a server process is started with."""

    server: int
    incarnation: int
    folder: str
    gossip_interval: float
    fsync: str
    timeout: float
    kept: bool
    """Whether the folder outlives the run."""
    batch_limit: int = ANSWER_BYTES
    """A group whose answers contain more bytes than this is given up. Only tests set a lower limit."""
    shape: tuple[float, float, float] = NO_SHAPE
    """The delay, jitter and loss of links that get no other shape (`delay_and_loss.Shape`)."""
    seed: int = 0
    """What the delays and losses of all links are drawn from."""

    @classmethod
    def from_bytes(cls, packed: bytes) -> Options:
        """The options in these bytes: a packed map from names to values. Raises ValueError for anything else."""
        return cls(**validation.unpack(packed, _are_options, "surrogateescape"))


_checks = {name: validation.checker(hint) for name, hint in get_type_hints(Options).items()}


def _are_options(value: Any) -> bool:
    return (
        type(value) is dict and value.keys() == _checks.keys() and all(_checks[name](value[name]) for name in _checks)
    )
