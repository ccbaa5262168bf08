"""Run directories and data directories are safe from other users' files and symlinks."""

import os
import subprocess
import sys
from collections.abc import Callable
from itertools import product
from pathlib import Path

import pytest
from support import tiers

from base.processes.run_directory import open_private
from scripts.dev.driver import ROOT, MasterProcess, Result, run, run_directory

SCRIPT = "joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 k v\nstabilize\nkillServer 1\njoinServer 1\nprintStore 1\n"


@pytest.mark.long
@pytest.mark.parametrize("umask", [0, 0o777, 0o277])
def test_private_under_any_umask(umask: int, tmp_path: Path) -> None:
    before = os.umask(umask)
    try:
        master = MasterProcess("--data-dir", str(tmp_path / "a" / "b"))
    finally:
        os.umask(before)
    with master:
        assert master.do(SCRIPT) == (b"k:v\n", [])
        directory = run_directory(master.process.pid)
        assert directory is not None
        for folder in (directory, tmp_path / "a"):
            for path in (folder, *folder.rglob("*")):
                mode = path.lstat().st_mode & 0o777
                assert mode & 0o077 == 0 or not path.is_dir(), (path, oct(mode))
                assert mode & 0o600 == 0o600, (path, oct(mode))
        assert directory.stat().st_mode & 0o777 == 0o700


def private(folder: Path) -> Path:
    folder.mkdir(mode=0o700)
    return folder


def open_to_all(folder: Path) -> Path:
    private(folder).chmod(0o755)
    return folder


def open_to_its_group(folder: Path) -> Path:
    private(folder).chmod(0o710)
    return folder


def link_to(folder: Path) -> Path:
    private(folder.with_name("target"))
    folder.symlink_to("target")
    return folder


def file(folder: Path) -> Path:
    folder.touch(mode=0o700)
    return folder


def foreign(folder: Path) -> Path:
    os.chown(private(folder), 65534, 65534)
    return folder


def test_private_folder_is_accepted(tmp_path: Path) -> None:
    os.close(open_private(str(private(tmp_path / "run"))))


@pytest.mark.parametrize("prepare", [open_to_all, open_to_its_group, link_to, file, foreign])
def test_other_folders_are_refused(prepare: Callable[[Path], Path], tmp_path: Path) -> None:
    if prepare is foreign and os.geteuid() != 0:
        pytest.skip("only root can give a folder away")
    with pytest.raises(PermissionError, match="not a private folder"):
        open_private(str(prepare(tmp_path / "run")))


WITH_FIXED_MKDTEMP = """
import sys, tempfile
folder = sys.argv.pop(1)
sys.path.insert(0, ".")
import master
tempfile.mkdtemp = lambda **_: folder
sys.exit(master.main())
"""


@pytest.mark.long
@pytest.mark.parametrize("prepare", [open_to_all, link_to, file])
def test_unsafe_run_directory_is_refused(prepare: Callable[[Path], Path], tmp_path: Path) -> None:
    """The result of mkdtemp is verified, not trusted."""
    folder = prepare(tmp_path / "run")
    done = subprocess.run(
        [sys.executable, "-c", WITH_FIXED_MKDTEMP, str(folder)],
        input=b"joinServer 0\n",
        capture_output=True,
        cwd=ROOT,
        check=False,
    )
    assert (done.stdout, done.returncode) == (b"", 2)
    assert done.stderr == f"error: {folder}: not a private folder of this user\n".encode()
    assert sorted(path.name for path in tmp_path.rglob("*")) in (["run"], ["run", "target"])


