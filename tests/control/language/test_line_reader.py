"""Splitting a stream of bytes into lines."""

import io
import os
import threading
from collections.abc import Iterable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from base.system.text import NotTextError, clean
from control.language import grammar, line_reader


def rest_of(reader: line_reader.LineReader) -> list[bytes | None]:
    """Read all remaining lines, with None for an oversized one."""
    return [line if isinstance(line, bytes) else None for line in iter(reader.next, None)]


def lines_of(chunks: Iterable[bytes]) -> list[bytes | None]:
    """Write chunks to a pipe from a thread, and return the lines that a `LineReader` reads from it."""
    reader, writer = os.pipe()

    def feed() -> None:
        try:
            for chunk in chunks:
                os.write(writer, chunk)
        finally:
            os.close(writer)

    thread = threading.Thread(target=feed)
    thread.start()
    try:
        return rest_of(line_reader.LineReader(reader))
    finally:
        os.close(reader)
        thread.join()


@pytest.mark.parametrize(
    ("data", "lines"),
    [
        (b"", []),
        (b"a\n", [b"a"]),
        (b"a\nb\n", [b"a", b"b"]),
        (b"a\r\nb\r\n", [b"a", b"b"]),
        (b"a\nb", [b"a", b"b"]),
        (b"a\r\nb\r", [b"a", b"b"]),
        (b"a\r\nb\r\r", [b"a", b"b", b""]),
        (b"a\r\n\r", [b"a", b""]),
        (b"\n\n", [b"", b""]),
        (b"\r\n\n\r\n", [b"", b"", b""]),
        (b"a\r\r\n", [b"a", b""]),
        (b"# a\rb\n", [b"# a", b"b"]),
        (b"a\x1a\nb\x1ac\x1a\x1a", [b"a", b"b\x1ac"]),
        (b"a\n\x1a", [b"a"]),
        (b"a\x0bb\x0cc\x85\xe2\x80\xa8\n\x00\n", [b"a\x0bb\x0cc\x85\xe2\x80\xa8", b"\x00"]),
        (b"\xff\n", [b"\xff"]),
    ],
)
def test_line_endings(data: bytes, lines: list[bytes]) -> None:
    assert lines_of([data]) == lines
    assert clean(data) == b"".join(line + b"\n" for line in lines)


@pytest.mark.parametrize(
    ("data", "lines"),
    [
        (b"a\nput 5 price 12", [b"a"]),
        (b"put 5 price 12", []),
        (b"a\nb\n", [b"a", b"b"]),
        (b"a\r\nb\r", [b"a", b"b"]),
        (b"a\nb\x1a\n", [b"a", b"b"]),
        (b"get 5 price\rput 5 price 12", [b"get 5 price"]),
        ("a\nput 5 price 12".encode("utf-16")[:-1], [b"a"]),
    ],
)
def test_read_error_drops_the_unfinished_line(tmp_path, data, lines):
    (tmp_path / "script").write_bytes(data)
    with open(tmp_path / "script", "rb") as script, open(tmp_path / "other", "wb") as write_only:
        reader = line_reader.LineReader(script.fileno())

        def fail_after_first_read():
            if reader.last_read_bytes:
                os.dup2(write_only.fileno(), reader.fd)

        reader.before_wait = fail_after_first_read
        assert (rest_of(reader), reader.failure) == (lines, "Bad file descriptor")


def test_any_chunk_size(monkeypatch: pytest.MonkeyPatch) -> None:
    data = b"put 1 k v\r\n\n# x\nget 1 k\r\r\nlast"
    expected = [b"put 1 k v", b"", b"# x", b"get 1 k", b"", b"last"]
    for read_bytes in (*range(1, len(data) + 1), line_reader.READ_BYTES):
        monkeypatch.setattr(line_reader, "READ_BYTES", read_bytes)
        assert lines_of([data]) == expected
    assert lines_of(bytes([byte]) for byte in data) == expected


def test_line_arrives_before_eof() -> None:
    reader, writer = os.pipe()
    lines = line_reader.LineReader(reader)
    try:
        for word in (b"one", b"two"):
            os.write(writer, word + b"\n")
            assert lines.next() == word
        os.write(writer, b"three\nfo")
        assert lines.next() == b"three"
        os.write(writer, b"ur\n")
        assert lines.next() == b"four"
    finally:
        os.close(writer)
    assert rest_of(lines) == []
    os.close(reader)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
