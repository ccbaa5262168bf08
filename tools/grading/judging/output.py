"""Parsing a program's stdout into lines of the form `key:value`."""

import re
from collections.abc import Iterable
from itertools import islice

from base.system.display import printable
from base.system.text import from_text, to_text
from tools.grading.judging.case import Case, Line


class ParsedOutput:
    """The lines of one run, divided into possible answers and everything else."""

    def __init__(self, case: Case, stdout: bytes, cut_off: bool = False) -> None:
        """*cut_off* means that the program was stopped, so its output may end anywhere, even within a line."""
        self.cut_off = cut_off
        self._stdout = stdout
        self.raw = read_lines(stdout[: stdout.rfind(b"\n") + 1] if cut_off else stdout)
        self.answers: list[Line] = []
        self.positions: list[int] = []  # the index in `raw` of each answer
        self.noise: list[bytes] = []  # lines that are neither answers nor filtered out by the pattern
        pattern = case.settings.pattern
        bare_values = case.values if pattern else frozenset()
        for position, raw in enumerate(self.raw):
            line = _apply_pattern(pattern, raw) if pattern else raw
            if line is None:
                continue
            if answer := _as_answer(line, case.keys, bare_values):
                self.answers.append(answer)
                self.positions.append(position)
            else:
                self.noise.append(raw)

    def name_line(self, index: int) -> str:
        """Name and quote a line, given its index in `raw`. Its number counts empty lines too."""
        numbers = (number for number, line in enumerate(self._stdout.split(b"\n"), 1) if read_lines(line))
        return f"output line {next(islice(numbers, index, None))} ('{printable(self.raw[index])}')"


def read_lines(output: bytes) -> list[bytes]:
    """Return the non-empty lines without trailing whitespace, which no value can have."""
    lines = (line.rstrip(b" \t\r") for line in output.split(b"\n"))
    return [line for line in lines if line]


def with_keys(
    lines: Iterable[bytes], keys: frozenset[bytes], bare_values: frozenset[bytes] = frozenset()
) -> tuple[list[Line], list[bytes]]:
    """Separate possible answers from other lines. The *bare_values* are also accepted in the form `:value`."""
    answers, others = [], []
    for line in lines:
        if answer := _as_answer(line, keys, bare_values):
            answers.append(answer)
        else:
            others.append(line.removeprefix(b":") if bare_values else line)
    return answers, others


def _apply_pattern(pattern: str, line: bytes) -> bytes | None:
    """Rewrite a matching line as `key:value`, or as `:value` if the pattern captures no key."""
    match = re.search(pattern, to_text(line))
    return from_text(f"{match.groupdict().get('key') or ''}:{match['value'] or ''}") if match else None


def _as_answer(line: bytes, keys: frozenset[bytes], bare_values: frozenset[bytes]) -> Line | None:
    """Pair a line with its key. Keys may contain colons, so the longest matching key counts."""
    if bare_values and line.startswith(b":"):
        line = line[1:]
        if line in bare_values:
            return b"", line
    end = len(line)
    while (end := line.rfind(b":", 0, end)) >= 0:
        if line[:end] in keys:
            return line[:end], line
    return None
