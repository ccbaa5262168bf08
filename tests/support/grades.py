"""Runs scripts/grade.py and scripts/autograder.py on small tests and submissions."""

import io
import json
import os
import shutil
import socket
import subprocess
import sys
import tarfile
import zipfile
from collections.abc import Mapping, Sequence
from contextlib import chdir
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from scripts.dev.driver import LIMIT_SECONDS, ROOT
from support import forking
from tools.grading.intake.accounts import PlatformOption, find_sources
from tools.grading.intake.submissions import Submission
from tools.grading.record.latest import named
from tools.grading.record.recorded_submission import RecordedSubmission

SCRIPT = "joinServer 0\njoinClient 5 0\nput 5 a b\nget 5 a\n"
CORRECT = 'print("a:b")\n'
"""A Python program that passes SCRIPT."""
SHELL = "#!/bin/sh\necho a:b\n"
"""A shell script that passes SCRIPT."""

Files = Mapping[str, str | bytes]

UNSHARE = ("unshare", "--map-root-user", "--mount", "--uts", "--net")


def grade(
    tests: Path, *options: str | Path, script: str = "grade.py", wrapper: Sequence[str] = (), **variables: str
) -> subprocess.CompletedProcess[str]:
    """Run the script under the command *wrapper*, with its temporary files beside the folder of tests."""
    if script == "grade.py" and sys.platform != "linux":
        pytest.skip("grading requires Linux")
    if script == "grade.py" and "--submissions" in options and not _has_namespaces():
        options = (*options, "--no-namespaces")
    return forking.run(
        [*wrapper, sys.executable, str(ROOT / "scripts" / script), str(tests), *map(str, options)],
        capture_output=True,
        text=True,
        timeout=LIMIT_SECONDS,
        check=False,
        env={**os.environ, "TMPDIR": str(tests.parent), **variables},
    )


def marks(tests: Path, *options: str | Path, **keywords: Any) -> dict[str, Any]:
    """Grade, and return the JSON of each submission by name."""
    done = grade(tests, *options, "--json", "-", **keywords)
    assert done.stdout, done.stderr
    return {submission["name"]: submission for submission in json.loads(done.stdout)["submissions"]}


def scores(tests: Path, *options: str | Path, **keywords: Any) -> dict[str, float]:
    """Grade, and return the score of each submission by name."""
    return {name: submission["score"] for name, submission in marks(tests, *options, **keywords).items()}


def hand_in(folder: Path, files: Files, executable: bool = True) -> Path:
    """Write files into a folder, and return the folder."""
    folder.mkdir(parents=True, exist_ok=True)
    for name, content in files.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(os.fsencode(content))
        path.chmod(0o755 if executable else 0o644)
    return folder


def find_submissions(paths: Sequence[Path], scratch: Path, platform: PlatformOption = None) -> list[Submission]:
    """Find the submissions at these paths, with the names that a first run gives them."""
    return named([RecordedSubmission(source) for source, _ in find_sources(paths, scratch, platform=platform).found])


def special_files(folder: Path) -> list[Path]:
    """Create a FIFO and a socket in a folder. Return them, a device, a missing file and a link to itself."""
    folder.mkdir(parents=True, exist_ok=True)
    os.mkfifo(folder / "fifo")
    with chdir(folder), socket.socket(socket.AF_UNIX) as listener:  # Its full path may be too long to bind.
        listener.bind("socket")
    (folder / "loop").symlink_to("loop")
    return [folder / "fifo", folder / "socket", Path("/dev/zero"), folder / "missing", folder / "loop"]


def link_to(targets: Sequence[Path], folder: Path) -> Path:
    """Give a folder a symbolic link NAME.py to each target, and return the folder."""
    for target in targets:
        (folder / f"{target.name}.py").symlink_to(target)
    return folder


USES_LINKS = "#!/bin/sh\nrm fifo.py socket.py zero.py missing.py loop.py && echo a:b\n"
"""Passes SCRIPT if it has a link to each of the `special_files`, and makes the next run need new ones."""


def zipped(files: Files, links: Mapping[str, str] = {}) -> bytes:
    """Return a zip archive of symbolic links, followed by files."""
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w") as archive:
        for name, target in links.items():
            link = zipfile.ZipInfo(name)
            link.external_attr = 0o120777 << 16
            archive.writestr(link, target)
        for name, content in files.items():
            archive.writestr(name, content)
    return data.getvalue()


def tarred(files: Files, links: Mapping[str, str] = {}, compression: str = "gz") -> bytes:
    """Return a tar archive of symbolic links, followed by files."""
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode=f"w:{compression}") as archive:
        for name, target in links.items():
            link = tarfile.TarInfo(name)
            link.type, link.linkname = tarfile.SYMTYPE, target
            archive.addfile(link)
        for name, content in files.items():
            info = tarfile.TarInfo(name)
            info.size = len(os.fsencode(content))
            archive.addfile(info, io.BytesIO(os.fsencode(content)))
    return data.getvalue()


def require_namespaces() -> None:
    """Skip the test unless the kernel allows namespaces. The check doesn't depend on the grader's own."""
    if not _has_namespaces():
        pytest.skip("the kernel forbids namespaces" if sys.platform == "linux" else "namespaces need Linux")


@cache
def _has_namespaces() -> bool:
    command = [*UNSHARE, "--pid", "--fork", "--mount-proc", "true"]
    has_unshare = sys.platform == "linux" and bool(shutil.which("unshare"))
    return has_unshare and subprocess.run(command, capture_output=True).returncode == 0


DOCKER_CAPABILITIES = (
    "-all,+audit_write,+chown,+dac_override,+fowner,+fsetid,+kill,+mknod,+net_bind_service,+net_raw,+setfcap,+setgid,"
    "+setpcap,+setuid,+sys_chroot"
)


def like_docker(folder: Path) -> list[str]:
    """Return a wrapper that runs a command as Docker does by default, on a machine with a user `student`.

    The command is root with few capabilities, has its own network, and can't create namespaces, because the kernel
    refuses them in a chroot. The wrapper keeps a file in *folder*.
    """
    require_namespaces()
    if os.geteuid() != 0 or not shutil.which("ip"):
        pytest.skip("needs root and iproute2")
    hand_in(folder, {"passwd": "root:x:0:0::/root:/bin/sh\nstudent:x:54321:54321::/nonexistent:/bin/sh\n"})
    setup = 'ip link set lo up; mount --bind "$0" /etc/passwd; mount --rbind / /mnt; exec "$@"'
    confine = [shutil.which("chroot") or "chroot", "/mnt", "setpriv", "--bounding-set", DOCKER_CAPABILITIES]
    return ["unshare", "--mount", "--net", "sh", "-ec", setup, str(folder / "passwd"), *confine, "--inh-caps", "-all"]


def own_network(setup: str = "") -> list[str]:
    """Return a wrapper that runs a command in a new network, where no other test can take a fixed port."""
    require_namespaces()
    if not shutil.which("ip"):
        pytest.skip("needs iproute2")
    return [*UNSHARE, "sh", "-ec", f'ip link set lo up\n{setup}\nexec "$@"', "sh"]
