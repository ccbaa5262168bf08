"""--hosts opens no dialog on a desktop, not even for a jump host, whose ssh doesn't get the option BatchMode."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest
from support.grades import hand_in, require_namespaces

from scripts.dev.driver import run

SSHD = shutil.which("sshd", path=f"{os.environ['PATH']}:/usr/sbin")

pytestmark = [pytest.mark.long, pytest.mark.skipif(not SSHD, reason="needs sshd")]

pytest.importorskip("cryptography", reason="needs scripts/requirements-cluster.txt")


@pytest.mark.parametrize("setting", [None, "prefer"])
def test_unknown_jump_host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, setting: str | None) -> None:
    """Its sshd runs as a proxy command, so nothing uses the network. The user's own setting wins."""
    require_namespaces()
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / "key"], check=True)
    sshd = f"unshare --map-user=65534 {SSHD} -i -f /dev/null -h {tmp_path}/key"  # root's would need /run/sshd
    files = {
        "config": f"UserKnownHostsFile /dev/null\nHost behind\nProxyJump jump\nHost jump\nProxyCommand {sshd}\n",
        "ssh": f'#!/bin/sh\nexec {shutil.which("ssh")} -F {tmp_path}/config "$@"\n',
        "askpass": f"#!/bin/sh\ntouch {tmp_path}/asked\necho no\n",
    }
    hand_in(tmp_path, files)
    monkeypatch.delenv("SSH_ASKPASS_REQUIRE", raising=False)
    desktop = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "DISPLAY": "none", "SSH_ASKPASS": f"{tmp_path}/askpass"}
    result = run("", "--hosts", "behind", environment=desktop | ({"SSH_ASKPASS_REQUIRE": setting} if setting else {}))
    assert result == (b"", "error: host behind: Host key verification failed.\n", 2)
    assert (tmp_path / "asked").exists() == bool(setting)
