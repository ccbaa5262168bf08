"""Sessions: connection order, fail-over, and the two guarantees, checked against timestamps alone."""

from __future__ import annotations

import msgpack
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, rule

from formats.delta import unpack_delta
from formats.messages import Missing, Operation, Refusal, Reply, UncertainPut, Unusable, Write
from model import Decision, Model, Pull
from protocol.batch import SubBatch, pack_answers
from protocol.session import RefusedError, ServerLostError, Session
from vector_clock import NodeClock, Replica, VectorClock

KEYS = [b"a", b"b"]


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
    session = Session()
    session.remember([b"k"], [1])
    clock = NodeClock(VectorClock({Replica(1, 1): 3}), 3)
    sub_batch = SubBatch(session, msgpack.packb([b"k", b"new", b"k"]), msgpack.packb([[b"v", b"v", None], [2, 3, 4]]))
    sub_batch.commit(msgpack.packb([(2, 3, 2), clock.to_wire()]))
    assert (session.seen([b"k", b"new"]), session.clock) == ([2, 3], clock)
    sub_batch.undo()
    assert (session.seen([b"k", b"new"]), session.clock) == ([1, None], NodeClock())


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
    assert Session().seen([b"k"]) == [None]


def test_keys_are_independent() -> None:
    session = Session()
    session.remember([b"k"], [1])
    assert session.seen([b"other"]) == [None]


def test_disconnect_keeps_timestamps() -> None:
    session = Session()
    session.connect(1)
    session.remember([b"k"], [1])
    session.disconnect(1)
    assert session.seen([b"k"]) == [1]


def test_every_reply_is_merged() -> None:
    """That includes the reply of a server that is behind. Only a put carries the result."""
    session, sent = Session(), []

    def ask(server: int, operation: Operation) -> Reply:
        sent.append(operation.clock)
        return Reply("ERR_KEY" if server else "ERR_DEP", NodeClock(VectorClock({Replica(server, 1): 1}), 5 - server))

    session.connect(0)
    session.connect(1)
    session.execute(b"k", None, 8, ask)
    session.execute(b"k", b"v", 9, ask)
    assert sent[:3] == [None, None, (VectorClock({Replica(0, 1): 1, Replica(1, 1): 1}), 5)]


# -- guarantees --------------------------------------------------------------------------------------------


class TimestampOracle:
    """A checker of answers that uses only timestamps, and no clocks, dots or contexts."""

    def __init__(self) -> None:
        self.floor: dict[tuple[int, bytes], int] = {}
        self.made: dict[int, tuple[bytes, bytes]] = {}

    def put(self, client: int, key: bytes, value: bytes, timestamp: int) -> None:
        self.made[timestamp] = (key, value)
        self.floor[client, key] = timestamp

    def read(self, client: int, key: bytes, answer: Write | Missing, held: int) -> None:
        """Check a get. *held* is the timestamp of the answering server's value, or 0 if it has none."""
        floor = self.floor.get((client, key), 0)
        if isinstance(answer, Write):
            timestamp = answer.timestamp
            assert self.made[timestamp] == (key, answer.value), "a value that was put, under its key"
            assert timestamp >= floor, "never older than what was written or read"
            self.floor[client, key] = timestamp
        elif answer is Missing.KEY:
            assert floor == held == 0, "a missing value is older than any"
        else:
            assert held < floor, "refused only where the server is behind"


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
        """Run one batch as a client sends it, with the tokens from before the batch."""
        first, self.time = self.time + 1, self.time + len(operations)
        timestamps = list(range(first, self.time + 1))
        keys, values = [key for key, _ in operations], [value for _, value in operations]
        sub_batch = SubBatch(self.sessions[client], msgpack.packb(keys), msgpack.packb([values, timestamps]))
        asked = sub_batch.columns.operations()
        decision = self.execute(client, server, asked)
        if asked:
            _, seen = pack_answers(asked, decision)[0]
            sub_batch.commit(seen)

    def run_alone(self, client: int, server: int, key: bytes, value: bytes | None) -> None:
        """Run a single put or get."""

        def ask(server: int, operation: Operation) -> Reply:
            return self.execute(client, server, [operation]).single_reply()

        self.time += 1
        self.sessions[client].connect(server)
        self.sessions[client].execute(key, value, self.time, ask)
        self.sessions[client].disconnect(server)

    def execute(self, client: int, server: int, asked: list[Operation]) -> Decision:
        """Execute operations on a server, and check every answer."""
        m = self.models[server]
        held = {key: self.held(m, key) for key in KEYS}
        decision = m.decide(asked)
        for operation, answer in zip(asked, decision.answers, strict=True):
            if operation.value is not None:
                assert isinstance(answer, Write)
                self.oracle.put(client, operation.key, operation.value, operation.timestamp)
                held[operation.key] = operation.timestamp
            else:
                self.oracle.read(client, operation.key, answer, held[operation.key])
        m.commit(decision)
        return decision

    @staticmethod
    def held(m: Model, key: bytes) -> int:
        current = m.get(key)
        return current.timestamp if isinstance(current, Write) else 0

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
        assert len({tuple(m.writes()) for m in self.models.values()}) == 1


TestSessionMachine = SessionMachine.TestCase
TestSessionMachine.settings = settings(max_examples=100, stateful_step_count=40)


def test_stale_server_refuses_until_updated() -> None:
    ahead, behind, session = Model(Replica(0, 1)), Model(Replica(1, 1)), Session()
    session.remember([b"k"], [ahead.put(b"k", b"v", 1).timestamp])
    assert behind.get(b"k", *session.seen([b"k"])) is Missing.DEPENDENCY
    behind.apply(ahead.writes())
    assert behind.get(b"k", *session.seen([b"k"])) == ahead.get(b"k")


def test_put_cut_short_is_uncertain() -> None:
    """The failed server may have stored it, whereas a refusal would mean that no server has."""

    def ask(server: int, operation: Operation) -> Reply:
        raise ServerLostError(may_have_executed=True) if server == 0 else RefusedError("the disk is full")

    def session() -> Session:
        made = Session()
        made.connect(0)
        made.connect(1)
        return made

    assert session().execute(b"k", b"v", 7, ask) == UncertainPut(7)

    def ask_and_lose(server: int, operation: Operation) -> Reply:
        raise ServerLostError(may_have_executed=server == 0)  # the other one was dead before

    assert session().execute(b"k", b"v", 7, ask_and_lose) == UncertainPut(7)
    assert session().execute(b"k", None, 7, ask_and_lose) == Unusable()
    alone = session()
    alone.disconnect(0)
    assert alone.execute(b"k", b"v", 7, ask) == Refusal("server 1: the disk is full")
