"""Real masters on a --data-dir that is restored, copied or deleted."""

import json
import shutil
import time
from pathlib import Path
from subprocess import PIPE, Popen

import pytest

from scripts.dev.driver import MasterProcess, command, run

AHEAD = 4 * 10**15  # in microseconds: the year 2096
SUCCESS = (b"", "", 0)


def ahead_of_time(data: Path) -> Path:
    """Create a data directory whose clock is ahead, so that the wall clock can't tell its runs apart."""
    data.mkdir()
    (data / "clock").write_text(f"{AHEAD}\n")
    return data


@pytest.mark.long
def test_folder_from_a_copy(tmp_path: Path) -> None:
    """Both copies run server 0 from the same files, and server 1 brings the one's first write to the other."""
    one, other = ahead_of_time(tmp_path / "one"), ahead_of_time(tmp_path / "other")
    script = "joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 {} v\nstabilize\n"
    assert run(script.format("a"), "--data-dir", str(one)) == SUCCESS
    assert run(script.format("b"), "--data-dir", str(other)) == SUCCESS
    shutil.rmtree(one / "server-1")
    (other / "server-1").rename(one / "server-1")
    result = run("joinServer 0\njoinServer 1\nstabilize\nprintStore 0\nprintStore 1\n", "--data-dir", str(one))
    assert result == (b"a:v\nb:v\n" * 2, "", 0)


@pytest.mark.long
def test_put_after_a_restore_beats_a_server_that_joins_later(tmp_path: Path) -> None:
    data = ahead_of_time(tmp_path / "data")
    assert run("joinServer 1\njoinClient 5 1\nput 5 k earlier\n", "--data-dir", str(data)) == SUCCESS
    (data / "clock").write_text("1\n")
    script = "joinServer 0\njoinClient 5 0\nput 5 k later\njoinServer 1\nstabilize\nprintStore 1\n"
    assert run(script, "--data-dir", str(data)) == (b"k:later\n", "", 0)


@pytest.mark.long
def test_incarnations_ascend_but_are_not_timestamps(tmp_path: Path) -> None:
    """A timestamp could be issued again by a copy of the directory."""
    started = []
    for _ in range(2):
        script = "joinServer 0\njoinClient 5 0\nput 5 k v\nsnapshot 0\n"
        result = run(script, "--json", "--data-dir", str(tmp_path))
        clock, _ = json.loads(result.stdout.splitlines()[-1])["node_clocks"]
        started.append(clock["clock"][-1][1])
    assert started[0] < started[1] < 2**53
    assert started[1] > int((tmp_path / "clock").read_text())


def test_exit_gives_back_the_reservation(tmp_path: Path) -> None:
    assert run("joinServer 0\n", "--data-dir", str(tmp_path)) == SUCCESS
    assert int((tmp_path / "clock").read_text()) <= time.time_ns() // 1000


def test_deleted_folder(tmp_path: Path) -> None:
    folder = tmp_path / "server-0"
    lost = f"{folder}: deleted while server 0 was running; its store is lost"
    with MasterProcess("--data-dir", str(tmp_path), "--gossip-interval", "0") as master:
        assert master.do("joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 a v\nstabilize").errors == []
        shutil.rmtree(folder)
        refused = f"put: server 0: {folder}/log.0: deleted or moved while the server was running"
        assert master.do("put 5 b v\nget 5 a") == (b"a:v\n", [refused])
        (warning,) = master.do("killServer 0").errors
        assert warning.endswith(lost)
        assert master.do("joinServer 0\nput 5 c v\nstabilize\nprintStore 0").lines == ["a:v", "c:v"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("stabilize", "joinServer 0"),
        ("joinServer 0\nkillServer 0", "joinServer 0"),
        ("joinServer 0\njoinClient 5 0", "put 5 k v"),
    ],
    ids=["no timestamps reserved", "revival", "put"],
)
def test_deleted_data_directory(tmp_path: Path, before: str, after: str) -> None:
    data = tmp_path / "data"
    with MasterProcess("--data-dir", str(data)) as master:
        assert master.do(before).errors == []
        shutil.rmtree(data)
        (error,) = master.do(after).errors
        assert error.endswith(f"; the data directory {data} was deleted or moved, so start a new run")
        master.stderr_until_exit()
    assert not data.exists()


def test_deleted_folder_is_reported_at_the_end(tmp_path: Path) -> None:
    with MasterProcess("--data-dir", str(tmp_path)) as master:
        master.do("joinServer 0\njoinClient 5 0\nput 5 k v")
        shutil.rmtree(tmp_path / "server-0")
        assert master.stderr_until_exit() == [
            f"warning: {tmp_path}/server-0: deleted while server 0 was running; its store is lost"
        ]


@pytest.mark.long
def test_warning_at_the_end_with_closed_json_output(tmp_path: Path) -> None:
    argv = command("--json", "--data-dir", str(tmp_path))
    with Popen(argv, stdin=PIPE, stdout=PIPE, stderr=PIPE, text=True) as master:
        print("joinServer 0", file=master.stdin, flush=True)
        assert [json.loads(master.stdout.readline())["type"] for _ in range(2)] == ["run", "ok"]
        master.stdout.close()
        shutil.rmtree(tmp_path / "server-0")
        master.stdin.close()
        assert master.stderr.read().endswith("deleted while server 0 was running; its store is lost\n")


@pytest.mark.long
@pytest.mark.parametrize("last", ["killServer 0", ""], ids=["kill", "exit"])
def test_interval_syncs_at_the_end(tmp_path: Path, last: str) -> None:
    """The server doesn't know of this log, so only the last sync can fail on it."""
    with MasterProcess("--data-dir", str(tmp_path), "--fsync", "interval") as master:
        master.do("joinServer 0\njoinClient 5 0\nput 5 k v")
        (tmp_path / "server-0" / "log.1").symlink_to("/dev/null")
        master.send(last)
        (warning,) = master.stderr_until_exit()
        assert f"{tmp_path}/server-0: " in warning
        assert warning.endswith("; the last puts of server 0 may not survive a power loss")
