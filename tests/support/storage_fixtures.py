"""Fixtures for storage tests."""

import errno
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

import model
import storage
from support.incarnations import Folders


@pytest.fixture
def folders(tmp_path: Path) -> Iterator[Folders]:
    """Provide server folders, on tmpfs if possible, because these tests create thousands of stores."""
    with tempfile.TemporaryDirectory(dir="/dev/shm" if os.access("/dev/shm", os.W_OK) else tmp_path) as folder:
        factory = Folders(Path(folder))
        yield factory
        factory.close()


@pytest.fixture
def full_device(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return /dev/full or, on macOS, a file for which `os.pwrite` fails in the same way."""
    if os.path.exists("/dev/full"):
        return Path("/dev/full")
    path, real_pwrite = tmp_path / "full", os.pwrite
    path.touch()

    def pwrite(fd: int, data: bytes, offset: int) -> int:
        if os.path.samestat(os.fstat(fd), path.stat()):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        return real_pwrite(fd, data, offset)

    monkeypatch.setattr(os, "pwrite", pwrite)
    return path


@pytest.fixture
def eager(monkeypatch: pytest.MonkeyPatch) -> None:
    """Compact after a few writes, with only a few keys per snapshot record."""
    monkeypatch.setattr(storage, "SLACK_BYTES", 500)
    monkeypatch.setattr(storage, "SYNC_BYTES", 250)
    monkeypatch.setattr(model, "SNAPSHOT_CHUNK_BYTES", 300)
