"""Tests for `why` after failures and races, which the scripts of tests/test_why.py can't cause."""

import pytest

from base.formats.commands import Command
from base.formats.messages import Done, NoValue, Stored, Value
from control.membership import ClientOverview, Overview
from control.why.recent_gets import Explanations
from control.why.tracker import SessionTracker

PUT, GET = Command("put", (5,), b"k", b"v"), Command("get", (5,), b"k")
HERE = "line 9"


class FixedView:
    """A fixed view of client 5 and servers 0 to 2, of which server 0 is down."""

    def __init__(self, connections: tuple[int, ...], held: dict[int, tuple[bytes, int] | None], gossip: int) -> None:
        self._connections = connections
        self._held = held
        self.gossiped_until = lambda: gossip
        self.has_gossip = lambda: True

    def overview(self) -> Overview:
        clients = {5: ClientOverview(50, self._connections)}
        return Overview({0: None, 1: 11, 2: 12}, {1: frozenset({2}), 2: frozenset({1})}, clients, {}, {})

    def servers_of(self, _: int) -> list[int]:
        return [server for server in self._connections if server != 0]

    def current_values(self, key: bytes) -> dict[int, tuple[bytes, int] | None]:
        return self._held

    def changes_since(self, *_: object) -> dict:
        return {}


def make_tracker(
    connections: tuple[int, ...], held: dict[int, tuple[bytes, int] | None] | None = None, gossiped_until: int = 0
) -> SessionTracker:
    return SessionTracker(lambda: FixedView(connections, held or {}, gossiped_until))


def why_answered(tracker: SessionTracker, outcome: Value | NoValue) -> list[str]:
    return tracker.why_answered(tracker.answered(GET, outcome, HERE))


def test_write_arrives_after_the_get() -> None:
    """What the other servers held at the time is then unknown."""
    tracker = make_tracker((2,), {1: (b"v", 7), 2: (b"w", 8)})
    tracker.done(PUT, Stored(1, 7), "line 1")
    assert tracker.why(GET, HERE)[1:] == ["Server 2 was out of date at the time, but has since received w by gossip."]


def test_only_copy_on_dead_server() -> None:
    tracker = make_tracker((0, 2), {1: None, 2: (b"v", 3)})
    tracker.uncertain(PUT, 3, "line 1")
    tracker.done(PUT, Stored(0, 7), "line 2")
    tracker.died(0)
    assert tracker.why(GET, HERE) == [
        "Client 5 wrote k = v in line 2. It must never read an older value (Read Your Writes).",
        "Server 2 had v, written by client 5 in line 1. "
        "That write has an earlier timestamp, so the client must not read it.",
        "At that moment, no running server could have answered.",
        "Server 0 had the write, but had died.",
    ]


def test_failed_stabilize_leaves_doubt() -> None:
    tracker = make_tracker((2,), {1: (b"v", 7), 2: None})
    tracker.done(PUT, Stored(1, 7), "line 1")
    tracker.died(0)
    assert not any("erver 0" in sentence for sentence in tracker.why(GET, HERE))
    tracker.replication_failed(Command("stabilize"))
    assert tracker.why(GET, HERE)[-1] == "Server 0 was down, and may or may not have had the write."


@pytest.mark.parametrize(
    ("connections", "is_noticed_by_put", "is_doubtful"),
    [((0, 1), True, True), ((0, 1), False, False), ((1, 0), True, False), ((1,), True, False)],
)
def test_only_a_put_that_may_have_failed_over_leaves_doubt(connections, is_noticed_by_put, is_doubtful) -> None:
    view = FixedView(connections, {1: (b"v", 7), 2: None}, 0)
    tracker = SessionTracker(lambda: view)
    if not is_noticed_by_put:
        tracker.died(0)
    tracker.begin(PUT, "line 1")
    if is_noticed_by_put:
        tracker.died(0)
    tracker.done(PUT, Stored(1, 7), "line 1")
    tracker.interrupted(Command("killServer", (0,)), "line 2")  # any stopped server may have had a doubtful put
    view.servers_of = lambda _: [2]
    assert ("may or may not" in tracker.why(GET, HERE)[-1]) == is_doubtful


def test_server_that_died_before_a_stabilize_has_passed_nothing_on() -> None:
    tracker, stabilize = make_tracker((2,), gossiped_until=7), Command("stabilize")
    tracker.done(PUT, Stored(0, 7), "line 1")
    tracker.died(0)
    tracker.begin(stabilize, "line 2")
    tracker.done(stabilize, Done(), "line 2")
    assert "background gossip" in " ".join(why_answered(tracker, Value(b"v", 2, 7)))


