"""A pool of worker processes, each of which runs one program at a time.

A worker is single-threaded, so it can fork and continue in Python. It is also a subreaper, so all its descendants
belong to the current program. It is a fresh interpreter with few imports, because every process of a warm-started
master inherits its memory.
"""

import gc
import io
import os
import pickle
import select
import signal
import socket
import subprocess
import traceback
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, suppress
from functools import cached_property
from itertools import chain
from pathlib import Path
from typing import NamedTuple, NoReturn

from base.environment import ROOT, python_command, removed_variables
from base.system.deadline import Deadline
from base.system.display import listed
from base.system.process_table import HAS_PROC
from base.system.stop_signals import STOP_SIGNALS, deferred_signals
from tools.grading.running import folders
from tools.grading.running.core_sharing import CoreSchedule, QuietWatch
from tools.grading.running.grader_failures import GraderError, failure_of_run, shortage
from tools.grading.running.isolation import become_subreaper, die_with_parent
from tools.grading.running.process_tree import kill_descendants
from tools.grading.running.program import Input, Limits, RunResult, failed_start
from tools.grading.running.scratch import scratch_folder
from tools.grading.running.view import covering_paths
from tools.grading.running.workspace import NETWORK, Job, WorkerConfig, Workspace

_PARENT_EXIT_SECONDS = 5.0
"""How long a worker waits for its parent to be gone. A dying process closes its sockets before that."""

_QUIET, _ACTIVE, _RESULT = b"q", b"a", b"r"
"""Each message of a worker starts with one of these. A pickle follows the last."""

_POLL_MILLISECONDS = 250
"""How often the pool checks whether a quiet run has become idle."""

_MAX_FOLDER_BYTES = 36
"""With a longer temporary folder, programs get a TMPDIR in /tmp, because a Unix socket's path has at most 103 bytes."""

_ENABLE_NAMESPACES = (
    "on Ubuntu, run `sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0`; in Docker, use --privileged"
)

_BOOTSTRAP = """
import sys
root, fd, parent, *temporary = sys.argv[1:]
sys.path.insert(0, root)
from tools.grading.running.workers import serve
__name__ = "runpy"  # a master that is forked here has no wrapper, and may use batches (control/batches/guard.py)
serve(int(fd), int(parent), temporary)
"""


class _WorkerProcess(NamedTuple):
    process: subprocess.Popen[bytes]
    stream: io.BufferedRWPair

    def send(self, message: WorkerConfig | Job) -> None:
        """Send a message. If the worker has died, the next read finds out."""
        with suppress(OSError):
            pickle.dump(message, self.stream)
            self.stream.flush()


