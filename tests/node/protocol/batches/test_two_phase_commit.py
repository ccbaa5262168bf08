"""Batches within one process: which commands they accept, and what committing and discarding them does."""

from collections.abc import Collection
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from support.columns import pack_columns
from support.versions import version_of

from base.formats.messages import NoValue, Operation, Reply, StaleAnswers, Stored, Value
from checking.simulator.cluster import MemoryLog
from model import Decision
from node.protocol.batches.client_side import ClientBatch
from node.protocol.batches.master_side import Batch, ClientAnswer, Committed, Discarded, Route
from node.protocol.batches.messages import ANSWER_BYTES, END, WireSubBatch
from node.protocol.batches.server_side import reply_bytes
from node.protocol.peer import ExchangesPausedError, Peer
from node.protocol.session import Session
from vector_clock import Dot, NodeClock, Replica, Version

SERVER_OF = {10: 0, 11: 0, 12: 1}
"""Client -> its server."""
KEYS = [b"", b"a\n"]
CLIENTS = st.sampled_from(sorted(SERVER_OF))
COMMANDS = st.lists(
    st.tuples(CLIENTS, st.sampled_from(KEYS), st.none() | st.binary(max_size=2)), min_size=1, max_size=12
)
AHEAD = st.sets(st.tuples(CLIENTS, st.sampled_from(KEYS)))
"""The (client, key) pairs whose session has seen a write that its server is missing."""

Commands = list[tuple[int, bytes, bytes | None]]


def started_peer(server: int = 0, batch_limit: int = 1000) -> tuple[Peer, MemoryLog]:
    peer, log = Peer(Replica(server, 1), 0.0, batch_limit), MemoryLog()
    peer.start(log)
    return peer, log


class LocalCalls:
    """Servers and clients connected by function calls."""

    def __init__(self, ahead: Collection[tuple[int, bytes]] = (), limit_of_server_1: int = 1000) -> None:
        self.servers = {0: started_peer(0), 1: started_peer(1, limit_of_server_1)}
        self.sessions = {client: Session() for client in SERVER_OF}
        self._batches: dict[int, ClientBatch] = {}
        for client, key in ahead:
            self.sessions[client].restore([key], {key: version_of(99, Dot(Replica(9, 1), 1))})

    def state(self) -> list[Any]:
        """Return everything that a batch can change."""
        return [
            [
                (peer.model.winners(), peer.model.context.to_wire(), [*log.deltas])
                for peer, log in self.servers.values()
            ],
            [(session.versions(), session.clock) for session in self.sessions.values()],
        ]

    def send(self, client: int, batch_id: int, sub_batches: tuple[WireSubBatch, ...]) -> None:
        ((server, turn, keys, payload),) = sub_batches  # the simulator has the clients that move
        peer, _ = self.servers[server]
        self._batches[client] = ClientBatch(self.sessions[client])
        columns = self._batches[client].begin(keys, payload)
        batch = peer.batches.open(batch_id)
        assert batch is not None
        if batch.add(client, turn, columns.operations(client)):
            assert batch.is_complete, "without moves, a server decides once"
            peer.prepare_batch(batch)

    def wait(self, client: int) -> ClientAnswer | None:
        peer, _ = self.servers[SERVER_OF[client]]
        reply = peer.batches.latest.replies.get(client)
        return ClientAnswer(None if reply is None else self._batches[client].receive(reply), {})

    def commit(self, servers: Collection[int], batch_id: int) -> None:
        for server in servers:
            self.servers[server][0].commit_batch(batch_id, 0.0)

    def discard(self, servers: Collection[int], batch_id: int) -> Collection[int]:
        for server in servers:
            self.servers[server][0].discard_batch(batch_id)
        return ()

    def undo(self, client: int) -> None:
        self._batches[client].undo()

    def never(self, *_: Any) -> Any:
        raise AssertionError("no server fails here")

    kill_server = truncate = skip_dots = never


def batch_of(commands: Commands, can_miss: Collection[int] = ()) -> Batch:
    """Return a batch in which the clients *can_miss* have a second server."""
    batch = Batch(lambda client: Route(SERVER_OF[client], client in can_miss))
    for client, key, value in commands:
        assert batch.accepts(client, value is None)
        batch.add(client, key, value)
    return batch


def run(batch: Batch, calls: LocalCalls) -> Committed | Discarded:
    """Run a batch with timestamps from 100."""
    batch.start(calls, 1, 100)
    return batch.finish(calls)


def serial_outcomes(commands: Commands, ahead: Collection[tuple[int, bytes]]) -> list[Any]:
    """Return what each client's first server answers if the commands run one at a time."""
    outcomes: list[Any] = []
    stored: dict[tuple[int, bytes], Value] = {}
    for timestamp, (client, key, value) in enumerate(commands, 100):
        server = SERVER_OF[client]
        if value is not None:
            stored[server, key] = Value(value, server, timestamp)
            outcomes.append(Stored(server, timestamp))
        else:
            outcomes.append(
                stored.get((server, key), StaleAnswers(server) if (client, key) in ahead else NoValue(server))
            )
    return outcomes


