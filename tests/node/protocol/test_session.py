"""Sessions: connection order, fail-over, and the two guarantees, checked against timestamps alone."""

import msgpack
import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, rule
from support.versions import version_of

from base.formats.delta import unpack_delta
from base.formats.messages import (
    GetAnswer,
    Missing,
    NoUsableServer,
    NoValue,
    Operation,
    Refusal,
    RefusedError,
    Reply,
    UncertainPut,
    Value,
)
from model import Model, Pull
from node.protocol.batches.client_side import ClientBatch
from node.protocol.session import ServerLostError, Session
from vector_clock import Dot, NodeClock, Replica, VectorClock, Version

KEYS = [b"a", b"b"]
OLD, MID, NEW = (version_of(10 * counter, Dot(Replica(0, 1), counter)) for counter in (1, 2, 3))
RIVAL = version_of(25, Dot(Replica(1, 1), 1))


def read(session: Session, key: bytes, found: Version | None) -> GetAnswer:
    """Give a session the reply to a get that has found this version."""
    (answer,) = session.receive([key], Reply([found and b"v"], [found], NodeClock()))
    return answer


def having_read(version: Version | None) -> Session:
    session = Session()
    read(session, b"k", version)
    return session


# -- connections -------------------------------------------------------------------------------------------


def test_connection_order() -> None:
    session = Session()
    for server in (3, 1, 2):
        session.connect(server)
    assert session.connections == session.usable == (3, 1, 2)


def test_duplicate_connect_keeps_position() -> None:
    session = Session()
    for server in (3, 1, 3):
        session.connect(server)
    assert list(session.connections) == [3, 1]


def test_reconnect_moves_to_end() -> None:
    session = Session()
    for server in (3, 1, 2):
        session.connect(server)
    session.disconnect(3)
    assert list(session.connections) == [1, 2]
    session.connect(3)
    assert list(session.connections) == [1, 2, 3]


def test_dead_server_keeps_position() -> None:
    session = Session()
    for server in (3, 1, 2):
        session.connect(server)
    session.mark(3, up=False)
    assert list(session.connections) == [3, 1, 2]
    assert list(session.usable) == [1, 2]
    session.mark(3, up=True)
    assert list(session.usable) == [3, 1, 2]


def test_connect_marks_server_up() -> None:
    session = Session()
    session.connect(3)
    session.connect(1)
    session.mark(3, up=False)
    session.connect(3)
    assert list(session.usable) == [3, 1]


def test_unknown_server_is_ignored() -> None:
    session = Session()
    session.mark(3, up=True)
    session.disconnect(3)
    assert session.connections == session.usable == ()


def test_disconnect_while_down() -> None:
    session = Session()
    session.connect(3)
    session.mark(3, up=False)
    session.disconnect(3)
    session.mark(3, up=True)
    assert list(session.connections) == []


def test_undo_sub_batch() -> None:
    session = having_read(MID)
    clock = NodeClock(VectorClock({Replica(1, 1): 3}), 3)
    batch = ClientBatch(session)
    batch.begin(msgpack.packb([b"k", b"new", b"k"]), msgpack.packb([[b"v", b"v", None], [2, 3, 4]]))
    gets = batch.receive(Reply([None, None, b"v"], [NEW, RIVAL, NEW], clock).pack())
    assert (gets, session.versions(), session.clock) == ([(b"v", NEW.timestamp)], {b"k": NEW, b"new": RIVAL}, clock)
    batch.undo()
    assert (session.versions(), session.clock) == ({b"k": MID}, NodeClock())


class ConnectionMachine(RuleBasedStateMachine):
    """A session's connections, compared with a plain list of [server, up]."""

    SERVERS = st.integers(0, 3)

    def __init__(self) -> None:
        super().__init__()
        self.session = Session()
        self.plain: list[list[object]] = []

    @rule(server=SERVERS)
    def connect(self, server: int) -> None:
        self.session.connect(server)
        known = [entry for entry in self.plain if entry[0] == server]
        if known:
            known[0][1] = True
        else:
            self.plain.append([server, True])
        self.check()

    @rule(server=SERVERS)
    def disconnect(self, server: int) -> None:
        self.session.disconnect(server)
        self.plain = [entry for entry in self.plain if entry[0] != server]
        self.check()

    @rule(server=SERVERS, up=st.booleans())
    def mark(self, server: int, up: bool) -> None:
        self.session.mark(server, up)
        for entry in self.plain:
            if entry[0] == server:
                entry[1] = up
        self.check()

    def check(self) -> None:
        assert list(self.session.connections) == [server for server, _ in self.plain]
        assert list(self.session.usable) == [server for server, up in self.plain if up]


