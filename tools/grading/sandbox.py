"""Running one program with a script as its input, so that it can harm nobody and leave nothing behind.

May live here: starting the program, feeding it, the limits, and its end with all that it forked. May not: what its
output is worth.

Theory of operation
-------------------
Each process has one job, and forks the next one:

    worker       runs one program after another (workers.py): feeds it, takes what it prints, keeps the time,
      │          counts processes, and kills whatever is left
      └ gate     enters namespaces, which the worker can't, since nobody gets out again; then it only waits
        └ first      is process 1 in there, to whom orphans come, so that the program needn't be; it tells the worker
          │          how the program has ended, and when it is killed, the kernel kills all of its world
          └ program      what was handed in, which may fork what it likes

Gate and first are copies of the worker that never execute anything. Where namespaces aren't allowed, there are neither:
the program is the worker's child, orphans come to the worker, which is a subreaper, and it kills whatever descends from
it until nothing does.

RLIMIT_NPROC, by which the kernel bounds processes, counts all of a user's, and doesn't bind root. So the worker also
counts, ten times a second, and ends a program that has forked too many.

It also looks at the memory that each process has had resident. The kernel's own limits (RLIMIT_AS, RLIMIT_DATA) count
what is reserved as well, and a Java virtual machine reserves a share of the machine's memory, whatever it needs.
"""

from __future__ import annotations

import os
import pwd
import resource
import select
import signal
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple, NoReturn

from tools.grading import isolation
from tools.grading.isolation import (
    descendants,
    end_descendants,
    end_with_parent,
    gain_nothing,
    has_children,
    is_at_work,
    most_memory,
    processor_time,
    stay_dumpable,
)

_LOOK_SECONDS = 0.1
"""How often processes are counted, and their memory."""

_END_SECONDS = 0.002
"""How often is looked whether a program has ended that prints no more."""

_GRACE_SECONDS = 0.25
"""How long what a program leaves may take to end by itself."""

_MOST_PAUSES = 40
"""How long an answer is awaited that doesn't come, if lines are fed one by one."""

_HELPERS = 2
"""Gate and first."""

_TASKS = 4
"""How many threads a process may have on average. Counting ends a program before, and says why."""

_KEPT_STDERR = 64 << 10
_CHUNK_BYTES = 1 << 16

VARIABLES = (
    *("PATH", "LANG", "LANGUAGE", "LC_ALL", "LC_CTYPE", "TZ", "LD_LIBRARY_PATH", "JAVA_HOME"),
    *("GOROOT", "GOCACHE", "GOMODCACHE", "RUSTUP_HOME", "CARGO_HOME"),
)
"""What a program gets of our environment, which may hold secrets of whoever grades."""


class Limits(NamedTuple):
    """What a program may use. Memory is that of each process; a file may be as large as the output."""

    seconds: float = 10.0
    overtime: float = 3.0
    """How many times as many seconds more it may have if others have the processors."""
    memory: int = 1 << 30
    processes: int = 256
    output: int = 8 << 20


Own = Callable[[Sequence[str]], NoReturn]
"""A program of ours: a function of its arguments, which is called in a forked process instead of executing a file."""


class Program(NamedTuple):
    """What is run, and how."""

    command: Sequence[str]
    folder: Path
    """Where it starts."""
    variables: Mapping[str, str]
    limits: Limits
    isolated: bool = False
    """Whether it runs in namespaces."""
    user: str | None = None
    """Whose rights it has; only root can give it others."""
    own: Own | None = None
    """What to run, with the command's arguments, instead of the command."""
    private: Sequence[str] = ()
    """Which folders are empty for it, and hold what it writes until its end, if it runs in namespaces."""
    kept: Sequence[str] = ()
    """Which folders below those it sees all the same."""


class Input(NamedTuple):
    """What a program is fed with."""

    lines: Sequence[bytes]
    """Without their ends."""
    pause: float | None = None
    """Feed one line at a time, the next one when nothing more has been printed for so many seconds."""
    awaited: Collection[int] = ()
    """After these lines, by position, something has to be printed first; that is given up after some pauses."""


