"""Signals that arrive, or are ignored, while the master starts."""

import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
from support import tiers
from support.checkouts import SCRIPT, make, needs_venv
from support.terminal import Terminal

from scripts.dev.driver import LIMIT_SECONDS, ROOT, run

pytestmark = pytest.mark.long

BUSYBOX = shutil.which("busybox")

BOMBARDED = """
import os, shutil, signal, sys
sys.path.insert(0, sys.argv[1])
from control.hosts import load_roles
from base.processes import spawner

os.setpgid(0, 0)
signal.signal(signal.SIGINT, lambda *_: None)
ready, told = os.pipe()
bomber = os.fork()
if not bomber:
    os.setpgid(0, 0)
    os.write(told, b"!")
    while os.getppid() != 1:
        os.killpg(os.getppid(), signal.SIGINT)
os.read(ready, 1)
try:
    for number in range(5):
        folder = f"{sys.argv[2]}/{number}"
        os.mkdir(folder)
        started = spawner.ForkServer(load_roles, folder, lambda folder=folder: shutil.rmtree(folder), 10.0)
        assert started.start("client", 5, "client-5")
        started.end(10.0)
finally:
    os.kill(bomber, signal.SIGKILL)
    os.waitpid(bomber, 0)
print("well")
"""


def test_fork_server_survives_ctrl_c(tmp_path: Path) -> None:
    """The process group gets SIGINT continuously while the fork server starts."""
    argv = [sys.executable, "-c", BOMBARDED, str(ROOT), str(tmp_path)]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False)
    assert (done.stdout, done.stderr) == ("well\n", "")


@needs_venv
@tiers.parametrize("program", ci=["master"], search=["daadkvs"])
def test_early_ctrl_c_is_silent(program: str, checkout: Path) -> None:
    assert make(checkout).returncode == 0
    for delay_ms in range(0, 120, 3):
        with subprocess.Popen(
            [checkout / program],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            start_new_session=True,
        ) as process:
            time.sleep(delay_ms / 1000)
            os.killpg(process.pid, signal.SIGINT)
            assert process.stdout and process.stderr  # its input stays open: nothing else ends it
            message = process.stdout.read(), process.stderr.read(), process.wait(LIMIT_SECONDS)
        assert message in ((b"", b"", -signal.SIGINT), (b"", b"", 128 + signal.SIGINT)), (
            f"after {delay_ms} ms: {message}"
        )


@needs_venv
@pytest.mark.skipif(not BUSYBOX, reason="needs BusyBox")
def test_ctrl_c_works_without_gnu_env(checkout: Path, tmp_path: Path) -> None:
    path = tmp_path / "bin"
    path.mkdir()
    (path / "env").symlink_to(str(BUSYBOX))
    environment = {**os.environ, "PATH": f"{path}:{os.environ['PATH']}"}
    assert make(checkout, PATH=environment["PATH"]).returncode == 0
    with subprocess.Popen(
        [checkout / "master"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment
    ) as process:
        assert process.stdin and process.stdout
        process.stdin.write(SCRIPT)
        process.stdin.flush()
        assert process.stdout.readline() == b"k:v\n"
        process.send_signal(signal.SIGINT)
        assert process.wait(LIMIT_SECONDS) == 128 + signal.SIGINT


@pytest.mark.search
@needs_venv
def test_early_ctrl_c_at_prompt(checkout: Path, tmp_path: Path) -> None:
    assert make(checkout).returncode == 0
    for delay_ms in range(0, 480, 40):
        with Terminal(tmp_path, program=[str(checkout / "master")]) as terminal:
            time.sleep(delay_ms / 1000)
            terminal.type("\x03")

            def prompt(terminal: Terminal = terminal) -> bool:
                return any("daadkvs>" in line for line in terminal.lines)  # after the echoed ^C

            while not prompt() and terminal.read(LIMIT_SECONDS):
                pass
            if prompt():
                terminal.type("joinServer 0\rjoinClient 5 0\rput 5 k v\rget 5 k\r")
                terminal.until_shown("k:v")
                assert terminal.end("exit\r") == 0
            else:
                assert terminal.process.wait(LIMIT_SECONDS) in (-signal.SIGINT, 128 + signal.SIGINT)


IGNORE_SIGCHLD = (
    "import os, signal, sys; signal.signal(signal.SIGCHLD, signal.SIG_IGN); os.execvp(sys.argv[1], sys.argv[1:])"
)


@pytest.mark.parametrize(
    ("script", "printed"), [("", b""), ("joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n", b"k:v\n")]
)
def test_ignored_sigchld(script: str, printed: bytes) -> None:
    assert run(script, prefix=(sys.executable, "-c", IGNORE_SIGCHLD)) == (printed, "", 0)
