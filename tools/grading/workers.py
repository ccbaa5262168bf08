"""Many programs at a time, each run by a worker: a process of ours that runs one program after another.

May live here: starting workers, who gets which job, what a worker does from its start to its end, and the folder where
its programs start. May not: limits and the end of a program (tools/grading/sandbox.py), and what an output is worth.

A worker has one thread, so that it may fork and go on in Python, and it is the subreaper of what it runs, so that all
that descends from it belongs to one program. It is a Python of its own that imports little: all that a worker has is
copied into each program of ours that starts warm, and into each process of that.
"""

from __future__ import annotations

import gc
import io
import os
import pickle
import pwd
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator
from functools import cached_property
from importlib import import_module
from pathlib import Path
from typing import Any, NamedTuple, NoReturn

from tools.grading import isolation
from tools.grading.isolation import TEMPORARY, become_subreaper, end_descendants, end_with_parent, private_folders
from tools.grading.sandbox import VARIABLES, Input, Limits, Own, Program, RunResult, run

ENDING = (signal.SIGINT, signal.SIGTERM)
"""The signals that end a grader. They are blocked in a worker until it can deal with them."""


class Job(NamedTuple):
    """A program to be run with a script."""

    token: Any
    """Whatever the caller knows it by; a worker isn't told."""
    command: tuple[str, ...]
    folder: Path | None
    """What is copied to where the program runs; None for an empty folder."""
    origin: Path | None
    """What else the files there may refer to."""
    given: Input
    limits: Limits
    warm: bool = False
    """Whether the workers' own program is run, with what follows the first word of the command as its arguments."""
    builds: bool = False
    """Whether the folder gets what the program has left in its copy, if that has ended well. It may use the network."""


# -- the grader's end ------------------------------------------------------------------------------------

BEGIN = """
import sys
root, fd, folder, isolate, user, own, parent = sys.argv[1:]
sys.path = [root, *filter(None, sys.path)]
from pathlib import Path
from tools.grading.workers import main
main(int(fd), Path(folder), isolate == "True", user or None, own or None, int(parent))
"""
"""The program of a worker; its arguments are those of `main`, after the folder that Daadkvs is in."""

ROOT = Path(__file__).resolve().parents[2]


class _Worker(NamedTuple):
    process: subprocess.Popen[bytes]
    stream: io.BufferedRWPair

    def send(self, job: Job) -> None:
        """Have it carry out a job. Raises OSError if it has ended."""
        pickle.dump(job._replace(token=None), self.stream)
        self.stream.flush()


class Workers:
    """Processes that run jobs; use them in a `with`, which leaves nothing behind."""

    def __init__(
        self,
        number: int,
        isolate: bool = True,
        user: str | None = None,
        own: str | None = None,
    ) -> None:
        """*isolate*: in namespaces, where they are allowed. *user*: whose rights programs have.

        *own*: the module of jobs that are `warm` (`main`).
        """
        self._number = number
        self._isolate = isolate
        self._user = user
        self._own = own
        self._workers: dict[int, _Worker] = {}
        """By the descriptor of the socket to each."""
        self._shared: set[str] = set()
        self.folder = Path()
        """A private one, within the `with`; it ends with the workers, whatever ends them."""

    def __enter__(self) -> Workers:
        self.folder = Path(tempfile.mkdtemp(prefix="daadkvs-grade-")).resolve()
        self.folder.chmod(0o711)  # a program of another user has to get to its own folder within
        return self

    def __exit__(self, *_: object) -> None:
        for worker in self._workers.values():
            worker.process.terminate()
        for fd in [*self._workers]:
            self._part_with(fd)
        remove(self.folder)

    def run(self, jobs: Iterable[Job]) -> Iterator[tuple[Job, RunResult]]:
        """Run all jobs; yields each with what came of it, in the order in which they end."""
        waiting = iter(jobs)
        under_way: dict[int, Job] = {}
        idle = list(self._workers)
        done: list[tuple[Job, RunResult]] = []
        poller = select.poll()
        while True:
            while len(under_way) < self._number and (job := next(waiting, None)) is not None:
                fd = idle.pop() if idle else self._hire()
                under_way[fd] = job
                poller.register(fd, select.POLLIN)
                try:
                    self._workers[fd].send(job)
                except OSError:
                    pass  # it has ended, which is seen below
            yield from done  # while the next ones run
            done = []
            if not under_way:
                return
            for fd, _ in poller.poll():
                poller.unregister(fd)
                try:
                    ran = pickle.load(self._workers[fd].stream)
                    self._shared.update(ran.shared)
                    idle.append(fd)
                except (EOFError, OSError):
                    self._part_with(fd)
                    ran = RunResult(b"", b"", "lost")
                done.append((under_way.pop(fd), ran))

    @property
    def sharing(self) -> str:
        """A sentence about what the runs had in common; empty if that was nothing."""
        places = ", ".join(sorted(self._shared))
        return places and f"note: the runs shared {places}, where one can meet what is another's"

    def _hire(self) -> int:
        ours, theirs = socket.socketpair()
        options = (ROOT, theirs.fileno(), self.folder, self._isolate, self._user or "", self._own or "", os.getpid())
        blocked = signal.pthread_sigmask(signal.SIG_BLOCK, ENDING)  # until the worker has handlers of its own
        try:
            process = subprocess.Popen(
                [sys.executable, "-E", "-P", "-c", BEGIN, *map(str, options)], pass_fds=[theirs.fileno()]
            )
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, blocked)
            theirs.close()
        fd = ours.fileno()
        self._workers[fd] = _Worker(process, ours.makefile("rwb"))
        ours.close()  # once the stream is closed as well
        return fd

    def _part_with(self, fd: int) -> None:
        """Wait for the end of a worker."""
        worker = self._workers.pop(fd)
        worker.process.wait()
        try:
            worker.stream.close()
        except OSError:
            pass  # what it was sent last is lost with it


