"""formats/text.py: what people save as text, and its clean form."""

from __future__ import annotations

import io
from itertools import pairwise
from xml.etree import ElementTree

import pytest
from hypothesis import given
from hypothesis import strategies as st

from formats import text

CLEAN = "# Zoë\njoinServer 0\nget 5 colour\n"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"])
@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("end", ["", "\x1a"])
def test_a_text_is_the_same_however_it_was_saved(encoding: str, line_end: str, end: str) -> None:
    mark = "\ufeff" if encoding.endswith("e") else ""  # which the others write by themselves
    saved = f"{mark}{CLEAN}{end}".replace("\n", line_end).encode(encoding)
    assert text.clean(saved) == CLEAN.encode()
    if line_end != "\r":
        assert b"".join(text.lines_of(io.BytesIO(saved))) == CLEAN.encode()


def test_marks_within_a_text_are_those_of_files_that_were_put_together() -> None:
    assert text.clean(text.MARK + b"a\n" + text.MARK + b"b" + text.MARK) == b"a\nb" + text.MARK + b"\n"


@given(st.binary(max_size=80), st.lists(st.integers(0, 80), max_size=4))
def test_pieces_give_what_the_whole_gives(data: bytes, cuts: list[int]) -> None:
    places = sorted({0, len(data), *(cut for cut in cuts if cut < len(data))})
    try:
        whole = text.Decoder().decode(data, final=True)
    except text.NotTextError:
        return
    decoder = text.Decoder()
    pieces = [decoder.decode(data[start:end]) for start, end in pairwise(places)]
    assert b"".join(pieces) + decoder.decode(b"", final=True) == whole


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
def test_what_is_no_text_is_named(begin: bytes, named: str) -> None:
    with pytest.raises(text.NotTextError, match=named):
        text.clean(begin + bytes(100))


@given(st.text())
def test_a_visible_text_can_stand_in_xml(value: str) -> None:
    shown = text.visible(value).replace("&", "&amp;").replace("<", "&lt;")
    ElementTree.fromstring(f"<t>{shown}</t>")


def test_what_acts_on_a_terminal_is_escaped() -> None:
    assert text.visible("a\x1b[31m\x07\x9b\tZoë\n") == "a\\x1b[31m\\x07\\x9b\tZoë\n"


def test_characters_that_nobody_sees_are_named() -> None:
    assert text.unseen("colour\xa0".encode()) == "U+00A0 (no-break space)"
    assert text.unseen(b"a \tb\xff") == text.unseen("Zoë 👩\u200d🚀".encode()) == ""
