"""Escaping and shortening text for display."""

from xml.etree import ElementTree

import pytest
from hypothesis import given
from hypothesis import strategies as st

from base.system import display


@pytest.mark.long
@given(st.text())
def test_visible_is_valid_xml(value: str) -> None:
    shown = display.visible(value).replace("&", "&amp;").replace("<", "&lt;")
    ElementTree.fromstring(f"<t>{shown}</t>")


def test_visible_escapes_controls() -> None:
    assert display.visible("a\x1b[31m\x07\x9b\tZoë\n") == "a\\x1b[31m\\x07\\x9b\tZoë\n"


def test_printable() -> None:
    assert display.printable(b"a\n\xff\xc2\xa0\xc3\xa9") == "a\\n\\xff\\xa0é"
    assert display.printable("🚀".encode() * 6, 5) == "🚀🚀..."
    assert display.printable("abcdef", 5, "…") == "abcd…"
    assert display.printable("abcde", 5) == "abcde"


def test_shown() -> None:
    assert display.shown(b"a\nbc", 3) == "a\\nb… (4 bytes)"
    assert display.shown(b"a\nb", multiline=True) == "a\nb"
