"""Real masters on disks that are full, failing, read-only or inaccessible.

Mounting requires root or a user namespace. The last test runs all tests that use `disks` in a private mount namespace.
In the shared one, any other test that creates a namespace would inherit their mounts and keep them alive.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from inspect import signature
from pathlib import Path

import pytest
from support.batches import PADDING
from support.privileges import IS_ROOT, WITHOUT_PRIVILEGES

from control.data_directory import DataDirectory
from scripts.dev.driver import ROOT, MasterProcess, Result, run, wait_until

pytestmark = pytest.mark.long

NO_GOSSIP = ("--gossip-interval", "0")
IN_NAMESPACE = "DAADKVS_TEST_NAMESPACE"


def works(*command: str) -> bool:
    try:
        return subprocess.run(command, capture_output=True, timeout=20, check=False).returncode == 0
    except OSError:
        return False


needs_loop = pytest.mark.skipif(
    os.environ.get(IN_NAMESPACE) == "user" or not shutil.which("mkfs.ext4"),
    reason="loop devices require root and mkfs.ext4",
)
needs_permissions = pytest.mark.skipif(
    IS_ROOT and not shutil.which("setpriv"), reason="setpriv is needed to drop root's capabilities"
)


class Disks:
    """Mounts file systems, and unmounts them at the end."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack = stack

    def mount(self, path: Path, *arguments: str) -> None:
        path.mkdir(parents=True, exist_ok=True)
        done = subprocess.run(["mount", *arguments, str(path)], capture_output=True, text=True, check=False)
        if done.returncode:
            pytest.skip(f"mount doesn't work here: {done.stderr.strip()}")
        self._stack.callback(self.unmount, path)

    def small(self, path: Path, options: str = "size=256k") -> None:
        """Mount a small tmpfs."""
        self.mount(path, "-t", "tmpfs", "-o", options, "none")

    def partly_unreadable(self, folder: Path, image: Path, readable_bytes: int) -> None:
        """Replace a folder with a copy on ext4, and truncate the device under it.

        The image is built from the finished files, so its layout is fixed and none of it is in the page cache.
        """
        layout = ("-O", "^has_journal", "-N", "64", "-b", "1024")
        subprocess.run(["mkfs.ext4", "-q", *layout, "-d", folder, image, "8M"], check=True)
        self.mount(folder, "-o", "loop,errors=continue", str(image))
        os.truncate(image, readable_bytes)

    def unmount(self, path: Path) -> None:
        """Unmount *path* if it is mounted, even if it is busy."""
        if os.path.ismount(path) and not works("umount", str(path)):
            subprocess.run(["umount", "--lazy", str(path)], check=True)


@pytest.fixture
def disks() -> Iterator[Disks]:
    if IN_NAMESPACE not in os.environ:
        pytest.skip("not applicable: test_with_private_mounts runs this test")
    with ExitStack() as stack:
        yield Disks(stack)


def fill(folder: Path) -> Path:
    """Fill the disk with one file, and return that file."""
    ballast = folder / "ballast"
    with ballast.open("wb", buffering=0) as file:
        for size in (1 << 16, 1 << 12, 1):
            try:
                while file.write(b"x" * size) == size:
                    pass
            except OSError:
                pass
    return ballast


def put_all(master: MasterProcess, client: int, values: dict[str, str]) -> tuple[dict[str, str], list[str]]:
    """Put values one at a time. Return the acknowledged ones, and the errors."""
    acknowledged, errors = {}, []
    for key, value in values.items():
        output = master.do(f"put {client} {key} {value}")
        if output.errors:
            errors += output.errors
        else:
            acknowledged[key] = value
    return acknowledged, errors


def store(master: MasterProcess, server: int) -> dict[str, str]:
    output = master.do(f"printStore {server}")
    assert output.errors == []
    return dict(line.split(":", 1) for line in output.lines)


def large(name: str, count: int) -> dict[str, str]:
    return {f"{name}{number}": f"{name}-{number}-" + "x" * 10_000 for number in range(count)}


# -- a full disk -------------------------------------------------------------------------------------------


