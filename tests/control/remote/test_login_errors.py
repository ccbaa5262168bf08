"""The cause of a failed login, with a stand-in that prints what OpenSSH 10 does."""

import os

import pytest

from control.hosts import EngineError
from control.remote.backend import HostInfo
from control.remote.ssh_hosts import SshHosts

WARNING = "** WARNING: connection is not using a post-quantum key exchange algorithm."
CLOSED = "^the connection was closed; `ssh -v alpha` shows more$"


@pytest.mark.parametrize(
    ("stderr", "status", "cause"),
    [
        pytest.param("", 255, CLOSED, id="dropped"),
        pytest.param(WARNING, 255, CLOSED, id="dropped behind a jump host"),
        pytest.param(f"{WARNING}\nHost key verification failed.", 255, "^Host key", id="another error"),
    ],
)
def test_cause(tmp_path, monkeypatch, stderr, status, cause):
    (tmp_path / "ssh").write_text(f"#!/bin/sh\necho '{stderr}' >&2\nexit {status}\n")
    (tmp_path / "ssh").chmod(0o700)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    with pytest.raises(EngineError, match=cause):
        SshHosts(["alpha"], 5.0, None).start_agent(HostInfo("alpha"), b"")