def test_stale_read_whose_server_has_caught_up() -> None:
    """What the other servers held at the time is then unknown."""
    tracker = make_tracker((2,), {1: (b"v", 7), 2: (b"v", 7)}, gossiped_until=7)
    tracker.done(PUT, Stored(1, 7), "line 1")
    tracker.died(5)
    assert why_answered(tracker, NoValue(2))[2:-1] == [
        "This is a stale read: the last acknowledged put to k was v (by client 5 in line 1).",
        "Server 2 has since caught up by gossip.",
    ]


def test_uncertain_put_makes_no_read_stale() -> None:
    tracker = make_tracker((2,), {1: None, 2: None})
    tracker.uncertain(PUT, 7, "line 1")
    assert why_answered(tracker, NoValue(2))[1:] == ["Server 2 had no value for the key: ERR_KEY."]


def test_store_that_drops_writes() -> None:
    tracker = make_tracker((2,), {1: (b"v", 7), 2: None})
    tracker.done(PUT, Stored(1, 7), "line 1")
    tracker.done(Command("stabilize"), Done(), "line 2")
    assert tracker.why(GET, HERE)[1:] == ["Server 2 had no value for the key, which counts as older than any value."]
    tracker.died(5)
    assert why_answered(tracker, NoValue(2))[2:] == [
        "The last acknowledged put to k was v (by client 5 in line 1). "
        "It had reached server 2, so under the original rules it would have won."
    ]


def test_store_that_changes_values() -> None:
    tracker = make_tracker((1,))
    tracker.done(PUT, Stored(1, 7), "line 1")
    assert why_answered(tracker, Value(b"V", 1, 7))[1].startswith("Server 1 had V, written by client 5 in line 1.")


def test_why_explains_the_latest_get() -> None:
    tracker = make_tracker((1,))
    explanations = Explanations()
    explanations.add("line 1", GET, why_answered(tracker, NoValue(1)), NoValue(1), "running")
    tracker.done(PUT, Stored(1, 7), "line 2")
    explanations.add("line 3", GET, ["a reason"], None, "running")
    value = Value(b"v", 1, 7)
    explanations.add("line 4", GET, why_answered(tracker, value), value, "running")
    assert explanations.of("") == [
        "line 4: get 5 k returned v.",
        "Client 5 wrote k = v in line 2. It must never read an older value (Read Your Writes).",
        "Server 1 had v, written by client 5 in line 2. That is the write that the client had already seen.",
    ]
    assert explanations.of("3") == ["line 3: get 5 k returned ERR_DEP.", "a reason"]
    assert explanations.of("1")[-1] == "Server 1 had no value for the key: ERR_KEY."
    assert explanations.none_in("2") == "(no get to explain in line 2; ERR_DEP was returned in line 3)"


def test_unresponsive_server() -> None:
    tracker = make_tracker((2,), {2: None})
    tracker.done(PUT, Stored(1, 7), "line 1")
    assert tracker.why(GET, HERE)[1:] == [
        "Server 2 had no value for the key, which counts as older than any value.",
        "Server 1 was unresponsive, and may or may not have had the write.",
    ]


def test_gossip_is_named_only_if_nothing_else_can_have_moved_the_write() -> None:
    def blames_gossip(server: int, timestamp: int) -> bool:
        return "background gossip" in " ".join(why_answered(tracker, Value(b"v", server, timestamp)))

    tracker, stabilize = make_tracker((0, 1), gossiped_until=8), Command("stabilize", ())
    tracker.done(PUT, Stored(1, 7), "line 1")
    assert [blames_gossip(server, 7) for server in range(3)] == [True, False, True]
    tracker.done(stabilize, Done(), "line 2")  # of servers 1 and 2
    assert [blames_gossip(server, 7) for server in range(3)] == [True, False, False]
    tracker.died(0)  # it may have stored the put that then fails over
    tracker.done(PUT, Stored(1, 8), "line 3")
    assert [blames_gossip(server, 8) for server in range(3)] == [False, False, True]
    tracker.replication_failed(Command("stabilize"))
    assert not blames_gossip(0, 7)


def test_server_that_died_in_a_stabilize_may_have_passed_the_write_on() -> None:
    tracker = make_tracker((2,), gossiped_until=7)
    tracker.done(PUT, Stored(0, 7), "line 1")
    tracker.died(0)
    tracker.done(Command("stabilize"), Done(), "line 2")
    assert "background gossip" not in " ".join(why_answered(tracker, Value(b"v", 2, 7)))


def test_interrupted_kill_is_a_kill() -> None:
    tracker = make_tracker((0, 2), {1: None, 2: None})
    tracker.done(PUT, Stored(0, 7), "line 1")
    tracker.interrupted(Command("killServer", (0,)), "line 2")
    assert tracker.why(GET, HERE)[-1] == "Server 0 had the write, but had been killed (line 2)."