@pytest.mark.long
@pytest.mark.parametrize("where", ["a link", "missing", "a file", "full of odd names"])
def test_unusual_tmpdir(where: str, tmp_path: Path) -> None:
    folder = tmp_path / "ö\n\udcff x"
    if where == "a link":
        private(tmp_path / "target")
        folder.symlink_to("target")
    elif where == "a file":
        folder.touch()
    elif where == "full of odd names":
        private(folder)
    result = run(SCRIPT, "--gossip-interval", "0", environment={"TMPDIR": os.fsdecode(bytes(folder))})
    assert result == Result(b"k:v\n", "", 0)
    assert list(tmp_path.rglob("daadkvs*")) == []


NOBODY, THIRD = 65534, 65533
needs_other_user = pytest.mark.skipif(os.geteuid() != 0, reason="only root can make a file another user's")


@pytest.fixture
def data(tmp_path: Path) -> Path:
    """Create a data directory that belongs to another user, as a shared one may."""
    folder = private(tmp_path / "data")
    if os.geteuid() == 0:
        os.chown(folder, NOBODY, NOBODY)
    return folder


@pytest.mark.long
@needs_other_user
@tiers.parametrize(
    ("name", "text"),
    ci=[("lock", "precious\n"), ("clock", "12\n")],
    search=product(["lock", "clock"], ["", "12\n", "precious\n"]),
    ids=repr,
)
def test_foreign_link_in_data_directory(data: Path, name: str, text: str) -> None:
    target = data.with_name("target")
    target.write_text(text)
    (data / name).symlink_to(target)
    os.lchown(data / name, NOBODY, NOBODY)
    result = run(SCRIPT, "--data-dir", str(data))
    assert result == Result(b"", f"error: {data / name}: a symbolic link owned by another user\n", 2)
    assert target.read_text() == text


@pytest.mark.long
@needs_other_user
@pytest.mark.parametrize("name", ["lock", "log.0", "snapshot.0"])
def test_foreign_link_in_server_folder(data: Path, name: str) -> None:
    folder, target = private(data / "server-0"), data.with_name("target")
    target.write_text("precious\n")
    (folder / name).symlink_to(target)
    (data / "clock").write_text("1\n")
    for path in (folder, folder / name):
        os.lchown(path, NOBODY, NOBODY)
    result = run("joinServer 0\njoinServer 1\n", "--data-dir", str(data))
    reported = f"server 0 could not be started: {folder / name}: a symbolic link owned by another user"
    assert result == Result(b"", f"error: line 1: joinServer: {reported}\n", 1)
    assert target.read_text() == "precious\n"


@pytest.mark.long
@needs_other_user
@pytest.mark.parametrize("what", ["a symbolic link", "a folder"])
def test_foreign_server_folder(data: Path, what: str) -> None:
    folder, target = data / "server-0", private(data.with_name("target"))
    if what == "a symbolic link":
        folder.symlink_to(target)
    else:
        private(folder).chmod(0o777)
    os.lchown(folder, THIRD, THIRD)
    result = run(SCRIPT, "--data-dir", str(data))
    reported = f"server 0 could not be started: {folder}: {what} owned by another user"
    assert result.stderr.startswith(f"error: line 1: joinServer: {reported}\n")
    assert (list(folder.iterdir()), list(target.iterdir()), result.status) == ([], [], 1)


def test_own_links_are_followed(tmp_path: Path) -> None:
    """A user may link each server's folder to a separate disk."""
    (tmp_path / "data").symlink_to(private(tmp_path / "elsewhere"))
    (tmp_path / "elsewhere" / "server-0").symlink_to("../disk")
    private(tmp_path / "disk")
    assert run(SCRIPT, "--data-dir", str(tmp_path / "data")) == Result(b"k:v\n", "", 0)
    assert (tmp_path / "disk" / "log.0").exists()


@pytest.mark.long
@pytest.mark.parametrize("name", ["lock", "clock"])
def test_fifo_in_data_directory(tmp_path: Path, name: str) -> None:
    os.mkfifo(tmp_path / name)
    result = run(SCRIPT, "--data-dir", str(tmp_path))
    assert result == Result(b"", f"error: {tmp_path / name}: a pipe, not a file\n", 2)
