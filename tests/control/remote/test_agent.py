"""Tests that an agent to which no master connects exits and removes its files."""

import json
import os
import pickle
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from base.processes.run_directory import checkout_hash
from base.rpc import tls
from base.system import process_table
from base.system.files import Lock
from control.remote import bootstrap
from control.remote.agent import MASTER_SECONDS, AgentConfig
from control.remote.bundle import build_bundle
from control.remote.ssh_hosts import PROGRAM
from scripts.dev.driver import LIMIT_SECONDS, send_signal, state, wait_until
from scripts.dev.lab import only_child

pytestmark = pytest.mark.long


@contextmanager
def doomed_agent(temporary: Path, data_directory: str = "") -> Iterator[subprocess.Popen[bytes]]:
    """Start an agent and yield its parent. Afterwards, check that the agent exits and leaves no folder."""
    pytest.importorskip("cryptography", reason="needs scripts/requirements-cluster.txt")
    from control.remote.certificates import CertificateAuthority

    credentials = CertificateAuthority().issue("alpha")
    config = AgentConfig("alpha", "127.0.0.1", credentials, data_directory, LIMIT_SECONDS, False, 5.0)
    payload = pickle.dumps((*build_bundle(), config.to_bytes(), checkout_hash()))
    pipe, environment = subprocess.PIPE, {**os.environ, "TMPDIR": "."}
    command = [sys.executable, "-I", "-c", PROGRAM]
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, cwd=temporary, env=environment) as parent:
        assert parent.stdin is not None
        parent.stdin.write(b"%d\n" % len(payload) + payload)
        parent.stdin.flush()
        wait_until(lambda: process_table.children(parent.pid), "the agent")
        agent = only_child(parent.pid)
        wait_until(lambda: "spawner" in read_owner(agent), "the agent's run directory")
        folder = Path(f"/proc/{agent}/cwd").resolve()
        try:
            yield parent
            wait_until(lambda: state(agent) in "ZXx", "the agent's exit", MASTER_SECONDS - 5)  # not by its timeout
            assert not folder.exists()
            assert not [*temporary.glob("daadkvs-*")]
        finally:
            parent.kill()
            if state(agent) not in "ZXx":
                os.kill(agent, signal.SIGKILL)
            shutil.rmtree(folder, ignore_errors=True)


def read_owner(agent: int) -> str:
    path = Path(f"/proc/{agent}/cwd/owner")
    return path.read_text() if path.exists() else ""


def await_greeting(parent: subprocess.Popen[bytes]) -> tls.Endpoint:
    assert parent.stdout is not None
    return tls.endpoint_of(json.loads(parent.stdout.readline().decode().removeprefix(bootstrap.MARKER))["address"])


@pytest.mark.parametrize("was_probed", [False, True])
def test_parent_dies(was_probed: bool, tmp_path: Path) -> None:
    with doomed_agent(tmp_path) as parent:
        endpoint = await_greeting(parent)
        if was_probed:
            with socket.create_connection(endpoint, LIMIT_SECONDS) as sock:
                sock.shutdown(socket.SHUT_WR)
                sock.recv(1)  # until the agent has rejected it
        parent.kill()


def test_parent_dies_during_start(tmp_path: Path) -> None:
    lock = Lock(tmp_path / "lock-alpha")
    assert lock.acquire(0)
    with doomed_agent(tmp_path, str(tmp_path)) as parent:
        send_signal(parent.pid, signal.SIGKILL, "the parent")
        lock.release()


def test_sigterm(tmp_path: Path) -> None:
    with doomed_agent(tmp_path) as parent:
        await_greeting(parent)
        assert len([*tmp_path.glob("*-stores-*")]) == 1
        send_signal(parent.pid, signal.SIGSTOP, "the parent")  # or it would clean up
        os.kill(only_child(parent.pid), signal.SIGTERM)
