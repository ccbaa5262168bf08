"""Reads a history file, runs the checker on it and formats the verdict."""

import errno
import json
import re
import tempfile
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple, TypedDict

from base.system.display import counted, printable
from base.system.nesting import NestingError, check_nesting
from base.system.text import NotTextError, lines_of
from checking.history.checker import Checker, ImpossibleHistoryError, UnknownVerdictError, show
from checking.history.membership import InvalidHistoryError
from checking.history.schema import find_defect, unknown_command

FORMAT = 1
"""The supported version of the history format."""

MAX_REASONS = 6
"""How many conflicting lines, and how many broken links, a message spells out."""

_NO_HEADER = "line 1 is not the header of a history"

_DECODER = json.JSONDecoder()

Excerpt = dict[int, bytes]
"""Some lines of a history, by line number."""


class ReportedViolations(TypedDict):
    """The `Violations` of a property, in a verdict."""

    count: int | None
    """None if the checker stopped before the end of the history, where a 0 would read as a pass."""
    examples: list[str]


class Verdict(NamedTuple):
    """The result of checking a history, with the fields of `check --json`."""

    verdict: str
    why: str
    lines: list[int]
    operations: int
    broken: dict[str, ReportedViolations]
    """By the name of the property."""


def check(path: Path) -> Verdict:
    """Check a history file. Raises OSError."""
    with path.open("rb") as file:
        return check_stream(file)[0]


def check_stream(file: BinaryIO) -> tuple[Verdict, Excerpt]:
    """Check the rest of an open file or pipe. Return the verdict and the lines that it cites. Raises OSError."""
    try:
        if file.seekable() and file.tell() == 0:
            return _check_lines(lines_of(file), file)
        with tempfile.TemporaryFile() as copy:
            return _check_lines(_tee(lines_of(file), copy), copy)
    except MemoryError:
        raise OSError(errno.ENOMEM, "not enough memory to check this history", file.name) from None


def _tee(lines: Iterable[bytes], copy: BinaryIO) -> Iterator[bytes]:
    for line in lines:
        copy.write(line)
        yield line


def _check_lines(lines: Iterable[bytes], file: BinaryIO) -> tuple[Verdict, Excerpt]:
    """Check the lines of a history. The evidence for a violation is read again from *file*."""
    checker: Checker | None = None
    undecided, has_read_all = "", False
    try:
        for line, raw in enumerate(lines, 1):
            if raw.isspace():
                continue
            if not raw.endswith(b"\n") and not _is_json(raw):  # an editor may have removed the final newline
                undecided = f"line {line} is truncated; the lines before it are valid"
                break
            if checker is None:
                checker = _read_header(raw)
            else:
                _add_line(checker, line, raw)
        else:
            has_read_all = True
        if checker is None:
            raise UnknownVerdictError(_NO_HEADER)
        checker.finish()
        if checker.undecided and not undecided:
            undecided = f"too many gossip schedules to search for {counted(checker.undecided, 'key')}"
        if checker.has_failures and not checker.has_answers and not undecided:
            undecided = "commands failed, and no put or get succeeded, so no guarantee was tested"
    except (UnknownVerdictError, NotTextError) as error:
        undecided = str(error)
    except InvalidHistoryError as error:
        assert checker is not None
        excerpt = _read_excerpt(file, set(error.lines))
        why = _explain(error, excerpt) if isinstance(error, ImpossibleHistoryError) else str(error)
        if checker.gap is None or max(error.lines) < checker.gap.line:
            return _verdict("invalid", why, error.lines, checker, has_read_all), excerpt
        undecided = f"line {checker.gap.line}: {checker.gap.reason}; this may explain the following: {why}"
    return _verdict("unknown" if undecided else "valid", undecided, [], checker, has_read_all), {}


def _verdict(result: str, why: str, lines: list[int], checker: Checker | None, has_read_all: bool) -> Verdict:
    if checker is None:
        return Verdict(result, why, lines, 0, {})
    broken = {
        name: ReportedViolations(count=found["count"] if has_read_all else None, examples=found["examples"])
        for name, found in checker.broken.items()
    }
    return Verdict(result, why, lines, checker.operations, broken)


def _parse(raw: bytes) -> Any:
    """Parse a line of JSON, in half the time of `json.loads`. Raises ValueError."""
    text = raw.decode("utf-8", "surrogatepass").strip(" \t\n")
    check_nesting(text)
    entry, end = _DECODER.raw_decode(text)
    if end < len(text):
        raise ValueError("text after the JSON value")
    return entry


