"""The master's timestamps increase strictly, across restarts and whatever the wall clock does."""

from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from control.hybrid_clock import RESERVE_AHEAD, HybridClock


class WallClock:
    """A wall clock that the test sets."""

    def __init__(self, now: int = 1_000_000) -> None:
        self.now = now

    def __call__(self) -> int:
        return self.now


class BoundFile:
    """Storage for the reserved bound, which can be made full."""

    def __init__(self) -> None:
        self.bound = 0
        self.writes = 0
        self.full = False

    def __call__(self, bound: int) -> None:
        if self.full:
            raise OSError("disk full")
        self.bound = bound
        self.writes += 1


def test_timestamp_follows_wall_clock() -> None:
    wall = WallClock()
    clock = HybridClock(wall)
    assert clock.next() == 1_000_000
    wall.now = 2_000_000
    assert clock.next() == 2_000_000


def test_same_microsecond() -> None:
    clock = HybridClock(WallClock())
    assert [clock.next() for _ in range(3)] == [1_000_000, 1_000_001, 1_000_002]


def test_timestamp_ranges() -> None:
    wall = WallClock()
    clock = HybridClock(wall)
    assert clock.next(5000) == 1_000_000
    wall.now += 1
    assert clock.next(2) == 1_005_000
    assert clock.next() == 1_005_002


def test_range_is_reserved_atomically() -> None:
    wall, disk = WallClock(), BoundFile()
    clock = HybridClock(wall, 0, disk)
    clock.next()
    wall.now = disk.bound - 1
    disk.full = True
    with pytest.raises(OSError, match="disk full"):
        clock.next(3)
    assert clock.next(2) == disk.bound - 1, "two timestamps still fit below the bound"


def test_wall_clock_set_back() -> None:
    wall = WallClock()
    clock = HybridClock(wall)
    clock.next()
    wall.now = 5
    assert clock.next() == 1_000_001


@given(st.lists(st.integers(0, 10**16), min_size=2))
def test_timestamps_increase_strictly(times: list[int]) -> None:
    wall = WallClock()
    clock = HybridClock(wall)
    issued = []
    for wall.now in times:
        issued.append(clock.next())
    assert all(early < late for early, late in pairwise(issued))
    assert all(timestamp >= now for timestamp, now in zip(issued, times, strict=True))


def test_observe_future() -> None:
    clock = HybridClock(WallClock())
    clock.observe(7_000_000)
    assert clock.next() == 7_000_001


def test_observe_past() -> None:
    clock = HybridClock(WallClock())
    issued = clock.next()
    clock.observe(3)
    assert clock.next() == issued + 1


def test_first_timestamp_is_reserved() -> None:
    disk = BoundFile()
    timestamp = HybridClock(WallClock(), 0, disk).next()
    assert disk.bound == timestamp + RESERVE_AHEAD


def test_bound_is_written_rarely() -> None:
    disk = BoundFile()
    clock = HybridClock(WallClock(), 0, disk)
    for _ in range(1000):
        clock.next()
    assert disk.writes == 1


@given(
    st.lists(
        st.tuples(
            st.sampled_from(["next", "observe", "restart"]),
            st.integers(0, 4 * RESERVE_AHEAD),
            st.sampled_from([1, 2, 5000, 2 * RESERVE_AHEAD]),
            st.booleans(),
        )
    )
)
def test_timestamps_are_unique_and_reserved(steps: list[tuple[str, int, int, bool]]) -> None:
    wall, disk = WallClock(), BoundFile()
    clock = HybridClock(wall, disk.bound, disk)
    largest = 0
    for action, number, count, disk.full in steps:
        if action == "observe":
            clock.observe(number)
            largest = max(largest, number)
        elif action == "restart":
            clock = HybridClock(wall, disk.bound, disk)
            clock.observe(largest)  # joining servers report their largest timestamp
        else:
            wall.now = number
            try:
                first = clock.next(count)
            except OSError:
                assert disk.full
                continue
            assert first > largest
            largest = first + count - 1
            assert largest <= disk.bound


def test_restart_with_clock_set_back() -> None:
    wall, disk = WallClock(), BoundFile()
    before = HybridClock(wall, 0, disk)
    issued = [before.next() for _ in range(5)]
    wall.now = 1
    assert HybridClock(wall, disk.bound, disk).next() > max(issued)


def test_restart_exceeds_bound() -> None:
    wall, disk = WallClock(), BoundFile()
    HybridClock(wall, 0, disk).next()
    reserved = disk.bound
    assert HybridClock(wall, reserved, disk).next() > reserved


def test_release() -> None:
    disk = BoundFile()
    clock = HybridClock(WallClock(), 0, disk)
    last = clock.next()
    clock.release()
    assert disk.bound == last
    assert clock.next() < disk.bound


def test_failed_reservation() -> None:
    wall, disk = WallClock(), BoundFile()
    clock = HybridClock(wall, 0, disk)
    disk.full = True
    for _ in range(2):
        with pytest.raises(OSError, match="disk full"):
            clock.next()
    assert disk.bound == 0
    disk.full = False
    assert clock.next() == 1_000_000
    assert disk.bound == 1_000_000 + RESERVE_AHEAD


def test_full_disk_within_reservation() -> None:
    wall, disk = WallClock(), BoundFile()
    clock = HybridClock(wall, 0, disk)
    clock.next()
    disk.full = True
    wall.now = disk.bound
    assert clock.next() == disk.bound
    with pytest.raises(OSError, match="disk full"):
        clock.next()


def test_observe_beyond_bound() -> None:
    disk = BoundFile()
    clock = HybridClock(WallClock(), 0, disk)
    clock.next()
    clock.observe(disk.bound + 5)
    timestamp = clock.next()
    assert timestamp <= disk.bound
    assert disk.writes == 2
