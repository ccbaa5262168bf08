"""The run directory when /tmp is full or is cleaned during a run, or TMPDIR is relative."""

import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from support.errors import not_running

from scripts.dev.driver import ROOT, MasterProcess, run


@pytest.mark.long
@pytest.mark.parametrize("limit", ["size=4k", "nr_inodes=2"])
def test_full_tmp_is_replaced_by_tmpdir(limit: str) -> None:
    fill = f'mount -t tmpfs -o {limit} none /tmp && echo > /tmp/filler && "$@" && test "$(ls /tmp)" = filler'
    prefix = ("unshare", "-m" if os.geteuid() == 0 else "-Urm", "sh", "-c", fill, "sh")
    if ROOT.is_relative_to("/tmp"):
        pytest.skip("not applicable: this checkout is in /tmp")
    if not shutil.which("unshare") or subprocess.run([*prefix, "true"], capture_output=True, check=False).returncode:
        pytest.skip("nothing can be mounted here")
    with tempfile.TemporaryDirectory(prefix="daadkvs-test-", dir="/var/tmp") as folder:
        script = "joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n"
        assert run(script, prefix=prefix, environment={"TMPDIR": folder}) == (b"k:v\n", "", 0)
        assert os.listdir(folder) == []


def test_errors_name_a_deleted_run_directory(tmp_path: Path) -> None:
    with MasterProcess("--gossip-interval=0", f"--data-dir={tmp_path}") as master:
        master.do("joinServer 0\njoinServer 1\njoinClient 5 1\nput 5 k v")
        master.pids()
        assert master.run_directory is not None
        shutil.rmtree(master.run_directory)
        for line in ("stabilize", "joinServer 2", "joinClient 6 0"):
            errors = master.do(line).errors
            assert errors
            assert all(f"the run directory {master.run_directory}, which holds" in error for error in errors)
        assert master.do("killServer 7").errors == ["killServer: " + not_running("server 7")]


@pytest.mark.long
def test_stores_in_the_current_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """`tempfile` makes any TMPDIR absolute except ".". The servers and `cleanup` have other working directories."""
    monkeypatch.chdir(tmp_path)
    with MasterProcess(environment={"TMPDIR": "."}) as master:
        assert master.do("joinServer 0\njoinClient 5 0\nput 5 k v\nkillServer 0\njoinServer 0").errors == []
        master.pids()
        assert master.run_directory is not None
        assert f"stores-in {json.dumps(str(tmp_path))}" in Path(master.run_directory, "owner").read_text()
        assert len([*tmp_path.glob("*-stores-*/server-0")]) == 1
    assert os.listdir(tmp_path) == []