class RunResult(NamedTuple):
    """What came of a program."""

    stdout: bytes
    stderr: bytes
    """The end of it."""
    ending: str
    """"ended" by itself; "time", "output", "processes" or "memory", of which it used too much; or "failed" to begin."""
    status: int = 0
    """The exit status, or minus the number of the signal; where it didn't begin, the number of the error."""
    seconds: float = 0.0
    left: int = 0
    """How many processes it left running when it ended by itself."""
    shared: tuple[str, ...] = ()
    """Where it could meet what is another run's: folders for temporary files, and "the network"."""


def run(program: Program, given: Input) -> RunResult:
    """Run a program, and wait for its end; blocks for a little more than its time limit at most.

    The caller must be a subreaper with one thread and no other children: all are ended.
    """
    running = _Running(program)
    try:
        running.start(program)
        running.feed(given)
        running.await_end()
    finally:
        running.end()
    return running.result()


def why_not_as(user: str) -> str:
    """Why programs can't have this user's rights; empty if they can."""
    try:
        account = pwd.getpwnam(user)
    except KeyError:
        return f"there is no user {user}"
    return "" if os.geteuid() in (0, account.pw_uid) else "only root can give programs the rights of another user"


# -- in the worker ------------------------------------------------------------------------------------------


class _Running:
    """One program that runs, as its worker sees it."""

    def __init__(self, program: Program) -> None:
        self._limits = program.limits
        self._helpers = _HELPERS if program.isolated else 0
        self._child = 0  # the gate, or else the program; 0 before it is forked, and once it has ended
        self._open: set[int] = set()  # our ends of the pipes to it
        self._stdin = self._stdout = self._errors = self._news = -1
        self._output = bytearray()
        self._size = 0  # of the output, also of what is too much
        self._stderr = bytearray()
        self._began = self._ended = time.monotonic()
        self._deadline = self._began + self._limits.seconds
        self._next_look = self._began + _LOOK_SECONDS
        self._ending = ""  # as in `RunResult`; empty while it runs
        self._status = 0
        self._left = 0

    def start(self, program: Program) -> None:
        """Fork it."""
        bounds = _bounds(program)
        stdin, self._stdin = os.pipe()
        self._stdout, stdout = os.pipe()
        self._errors, stderr = os.pipe()
        self._news, news = os.pipe()
        self._open = {self._stdin, self._stdout, self._errors, self._news}
        for fd in self._open:
            os.set_blocking(fd, False)
        try:
            self._child = os.fork()
            if self._child == 0:
                for fd in self._open:
                    os.close(fd)
                _begin(program, bounds, (stdin, stdout, stderr), news)
        finally:
            for fd in (stdin, stdout, stderr, news):
                os.close(fd)

    def feed(self, given: Input) -> None:
        """Write all input, unless nobody reads it any more, and close it."""
        lines = [line + b"\n" for line in given.lines]
        if given.pause is None:
            self._write(b"".join(lines))
        else:
            for place, line in enumerate(lines):
                before = self._size
                self._write(line)
                for _ in range(_MOST_PAUSES if place in given.awaited else 1):
                    self._await_silence(given.pause)
                    if self._size != before:
                        break
        self._close(self._stdin)

    def await_end(self) -> None:
        """Wait until it has ended or must be ended."""
        while not self._ending:
            self._wait(self._deadline)

    def end(self) -> None:
        """End all that still runs of it, and take what it had printed."""
        self._close(self._stdin)
        self._left = self._count_left() if self._left else 0
        if self._helpers and self._child:
            os.kill(self._child, signal.SIGKILL)  # The kernel ends the rest, unless that has only just been forked.
        end_descendants()
        for fd in (self._stdout, self._errors):
            while fd in self._open and self._read(fd):
                pass
        for fd in [*self._open]:
            self._close(fd)

    def result(self) -> RunResult:
        """What came of it."""
        seconds = round(self._ended - self._began, 3)
        return RunResult(bytes(self._output), bytes(self._stderr), self._ending, self._status, seconds, self._left)

    def _write(self, data: bytes) -> None:
        """Write input, and take output meanwhile."""
        rest = memoryview(data)
        while rest and self._stdin in self._open and not self._ending:
            if self._wait(self._deadline, writing=True):
                try:
                    rest = rest[os.write(self._stdin, rest[:_CHUNK_BYTES]) :]
                except BlockingIOError:
                    pass
                except BrokenPipeError:  # it reads no more, but may print yet
                    self._close(self._stdin)

    def _await_silence(self, pause: float) -> None:
        """Wait until nothing was printed for so many seconds."""
        until, before = time.monotonic() + pause, self._size
        while time.monotonic() < until and not self._ending:
            self._wait(min(until, self._deadline))
            if self._size != before:
                until, before = time.monotonic() + pause, self._size

    def _wait(self, until: float, writing: bool = False) -> bool:
        """Wait for something to happen, until a time, and deal with it; whether input can be written."""
        poller = select.poll()
        for fd in self._open - {self._stdin}:
            poller.register(fd, select.POLLIN)
        if writing:
            poller.register(self._stdin, select.POLLOUT)
        seconds = min(until, self._next_look) - time.monotonic()
        if self._is_silent():
            seconds = min(seconds, _END_SECONDS)
        ready = {fd for fd, _ in poller.poll(1000 * max(0.0, seconds) + 1)}
        for fd in ready - {self._stdin}:
            self._read(fd)
        if self._is_silent():
            self._ask_for_status()
        self._look()
        return self._stdin in ready

    def _is_silent(self) -> bool:
        """Whether nobody can print anything more: the program has ended, as a rule, and has left nobody."""
        return self._open.isdisjoint((self._stdout, self._errors))

    def _read(self, fd: int) -> bool:
        """Take what there is; whether there was anything."""
        try:
            data = os.read(fd, _CHUNK_BYTES)
        except BlockingIOError:
            return False
        if not data:
            self._close(fd)
        elif fd == self._stdout:
            self._output += data[: self._limits.output - len(self._output)]
            self._size += len(data)
            if self._size > self._limits.output:
                self._stop("output")
        elif fd == self._errors:
            self._stderr += data
            del self._stderr[:-_KEPT_STDERR]
        else:
            word, status, left = data.splitlines()[0].split()  # What is told first counts.
            self._stop(word.decode(), int(status), int(left))
        return bool(data)

    def _look(self) -> None:
        """From time to time, check whether the program has ended, or uses more than it may."""
        now = time.monotonic()
        if self._ending or now < min(self._next_look, self._deadline):
            return
        self._ask_for_status()
        found = descendants(os.getpid())
        if now >= self._deadline and self._is_held_up(found):
            self._deadline = now + _LOOK_SECONDS
        if now >= self._deadline:
            self._stop("time")
        elif len(found) > self._limits.processes + self._helpers:
            self._stop("processes")
        elif any(most_memory(pid) > self._limits.memory for pid in found[self._helpers :]):
            self._stop("memory")
        self._next_look = time.monotonic() + _LOOK_SECONDS

    def _is_held_up(self, found: Sequence[int]) -> bool:
        """Whether it would go on if others hadn't had the processors, of which it has had less than its time limit."""
        limits = self._limits
        if time.monotonic() >= self._began + (1 + limits.overtime) * limits.seconds:
            return False
        return sum(map(processor_time, found)) < limits.seconds and any(map(is_at_work, found))

    def _ask_for_status(self) -> None:
        """Look whether our child has ended."""
        pid, status = os.waitpid(self._child, os.WNOHANG) if self._child else (0, 0)
        if pid:
            self._child = 0
            if self._news in self._open:
                self._read(self._news)
            self._stop("ended", os.waitstatus_to_exitcode(status), not self._helpers and has_children())

    def _stop(self, ending: str, status: int = 0, left: int = 0) -> None:
        """Note how it has ended, or why it must. *left*: whether it may have left processes."""
        if not self._ending:
            self._ending, self._status, self._left = ending, status, left
            self._ended = time.monotonic()

    def _count_left(self) -> int:
        """How many processes it has left, which are not about to end anyway."""
        until = time.monotonic() + _GRACE_SECONDS
        while (left := len(descendants(os.getpid())) - self._helpers) > 0 and time.monotonic() < until:
            time.sleep(0.01)
        return max(0, left)

    def _close(self, fd: int) -> None:
        if fd in self._open:
            self._open.discard(fd)
            os.close(fd)


