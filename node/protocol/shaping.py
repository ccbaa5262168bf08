"""Traffic shaping: the delay, jitter and message loss of a link.

This module only decides when each message arrives. node/delayed_calls.py and the simulator do the waiting. Times are
passed in, as seconds on a monotonic clock.

Theory of operation
-------------------
A *shape* belongs to a pair of ids and applies in both directions. Its terms are those of Linux's netem. Each message is
lost with the same probability. Otherwise it arrives after the delay, plus or minus a uniformly distributed jitter, but
never before an earlier message in the same direction.

A lost message is retransmitted every `RETRANSMISSION_SECONDS` until it arrives. As with link-layer retransmission, this
time does not depend on the delay, so a few losses do not hold up a command for long. Only gossip does not retransmit:
an exchange that loses a message fails, and is retried later.
"""

import re
from collections.abc import Iterable
from random import Random
from typing import NamedTuple

from base.system.display import printable

RETRANSMISSION_SECONDS = 0.1
"""The time after which a lost message is sent again."""

MAX_LOSSES = 50
"""How many times one message can be lost. This bounds its latency (see `Shape.max_latency`)."""

MAX_DELAY_SECONDS = 60.0
MAX_LOSS_PERCENT = 90.0
"""The highest loss rate. To lose every message, use breakConnection."""

_UNITS = {"us": 1e-6, "ms": 1e-3, "s": 1.0}
_TIME = "([0-9]{1,9}(?:\\.[0-9]{1,9})?)(us|ms|s)"
_LOSS = "([0-9]{1,3}(?:\\.[0-9]{1,9})?)%"


class Shape(NamedTuple):
    """The delay, jitter and loss rate of a link."""

    delay: float = 0.0
    """In seconds, one way."""
    jitter: float = 0.0
    """The largest deviation from the delay, in seconds. It cannot exceed the delay."""
    loss: float = 0.0
    """The probability with which a message is lost."""

    @classmethod
    def parse(cls, text: str) -> Shape:
        """Parse text such as `200ms`, `200ms 50ms` or `200ms 50ms 10%`. Raises ValueError."""
        words = text.split(" ")
        loss = loss_of(words.pop()) if len(words) > 1 and words[-1].endswith("%") else 0.0
        if not 1 <= len(words) <= 2:
            raise ValueError("a shape is a delay, perhaps a jitter, and perhaps a loss, such as 200ms 50ms 10%")
        delay, jitter = (*map(time_of, words), 0.0)[:2]
        return cls.checked(delay, jitter, loss)

    @classmethod
    def checked(cls, delay: float, jitter: float, loss: float) -> Shape:
        """Create a shape. Raises ValueError if the jitter exceeds the delay."""
        if jitter > delay:
            raise ValueError(f"the jitter, {_format_time(jitter)}, is longer than the delay, {_format_time(delay)}")
        return cls(delay, jitter, loss)

    def __str__(self) -> str:
        """Format the shape in the syntax that `parse` accepts."""
        words = [_format_time(self.delay)]
        if self.jitter:
            words.append(_format_time(self.jitter))
        if self.loss:
            words.append(f"{_format_number(self.loss * 100)}%")
        return " ".join(words)

    @property
    def max_latency(self) -> float:
        """The longest time that a message can take, including retransmissions, in seconds."""
        return self.delay + self.jitter + (MAX_LOSSES * RETRANSMISSION_SECONDS if self.loss else 0.0)


NO_SHAPE = Shape()
"""A link without delay or loss."""


def time_of(text: str) -> float:
    """Parse a time such as `1.5s`, `20ms` or `300us` into seconds. Raises ValueError."""
    found = re.fullmatch(_TIME, text)
    seconds = float(found[1]) * _UNITS[found[2]] if found else 0.0
    if not found or seconds > MAX_DELAY_SECONDS:
        raise ValueError(f"not a time from 0s to {MAX_DELAY_SECONDS:g}s: {printable(text, 40)} (examples: 200ms, 1.5s)")
    return seconds


def loss_of(text: str) -> float:
    """Parse a percentage such as `2%` into a probability. Raises ValueError."""
    found = re.fullmatch(_LOSS, text)
    if not found or float(found[1]) > MAX_LOSS_PERCENT:
        raise ValueError(f"not a loss from 0% to {MAX_LOSS_PERCENT:g}%: {printable(text, 40)} (an example: 2%)")
    return float(found[1]) / 100


def _format_number(number: float) -> str:
    """Format a number without an exponent, which `Shape.parse` would reject."""
    return f"{number:.9f}".rstrip("0").removesuffix(".")


