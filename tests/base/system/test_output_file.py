"""Writing an output file never destroys the earlier one, nor changes who may read it."""

import os
import signal
import socket
import stat
import struct
import subprocess
import sys
from pathlib import Path

import pytest
from support.grades import require_namespaces
from support.privileges import IS_ROOT, WITHOUT_PRIVILEGES

from base.system.output_file import write_file
from scripts.dev.driver import LIMIT_SECONDS, ROOT

WRITER = """
import resource, sys
from base.system.output_file import write_file
path, size, *limit = sys.argv[1:]
if limit:
    resource.setrlimit(resource.RLIMIT_FSIZE, (int(limit[0]),) * 2)  # fails like a full disk
write_file(path, b"x" * int(size))
"""
EARLIER = b"the earlier content"


def writer(path: Path | str, size: int, *limit: int) -> list[str]:
    return [sys.executable, "-B", "-c", WRITER, *map(str, (path, size, *limit))]


def follower(path: Path, like: Path) -> list[str | Path]:
    """Return a command that writes a file with another's permissions, and without privileges."""
    program = "import sys, pathlib; from base.system.output_file import write_file as write; "
    program += "write(sys.argv[1], b'new', like=pathlib.Path(sys.argv[2]))"
    return [*WITHOUT_PRIVILEGES, sys.executable, "-B", "-c", program, path, like]


def errors_of(command: list) -> str:
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=LIMIT_SECONDS).stderr


@pytest.fixture
def file(tmp_path: Path) -> Path:
    (tmp_path / "file").write_bytes(EARLIER)
    return tmp_path / "file"


@pytest.mark.parametrize("name", ["file", "new"])
def test_failed_write_changes_nothing(file: Path, name: str) -> None:
    assert errors_of(writer(file.with_name(name), 100, 50)).endswith(f"too large: '{file.with_name(name)}'\n")
    assert (os.listdir(file.parent), file.read_bytes()) == (["file"], EARLIER)


def test_link_mode_and_group_are_kept(file: Path) -> None:
    (link := file.with_name("link")).symlink_to(file)
    os.chown(file, *((4321, 4321) if os.geteuid() == 0 else (-1, max([os.getegid(), *os.getgroups()]))))
    os.utime(file, (0, 0))
    file.chmod(0o660)
    before = file.stat()
    write_file(link, b"new")
    after = file.stat()
    assert (link.is_symlink(), file.read_bytes(), stat.S_IMODE(after.st_mode)) == (True, b"new", 0o660)
    assert (after.st_uid, after.st_gid) == (before.st_uid, before.st_gid) and after.st_mtime > 0
    assert signal.SIGTERM not in signal.pthread_sigmask(signal.SIG_BLOCK, ())


def test_file_is_replaced_and_a_new_one_has_the_usual_mode(file: Path) -> None:
    with file.open("rb") as reader:
        write_file(file, b"new")
        assert reader.read() == EARLIER
    write_file(file.with_name("new"), b"new")
    assert file.with_name("new").stat().st_mode == file.stat().st_mode


@pytest.mark.skipif(sys.platform != "linux", reason="not applicable: setpriv is for Linux")
def test_write_protection_holds_unless_another_file_decides(file: Path) -> None:
    file.chmod(0o400)
    assert "Permission denied" in errors_of([*WITHOUT_PRIVILEGES, *writer(file, 3)])
    (other := file.with_name("other")).touch(0o400)
    assert not errors_of(follower(file, other)) and file.read_bytes() == b"new"


def test_hard_link_is_kept(file: Path) -> None:
    (other := file.with_name("other")).hardlink_to(file)
    assert errors_of(writer(file, 100, 50)) and other.read_bytes() == EARLIER
    write_file(file, b"new")
    assert other.read_bytes() == b"new" and other.samefile(file)


def acl(reader: int) -> bytes:
    """Encode the list that lets one more user read, as Linux stores it."""
    entries = [(1, 6, -1), (2, 4, reader), (4, 4, -1), (16, 4, -1), (32, 0, -1)]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


@pytest.mark.parametrize("has_own", [False, True])
def test_access_control_list_is_kept(file: Path, has_own: bool) -> None:
    try:
        os.setxattr(file.parent, "system.posix_acl_default", acl(4321))
        if has_own:
            os.setxattr(file, "system.posix_acl_access", acl(1234))
    except AttributeError, OSError:
        pytest.skip("not applicable: this file system has no access control lists of Linux")
    before = {name: os.getxattr(file, name) for name in os.listxattr(file)}
    write_file(file, b"new")
    assert {name: os.getxattr(file, name) for name in os.listxattr(file)} == before and file.read_bytes() == b"new"


