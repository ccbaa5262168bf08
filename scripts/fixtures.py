"""The pytest fixture `daadkvs_run`.

An installation registers it automatically. With a checkout, put `pytest_plugins = ["scripts.fixtures"]` in conftest.py.
"""

from collections.abc import Iterator

import pytest

from daadkvs import Run

__all__ = ["daadkvs_run"]


@pytest.fixture
def daadkvs_run() -> Iterator[Run]:
    """Provide an empty cluster with gossip off, and stop it after the test."""
    with Run(gossip_interval=0) as run:
        yield run
