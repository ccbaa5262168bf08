"""Explanations of correct answers."""

from __future__ import annotations

import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator
from dataclasses import replace
from pathlib import Path

from control.explain import unbound
from formats.text import shown
from rpc.tracing import TraceError, read_run
from tools.grading.case import Case
from tools.report.builder import tell
from tools.report.story import MASTER, Story, StoryWrite

MASTER_PROGRAM = Path(__file__).resolve().parents[2] / "master.py"

_LIMIT_SECONDS = 60.0


def explain(case: Case) -> Case:
    """The case, with the reasons for its answers if they can be told. Blocks while a master runs it."""
    story = story_of(case)
    return case if story is None else replace(case, reasons=_reasons(case, story))


def story_of(case: Case) -> Story | None:
    """The story of a right run, if there is one. Blocks while a master runs the script."""
    lines = [b""] * max(case.numbers, default=0)
    for number, line in zip(case.numbers, case.script, strict=True):
        lines[number - 1] = line
    with tempfile.TemporaryDirectory(prefix="daadkvs-grade-") as folder:
        trace = Path(folder, "trace")
        try:
            subprocess.run(
                [sys.executable, str(MASTER_PROGRAM), "--no-pipeline", "--gossip-interval", "0", "--trace", str(trace)],
                input=b"".join(line + b"\n" for line in lines),
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                timeout=_LIMIT_SECONDS,
                check=False,
            )
            return tell(read_run(trace))
        except (TraceError, OSError, subprocess.TimeoutExpired):
            return None


def _reasons(case: Case, story: Story) -> dict[int, dict[bytes, tuple[str, ...]]]:
    """The reasons by line and key, wherever one line alone is right, and this run has printed it."""
    commands = {event.where: number for number, event in enumerate(story.events) if event.kind == "command"}
    changes: dict[str, list[tuple[int, int, int | None]]] = {}
    for event, server, name, write in story.changes:
        changes.setdefault(name, []).append((event, server, write))
    found: dict[int, dict[bytes, tuple[str, ...]]] = {}
    for question, possible in zip(case.questions, case.allowed.lines, strict=True):
        event = commands.get(f"line {question.line}", -1)
        found[question.line] = {}
        for key, lines in possible.items():
            if event < 0 or len(lines) > 1:
                continue
            (line,) = lines
            name, value = shown(key), None if line is None else shown(line[len(key) + 1 :])
            if question.key is not None:
                why = tuple(_of_get(story, event, value))
            else:
                why = tuple(_of_store(story, event, changes.get(name, ()), value))
            if why:
                found[question.line][key] = why
    return found


def _of_get(story: Story, event: int, value: str | None) -> Iterator[str]:
    """Why a get has found this value or error; nothing if it has found another."""
    operation = story.events[event].operation
    done = story.operations[operation] if operation is not None else None
    if done is not None and value == (done.value if done.outcome == "value" else done.outcome):
        free = unbound(story.processes[done.client], done.key)  # that any value would be right explains none
        yield from (sentence for sentence in done.why if sentence != free)


def _of_store(
    story: Story, event: int, changes: Iterable[tuple[int, int, int | None]], value: str | None
) -> Iterator[str]:
    """Why a server has this value of a key, or none, when it prints its store; nothing if it has another.

    *changes*: (event, server, write) for this key.
    """
    name = f"server {int(story.events[event].text.split()[1])}"
    before = [(story.processes[server], write) for changed, server, write in changes if changed <= event]
    written = [story.writes[write] for _, write in before if write is not None]
    here = [write for server, write in before if server == name]
    standing = story.writes[here[-1]] if here and here[-1] is not None else None
    if not written or value != (standing.value if standing else None):
        return
    if standing:
        yield f"{_put(story, standing)}; {_way(story, standing, name)}."
    latest = max(written, key=lambda write: write.timestamp)
    if standing is None or standing.timestamp < latest.timestamp:
        yield f"{_put(story, latest)}, but nothing had brought that to {name}{_apart(story, event, name, latest)}."


def _put(story: Story, write: StoryWrite) -> str:
    if write.operation is None:
        return f"{write.key} = {write.value} was there from the beginning"
    done = story.operations[write.operation]
    return f"{story.processes[done.client].capitalize()} had put {write.key} = {write.value} in {done.where}"


def _way(story: Story, write: StoryWrite, name: str) -> str:
    """How a write has come to the server of this name."""
    arrival = next((one for one in write.arrivals if story.processes[one.server] == name), None)
    if arrival is None or arrival.source is None:
        return f"{name} took it"
    before = (story.events[number] for number in range(arrival.event, -1, -1))
    command = next((one for one in before if one.kind == "command" and story.processes[one.process] == MASTER), None)
    by = f" with {command.text} in {command.where}" if command is not None else ""
    return f"it came to {name} from {story.processes[arrival.source]}{by}"


def _apart(story: Story, event: int, name: str, write: StoryWrite) -> str:
    """The end of a sentence: the servers that had a write were cut off, or stabilize had not run."""
    having = {one.server for one in write.arrivals if one.event <= event}
    components = next((parts for at, parts in reversed(story.partitions) if at <= event), [])
    if any(name in {story.processes[one] for one in part} and having & {*part} for part in components):
        return ": stabilize had not run since"
    return ", from which those who had it were cut off" if having else ""
