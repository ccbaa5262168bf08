"""Text as people save it, and its clean form: UTF-8 whose lines end in LF.

May live here: marks, encodings, line ends, characters that nobody sees. May not: what a line means; files.

An ordinary file gives what a clean one gives, however it was saved. Nothing is guessed: another encoding than UTF-8 is
known by the mark that the file begins with, and what is no text at all by its first bytes.
"""

from __future__ import annotations

import codecs
import re
import unicodedata
from collections.abc import Iterable, Iterator
from typing import BinaryIO

MARK = codecs.BOM_UTF8
"""What some editors write at the beginning of a file. Where files are put together, it stands within."""

_ENCODINGS = (  # the longer marks first: that of UTF-32 begins like that of UTF-16
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)

_NO_TEXT = (
    (rb"\{\\rtf", "a document in Rich Text Format"),
    (rb"PK\x03\x04", "a zip archive, or a document of Word or another word processor"),
    (rb"\xd0\xcf\x11\xe0", "a document of Word"),
    (rb"\x1f\x8b", "compressed by gzip"),
    (rb"%PDF-", "a PDF document"),
    (rb"(?i)\s*<(?:!doctype\s+html|html)\b", "a page in HTML"),
)
_FIRST_BYTES = 64
"""As many bytes tell what a file is."""

_MAY_BE_OTHER = re.compile(rb"[\xff\xfe\x00{P\xd0\x1f%<\s]")
"""How a text may begin about which its first bytes decide."""

BLANK = rb"(?:[ \t\v\f]|\xc2[\x85\xa0]|\xe1\x9a\x80|\xe2\x80[\x80-\x8a\xa8\xa9\xaf]|\xe2\x81\x9f|\xe3\x80\x80)"
"""A pattern for one character that looks like a blank, in UTF-8."""

_UNSEEN = re.compile(BLANK + rb"|\xc2\xad|\xe2\x80[\x8b\x8e\x8f\xaa-\xae]|\xe2\x81[\xa0-\xa4]|\xef\xbb\xbf")
"""The same, and characters without any width. (Those that join letters are left out: words and emoji need them.)"""


def may_hide(data: bytes) -> bool:
    """Whether it is worth looking for such characters: whether there is any byte of them."""
    return not data.isascii() or b"\f" in data or b"\v" in data


_ACTING = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\ud800-\udfff\ufffe\uffff]")


def visible(text: str) -> str:
    """The text as it can be shown anywhere: what would act on a terminal, or is no XML, is escaped, as in \\x1b."""
    return _ACTING.sub(lambda found: found[0].encode("unicode_escape").decode(), text)


class NotTextError(Exception):
    """What should be text is something else, which the message names."""


class Decoder:
    """Turns the bytes of a text into UTF-8, piece by piece."""

    def __init__(self) -> None:
        self._held = b""
        self._decoder: codecs.IncrementalDecoder | None = None
        self._is_known = False

    def decode(self, data: bytes, final: bool = False) -> bytes:
        """The next bytes in UTF-8. Raises NotTextError.

        The first few may be held back until there are enough to tell what they are, but never a whole line.
        """
        if not self._is_known:
            data = self._held + data
            if not final and len(data) < _FIRST_BYTES and b"\n" not in data and _MAY_BE_OTHER.match(data):
                self._held = data
                return b""
            self._held, self._is_known = b"", True
            data = self._begin(data)
        if self._decoder is None:
            return data
        return self._decoder.decode(data, final).encode("utf-8", "surrogatepass")

    def _begin(self, data: bytes) -> bytes:
        for pattern, what in _NO_TEXT:
            if re.match(pattern, data):
                raise NotTextError(f"this is {what}, and no plain text; save it as plain text")
        for mark, encoding in _ENCODINGS:
            if data.startswith(mark):
                self._decoder = codecs.getincrementaldecoder(encoding)("replace")
                return data[len(mark) :]
        return data


def lines_of(file: BinaryIO) -> Iterator[bytes]:
    """The lines of a text with their ends, in its clean form; the last may have none. Raises NotTextError, OSError."""
    decoder, rest = Decoder(), b""
    while True:
        data = file.read(1 << 20)
        *whole, rest = (rest + decoder.decode(data, not data)).split(b"\n")
        for line in whole:
            yield line.removesuffix(b"\r").removeprefix(MARK) + b"\n"
        if not data:
            break
    if rest := rest.removesuffix(b"\x1a"):
        yield rest.removeprefix(MARK)


def clean(data: bytes) -> bytes:
    """The clean form of a whole text: UTF-8 without marks, in which each line ends in LF. Raises NotTextError."""
    data = Decoder().decode(data, final=True).removesuffix(b"\x1a")  # Ctrl-Z, with which DOS ended files
    data = data.replace(b"\r\n", b"\n") if b"\n" in data else data.replace(b"\r", b"\n")
    data = data.removeprefix(MARK).replace(b"\n" + MARK, b"\n")
    return data if not data or data.endswith(b"\n") else data + b"\n"


def unseen(data: bytes) -> str:
    """The name of the first character that nobody sees, but for space and tab; empty if there is none."""
    if not may_hide(data):
        return ""
    for found in _UNSEEN.finditer(data):
        if found[0] not in b" \t":
            character = found[0].decode()
            return f"U+{ord(character):04X} ({unicodedata.name(character, 'a control character').lower()})"
    return ""


SHOWN_BYTES = 200
"""How many bytes of a key or a value are shown."""


def shown(data: bytes, most: int = SHOWN_BYTES) -> str:
    """Return a key, a value or a line as text: what is no UTF-8 or acts on a terminal is escaped; it may be cut."""
    text = visible(data[:most].decode("utf-8", "backslashreplace"))
    return text if len(data) <= most else f"{text}… ({len(data)} bytes)"


def listed(names: Iterable[str]) -> str:
    """List names in a sentence."""
    names = list(names)
    return " and ".join([", ".join(names[:-1]), names[-1]] if len(names) > 1 else names)


def capital(name: str) -> str:
    """Return a text as the beginning of a sentence."""
    return name[:1].upper() + name[1:]
