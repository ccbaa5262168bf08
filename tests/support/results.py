"""Assertions about the result of a finished master."""

import re

from scripts.dev.driver import Result


def assert_silent(result: Result) -> None:
    assert (result.stderr, result.status) == ("", 0)


def assert_errors(result: Result, lines: list[int], prefix: str = "") -> None:
    """Assert exactly one error for each of these line numbers, and the matching exit status."""
    matches = [re.match(rf"error: {re.escape(prefix)}line (\d+): .", error) for error in result.errors]
    assert all(matches), result.stderr
    assert [int(match[1]) for match in matches if match] == lines
    assert result.status == (1 if lines else 0)