def _bounds(program: Program) -> dict[int, int]:
    """What the kernel holds the program to, by the kind of limit."""
    limits = program.limits
    others = _HELPERS if program.isolated else _count_processes(program.user)
    return {
        resource.RLIMIT_FSIZE: max(limits.output, 64 << 20),
        resource.RLIMIT_NPROC: _TASKS * (limits.processes + others),  # threads count
        resource.RLIMIT_CORE: 0,
    }


@lru_cache
def _count_processes(user: str | None) -> int:
    """How many processes a user, or else ours, had when this was first asked for."""
    owner = pwd.getpwnam(user).pw_uid if user else os.geteuid()
    count = 0
    for name in os.listdir("/proc"):
        with suppress(OSError):  # it has just ended
            count += name.isdigit() and os.stat(f"/proc/{name}").st_uid == owner
    return count


# -- in the forked processes --------------------------------------------------------------------------------


def _begin(program: Program, bounds: Mapping[int, int], streams: Sequence[int], news: int) -> NoReturn:
    """Become the program, or tell why that can't be. *news*: where to write how it has ended: a word, two numbers."""
    try:
        for number, fd in enumerate(streams):
            os.dup2(fd, number)
            os.close(fd)
        os.setsid()
        for signum in (signal.SIGINT, signal.SIGTERM, signal.SIGPIPE, signal.SIGXFSZ):
            signal.signal(signum, signal.SIG_DFL)  # what Python or a worker does about them isn't its business
        _give_up_rights(program.user)
        if program.isolated:
            _enter_namespaces(program, news)
        else:
            end_with_parent()
        for kind, most in bounds.items():
            hard = resource.getrlimit(kind)[1]
            most = most if hard == resource.RLIM_INFINITY else min(most, hard)
            resource.setrlimit(kind, (most, most))
        os.chdir(program.folder)
        _execute(program)
    except OSError as error:
        os.write(news, b"failed %d 0\n" % (error.errno or 1))
    finally:
        os._exit(127)


