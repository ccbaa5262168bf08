"""With --fsync interval, a failure of a server's last fsync is reported once, and its next start replaces the log."""

import fcntl
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from support.batches import PADDING
from support.errors import died, timed_out
from support.sync_journal import MASTER, NO_PERIODIC_SYNC, install_host_python
from support.terminal import Terminal, start_cluster

from scripts.dev.driver import LIMIT_SECONDS, MasterProcess, wait_until
from scripts.dev.lab_cluster import LabCluster, LabMasterProcess

FAULTY_DISK = """
import errno, fcntl, glob, os
vars(fcntl).pop("F_FULLFSYNC", None)
def fsync(fd):
    for path in glob.glob(glob.escape({data!r}) + "/*/*.fault"):
        target = path.removesuffix(".fault")
        if os.path.exists(target) and os.path.samestat(os.fstat(fd), os.stat(target)):
            with open(path) as fault:
                os.unlink(path)
                fcntl.flock(fault, fcntl.LOCK_EX)
            raise OSError(errno.EIO, os.strerror(errno.EIO))
os.fsync = fsync
"""
"""If NAME.fault exists, the next fsync of NAME waits for its lock, and fails. As on Linux, later ones succeed."""

OPTIONS = "--fsync=interval", "--gossip-interval=0", f"--timeout={2 * LIMIT_SECONDS}"
START = f"{PADDING}joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 k v"
REJOIN = "joinServer 0\nprintStore 0"
REWRITTEN = {"lock", "log.1", "snapshot.1"}


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    return tmp_path / "data" / "server-0"


def command(folder: Path) -> tuple[str, ...]:
    program = f"{FAULTY_DISK.format(data=str(folder.parent))}{MASTER}{NO_PERIODIC_SYNC}sys.exit(master.main())"
    return sys.executable, "-c", program, f"--data-dir={folder.parent}", *OPTIONS


@pytest.fixture
def master(folder: Path) -> Iterator[MasterProcess]:
    with MasterProcess(begin=command(folder)) as master:
        assert master.do(START).errors == []
        yield master


def names(folder: Path) -> set[str]:
    return {path.name for path in folder.iterdir()}


def warning(folder: Path | str, cause: str = "Input/output error") -> str:
    return f"{folder}: {cause}; the last puts of server {str(folder)[-1]} may not survive a power loss"


@contextmanager
def hung_sync(folder: Path) -> Iterator[None]:
    """Make the next fsync of the log hang until the end of the block, and then fail."""
    with (folder / "log.0.fault").open("w") as fault:
        fcntl.flock(fault, fcntl.LOCK_EX)
        yield


def await_sync(folder: Path) -> None:
    wait_until(lambda: "log.0.fault" not in names(folder), f"the sync of {folder.name}")


def crash(master: MasterProcess, folder: Path) -> None:
    (folder / "log.0.fault").touch()
    master.signal("server 0", signal.SIGKILL)
    (death,) = master.do("stabilize").errors
    assert "server 0 died" in death


def test_crash(master: MasterProcess, folder: Path) -> None:
    crash(master, folder)
    assert master.do(REJOIN) == (b"k:v\n", [f"joinServer: {warning(folder)}"])
    assert names(folder) == REWRITTEN
    assert master.do(f"killServer 0\n{REJOIN}") == (b"k:v\n", [])
    assert names(folder) == REWRITTEN
    (folder / "log.1.fault").touch()
    assert master.do("killServer 0").errors == [f"killServer: {warning(folder)}"]
    assert master.stderr_until_exit() == []


@pytest.mark.parametrize(
    ("signum", "report"),
    [
        pytest.param(signal.SIGKILL, died("server 0"), id="crash"),
        pytest.param(signal.SIGSTOP, timed_out("server 0", 2), id="timeout", marks=pytest.mark.search),
    ],
)
def test_stabilize_does_not_wait(master: MasterProcess, folder: Path, signum: int, report: str) -> None:
    with hung_sync(folder):
        master.signal("server 0", signum)
        assert master.do("stabilize").errors == [f"stabilize: {report}"]
        await_sync(folder)
    assert master.do(REJOIN) == (b"k:v\n", [f"joinServer: {warning(folder)}"])
    assert names(folder) == REWRITTEN


