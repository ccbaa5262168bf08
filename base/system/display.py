"""Making keys, values and other arbitrary text safe to display.

This module uses only the standard library, because the Gradescope autograder includes it.
"""

import re
from collections.abc import Iterable

_UNSAFE = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\ud800-\udfff\ufffe\uffff]")

PASTE_ON, PASTE_OFF = "\x1b[?2004h", "\x1b[?2004l"
"""These switch a terminal's bracketed paste, which the master's prompt needs and pdb doesn't understand."""

SHOWN_BYTES = 200
"""How much of a key or value `shown` displays by default."""


def visible(text: str) -> str:
    """Escape the characters that control a terminal or are invalid in XML, as in \\x1b. Keep tabs and newlines."""
    return _UNSAFE.sub(lambda match: match[0].encode("unicode_escape").decode(), text)


def escape_surrogates(text: str) -> str:
    """Make a text valid UTF-8, by escaping the stray bytes that a file name in it may contain."""
    return text.encode("utf-8", "backslashreplace").decode()


def blank_unprintable(text: str) -> str:
    """Replace the characters that could act on a terminal or break a line with spaces."""
    return "".join(c if c.isprintable() else " " for c in text)


def printable(text: str | bytes, limit: int = 60, ellipsis: str = "...") -> str:
    """Escape and shorten arbitrary input for a one-line message.

    Invalid UTF-8 and unprintable characters become backslash escapes. The result has at most *limit* characters,
    including the *ellipsis*.
    """
    if isinstance(text, bytes):
        text = text[: 4 * (limit + 1)].decode("utf-8", "backslashreplace")  # a character has at most four bytes
    text = "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in text[: limit + 1])
    return text if len(text) <= limit else text[: limit - len(ellipsis)] + ellipsis


def shown(data: bytes, limit: int = SHOWN_BYTES, multiline: bool = False) -> str:
    """Format a key or value for display: its first *limit* bytes, followed by its size if it is longer.

    Unlike `printable`, this keeps tabs, joiners and Unicode spaces, so that users see their data as they wrote it.
    Newlines are escaped unless *multiline* is true.
    """
    text = visible(data[:limit].decode("utf-8", "backslashreplace"))
    if not multiline:
        text = text.replace("\n", "\\n")
    return text if len(data) <= limit else f"{text}… ({len(data)} bytes)"


def listed(names: Iterable[str]) -> str:
    """Join names as in "a, b and c"."""
    names = list(names)
    return " and ".join([", ".join(names[:-1]), names[-1]] if len(names) > 1 else names)


def counted(count: int, noun: str) -> str:
    """Put a count before a noun with a regular plural, as in "1 write" or "2 writes"."""
    return f"{count} {noun}{'' if count == 1 else 's'}"


def capital(text: str) -> str:
    """Capitalize the first letter and leave the rest unchanged."""
    return text[:1].upper() + text[1:]