@pytest.mark.parametrize("fsync", ["never", "interval", "always"])
def test_full_disk_refuses_only_puts(disks: Disks, tmp_path: Path, fsync: str) -> None:
    folder = tmp_path / "server-0"
    disks.small(folder)
    with MasterProcess(*NO_GOSSIP, "--data-dir", str(tmp_path), "--fsync", fsync) as master:
        master.do(PADDING + "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1")
        expected, errors = put_all(master, 5, large("a", 5))
        assert errors == []
        ballast = fill(folder)
        added, errors = put_all(master, 5, large("b", 4))
        assert added == {}
        assert errors == [f"put: server 0: {folder}/log.0: No space left on device"] * 4
        lines = [f"put 5 {key} {value}" for key, value in large("c", 6).items()]
        output = master.do("\n".join([*lines, "get 5 a0", "get 5 b0", "get 5 c0"]))  # as a batch
        assert output.errors == errors + errors[:2]
        assert output.lines == [f"a0:{expected['a0']}", "b0:ERR_KEY", "c0:ERR_KEY"]
        elsewhere, errors = put_all(master, 6, large("d", 3))
        assert errors == []
        for _ in range(2):
            assert store(master, 0) == expected
            assert store(master, 1) == elsewhere
            assert master.do("killServer 0\njoinServer 0").errors == []
        ballast.unlink()
        added, errors = put_all(master, 5, large("b", 4))
        assert errors == []
        expected |= added
        assert master.do("killServer 0\njoinServer 0\nbreakConnection 0 1").errors == []
        assert store(master, 0) == expected
        assert master.do("createConnection 0 1\nstabilize").errors == []
        assert store(master, 0) == store(master, 1) == expected | elsewhere
        assert master.end() == 1


def test_disk_fills_up_during_puts(disks: Disks, tmp_path: Path) -> None:
    """The puts overwrite a few keys, which causes compactions."""
    folder = tmp_path / "server-0"
    disks.small(folder, "size=1m")
    with MasterProcess(*NO_GOSSIP, "--data-dir", str(tmp_path)) as master:
        master.do("joinServer 0\njoinClient 5 0")
        expected: dict[str, str] = {}
        refused = 0
        for turn in range(8):
            for number in range(10):
                key, value = f"k{turn % 4}-{number}", f"{turn}-" + "x" * (4_000 * turn)
                errors = master.do(f"put 5 {key} {value}").errors
                assert all("No space left on device" in error for error in errors)
                refused += len(errors)
                if not errors:
                    expected[key] = value
            assert store(master, 0) == expected
            assert master.do("killServer 0\njoinServer 0\njoinClient 5 0").errors == []
            assert store(master, 0) == expected
        assert 0 < refused < 60


@pytest.mark.parametrize(("keys", "size"), [(1100, "4m"), (300, "1536k")])
def test_batches_fit_on_nearly_full_disk(disks: Disks, tmp_path: Path, keys: int, size: str) -> None:
    """The disk is large enough for the same puts one at a time."""
    disks.small(tmp_path / "data", f"size={size}")
    puts = [(f"k{number % keys:04}", f"{number:01000}") for number in range(5000)]
    lines = ["joinServer 0", "joinClient 5 0", *(f"put 5 {key} {value}" for key, value in puts)]
    script = tmp_path / "script"  # a file gives full batches
    script.write_text("\n".join([*lines, "killServer 0", "joinServer 0", "printStore 0"]))
    result = run("", str(script), "--data-dir", str(tmp_path / "data"))
    assert result.errors[:3] == []
    assert result.stdout.decode().splitlines() == [f"{key}:{value}" for key, value in dict(puts).items()]


def test_join_on_full_disk(disks: Disks, tmp_path: Path) -> None:
    folder = tmp_path / "server-0"
    disks.small(folder)
    ballast = fill(folder)
    with MasterProcess(*NO_GOSSIP, "--data-dir", str(tmp_path)) as master:
        error = f"joinServer: server 0 could not be started: {folder}/log.0: No space left on device"
        assert master.do("joinServer 0") == (b"", [error])
        assert master.do("joinServer 1\njoinServer 0").errors == [error]
        ballast.unlink()
        assert master.do("joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k") == (b"k:v\n", [])
        assert master.end() == 1


def test_repair_on_full_disk(disks: Disks, tmp_path: Path) -> None:
    folder = tmp_path / "server-0"
    disks.small(folder)
    with MasterProcess(*NO_GOSSIP, "--data-dir", str(tmp_path)) as master:
        master.do("joinServer 0\njoinClient 5 0")
        expected, errors = put_all(master, 5, large("a", 5))
        assert errors == []
        master.do("killServer 0")
        with (folder / "log.0").open("r+b") as log:
            log.seek(100)  # in the record of a0
            log.write(b"?")
        ballast = fill(folder)
        before = sorted(folder.iterdir())
        for _ in range(3):
            (error,) = master.do("joinServer 0").errors
            assert error.endswith(": No space left on device")
            assert sorted(folder.iterdir()) == before
        ballast.unlink()
        (warning,) = master.do("joinServer 0").errors
        assert f"{folder}/log.0: offset " in warning and "set aside" in warning
        del expected["a0"]
        assert store(master, 0) == expected


