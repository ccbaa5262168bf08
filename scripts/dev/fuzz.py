"""Differential fuzzing of the script reader and parser.

`reference_parse` is a second implementation of the grammar, written with regular expressions. Any input on which the
two disagree is shrunk and reported.
"""

import os
import random
import re
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path
from typing import Any
from unittest.mock import patch

from base.formats.commands import CommandName
from control.language import grammar, line_reader, script_reader
from node.protocol.shaping import Shape

STREAM_LINES = 2000
"""How many lines are read as one stream."""

SMALL_LIMITS: dict[str, Any] = {"MAX_KEY": 12, "MAX_VALUE": 20, "MAX_LINE": 60}
"""The key, value and line limits for half of the streams: low enough for random input to exceed them."""

READ_BYTES = (100, 4096, line_reader.READ_BYTES)
SMALL_READ_BYTES = (1, 7, 29, 60, 60)
"""Read sizes. As in the master, they never exceed the line limit."""

ERROR = "error"
ParsedLine = grammar.Command | grammar.Inspection | str


# -- the grammar, once more ---------------------------------------------------------------------------------

_BLANK = "[ \t\v\f\x85\xa0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000]"
"""Whitespace around ids. Only a space or a tab ends a key."""

_ID, _WORD, _REST = "0*([0-9]{1,18})", "([^ \t]+)", "([^ \t](?:.*[^ \t])?)"

_FORMS: dict[CommandName, tuple[str, ...]] = {
    "joinServer": (_ID,),
    "killServer": (_ID,),
    "joinClient": (_ID, _ID),
    "breakConnection": (_ID, _ID),
    "createConnection": (_ID, _ID),
    "shapeConnection": (_ID, _ID, _REST),
    "gossip": (_ID, _ID),
    "stabilize": (),
    "printStore": (_ID,),
    "put": (_ID, _WORD, _REST),
    "get": (_ID, _WORD),
}

_ALL_FORMS = (*_FORMS.items(), ("versions", (_ID,)), ("versions", (_ID, _WORD)))


def _pattern(name: str, words: tuple[str, ...]) -> re.Pattern[str]:
    ids, text = words[: words.count(_ID)], words[words.count(_ID) :]
    begin = f"{_BLANK}*{name}" + "".join(f"{_BLANK}+{word}" for word in ids)
    end = f"{_BLANK}+(?!{_BLANK})" + "[ \t]+".join(text) + "[ \t]*" if text else f"{_BLANK}*"
    return re.compile(begin + end, re.DOTALL | re.IGNORECASE | re.ASCII)


_GRAMMAR = [(name, words.count(_ID), _pattern(name, words)) for name, words in _ALL_FORMS]

_NOTHING = re.compile(f"{_BLANK}*(#.*)?", re.DOTALL)

_OTHER_FILES = re.compile(
    rb"\xff\xfe|\xfe\xff|\0\0\xfe\xff|\s*(\{\\rtf|PK\x03\x04|\xd0\xcf\x11\xe0|\x1f\x8b|%PDF-|<(!doctype|html)\b)",
    re.IGNORECASE,
)
"""Signatures of other encodings and binary formats, which this fuzzer skips."""

_BOM = b"\xef\xbb\xbf"


def reference_parse(line: bytes) -> ParsedLine | None:
    """Parse a line with the reference grammar into a command, None or ERROR."""
    text = line.decode("utf-8", "surrogateescape")
    if _NOTHING.fullmatch(text):
        return None
    for name, ids, pattern in _GRAMMAR:
        match = pattern.fullmatch(text)
        if match is None:
            continue
        key, value = [one.encode("utf-8", "surrogateescape") for one in (*match.groups()[ids:], "", "")[:2]]
        if len(line.strip(b" \t")) > grammar.MAX_LINE or len(key) > grammar.MAX_KEY or len(value) > grammar.MAX_VALUE:
            return ERROR
        if name == "versions":
            return grammar.Inspection("versions", (int(match[1]),), key or None, is_line=True)
        if name == "shapeConnection":
            try:
                key = str(Shape.parse(re.sub("[ \t]+", " ", match[3]))).encode()
            except ValueError:
                return ERROR
        return grammar.Command(name, tuple(map(int, match.groups()[:ids])), key, value)
    return ERROR


