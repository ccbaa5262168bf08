"""The one rule for every timeout that can kill: a process is unresponsive only if it had the chance to answer.

Theory of operation
-------------------
Elapsed time says little on a busy machine, where a healthy process may wait seconds for a CPU. So a wait is divided
into steps, and after each step without an answer, the caller looks at the process that it awaits:

    the process is                                   the step costs
    stopped, deadlocked, or waiting for its disk     its full length
    runnable                                         the CPU time that the process used

A starved process therefore gets as much CPU time as it would have had on an idle machine, and a spinning one still
runs out of time. A process may also sleep because it waits for another, as a client does for its servers. These are
then awaited too, and a step is judged by the first one that is runnable.

Nothing else has a cost: not a step in which the answer arrives, not the time spent reading another peer's answer, and
not the time by which a step overruns because the caller itself was stopped or starved.

Concurrent calls have one timeout each, so a frozen peer costs the others nothing.

Processes on other machines can't be sampled, so each step without an answer costs its full length.
"""

from collections.abc import Callable, Iterable

from base.diagnostics import debugging
from base.system import process_table
from base.system.deadline import TimeBudget

Awaited = Callable[[], Iterable[int]]
"""Returns the ids of the processes on this machine that an answer depends on."""

SAMPLED_FRACTION = 1.0 if process_table.HAS_PROC else 0.35
"""Processes are sampled during this last part of a timeout. Without /proc, each sample has to run `ps`."""


class FairDeadline(TimeBudget):
    """A timeout that counts only the time in which the awaited processes could have answered."""

    def __init__(self, seconds: float, awaited: Awaited) -> None:
        super().__init__(seconds)
        self._awaited = awaited
        self._cpu_seconds: dict[int, float] = {}  # the latest sample, by process id

    def wait[T](self, attempt: Callable[[float], T]) -> T:
        while True:
            step = self.next_step
            result = attempt(step)
            if result or not step:
                return result
            self.charge(step)

    def charge(self, step: float) -> None:
        """Account for *step* seconds in which no answer came."""
        is_sampled = self.remaining <= SAMPLED_FRACTION * self.seconds
        self.remaining = max(0.0, self.remaining - (self._cost(step) if is_sampled else step))

    def _cost(self, step: float) -> float:
        for pid in self._awaited():
            cpu_seconds, is_runnable = process_table.activity(pid)
            used = cpu_seconds - self._cpu_seconds.get(pid, cpu_seconds)
            self._cpu_seconds[pid] = cpu_seconds
            if is_runnable:
                return min(step, max(0.0, used))
        return step


class CallDeadline(FairDeadline):
    """The timeout of a call, which also stands still for a debugger (base/diagnostics/debugging.py)."""

    def charge(self, step: float) -> None:
        if not debugging.suspends_timeouts():
            super().charge(step)