def test_stabilize_onto_full_disk(disks: Disks, tmp_path: Path) -> None:
    """The error is reported, the other servers converge, and the writes arrive once there is space."""
    folder = tmp_path / "server-1"
    disks.small(folder)
    with MasterProcess(*NO_GOSSIP, "--data-dir", str(tmp_path)) as master:
        master.do("joinServer 0\njoinServer 1\njoinServer 2\njoinClient 5 0\njoinClient 6 1\nput 6 k v")
        ballast = fill(folder)
        expected, _ = put_all(master, 5, large("a", 5))
        errors = master.do("stabilize").errors
        assert errors and all(f"{folder}/log.0: No space left on device" in error for error in errors)
        assert store(master, 0) == store(master, 2) == expected | {"k": "v"}
        assert store(master, 1) == {"k": "v"}
        assert master.do("killServer 1\njoinServer 1").errors == []
        assert store(master, 1) == {"k": "v"}
        ballast.unlink()
        assert master.do("stabilize").errors == []
        assert store(master, 1) == expected | {"k": "v"}


def test_gossip_onto_full_disk(disks: Disks, tmp_path: Path) -> None:
    folder = tmp_path / "server-1"
    disks.small(folder)
    with MasterProcess("--gossip-interval", "0.01", "--data-dir", str(tmp_path)) as master:
        master.do("joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1")
        ballast = fill(folder)
        expected, errors = put_all(master, 5, large("a", 5))
        assert errors == []
        assert master.do("get 6 a0") == (b"a0:ERR_KEY\n", [])
        ballast.unlink()
        wait_until(lambda: store(master, 1) == expected, "gossip")


def test_clock_on_full_disk(disks: Disks, tmp_path: Path) -> None:
    folder = tmp_path / "data"
    disks.small(folder)
    ballast = fill(folder)
    with MasterProcess(*NO_GOSSIP, "--data-dir", str(folder)) as master:
        error = f"joinServer: server 0 could not be started: {folder}/clock: No space left on device"
        assert master.do("joinServer 0\njoinServer 0").errors == [error] * 2
    result = run("joinServer 0\n", "--data-dir", str(folder))
    assert result == (b"", f"error: line 1: {error}\n", 1)
    ballast.unlink()
    assert run("joinServer 0\njoinClient 5 0\nput 5 k v\n", "--data-dir", str(folder)) == (b"", "", 0)
    fill(folder)  # the clock file exists now, and is overwritten in place
    revived = "joinServer 0\njoinClient 5 0\nget 5 k\n"
    assert run(revived, "--data-dir", str(folder)) == (b"k:v\n", "", 0)
    directory = DataDirectory(folder)
    directory.write_clock(1 << 59)
    assert directory.read_clock() == 1 << 59


# -- I/O errors --------------------------------------------------------------------------------------------


@needs_loop
@pytest.mark.parametrize("fsync", ["always", "interval"])
def test_failing_fsync(disks: Disks, tmp_path: Path, fsync: str) -> None:
    """The file system has space but its backing device has none, so writes succeed and syncs fail.

    A second fsync of the same file would succeed. Exactly the acknowledged writes must survive a remount.
    """
    backing, folder = tmp_path / "below", tmp_path / "data" / "server-0"
    disks.small(backing, "size=6m")
    image = backing / "image"
    subprocess.run(["truncate", "--size=24M", str(image)], check=True)
    subprocess.run(["mkfs.ext4", "-q", "-O", "^has_journal", "-N", "64", str(image)], check=True)

    def mount() -> None:
        disks.mount(folder, "-o", "loop,errors=continue", str(image))

    mount()
    with MasterProcess(*NO_GOSSIP, "--data-dir", str(folder.parent), "--fsync", fsync) as master:
        master.do("joinServer 0\njoinClient 5 0\nput 5 before v")
        expected = {"before": "v"}
        ballast = fill(backing)
        errors: list[str] = []

        def put() -> list[str]:
            key, value = f"k{len(expected)}", "x" * 50_000
            reported = master.do(f"put 5 {key} {value}").errors
            if not reported:
                expected[key] = value
            return reported

        def refused() -> bool:
            errors[:] = put()
            return bool(errors)

        wait_until(refused, "a sync that fails", poll_seconds=0.02)
        assert errors[0].startswith(f"put: server 0: {folder}/")
        assert errors[0].endswith((": No space left on device", ": Input/output error"))
        assert store(master, 0) == expected
        ballast.unlink()
        wait_until(lambda: put() == [], "puts to work again")
        assert (folder / "log.0").exists() is False
        assert store(master, 0) == expected
        master.do("killServer 0")
        disks.unmount(folder)
        mount()
        assert master.do("joinServer 0").errors == []
        assert {key: len(value) for key, value in store(master, 0).items()} == {
            key: len(value) for key, value in expected.items()
        }