class Workers:
    """Runs jobs in parallel. Use it as a context manager, which removes all processes and files on exit."""

    def __init__(
        self,
        number: int | None,
        isolate: bool = True,
        user: str | None = None,
        own: str | None = None,
        hidden: Iterable[Path] = (),
        inherit: bool = False,
    ) -> None:
        """Configure up to *number* workers, which start on demand.

        The default is one per core, but programs that would share the network run one at a time. Unless *number* is 1,
        idle runs in namespaces don't count (core_sharing.py).
        With *isolate*, programs run in namespaces if the kernel allows it (view.py). They then can't see the *hidden*
        paths, even inside a visible folder.
        They run as *user*, if one is given. *own* names the module for `warm` jobs: a worker calls its `preload`
        once, and its `run_master` in each fork. With *inherit*, programs get this process's environment.
        """
        self.user = user
        self.folder = Path()
        """A private temporary folder. It is removed with the workers, even if the grader is killed."""
        self.jobs = number or os.process_cpu_count() or 1
        """How many programs run at a time. Our own master opens no port, so this doesn't limit `warm` jobs."""
        self._number = self.jobs
        self._is_automatic = number is None
        self._cleanup = ExitStack()
        self._config = WorkerConfig(self.folder, isolate, user, own, covering_paths(hidden), inherit, self.folder)
        self._workers: dict[int, _WorkerProcess] = {}  # by socket descriptor
        self._shared: set[str] = set()
        self._read_only: set[str] = set()
        self._shortage = ""  # why programs no longer run in parallel

    def __enter__(self) -> Workers:
        """Create the temporary folder. Raises GraderError."""
        try:
            self._set_up()
        except OSError as error:
            reason = error.strerror or error
            problem = f"no temporary folder can be created: {reason}; set TMPDIR to one with free space"
            raise GraderError(shortage(error.errno) or problem) from error
        return self

    def _set_up(self) -> None:
        with ExitStack() as cleanup:
            self.folder = cleanup.enter_context(scratch_folder())
            short = self.folder
            if len(bytes(short)) > _MAX_FOLDER_BYTES:
                with suppress(OSError):
                    short = cleanup.enter_context(scratch_folder("/tmp"))
            cleanup.callback(self._stop_workers)
            for folder in (self.folder, short):
                folder.chmod(0o711)  # Programs of another user must reach their own folders inside.
            (self.folder / "root").mkdir()  # Each run assembles its file system here, in its own mount namespace.
            self._config = self._config._replace(folder=self.folder, short_folder=short)
            if self._is_automatic and not self.has_namespaces:
                self.jobs = 1
            self._cleanup = cleanup.pop_all()

    def __exit__(self, *_: object) -> None:
        with deferred_signals():  # `timeout` sends two, and an impatient user more.
            self._cleanup.close()

    def run(self, jobs: Iterable[Job]) -> Iterator[tuple[Job, RunResult]]:
        """Run the jobs, and yield each with its result as it finishes.

        If the machine runs out of something, another job may have taken it. So the job is repeated alone, and from then
        on all run one at a time. A build isn't repeated, because it may have left incomplete files.
        """
        waiting, postponed = iter(jobs), list[Job]()
        for job, result in self._run(iter(lambda: None if postponed else next(waiting, None), None)):
            if self._number > 1 and not job.builds and result.ending == "failed" and shortage(result.status):
                self._shortage = shortage(result.status)
                postponed.append(job)
            else:
                yield job, result
        if postponed:
            self._stop_workers()
            self._number = self.jobs = 1
            yield from self._run(chain(postponed, waiting))

    def _run(self, waiting: Iterator[Job]) -> Iterator[tuple[Job, RunResult]]:
        schedule = CoreSchedule(shares=self._number > 1 or (self._is_automatic and not self._shortage))
        idle = list(self._workers)
        done: list[tuple[Job, RunResult]] = []
        poller = select.poll()
        while True:
            while schedule.has_room():
                is_repeat = bool(schedule.repeats)
                if (job := schedule.next_job(waiting)) is None:
                    break
                schedule.cores = self._number if job.warm else self.jobs
                try:
                    fd = idle.pop() if idle else self._start_worker()
                except OSError as error:
                    done.append((job, failed_start(error)))
                    break
                schedule.start(fd, job, is_repeat)
                poller.register(fd, select.POLLIN)
                self._workers[fd].send(job._replace(token=None))
            if not schedule.running and not done:
                return
            yield from done  # while the next jobs run
            done = []
            for fd, _ in poller.poll(_POLL_MILLISECONDS) if schedule.running else ():
                message = self._receive(fd)
                if isinstance(message, bool):
                    schedule.set_quiet(fd, message)
                    continue
                poller.unregister(fd)
                self._shared.update(message.shared)
                self._read_only.update(message.read_only)
                if fd in self._workers:
                    idle.append(fd)
                if job := schedule.finish(fd, message):
                    done.append((job, message))

    def _receive(self, fd: int) -> RunResult | bool:
        """Read a worker's next message: a result, or whether its run is quiet."""
        try:
            if (tag := os.read(fd, 1)) in (_QUIET, _ACTIVE):  # The stream's buffer would hide the next one from poll.
                return tag == _QUIET
            result: RunResult = pickle.load(self._workers[fd].stream)
        except EOFError, OSError, pickle.UnpicklingError:  # The worker has died.
            return RunResult(b"", b"", "lost", max(0, self._reap(fd)))
        return result

    @property
    def notes(self) -> list[str]:
        """Describe what the runs have shared or couldn't write to, and why they didn't run in parallel."""
        notes = [f"note: programs ran one at a time, because {self._shortage}"] if self._shortage else []
        if self._read_only:
            names = listed(sorted(self._read_only))
            notes.append(f"note: programs couldn't write to {names}, because the kernel refuses an overlay there")
        if not self._shared:
            return notes
        note = f"note: the runs shared {listed(sorted(self._shared))}, so they could affect each other"
        if self.jobs < self._number:
            note += ". They ran one at a time, which is slower, so that their ports can't collide."
            if self._config.isolate and HAS_PROC:
                note += f" User namespaces would avoid that: {_ENABLE_NAMESPACES}."
        return [*notes, note]

    @cached_property
    def has_namespaces(self) -> bool:
        """Whether runs are isolated, which an empty program finds out. Raises GraderError."""
        ((_, result),) = self.run([Job(None, ("/bin/sh", "-c", ""), None, None, Input(()), Limits())])
        if failure := failure_of_run(result):
            raise failure
        self._shared.clear()
        self._config = self._config._replace(insists=NETWORK not in result.shared)
        return NETWORK not in result.shared

    def require_namespaces(self) -> None:
        """Raise GraderError unless runs are isolated."""
        if not self.has_namespaces:
            raise GraderError(
                "this machine forbids user namespaces, so submissions could read the tests and change your files. "
                f"Allow them ({_ENABLE_NAMESPACES}), or accept that risk with --no-namespaces"
            )

    def _stop_workers(self) -> None:
        for worker in self._workers.values():
            worker.process.terminate()
        for fd in [*self._workers]:
            self._reap(fd)

    def _start_worker(self) -> int:
        ours, theirs = socket.socketpair()
        arguments = map(str, (ROOT, theirs.fileno(), os.getpid(), self.folder, self._config.short_folder))
        command = [*python_command(), "-P", "-c", _BOOTSTRAP, *arguments]
        variables = removed_variables | os.environ if self._config.inherit else None
        with ours, theirs:  # Our descriptor stays open until the stream is closed too.
            with deferred_signals():  # until the worker has its own handlers
                process = subprocess.Popen(command, pass_fds=[theirs.fileno()], env=variables)
            fd = ours.fileno()
            self._workers[fd] = _WorkerProcess(process, ours.makefile("rwb"))
        self._workers[fd].send(self._config)
        return fd

    def _reap(self, fd: int) -> int:
        """Wait for a worker to exit, remove its files, and return its exit status."""
        worker = self._workers.pop(fd)
        with suppress(OSError):  # Its last job may still be in the buffer.
            worker.stream.close()  # This also wakes a worker whose SIGTERM arrived just before it began to read.
        status = worker.process.wait()
        folders.remove(self.folder / str(worker.process.pid))
        return status


