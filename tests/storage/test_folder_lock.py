"""The lock on a persistent store's folder, which holds even if the lock file is deleted."""

import errno
import fcntl
import os
import subprocess
import time
from contextlib import closing

import pytest
from support.errors import store_in_use
from support.incarnations import OPEN, run_python

from base.formats.wal import StorageError
from storage import Storage


def open_store(folder, lock_wait=0.0):
    return Storage(folder, 1, lock_wait=lock_wait, persistent=True)


def failing(code):
    def call(*_):
        raise OSError(code, os.strerror(code))

    return call


@pytest.mark.parametrize("is_replaced", [False, True], ids=["deleted", "replaced"])
def test_second_server_is_refused(tmp_path, is_replaced):
    with closing(open_store(tmp_path)):
        (tmp_path / "lock").unlink()
        if is_replaced:
            (tmp_path / "lock").write_text("in use\n")
        assert run_python(OPEN, "server", tmp_path) == store_in_use(tmp_path)


def test_start_waits_for_the_folder(tmp_path, monkeypatch):
    holders = [open_store(tmp_path)]
    (tmp_path / "lock").unlink()
    monkeypatch.setattr(time, "sleep", lambda _: holders.pop().close())
    open_store(tmp_path, lock_wait=1.0).close()
    assert not holders


def test_record_lock_is_held_too(tmp_path):
    """Earlier releases and other machines see only that one, as `cut_batch` does."""
    with closing(open_store(tmp_path)):
        assert run_python(OPEN, "cut", tmp_path) == store_in_use(tmp_path)


@pytest.mark.parametrize("error", ["EBADF", "ENOLCK", "ENOTSUP", "EACCES"])
def test_file_system_without_folder_locks(tmp_path, monkeypatch, error):
    monkeypatch.setattr(fcntl, "flock", failing(getattr(errno, error)))
    with closing(open_store(tmp_path)):
        assert run_python(OPEN, "server", tmp_path) == store_in_use(tmp_path)


def test_subprocess_does_not_inherit_the_lock(tmp_path):
    holder = open_store(tmp_path)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, close_fds=False) as child:
        child.stdin.write(b"started\n")
        child.stdout.readline()
        holder.close()
        assert run_python(OPEN, "server", tmp_path) == "opened"


@pytest.mark.parametrize(
    ("call", "error"), [("flock", "EAGAIN"), ("lockf", "EAGAIN"), ("lockf", "ENOLCK"), ("open", "EMFILE")]
)
def test_failed_start_leaks_no_descriptor(tmp_path, monkeypatch, call, error):
    fail, real_open = failing(getattr(errno, error)), os.open
    before = set(os.listdir("/dev/fd"))
    with monkeypatch.context() as patch, pytest.raises(StorageError):
        if call == "open":
            patch.setattr(os, "open", lambda path, *rest: (fail if path == tmp_path else real_open)(path, *rest))
        else:
            patch.setattr(fcntl, call, fail)
        open_store(tmp_path)
    assert set(os.listdir("/dev/fd")) <= before