def line_of(key: bytes, outcome: object) -> bytes:
    """Return the line that a get with this outcome prints."""
    if isinstance(outcome, Value):
        return key + b":" + outcome.value + b"\n"
    assert isinstance(outcome, NoValue | StaleAnswers)
    return key + (b":ERR_KEY\n" if isinstance(outcome, NoValue) else b":ERR_DEP\n")


# -- the master's side -------------------------------------------------------------------------------------


@given(COMMANDS, AHEAD, st.sets(CLIENTS))
def test_commits_like_serial_execution_unless_a_get_misses(
    commands: Commands, ahead: set[tuple[int, bytes]], can_miss: set[int]
) -> None:
    calls, batch = LocalCalls(ahead), batch_of(commands, can_miss)
    before, expected = calls.state(), serial_outcomes(commands, ahead)
    misses = [
        at for at, outcome in enumerate(expected) if type(outcome) is StaleAnswers and commands[at][0] in can_miss
    ]
    result = run(batch, calls)
    if misses:
        assert result == Discarded("failover", misses)
        assert calls.state() == before
        return
    assert isinstance(result, Committed)
    assert [(type(one), one) for one in batch.outcomes(result)] == [(type(one), one) for one in expected]
    gets = [(key, outcome) for (_, key, value), outcome in zip(commands, expected, strict=True) if value is None]
    assert b"".join(batch.printed(result)) == b"".join(line_of(key, outcome) for key, outcome in gets)
    last_puts = {(SERVER_OF[client], key): value for client, key, value in commands if value is not None}
    writes = [write for peer, _ in calls.servers.values() for write in peer.model.winners()]
    assert {(write.server, write.key): write.value for write in writes} == last_puts


@given(COMMANDS)
def test_one_abort_discards_everywhere(commands: Commands) -> None:
    calls = LocalCalls(limit_of_server_1=0)
    before = calls.state()
    assert run(batch_of([*commands, (12, b"k", b"v"), (12, b"k", None)]), calls) == Discarded("aborted", [])
    assert calls.state() == before


def test_accepts() -> None:
    routes = {10: Route(0, can_miss=True), 11: Route(0, can_miss=True, expects_miss=True), 12: None}
    batch = Batch(routes.get)
    assert [batch.accepts(client, is_get=False) for client in routes] == [True, True, False]
    assert [batch.accepts(client, is_get=True) for client in routes] == [True, False, False]


def test_size_counts_keys_and_values() -> None:
    batch = batch_of([(10, b"key", b"value"), (12, b"other key", None)])
    assert (batch.size, batch.bytes) == (2, 17)


def test_client_stops_when_its_answers_could_outgrow_a_message() -> None:
    """Each server limits only its own answers."""
    batch = ClientBatch(Session())
    reply = Reply([bytes(ANSWER_BYTES // 2)], [version_of(1, Dot(Replica(0, 1), 1))], NodeClock()).pack()
    for is_full in (False, True):
        batch.begin(*pack_columns([Operation(b"k", None, 2)])[:2])
        batch.receive(reply)
        assert batch.is_full == is_full


# -- the server's side -------------------------------------------------------------------------------------


def prepare_put(peer: Peer, batch_id: int) -> Decision:
    batch = peer.batches.open(batch_id)
    assert batch is not None
    assert batch.add(10, (0, END), [Operation(b"k", b"v", batch_id, 10)])
    peer.prepare_batch(batch)
    assert batch.decision is not None
    return batch.decision


def test_prepared_batch_is_logged_but_not_applied() -> None:
    peer, log = started_peer()
    decision = prepare_put(peer, 5)
    assert (len(log.deltas), peer.model.winners()) == (1, [])
    peer.commit_batch(5, 0.0)
    assert (len(log.deltas), peer.model.winners()) == (1, decision.writes)


def test_discard_frees_the_dots() -> None:
    peer, _ = started_peer()
    (discarded,) = prepare_put(peer, 5).writes
    peer.discard_batch(5)
    (write,) = prepare_put(peer, 6).writes
    assert write.dot == discarded.dot


def test_only_its_own_commit_or_discard_ends_a_batch() -> None:
    peer, log = started_peer()
    prepare_put(peer, 5)
    with pytest.raises(ExchangesPausedError):
        peer.execute([Operation(b"stray", b"v", 4)], 0.0)
    assert peer.batches.open(6) is None
    for other in (4, 6):
        peer.discard_batch(other)
        with pytest.raises(ValueError, match="not prepared"):
            peer.commit_batch(other, 0.0)
    assert (len(log.deltas), peer.model.winners(), peer.batches.exchanges_paused) == (1, [], True)


def test_repeated_discard_removes_nothing_else() -> None:
    peer, log = started_peer()
    prepare_put(peer, 5)
    peer.discard_batch(5)
    peer.execute([Operation(b"k", b"w", 6)], 0.0)
    peer.discard_batch(5)
    assert len(log.deltas) == 1


def test_sub_batch_after_discard_is_rejected() -> None:
    peer, _ = started_peer()
    peer.discard_batch(5)
    assert peer.batches.open(5) is None
    assert peer.batches.open(6) is not None


def test_size_of_a_reply_counts_each_distinct_clock() -> None:
    versions = [Version(1, 0, 1, 1, past) for past in (bytes(100), bytes(100), bytes(20))]
    assert reply_bytes(Reply([b"abc", b"", None, None], [*versions, None], NodeClock())) == 3 + 100 + 20
