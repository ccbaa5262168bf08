"""Generate seeded random schedules for the simulator, and shrink failing ones with Hypothesis."""

import multiprocessing
import os
import signal
import tempfile
from collections.abc import Callable, Mapping
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import NamedTuple

import hypothesis
from hypothesis import strategies as st

from checking.simulator.simulation import ScheduleStep, Simulation, small_limits

SCHEDULES_PER_SEED = 100
STEPS = 60
"""The number of steps in a random schedule, including steps that do nothing."""

WEIGHTS = {
    "join": 14,
    "kill": 6,
    "fuse": 6,
    "wipe": 2,
    "damage": 3,
    "full": 2,
    "restart": 1,
    "backup": 1,
    "restore": 1,
    "switch": 1,
    "connect": 12,
    "disconnect": 5,
    "link": 8,
    "cut": 8,
    "put": 36,
    "get": 26,
    "group": 11,
    "span": 13,
    "late": 6,
    "freeze": 3,
    "strand": 3,
    "unsync": 3,
    "jam": 2,
    "stray": 2,
    "outage": 2,
    "tick": 24,
    "deliver": 31,
    "double": 5,
    "lose": 5,
    "stabilize": 8,
    "shape": 4,
    "stall": 2,
}
"""The frequency of each step in a random schedule, out of 256. The remainder are no-ops."""

_WORDS = [word for word, weight in WEIGHTS.items() for _ in range(weight)]


def decode(noise: bytes) -> list[ScheduleStep]:
    """Build a schedule from random bytes, three per step. Smaller bytes give simpler steps, and zeros give none."""
    return [
        ScheduleStep(_WORDS[word - 1], first, second)
        for word, first, second in zip(noise[0::3], noise[1::3], noise[2::3], strict=True)
        if 0 < word <= len(_WORDS)
    ]


class ScheduleFailure(NamedTuple):
    """A schedule that fails, and the reason."""

    seed: int
    schedule: list[ScheduleStep]
    reason: str

    def __str__(self) -> str:
        steps = "".join(f"    {step}\n" for step in self.schedule)
        return f"seed {self.seed}: {self.reason}\n{steps}to run it again: scripts/simulate.py --seed {self.seed}"


def check_seed(seed: int, shrink: bool = True, count: int = SCHEDULES_PER_SEED) -> ScheduleFailure | None:
    """Run the first *count* of one seed's random schedules. Return the smallest failing schedule, or None."""
    failure: ScheduleFailure | None = None
    remaining = count
    generate, shrinking = hypothesis.Phase.generate, hypothesis.Phase.shrink

    @hypothesis.seed(seed)
    @hypothesis.settings(
        max_examples=SCHEDULES_PER_SEED,
        phases=(generate, shrinking) if shrink else (generate,),
        database=None,
        deadline=None,
        derandomize=False,
        report_multiple_bugs=False,
        suppress_health_check=list(hypothesis.HealthCheck),
        verbosity=hypothesis.Verbosity.quiet,
    )
    @hypothesis.given(st.binary(min_size=3 * STEPS, max_size=3 * STEPS))
    def every_schedule_holds(noise: bytes) -> None:
        nonlocal failure, remaining
        remaining -= 1
        if remaining < 0 and failure is None:  # a lower max_examples could give other schedules than --seed does
            return
        schedule = decode(noise)
        try:
            run_in_memory(schedule)
        except Exception as error:
            failure = ScheduleFailure(seed, schedule, f"{type(error).__name__}: {error}")
            raise

    try:
        every_schedule_holds()
    except Exception:
        assert failure is not None
    return failure


def run_in_memory(schedule: list[ScheduleStep], observe: Callable[[ScheduleStep], None] = lambda _: None) -> None:
    """Run a schedule with its files on a RAM disk, if there is one. Raises InvariantError.

    *observe* is called before each step.
    """
    memory = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None
    with (
        tempfile.TemporaryDirectory(prefix="daadkvs-simulation-", dir=memory) as folder,
        small_limits(),
        closing(Simulation(Path(folder))) as simulation,
    ):
        for step in schedule:
            observe(step)
            simulation.step(step)
        simulation.finish()


def check_seeds(
    counts: Mapping[int, int], jobs: int, shrink: bool = True, progress: Callable[[int], None] = lambda _: None
) -> ScheduleFailure | None:
    """Run the schedules of many seeds, *jobs* at a time, and return the first failure.

    *counts* has the number of schedules for each seed. *progress* is called with the number that are done.
    """
    # Only this process should handle Ctrl-C. The workers inherit the blocked signal if they are forked, which is not
    # the default.
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
    with multiprocessing.get_context("fork").Pool(jobs) as pool:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGINT])
        done = 0
        for count, failure in pool.imap_unordered(partial(_check_counted, shrink=shrink), counts.items()):
            if failure is not None:
                return failure
            done += count
            progress(done)
    return None


def _check_counted(seed_and_count: tuple[int, int], shrink: bool) -> tuple[int, ScheduleFailure | None]:
    seed, count = seed_and_count
    return count, check_seed(seed, shrink, count)


def spread_over_seeds(schedules: int) -> dict[int, int]:
    """Return how many schedules to run for each seed from 0 on, so that they add up to *schedules*."""
    return {
        seed: min(SCHEDULES_PER_SEED, schedules - first)
        for seed, first in enumerate(range(0, schedules, SCHEDULES_PER_SEED))
    }