@needs_loop
@pytest.mark.parametrize("puts", [200, 300], ids=["within the last read", "over several reads"])
def test_unreadable_blocks(disks: Disks, tmp_path: Path, puts: int) -> None:
    """The readable part of the log is kept."""
    image, folder = tmp_path / "image", tmp_path / "data" / "server-0"
    with MasterProcess(*NO_GOSSIP, "--data-dir", str(folder.parent)) as master:
        master.do("joinServer 0\njoinClient 5 0")
        expected, errors = put_all(master, 5, large("a", puts))
        assert errors == []
        master.do("killServer 0")
        disks.partly_unreadable(folder, image, 3 << 19)
        warnings = master.do("joinServer 0").errors
        assert any(f"{folder}/log.0: offset " in warning and "Input/output error" in warning for warning in warnings)
        left = store(master, 0)
        assert 50 < len(left) < puts
        assert left.items() <= expected.items()
        assert (folder / "log.0").exists() is False


@needs_loop
def test_search_for_a_header_stays_in_the_scanned_part(disks: Disks, tmp_path: Path) -> None:
    """The rest of the file hasn't been read, so touching it could raise SIGBUS."""
    log = tmp_path / "store" / "log.0"
    log.parent.mkdir()
    log.write_bytes(b"x" * (1 << 20))
    disks.partly_unreadable(log.parent, tmp_path / "image", 1 << 19)
    scan = f"from base.formats.wal import Path, Scan; print(*Scan(Path({str(log)!r}), part=slice(4096)).corruptions)"
    printed = subprocess.check_output([sys.executable, "-c", scan], cwd=ROOT, text=True)
    assert printed == f"{log}: offset 0: no valid record header\n"


# -- permissions -------------------------------------------------------------------------------------------


def test_data_directory_is_a_file(tmp_path: Path) -> None:
    file = tmp_path / "file"
    file.write_bytes(b"mine")
    script = "joinServer 0\n"
    assert run(script, "--data-dir", str(file)) == (b"", f"error: {file}: Not a directory\n", 2)
    assert run(script, "--data-dir", str(file / "below")) == (b"", f"error: {file}/below: Not a directory\n", 2)
    assert file.read_bytes() == b"mine"


def test_server_folder_is_a_file(tmp_path: Path) -> None:
    file = tmp_path / "server-0"
    file.write_bytes(b"mine")
    result = run("joinServer 0\njoinServer 1\njoinClient 5 1\nput 5 k v\nget 5 k\n", "--data-dir", str(tmp_path))
    error = f"error: line 1: joinServer: server 0 could not be started: {file}: Not a directory\n"
    assert result == (b"k:v\n", error, 1)
    assert file.read_bytes() == b"mine"


def test_full_inode_table(disks: Disks, tmp_path: Path) -> None:
    disks.small(tmp_path / "data", "size=64k,nr_inodes=1")
    result = run("joinServer 0\n", "--data-dir", str(tmp_path / "data"))
    assert result == (b"", f"error: {tmp_path}/data/lock: No space left on device\n", 2)


def test_read_only_data_directory(disks: Disks, tmp_path: Path) -> None:
    folder = tmp_path / "data"
    disks.small(folder)
    script = "joinServer 0\njoinClient 5 0\nput 5 k v\n"
    subprocess.run(["mount", "-o", "remount,bind,ro", str(folder)], check=True)
    for path, name in ((folder, "lock"), (folder / "new", "")):
        refused = f"error: {path / name}: Read-only file system\n"
        assert run(script, "--data-dir", str(path)) == (b"", refused, 2)
    subprocess.run(["mount", "-o", "remount,bind,rw", str(folder)], check=True)
    assert run(script, "--data-dir", str(folder)) == (b"", "", 0)
    subprocess.run(["mount", "-o", "remount,bind,ro", str(folder)], check=True)
    refused = f"error: {folder}/lock: Read-only file system\n"
    assert run(script, "--data-dir", str(folder)) == (b"", refused, 2)


def test_read_only_server_folder(disks: Disks, tmp_path: Path) -> None:
    folder = tmp_path / "server-0"
    disks.small(folder)
    with MasterProcess(*NO_GOSSIP, "--data-dir", str(tmp_path)) as master:
        master.do("joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 k v\nkillServer 0")
        subprocess.run(["mount", "-o", "remount,bind,ro", str(folder)], check=True)
        error = f"joinServer: server 0 could not be started: {folder}/lock: Read-only file system"
        assert master.do("joinServer 0") == (b"", [error])
        subprocess.run(["mount", "-o", "remount,bind,rw", str(folder)], check=True)
        assert master.do("joinServer 0\nget 5 k") == (b"k:v\n", [])


