"""Collect each NAME.txt in tests/commands/ as a test: piped into the master, it must print exactly NAME.out."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tools.dev.driver import run


class CommandPair(pytest.File):
    def collect(self) -> Iterator[pytest.Item]:
        yield pytest.Function.from_parent(self, name="output", callobj=check_output)


def check_output(request: pytest.FixtureRequest) -> None:
    expected = request.path.with_suffix(".out")
    if not expected.exists():
        pytest.fail(f"{expected} is missing; it holds the expected output", pytrace=False)
    result = run(request.path.read_bytes())
    assert result.stdout.splitlines(keepends=True) == expected.read_bytes().splitlines(keepends=True)
    assert (result.stderr, result.status) == ("", 0)
