"""Reading a script's header: the `#:` lines above its first command, which hold settings in TOML.

A mistake in the header is an error, with one exception. Releases up to 0.7.1 stopped reading at the first indented
line, and every test that they graded must still be graded. From there on, settings are therefore *optional*: one that
is invalid is ignored, with a warning.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any, NamedTuple

from formats.text import is_blank_or_comment, printable, stripped
from tools.grading.judging.settings import CaseSettings, SettingError, parse_toml

_ASSIGNMENT = re.compile(r"""["']?[\w-]+["']?\s*=""")

_MAX_OPTIONAL_LINES = 100
"""How many lines the value of one optional setting may span."""


class Header(NamedTuple):
    """The settings of a header, each of which is valid by itself."""

    required: dict[str, Any]
    optional: dict[int, dict[str, Any]]
    """By line number."""
    warnings: list[str]


def read_header(lines: Sequence[bytes]) -> Header:
    """Parse the header of a script. Raises SettingError."""
    required, optional, misplaced = _find_lines(lines)
    try:
        header = Header(_parse([*required.values()]), {}, [])
    except SettingError as error:
        try:  # A value may continue in an indented line.
            header, optional = Header(_parse([*required.values(), *optional.values()]), {}, []), {}
        except SettingError:
            raise error from None
    numbers, texts = [*optional], [*optional.values()]
    names = set(header.required)
    index = 0
    while index < len(texts):
        try:
            settings, length = _parse_first(texts[index : index + _MAX_OPTIONAL_LINES])
            if repeated := names & settings.keys():
                raise SettingError(f"an earlier line sets {min(repeated)}")
            header.optional[numbers[index]] = settings
            names.update(settings)
            index += length
        except SettingError as error:
            header.warnings.append(ignored(numbers[index], lines, str(error)))
            index += 1
    header.warnings.extend(ignored(number, lines, "settings belong above the first command") for number in misplaced)
    return header


def ignored(number: int, lines: Sequence[bytes], reason: str) -> str:
    """Return the warning that a line of a script has no effect."""
    return f"line {number} ({printable(stripped(lines[number - 1]))}) is ignored: {reason}"


def _find_lines(lines: Sequence[bytes]) -> tuple[dict[int, str], dict[int, str], list[int]]:
    """Return the required and the optional TOML by line number, and the numbers of any settings below the header."""
    required, optional, misplaced = {}, {}, []
    is_past_indent = is_past_command = False
    for number, line in enumerate(lines, 1):
        if not (text := line.decode("utf-8", "replace").strip()):
            continue
        is_past_indent |= not line.startswith(b"#")
        if not is_blank_or_comment(line):
            is_past_command = True
        elif text.startswith("#:"):
            toml = text.removeprefix("#:").strip()
            if not is_past_indent:
                required[number] = toml
            elif not is_past_command:
                optional[number] = toml
            elif _ASSIGNMENT.match(toml):
                misplaced.append(number)
    return required, optional, misplaced


def _parse(texts: Sequence[str]) -> dict[str, Any]:
    """Parse and validate lines of TOML. Raises SettingError."""
    try:
        settings = parse_toml("\n".join(texts))
    except SettingError as error:
        raise SettingError(f"its header is not TOML: {error}") from None
    CaseSettings().changed(settings)
    return settings


def _parse_first(texts: Sequence[str]) -> tuple[dict[str, Any], int]:
    """Parse the setting in the first of these lines, and count the lines that it spans. Raises SettingError."""
    for length in range(1, (len(texts) if _ASSIGNMENT.match(texts[0]) else 1) + 1):
        try:
            settings = parse_toml("\n".join(texts[:length]))
        except SettingError:
            continue
        CaseSettings().changed(settings)
        return settings, length
    raise SettingError("it is not a setting in TOML")
