"""Real processes sync their logs when the table of --fsync in docs/durability.md says so.

tests/storage/test_power_loss.py shows that what has been synced survives.
"""

import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.batches import PADDING
from support.errors import timed_out
from support.incarnations import run_python
from support.sync_journal import NO_PERIODIC_SYNC, RECORDER, SyncJournal, install_host_python

from base.formats.wal import RecordKind, Scan
from scripts.dev.driver import LIMIT_SECONDS, MasterProcess, run, wait_until
from scripts.dev.lab_cluster import LabCluster, LabMasterProcess

JOIN = f"{PADDING}joinServer 0\njoinClient 5 0\n"


@pytest.fixture
def journal(tmp_path: Path) -> SyncJournal:
    return SyncJournal(tmp_path / "journal")


@pytest.fixture
def log(tmp_path: Path) -> Path:
    return tmp_path / "data" / "server-0" / "log.0"


def options(log: Path, fsync: str) -> tuple[str, ...]:
    return f"--data-dir={log.parents[1]}", f"--fsync={fsync}", "--gossip-interval=0"


def appends(master: MasterProcess, log: Path) -> Iterator[str]:
    """Make server 0 append to its log in each possible way, and yield the name of each once it is acknowledged."""
    master.do(f"{JOIN}joinServer 1\njoinClient 6 1")
    for name, script in (("put", "put 5 k {}"), ("batch", "put 5 k {0}\n" * 2), ("pull", "put 6 k {}\nstabilize")):
        assert master.do(script.format(name)).errors == []
        assert name.encode() in log.read_bytes()
        kind, _, _ = Scan(log).records[-1]
        assert (kind == RecordKind.BATCH) == (name == "batch")
        yield name


def test_data_dir_syncs_before_acknowledging(journal: SyncJournal, log: Path) -> None:
    with journal.start_master(f"--data-dir={log.parents[1]}", "--gossip-interval=0") as master:
        for name in appends(master, log):
            assert journal.covers(log), name


def test_temporary_stores_sync_nothing(journal: SyncJournal, tmp_path: Path) -> None:
    with journal.start_master() as master:
        assert master.do(f"{JOIN}put 5 k v").errors == []
    assert (tmp_path / "journal").read_text() == ""


FAILING_DISK = """
import errno
def failing(call):
    def wrapper(fd, *arguments):
        if fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_RDWR and b"cancelled" in os.pread(fd, 1 << 16, 0):
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        return call(fd, *arguments)
    return wrapper
for name in {names}:
    setattr(os, name, failing(getattr(os, name)))
"""
"""The named calls fail on a file that holds the word "cancelled"."""


@pytest.mark.long
@pytest.mark.parametrize("is_batch", [False, True], ids=["alone", "batched"])
@pytest.mark.parametrize("names", [["fsync"], ["fsync", "ftruncate"]], ids=["removed", "stuck"])
def test_only_an_uncertain_put_returns(journal: SyncJournal, log: Path, names: list[str], is_batch: bool) -> None:
    data = f"--data-dir={log.parents[1]}"
    with journal.start_master(data, setup=FAILING_DISK.format(names=names)) as master:
        master.do(f"{JOIN}put 5 order open")
        errors = master.do("put 5 order cancelled\n" * (1 + is_batch)).errors
        if not is_batch:
            assert master.do("get 5 order").lines == ["order:open"]
    is_uncertain = "ftruncate" in names and not is_batch  # the master removes a batch, or has the next start do so
    assert errors and all(("uncertain: " in error) == is_uncertain for error in errors), errors
    assert "Input/output error" in errors[0]
    assert run("joinServer 0\nprintStore 0\n", data).stdout == (
        b"order:cancelled\n" if is_uncertain else b"order:open\n"
    )


def test_interval_keeps_syncing(journal: SyncJournal, log: Path) -> None:
    with journal.start_master(*options(log, "interval"), setup="server.SYNC_SECONDS = 0.001") as master:
        for name in appends(master, log):
            wait_until(lambda: journal.covers(log), f"the sync of the {name}")


# -- the watchdog's last sync; test_restores.py has those of killServer and of the end of a run --------------


def put_unsynced(master: MasterProcess, journal: SyncJournal, log: Path) -> None:
    assert master.do(f"{JOIN}put 5 k v").errors == []
    assert not journal.covers(log)


def test_interval_syncs_after_a_crash(journal: SyncJournal, log: Path) -> None:
    """The master gets no further command, so it doesn't notice."""
    with journal.start_master(*options(log, "interval"), setup=NO_PERIODIC_SYNC) as master:
        put_unsynced(master, journal, log)
        master.signal("server 0", signal.SIGKILL)
        wait_until(lambda: journal.covers(log), "the watchdog's sync")


