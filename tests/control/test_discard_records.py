"""A recorded batch is cut at its server's next start, and no record ever costs an acknowledged put."""

import fcntl
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from support.batches import PADDING
from support.incarnations import Folders
from support.power_loss import PowerLossDisk

from base.formats.wal import RecordKind, Scan
from control.batches.discarded import DiscardedBatches
from control.data_directory import LARGEST_CLOCK, MAX_SKIP, DataDirectory
from scripts.dev.driver import LIMIT_SECONDS, ROOT, MasterProcess, run, wait_until

JOIN = "joinServer 1\njoinClient 11 1\n"
BATCH = PADDING + "put 11 k new\nput 11 l new\n"
OLD, NEW = b"k:acknowledged\n", b"k:new\nl:new\n"


def store(data: Path, script: str = "") -> bytes:
    """Run a script on server 1, and return its store. Any warning fails the test."""
    result = run(JOIN + script + "printStore 1\n", f"--data-dir={data}")
    assert (result.stderr, result.status) == ("", 0)
    return result.stdout


def last_batch(data: Path) -> int:
    log = data / "server-1" / "log.0"
    kind, start, _ = Scan(log).records[-1]
    assert kind == RecordKind.BATCH
    return int.from_bytes(log.read_bytes()[start : start + 8], "little")


def fail_a_batch(master: MasterProcess, data: Path) -> None:
    """Kill server 1 after it has logged a put, and hold its lock so that the master can't make the cut."""
    assert master.do(PADDING + JOIN + "joinServer 0\njoinClient 10 0\nput 11 k acknowledged").errors == []
    master.signal("client 10", signal.SIGSTOP)
    master.send("put 10 other failed\nput 11 k failed")
    wait_until(lambda: b"failed" in (data / "server-1" / "log.0").read_bytes(), "server 1 to prepare")
    master.signal("server 1", signal.SIGKILL)
    with (data / "server-1" / "lock").open("r+b") as lock:
        fcntl.lockf(lock, fcntl.LOCK_EX)
        master.signal("client 10", signal.SIGKILL)
        assert master.do().errors[-1] == "put: client 11 has only server 1, which is not running"


@pytest.fixture
def data(tmp_path: Path) -> Path:
    """Provide a data directory with a failed put in the log of server 1."""
    with MasterProcess(f"--data-dir={tmp_path / 'data'}", "--gossip-interval=0", "--timeout=60") as master:
        fail_a_batch(master, tmp_path / "data")
    return tmp_path / "data"


@pytest.fixture
def record(data: Path) -> Path:
    return data / f"discarded-1-{last_batch(data)}"


def test_record_waits_for_its_server(data: Path, record: Path) -> None:
    assert run("joinServer 0\n", f"--data-dir={data}") == (b"", "", 0)
    assert record.exists()
    assert store(data) == OLD
    assert not record.exists()


