"""The sockets, descriptors and temporary files of a run."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest
from support import tiers
from support.small_cluster import CLUSTER, assert_all_exited, cluster, is_gone
from support.sources import copy_sources

from scripts.dev.driver import LIMIT_SECONDS, ROOT, MasterProcess, command, processes, run, run_directory, wait_until

# -- sockets and files -------------------------------------------------------------------------------------


def sockets_of(pid: int) -> set[str]:
    """Return the inodes of a process's sockets."""
    found = set()
    for entry in Path(f"/proc/{pid}/fd").iterdir():
        try:
            target = os.readlink(entry)
        except OSError:
            continue
        if target.startswith("socket:["):
            found.add(target[8:-1])
    return found


@pytest.mark.long
def test_no_network_sockets() -> None:
    with cluster("--gossip-interval", "0.01") as (master, pids):
        master.do("stabilize\nput 5 a b\nput 6 a b")
        ours = set().union(*map(sockets_of, [*pids.values(), master.process.pid]))
        network = set()
        for table in ("tcp", "tcp6", "udp", "udp6", "raw", "raw6"):
            path = Path("/proc/net", table)
            if path.exists():
                network |= {line.split()[9] for line in path.read_text().splitlines()[1:]}
        assert len(ours) > len(pids)
        assert not ours & network


@pytest.mark.long
def test_no_inherited_sockets() -> None:
    """While a child held a copy of its parent's socket, nobody would see that connection close."""
    with cluster() as (master, pids):
        master.do("put 5 key value\nkillServer 1\njoinServer 1\nstabilize")
        holders = {name: sockets_of(pid) for name, pid in master.pids().items()}
        holders["master"] = sockets_of(master.process.pid)
        assert pids.keys() <= holders.keys()
        assert all(holders.values())
        held = [inode for sockets in holders.values() for inode in sockets]
        assert len(held) == len(set(held))


@pytest.mark.long
def test_socket_directory_is_private() -> None:
    with cluster() as (master, _):
        directory = run_directory(master.process.pid)
        assert directory is not None
        assert directory.stat().st_mode & 0o777 == 0o700
        sockets = [path for path in directory.rglob("*") if path.is_socket()]
        assert sockets
        master.end()


def long_folder(tmp_path: Path) -> Path:
    folder = tmp_path.joinpath(*["x" * 60] * 4)
    folder.mkdir(parents=True)
    return folder


@pytest.mark.long
@tiers.parametrize("where", ci=["long"], search=["short"])
def test_no_file_is_left(where: str, tmp_path: Path) -> None:
    """The temporary folder contains stores during the run, and nothing afterwards; the current folder has none."""
    folder = long_folder(tmp_path) if where == "long" else tmp_path
    here = tmp_path / "here"
    here.mkdir()
    with cluster(environment={"TMPDIR": str(folder)}) as (master, pids):
        assert master.do("get 5 k\nkillServer 0\njoinServer 0\nget 5 k").lines == ["k:v"] * 2
        before = set(folder.rglob("log.0"))
        assert before
        directory = run_directory(master.process.pid)
        assert directory is not None
        master.end()
        assert_all_exited(master, pids, directory, 0.0)
        assert set(folder.iterdir()) <= {here}
    result = run(CLUSTER, cwd=here, environment={"TMPDIR": str(folder)})
    assert result.status == 0
    assert list(here.iterdir()) == []
    assert set(folder.iterdir()) <= {here}


@pytest.mark.long
def test_data_directory_contents(tmp_path: Path) -> None:
    data = tmp_path / "new" / "data"
    assert run(CLUSTER, "--data-dir", str(data)).status == 0
    assert {path.name for path in data.iterdir()} == {"lock", "clock", "server-0", "server-1"}
    assert {path.name for path in (data / "server-0").iterdir()} == {"lock", "log.0"}


WITHOUT_TMP = (
    "unshare",
    *([] if os.geteuid() == 0 else ["--map-current-user", "--keep-caps"]),  # cleanup finds only runs with its own uid
    "--mount",
    "sh",
    "-c",
    'mount -t tmpfs -o ro none /tmp && exec "$@"',
)
"""A command prefix that makes /tmp read-only."""


@pytest.fixture
def elsewhere() -> Iterator[Path]:
    """Create a temporary folder outside /tmp."""
    if ROOT.is_relative_to("/tmp"):
        pytest.skip("not applicable: this checkout is in /tmp")
    if (
        not shutil.which("unshare")
        or subprocess.run([*WITHOUT_TMP, "sh", "true"], capture_output=True, check=False).returncode
    ):
        pytest.skip("nothing can be mounted here")
    with tempfile.TemporaryDirectory(prefix="daadkvs-test-", dir="/var/tmp") as folder:
        yield Path(folder)


