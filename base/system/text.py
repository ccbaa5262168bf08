"""Reading text files however they were saved, and finding the words and comments of a line.

Every tool splits a script into lines with `LineSplitter`, which guesses nothing. A byte-order mark (BOM) declares
UTF-16 or UTF-32, and anything else is bytes. LF, CRLF and CR each end a line. The *clean form* of a text is these
lines, each followed by an LF.

This module uses only the standard library, because the Gradescope autograder includes it.
"""

import codecs
import errno
import io
import os
import re
import unicodedata
from collections.abc import Iterator
from typing import BinaryIO, cast

# -- decoding ----------------------------------------------------------------------------------------------

BOM = codecs.BOM_UTF8
"""The UTF-8 byte-order mark. In concatenated files it can start any line."""

_CTRL_Z = b"\x1a"
"""The end-of-file character of DOS. It is dropped from the end of any line, since a pipe doesn't say which is last."""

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
    rb"(?i)<(?:!doctype|html)\b": "an HTML page",
}
"""How the first line that isn't blank begins in formats other than plain text."""


class NotTextError(Exception):
    """The input is not plain text, or not valid in the encoding that it declares. The message names the cause."""


class LineSplitter:
    """Splits a text into lines as its chunks arrive. A line is complete as soon as its CR or LF has arrived."""

    def __init__(self) -> None:
        self.partial = bytearray()
        """The line whose end has not arrived."""
        self.count = 0
        """How many lines have been completed."""
        self._start: bytes | None = b""  # the first bytes, until the encoding is known
        self._decoder: codecs.IncrementalDecoder | None = None
        self._follows_cr = False
        self._is_text = False

    def feed(self, chunk: bytes) -> Iterator[bytes]:
        """Yield the lines that a chunk completes, without their endings. An empty chunk ends the text.

        Raises NotTextError, after yielding the lines before the fault.
        """
        try:
            yield from self._split(self._decode(chunk))
        except UnicodeDecodeError as error:
            yield from self._split(error.object[: error.start].decode(error.encoding).encode())
            encoding = error.encoding[: len("utf-16")].upper()
            message = f"line {self.count + 1} is not valid {encoding}, which the byte-order mark declares"
            raise NotTextError(message) from None
        if not chunk and trim(bytes(self.partial)):
            yield from self._split(b"\n")

    def _decode(self, chunk: bytes) -> bytes:
        """Convert a chunk to UTF-8 if the text has declared another encoding. Raises UnicodeDecodeError."""
        data = chunk
        if self._start is not None:
            data, self._start = self._start + chunk, None
            if chunk and any(mark.startswith(data) for mark in _ENCODINGS):
                self._start = data
                return b""
            if mark := next(filter(data.startswith, _ENCODINGS), None):
                self._decoder = codecs.getincrementaldecoder(_ENCODINGS[mark])()
        return self._decoder.decode(data, final=not chunk).encode() if self._decoder else data

    def _split(self, data: bytes) -> list[bytes]:
        if not data:
            return []
        data, self._follows_cr = data.removeprefix(b"\n") if self._follows_cr else data, data.endswith(b"\r")
        *lines, rest = split_lines(data)
        if lines:
            lines[0] = b"".join((self.partial, lines[0]))
            self.partial.clear()
            lines = [*map(trim, lines)]
        self.partial += rest
        if not self._is_text and (first := next(filter(None, map(bytes.lstrip, lines)), None)):
            _check_signature(first)
            self._is_text = True
        self.count += len(lines)
        return lines


def split_lines(data: bytes) -> list[bytes]:
    """Split at each LF, CRLF and CR. The last part is what follows the last line ending, and may be empty."""
    return data.replace(b"\r\n", b"\n").replace(b"\r", b"\n").split(b"\n")


def trim(line: bytes) -> bytes:
    """Remove what saving a file may have added to a line: a byte-order mark before it, and Ctrl-Z after it."""
    return line.removeprefix(BOM).rstrip(_CTRL_Z)


def _check_signature(line: bytes) -> None:
    for pattern, kind in _SIGNATURES.items():
        if re.match(pattern, line):
            raise NotTextError(f"this is {kind}; save it as plain text")


def clean(data: bytes) -> bytes:
    """Return the clean form of a whole text. Raises NotTextError."""
    splitter = LineSplitter()
    return b"\n".join([*splitter.feed(data), *splitter.feed(b""), b""])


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
    splitter = LineSplitter()
    number = 0
    while chunk := _read_chunk(file):
        for line in splitter.feed(chunk):
            number += 1
            if len(line) > limit:
                raise _too_large(f"line {number}", limit, file)
            yield line + b"\n"
        if len(splitter.partial) > limit:
            raise _too_large(f"line {number + 1}", limit, file)
    yield from splitter.feed(b"")


def _read_chunk(file: BinaryIO) -> bytes:
    """Read once from a buffered file. `read` would use up the end of file, which a terminal reports only once."""
    return cast(io.BufferedIOBase, file).read1(_CHUNK_BYTES)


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
# control/language/grammar.py says which command a line is. These functions also serve the code that can't import it.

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
