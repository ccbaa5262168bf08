"""Whatever is shortened says so, with the true count."""

import pytest

from base.formats.omissions import abridged, abridged_lines, abridged_text, excerpts


def test_list() -> None:
    assert abridged([*"ab"], 2) == ["a", "b"]
    assert abridged([*"abc"], 2, "key") == ["a", "b", "and 1 more key"]
    assert abridged(["a"] * 1002, 1, "key", "… and {}") == ["a", "… and 1,001 more keys"]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("abcde", "abcde"),
        ("abcd…", "abcd…"),
        ("abcdef", "abcd… (6 characters)"),
        ("abcd…f", "abcd… (6 characters)"),
        ("a\0b", "a\\x0… (3 characters)"),
    ],
)
def test_text(text: str, expected: str) -> None:
    assert abridged_text(text, 5) == expected


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        (b"a:1\nb:2", "a:1\nb:2"),
        (b"a:1\nb:2\nc:3", "a:1\nb:2\n… and 1 more line"),
        (b"a:1\nb:22\nc:3", "a:1\n… and 2 more lines"),
        (b"a:1234567\nb:2", "a:12345… (9 bytes)\n… and 1 more line"),
        (b"a:1234567", "a:12345… (9 bytes)"),
    ],
)
def test_lines(data: bytes, expected: str) -> None:
    assert abridged_lines(data, 7) == expected


def test_excerpts_keep_characters_whole() -> None:
    one, other = (f"{'€' * 100}{middle}{'€' * 100}".encode() for middle in "ab")
    assert excerpts(one, other)[1] == f"…{'€' * 7}b{'€' * 6}… (bytes 280–319 of 601)"


def test_excerpts_of_short_data() -> None:
    assert excerpts(b"\xff", rb"\xff") == (r"\xff (1 byte)", r"\xff (4 bytes)")
    assert excerpts(b"", b"x" * 30) == (" (0 bytes)", f"{'x' * 20}… (bytes 1–20 of 30)")