TestConnectionMachine = ConnectionMachine.TestCase
TestConnectionMachine.settings = settings(max_examples=40, stateful_step_count=20)


# -- memory ------------------------------------------------------------------------------------------------


def test_new_session_is_empty() -> None:
    assert Session().versions() == {}


@pytest.mark.parametrize(
    ("found", "seen", "error"),
    [
        (None, None, "ERR_KEY"),
        (None, OLD, "ERR_DEP"),
        (MID, None, None),
        (MID, OLD, None),
        (MID, MID, None),
        (MID, NEW, "ERR_DEP"),
        pytest.param(RIVAL, MID, None, id="concurrent and later"),
        pytest.param(RIVAL, NEW, "ERR_DEP", id="concurrent and earlier"),
        pytest.param(MID._replace(timestamp=99), NEW, "ERR_DEP", id="before, with a later timestamp"),
        pytest.param(NEW._replace(timestamp=1), MID, None, id="after, with an earlier timestamp"),
        pytest.param(MID, version_of(MID.timestamp, RIVAL.dot, [MID.dot]), None, id="one put under two dots"),
    ],
)
def test_session_guarantees(found: Version | None, seen: Version | None, error: str | None) -> None:
    session = having_read(seen)
    assert read(session, b"k", found) == (error or (b"v", found.timestamp))
    assert session.versions().get(b"k") == (seen if error else found)


def test_keys_are_independent() -> None:
    session = having_read(NEW)
    assert read(session, b"other", None) == "ERR_KEY"
    assert read(session, b"other", OLD) == (b"v", OLD.timestamp)
    assert session.versions([b"k", b"unseen"]) == {b"k": NEW}


def test_disconnect_keeps_versions() -> None:
    session = having_read(MID)
    session.connect(1)
    session.disconnect(1)
    assert session.versions() == {b"k": MID}


def test_every_reply_is_merged() -> None:
    """That includes the reply of a server that is behind. Only a put carries the result."""
    session, sent = having_read(MID), []

    def get(server: int, *_: object) -> Reply:
        return Reply([b"v"], [NEW if server else OLD], NodeClock(VectorClock({Replica(server, 1): 1}), 5 - server))

    def put(server: int, key: bytes, value: bytes, timestamp: int, clock: NodeClock) -> Reply:
        sent.append(clock)
        return Reply([None], [NEW], clock)

    session.connect(0)
    session.connect(1)
    session.get(b"k", 8, get)
    session.put(b"k", b"v", 9, put)
    assert sent == [(VectorClock({Replica(0, 1): 1, Replica(1, 1): 1}), 5)]


# -- guarantees --------------------------------------------------------------------------------------------


class TimestampOracle:
    """A checker of answers that uses only timestamps, and no clocks, dots or contexts."""

    def __init__(self) -> None:
        self.floor: dict[tuple[int, bytes], int] = {}
        self.made: dict[int, tuple[bytes, bytes]] = {}

    def put(self, client: int, key: bytes, value: bytes, timestamp: int) -> None:
        self.made[timestamp] = (key, value)
        self.floor[client, key] = timestamp

    def read(self, client: int, key: bytes, answer: GetAnswer, held: int) -> None:
        """Check a get. *held* is the timestamp of the answering server's value, or 0 if it has none."""
        floor = self.floor.get((client, key), 0)
        if isinstance(answer, tuple):
            value, timestamp = answer
            assert self.made[timestamp] == (key, value), "a value that was put, under its key"
            assert timestamp >= floor, "never older than what was written or read"
            self.floor[client, key] = timestamp
        elif answer == Missing.KEY.value:
            assert floor == held == 0, "a missing value is older than any"
        else:
            assert held < floor, "rejected only if the server is behind"