def permissions(path: Path) -> tuple[int, int, dict[str, bytes]]:
    names = os.listxattr(path) if sys.platform == "linux" else []
    return path.stat().st_mode, path.stat().st_gid, {name: os.getxattr(path, name) for name in names}


def share(path: Path, reader: int = 1234) -> None:
    try:
        os.setxattr(path, "system.posix_acl_access", acl(reader))
    except AttributeError, OSError:
        pytest.skip("not applicable: this file system has no access control lists of Linux")


@pytest.mark.parametrize("kind", ["new", "file", "hard link"])
def test_file_follows_the_permissions_of_another(file: Path, kind: str) -> None:
    copy = file.with_name("copy")
    if kind != "new":
        copy.write_bytes(EARLIER)
    if kind == "hard link":
        file.with_name("link").hardlink_to(copy)
    for change in (
        lambda: file.chmod(0o440),
        lambda: file.chmod(0o664),
        lambda: share(file),
        lambda: os.removexattr(file, "system.posix_acl_access"),
    )[kind == "hard link" :]:
        change()
        write_file(copy, b"new", like=file)
        assert (permissions(copy), copy.read_bytes()) == (permissions(file), b"new")


@pytest.mark.skipif(not IS_ROOT, reason="not applicable: only root can give files to others")
@pytest.mark.parametrize(
    ("source", "before", "after"),
    [
        ((0, 4321, 0o664), None, (0, 0, 0o600)),
        ((0, 4321, 0o664), (0, 0, 0o644), (0, 0, 0o600)),
        ((4321, 0, 0o660), (0, 0, 0o666), (0, 0, 0o660)),
        ((4321, 0, 0o660), (4321, 0, 0o660), (4321, 0, 0o660)),
        ((4321, 0, 0o660), (4321, 0, 0o666), None),
    ],
    ids=["new, other group", "other group", "other owner", "both another's", "another's and wider"],
)
def test_permissions_are_never_widened(file: Path, source: tuple, before: tuple | None, after: tuple | None) -> None:
    copy = file.with_name("copy")
    for path, (owner, group, mode) in [(file, source), *[(copy, before)] * bool(before)]:
        path.write_bytes(EARLIER)
        os.chown(path, owner, group)
        path.chmod(mode)
    errors = errors_of(follower(copy, file))
    status = copy.stat()
    assert (status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode)) == (after or before)
    assert (copy.read_bytes(), "only its owner" in errors) == ((b"new", False) if after else (EARLIER, True))


@pytest.mark.long
def test_list_that_cannot_be_copied_is_kept(file: Path) -> None:
    """The user in the list has no id in the namespace."""
    require_namespaces()
    share(file)
    before = permissions(file)
    assert not errors_of(["unshare", "-Ur", *writer(file, 3)])
    assert (permissions(file), file.read_bytes()) == (before, b"xxx")


@pytest.mark.skipif(os.geteuid() == 0, reason="not applicable: root may write everywhere")
def test_permissions_of_file_and_folder(file: Path) -> None:
    file.parent.chmod(0o500)
    write_file(file, b"new")
    file.parent.chmod(0o700)
    file.chmod(0o400)
    with pytest.raises(PermissionError):
        write_file(file, b"newer")
    assert file.read_bytes() == b"new"


@pytest.mark.long
@pytest.mark.parametrize(
    ("size", "limit", "expected"), [(3, 50, b"xxx"), (40, 50, b"x" * 40), (99, 50, EARLIER), (9, 5, EARLIER)]
)
@pytest.mark.parametrize("folder_mode", ["rw", "ro"])
def test_mount_point_is_written_in_place(file: Path, folder_mode: str, size: int, limit: int, expected: bytes) -> None:
    (folder := file.with_name("folder")).mkdir()
    (point := folder / "point").touch()
    mounts = f'mount --bind -o {folder_mode} "$1" "$1" && mount --bind "$0" "$1/point" && shift && exec "$@"'
    mounted = ["env", "unshare", "-Urm", "sh", "-c", mounts, file, folder]
    if errors_of([*mounted, "true"]):
        pytest.skip("needs user namespaces")
    assert bool(errors_of([*mounted, *writer(point, size, limit)])) == (expected == EARLIER)
    assert (file.read_bytes(), os.listdir(folder)) == (expected, ["point"])


@pytest.mark.parametrize("is_blocking", [True, False])
def test_stdout_may_be_a_socket(is_blocking: bool) -> None:
    ours, theirs = socket.socketpair()
    theirs.setblocking(is_blocking)
    with ours, theirs, subprocess.Popen(writer("/dev/stdout", 3_000_000), cwd=ROOT, stdout=theirs.fileno()) as process:
        theirs.close()
        with ours.makefile("rb") as received:
            assert len(received.read()) == 3_000_000
    assert process.returncode == 0
