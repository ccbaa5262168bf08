"""Limits the nesting of JSON and TOML before they are parsed.

Python's parsers are recursive. How deep `json` goes depends on the size of the stack, and it crashes if that has no
limit. So read all text that may come from elsewhere through this module.
"""

import json
import re
from typing import Any

MAX_NESTING = 100
"""How many arrays, objects or tables may lie within each other."""

_BRACKET = r"(?P<open>[\[{])|(?P<close>[]}])"
_STRING = r'"(?:[^"\\]++|\\.)*+"?'  # an unterminated one ends with the text, so that no part is scanned twice
_MULTILINE_STRING = r'"{3}(?:[^"\\]++|\\.|"(?!""))*+"{0,5}' r"|'{3}(?:[^']++|'(?!''))*+'{0,5}"

JSON = re.compile(f"{_BRACKET}|{_STRING}", re.DOTALL)
TOML = re.compile(rf"{_BRACKET}|{_MULTILINE_STRING}|{_STRING}|'[^']*+'?|#[^\n]*+", re.DOTALL)
"""Each matches a bracket, or else a string or a comment, whose brackets don't count."""


class NestingError(ValueError):
    """A text is nested deeper than `MAX_NESTING`."""


def check_nesting(text: str, syntax: re.Pattern[str] = JSON) -> None:
    """Raise NestingError if a text is nested too deeply. *syntax* is `JSON` or `TOML`."""
    opened = text.count("[") + text.count("{")
    if opened <= MAX_NESTING or opened - text.count("], [") <= MAX_NESTING:  # the next item of a list adds no level
        return
    depth = 0
    for token in syntax.finditer(text):
        depth += (token.lastgroup == "open") - (token.lastgroup == "close")
        if depth > MAX_NESTING:
            raise NestingError(f"nested more than {MAX_NESTING} levels deep")


def load_json(data: bytes) -> Any:
    """Parse JSON in UTF-8. Raises ValueError, which may be a NestingError."""
    text = data.decode("utf-8-sig", "surrogatepass")
    check_nesting(text)
    return json.loads(text)
