"""A file is ours exactly if we wrote its content, however the runs that wrote to its folder have ended."""

import hashlib
import json
import os
import random
import resource
import signal
import sys
from itertools import count
from pathlib import Path

import pytest

from control.own_outputs import LEDGER, capturing, users_files, write_own

pytestmark = pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")

NAMES = ("report.html", 'a "b": \\', "line\nbreak")


def run(path: Path, data: bytes, kill_at: int = 0, room: int = 1 << 20) -> int:
    """Write a file in a new process, with a limit on file sizes and a SIGKILL before a built-in call."""
    if pid := os.fork():
        return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    calls = count(1)

    def profile(_: object, event: str, function: object) -> None:
        is_change = getattr(function, "__name__", "") in ("open", "pwrite", "truncate", "replace", "close")
        if event == "c_call" and is_change and next(calls) == kill_at:
            os.kill(os.getpid(), signal.SIGKILL)

    try:
        resource.setrlimit(resource.RLIMIT_FSIZE, (room, room))
        sys.setprofile(profile)
        write_own(path, data)
        os._exit(0)
    finally:
        os._exit(1)


@pytest.mark.long
def test_ownership_survives_kills_and_failures(tmp_path: Path) -> None:
    rng, paths = random.Random(0), [tmp_path / name for name in NAMES]
    edited: set[Path] = set()
    statuses = set()
    for step in range(150):
        path, data = rng.choice(paths), b"%d " % step * rng.randrange(1, 200)
        if path in edited:
            path.unlink()
            edited.remove(path)
        elif rng.random() < 0.15:
            path.write_bytes(data)
            edited.add(path)
        else:
            earlier = path.read_bytes() if path.exists() else None
            status = run(path, data, rng.randrange(20), rng.choice([rng.randrange(500), 1 << 20]))
            possible = {0: [data], 1: [earlier], -signal.SIGKILL: [data, earlier]}[status]
            assert (path.read_bytes() if path.exists() else None) in possible, step
            statuses.add(status)
        assert set(users_files(paths)) == edited, step
    assert len(statuses) == 3
    assert run(paths[0], b"") == 0 and len((tmp_path / LEDGER).read_bytes().splitlines()) <= len(NAMES) + 1


def test_only_a_regular_file_is_ours(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    (tmp_path / "link").symlink_to("nowhere")
    (tmp_path / "folder").mkdir()
    paths = [*tmp_path.iterdir()]
    assert users_files([*paths, tmp_path / "missing"]) == paths


def test_ledger_of_release_0_8(tmp_path: Path) -> None:
    paths = [tmp_path / "script", tmp_path / "printed"]
    for path in paths:
        path.write_bytes(b"old")
    checksums = {path.name: hashlib.sha256(b"old").hexdigest() for path in paths}
    (tmp_path / LEDGER).write_text(json.dumps(checksums, indent=1) + "\n")
    assert users_files(paths) == []
    write_own(paths[0], b"new")
    assert users_files(paths) == []


def test_interrupted_capture_leaves_the_earlier_file(tmp_path: Path) -> None:
    with capturing(path := tmp_path / "printed") as fd:
        os.write(fd, b"whole")
    with pytest.raises(KeyboardInterrupt), capturing(path) as fd:
        os.write(fd, b"ha")
        raise KeyboardInterrupt
    assert (path.read_bytes(), users_files([path]), len(os.listdir(tmp_path))) == (b"whole", [], 2)
