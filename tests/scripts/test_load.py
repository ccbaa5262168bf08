"""A short run of scripts/load.py."""

import pytest

from scripts.load import run

pytestmark = pytest.mark.long


def test_restarts_leak_nothing() -> None:
    assert run(operations=20_000, cycles=30, seed=1) == []
