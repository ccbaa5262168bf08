"""A group in one process: what its gets print is what has come of them."""

from __future__ import annotations

from typing import Any

import msgpack
from hypothesis import given
from hypothesis import strategies as st

from formats.messages import NoValue, Operation, Stored, Unsatisfied, Value
from model import Decision, Model
from protocol.batch import Answers, Batch, MemberAnswer, ServerBatches, SubBatch, Undone
from protocol.session import Session
from vector_clock import Replica

SERVER_OF = {10: 0, 11: 0, 12: 1}
"""Client -> its server."""
KEYS = [b"a", b"b"]
COMMANDS = st.lists(
    st.tuples(st.sampled_from(sorted(SERVER_OF)), st.sampled_from(KEYS), st.none() | st.binary(max_size=2)),
    min_size=1,
    max_size=12,
)


class Near:
    """Servers and clients that are functions away; the servers in *full* refuse all writes."""

    def __init__(self, full: frozenset[int] = frozenset()) -> None:
        self.models = {server: Model(Replica(server, 1)) for server in set(SERVER_OF.values())}
        self.sessions = {client: Session() for client in SERVER_OF}
        self._groups = {server: ServerBatches(holds=False) for server in self.models}
        self._parts: dict[int, SubBatch] = {}
        self._full = full

    def send(self, client: int, number: int, members: int, keys: bytes, rest: bytes) -> None:
        server = SERVER_OF[client]
        part = self._parts[client] = SubBatch(self.sessions[client], keys, rest)
        group = self._groups[server].of(number, members)
        assert group is not None

        def execute(operations: list[Operation], number: int) -> Decision | None:
            if server in self._full:
                return None
            decision = self.models[server].decide(operations)
            self.models[server].take(decision)
            return decision

        if group.add(client, part.columns.operations(client)):
            group.carry_out(self.models[server], execute)

    def wait(self, client: int) -> MemberAnswer | None:
        answers: Answers | None = self._groups[SERVER_OF[client]].answers(1, client)
        if answers is None:
            return MemberAnswer(None, None)
        gets, seen = answers
        self._parts[client].conclude(seen)
        return MemberAnswer(msgpack.unpackb(gets), None)

    def never(self, *_: Any) -> Any:
        raise AssertionError("nobody is lost here")

    kill_client = answers_of = is_running = roll_back = undo = never


def group_of(commands: list[tuple[int, bytes, bytes | None]]) -> Batch:
    group = Batch()
    for client, key, value in commands:
        group.add(client, key, value)
    return group


def line_of(key: bytes, outcome: object) -> bytes:
    """What a get prints, by its outcome."""
    if isinstance(outcome, Value):
        return key + b":" + outcome.value + b"\n"
    assert isinstance(outcome, NoValue | Unsatisfied)
    return key + (b":ERR_KEY\n" if isinstance(outcome, NoValue) else b":ERR_DEP\n")


@given(COMMANDS, st.sets(st.tuples(st.sampled_from(sorted(SERVER_OF)), st.sampled_from(KEYS))))
def test_what_the_gets_print_is_what_has_come_of_them(
    commands: list[tuple[int, bytes, bytes | None]], ahead: set[tuple[int, bytes]]
) -> None:
    """*ahead*: who has seen a write to a key that its server lacks."""
    near, group = Near(), group_of(commands)
    for client, key in ahead:
        near.sessions[client].saw([key], [(99, 7, 1, 1, ())])
    group.start(near, 1, 100, SERVER_OF)
    answered = group.finish(near)
    outcomes = group.outcomes(answered)
    gets = [(key, outcome) for (_, key, value), outcome in zip(commands, outcomes, strict=True) if value is None]
    assert b"".join(group.printed(answered)) == b"".join(line_of(key, outcome) for key, outcome in gets)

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
def test_what_a_server_has_given_up_is_undone_with_its_timestamps(
    commands: list[tuple[int, bytes, bytes | None]],
) -> None:
    near, group = Near(full=frozenset({1})), group_of(commands)
    group.start(near, 1, 100, SERVER_OF)
    answered = group.finish(near)
    assert set(answered) == {client for client, _, _ in commands if SERVER_OF[client] == 0}
    for timestamp, ((client, _, _), outcome) in enumerate(zip(commands, group.outcomes(answered), strict=True), 100):
        assert isinstance(outcome, Undone) == (SERVER_OF[client] == 1)
        if isinstance(outcome, Undone):
            assert outcome.timestamp == timestamp


def test_a_group_counts_its_commands_and_their_bytes() -> None:
    group = group_of([(10, b"key", b"value"), (12, b"k", None), (10, b"k", b"")])
    assert (group.size, group.bytes) == (3, 10)
    assert sorted(group.parts) == [10, 12]