def reference_parse_stream(stream: bytes) -> list[tuple[int, ParsedLine]]:
    """Parse a stream with the reference grammar into (line number, command or ERROR) pairs."""
    found = []
    for number, line in enumerate(re.split(rb"\r\n|\r|\n", stream), 1):
        line = line.removeprefix(_BOM).rstrip(b"\x1a")
        # The reader discards an overlong line, so it is an error even if it is a comment.
        meant = ERROR if len(line) > grammar.MAX_LINE else reference_parse(line)
        if meant is not None:
            found.append((number, meant))
    return found


# -- what the master makes of it ----------------------------------------------------------------------------


def master_parse_stream(stream: bytes, read_bytes: int) -> list[tuple[int, ParsedLine]]:
    """Parse a stream with the master's reader, into the same form as `reference_parse_stream`."""
    with patch.object(line_reader, "READ_BYTES", read_bytes), tempfile.TemporaryFile() as file:
        file.write(stream)
        file.seek(0)
        reader = script_reader.Script(file.fileno(), "line")
        found: list[tuple[int, ParsedLine]] = []
        while (step := reader.next()) is not None:
            number = int(step.where.removeprefix("line "))
            parsed = step.command or step.inspection
            if parsed is None and not (step.error.isprintable() and 0 < len(step.error) < 200):
                raise AssertionError(step.error)
            found.append((number, parsed or ERROR))
        return found


def disagreement(stream: bytes, read_bytes: int) -> str:
    """Describe the first difference between the two parsers, or return an empty string."""
    if _OTHER_FILES.match(stream.lstrip(_BOM)):
        return ""
    try:
        got = master_parse_stream(stream, read_bytes)
    except Exception as error:
        return f"{type(error).__name__}: {error}"
    for one, other in zip([*got, "the end"], [*reference_parse_stream(stream), "the end"], strict=False):
        if one != other:
            return f"the master: {one}, the contract: {other}"
    return ""


def smallest(stream: bytes, fails: Callable[[bytes], object]) -> bytes:
    """Shrink a failing stream by removing chunks for as long as it still fails."""
    size = len(stream) // 2
    while size:
        start = 0
        while start < len(stream):
            shorter = stream[:start] + stream[start + size :]
            if fails(shorter):
                stream = shorter
            else:
                start += size
        size //= 2
    return stream


# -- random lines -------------------------------------------------------------------------------------------

_WHITESPACE = (b" ", b" ", b" ", b" ", b"  ", b"\t", b" \t ")
_ODD_WHITESPACE = (b"", b"\x0b", b"\x0c", b"\xa0", b"\0", b"\r", "\u2003".encode(), b"  \r ")
_IDS = (b"0", b"7", b"12", b"007", b"9" * 18, b"0" * 20 + b"1")
_NO_IDS = (b"9" * 19, b"-1", b"+1", b"1.0", b"1_0", b"0x1", "٣".encode(), b"x", b"1\0", b"\xb2", b"1e3", b"#")
_SHAPES = (b"200ms", b"1.5s 3ms", b"20us\t20us  5%", b"0s 0.50%", b"61s", b"5%", b"1ms 2ms", b"1 2", b"1ms 1ms 91%")
_ENDS = (b"\n", b"\n", b"\n", b"\r\n", b"\r\r\n", b"\n\n", b" \n", b"\t\r\n")


def random_line(rng: random.Random) -> bytes:
    """Return a random line without its newline. Most are nearly valid."""
    chance = rng.random()
    if chance < 0.05:
        return rng.randbytes(rng.randrange(80)).replace(b"\n", b"")
    if chance < 0.1:
        return rng.choice((b"", b" \t", b"#", b" # put 1 a b", b"#\0\xff", b"\r", b" #\x0b\xfe put"))
    line = b"".join(_parts(rng))
    if chance < 0.4:
        line = _mutate(line, rng)
    return line.replace(b"\n", b"")