# -- a worker --------------------------------------------------------------------------------------------


def main(fd: int, parent_folder: Path, isolate: bool, user: str | None, own: str | None, parent: int) -> None:
    """Be a worker, until whoever is the process *parent* closes the other end of the socket *fd*. Never returns.

    Over the socket come jobs, and back goes what came of each, all pickled. *own*: the module of jobs that are `warm`;
    its `get_ready` is called before the first of them, and its `be_master` in each.

    It ends within the handler of the signal: an exception that a handler raises is lost where Python runs it within a
    fork, and a worker forks often.
    """
    end_with_parent(signal.SIGTERM)  # which waits until it is unblocked below
    become_subreaper()
    if (toolchains := Path.home() / ".rustup").is_dir():  # where cargo looks for its compiler, unless HOME is another
        os.environ.setdefault("RUSTUP_HOME", str(toolchains))
    isolated = isolate and isolation.are_allowed()
    folder = parent_folder / str(os.getpid())
    try:
        folder.mkdir(mode=0o700)
    except FileNotFoundError:
        return  # who started us is dead, and another worker has removed the folder

    def leave(*_: object) -> NoReturn:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        end_descendants()
        remove(folder)
        if os.getppid() != parent:
            remove(parent_folder)  # nobody else is left to do it
        os._exit(0)

    signal.signal(signal.SIGINT, signal.SIG_IGN)  # who started us ends us
    signal.signal(signal.SIGTERM, leave)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, ENDING)
    try:
        room = _Room(folder, user, own)
        gc.freeze()  # what is there stays shared with what is forked
        with socket.socket(fileno=fd) as connection, connection.makefile("rwb") as jobs:
            while os.getppid() == parent:
                job = pickle.load(jobs)
                pickle.dump(room.run(job, isolated), jobs)
                jobs.flush()
    except (EOFError, OSError):
        pass  # nobody has more to do for us
    finally:
        leave()


class _Room:
    """The private folder of a worker's programs: each finds there what it was handed in with, and nothing else."""

    def __init__(self, folder: Path, user: str | None, own: str | None) -> None:
        self.folder = folder
        self._user = user
        self._module = own

    @cached_property
    def _own(self) -> Own | None:
        """The workers' own program, ready to be forked."""
        if self._module is None:
            return None
        module = import_module(self._module)
        module.get_ready()
        gc.freeze()
        be_master: Own = module.be_master
        return be_master

    def run(self, job: Job, isolated: bool) -> RunResult:
        """Run a job in it."""
        work, scratch = self.folder / "submission", self.folder / "tmp"
        try:
            self._prepare(job, work, scratch)
            variables = {"HOME": str(scratch), "TMPDIR": str(scratch)}
            own = self._own if job.warm else None
            if own is not None:  # which leaves no files
                variables["TMPDIR"] = os.environ.get("TMPDIR", "/tmp")
            # Our own program listens on no port, and gets away from nobody.
            isolated = isolated and own is None and not job.builds
            private, kept = private_folders(job.command, job.origin, work, VARIABLES) if isolated else ([], [])
            program = Program(job.command, work, variables, job.limits, isolated, self._user, own, private, kept)
            shared = [place for place in TEMPORARY if place not in private]
            shared += [] if isolated else ["the network"]
            ran = run(program, job.given)
            if job.builds and job.folder and (ran.ending, ran.status) == ("ended", 0):
                remove(job.folder)
                work.rename(job.folder)
            return ran._replace(shared=() if own or job.builds else tuple(shared))
        except OSError as error:
            return RunResult(b"", b"", "failed", error.errno or 1)

    def _prepare(self, job: Job, work: Path, scratch: Path) -> None:
        for folder, contents in ((scratch, None), (work, job.folder)):
            if folder.is_dir() and (contents is not None or any(folder.iterdir())):
                remove(folder)  # what the last one has left
            if contents is not None:
                shutil.copytree(contents, folder, symlinks=True)
            elif not folder.is_dir():
                folder.mkdir()
        if self._user:
            _give(self.folder, pwd.getpwnam(self._user))


def _give(folder: Path, account: pwd.struct_passwd) -> None:
    for place, folders, files in os.walk(folder):
        for name in (".", *folders, *files):
            os.chown(os.path.join(place, name), account.pw_uid, account.pw_gid, follow_symlinks=False)


def remove(folder: Path) -> None:
    """Remove a folder, even if a program has taken away the permissions of folders in it."""
    shutil.rmtree(folder, ignore_errors=True)
    left = [folder]
    while left:
        path = left.pop()
        try:
            if path.is_dir() and not path.is_symlink():
                path.chmod(0o700)
                left += path.iterdir()
        except OSError:
            pass  # it is somebody else's
    shutil.rmtree(folder, ignore_errors=True)
