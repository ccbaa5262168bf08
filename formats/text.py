"""Text handling: read files however they were saved, find comments, and make arbitrary bytes safe to display.

The *clean form* of a text is UTF-8 with LF line endings and no byte-order mark (BOM). Nothing is guessed: UTF-16 and
UTF-32 are recognized by their BOM, and formats other than plain text by their signature.

This module uses only the standard library, because the Gradescope autograder includes it.
"""

from __future__ import annotations

import codecs
import errno
import io
import os
import re
import unicodedata
from collections.abc import Iterable, Iterator
from typing import BinaryIO, cast

# -- decoding ----------------------------------------------------------------------------------------------

BOM = codecs.BOM_UTF8
"""The UTF-8 byte-order mark. In concatenated files it can start any line."""

_END_MARK = re.compile(rb"\x1a\r?\n?\Z")
"""Ctrl-Z, the end-of-file character of DOS, and the line ending that an editor may have added after it."""

_ENCODINGS = {  # longest first: the BOM of UTF-32-LE starts with the BOM of UTF-16-LE
    codecs.BOM_UTF32_LE: "utf-32-le",
    codecs.BOM_UTF32_BE: "utf-32-be",
    codecs.BOM_UTF16_LE: "utf-16-le",
    codecs.BOM_UTF16_BE: "utf-16-be",
}

_SIGNATURES = {
    rb"\{\\rtf": "a Rich Text Format document",
    rb"PK\x03\x04": "a zip archive or a Word document",
    rb"\xd0\xcf\x11\xe0": "a Word document",
    rb"\x1f\x8b": "a gzip file",
    rb"%PDF-": "a PDF document",
    rb"(?i)\s*<(?:!doctype\s+html|html)\W": "an HTML page",
}
_SIGNATURE_BYTES = 64


class NotTextError(Exception):
    """The input is not plain text. The message says what it is instead."""


class Decoder:
    """An incremental converter from any supported encoding to UTF-8. It drops a Ctrl-Z that ends the text."""

    def __init__(self) -> None:
        self._undecided: bytes | None = b""  # the first bytes, until the encoding is known
        self._decoder: codecs.IncrementalDecoder | None = None
        self._head = b""  # the start of the decoded text
        self._held = b""  # a Ctrl-Z with its line ending, until it is known whether the text ends there

    def decode(self, data: bytes, final: bool = False) -> bytes:
        """Convert the next chunk. Raises NotTextError as soon as a signature is complete."""
        if self._undecided is not None:
            data = self._undecided + data
            if not final and any(mark.startswith(data) for mark in _ENCODINGS):
                self._undecided = data
                return b""
            self._undecided = None
            data = self._detect_encoding(data)
        if self._decoder is not None:
            data = self._decoder.decode(data, final).encode("utf-8", "surrogatepass")
        if len(self._head) < _SIGNATURE_BYTES:
            self._check_signature(data, final)
        data = self.release() + data
        if mark := _END_MARK.search(data, max(0, len(data) - len(b"\x1a\r\n"))):
            data, self._held = data[: mark.start()], b"" if final else mark[0]
        return data

    @property
    def holds_line_ending(self) -> bool:
        """Whether an LF is being held back, because it follows a Ctrl-Z that may end the text."""
        return self._held.endswith(b"\n")

    def release(self) -> bytes:
        """Return what is being held back, as ordinary text."""
        held, self._held = self._held, b""
        return held

    def _detect_encoding(self, data: bytes) -> bytes:
        """Choose the decoder, and return the data without its UTF-16 or UTF-32 BOM."""
        for mark, encoding in _ENCODINGS.items():
            if data.startswith(mark):
                self._decoder = codecs.getincrementaldecoder(encoding)("replace")
                return data.removeprefix(mark)
        return data

    def _check_signature(self, data: bytes, final: bool) -> None:
        head = (self._head + data).removeprefix(BOM)
        if head[:1].isspace():  # any amount of whitespace may precede an HTML page
            head = b" " + head.lstrip()
        self._head = head[:_SIGNATURE_BYTES]
        for pattern, kind in _SIGNATURES.items():
            if re.match(pattern, self._head + b"\n" if final else self._head):
                raise NotTextError(f"this is {kind}; save it as plain text")


def clean(data: bytes) -> bytes:
    """Return the clean form of a whole text, in which the last line also ends in LF. Raises NotTextError."""
    data = Decoder().decode(data, final=True)
    if b"\n" not in data:
        data = data.replace(b"\r", b"\n")
    elif data.endswith(b"\r"):  # a CRLF that has lost its LF
        data += b"\n"
    data = data.replace(b"\r\n", b"\n")
    data = data.removeprefix(BOM).replace(b"\n" + BOM, b"\n")
    return data if not data or data.endswith(b"\n") else data + b"\n"


def to_text(data: bytes) -> str:
    """Decode bytes losslessly, for JSON: each byte that is not valid UTF-8 becomes a lone surrogate (PEP 383)."""
    return data.decode("utf-8", "surrogateescape")


def from_text(text: str) -> bytes:
    """Reverse `to_text`. Raises UnicodeEncodeError for a surrogate that `to_text` never produces."""
    return text.encode("utf-8", "surrogateescape")


# -- reading files -----------------------------------------------------------------------------------------

MAX_FILE_BYTES = 128 << 20
"""The default size limit for a file that is read into memory. A script with the largest value fits."""

MAX_LINE_BYTES = 512 << 20
"""The default size limit for one line of a file. The largest value fits, even if JSON escapes every byte."""

_CHUNK_BYTES = 1 << 20


class TooLargeError(OSError):
    """A file or a line exceeds its size limit. `strerror` states the limit."""


