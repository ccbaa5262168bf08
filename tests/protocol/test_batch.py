"""Batches within one process: which commands they accept, and their outcomes and output."""

from __future__ import annotations

from typing import Any

import msgpack
from hypothesis import given
from hypothesis import strategies as st

from formats.messages import NoValue, Operation, Stored, Unsatisfied, Value
from model import Decision, Model
from protocol.batch import Answers, Batch, MemberAnswer, Retry, ServerBatches, SubBatch
from protocol.session import Session
from vector_clock import Replica

SERVER_OF = {10: 0, 11: 0, 12: 1}
"""Client -> its server."""
KEYS = [b"", b"a\n"]
COMMANDS = st.lists(
    st.tuples(st.sampled_from(sorted(SERVER_OF)), st.sampled_from(KEYS), st.none() | st.binary(max_size=2)),
    min_size=1,
    max_size=12,
)


class LocalCalls:
    """Servers and clients connected by function calls. The servers in *full* refuse all writes."""

    def __init__(self, full: frozenset[int] = frozenset()) -> None:
        self.models = {server: Model(Replica(server, 1)) for server in set(SERVER_OF.values())}
        self.sessions = {client: Session() for client in SERVER_OF}
        self._batches = {server: ServerBatches(pauses_exchanges=False) for server in self.models}
        self._sub_batches: dict[int, SubBatch] = {}
        self._full = full

    def send(self, client: int, batch_id: int, members: int, keys: bytes, payload: bytes) -> None:
        server = SERVER_OF[client]
        sub_batch = self._sub_batches[client] = SubBatch(self.sessions[client], keys, payload)
        batch = self._batches[server].open(batch_id, members)
        assert batch is not None

        def execute(operations: list[Operation], batch_id: int) -> Decision | None:
            if server in self._full:
                return None
            decision = self.models[server].decide(operations)
            self.models[server].commit(decision)
            return decision

        if batch.add(client, sub_batch.columns.operations(client)):
            batch.execute(self.models[server], execute)

    def wait(self, client: int) -> MemberAnswer | None:
        answers: Answers | None = self._batches[SERVER_OF[client]].answers(1, client)
        if answers is None:
            return MemberAnswer(None, None)
        gets, seen = answers
        self._sub_batches[client].commit(seen)
        return MemberAnswer(msgpack.unpackb(gets), None)

    def never(self, *_: Any) -> Any:
        raise AssertionError("nobody is lost here")

    kill_client = answers_of = is_running = roll_back = undo = never


def batch_of(commands: list[tuple[int, bytes, bytes | None]]) -> Batch:
    batch = Batch()
    for client, key, value in commands:
        batch.add(client, key, value)
    return batch


def line_of(key: bytes, outcome: object) -> bytes:
    """Return the line that a get with this outcome prints."""
    if isinstance(outcome, Value):
        return key + b":" + outcome.value + b"\n"
    assert isinstance(outcome, NoValue | Unsatisfied)
    return key + (b":ERR_KEY\n" if isinstance(outcome, NoValue) else b":ERR_DEP\n")


@given(COMMANDS, st.sets(st.tuples(st.sampled_from(sorted(SERVER_OF)), st.sampled_from(KEYS))))
def test_matches_serial_execution(
    commands: list[tuple[int, bytes, bytes | None]], ahead: set[tuple[int, bytes]]
) -> None:
    """*ahead* lists the (client, key) pairs whose session has seen a write that its server is missing."""
    calls, batch = LocalCalls(), batch_of(commands)
    for client, key in ahead:
        calls.sessions[client].remember([key], [(99, 7, 1, 1, ())])
    batch.start(calls, 1, 100, SERVER_OF)
    answered = batch.finish(calls)
    outcomes = batch.outcomes(answered)
    gets = [(key, outcome) for (_, key, value), outcome in zip(commands, outcomes, strict=True) if value is None]
    assert b"".join(batch.printed(answered)) == b"".join(line_of(key, outcome) for key, outcome in gets)

    stored: dict[tuple[int, bytes], Value] = {}  # what each server holds, as the script goes on
    for timestamp, ((client, key, value), outcome) in enumerate(zip(commands, outcomes, strict=True), 100):
        server = SERVER_OF[client]
        if value is not None:
            stored[server, key] = Value(value, server, timestamp)
            expected: object = Stored(server, timestamp)
        else:
            missing = Unsatisfied(server) if (client, key) in ahead else NoValue(server)
            expected = stored.get((server, key), missing)
        assert (type(outcome), outcome) == (type(expected), expected)


@given(COMMANDS)
def test_aborted_commands_keep_timestamps(
    commands: list[tuple[int, bytes, bytes | None]],
) -> None:
    calls, batch = LocalCalls(full=frozenset({1})), batch_of(commands)
    batch.start(calls, 1, 100, SERVER_OF)
    answered = batch.finish(calls)
    assert set(answered) == {client for client, _, _ in commands if SERVER_OF[client] == 0}
    for timestamp, ((client, _, _), outcome) in enumerate(zip(commands, batch.outcomes(answered), strict=True), 100):
        assert isinstance(outcome, Retry) == (SERVER_OF[client] == 1)
        if isinstance(outcome, Retry):
            assert outcome.timestamp == timestamp


def test_no_get_can_observe_fail_over() -> None:
    servers: dict[int, list[int]] = {10: [0], 11: [1, 0], 12: []}
    batch = Batch(servers.__getitem__)
    assert [batch.accepts(client, is_get=False) for client in servers] == [True, True, False]
    assert [batch.accepts(client, is_get=True) for client in servers] == [True, False, False]
    batch.add(11, b"k", b"v")
    assert batch.accepts(10, is_get=False)
    assert not batch.accepts(10, is_get=True)


def test_size_and_bytes() -> None:
    batch = batch_of([(10, b"key", b"value"), (12, b"k", None), (10, b"k", b"")])
    assert (batch.size, batch.bytes) == (3, 10)
    assert sorted(batch.sub_batches) == [10, 12]