@pytest.mark.long
def test_failure_outlasts_a_failed_start_and_the_watchdog(master: MasterProcess, folder: Path) -> None:
    (folder / "log.0.fault").touch()
    assert master.do("killServer 0").errors == [f"killServer: {warning(folder)}"]
    for name in ("log.1", "snapshot.1.part"):
        (folder / f"{name}.fault").touch()
        error = f"joinServer: server 0 could not be started: {folder / name}: Input/output error"
        assert master.do("joinServer 0").errors == [error]
    master.signal("watchdog 0", signal.SIGKILL)
    assert master.do(REJOIN) == (b"k:v\n", [])
    assert names(folder) == REWRITTEN


@pytest.mark.long
def test_end_asks_all_watchdogs_at_once(master: MasterProcess, folder: Path) -> None:
    master.do("joinServer 2")
    crash(master, folder)
    second, third = folder.with_name("server-1"), folder.with_name("server-2")
    with hung_sync(second), hung_sync(third):
        master.process.stdin.close()
        await_sync(second)
        await_sync(third)
    assert master.stderr_until_exit() == [f"warning: {warning(one)}" for one in (folder, second, third)]


@pytest.mark.long
def test_join_replaces_a_watchdog_whose_sync_hangs(folder: Path) -> None:
    with MasterProcess("--timeout=2", begin=command(folder)) as master:
        assert master.do(START).errors == []
        with hung_sync(folder):
            assert master.do("killServer 0").errors == []
            unconfirmed = warning(folder, "the watchdog did not confirm its fsync")
            assert master.do(REJOIN) == (b"k:v\n", [f"joinServer: {unconfirmed}"])
        assert names(folder) == REWRITTEN


@pytest.mark.long
def test_ctrl_c_keeps_the_failure(tmp_path: Path, folder: Path) -> None:
    with Terminal(tmp_path, program=[*command(folder)]) as terminal:
        start_cluster(terminal)
        with hung_sync(folder):
            for line in ("killServer 0", "joinServer 0"):
                prompts = terminal.prompts()
                terminal.type(f"{line}\r")
                await_sync(folder)
                terminal.until(lambda: "waiting" in terminal.line, "the notice that the command waits")
                terminal.type("\x03")
                terminal.until_prompt(prompts + 1)
            terminal.until_shown("gave up waiting; server 0 was not started")
        assert "Input/output error" in "".join(terminal.do("joinServer 0"))
        assert names(folder) == REWRITTEN


@pytest.mark.long
def test_sync_of_a_truncation(master: MasterProcess, folder: Path) -> None:
    """The master syncs a dead server's log too, when it removes a batch, and may be the one that gets the error."""
    master.do("joinClient 6 1")
    master.signal("client 6", signal.SIGSTOP)
    master.send("put 6 other v\nput 5 k discarded")
    wait_until(lambda: b"discarded" in (folder / "log.0").read_bytes(), "server 0 to prepare")
    master.signal("watchdog 0", signal.SIGSTOP)  # so that it doesn't sync
    master.signal("server 0", signal.SIGKILL)
    master.signal("watchdog 0", signal.SIGKILL)
    (folder / "log.0.fault").touch()
    master.signal("client 6", signal.SIGKILL)
    master.do()
    assert master.do(REJOIN) == (b"k:v\n", [f"joinServer: {warning(folder)}"])
    assert names(folder) == REWRITTEN


@pytest.mark.long
@pytest.mark.parametrize("fresh_cluster", ["ssh"], indirect=True)
def test_several_hosts(fresh_cluster: LabCluster) -> None:
    """There is no put, so only the watchdogs sync."""
    data = "/tmp/home/data"
    python = install_host_python(fresh_cluster, FAULTY_DISK.format(data=data))
    first, second = (fresh_cluster.workers[server].path(f"{data}/server-{server}") for server in (0, 1))
    with LabMasterProcess(fresh_cluster, python, f"--data-dir={data}", *OPTIONS) as master:
        assert master.do("joinServer 0\njoinServer 1").errors == []
        for server, folder in enumerate((first, second)):
            (folder / "log.0.fault").touch()
            master.signal(f"server {server}", signal.SIGKILL)
        assert len(master.do("stabilize").errors) == 2
        assert master.do("joinServer 0").errors == [f"joinServer: {warning(f'{data}/server-0')}"]
        assert names(first) == REWRITTEN
        assert master.stderr_until_exit() == [f"warning: {warning(f'{data}/server-1')}"]