def _too_large(subject: str, limit: int, file: BinaryIO) -> TooLargeError:
    size = f"{limit} bytes" if limit % (1 << 20) else f"{limit >> 20} MiB"
    return TooLargeError(errno.EFBIG, f"{subject} is larger than the limit of {size}", getattr(file, "name", None))


def read_file(path: str | os.PathLike[str], limit: int = MAX_FILE_BYTES) -> bytes:
    """Read a file of at most *limit* bytes. Raises OSError, including TooLargeError."""
    with open(path, "rb") as file:
        return read_stream(file, limit)


def read_stream(file: BinaryIO, limit: int = MAX_FILE_BYTES) -> bytes:
    """Read the rest of an open file or pipe, at most *limit* bytes. Raises OSError, including TooLargeError."""
    data = bytearray()
    while chunk := _read_chunk(file):
        data += chunk
        if len(data) > limit:
            raise _too_large("the file", limit, file)
    return bytes(data)


def lines_of(file: BinaryIO, limit: int = MAX_LINE_BYTES) -> Iterator[bytes]:
    """Yield the lines of a file in clean form, each with its LF unless the file ends in the middle of it.

    Raises NotTextError and OSError, including TooLargeError for a line of more than *limit* bytes.
    """
    decoder = Decoder()
    line = bytearray()
    number = 1
    while True:
        chunk = _read_chunk(file)
        for index, part in enumerate(decoder.decode(chunk, final=not chunk).split(b"\n")):
            if index:  # an LF came before this part
                yield _drain(line).removesuffix(b"\r").removeprefix(BOM) + b"\n"
                number += 1
            line += part
            if len(line) > limit:
                raise _too_large(f"line {number}", limit, file)
        if not chunk:
            break
    rest = _drain(line)
    if number == 1:  # there is no LF at all, so lines may end in CR
        *lines, rest = rest.split(b"\r")
        yield from (part.removeprefix(BOM) + b"\n" for part in lines)
    if rest := rest.removeprefix(BOM):
        yield rest


def _read_chunk(file: BinaryIO) -> bytes:
    """Read once from a buffered file. `read` would use up the end of file, which a terminal reports only once."""
    return cast(io.BufferedIOBase, file).read1(_CHUNK_BYTES)


def _drain(buffer: bytearray) -> bytes:
    """Empty a buffer and return its contents."""
    data = bytes(buffer)
    buffer.clear()
    return data


# -- invisible characters ----------------------------------------------------------------------------------

WHITESPACE_PATTERN = (
    rb"(?:[ \t\v\f]|\xc2[\x85\xa0]|\xe1\x9a\x80|\xe2\x80[\x80-\x8a\xa8\xa9\xaf]|\xe2\x81\x9f|\xe3\x80\x80)"
)
"""A pattern for one Unicode whitespace character in UTF-8, other than CR and LF."""

_INVISIBLE = re.compile(
    WHITESPACE_PATTERN.replace(rb" \t", b"")
    + rb"|\xc2\xad|\xe2\x80[\x8b\x8e\x8f\xaa-\xae]|\xe2\x81[\xa0-\xa4]|\xef\xbb\xbf"
)
"""Whitespace other than space and tab, and zero-width characters other than joiners, which words and emoji need."""


def may_have_invisible(data: bytes) -> bool:
    """Check quickly whether the data could contain an invisible character other than space and tab."""
    return not data.isascii() or b"\f" in data or b"\v" in data


def first_invisible(data: bytes) -> str:
    """Name the first invisible character other than space and tab, or return "" if there is none."""
    match = _INVISIBLE.search(data) if may_have_invisible(data) else None
    if match is None:
        return ""
    character = match[0].decode()
    return f"U+{ord(character):04X} ({unicodedata.name(character, 'a control character').lower()})"


# -- script lines ------------------------------------------------------------------------------------------
#
# control/grammar.py says which command a line is. These functions also serve the code that can't import it.

_ONE_WHITESPACE = re.compile(WHITESPACE_PATTERN)
_WHITESPACE = re.compile(WHITESPACE_PATTERN + rb"{1,1000}")  # bounded: `re` needs memory for each repetition


def is_blank_or_comment(line: bytes) -> bool:
    """Check whether a line contains nothing to execute."""
    start = _skip_whitespace(line, 0)
    return line[start : start + 1] in (b"", b"#")


def stripped(line: bytes) -> bytes:
    """Remove the whitespace that doesn't count: any at the start of a line, and spaces and tabs at its end."""
    return line[_skip_whitespace(line, 0) :].rstrip(b" \t")


def read_word(line: bytes, start: int = 0) -> tuple[bytes, int]:
    """Return the first word from *start* on, and the position of the next. Any Unicode whitespace separates them."""
    start = _skip_whitespace(line, start)
    match = _ONE_WHITESPACE.search(line, start)
    end = match.start() if match else len(line)
    return line[start:end], _skip_whitespace(line, end)


def _skip_whitespace(line: bytes, position: int) -> int:
    while match := _WHITESPACE.match(line, position):
        position = match.end()
    return position


# -- display -----------------------------------------------------------------------------------------------

_UNSAFE = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\ud800-\udfff\ufffe\uffff]")

SHOWN_BYTES = 200
"""How much of a key or value `shown` displays by default."""


def visible(text: str) -> str:
    """Escape the characters that control a terminal or are invalid in XML, as in \\x1b. Keep tabs and newlines."""
    return _UNSAFE.sub(lambda match: match[0].encode("unicode_escape").decode(), text)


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


def capital(text: str) -> str:
    """Capitalize the first letter and leave the rest unchanged."""
    return text[:1].upper() + text[1:]