def _give_up_rights(user: str | None) -> None:
    """Have the rights of a user, if one is given, and never gain others."""
    account = pwd.getpwnam(user) if user else None
    if account is not None and account.pw_uid != os.geteuid():
        os.setgroups([])
        os.setgid(account.pw_gid)
        os.setuid(account.pw_uid)
        stay_dumpable()
    gain_nothing()


def _enter_namespaces(program: Program, news: int) -> None:
    """Fork the first process and the program, and return in the program alone."""
    isolation.enter()
    first = os.fork()
    if first:
        _be_gate(first)
    end_with_parent()
    isolation.mount_proc()
    isolation.mount_empty(program.private, program.kept, program.limits.memory)
    pid = os.fork()
    if pid:
        _be_first(pid, news)


def _be_gate(first: int) -> NoReturn:
    end_with_parent()
    _close_streams()
    os.waitpid(first, 0)
    os._exit(0)


def _be_first(program: int, news: int) -> NoReturn:
    """Wait for the program and tell of its end; then wait for the orphans, until we are killed."""
    _close_streams()
    while True:
        pid, status = os.wait()
        if pid == program:
            os.write(news, b"ended %d %d\n" % (os.waitstatus_to_exitcode(status), has_children()))
            while has_children(wait=True):
                pass
            signal.pause()


def _close_streams() -> None:
    """Close the standard streams, so that whoever reads the output sees its end while this helper still runs."""
    for fd in range(3):
        os.close(fd)


def _execute(program: Program) -> NoReturn:
    variables = {name: os.environ[name] for name in VARIABLES if name in os.environ} | dict(program.variables)
    if program.own is None:
        os.execvpe(program.command[0], list(program.command), variables)
    for name in os.listdir("/dev/fd"):
        if int(name) > 2:
            with suppress(OSError):  # the folder's own is closed already
                os.close(int(name))
    os.environ.clear()
    os.environ.update(variables)
    for signum in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(signum, signal.SIG_IGN)  # as an interpreter does when it starts
    program.own(program.command[1:])
