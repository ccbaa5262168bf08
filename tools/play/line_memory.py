"""Keeps what each line remembers (`LineMemory` in entries.py) up to date through replays and edits."""

from collections import deque
from collections.abc import Sequence
from difflib import SequenceMatcher
from typing import cast

from tools.play import lessons
from tools.play.entries import Entry, LineMemory, LineResult
from tools.play.gossip_mode import GossipMode

OUTPUT_FIELDS = ("answer", "length", "store", "lengths", "digest", "error")


def output_of(result: LineResult) -> LineResult:
    """Return the part of a result that two runs of a line must share: its answer, store or error."""
    return cast("LineResult", {name: value for name, value in result.items() if name in OUTPUT_FIELDS})


def note_output(memory: LineMemory, result: LineResult) -> None:
    """Remember the output of a line that has just run, and the earlier one if that differs."""
    output = output_of(result)
    earlier = memory.pop("earlier", memory.get("output", output))
    memory["output"] = output
    if earlier != output:
        memory["earlier"] = earlier


def has_run_with_gossip(memory: LineMemory) -> bool:
    """Return whether background gossip was on when a line first ran, or has since made pulls after it."""
    return memory.get("gossip", GossipMode.OFF).has_pulls or bool(memory.get("pulls"))


def needs_gossip(entry: Entry) -> bool:
    """Return whether a line's replay needs a cluster with gossip: to repeat its pulls, or to explain a get alike."""
    memory = entry["memory"]
    return has_run_with_gossip(memory) if entry["plain"].startswith("get ") else bool(memory.get("pulls"))


def gossip_lines(memory: LineMemory) -> list[str]:
    """Return the commands that repeat the pulls after a line."""
    return [f"gossip {source} {target}" for source, target in memory.get("pulls", ())]


def with_gossip_lines(entries: Sequence[Entry], lines: Sequence[str]) -> list[str]:
    """Return the *lines* that replace the *entries*, with the `gossip_lines` of each command.

    From the first command that is gone, this may be another script, so it gets no more.
    """
    commands = deque(entry for entry in entries if lessons.is_command(entry["text"]))
    result = []
    for line in lines:
        result.append(line)
        if commands and lessons.plain(line) == commands[0]["plain"]:
            result += gossip_lines(commands.popleft()["memory"])
    return result


def after_edit(entries: Sequence[Entry], lines: Sequence[str]) -> list[LineMemory]:
    """Return the memory of each of the *lines* that replace the *entries*.

    A changed command forgets its output. The pulls of a removed command go to the one before it.
    """
    memories: list[LineMemory] = [{} for _ in lines]
    old = [entry for entry in entries if lessons.is_command(entry["text"])]
    new = [index for index, line in enumerate(lines) if lessons.is_command(line)]
    matcher = SequenceMatcher(None, [entry["plain"] for entry in old], [lessons.plain(lines[index]) for index in new])
    for _, old_start, old_end, start, end in matcher.get_opcodes():
        for position, entry in enumerate(old[old_start:old_end] if end else (), start):
            index, kept = new[min(position, end - 1)], entry["memory"]
            if "pulls" in kept:
                memories[index]["pulls"] = memories[index].get("pulls", []) + kept["pulls"]
            if "gossip" in kept and position < end:
                memories[index]["gossip"] = kept["gossip"]
            if "output" in kept and position < end and lessons.plain(lines[index]) == entry["plain"]:
                memories[index]["output"] = kept["output"]
    return memories
