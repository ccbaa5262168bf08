"""The lines that get and printStore print: `key:value`, `key:ERR_KEY` and `key:ERR_DEP`."""

from collections.abc import Iterable
from typing import assert_never

from base.formats.commands import Command
from base.formats.messages import (
    CommandOutcome,
    Done,
    GetAnswer,
    Missing,
    NoValue,
    PrintedStore,
    StaleAnswers,
    Store,
    Stored,
    Value,
    Write,
)


def line(key: bytes, value: bytes) -> tuple[bytes, ...]:
    """Return the parts of a line. They are not joined, to avoid copying a large value."""
    return key, b":", value, b"\n"


def answer_line(key: bytes, answer: GetAnswer) -> tuple[bytes, ...]:
    """Return the parts of the line for the answer to a get."""
    return line(key, answer.encode() if isinstance(answer, str) else answer[0])


def lines(writes: Iterable[Write]) -> bytes:
    """Return the lines that printStore prints for these writes."""
    return b"".join([part for write in writes for part in line(write.key, write.value)])


def printed(command: Command, outcome: CommandOutcome) -> list[bytes]:
    """Return the output of a command with this outcome, in chunks."""
    match outcome:
        case Value(value):
            return [*line(command.key, value)]
        case NoValue():
            return [*line(command.key, Missing.KEY.value.encode())]
        case StaleAnswers():
            return [*line(command.key, Missing.DEPENDENCY.value.encode())]
        case PrintedStore(chunks):  # already formatted by the server, with `lines`
            return chunks
        case Store(_, entries):
            return [chunk for key, value, _ in entries for chunk in line(key, value)]
        case Stored() | Done():
            return []
        case _:
            assert_never(outcome)
