"""Parsing of link shapes, and the seeded delays and losses that they produce."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from node.protocol.shaping import (
    MAX_LOSSES,
    NO_SHAPE,
    RETRANSMISSION_SECONDS,
    LinkChannel,
    LinkChannels,
    Shape,
    loss_of,
    time_of,
)

MICROSECONDS = st.integers(0, 60_000_000)


@given(delay=MICROSECONDS, jitter=MICROSECONDS, loss=st.integers(0, 9000))
def test_shape_round_trip(delay: int, jitter: int, loss: int) -> None:
    if jitter > delay:
        delay, jitter = jitter, delay
    shape = Shape.parse(f"{delay}us {jitter}us {loss / 100}%")
    assert shape == pytest.approx((delay / 1e6, jitter / 1e6, loss / 1e4))
    assert Shape.parse(str(shape)) == pytest.approx(shape)
    assert str(Shape.parse(str(shape))) == str(shape)


@pytest.mark.parametrize(
    ("text", "shape", "written"),
    [
        ("200ms", Shape(0.2), "200ms"),
        ("200ms 50ms", Shape(0.2, 0.05), "200ms 50ms"),
        ("200ms 50ms 10%", Shape(0.2, 0.05, 0.1), "200ms 50ms 10%"),
        ("1500ms 2.5%", Shape(1.5, 0.0, 0.025), "1.5s 2.5%"),
        ("0s 0us 0%", NO_SHAPE, "0ms"),
        ("60s", Shape(60.0), "60s"),
        ("300us", Shape(0.0003), "300us"),
    ],
)
def test_shape_syntax(text: str, shape: Shape, written: str) -> None:
    assert Shape.parse(text) == pytest.approx(shape)
    assert str(Shape.parse(text)) == written


@pytest.mark.parametrize(
    "text",
    [
        *("", "5", "5 ms", "5m", "-5ms", "+5ms", "1e3ms", "60.001s", "5%", "5ms 6ms", "5ms 1%x", "5ms 91%", "5ms  1ms"),
        *("5ms 1ms 1ms", "5ms 1% 1ms", "1ms 1% 1%", "nans", "٣ms", "5ms\t1ms", "5ms\n", ".5ms", "5.ms", "0x5ms"),
    ],
)
def test_invalid_shapes(text: str) -> None:
    with pytest.raises(ValueError, match=r"not a time|not a loss|a shape is|the jitter"):
        Shape.parse(text)


def test_limits() -> None:
    assert (time_of("60s"), loss_of("90%")) == (60.0, 0.9)
    with pytest.raises(ValueError, match="from 0s to 60s"):
        time_of("61s")
    with pytest.raises(ValueError, match="from 0% to 90%"):
        loss_of("90.1%")


@given(
    seed=st.integers(0, 100),
    delay=st.floats(0, 60),
    part=st.floats(0, 1),
    pauses=st.lists(st.floats(0, 10), min_size=1, max_size=50),
)
def test_delivery_is_ordered_within_jitter(seed: int, delay: float, part: float, pauses: list[float]) -> None:
    channel = LinkChannel(Shape(delay, delay * part, 0.0), str(seed))
    now, last = 0.0, 0.0
    for pause in pauses:
        now += pause
        delivery = channel.send(now)
        assert not delivery.lost
        assert delivery.due >= last
        earliest, latest = now + delay - delay * part, now + delay + delay * part
        assert delivery.due == last or earliest - 1e-9 <= delivery.due <= latest + 1e-9
        last = delivery.due


def test_jitter_is_uniform() -> None:
    channel = LinkChannel(Shape(1.0, 0.5), "any")
    delays = [channel.send(10.0 * number).due - 10.0 * number for number in range(4000)]
    assert sum(delays) / len(delays) == pytest.approx(1.0, abs=0.02)
    assert (min(delays), max(delays)) == pytest.approx((0.5, 1.5), abs=0.01)
    assert sum(delay < 0.75 for delay in delays) / len(delays) == pytest.approx(0.25, abs=0.03)


def test_loss_rate() -> None:
    channel = LinkChannel(Shape(0.0, 0.0, 0.3), "any")
    deliveries = [channel.send(5.0) for _ in range(4000)]
    assert sum(delivery.lost for delivery in deliveries) / len(deliveries) == pytest.approx(0.3, abs=0.03)
    assert {delivery.due for delivery in deliveries if delivery.lost} == {5.0 + RETRANSMISSION_SECONDS}


def test_max_latency() -> None:
    shape = Shape(0.2, 0.1, 0.9)
    for seed in range(200):
        channel, now, losses = LinkChannel(shape, str(seed)), 0.0, 0
        while (delivery := channel.send(now, losses)).lost:
            now, losses = delivery.due, losses + 1
        assert losses <= MAX_LOSSES
        assert delivery.due <= shape.max_latency + 1e-9
    assert Shape(0.2, 0.1).max_latency == pytest.approx(0.3)


def test_max_losses() -> None:
    channel = LinkChannel(Shape(0.0, 0.0, 0.9), "any")
    assert not any(channel.send(0.0, MAX_LOSSES).lost for _ in range(100))


def test_same_seed_same_deliveries() -> None:
    def deliveries(seed: int, caller: int, called: int) -> list[tuple[object, object]]:
        channels = LinkChannels(Shape(0.2, 0.1, 0.3), seed, caller, called)
        return [(channels.calls.send(0.0), channels.answers.send(0.0)) for _ in range(50)]

    assert deliveries(1, 0, 1) == deliveries(1, 0, 1)
    assert len({tuple(deliveries(*ends)) for ends in ((1, 0, 1), (2, 0, 1), (1, 1, 0), (1, 0, 2))}) == 4
    assert all(deliveries(1, 0, 1)[number][0] != deliveries(1, 0, 1)[number][1] for number in (0, 1))


def test_clear_empties_queue() -> None:
    channels = LinkChannels(Shape(10.0), 1, 0, 1)
    for channel in (channels.calls, channels.answers):
        assert channel.send(1000.0).due == 1010.0
        channels.clear()
        assert channel.send(0.0).due == 10.0


def test_unchanged_shape_keeps_channels() -> None:
    shape = Shape(0.2)
    channels = LinkChannels.for_shape(None, shape, 1, 0, 1)
    assert channels is not None
    assert LinkChannels.for_shape(channels, shape, 1, 0, 1) is channels
    assert LinkChannels.for_shape(channels, Shape(0.3), 1, 0, 1) not in (None, channels)
    assert LinkChannels.for_shape(channels, NO_SHAPE, 1, 0, 1) is None


@pytest.mark.parametrize("text", ["1ms 0.00001%", "0.00001us", "10s 0.00001us 50%"])
def test_tiny_numbers_round_trip(text: str) -> None:
    assert str(Shape.parse(text)) == text