@pytest.mark.parametrize("ending", ["\n", "\r\n", "\r", "\x1a\n"])
def test_line_is_ready_at_once(ending, encoding):
    """A harness waits for the answer to its line, and sends nothing meanwhile."""
    reader, writer = os.pipe()
    try:
        os.write(writer, f"get 5 k{ending}".encode(encoding))
        lines = line_reader.LineReader(reader)
        assert lines.ready() and lines.next() == b"get 5 k"
    finally:
        os.close(reader)
        os.close(writer)


@pytest.mark.parametrize("read_bytes", [1, 3, 4096])
@pytest.mark.parametrize(
    ("data", "encoding"),
    [
        ("a\nb\nprice 1000".encode("utf-16")[:-3], "UTF-16"),
        ("a\nb\nc\ud83d\nd\n".encode("utf-16", "surrogatepass"), "UTF-16"),
        ("a\rb\r".encode("utf-32") + b"\xff" * 4, "UTF-32"),
    ],
    ids=["cut", "half a pair", "no character"],
)
def test_invalid_encoding_ends_the_script(tmp_path, monkeypatch, data, encoding, read_bytes):
    monkeypatch.setattr(line_reader, "READ_BYTES", read_bytes)
    (tmp_path / "script").write_bytes(data)
    with open(tmp_path / "script", "rb") as script:
        reader = line_reader.LineReader(script.fileno())
        assert rest_of(reader) == [b"a", b"b"]
    assert reader.failure.startswith(f"line 3 is not valid {encoding}")
    with pytest.raises(NotTextError, match="line 3"):
        clean(data)


def test_only_complete_lines_are_ready() -> None:
    reader, writer = os.pipe()
    lines = line_reader.LineReader(reader)
    assert not lines.ready()
    os.write(writer, b"one")
    assert not lines.ready()
    os.write(writer, b"\r\ntwo\nthr")
    assert lines.ready()
    assert [lines.next(), lines.next()] == [b"one", b"two"]
    assert not lines.ready()
    os.write(writer, b"ee")
    os.close(writer)
    assert lines.ready(), "the last line may have no end"
    assert lines.next() == b"three"
    assert not lines.ready()
    assert rest_of(lines) == []
    os.close(reader)


@pytest.mark.parametrize("read_bytes", [1, 2, 7, 11])
def test_oversized_line_is_skipped(monkeypatch: pytest.MonkeyPatch, read_bytes: int) -> None:
    monkeypatch.setattr(grammar, "MAX_LINE", 10)
    monkeypatch.setattr(line_reader, "READ_BYTES", read_bytes)
    longest = b"x" * 10
    for long in (b"y" * 11, b"y" * 100):
        assert lines_of([longest + b"\n" + long + b"\nafter\n"]) == [longest, None, b"after"]
        assert lines_of([longest + b"\r\n" + long + b"\r\nafter"]) == [longest, None, b"after"]
        assert lines_of([long + b"\n" + long + b"\n\n" + longest]) == [None, None, b"", longest]
        assert lines_of([b"before\n" + long]) == [b"before", None]


@pytest.mark.long
@given(data=st.lists(st.sampled_from([b"a", b"\n", b"\r", b"\r\n", b"b" * 9]), max_size=30).map(b"".join))
@pytest.mark.parametrize("read_bytes", [1, 5, 4096])
def test_agrees_with_universal_newlines(read_bytes: int, data: bytes) -> None:
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(line_reader, "READ_BYTES", read_bytes)
        read = lines_of([data])
    assert read == [line.removesuffix("\n").encode() for line in io.StringIO(data.decode(), newline=None)]


@pytest.mark.long
@given(data=st.lists(st.sampled_from([b"a", b"\n", b"b" * 5, b"\r\n"]), max_size=30).map(b"".join))
def test_oversized_lines_leave_others_intact(data: bytes) -> None:
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(grammar, "MAX_LINE", 6)
        monkeypatch.setattr(line_reader, "READ_BYTES", 3)
        read = lines_of([data])
    *whole, rest = data.split(b"\n")
    lines = [line.removesuffix(b"\r") for line in whole] + ([rest] if rest else [])
    assert len(read) == len(lines)
    for got, line in zip(read, lines, strict=True):
        assert got == (line if len(line) <= 6 else None)
