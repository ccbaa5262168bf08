"""Hide the batches that were discarded, so that a timeline shows each command once.

The master marks a discarded batch only after its servers and clients have traced it, and the batch's commands and dots
are then used again. Its events are therefore blanked before the replay. They are not removed, because tracing clocks
and the ends of messages refer to them.
"""

from collections.abc import Iterable, Iterator, Mapping

import msgpack

from base.diagnostics.tracing import TraceEvent
from tools.report.timeline import MASTER

PREPARED = "prepared"
"""The name of a blanked event."""


def hide_discarded(traces: Mapping[str, Iterable[TraceEvent]]) -> Mapping[str, Iterable[TraceEvent]]:
    """Return the traces with the events of each discarded batch blanked."""
    if MASTER not in traces:
        return traces
    master = list(traces[MASTER])
    timestamps: set[int] = set()
    start = 0
    for index, event in enumerate(master):
        if event.name == "group":
            start = index
        elif event.name == "discarded":
            timestamps.update(range(event.details["first"], event.details["first"] + event.details["count"]))
            master[start:index] = [
                _blank(one) if one.name in ("group", "issued") else one for one in master[start:index]
            ]
    return {name: master if name == MASTER else _hide(events, timestamps) for name, events in traces.items()}


def _hide(events: Iterable[TraceEvent], timestamps: set[int]) -> Iterator[TraceEvent]:
    for event in events:
        is_discarded = event.name in ("executed", "operated") and timestamps and _first_timestamp(event) in timestamps
        yield _blank(event) if is_discarded else event


def _first_timestamp(event: TraceEvent) -> int | None:
    """Return the timestamp of an event's first operation, if it has any. All of them belong to one batch."""
    if event.name == "executed":
        parts = [operations for _, operations, _ in event.details["parts"]]
    else:
        parts = [event.details["operations"]]
    return next((operation[2] for packed in parts for operation in msgpack.unpackb(packed)), None)


def _blank(event: TraceEvent) -> TraceEvent:
    return event._replace(name=PREPARED, details={})
