"""Daadkvs runs where parts of the usual file system are missing."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from scripts.dev.driver import run


def test_without_dev_fd(tmp_path: Path) -> None:
    """As on AWS Lambda and in many chroots."""
    mounts = (
        'for name in null urandom; do touch "$0/$name" && mount --bind "/dev/$name" "$0/$name" || exit; done; '
        'mount --rbind "$0" /dev && exec "$@"'
    )
    prefix = ("unshare", "-m" if os.geteuid() == 0 else "-Urm", "sh", "-c", mounts, str(tmp_path))
    if not shutil.which("unshare") or subprocess.run([*prefix, "true"], capture_output=True, check=False).returncode:
        pytest.skip("mount namespaces are not available")
    assert run("joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n", prefix=prefix) == (b"k:v\n", "", 0)
    (history := tmp_path / "history").write_text("an earlier one\n")
    assert run("joinServer 0\n", f"--history={history}", prefix=prefix) == (b"", "", 0)
    assert history.read_text().startswith('{"history"')
