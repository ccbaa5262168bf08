"""Syncs on a macOS volume where F_FULLFSYNC fails."""

import errno
import fcntl
import os

import pytest

from base.system.files import sync


def fail_full_fsync(monkeypatch: pytest.MonkeyPatch, name: str) -> list[int]:
    """Make F_FULLFSYNC fail with the named error. Return a list that collects the descriptors given to fsync."""

    def fail(*_: object) -> None:
        raise OSError(getattr(errno, name), name)

    synced: list[int] = []
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", fail)
    monkeypatch.setattr(os, "fsync", synced.append)
    return synced


@pytest.mark.parametrize("name", ["ENOTTY", "EINVAL"])
def test_unsupported_full_fsync_falls_back(monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    synced = fail_full_fsync(monkeypatch, name)
    sync(7)
    assert synced == [7]


@pytest.mark.parametrize("name", ["EIO", "ENOSPC"])
def test_failed_full_fsync_is_an_error(monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    """An fsync could succeed afterwards, although the data is lost."""
    synced = fail_full_fsync(monkeypatch, name)
    with pytest.raises(OSError, match=name):
        sync(7)
    assert synced == []