@pytest.mark.long
def test_interval_syncs_after_a_timeout(journal: SyncJournal, log: Path) -> None:
    with journal.start_master(*options(log, "interval"), setup=NO_PERIODIC_SYNC) as master:
        put_unsynced(master, journal, log)
        master.do("joinServer 1")
        master.signal("server 0", signal.SIGSTOP)
        assert master.do("stabilize").errors == [f"stabilize: {timed_out('server 0', 2)}"]
        wait_until(lambda: journal.covers(log), "the watchdog's sync")
        assert master.do("joinServer 0\nprintStore 0") == (b"k:v\n", [])


def test_interval_syncs_after_the_master_is_killed(journal: SyncJournal, log: Path) -> None:
    """The fork server would give the watchdog only a second, which a busy machine can use up."""
    setup = f"{NO_PERIODIC_SYNC}base.processes.spawner.END_TIMEOUT_SECONDS = {LIMIT_SECONDS}"
    with journal.start_master(*options(log, "interval"), setup=setup) as master:
        put_unsynced(master, journal, log)
        master.process.kill()
    assert journal.covers(log)


CRASH_A_SERVER = f"""
import os, signal, sys
import msgpack, server, watchdog
from base.rpc import addresses, transport
from vector_clock import NodeClock

{NO_PERIODIC_SYNC}
run_directory, folder = sys.argv[1:]
options = server.ServerOptions(0, 1, folder, 0.0, "interval", 10.0, True)
service = watchdog.Watchdog(0, run_directory)
pid, address = service.exposed_join_server(addresses.new_address(run_directory, "0"), msgpack.packb(options))
remote = transport.Remote(address, {LIMIT_SECONDS})
remote.call(("state", {LIMIT_SECONDS}))
remote.call(("put", b"k", b"unsynced", 1, NodeClock().to_wire()))
os.kill(pid, signal.SIGKILL)
service.liveness_socket.recv(1)
"""

NO_THREADS = "import threading\nthreading.stack_size(1 << 60)\n"


@pytest.mark.parametrize("limit", ["", NO_THREADS], ids=["background", "out of threads"])
def test_interval_syncs_after_killing_a_dying_server(
    journal: SyncJournal, log: Path, socket_folder: Path, limit: str
) -> None:
    """The master's call arrives before the watchdog's loop sees the crash. That is a race, so this has no loop."""
    program = f"{journal.recorder}{CRASH_A_SERVER}{limit}service.exposed_kill_server(is_dying=True)"
    run_python(program, socket_folder, log.parent)
    assert b"unsynced" in log.read_bytes()
    assert journal.covers(log)


# -- syncs that even `never` makes ---------------------------------------------------------------------------


def assert_syncs_a_truncation(master: MasterProcess, journal: SyncJournal, log: Path) -> None:
    """Kill server 0 after it has prepared a batch, so that the master has to remove that from the log."""
    put_unsynced(master, journal, log)
    master.do("joinServer 1\njoinClient 6 1")
    master.signal("client 6", signal.SIGSTOP)
    master.send("put 6 other v\nput 5 k discarded")
    wait_until(lambda: b"discarded" in log.read_bytes(), "server 0 to prepare")
    master.signal("server 0", signal.SIGKILL)
    master.signal("client 6", signal.SIGKILL)
    master.do()
    assert b"discarded" not in log.read_bytes()
    assert journal.covers(log)


@pytest.mark.long
def test_master_syncs_a_truncation(journal: SyncJournal, log: Path) -> None:
    with journal.start_master(*options(log, "never"), "--timeout=60") as master:
        assert_syncs_a_truncation(master, journal, log)


@pytest.mark.long
@pytest.mark.parametrize("fresh_cluster", ["ssh"], indirect=True)
def test_agent_syncs_its_directory_and_a_truncation(fresh_cluster: LabCluster) -> None:
    python = install_host_python(fresh_cluster, RECORDER.format(journal="/tmp/home/journal"))
    home = fresh_cluster.workers[0].path("/tmp/home")
    journal = SyncJournal(home / "journal")
    arguments = python, "--data-dir=/tmp/home/new/data", "--fsync=never", "--timeout=60"
    with LabMasterProcess(fresh_cluster, *arguments, "--gossip-interval=0") as master:
        assert_syncs_a_truncation(master, journal, home / "new/data/server-0/log.0")
    assert journal.covers(home / "new")
