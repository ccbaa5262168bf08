"""Keeps what each line remembers (`LineMemory` in entries.py) up to date through replays and edits."""

from collections.abc import Sequence
from difflib import SequenceMatcher
from typing import cast

from tools.play import lessons
from tools.play.entries import Entry, LineMemory, LineResult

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


def needs_gossip(entry: Entry) -> bool:
    """Return whether a line's replay needs a cluster with gossip: to repeat its pulls, or to explain a get alike."""
    memory = entry["memory"]
    is_get = entry["plain"].startswith("get ")
    return bool(memory.get("pulls")) or (is_get and memory.get("had_gossip", False))


def after_edit(entries: Sequence[Entry], lines: Sequence[str]) -> list[LineMemory]:
    """Return the memory of each of the *lines* that replace the *entries*.

    A changed command keeps only its pulls. Those of a removed command go to the one before it.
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
            if "output" in kept and position < end and lessons.plain(lines[index]) == entry["plain"]:
                memories[index]["output"] = kept["output"]
                memories[index]["had_gossip"] = kept["had_gossip"]
    return memories
