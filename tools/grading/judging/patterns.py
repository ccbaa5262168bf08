"""Guessing the `pattern` setting for a program that prints prompts, log lines or decorated answers.

The script's keys and values are located in each output line. The text around them is the line's *layout*, and the most
common layouts are combined into candidate patterns. The caller tests whether a candidate accepts the program.

A pattern must fit other scripts too, so it never contains a key or a value of this one. Nor may it ignore a line that
has the form of an answer, because that would hide a bug.
"""

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import combinations
from typing import NamedTuple

from base.system.text import from_text, to_text
from tools.grading.judging.case import Case
from tools.grading.judging.output import ParsedOutput, read_lines

_MAX_LAYOUTS = 4
_MAX_LOG_PREFIXES = 8
_MAX_SAMPLED_LINES = 200
_MAX_LINE_BYTES = 10_000
_MAX_OUTPUT_BYTES = 1 << 20

_COLOUR = re.compile(rb"\x1b\[[0-9;]*[A-Za-z]")
"""A terminal escape sequence. It ends in a letter, but separates words."""


class _Layout(NamedTuple):
    """Regular expressions for the text around a key and its value."""

    prefix: str
    separator: str
    """Empty if the line has no key."""
    suffix: str


_PLAIN = _Layout("", ":", "")


def candidate_patterns(runs: Sequence[tuple[Case, bytes]]) -> Iterator[str]:
    """Yield patterns, simplest first, under which every line of these outputs is either an answer or ignored."""
    if all(not case.settings.pattern and not _misread(case, stdout) for case, stdout in runs):
        return
    layouts: Counter[_Layout] = Counter()
    for case, stdout in runs:
        lines = read_lines(stdout)
        if len(stdout) > _MAX_OUTPUT_BYTES or any(len(line) > _MAX_LINE_BYTES for line in lines):
            return
        for line in lines[:_MAX_SAMPLED_LINES]:
            if (layout := _layout(case, line)) and _is_general(case, line):
                layouts[layout] += 1
    common = [_PLAIN, *(layout for layout, _ in layouts.most_common(_MAX_LAYOUTS) if layout != _PLAIN)]
    for size in range(1, len(common) + 1):
        for chosen in combinations(common, size):
            if pattern := _combine(chosen, runs):
                yield pattern


def as_setting(pattern: str) -> str:
    """Format a pattern as a line of tests.toml."""
    return f"pattern = {json.dumps(pattern, ensure_ascii=False)}" if "'" in pattern else f"pattern = '{pattern}'"


def resemble_answers(case: Case, lines: Sequence[bytes]) -> bool:
    """Check whether any of these lines may be an answer in another format."""
    return any(_layout(case, line[:_MAX_LINE_BYTES]) for line in lines[:_MAX_SAMPLED_LINES])


def _misread(case: Case, stdout: bytes) -> list[bytes]:
    """Return the lines that aren't ignored, yet don't consist of a key and a value of the script."""
    output = ParsedOutput(case, stdout)
    answers = zip(output.positions, output.answers, strict=True)
    bad_values = [position for position, (key, line) in answers if key and line[len(key) + 1 :] not in case.values]
    return output.noise + [output.raw[position] for position in bad_values]


def _layout(case: Case, line: bytes) -> _Layout | None:
    """Find the layout of a line that may be an answer."""
    value = _find_last(case.values, line)
    if value is None or re.search(rb"(?i)\bput\b", line[: value.start()]):  # an echoed command
        return None
    key = _find_last(case.keys, line[: value.start()])
    prefix = to_text(line[: (key or value).start()])
    prompt = prefix[: (prefix * 2).find(prefix, 1)]  # a prompt repeats after each command that prints nothing
    separator = line[key.end() : value.start()] if key else b""
    return _Layout(_generalize(prompt), _generalize(to_text(separator)), _generalize(to_text(line[value.end() :])))


def _is_general(case: Case, line: bytes) -> bool:
    """Check that the layout of a line has no key or value in it, as it would if the line held several answers."""
    *earlier_values, value = _find_all(case.values, line)
    keys = _find_all(case.keys, line[: value.start()])
    if earlier_values or len(keys) > 1 or _find_all(case.keys, line[value.end() :]):
        return False
    label = _without_colours(line[: value.start()]).rstrip(b" \t:=")
    return bool(keys) or not label.endswith(tuple(case.keys))  # a key may be attached to a word


def _without_colours(line: bytes) -> bytes:
    """Replace escape sequences by spaces, keeping all positions."""
    return _COLOUR.sub(lambda match: b" " * len(match[0]), line)


def _find_all(words: Iterable[bytes], line: bytes) -> list[re.Match[bytes]]:
    line = _without_colours(line)
    present = sorted((word for word in words if word in line), key=len, reverse=True)
    return [*re.finditer(rb"(?<!\w)(?:%s)(?!\w)" % b"|".join(map(re.escape, present)), line)] if present else []


def _find_last(words: Iterable[bytes], line: bytes) -> re.Match[bytes] | None:
    matches = _find_all(words, line)
    return matches[-1] if matches else None


def _generalize(text: str) -> str:
    """Make a readable regular expression for a text, in which numbers may vary."""
    escaped = re.sub(r"\d+", r"\\d+", re.sub(r"[][\\.^$*+?{}|()]", r"\\\g<0>", text))
    return "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in escaped)


def _combine(layouts: Sequence[_Layout], runs: Sequence[tuple[Case, bytes]]) -> str | None:
    """Build a pattern for these layouts that excludes log lines by their first word."""
    prefixes, separators, suffixes = (set(column) for column in zip(*layouts, strict=True))
    start = f"^(?:{_any_of(prefixes)})*+" if any(prefixes) else "^"
    key = ""
    if any(separators):
        separator = _any_of(separators) if len(separators - {""}) == 1 else f"(?:{_any_of(separators)})"
        key = rf"(?P<key>\S+?){separator}" if all(separators) else rf"(?:(?P<key>\S+?){separator})?"
    value = rf"(?P<value>\S.*?)(?:{_any_of(suffixes)})?$" if any(suffixes) else r"(?P<value>\S.*)$"
    log_prefixes = set()
    for case, stdout in runs:
        for line in _misread(case.with_pattern(start + key + value), stdout):
            word = re.split(r"(?<=.)[\s:]", re.sub(start, "", to_text(line)))[0]
            entry = re.search(start + key + value, to_text(line))
            is_entry = entry and all(text and text.isalnum() for text in map(entry.groupdict().get, ("key", "value")))
            if is_entry or _find_all(case.keys | case.values, from_text(word)):  # a wrong answer, not a log line
                return None
            log_prefixes.add(_generalize(word))
    if len(log_prefixes) > _MAX_LOG_PREFIXES:
        return None
    return start + (f"(?!{_any_of(log_prefixes)})" if log_prefixes else "") + key + value


def _any_of(expressions: set[str]) -> str:
    return "|".join(sorted(expressions - {""}, key=lambda expression: (-len(expression), expression)))