@pytest.mark.long
class TestRuns:
    def test_revival_in_the_same_run(self, tmp_path: Path) -> None:
        with MasterProcess(f"--data-dir={tmp_path}", "--gossip-interval=0", "--timeout=60") as master:
            fail_a_batch(master, tmp_path)
            assert master.do("joinServer 1\nprintStore 1") == (OLD, [])
        assert [*tmp_path.glob("discarded-*")] == []

    @pytest.mark.parametrize("fault", ["lost record", "damaged log"])
    def test_returned_put_loses_to_a_later_one(self, tmp_path: Path, fault: str) -> None:
        """Client 10 moves, so the clock of its put on server 1 counts the put that server 0 then discards."""
        log = tmp_path / "server-1" / "log.0"
        with MasterProcess(f"--data-dir={tmp_path}", "--gossip-interval=0", "--timeout=60") as master:
            master.do(PADDING + "joinServer 0\njoinServer 1\njoinClient 10 0\njoinClient 11 0")
            master.signal("client 11", signal.SIGSTOP)
            master.send("put 10 a 1\ncreateConnection 10 1\nbreakConnection 10 0\nput 10 k failed\nput 11 b 2")
            wait_until(lambda: b"failed" in log.read_bytes(), "server 1 to prepare")
            master.signal("server 1", signal.SIGKILL)
            with (log.parent / "lock").open("r+b") as lock:
                fcntl.lockf(lock, fcntl.LOCK_EX)
                master.signal("client 10", signal.SIGKILL)
                master.signal("client 11", signal.SIGKILL)
                assert master.do("joinClient 12 0\nput 12 k later\nprintStore 0")[0] == b"k:later\n"
        if fault == "lost record":
            next(tmp_path.glob("discarded-*")).unlink()
        else:
            log.write_bytes(log.read_bytes() + b"damage" * 20)
        script = "joinServer 0\njoinServer 1\nprintStore 1\nstabilize\nprintStore 1\n"
        assert run(script, f"--data-dir={tmp_path}").stdout == b"k:failed\nk:later\n"

    def test_failed_start_keeps_the_record(self, data: Path) -> None:
        with (data / "server-1" / "lock").open("r+b") as lock:
            fcntl.lockf(lock, fcntl.LOCK_EX)
            assert "could not be started" in run("joinServer 1\n", f"--data-dir={data}", "--timeout=1").stderr
        assert store(data) == OLD

    @pytest.mark.parametrize(("script", "expected"), [("", OLD), (BATCH, NEW)], ids=["stop after the cut", "stale"])
    def test_record_outlives_the_cut(self, data: Path, record: Path, script: str, expected: bytes) -> None:
        assert store(data, script) == expected
        record.touch()
        assert store(data) == expected
        assert not record.exists()

    def test_absurd_numbers(self, data: Path) -> None:
        for number in (0, -1, "007", "²", LARGEST_CLOCK - 1, (1 << 63) - 1, 1 << 63, 10**200):
            (data / f"discarded-1-{number}").touch()
            (data / f"discarded-{number}-1").touch()
        assert [store(data), store(data, BATCH), store(data)] == [OLD, NEW, NEW]
        assert int((data / "clock").read_text()) < LARGEST_CLOCK // 2

    def test_lost_clock(self, data: Path) -> None:
        (data / "clock").unlink()
        assert run(JOIN + "printStore 1\n" + BATCH, f"--data-dir={data}").stdout == OLD
        assert store(data) == NEW

    def test_recorded_id_is_not_issued_again(self, folders: Folders) -> None:
        """The store is ahead of the wall clock, so without DIR/clock the next id would be one of the recorded ones."""
        data = folders.new()
        data.mkdir()
        (data / "clock").write_text(str(LARGEST_CLOCK // 2))
        store(data, BATCH)
        (data / "clock").unlink()
        recorded = range(last_batch(data) + 1, last_batch(data) + MAX_SKIP + 100)
        for batch_id in recorded:
            (data / f"discarded-1-{batch_id}").touch()
        assert run(JOIN + BATCH, f"--data-dir={data}").status == 0
        assert last_batch(data) == recorded.stop

    @pytest.mark.skipif(not (ROOT / ".git").exists(), reason="needs a clone")
    @pytest.mark.parametrize(("script", "expected"), [("", OLD), (BATCH, NEW)], ids=["reads", "writes"])
    def test_run_of_0_7_9_in_between(self, data: Path, tmp_path: Path, script: str, expected: bytes) -> None:
        archive = subprocess.check_output(["git", "archive", "--prefix=old/", "24b7f35", ":!tests"], cwd=ROOT)
        subprocess.run(["tar", "-xf", "-"], input=archive, cwd=tmp_path, check=True)
        old = [sys.executable, tmp_path / "old" / "master.py", f"--data-dir={data}"]
        subprocess.run(old, input=(JOIN + script).encode(), check=True, timeout=LIMIT_SECONDS)
        assert store(data) == expected

    @pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
    def test_other_user_cannot_discard_a_batch(self, tmp_path: Path) -> None:
        store(tmp_path, BATCH)
        foreign = tmp_path / f"discarded-1-{last_batch(tmp_path)}"
        foreign.touch()
        os.chown(foreign, 12345, 12345)
        assert store(tmp_path) == NEW

    def test_no_output_replaces_a_record(self, data: Path, record: Path) -> None:
        assert run("", f"--data-dir={data}", f"--history={record}").status == 2
        assert store(data) == OLD


def test_record_survives_power_loss(tmp_path: Path) -> None:
    discarded = DiscardedBatches(DataDirectory(tmp_path / "data"), pytest.fail)
    with PowerLossDisk(tmp_path / "data") as disk:
        discarded.add(1, 7)
    assert DiscardedBatches(DataDirectory(disk.final_image(tmp_path / "image")), pytest.fail).of(1) == (7,)


def test_failed_sync_of_a_record_is_reported(tmp_path: Path) -> None:
    warnings = []
    discarded = DiscardedBatches(DataDirectory(tmp_path), warnings.append)
    with PowerLossDisk(tmp_path) as disk:
        disk.failing = lambda: True
        discarded.add(1, 7)
    assert len(warnings) == 1 and "discarded-1-7: Input/output error" in warnings[0]


def test_other_files_are_left_alone(tmp_path: Path) -> None:
    (tmp_path / "discarded-1-5").write_text("notes")
    (tmp_path / "discarded-1-6").mkdir()
    (tmp_path / "discarded-1-7").symlink_to("lock")
    discarded = DiscardedBatches(DataDirectory(tmp_path), pytest.fail)
    assert discarded.of(1) == ()
    discarded.clear(1)
    assert len([*tmp_path.glob("discarded-*")]) == 3


@pytest.mark.parametrize(
    ("obstruct", "reason"),
    [
        (Path.mkdir, "Is a directory"),
        (lambda file: file.write_text("notes"), "another file has this name"),
        (lambda file: shutil.rmtree(file.parent), "this run has lost its lock"),
    ],
)
def test_unsaved_record_warns_and_serves_this_run(tmp_path: Path, obstruct, reason: str) -> None:
    file, warnings = tmp_path / "data" / "discarded-1-7", []
    discarded = DiscardedBatches(DataDirectory(file.parent), warnings.append)
    obstruct(file)
    discarded.add(1, 7)
    assert warnings == [f"{file}: {reason}; in a later run, server 1 may have puts that failed"]
    assert discarded.of(1) == (7,)
