"""Guessing the `pattern` setting for a program that prints prompts, log lines or decorated answers.

The script's keys and values are located in each output line. The text around them is the line's *layout*, and the most
common layouts are combined into candidate patterns. The caller tests whether a candidate accepts the program.

A pattern must fit other scripts too, so it never contains a key or a value of this one. Nor may it ignore a line that
could be an entry of the store, even one without a value, because that would hide a bug.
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
        separator = _any_of({re.sub(" +$", r"(?:\g<0>|$)", one) for one in separators})  # A line's end is stripped.
        separator = separator if len(separators - {""}) == 1 else f"(?:{separator})"
        key = rf"(?P<key>\S+?){separator}" if all(separators) else rf"(?:(?P<key>\S+?){separator})?"
    empty = "|" if all(separators) else ""  # A key without a value must count as a wrong answer, in any test.
    value = rf"(?P<value>{empty}\S.*?)(?:{_any_of(suffixes)})?$" if any(suffixes) else rf"(?P<value>{empty}\S.*)$"
    log_prefixes = set()
    for case, stdout in runs:
        for line in _misread(case.with_pattern(start + key + value), stdout):
            word = re.split(r"(?<=.)[\s:]", re.sub(start, "", to_text(line)))[0]
            if _find_all(case.keys | case.values, from_text(word)):  # a wrong answer, not a log line
                return None
            log_prefixes.add(_generalize(word))
    if len(log_prefixes) > _MAX_LOG_PREFIXES:
        return None
    pattern = start + (f"(?!{_any_of(log_prefixes)})" if log_prefixes else "") + key + value
    drops_entry = any(_drops_entry(case.with_pattern(pattern), stdout, start, key + value) for case, stdout in runs)
    return None if drops_entry else pattern


def _drops_entry(case: Case, stdout: bytes, prompts: str, answer_form: str) -> bool:
    """Check whether a case's pattern drops a line that could be an entry of a store."""
    output = ParsedOutput(case, stdout)
    dropped = {*output.raw} - {output.raw[position] for position in output.positions}
    gets = sum(question.key is not None for question in case.questions)
    is_layout_unknown = len(output.answers) <= gets < len(case.questions)  # All stores seem to be empty.
    for line in dropped:
        if is_layout_unknown and _find_all(case.keys, line) and not re.search(rb"(?i)\b(put|get)\b", line):
            return True
        if _may_be_entry(case, re.sub(prompts, "", to_text(line)), answer_form):
            return True
    return False


def _may_be_entry(case: Case, text: str, answer_form: str) -> bool:
    """Check whether a line without its prompts could be an entry of a store, however wrong its key or its value."""
    line = _without_colours(from_text(text))
    if keys := _find_all(case.keys, line):
        before, after = line[: keys[0].start()], line[keys[0].end() :]
        if not re.search(rb"\w", before) and not re.match(rb"\s+\w\S*\s+\S", after):  # or else it begins a sentence
            return True
    entry = re.match(answer_form, f"?{text}")  # The question mark lets an empty key match.
    if not entry or not entry.groupdict().get("key"):
        return False
    key, value = entry["key"].removeprefix("?"), entry["value"]
    if not value:  # With a word for its key, this is a heading.
        return not key or key.isdigit()
    return from_text(value) in case.values or re.fullmatch(r"[\w.-]+", key + value) is not None


def _any_of(expressions: set[str]) -> str:
    return "|".join(sorted(expressions - {""}, key=lambda expression: (-len(expression), expression)))
