"""Fixtures for tests of what is on disk: folders, and compactions after a few writes."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

import model
import storage
from support.lives import Folders


@pytest.fixture
def folders(tmp_path: Path) -> Iterator[Folders]:
    """They are on a file system in memory, where there is one: these tests make and remove thousands of stores."""
    with tempfile.TemporaryDirectory(dir="/dev/shm" if os.access("/dev/shm", os.W_OK) else tmp_path) as folder:
        made = Folders(Path(folder))
        yield made
        made.close()


@pytest.fixture
def eager(monkeypatch: pytest.MonkeyPatch) -> None:
    """Compact early, and a few keys in each record."""
    monkeypatch.setattr(storage, "SLACK_BYTES", 500)
    monkeypatch.setattr(storage, "SYNC_BYTES", 250)
    monkeypatch.setattr(model, "SNAPSHOT_CHUNK_BYTES", 300)
