"""Collect each NAME.txt under tests/commands/ as a test: piped into the master, it must print exactly NAME.out."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tools.dev.driver import run


def needs_test(path: Path) -> bool:
    """Return whether a file is a script, or an expected output that no script's test would read."""
    if path.suffix.lower() != ".out":
        return path.suffix == ".txt"
    script = path.with_suffix(".txt")
    return not (script.is_file() and script.name in os.listdir(path.parent))  # a Mac's disk ignores case


class CommandPair(pytest.File):
    def collect(self) -> Iterator[pytest.Item]:
        yield pytest.Function.from_parent(self, name="output", callobj=check_output)


def check_output(request: pytest.FixtureRequest) -> None:
    script, expected = request.path.with_suffix(".txt"), request.path.with_suffix(".out")
    for path, content in ((script, "script"), (expected, "expected output")):
        if not path.is_file():
            pytest.fail(f"{path} is missing; it holds the {content}", pytrace=False)
    result = run(script.read_bytes())
    assert result.stdout.splitlines(keepends=True) == expected.read_bytes().splitlines(keepends=True)
    assert (result.stderr, result.status) == ("", 0)
