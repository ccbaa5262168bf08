"""Messages survive a round trip, and malformed ones are rejected as a whole."""

from typing import Any

import msgpack
import pytest

from base.formats.limits import MAX_KEY, MAX_VALUE
from base.formats.messages import (
    Columns,
    NoUsableServer,
    NoValue,
    Operation,
    OperationOutcome,
    Refusal,
    Reply,
    StaleAnswers,
    Stored,
    UncertainPut,
    Value,
    Write,
    outcome_from_wire,
    outcome_to_wire,
    shown_once,
)
from vector_clock import NodeClock, VectorClock, Version

OF_PUTS: list[tuple[OperationOutcome, list[object]]] = [
    (Stored(3, 7), ["stored", 3, 7]),
    (UncertainPut(7, "why"), ["uncertain", 7, "why"]),
]
OF_GETS: list[tuple[OperationOutcome, list[object]]] = [
    (Value(b"v", 3, 7, has_siblings=True), ["value", b"v", 3, 7, True]),
    (NoValue(3), ["ERR_KEY", 3]),
]
OF_BOTH: list[tuple[OperationOutcome, list[object]]] = [
    (StaleAnswers(), ["ERR_DEP"]),
    (StaleAnswers(3), ["ERR_DEP", 3]),
    (Refusal("server 3: full"), ["refused", "server 3: full"]),
    (NoUsableServer(), ["unusable"]),
]


@pytest.mark.parametrize(("outcome", "wire"), OF_PUTS + OF_GETS + OF_BOTH)
def test_outcome_round_trip(outcome: OperationOutcome, wire: list[object]) -> None:
    travelled = msgpack.unpackb(msgpack.packb(outcome_to_wire(outcome)))
    assert travelled == wire
    back = outcome_from_wire(travelled)
    assert (type(back), back) == (type(outcome), outcome)


KEYS, VALUES, TIMESTAMPS = [b"k", b"l"], [b"v", None], [7, 8]
CLOCK = NodeClock(VectorClock.from_wire([2, 3, 4]), 5)
WIRE_CLOCK = CLOCK.to_wire()


def columns(keys: Any = KEYS, values: Any = VALUES, timestamps: Any = TIMESTAMPS, clock: Any = WIRE_CLOCK) -> Columns:
    return Columns(*map(msgpack.packb, (keys, [values, timestamps], clock)))


def test_columns_to_operations() -> None:
    assert columns().operations(session=5) == [Operation(b"k", b"v", 7, 5, CLOCK), Operation(b"l", None, 8, 5)]


def test_clock_goes_with_the_first_put() -> None:
    operations = columns([b"k"] * 3, [None, b"", b"v"], [7, 8, 9]).operations()
    assert [operation.clock for operation in operations] == [None, CLOCK, None]


@pytest.mark.parametrize("number", [-1, 1 << 63, 1.0, True, None, "1", b"1", [1]])
def test_invalid_numbers(number: Any) -> None:
    """Every numeric field is checked, so nothing else can reach a store or a log."""
    vectors = [msgpack.packb([*[1] * place, number, *[1] * (2 - place)]) for place in range(3)]
    for wrong in (
        columns(timestamps=[7, number]),
        columns(clock=[CLOCK.vector.pack(), number]),
        *(columns(clock=[vector, 5]) for vector in vectors),
    ):
        with pytest.raises((ValueError, TypeError)):
            wrong.operations()


@pytest.mark.parametrize(
    "wrong",
    [
        {"keys": [b"k"]},
        {"keys": [b"k", b"l", b"m"]},
        {"keys": [b"k", "l"]},
        {"keys": [b"k", None]},
        {"keys": [b"k", b"x" * (MAX_KEY + 1)]},
        {"keys": b"kl"},
        {"keys": {b"k": 1, b"l": 2}},
        {"keys": None},
        {"values": [b"v"]},
        {"values": [b"v", "w"]},
        {"values": [b"v", 0]},
        {"values": [b"v", False]},
        {"values": [None, b"x" * (MAX_VALUE + 1)]},
        {"values": b"vw"},
        {"values": {b"v": 1, b"w": 2}},
        {"timestamps": [7]},
        {"timestamps": b"78"},
        {"timestamps": {7: 1, 8: 2}},
        {"clock": None},
        {"clock": WIRE_CLOCK[:1]},
        {"clock": [*WIRE_CLOCK, 5]},
        {"clock": [[2, 3, 4], 5]},
        {"clock": [b"", 5]},
        {"clock": [msgpack.packb([2, 3]), 5]},
        {"clock": [msgpack.packb(b"abc"), 5]},
    ],
    ids=lambda wrong: str(wrong)[:50],
)
def test_invalid_columns(wrong: dict[str, Any]) -> None:
    with pytest.raises((ValueError, TypeError)):
        columns(**wrong).operations()


@pytest.mark.parametrize("place", range(3))
@pytest.mark.parametrize(
    "junk", [b"", b"\xc1", b"\x92", msgpack.packb([]) + b"\x00", msgpack.packb(5), msgpack.packb([[]])]
)
def test_undecodable_columns(place: int, junk: bytes) -> None:
    packed = columns()
    with pytest.raises((ValueError, TypeError)):
        Columns(*packed[:place], junk, *packed[place + 1 :]).operations()


PAST = VectorClock.from_wire([number for server in range(50) for number in (server, 1 << 50, 1)]).pack()


def test_reply_round_trip() -> None:
    reply = Reply([None, None, b""], [Version(7, 0, 1, 2, PAST), None, Version(3, 4, 5, 6, b"\x90")], CLOCK)
    assert Reply.unpack(reply.pack()) == reply


def test_answers_share_a_clock() -> None:
    """A reply has each distinct clock once, and equal clocks of different replies become one object."""
    packed = Reply([b"v"] * 99, [Version(number, 0, 1, number, PAST) for number in range(1, 100)], CLOCK).pack()
    assert packed.count(PAST) == 1
    assert Reply.unpack(packed).versions[0].past is Reply.unpack(packed).versions[0].past


def test_put_stored_twice_is_shown_once() -> None:
    """Two copies of a data directory may give different puts one timestamp, so the values must be equal too."""
    first, again, other = (Write(b"k", value, 7, server, 1, 1, PAST) for server, value in enumerate((b"v", b"v", b"w")))
    assert shown_once([first, other, again]) == [first, other]
