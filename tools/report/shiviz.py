"""Export traces as a log for the ShiViz visualizer."""

import json
from collections.abc import Iterable, Iterator, Mapping

from base.diagnostics.tracing import TraceEvent, with_vector_clocks
from tools.report.paths import hide_paths

SHIVIZ_PARSER = r"(?<host>\S*) (?<clock>{.*})\n(?<event>.*)"
"""The regular expression with which ShiViz parses the log."""

REPEATED = {
    "command": ("line",),
    "error": ("where", "line", "command_name", "reason", "cause", "node"),
    "warning": ("where", "line", "command_name", "reason", "cause", "node"),
}
"""The details that only repeat an event's text, and are left out."""


def shiviz(traces: Mapping[str, Iterable[TraceEvent]]) -> Iterator[str]:
    """Yield the lines of the log: the parser, an empty execution delimiter, and two lines per event."""
    yield SHIVIZ_PARSER
    yield ""
    clocks: dict[str, dict[str, int]] = {process: {} for process in traces}
    for process, event, new in with_vector_clocks(hide_paths(traces)):
        clocks[process] |= {other.replace(" ", "-"): number for other, number in new.items()}
        yield f"{process.replace(' ', '-')} {json.dumps(clocks[process])}"
        yield _event_line(event)


def _event_line(event: TraceEvent) -> str:
    """Describe an event in one line."""
    text = event.name
    for name, value in event.details.items():
        if name in REPEATED.get(event.name, ()):
            continue
        if isinstance(value, str | int):
            text += f" {name}={value}"
        elif name == "text":
            text += f" {value.decode('utf-8', 'backslashreplace')}"
        elif name == "commands":
            text += " " + "; ".join(command.decode("utf-8", "backslashreplace") for _, command in value)
    return " ".join(text.split())
