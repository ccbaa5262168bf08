"""What the system says of processes (rpc/process_table.py): by /proc, and by `ps` where there is no /proc."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator

import pytest

from rpc import process_table
from tools.dev.driver import LIMIT_SECONDS, wait_until

pytestmark = pytest.mark.long


@pytest.fixture(params=["by /proc", "by ps"], autouse=True)
def way(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param == "by ps":
        monkeypatch.setattr(process_table, "HAS_PROC", False)


@pytest.fixture
def parent() -> Iterator[subprocess.Popen[str]]:
    """A process that writes the id of its child, and waits for it."""
    command = ["sh", "-c", "sleep 1000 & echo $!; wait; echo waited"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        yield process
        process.kill()


def test_a_process_is_told_from_a_later_one_with_its_id() -> None:
    with subprocess.Popen(["sleep", "1000"]) as process:
        began = process_table.started(process.pid)
        assert began and began.split() == [began]
        assert process_table.started(process.pid) == began != process_table.started(1)
        process.kill()
    assert process_table.started(process.pid) is None


def test_the_child_of_another_process_is_killed(parent: subprocess.Popen[str]) -> None:
    assert parent.stdout is not None
    child = int(parent.stdout.readline())
    assert process_table.kill(child, LIMIT_SECONDS, lambda pid: os.getsid(pid) == os.getsid(0))
    assert parent.stdout.readline() == "waited\n"
    assert process_table.kill(child, 0, lambda pid: True)


def test_only_the_process_that_is_meant_is_killed(parent: subprocess.Popen[str]) -> None:
    assert process_table.kill(parent.pid, LIMIT_SECONDS, lambda pid: os.getsid(pid) == pid)
    assert parent.poll() is None


def test_a_process_that_nobody_has_waited_for_is_gone() -> None:
    with subprocess.Popen(["sleep", "1000"]) as process:
        for _ in range(2):
            assert process_table.kill(process.pid, LIMIT_SECONDS, lambda pid: True)


def test_a_busy_process_is_told_from_a_waiting_one() -> None:
    with (
        subprocess.Popen([sys.executable, "-c", "while True: pass"]) as busy,
        subprocess.Popen(["sleep", "1000"]) as waiting,
    ):
        wait_until(lambda: process_table.activity(busy.pid)[0] >= 1e9, "a second of processor time")
        assert process_table.activity(busy.pid)[1]
        used, wants = process_table.activity(waiting.pid)
        assert used < 1e9 and not wants
        for process in (busy, waiting):
            process.kill()
    assert process_table.activity(busy.pid) == (0, False)


@pytest.mark.parametrize(
    ("written", "seconds"),
    [("0:00.53", 0.53), ("12:01.00", 721), ("00:00:02", 2), ("1-02:03:04", 93784), ("", 0)],
)
def test_times_of_every_ps_are_read(written: str, seconds: float) -> None:
    assert process_table._nanoseconds(written) == int(seconds * 1e9)
