"""Explaining the correct answers of a test, from a traced run of Daadkvs.

For each key of an answer, the explanation says who wrote the value, how it reached the server, and which newer write
had not. This describes a run without gossip in which the last put wins, so questions with several correct answers get
no explanation. It is not about the student's run, so every report must say that it is about a correct one.
"""

import subprocess
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from base.diagnostics.tracing import TraceError, read_run
from base.environment import ROOT, python_command
from tools.grading.judging.case import Case
from tools.report.builder import build_timeline
from tools.report.timeline import RunTimeline, StoreChange, TimelineWrite

MASTER_PROGRAM = Path(ROOT, "master.py")

_TIMEOUT_SECONDS = 60.0


def explain(case: Case) -> Case:
    """Return the case with explanations of its answers, where possible. Blocks while a master runs the script."""
    if case.settings.check != "outputs":
        return case
    timeline = reference_timeline(case)
    if timeline is None:
        return case
    return replace(case, reasons=_reasons(case, timeline))


def reference_timeline(case: Case) -> RunTimeline | None:
    """Run the script on Daadkvs and return the timeline, or None if that fails."""
    lines = [b""] * max(case.numbers, default=0)
    for number, line in zip(case.numbers, case.script, strict=True):
        lines[number - 1] = line
    try:
        with tempfile.TemporaryDirectory(prefix="daadkvs-grade-") as folder:
            trace = Path(folder, "trace")
            subprocess.run(
                [*python_command(), MASTER_PROGRAM, "--no-pipeline", "--gossip-interval", "0", "--trace", trace],
                input=b"".join(line + b"\n" for line in lines),
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                timeout=_TIMEOUT_SECONDS,
                check=False,
            )
            timeline = build_timeline(read_run(trace))
    except TraceError, OSError, subprocess.TimeoutExpired:
        return None
    # A valid command can fail if the machine runs out of something. The run is then not the one that the test means.
    has_failed = any(line.error and line.line in case.commands for line in timeline.lines)
    return None if has_failed else timeline


def _reasons(case: Case, timeline: RunTimeline) -> dict[int, dict[bytes, tuple[str, ...]]]:
    """Explain, by line and key, each answer of this run that is the only correct one."""
    commands = {line.line: line.event for line in timeline.lines}
    changes: defaultdict[str, list[StoreChange]] = defaultdict(list)
    for change in timeline.changes:
        changes[change.key].append(change)
    found: dict[int, dict[bytes, tuple[str, ...]]] = {}
    for question, possible in zip(case.questions, case.allowed.lines, strict=True):
        event = commands.get(question.line, -1)
        found[question.line] = {}
        for key, lines in possible.items():
            if event < 0 or len(lines) > 1:
                continue
            (line,) = lines
            value = None if line is None else line[len(key) + 1 :]
            of_key = changes[timeline.key_names.get(key, "")]
            if question.key is not None:
                why = _explain_get(timeline, event, of_key, value)
            else:
                server = f"server {case.commands[question.line].ids[0]}"
                held = _winners(timeline, event, of_key)
                is_shown = value == (held[server].data if server in held else None)
                why = _explain_server(timeline, event, server, held if is_shown else {})
            found[question.line][key] = tuple(why)
    return found


def _explain_get(timeline: RunTimeline, event: int, changes: list[StoreChange], value: bytes | None) -> Iterator[str]:
    """Explain why a get returned this value or error. Yield nothing if it returned another."""
    operation = timeline.events[event].operation
    if operation is None:
        return
    done = timeline.operations[operation]
    if value != (done.data if done.outcome == "value" else done.outcome.encode()):
        return
    client, held = timeline.processes[done.client], _winners(timeline, event, changes)
    if not held:
        yield f"No earlier put wrote {done.key}."
        return
    if done.seen is not None and done.seen_by is not None:
        source = timeline.operations[done.seen_by]
        seen = f"{'wrote' if source.is_write else 'read'} {done.key} = {timeline.writes[done.seen].value}"
        yield f"{client.capitalize()} {seen} in {source.where}, so it must not read an older value."
    for answer in done.asked:
        server = timeline.processes[answer.server]
        result = f"had {held[server].value}" if server in held else f"had no value for {done.key}"
        yield f"{client.capitalize()} asked {server}, which {result}."
        yield from _explain_server(timeline, event, server, held)


def _winners(timeline: RunTimeline, event: int, changes: list[StoreChange]) -> dict[str, TimelineWrite]:
    """Return each server's write of a key at an event, by the server's name. The *changes* are those of the key."""
    return {
        timeline.processes[server]: timeline.writes[write]
        for changed, server, _, write in changes
        if changed <= event and write is not None
    }


def _explain_server(timeline: RunTimeline, event: int, name: str, held: dict[str, TimelineWrite]) -> Iterator[str]:
    """Explain why the named server has its write of a key, or none. *held* has the writes of all servers."""
    if not held:
        return
    current = held.get(name)
    if current:
        yield f"{_describe_put(timeline, current)}; {_describe_path(timeline, current, name)}."
    latest = max(held.values(), key=lambda write: write.rank)
    if current is not latest:
        cause = _why_missing(timeline, event, name, latest)
        yield f"{_describe_put(timeline, latest)}, but that write had not reached {name}{cause}."


def _describe_put(timeline: RunTimeline, write: TimelineWrite) -> str:
    assert write.operation is not None  # The run began with empty stores.
    done = timeline.operations[write.operation]
    return f"{timeline.processes[done.client].capitalize()} wrote {write.key} = {write.value} in {done.where}"


def _describe_path(timeline: RunTimeline, write: TimelineWrite, name: str) -> str:
    """Describe how a write reached the named server."""
    arrival = next(one for one in write.arrivals if timeline.processes[one.server] == name)
    if arrival.source is None:
        return f"{name} accepted it"
    command = next(one for one in timeline.events[arrival.event :: -1] if one.kind == "command")
    return f"it reached {name} from {timeline.processes[arrival.source]} during {command.text} in {command.where}"


def _why_missing(timeline: RunTimeline, event: int, name: str, write: TimelineWrite) -> str:
    """Finish a sentence with the reason for a missing write: a partition, or no stabilize."""
    holders = {one.server for one in write.arrivals if one.event <= event}
    partitions = next((parts for at, parts in reversed(timeline.partitions) if at <= event), [])
    for partition in partitions:
        has_server = name in {timeline.processes[process] for process in partition}
        if has_server and not holders.isdisjoint(partition):
            return ": stabilize had not run since"
    return ", which was cut off from the servers that had it"