def _format_time(seconds: float) -> str:
    """Format a time in a suitable unit that `time_of` accepts."""
    unit = "s" if seconds >= 1 else "ms" if seconds >= 1e-3 or not seconds else "us"
    return f"{_format_number(seconds / _UNITS[unit])}{unit}"


# -- messages ----------------------------------------------------------------------------------------------


class Delivery(NamedTuple):
    """Whether and when a message arrives."""

    lost: bool
    due: float
    """The time of arrival or, for a lost message, of its retransmission."""


class LinkChannel:
    """One direction of a shaped link between a caller and a callee."""

    def __init__(self, shape: Shape, seed: str) -> None:
        """Create a channel. The same seed gives the same sequence of delays and losses."""
        self.shape = shape
        self._rng = Random(seed)
        self._last = float("-inf")  # when the last message in flight arrives

    def send(self, now: float, losses: int = 0) -> Delivery:
        """Decide the delivery of a message that has already been lost *losses* times."""
        lost = self._rng.random() < self.shape.loss
        delay = self.shape.delay + self.shape.jitter * self._rng.uniform(-1.0, 1.0)
        if lost and losses < MAX_LOSSES:
            return Delivery(True, now + RETRANSMISSION_SECONDS)
        self._last = max(self._last, now + delay)
        return Delivery(False, self._last)

    def clear(self) -> None:
        """Forget the messages in flight after the link was cut, so that new ones do not queue behind them."""
        self._last = float("-inf")


class LinkChannels:
    """The two directions of a link, for the calls that one of its ends makes."""

    def __init__(self, shape: Shape, seed: int, caller: int, callee: int) -> None:
        """Create both channels from the run's *seed* and the ids of the two ends."""
        self.shape = shape
        self.calls = LinkChannel(shape, f"{seed}: {caller} calls {callee}")
        self.answers = LinkChannel(shape, f"{seed}: {callee} answers {caller}")

    @classmethod
    def for_shape(
        cls, existing: LinkChannels | None, shape: Shape, seed: int, caller: int, callee: int
    ) -> LinkChannels | None:
        """Return channels for *shape*: the *existing* ones if it is unchanged, or None for `NO_SHAPE`."""
        if shape == NO_SHAPE:
            return None
        return existing if existing is not None and existing.shape == shape else cls(shape, seed, caller, callee)

    def clear(self) -> None:
        """Forget the messages in flight in both directions."""
        self.calls.clear()
        self.answers.clear()


# -- the shapes of all links -------------------------------------------------------------------------------


class Shapes:
    """The master's record of all link shapes. A shape outlasts disconnections and restarts of either end."""

    def __init__(self, default: Shape, seed: int) -> None:
        """Create the record. *seed* determines all delays and losses of the run."""
        self.default = default
        """The shape of server-to-server links that have none of their own."""
        self.seed = seed
        self._server_links: dict[frozenset[int], Shape] = {}
        self._client_links: dict[frozenset[int], Shape] = {}

    def set_servers(self, one: int, other: int, shape: Shape) -> None:
        """Set the shape of the link between two servers."""
        self._server_links[frozenset((one, other))] = shape

    def set_client(self, client: int, server: int, shape: Shape) -> None:
        """Set the shape of the link between a client and a server."""
        self._client_links[frozenset((client, server))] = shape

    def of_client(self, client: int, server: int) -> Shape:
        """Return the shape of the link between a client and a server."""
        return self._client_links.get(frozenset((client, server)), NO_SHAPE)

    def describe(self) -> tuple[str, dict[tuple[int, int], str]]:
        """Format the default shape ("" if none) and the individual shapes, keyed by (lower id, higher id)."""
        found = {
            (min(ends), max(ends)): str(shape) for ends, shape in (self._server_links | self._client_links).items()
        }
        return "" if self.default == NO_SHAPE else str(self.default), dict(sorted(found.items()))

    def has_shape(self, client: int, servers: Iterable[int]) -> bool:
        """Return whether the client's link to any of these servers is shaped."""
        return any(self.of_client(client, server) != NO_SHAPE for server in servers)

    def of_server(self, server: int) -> dict[int, Shape]:
        """Return the individual shapes of a server's links, by neighbour."""
        links = self._server_links.items()
        return {other: shape for ends, shape in links if server in ends for other in ends - {server}}

    def extra_time(self, client: int, servers: Iterable[int]) -> float:
        """Return the most time that shaping can add when a client tries all these servers, in seconds."""
        return sum(2 * self.of_client(client, server).max_latency for server in servers)
