"""Timeouts that don't count the time during which this process was paused.

The monotonic clock keeps running while a container or virtual machine is paused. A plain timeout would expire the
moment the run resumes, and a healthy peer that was paused too would be declared dead. So a `Deadline` waits in short
steps. If a step takes far longer than requested, this process wasn't running, and only the requested time counts.

A timeout that can kill a process must also allow for that process being starved: see base/rpc/fair_deadline.py.
"""

import time
from abc import ABC, abstractmethod
from collections.abc import Callable

STEPS = 10
"""A timeout is divided into this many steps, within the following limits."""
MIN_STEP_SECONDS = 0.01
MAX_STEP_SECONDS = 1.0


class TimeBudget(ABC):
    """A budget of waiting time, which consecutive waits of one thread can share. Only time in `wait` counts."""

    def __init__(self, seconds: float) -> None:
        self.seconds = seconds
        self.remaining = max(0.0, seconds)
        self._step = min(max(seconds / STEPS, MIN_STEP_SECONDS), MAX_STEP_SECONDS)

    @property
    def next_step(self) -> float:
        """The seconds for which the next attempt may block; 0 once the budget is spent."""
        return min(self._step, self.remaining)

    @abstractmethod
    def wait[T](self, attempt: Callable[[float], T]) -> T:
        """Call `attempt(seconds)` until its result is true or the budget is spent, and return the last result.

        *attempt* blocks for up to that many seconds, like `threading.Event.wait`. It is called at least once.
        """


class Deadline(TimeBudget):
    """A timeout that counts elapsed time, except while this process is paused."""

    def wait[T](self, attempt: Callable[[float], T]) -> T:
        while True:
            step = self.next_step
            start = time.monotonic()
            result = attempt(step)
            elapsed = time.monotonic() - start
            was_paused = elapsed > 2 * self._step
            self.remaining = max(0.0, self.remaining - (step if was_paused else elapsed))
            if result or not step:
                return result

    def poll[T](self, condition: Callable[[], T], interval: float) -> T:
        """Wait like `wait` for a condition that has no event, by testing it every *interval* seconds."""

        def attempt(seconds: float) -> T:
            result = condition()
            if not result:
                time.sleep(min(seconds, interval))
            return result

        return self.wait(attempt)
