"""Updates are forwarded after one quiet interval, or after five intervals at the latest."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from node.protocol.gossip_timer import MAX_DELAY_INTERVALS, GossipTimer


def test_idle_timer() -> None:
    timer = GossipTimer(1.0)
    assert timer.due() is None


def test_due_after_one_interval() -> None:
    timer = GossipTimer(2.0)
    timer.record_update(10.0)
    assert timer.due() == 12.0


def test_updates_postpone_gossip() -> None:
    timer = GossipTimer(1.0)
    timer.record_update(10.0)
    timer.record_update(10.75)
    assert timer.due() == 11.75


def test_postponed_five_intervals_at_most() -> None:
    timer = GossipTimer(1.0)
    for tenth in range(100):
        timer.record_update(20.0 + tenth / 10)
    assert timer.due() == 25.0


def test_clear() -> None:
    timer = GossipTimer(1.0)
    timer.record_update(10.0)
    timer.clear()
    assert timer.due() is None


def test_clear_resets_maximum_delay() -> None:
    timer = GossipTimer(1.0)
    timer.record_update(10.0)
    timer.clear()
    timer.record_update(14.5)
    timer.record_update(15.25)
    assert timer.due() == 16.25


def test_update_at_time_zero() -> None:
    timer = GossipTimer(1.0)
    timer.record_update(0.0)
    assert timer.due() == 1.0


@pytest.mark.parametrize("interval", [0.05, 1.0, 30.0])
@given(moments=st.lists(st.floats(0, 1000), min_size=1).map(sorted))
def test_deadline_formula(interval: float, moments: list[float]) -> None:
    timer = GossipTimer(interval)
    for moment in moments:
        timer.record_update(moment)
    quiet, latest = moments[-1] + interval, moments[0] + MAX_DELAY_INTERVALS * interval
    assert timer.due() == min(quiet, latest)
    assert MAX_DELAY_INTERVALS == 5


@given(st.lists(st.tuples(st.floats(0, 5), st.booleans()), max_size=30))
def test_no_update_waits_too_long(
    steps: list[tuple[float, bool]],
) -> None:
    timer, now = GossipTimer(1.0), 0.0
    waiting: list[float] = []  # arrival times of the pending updates
    for pause, update in steps:
        due = timer.due()
        assert (due is None) == (not waiting)
        if due is not None and due <= now + pause:  # the replica gossips in time
            assert due - waiting[0] <= 5.0 + 1e-9
            timer.clear()
            waiting = []
        now += pause
        if update:
            timer.record_update(now)
            waiting.append(now)
