"""Lets idle runs share cores, so that a program that hangs doesn't hold up the others.

Theory of operation
-------------------
Each worker watches its run, and tells the pool when that becomes *quiet* (it has hardly used or waited for a CPU in the
last second) and when it becomes active again. A run that stays quiet is *idle*: it keeps its full timeout, but the pool
starts another run on its core.

Idle runs may all wake up at once, and then slow each other down. A result that this may have changed is discarded. The
run is repeated with no more runs than cores, and its program's runs no longer count as idle.

A run in a busy loop needs its core until the timeout. The remaining jobs of such a program wait until all others have
started.
"""

import time
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from tools.grading.running.process_tree import available_memory_share
from tools.grading.running.program import Activity, RunResult
from tools.grading.running.workspace import Job

_RUNS_PER_CORE = 8

_WINDOW_SECONDS = 1.0

_MAX_BUSY_SHARE = 0.25
"""The share of the checks at which a quiet run may be runnable."""

_IDLE_SECONDS = 4.0
"""How long a run must stay quiet, unless its program's latest run hung. Correct programs sleep for seconds too."""

_MIN_MEMORY_SHARE = 1 / 3
"""How much of the machine's memory must be available for a run to be added."""


class QuietWatch:
    """The worker's side: observes its runs."""

    def __init__(self, report: Callable[[bool], None]) -> None:
        """*report* is called with True when the run becomes quiet, and with False when it becomes active again."""
        self._report = report
        self._is_quiet = False
        self._samples: deque[tuple[float, Activity]] = deque()

    def reset(self) -> None:
        """Start over for a new run, which is active."""
        self._is_quiet = False
        self._samples.clear()

    def sample(self, activity: Activity) -> None:
        """Take a check of the limits into account."""
        now, samples = time.monotonic(), self._samples
        samples.append((now, activity))
        while len(samples) > 1 and now - samples[1][0] >= _WINDOW_SECONDS:
            samples.popleft()
        start, first = samples[0]
        is_quiet = (
            now - start >= _WINDOW_SECONDS
            and activity.cpu_seconds - first.cpu_seconds < (now - start) / _RUNS_PER_CORE
            and sum(sample.busy for _, sample in samples) < _MAX_BUSY_SHARE * len(samples)
        )
        if is_quiet != self._is_quiet:
            self._is_quiet = is_quiet
            self._report(is_quiet)


@dataclass
class _RunningJob:
    job: Job
    is_repeat: bool
    quiet_since: float | None = None
    shared: bool = False
    """Whether there were ever more runs than cores."""
    crowded: bool = False
    """Whether there were ever more active runs than cores."""


class CoreSchedule:
    """The pool's side: decides when another run may start, and which results count. Runs are keyed by their worker."""

    def __init__(self, shares: bool) -> None:
        self.cores = 1
        self.running: dict[int, _RunningJob] = {}
        self.repeats: list[Job] = []
        self._shares = shares
        self._hanging: set[object] = set()  # programs whose latest run timed out quietly
        self._waking: set[object] = set()  # programs of which a run had to be repeated
        self._spinning: set[object] = set()  # programs of which a run timed out while it was active
        self._last: deque[Job] = deque()

    def next_job(self, waiting: Iterator[Job]) -> Job | None:
        """Take the job to start next: one of `repeats`, one of *waiting*, or one that was put last."""
        if self.repeats:
            return self.repeats.pop(0)
        for job in waiting:
            if not (self._shares and _program_of(job) in self._spinning):
                return job
            self._last.append(job)
        return self._last.popleft() if self._last else None

    def has_room(self) -> bool:
        """Check whether another run may start now."""
        runs = self.running.values()
        if len(runs) < self.cores:
            return True
        return (
            self._shares
            and not (self.repeats or any(run.is_repeat for run in runs))
            and len(runs) < _RUNS_PER_CORE * self.cores
            and sum(not self._is_idle(run) for run in runs) < self.cores
            and available_memory_share() > _MIN_MEMORY_SHARE
        )

    def start(self, worker: int, job: Job, is_repeat: bool) -> None:
        """Record a new run."""
        self.running[worker] = _RunningJob(job, is_repeat)
        self._note_load()

    def set_quiet(self, worker: int, is_quiet: bool) -> None:
        """Record a report of a `QuietWatch`."""
        self.running[worker].quiet_since = time.monotonic() if is_quiet else None
        self._note_load()

    def finish(self, worker: int, result: RunResult) -> Job | None:
        """Record the end of a run. Return its job if the result counts, or else add that to `repeats`."""
        run = self.running.pop(worker)
        timed_out, program = result.ending == "time", _program_of(run.job)
        if timed_out and run.quiet_since is not None:
            self._hanging.add(program)
            is_doubtful = run.crowded and result.starved
        else:
            self._hanging.discard(program)
            if timed_out:
                self._spinning.add(program)
            is_doubtful = run.shared and (timed_out or result.starved)
        if not is_doubtful:
            return run.job
        self._waking.add(program)
        self.repeats.append(run.job)
        return None

    def _is_idle(self, run: _RunningJob) -> bool:
        program = _program_of(run.job)
        if run.quiet_since is None or program in self._waking:
            return False
        return program in self._hanging or time.monotonic() - run.quiet_since >= _IDLE_SECONDS

    def _note_load(self) -> None:
        runs = self.running.values()
        is_crowded = sum(run.quiet_since is None for run in runs) > self.cores
        for run in runs:
            run.shared |= len(runs) > self.cores
            run.crowded |= is_crowded


def _program_of(job: Job) -> object:
    return job.command, job.folder
