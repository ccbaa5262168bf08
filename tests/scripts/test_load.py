"""A short run of scripts/load.py."""

import pytest

from scripts.load import SERVERS, run

pytestmark = pytest.mark.long


def test_restarts_leak_nothing() -> None:
    assert run(operations=20_000, cycles=len(SERVERS), seed=1) == []
