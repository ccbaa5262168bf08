"""Reading a script step by step, and taking lines for a batch."""

import os
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from hypothesis import given
from hypothesis import strategies as st

from base.formats.commands import Command
from control.language import grammar, line_reader, script_reader


def test_read_error() -> None:
    reader, writer = os.pipe()
    os.close(reader)
    lines = script_reader.Script(writer, "line")  # a write-only descriptor
    assert lines.next() is None
    assert lines.failure == "Bad file descriptor"
    os.close(writer)


@contextmanager
def script_of(data: bytes) -> Iterator[script_reader.Script]:
    """Open a script whose whole input has already arrived."""
    reader, writer = os.pipe()
    os.write(writer, data)
    os.close(writer)
    try:
        yield script_reader.Script(reader, "line")
    finally:
        os.close(reader)


def test_take_keeps_line_numbers() -> None:
    with script_of(b"put 5 k v\n\n# a comment\nget 5 k\nstabilize\nget 5 l") as lines:
        offered: list[bytes] = []

        def accept(line: bytes) -> bool:
            offered.append(line)
            return line != b"stabilize"

        taken = lines.take(accept)
        assert taken == (1, [b"put 5 k v", b"", b"# a comment", b"get 5 k"])
        assert offered == [*taken.lines, b"stabilize"], "each line is offered once, up to the first rejection"
        assert [(step.where, step.number, step.command) for step in lines.steps(taken)] == [
            ("line 1", 1, Command("put", (5,), b"k", b"v")),
            ("line 4", 4, Command("get", (5,), b"k")),
        ]
        assert lines.number == 4
        refused = lines.next()
        assert refused is not None
        assert (refused.where, refused.command) == ("line 5", Command("stabilize"))
        last = lines.take(accept)
        assert last == (6, [b"get 5 l"])
        assert [step.where for step in lines.steps(last)] == ["line 6"]
        assert lines.next() is None


def test_take_stops_at_oversized_line(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(grammar, "MAX_LINE", 10)
    monkeypatch.setattr(line_reader, "READ_BYTES", 5)
    with script_of(b"get 5 k\n" + b"x" * 20 + b"\nget 5 l\n") as lines:
        assert lines.take(lambda line: True) == (1, [b"get 5 k"])
        assert lines.take(lambda line: True) == (2, [])
        step = lines.next()
        assert step is not None
        assert (step.where, step.error) == ("line 2", "the line is longer than 10 bytes")
        assert lines.take(lambda line: True) == (3, [b"get 5 l"])


def test_oversized_last_line_without_line_end(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(grammar, "MAX_LINE", 10)
    with script_of(b"get 5 k " + b"x" * 20) as lines:
        step = lines.next()
        assert (step.where, step.command) == ("line 1", None)
        assert "10 bytes" in step.error
        assert lines.next() is None


def test_take_never_blocks() -> None:
    reader, writer = os.pipe()
    lines = script_reader.Script(reader, "line")
    assert lines.take(lambda line: True) == (1, [])
    os.write(writer, b"get 5 k\nget 5")
    for _ in range(2):
        lines.reader.wait()
    assert lines.take(lambda line: True) == (1, [b"get 5 k"])
    assert lines.take(lambda line: True) == (2, [])
    os.close(writer)
    lines.reader.wait()
    assert lines.take(lambda line: True) == (2, [b"get 5"])
    lines.reader.wait()
    assert lines.next() is None
    os.close(reader)


@given(data=st.lists(st.sampled_from([b"get 5 k", b"# x", b"", b"nonsense", b"x" * 20]), max_size=12), taken=st.data())
def test_take_agrees_with_next(data: list[bytes], taken: st.DataObject) -> None:
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(grammar, "MAX_LINE", 10)
        monkeypatch.setattr(line_reader, "READ_BYTES", 5)
        with script_of(b"\n".join(data)) as one_by_one, script_of(b"\n".join(data)) as lines:
            expected = list(iter(one_by_one.next, None))
            found: list[script_reader.ScriptStep] = []
            going = True
            while going:
                found += lines.steps(lines.take(lambda line: taken.draw(st.booleans())))
                step = lines.next()
                found += [step] if step else []
                going = step is not None
            assert found == expected
            assert lines.position == one_by_one.position