def _is_json(raw: bytes) -> bool:
    try:
        _parse(raw)
    except ValueError:
        return False
    return True


def _read_header(raw: bytes) -> Checker:
    try:
        header = _parse(raw)
        if header["history"] == FORMAT:
            return Checker(header)
        version = show(repr(header["history"]))
    except ValueError, KeyError, TypeError:
        raise UnknownVerdictError(_NO_HEADER) from None
    raise UnknownVerdictError(f"line 1: the history's format is {version}; this program reads format {FORMAT}")


def _add_line(checker: Checker, line: int, raw: bytes) -> None:
    try:
        entry = _parse(raw)
    except NestingError as error:
        raise UnknownVerdictError(f"line {line} is {error}") from None
    except ValueError:
        raise UnknownVerdictError(f"line {line} is not JSON") from None
    if defect := find_defect(entry):
        if name := unknown_command(entry):
            raise UnknownVerdictError(f"line {line}: unknown command {name}; the checker knows only the built-in ones")
        raise UnknownVerdictError(f"line {line}: malformed entry: {defect}")
    try:
        checker.add(line, entry)
    except UnicodeEncodeError:
        raise UnknownVerdictError(f"line {line}: malformed entry: a key has an invalid surrogate") from None


def _read_excerpt(file: BinaryIO, wanted: Collection[int]) -> Excerpt:
    file.seek(0)
    numbered = zip(range(1, max(wanted) + 1), lines_of(file), strict=False)
    return {line: raw for line, raw in numbered if line in wanted}


# -- messages ----------------------------------------------------------------------------------------------


def _explain(error: ImpossibleHistoryError, excerpt: Excerpt) -> str:
    """Explain why an answer is impossible by paraphrasing the lines involved."""

    def cite(line: int, server: int | None) -> str:
        return f"line {line}: {_describe(_parse(excerpt[line]), error.name, server)}"

    text = cite(error.line, error.server)
    if error.written and error.written != error.line:
        server = _parse(excerpt[error.written]).get("server", "?")
        text += f" (written in line {error.written} at server {server})"
    reasons = [cite(line, server) for line, server in error.because[:MAX_REASONS]]
    reasons += [cite(line, None) for line in error.cuts[:MAX_REASONS]]
    if omitted := len(error.because) + len(error.cuts) - len(reasons):
        reasons.append(f"and {counted(omitted, 'more line')}")
    listed = "; ".join(reasons)
    if error.because:
        return f"{text}, which contradicts {listed}"
    return f"{text}, {error.otherwise}" + (f" ({listed})" if listed else "")


def _describe(entry: dict[str, Any], name: str, server: int | None) -> str:
    """Describe what a line reveals about the key *name* at *server* (None for any server)."""
    f, process, value, at = entry["f"], entry["process"], entry["value"], entry.get("server")
    if f == "put":
        return f"client {process} put {show(name)}={show(value[1])} at server {at}"
    if f == "get" and entry.get("answer") == "ERR_DEP":
        behind = "" if server is None else f" (implying that server {server} was behind)"
        return f"client {process} got ERR_DEP for {show(name)}{behind}"
    if f == "get" and entry.get("answer") == "ERR_KEY" and server in (None, at):
        return f"client {process} got ERR_KEY for {show(name)} from server {at}"
    if f == "get" and server in (None, at):
        return f"client {process} read {show(name)}={show(value[1])} from server {at}"
    if f == "get":
        return f"client {process} read {show(name)} from server {at} (implying that server {server} was behind)"
    if f == "printStore":
        shown = dict(value)
        what = f"{show(name)}={show(shown[name])}" if name in shown else f"no {show(name)}"
        return f"server {at}'s store shows {what}"
    return f"{f} {' '.join(map(str, value))}".rstrip()


def format_verdict(source: Path | str, verdict: Verdict, excerpt: Excerpt) -> str:
    """Format a verdict for the terminal. *source* names the history."""
    lines = [f"{verdict.verdict}: {verdict.why or counted(verdict.operations, 'operation')}"]
    lines += [f"  {line}: {printable(raw.rstrip(), 300)}" for line, raw in excerpt.items()]
    for name, broken in verdict.broken.items():
        if examples := broken["examples"]:
            count = broken["count"]
            violations = counted(count, "violation") if count else f"at least {counted(len(examples), 'violation')}"
            lines.append(f"(not a fault) {violations} of {name}, which is not guaranteed across keys; {examples[0]}")
    if any(re.search(r"\bline [0-9]", text) for text in lines):
        lines.append(f"(line numbers refer to {source})")
    return "\n".join(lines)
