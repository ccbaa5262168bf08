"""The lines that get and printStore print: `key:value`, `key:ERR_KEY` and `key:ERR_DEP`.

May live here: how answers and stores are written as lines. May not: writing them to stdout (console/text_output.py).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from formats.messages import (
    Command,
    Missing,
    NoValue,
    Outcome,
    PrintedStore,
    Store,
    Unsatisfied,
    Value,
    Write,
    in_chunks,
)


def line(key: bytes, value: bytes) -> tuple[bytes, ...]:
    """A line in parts, since joining them would copy a large value once more."""
    return key, b":", value, b"\n"


def answer_line(key: bytes, answer: Any) -> tuple[bytes, ...]:
    """The line that a get prints when it is answered so (`messages.answer_to_get`)."""
    return line(key, answer.encode() if isinstance(answer, str) else answer[0])


def store_lines(writes: Iterable[Write]) -> Iterator[bytes]:
    """The lines that printStore prints for these writes, in pieces."""
    for piece in in_chunks(writes):
        yield b"".join([part for write in piece for part in line(write.key, write.value)])


def printed(command: Command, outcome: Outcome) -> list[bytes]:
    """What a command with this outcome prints, in pieces."""
    match outcome:
        case Value(value):
            return [*line(command.key, value)]
        case NoValue():
            return [*line(command.key, Missing.KEY.value.encode())]
        case Unsatisfied():
            return [*line(command.key, Missing.DEPENDENCY.value.encode())]
        case PrintedStore(pieces):  # as the server has written them (`store_lines`)
            return pieces
        case Store(_, entries):
            return [piece for key, value, _ in entries for piece in line(key, value)]
    return []
