"""Run masters in parallel by forking a process that has already imported everything.

Starting Python and importing RPyC take most of a short run. A forked master skips both, but still has its own run
directory, fork server and servers.
"""

import gc
import os
import select
import signal
import sys
import time
import traceback
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple, NoReturn

import master
from base.diagnostics import module_output
from base.system.stop_signals import deferred_signals
from control.batches import guard
from control.hosts import load_roles
from control.own_outputs import capturing
from tools.cli.shared import print_messages
from tools.cli.stopping import END_TIMEOUT_SECONDS, SignalRelay


def preload() -> None:
    """Preload the modules that a master and its child processes need."""
    load_roles()
    guard.find_edit()  # compares the checksums once for all forks
    module_output.note_open_files()


def run_master(options: Sequence[str]) -> NoReturn:
    """Run a master with these options in a forked process, then exit."""
    status: object = 1
    try:
        sys.argv = ["master.py", *options]
        status = master.main()
    except SystemExit as end:
        status = end.code
    except Exception:
        traceback.print_exc()
    finally:
        os._exit(status if isinstance(status, int) else 1)


class ScriptJob(NamedTuple):
    """A script, and where its output goes."""

    script: Path
    outputs: Sequence[Path] = ()
    """The files for stdout and stderr, which are written when the run has ended. Without them, both are discarded."""


class JobResult(NamedTuple):
    """The outcome of a run."""

    script: Path
    status: int
    """The exit status, or 128 + n if signal n terminated the run."""
    seconds: float
    timed_out: bool


class _Run:
    """A run in progress."""

    def __init__(
        self, number: int, job: ScriptJob, time_limit: float, options: Sequence[str], relay: SignalRelay
    ) -> None:
        self._relay = relay
        self.number = number
        self.job = job
        self.started = time.monotonic()
        self.deadline = self.started + time_limit
        self.timed_out = False
        self._outputs = ExitStack()
        captures = [self._outputs.enter_context(capturing(path)) for path in job.outputs]
        sys.stdout.flush()  # don't duplicate buffered output in the child
        self.ended, alive = os.pipe()  # reaches end of file when the master exits
        with deferred_signals():
            self.pid = os.fork()
            if self.pid == 0:
                _run_child(job.script, captures, options, relay)
            relay.children.add(self.pid)
        os.close(alive)

    def end(self) -> None:
        """Send SIGTERM, or SIGKILL on the second call."""
        os.kill(self.pid, signal.SIGKILL if self.timed_out else signal.SIGTERM)
        self.timed_out = True
        self.deadline = time.monotonic() + END_TIMEOUT_SECONDS

    def result(self) -> JobResult:
        """Wait for the run to exit, write its outputs, and return its result."""
        status = os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])
        self._relay.children.remove(self.pid)
        os.close(self.ended)
        status = status if status >= 0 else 128 - status
        seconds = time.monotonic() - self.started
        try:
            self._outputs.close()
        except OSError as error:
            _print_error(error)
            status = 2
        return JobResult(self.job.script, status, seconds, self.timed_out)


def run_all(
    jobs: list[ScriptJob], max_parallel: int, time_limit: float, options: Sequence[str], relay: SignalRelay
) -> Iterator[JobResult]:
    """Run the jobs and yield their results in order. The *relay* stops any that are left running.

    *time_limit* is in seconds per run. Each master gets the *options*, and its script on stdin. The
    calling process must be single-threaded. Raises OSError if a run can't be started.
    """
    gc.freeze()  # keep existing objects in pages that the children share
    waiting = list(enumerate(jobs))[::-1]
    running: dict[int, _Run] = {}
    results: dict[int, JobResult] = {}
    poller = select.poll()
    for number in range(len(jobs)):
        while number not in results:
            while waiting and len(running) < max_parallel:
                run = _Run(*waiting.pop(), time_limit, options, relay)
                running[run.ended] = run
                poller.register(run.ended, select.POLLIN)
            first = min(run.deadline for run in running.values())
            for ended, _ in poller.poll(max(0.0, 1000 * (first - time.monotonic()))):
                poller.unregister(ended)
                run = running.pop(ended)
                results[run.number] = run.result()
            for run in running.values():
                if time.monotonic() >= run.deadline:
                    run.end()
        yield results.pop(number)


def _print_error(error: OSError) -> None:
    print_messages("error", [f"{error.filename}: {error.strerror}"])


def _run_child(script: Path, captures: list[int], options: Sequence[str], relay: SignalRelay) -> NoReturn:
    """Redirect the standard streams of a forked child and run the master."""
    try:
        relay.prepare_child()
        outputs = captures or [os.open(os.devnull, os.O_WRONLY) for _ in range(2)]
        for fd, opened in enumerate([os.open(script, os.O_RDONLY), *outputs]):
            os.dup2(opened, fd)
            os.close(opened)
        run_master(options)
    except OSError as error:
        _print_error(error)
    except Exception:
        traceback.print_exc()
    finally:
        os._exit(2)
