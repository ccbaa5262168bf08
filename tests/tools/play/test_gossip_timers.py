"""The gossip timers that play computes for the page."""

from tools.play.gossip_timers import GossipTimers


def test_updates_postpone_a_timer_by_at_most_five_intervals() -> None:
    timers = GossipTimers(1)
    timers.resume(0)
    assert [timers.restart([7], now)[7] for now in range(0, 6000, 900)] == [1000, 1900, 2800, 3700, 4600, 5000, 6400]


def test_only_pending_timers_start_after_a_pause() -> None:
    timers = GossipTimers(1)
    timers.restart([0, 1, 2], 0)
    assert timers.resume(9000) == {0: 10_000, 1: 10_000, 2: 10_000}
    timers.restart([1], 10_500)
    timers.pause(11_000)
    timers.restart([2], 12_000)
    assert timers.resume(20_000) == {1: 21_000, 2: 21_000}
