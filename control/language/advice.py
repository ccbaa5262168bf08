"""Hints about common mistakes in scripts, especially in lines that were copied from a web page or a document."""

import re

from base.system.text import WHITESPACE_PATTERN, first_invisible
from control.language.grammar import INTERACTIVE_COMMANDS, SCRIPT_COMMANDS

_INSPECTED_BYTES = 4096
"""How much of an invalid line is examined, so that a huge line is refused quickly."""

_COMMAND = rb"(?i:" + b"|".join(name.encode() for name in SCRIPT_COMMANDS) + rb")\b"

_PROMPT_ONLY = "it works only at the interactive prompt"

_EDITING_KEY = rb"\x1b[\[O][0-9;]*[A-DFH~]"
"""What a terminal sends for an arrow key, Home, End or Delete."""

_FIXES = (
    (rb"(```|~~~)", "remove the Markdown code fence"),
    (rb"\x1b\[", "remove the terminal colour codes"),
    (rb"daadkvs> ?", "remove the prompt before the command"),
    (rb"([>$%]|>>>)[ \t]*(" + _COMMAND + rb"|#)", "remove the prompt or quote marks at the start of the lines"),
    (rb"[0-9]+[.:)]?[ \t]*(" + _COMMAND + rb"|#)", "remove the line numbers"),
    (rb"([-*+]|\xe2\x80\xa2|\xe2\x80\x93|\xc2\xb7)[ \t]*" + _COMMAND, "remove the bullet before the command"),
    (_COMMAND + rb"[ \t]*[(,;]", "separate the arguments with spaces, without brackets or commas"),
    (_COMMAND + rb".*[;&][ \t]*" + _COMMAND, "each command needs a line of its own"),
    (rb"(?i:" + "|".join(INTERACTIVE_COMMANDS).encode() + rb")([ \t]|$)", _PROMPT_ONLY),
    (
        _COMMAND + WHITESPACE_PATTERN + rb"*[0-9]+" + WHITESPACE_PATTERN + rb"*,",
        "separate the arguments with spaces, not commas",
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
        return "write ids with the digits 0 to 9"
    hidden = first_invisible(b" ".join(line.split()[:3]))
    return f"it contains the invisible character {hidden}" if hidden else ""


class Advice:
    """The hints of one run. Each kind of hint is given only once."""

    def __init__(self) -> None:
        self._given: set[str] = set()
        self._has_warned = False
        self.is_plain_prompt = False
        """Whether lines are typed without the line editor, so that arrow keys become part of them."""

    def annotate(self, error: str, line: bytes) -> str:
        """Append a suggested fix to the error message for a line."""
        advice = suggest_fix(line)
        if self.is_plain_prompt and re.search(_EDITING_KEY, line[:_INSPECTED_BYTES]):
            advice = "line editing needs prompt_toolkit and an ANSI terminal"
        is_misleading = advice == _PROMPT_ONLY and not error.startswith("unknown command")  # --json has some of them
        if not advice or advice in self._given or is_misleading:
            return error
        self._given.add(advice)
        return f"{error}{'' if error.endswith('?') else ';'} {advice}"

    def key_warning(self, key: bytes) -> str:
        """Return a warning for the first key with an invisible character, and "" for all other keys."""
        if self._has_warned or not (hidden := first_invisible(key)):
            return ""
        self._has_warned = True
        return f"the key contains the invisible character {hidden}, which is kept as part of the key"
