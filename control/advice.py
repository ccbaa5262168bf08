"""Hints about common mistakes in scripts, especially in lines that were copied from a web page or a document."""

from __future__ import annotations

import re

from control.grammar import COMMANDS, INTERACTIVE_COMMANDS
from formats.text import WHITESPACE_PATTERN, first_invisible

_INSPECTED_BYTES = 4096
"""How much of an invalid line is examined, so that a huge line is refused quickly."""

_COMMAND = rb"(?i:" + b"|".join(name.encode() for name in COMMANDS) + rb")\b"

_FIXES = (
    (rb"(```|~~~)", "leave out the marks around code"),
    (rb"\x1b\[", "leave out the colours, which a terminal has been told by such characters"),
    (rb"daadkvs> ?", "leave out the prompt in front of the command"),
    (rb"([>$%]|>>>)[ \t]*" + _COMMAND, "leave out the signs in front of the lines"),
    (rb"([>$%]|>>>)[ \t]*#", "leave out the signs in front of the lines"),
    (rb"[0-9]+[.:)]?[ \t]*(" + _COMMAND + rb"|#)", "leave out the line numbers"),
    (rb"([-*+]|\xe2\x80\xa2|\xe2\x80\x93|\xc2\xb7)[ \t]*" + _COMMAND, "leave out the bullet in front of the command"),
    (_COMMAND + rb"[ \t]*[(,;]", "put blanks between the words, without brackets and commas"),
    (_COMMAND + rb".*[;&][ \t]*" + _COMMAND, "each command needs a line of its own"),
    (rb"(?i:" + "|".join(INTERACTIVE_COMMANDS).encode() + rb")$", "it is a word of the prompt, not of scripts"),
    (
        _COMMAND + WHITESPACE_PATTERN + rb"*[0-9]+" + WHITESPACE_PATTERN + rb"*,",
        "put blanks between the words, without commas",
    ),
    (_COMMAND + rb".*[ \t]#", "a comment needs a line of its own"),
)
"""Patterns for the start of a stripped line, each with its fix. The first match wins."""


def suggest_fix(line: bytes) -> str:
    """Suggest how to fix an invalid line, or return "" if the cause is unknown."""
    line = line[:_INSPECTED_BYTES]
    for pattern, fix in _FIXES:
        if re.match(pattern, line):
            return fix
    words = line.decode("utf-8", "replace").split()
    if any(word.isdigit() and not word.isascii() for word in words[1:3]):
        return "write ids in the digits 0 to 9"
    hidden = first_invisible(b" ".join(line.split()[:3]))
    return f"it contains the character {hidden}, which nobody sees" if hidden else ""


class Advice:
    """The hints of one run. Each kind of hint is given only once."""

    def __init__(self) -> None:
        self._given: set[str] = set()
        self._has_warned = False

    def annotate(self, error: str, line: bytes) -> str:
        """Append a suggested fix to the error message for a line."""
        advice = suggest_fix(line)
        if not advice or advice in self._given:
            return error
        self._given.add(advice)
        return f"{error}{'' if error.endswith('?') else ';'} {advice}"

    def key_warning(self, key: bytes) -> str:
        """Return a warning for the first key with an invisible character, and "" for all other keys."""
        if self._has_warned or not (hidden := first_invisible(key)):
            return ""
        self._has_warned = True
        return f"the key contains {hidden}, which nobody sees; it belongs to the key"
