"""The trace events of servers and clients (base/diagnostics/tracing.py). Without a trace, these do nothing."""

from collections.abc import Iterable, Mapping
from typing import Any

import msgpack

from base.diagnostics import tracing
from base.formats import messages
from base.formats.delta import pack_delta
from base.formats.messages import Columns, GetAnswer, Missing, Operation, OperationOutcome, Reply, Stored
from model import Decision, Model
from router import Router
from vector_clock import NodeClock


def started(model: Model, damages: list[str]) -> None:
    """Record what a server has recovered."""
    if tracing.on:
        delta, clock = pack_delta(model.siblings()), model.clock.read().vector.to_wire()
        tracing.event("started", incarnation=model.replica.incarnation, delta=delta, damages=damages, clock=clock)


def joined(router: Router) -> None:
    """Record the links of a server that has just started."""
    if tracing.on and router.neighbours:
        tracing.event("linked", neighbours=sorted(router.neighbours))


def executed(by_client: Mapping[Any, list[Operation]], decision: Decision | None) -> None:
    """Record a server's decision, if it made one. The client of an operation that ran alone is None."""
    if tracing.on and decision is not None:
        parts = [_part(operations, decision.replies[client or 0], client) for client, operations in by_client.items()]
        tracing.event("executed", parts=parts, clock=decision.clock.read().vector.to_wire())


def _part(requested: list[Operation], reply: Reply, session: int | None) -> list[Any]:
    """Encode the operations of one *session* and their answers, for the event `executed`."""
    answers: list[Any] = []
    past = None
    for value, version in zip(reply.values, reply.versions, strict=True):
        if version is None:
            answers.append(Missing.KEY.value)
            continue
        timestamp, *dot, its_past = version
        if value is not None:
            answers.append([value, timestamp, dot])
        else:
            answers.append([*dot, None if its_past == past else msgpack.unpackb(its_past)])
            past = its_past
    return [session, msgpack.packb([operation[:3] for operation in requested]), msgpack.packb(answers)]


def operated(operations: list[Any], outcomes: Iterable[OperationOutcome], clock: NodeClock) -> None:
    """Record a client's *operations*, each given as key, value or None, and timestamp."""
    if tracing.on:
        packed = msgpack.packb([messages.outcome_to_wire(outcome)[:4] for outcome in outcomes])  # not `has_siblings`
        tracing.event("operated", operations=msgpack.packb(operations), outcomes=packed, clock=clock.vector.to_wire())


def operated_batch(columns: Columns, server: int, gets: list[GetAnswer], clock: NodeClock) -> None:
    """Record a client's sub-batch."""
    if tracing.on:
        rows = [*zip(msgpack.unpackb(columns.keys), *msgpack.unpackb(columns.payload), strict=True)]
        read = (messages.outcome_of(answer, server) for answer in gets)
        outcomes = [next(read) if value is None else Stored(server, timestamp) for _, value, timestamp in rows]
        operated(rows, outcomes, clock)
