"""Put the events of a timeline into the order of the script, in which the report shows the stores.

That is their order in time, except within a batch. All its commands start together, and each server executes its share
at once, but the results are those of one command after another. So each put or get is placed whole before the next.
"""

from itertools import groupby
from operator import attrgetter

from tools.report.timeline import RunTimeline, TimelineEvent, TimelineOperation


def assign_positions(timeline: RunTimeline) -> None:
    """Fill in the `position` of every event."""
    events = list(timeline.events)
    for _, operations in groupby(timeline.operations, attrgetter("began")):
        if len(batch := list(operations)) > 1:
            span = slice(batch[0].command, max(map(_last_event, batch)) + 1)
            events[span] = _in_script_order(events[span])
    for position, event in enumerate(events):
        event.position = position


def _last_event(operation: TimelineOperation) -> int:
    return operation.event or (operation.asked[-1].event if operation.asked else operation.command)


def _in_script_order(events: list[TimelineEvent]) -> list[TimelineEvent]:
    """Order the events during a batch. Gossip that reached a server before its share comes before the whole batch."""
    before: list[TimelineEvent] = []
    operations: list[TimelineEvent] = []
    after: list[TimelineEvent] = []
    involved: set[int] = set()  # the processes that have begun their share
    for event in events:
        if event.operation is not None:
            operations.append(event)
            involved.add(event.process)
        else:
            (after if event.process in involved else before).append(event)
    return [*before, *sorted(operations, key=attrgetter("operation")), *after]
