"""Idle runs make room for others, and that changes no result."""

import os
import sys

import pytest
from support.grades import require_namespaces

from tools.grading.running.core_sharing import CoreSchedule
from tools.grading.running.process_tree import available_memory_share
from tools.grading.running.program import Input, Limits, RunResult
from tools.grading.running.workers import Workers
from tools.grading.running.workspace import Job

TIMED_OUT, ENDED = RunResult(b"", b"", "time"), RunResult(b"", b"", "ended")


@pytest.fixture(autouse=True)
def enough_memory() -> None:
    if available_memory_share() < 0.4:
        pytest.skip("needs /proc, and 40% of the memory to be available")


def job(code: str, seconds: float = 10) -> Job:
    return Job(code, ("/bin/sh", "-c", code), None, None, Input(()), Limits(seconds))


def after_a_hang(runs: int, shares: bool = True) -> CoreSchedule:
    """Return the schedule of one core, with quiet runs of a program that has just hung."""
    schedule = CoreSchedule(shares)
    for worker in range(-1, runs):
        assert schedule.has_room()
        schedule.start(worker, job("hangs"), is_repeat=False)
        assert not schedule.has_room()
        schedule.set_quiet(worker, True)
        if worker < 0:
            assert not schedule.has_room()  # It may only be asleep.
            schedule.finish(worker, TIMED_OUT)
    return schedule


def test_room_is_limited() -> None:
    assert not after_a_hang(8).has_room()
    assert not after_a_hang(1, shares=False).has_room()


@pytest.mark.parametrize(
    ("awake", "stays_awake", "result", "counts"),
    [
        pytest.param(0, False, TIMED_OUT._replace(starved=True), True, id="hangs"),
        pytest.param(2, True, ENDED, True, id="unaffected"),
        pytest.param(2, True, ENDED._replace(starved=True), False, id="starved"),
        pytest.param(1, True, TIMED_OUT, False, id="still working"),
        pytest.param(2, False, TIMED_OUT._replace(starved=True), False, id="hangs after it was crowded"),
    ],
)
def test_which_results_count(awake: int, stays_awake: bool, result: RunResult, counts: bool) -> None:
    schedule = after_a_hang(3)
    for worker in range(awake):
        schedule.set_quiet(worker, False)
    schedule.set_quiet(0, not stays_awake)
    assert bool(schedule.finish(0, result)) == counts
    assert len(schedule.repeats) == (not counts)


def test_repeat_has_its_own_core() -> None:
    schedule = after_a_hang(2)
    schedule.set_quiet(0, False)
    schedule.finish(0, TIMED_OUT)
    assert not schedule.has_room()
    schedule.finish(1, TIMED_OUT)
    schedule.start(0, schedule.repeats.pop(), is_repeat=True)
    assert schedule.finish(0, TIMED_OUT)


def test_busy_loop_goes_last() -> None:
    schedule, waiting = CoreSchedule(shares=True), iter(map(job, ["spins", "spins", "spins", "correct"]))
    order = []
    while next_job := schedule.next_job(waiting):
        order.append(next_job.token)
        schedule.start(0, next_job, is_repeat=False)
        schedule.finish(0, TIMED_OUT if next_job.token == "spins" else ENDED)
    assert order == ["spins", "correct", "spins", "spins"]


@pytest.mark.long
def test_hanging_runs_are_overtaken() -> None:
    """Both cores are taken for an hour."""
    require_namespaces()
    with Workers(2) as workers:
        first, _ = next(workers.run([job("sleep 3600", 3600), job("sleep 3600", 3600), job("true")]))
    assert first.token == "true"


@pytest.mark.skipif(sys.platform != "linux", reason="not applicable: only Linux confines a process to some cores")
def test_default_jobs_count_only_allowed_cores() -> None:
    """Under taskset or Slurm, a job for each of the machine's cores would make correct programs time out."""
    allowed = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {min(allowed)})
    try:
        assert Workers(None).jobs == 1
    finally:
        os.sched_setaffinity(0, allowed)