@needs_permissions
@pytest.mark.parametrize(("mode", "path"), [(0o000, "lock"), (0o500, "lock"), (0o600, "lock")])
def test_inaccessible_data_directory(tmp_path: Path, mode: int, path: str) -> None:
    folder = tmp_path / "data"
    folder.mkdir()
    folder.chmod(mode)
    try:
        result = unprivileged("joinServer 0\n", folder)
    finally:
        folder.chmod(0o700)
    assert result == (b"", f"error: {folder}/{path}: Permission denied\n", 2)
    assert list(folder.iterdir()) == []


@needs_permissions
def test_unwritable_parent(tmp_path: Path) -> None:
    folder = tmp_path / "others"
    folder.mkdir(mode=0o500)
    result = unprivileged("joinServer 0\n", folder / "data")
    assert result == (b"", f"error: {folder}/data: Permission denied\n", 2)


@needs_permissions
def test_execute_only_parent(tmp_path: Path) -> None:
    """The parent can't be synced, but the data directory is still usable."""
    parent = tmp_path / "others"
    (parent / "data").mkdir(parents=True)
    parent.chmod(0o100)
    try:
        script = "joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n"
        result = unprivileged(script, parent / "data", "--fsync", "always")
    finally:
        parent.chmod(0o700)
    assert result == (b"k:v\n", "", 0)


@needs_permissions
@pytest.mark.parametrize(
    ("mode", "what", "named"),
    [(0o500, "server-0", "server-0/lock"), (0o000, "server-0/log.0", "server-0/log.0"), (0o400, "server-0/lock", "")],
)
def test_inaccessible_server_files(tmp_path: Path, mode: int, what: str, named: str) -> None:
    script = "joinServer 0\njoinClient 5 0\nput 5 k v\n"
    assert unprivileged(script, tmp_path) == (b"", "", 0)
    if what == "server-0":
        (tmp_path / "server-0" / "lock").unlink()
    path = tmp_path / what
    path.chmod(mode)
    try:
        result = unprivileged("joinServer 0\njoinServer 1\njoinClient 6 1\nput 6 k w\nget 6 k\n", tmp_path)
    finally:
        path.chmod(0o700)
    refused = f"joinServer: server 0 could not be started: {tmp_path / (named or what)}: Permission denied"
    assert result == (b"k:w\n", f"error: line 1: {refused}\n", 1)
    assert run("joinServer 0\nprintStore 0\n", "--data-dir", str(tmp_path)) == (b"k:v\n", "", 0)


@needs_permissions
def test_inaccessible_clock(tmp_path: Path) -> None:
    clock = tmp_path / "clock"
    clock.write_bytes(b"5\n")
    clock.chmod(0o200)
    assert unprivileged("", tmp_path) == (b"", f"error: {clock}: Permission denied\n", 2)
    clock.chmod(0o400)
    refused = f"error: line 1: joinServer: server 0 could not be started: {clock}: Permission denied\n"
    assert unprivileged("joinServer 0\n", tmp_path) == (b"", refused, 1)


def unprivileged(script: str, data: Path, *options: str) -> Result:
    """Run a script without root's capabilities."""
    return run(script, "--data-dir", str(data), *options, prefix=WITHOUT_PRIVILEGES)


# -- the tests that mount ----------------------------------------------------------------------------------


def test_with_private_mounts(pytestconfig: pytest.Config, tmp_path: Path) -> None:
    unshare = ["unshare", "--mount"] if IS_ROOT else ["unshare", "--map-root-user", "--mount"]
    if not works(*unshare, "true"):
        pytest.skip("mount namespaces are unavailable")
    tests = {name: test for name, test in globals().items() if name.startswith("test_")}
    mounting = [f"{__file__}::{name}" for name, test in tests.items() if "disks" in signature(test).parameters]
    options = ["--fail-on-skip"] if pytestconfig.getoption("--fail-on-skip") else []
    options.append(f"--basetemp={tmp_path}")  # the default may be the real root's folder
    done = subprocess.run(
        [*unshare, sys.executable, "-m", "pytest", *options, *mounting],
        cwd=ROOT,
        env={**os.environ, IN_NAMESPACE: "root" if IS_ROOT else "user"},
        capture_output=True,
        text=True,
        check=False,
    )
    print(done.stdout, done.stderr)
    assert done.returncode == 0
