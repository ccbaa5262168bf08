"""ssh must not give up on a host before the master does."""

import os
import shutil

import pytest

from control.hosts import EngineError
from control.remote.backend import HostInfo
from control.remote.ssh_hosts import SshHosts

SSH = shutil.which("ssh")


@pytest.mark.skipif(not SSH, reason="needs ssh")
@pytest.mark.parametrize(("host_timeout", "interval"), [(3.0, 5), (59.2, 60)])
def test_interval_follows_host_timeout(tmp_path, monkeypatch, host_timeout, interval):
    """With -G, ssh prints its settings instead of connecting."""
    (tmp_path / "ssh").write_text(f'#!/bin/sh\n"{SSH}" -F /dev/null -G "$@" | grep serveraliveinterval >&2\n')
    (tmp_path / "ssh").chmod(0o700)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    with pytest.raises(EngineError, match=f"^serveraliveinterval {interval}$"):
        SshHosts(["alpha"], host_timeout, None).start_agent(HostInfo("alpha"), b"")