class SessionMachine(RuleBasedStateMachine):
    """Sessions that move between servers which learn from each other now and then, and lose their disks."""

    SERVERS = range(3)
    CLIENTS = range(3)

    def __init__(self) -> None:
        super().__init__()
        self.models = {server: Model(Replica(server, 1)) for server in self.SERVERS}
        self.sessions = {client: Session() for client in self.CLIENTS}
        self.oracle = TimestampOracle()
        self.time = 0

    def run(self, client: int, server: int, operations: list[tuple[bytes, bytes | None]]) -> None:
        """Run one batch as a client sends it, and check every answer."""
        first, self.time = self.time + 1, self.time + len(operations)
        timestamps = list(range(first, self.time + 1))
        keys, values = [key for key, _ in operations], [value for _, value in operations]
        batch = ClientBatch(self.sessions[client])
        columns = batch.begin(msgpack.packb(keys), msgpack.packb([values, timestamps]))
        held = {key: self.held(server, key) for key in KEYS}
        gets = iter(batch.receive(self.execute(server, columns.operations()).pack()))
        for key, value, timestamp in zip(keys, values, timestamps, strict=True):
            if value is None:
                self.oracle.read(client, key, next(gets), held[key])
            else:
                self.oracle.put(client, key, value, timestamp)
                held[key] = timestamp

    def run_alone(self, client: int, server: int, key: bytes, value: bytes | None) -> None:
        """Run and check a single put or get."""
        self.time += 1
        self.sessions[client].connect(server)
        session = self.sessions[client]

        def send(at: int, key: bytes, value: bytes | None, timestamp: int, clock: NodeClock | None) -> Reply:
            return self.execute(at, [Operation(key, value, timestamp, clock=clock)])

        if value is None:
            outcome = session.get(key, self.time, lambda at, key, timestamp: send(at, key, None, timestamp, None))
        else:
            outcome = session.put(key, value, self.time, send)
        self.sessions[client].disconnect(server)
        if value is not None:
            self.oracle.put(client, key, value, self.time)
        elif isinstance(outcome, Value):
            self.oracle.read(client, key, (outcome.value, outcome.timestamp), self.held(server, key))
        else:
            error = Missing.KEY if isinstance(outcome, NoValue) else Missing.DEPENDENCY
            self.oracle.read(client, key, error.value, self.held(server, key))

    def execute(self, server: int, asked: list[Operation]) -> Reply:
        decision = self.models[server].decide(asked)
        self.models[server].commit(decision)
        return decision.replies[0]

    def held(self, server: int, key: bytes) -> int:
        winner = self.models[server].get(key)
        return winner.timestamp if winner else 0

    @rule(client=st.sampled_from(CLIENTS), server=st.sampled_from(SERVERS), key=st.sampled_from(KEYS))
    def put(self, client: int, server: int, key: bytes) -> None:
        self.run_alone(client, server, key, b"%d" % self.time)

    @rule(client=st.sampled_from(CLIENTS), server=st.sampled_from(SERVERS), key=st.sampled_from(KEYS))
    def get(self, client: int, server: int, key: bytes) -> None:
        self.run_alone(client, server, key, None)

    @rule(
        client=st.sampled_from(CLIENTS),
        server=st.sampled_from(SERVERS),
        operations=st.lists(
            st.tuples(st.sampled_from(KEYS), st.none() | st.binary(max_size=1)), min_size=1, max_size=5
        ),
    )
    def batch(self, client: int, server: int, operations: list[tuple[bytes, bytes | None]]) -> None:
        self.run(client, server, operations)

    @rule(receiver=st.sampled_from(SERVERS), sender=st.sampled_from(SERVERS))
    def gossip(self, receiver: int, sender: int) -> None:
        pending = Pull(self.models[receiver])
        delta = pending.receive(self.models[sender].answer(pending.request()))
        self.models[receiver].apply(*unpack_delta(delta))
        assert pending.done, "so little fits into one answer"

    @rule(server=st.sampled_from(SERVERS))
    def lose_the_disk(self, server: int) -> None:
        self.models[server] = Model(Replica(server, self.models[server].replica.incarnation + 1))

    @rule()
    def stabilize(self) -> None:
        """Exchange updates until all stores are equal."""
        for _ in self.SERVERS:
            for receiver in self.SERVERS:
                for sender in self.SERVERS:
                    self.gossip(receiver, sender)
        assert len({tuple(m.winners()) for m in self.models.values()}) == 1


TestSessionMachine = SessionMachine.TestCase
TestSessionMachine.settings = settings(max_examples=30, stateful_step_count=40)


def test_put_cut_short_is_uncertain() -> None:
    """The failed server may have stored it, whereas a refusal would mean that no server has."""

    def ask(server: int, *_: object) -> Reply:
        raise ServerLostError(may_have_executed=True) if server == 0 else RefusedError("the disk is full")

    def session() -> Session:
        made = Session()
        made.connect(0)
        made.connect(1)
        return made

    assert session().put(b"k", b"v", 7, ask) == UncertainPut(7)

    def ask_and_lose(server: int, *_: object) -> Reply:
        raise ServerLostError(may_have_executed=server == 0)  # the other one was dead before

    assert session().put(b"k", b"v", 7, ask_and_lose) == UncertainPut(7)
    assert session().get(b"k", 7, ask_and_lose) == NoUsableServer()
    alone = session()
    alone.disconnect(0)
    assert alone.put(b"k", b"v", 7, ask) == Refusal("server 1: the disk is full")
