"""The process table, through both /proc and `ps`."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.background import running
from support.grades import UNSHARE, require_namespaces

from base.system import process_table
from scripts.dev.driver import LIMIT_SECONDS, ROOT, wait_until

pytestmark = pytest.mark.long


@pytest.fixture(params=["by /proc", "by scanning /proc", "by ps"], autouse=True)
def backend(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param == "by scanning /proc":
        monkeypatch.setattr(process_table, "LISTS_CHILDREN", False)
    if request.param == "by ps":
        monkeypatch.setattr(process_table, "HAS_PROC", False)


@pytest.fixture
def parent() -> Iterator[subprocess.Popen[str]]:
    """Start a process that prints its child's id and waits for it."""
    command = ["sh", "-c", "sleep 1000 & echo $!; wait; echo waited"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, process_group=0) as process:
        yield process
        os.killpg(process.pid, signal.SIGKILL)


def test_descendants_of_a_tree() -> None:
    script = "import os\nfor _ in range(3): os.fork()\nos.write(1, b'%d\\n' % os.getpid())\nos.read(0, 1)"
    with subprocess.Popen([sys.executable, "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        pids = {int(process.stdout.readline()) for _ in range(8)}
        assert sorted(process_table.descendants(process.pid)) == sorted(pids - {process.pid})


LISTS_THREADS = """\
import os, subprocess, sys
from base.system.process_table import children

code = "import threading; threading.Thread(target=input).start(); print(flush=True)"
with subprocess.Popen([sys.executable, "-c", code], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
    child.stdout.readline()
    with open(sys.argv[1], "w") as file:
        print(*os.listdir(f"/proc/{child.pid}/task"), file=file)
    subprocess.run(["mount", "--bind", file.name, f"/proc/{os.getpid()}/task/{os.getpid()}/children"], check=True)
    found = children(os.getpid())
    child.kill()
assert found == [child.pid], found
"""


@pytest.mark.parametrize("backend", ["by /proc"], indirect=True)
def test_threads_are_not_children(tmp_path: Path) -> None:
    """A mount makes the kernel's list look like gVisor's, which includes the threads of each child."""
    require_namespaces()
    subprocess.run([*UNSHARE, sys.executable, "-c", LISTS_THREADS, tmp_path / "children"], cwd=ROOT, check=True)


def test_start_time() -> None:
    with running(["sleep", "1000"]) as process:
        start_time = process_table.started(process.pid)
        assert start_time and start_time.split() == [start_time]
        assert process_table.started(process.pid) == start_time != process_table.started(1)
    assert process_table.started(process.pid) is None


def test_kill_grandchild(parent: subprocess.Popen[str]) -> None:
    assert parent.stdout is not None
    child = int(parent.stdout.readline())
    assert process_table.kill(child, LIMIT_SECONDS, lambda pid: os.getsid(pid) == os.getsid(0))
    assert parent.stdout.readline() == "waited\n"
    assert process_table.kill(child, 0, lambda pid: True)


def test_kill_checks_identity(parent: subprocess.Popen[str]) -> None:
    assert process_table.kill(parent.pid, LIMIT_SECONDS, lambda pid: os.getsid(pid) == pid)
    assert parent.poll() is None


def test_zombie_counts_as_gone() -> None:
    with running(["sleep", "1000"]) as process:
        for _ in range(2):
            assert process_table.kill(process.pid, LIMIT_SECONDS, lambda pid: True)
        assert process.poll() == -signal.SIGKILL


MAIN_THREAD_EXITS = """\
import ctypes, os, threading
threading.Thread(target=os.read, args=(0, 1)).start()
ctypes.CDLL(None).pthread_exit(None)
"""


def test_process_lives_as_long_as_any_thread() -> None:
    """A killed process passes through this state too, and its sockets stay open until it is over."""
    with subprocess.Popen([sys.executable, "-c", MAIN_THREAD_EXITS], stdin=subprocess.PIPE) as process:
        wait_until(lambda: process_table.stat(process.pid).state == "Z", "the main thread's exit")
        assert set(process_table.states(process.pid)) - set("ZX")
        process.kill()
        wait_until(lambda: process_table.states(process.pid) == "Z", "the other thread's exit")


SKIPS_A_THREAD = """\
import subprocess, sys
from pathlib import Path
from base.system.process_table import read, states
from scripts.dev.driver import wait_until

with subprocess.Popen([sys.executable, "-c", sys.argv[2]], stdin=subprocess.PIPE) as child:
    wait_until(lambda: states(child.pid) == "ZS", "the main thread's exit")
    (main := Path(sys.argv[1], str(child.pid))).mkdir()
    (main / "stat").write_text(read(f"{child.pid}/task/{child.pid}/stat"))
    subprocess.run(["mount", "--bind", main.parent, f"/proc/{child.pid}/task"], check=True)
    assert states(child.pid) == "ZR"
"""


@pytest.mark.parametrize("backend", ["by /proc"], indirect=True)
def test_unlisted_thread_counts_as_running(tmp_path: Path) -> None:
    """A mount hides a thread, as the kernel's list does if another thread exits while it is being read."""
    require_namespaces()
    subprocess.run([*UNSHARE, sys.executable, "-c", SKIPS_A_THREAD, tmp_path, MAIN_THREAD_EXITS], cwd=ROOT, check=True)


def test_activity() -> None:
    with (
        running([sys.executable, "-c", "while True: pass"]) as busy,
        running(["sleep", "1000"]) as waiting,
    ):
        wait_until(lambda: process_table.activity(busy.pid)[0] >= 1, "a second of processor time")
        assert process_table.activity(busy.pid)[1]
        used, is_runnable = process_table.activity(waiting.pid)
        assert used < 1 and not is_runnable
    assert process_table.activity(busy.pid) == (0, False)


@pytest.mark.parametrize(
    ("written", "seconds"),
    [("0:00.53", 0.53), ("12:01.00", 721), ("00:00:02", 2), ("1-02:03:04", 93784), ("", 0)],
)
def test_ps_time_formats(written: str, seconds: float) -> None:
    assert process_table._seconds(written) == pytest.approx(seconds)


def test_descendants(parent: subprocess.Popen[str]) -> None:
    assert parent.stdout is not None
    child = int(parent.stdout.readline())
    assert process_table.children(parent.pid) == [child]
    assert child not in process_table.children(os.getpid())
    assert {parent.pid, child} <= set(process_table.descendants(os.getpid()))


def test_resource_usage() -> None:
    pid = os.getpid()
    before = process_table.private_memory(pid)
    ballast = b"x" * (64 << 20)
    assert process_table.private_memory(pid) - before == pytest.approx(len(ballast), rel=0.2)
    assert process_table.memory(pid) > len(ballast)
    with open(os.devnull) as file:
        assert file.fileno() in process_table.descriptors(pid)