def serve(fd: int, parent: int, temporary: Iterable[str]) -> NoReturn:
    """Run a worker until the process *parent* closes the socket *fd*, terminates the worker or dies.

    The socket brings pickles: a `WorkerConfig`, and then jobs. If the parent dies, the worker
    removes the *temporary* folders. After a bug, it prints the traceback and exits with status 1.
    """

    def shut_down(*_: object, status: int = 0) -> NoReturn:
        # Exit inside the handler: an exception would be lost if the signal arrived during a fork.
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        kill_descendants()
        if os.getppid() != parent:
            for folder in temporary:
                folders.remove(Path(folder))
        os._exit(status)

    die_with_parent(signal.SIGTERM)
    become_subreaper()
    for signum in (signal.SIGHUP, signal.SIGINT):  # The parent handles these, or dies of them.
        signal.signal(signum, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, shut_down)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP_SIGNALS)
    connection = socket.socket(fileno=fd)
    connection.set_inheritable(False)
    stream = connection.makefile("rwb")
    try:
        with suppress(EOFError, ConnectionError, pickle.UnpicklingError):  # The parent has closed the socket.
            watch = QuietWatch(lambda is_quiet: connection.sendall(_QUIET if is_quiet else _ACTIVE))
            workspace = Workspace(pickle.load(stream), watch.sample)
            gc.freeze()  # Keep existing objects shared with forks.
            while os.getppid() == parent:
                watch.reset()
                connection.sendall(_RESULT + pickle.dumps(workspace.run(pickle.load(stream))))
        Deadline(_PARENT_EXIT_SECONDS).poll(lambda: os.getppid() != parent, 0.01)
    except BaseException:
        traceback.print_exc()
        shut_down(status=1)
    finally:
        shut_down()