def deep(folder: Path, length: int) -> Path:
    """Return a path of *length* bytes under *folder*."""
    names = length - len(os.fsencode(folder))
    parts = ["x" * 199] * ((names - 2) // 200)
    return folder.joinpath(*parts, "x" * (names - 200 * len(parts) - 1))


def run_without_tmp(script: str, folder: Path, *options: str) -> tuple[bytes, str, int]:
    done = subprocess.run(
        [*WITHOUT_TMP, "sh", *command(*options)],
        input=script.encode(),
        capture_output=True,
        env={**os.environ, "TMPDIR": str(folder)},
        timeout=LIMIT_SECONDS,
        check=False,
    )
    return done.stdout, done.stderr.decode(), done.returncode


RESTART_SCRIPT = CLUSTER + "stabilize\nkillServer 0\njoinServer 0\nget 5 k\nbreakConnection 5 0\nprintStore 1\n"


@pytest.mark.long
@tiers.parametrize("length", ci=[78, 4090], search=[60, 77, 100, 107, 108, 300, 3900])
def test_long_socket_paths(elsewhere: Path, length: int) -> None:
    """The lengths cover the limit for socket paths. At 4,090 bytes no file fits, so the run uses /var/tmp."""
    folder = deep(elsewhere, length)
    make_deep(folder)
    assert run_without_tmp(RESTART_SCRIPT, folder) == (b"k:v\n" * 2, "", 0)
    assert not [name for _, folders, files in os.walk(elsewhere) for name in folders + files if "daadkvs" in name]


def make_deep(folder: Path) -> None:
    folder.mkdir(parents=True)
    assert len(os.fsencode(folder)) == len(str(folder))


@pytest.mark.long
@pytest.mark.parametrize("length", [4000, 4050])
def test_tmpdir_too_long(elsewhere: Path, length: int) -> None:
    folder = deep(elsewhere, length)
    make_deep(folder)
    stdout, stderr, status = run_without_tmp(RESTART_SCRIPT, folder)
    assert (stdout, status) == (b"", 2)
    assert re.fullmatch("error: .*: (File name too long|the path is too long for the servers' data files)\n", stderr)
    assert not [name for _, folders, files in os.walk(elsewhere) for name in folders + files if "daadkvs" in name]


def test_data_directory_too_long(tmp_path: Path) -> None:
    folder = deep(tmp_path, os.pathconf(tmp_path, "PC_PATH_MAX") - 66)
    result = run(RESTART_SCRIPT, "--data-dir", str(folder))
    assert (result.stdout, result.status) == (b"", 2)
    assert re.fullmatch("error: /.*: the path is too long for the servers' data files\n", result.stderr)


@pytest.mark.long
@tiers.parametrize("options", ci=[["--orphans"]], search=[[]], ids=str)
def test_cleanup_finds_runs_in_tmpdir(elsewhere: Path, options: list[str]) -> None:
    """The test uses a copy of the sources, so that it kills no other runs."""
    checkout, folder = elsewhere / "checkout", deep(elsewhere / "temporary", 300)
    make_deep(folder)
    checkout.mkdir()
    copy_sources(checkout)
    with subprocess.Popen(
        [*WITHOUT_TMP, "sh", sys.executable, str(checkout / "master.py")],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env={**os.environ, "TMPDIR": str(folder)},
    ) as process:
        assert process.stdin is not None and process.stdout is not None
        process.stdin.write(CLUSTER.encode() + b"get 5 k\n")
        process.stdin.flush()
        assert process.stdout.readline() == b"k:v\n"
        (directory,) = folder.iterdir()
        pids = processes(directory)
        assert len(pids) == 7
        try:
            for name in ("spawner", *pids):
                os.kill(pids[name], signal.SIGSTOP)
            process.kill()
            process.wait()
            done = subprocess.run([checkout / "scripts" / "cleanup.sh", *options], check=True, capture_output=True)
            assert done.stdout.endswith(b"removed %s\n" % bytes(directory))
            wait_until(lambda: all(map(is_gone, pids.values())), f"the end of {pids}")
            assert not directory.exists()
        finally:
            for pid in processes(directory).values():
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)


# -- masters side by side ----------------------------------------------------------------------------------


@pytest.mark.long
def test_concurrent_masters(tmp_path: Path) -> None:
    def one(number: int) -> tuple[bytes, str, int]:
        lines = ["joinServer 0", "joinServer 1", "joinClient 5 0", "joinClient 6 1"]
        for turn in range(12):
            lines += [f"put 5 k {number}-{turn}", f"put 6 l{turn} {number}", "stabilize", "get 6 k"]
            lines += ["killServer 1", "joinServer 1"] if turn % 10 == 0 else []
        return run("\n".join(lines) + "\nprintStore 0\nprintStore 1", cwd=tmp_path)

    with ThreadPoolExecutor(4) as pool:
        results = list(pool.map(one, range(4)))
    for number, result in enumerate(results):
        gets = "".join(f"k:{number}-{turn}\n" for turn in range(12))
        store = sorted([f"k:{number}-11", *(f"l{turn}:{number}" for turn in range(12))], key=lambda s: s.split(":")[0])
        assert result == ((gets + 2 * "".join(f"{line}\n" for line in store)).encode(), "", 0)
    assert list(tmp_path.iterdir()) == []


# -- leaks -------------------------------------------------------------------------------------------------


@pytest.mark.long
def test_broken_connection_frees_resources() -> None:
    with MasterProcess("--gossip-interval", "0") as master:
        assert master.do("joinServer 0\njoinClient 5 0").errors == []
        server = master.pids()["server 0"]

        def used() -> tuple[int, int]:
            process = Path(f"/proc/{server}")
            return len(os.listdir(process / "fd")), len(os.listdir(process / "task"))

        wait_until(lambda: len({used() for _ in range(5)}) == 1, "the server to be at rest")
        before = used()
        assert master.do("put 5 k v\nget 5 k\nbreakConnection 5 0") == (b"k:v\n", [])
        wait_until(lambda: used() == before, f"{before} descriptors and threads")


@pytest.mark.long
def test_restarts_leave_no_files() -> None:
    with MasterProcess("--gossip-interval", "0") as master:
        master.do("joinServer 0\njoinClient 5 0\nput 5 k v")
        master.pids()
        assert master.run_directory is not None
        before = len(list(Path(master.run_directory).rglob("*")))
        assert master.do("killServer 0\njoinServer 0\n" * 5 + "get 5 k") == (b"k:v\n", [])
        assert len(list(Path(master.run_directory).rglob("*"))) == before
