"""Decoding and size-bounded reading of text."""

import io
import os
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from base.system import text


def test_bom_at_line_start() -> None:
    assert text.clean(text.BOM + b"a\n" + text.BOM + b"b" + text.BOM) == b"a\nb" + text.BOM + b"\n"


@given(st.binary(max_size=80), st.lists(st.integers(0, 80), max_size=4))
def test_chunked_decoding(data: bytes, cuts: list[int]) -> None:
    offsets = sorted({0, len(data), *(cut for cut in cuts if cut < len(data))})
    try:
        whole = text.clean(data)
    except text.NotTextError:
        return
    splitter = text.LineSplitter()
    chunks = [*(data[start:end] for start, end in pairwise(offsets)), b""]
    assert b"".join(line + b"\n" for chunk in chunks for line in splitter.feed(chunk)) == whole


@pytest.mark.parametrize(
    ("begin", "named"),
    [
        (b"{\\rtf1\\ansi", "Rich Text"),
        (b"PK\x03\x04\x14", "zip"),
        (b"\xd0\xcf\x11\xe0\xa1", "Word"),
        (b"\x1f\x8b\x08", "gzip"),
        (b"%PDF-1.7", "PDF"),
        (b"\n <!DOCTYPE html>", "HTML"),
    ],
)
def test_non_text_formats(begin: bytes, named: str) -> None:
    with pytest.raises(text.NotTextError, match=named):
        text.clean(begin + bytes(100))


def test_invisible_characters() -> None:
    assert text.first_invisible("colour\xa0".encode()) == "U+00A0 (no-break space)"
    assert text.first_invisible(b"a \tb\xff") == text.first_invisible("Zoë 👩\u200d🚀".encode()) == ""


def test_file_limit() -> None:
    assert text.read_stream(io.BytesIO(b"12345"), 5) == b"12345"
    with pytest.raises(text.TooLargeError, match="limit of 5 bytes"):
        text.read_stream(io.BytesIO(b"123456"), 5)
    with pytest.raises(text.TooLargeError, match="limit of 2 MiB"):
        text.read_file("/dev/zero", 2 << 20)


@pytest.mark.parametrize("read", [text.read_stream, lambda file: b"".join(text.lines_of(file))], ids=["all", "lines"])
def test_first_ctrl_d_ends_the_input(read) -> None:
    keyboard, terminal = os.openpty()
    with open(keyboard, "wb", buffering=0) as keys, open(terminal, "rb") as file:
        keys.write(b"one\ntwo\n\x04for the shell\n\x04\x04")
        assert read(file) == b"one\ntwo\n"


def test_line_limit() -> None:
    lines = text.lines_of(io.BytesIO(b"12345\n123456\n"), 5)
    assert next(lines) == b"12345\n"
    with pytest.raises(text.TooLargeError, match="line 2 "):
        next(lines)
    with open("/dev/zero", "rb") as endless, pytest.raises(text.TooLargeError):
        next(text.lines_of(endless, 2 << 20))
