"""Explaining the correct answers of a test, from a traced run of Daadkvs.

A get is explained as in the HTML report (tools/report/explanations.py). For each key of a printStore, the explanation
says who wrote the value, how it reached the server, and which newer write had not. This describes a run without gossip
in which the last put wins, so questions with several correct answers get no explanation.
"""

import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from base.diagnostics.tracing import TraceError, read_run
from base.environment import ROOT
from control.why.explain import ALLOWED, describe_unconstrained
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
                [sys.executable, "-E", MASTER_PROGRAM, "--no-pipeline", "--gossip-interval", "0", "--trace", trace],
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
            if question.key is not None:
                why = _explain_get(timeline, event, value)
            else:
                server = f"server {case.commands[question.line].ids[0]}"
                why = _explain_store(timeline, event, server, changes[timeline.key_names.get(key, "")], value)
            found[question.line][key] = tuple(why)
    return found


def _explain_get(timeline: RunTimeline, event: int, value: bytes | None) -> Iterator[str]:
    """Explain why a get returned this value or error. Yield nothing if it returned another."""
    operation = timeline.events[event].operation
    if operation is None:
        return
    done = timeline.operations[operation]
    returned = done.data if done.outcome == "value" else done.outcome.encode()
    if value == returned:
        # That the session allows any value doesn't explain this one.
        unconstrained = describe_unconstrained(timeline.processes[done.client], done.key)
        yield from (sentence for sentence in done.why if sentence not in (unconstrained, ALLOWED))


def _explain_store(
    timeline: RunTimeline, event: int, name: str, changes: list[StoreChange], value: bytes | None
) -> Iterator[str]:
    """Explain why a printStore shows this value of a key, or none. Yield nothing if it shows another.

    *name* is the server's, and the *changes* are those of the key.
    """
    held = {
        timeline.processes[server]: timeline.writes[write]
        for changed, server, _, write in changes
        if changed <= event and write is not None
    }
    current = held.get(name)
    shown = current.data if current else None
    if not held or value != shown:
        return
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