def _parts(rng: random.Random) -> list[bytes]:
    choice, chance = rng.choice, rng.random
    command, words = choice(_ALL_FORMS)
    name = command.encode()
    ids = words.count(_ID)
    parts = [choice(_WHITESPACE) if chance() < 0.1 else b"", name]
    others = len(words) - ids + choice((0,) * 12 + (1, -1, 2))
    for number in range(ids + max(0, others)):
        parts.append(choice(_WHITESPACE if chance() < 0.97 else _ODD_WHITESPACE))
        if number < ids:
            parts.append(choice(_IDS if chance() < 0.93 else _NO_IDS))
        elif name == b"shapeConnection":
            parts.append(choice(_SHAPES))
        else:
            parts.append(rng.randbytes(choice((1, 2, 5, 12, 13, 20, 21))) if chance() < 0.5 else b"key")
    if chance() < 0.1:
        parts.append(choice(_WHITESPACE) * choice((1, 1, 50)))
    return parts


def _mutate(line: bytes, rng: random.Random) -> bytes:
    """Change, remove or insert a byte, or duplicate a part of the line."""
    position, kind = rng.randrange(len(line)), rng.randrange(4)
    if kind == 3:
        return line[:position] + line[: rng.randrange(len(line))] + line[position:]
    return line[:position] + (rng.randbytes(1) if kind else b"") + line[position + (kind < 2) :]


def random_stream(rng: random.Random, lines: int) -> bytes:
    """Generate random lines with mixed line endings. The last line may be unterminated."""
    stream = b"".join(random_line(rng) + rng.choice(_ENDS) for _ in range(lines))
    return stream if rng.random() < 0.5 else stream.rstrip(b"\n")


# -- running ------------------------------------------------------------------------------------------------


def fuzz(lines: int, seed: int, seconds: float = float("inf"), progress: Callable[[str], None] = lambda _: None) -> int:
    """Compare the parsers until the line or time limit, and return the line count. Raises AssertionError.

    *progress* is called after each stream.
    """
    rng = random.Random(seed)
    deadline = time.monotonic() + seconds
    done = 0
    while done < lines and time.monotonic() < deadline:
        count = min(STREAM_LINES, lines - done)
        small_ones = rng.random() < 0.5
        stream, read_bytes = random_stream(rng, count), rng.choice(SMALL_READ_BYTES if small_ones else READ_BYTES)
        with patch.multiple(grammar, **SMALL_LIMITS) if small_ones else nullcontext():
            if disagreement(stream, read_bytes):
                small = smallest(stream, lambda part: disagreement(part, read_bytes))  # noqa: B023 - used at once
                raise AssertionError(f"{small!r}, read by {read_bytes} bytes: {disagreement(small, read_bytes)}")
        done += count
        progress(f"{done:,} lines")
    return done


def fuzz_by_coverage(seconds: float, seed: int) -> int:
    """Run coverage-guided fuzzing and return the exit status. scripts/fuzz.py instruments the modules first."""
    import atheris  # optional

    rng = random.Random(seed)

    def one(stream: bytes) -> None:
        found = disagreement(stream, 1 + len(stream) % 7)
        if found:
            raise AssertionError(f"{stream!r}: {found}")

    with tempfile.TemporaryDirectory() as corpus, patch.multiple(grammar, **SMALL_LIMITS):
        for number in range(300):
            Path(corpus, str(number)).write_bytes(random_stream(rng, 2))
        options = f"-max_total_time={seconds:.0f} -seed={seed} -max_len=200 -artifact_prefix={corpus}/".split()
        child = os.fork()
        if not child:  # libFuzzer exits the process when it is done
            atheris.Setup([sys.argv[0], *options, corpus], one)
            atheris.Fuzz()
        return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
