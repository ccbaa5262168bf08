"""A master that support/forking.py forks can stand in for one that is started as usual."""

import signal
from pathlib import Path

import pytest
from support.forking import CAN_FORK, ForkedProcess

from scripts.dev.driver import LIMIT_SECONDS, MasterProcess, run

pytestmark = pytest.mark.skipif(not CAN_FORK, reason="not applicable: masters are forked only on Linux")

USUAL = ("env",)
"""A wrapper command, which makes the driver start a new interpreter."""


@pytest.mark.parametrize("options", [(), ("--no-such-option",)], ids=["run", "usage"])
def test_same_result(options: tuple[str, ...], tmp_path: Path) -> None:
    """The script is larger than a pipe, and a master with a wrong option doesn't read it."""
    (tmp_path / "first").write_text("joinServer 0\njoinClient 5 0\nnonsense\n")
    script = f"put 5 k {'v' * 200_000}\nget 5 k\n"
    arguments = (*options, "first", "-")
    assert run(script, *arguments, cwd=tmp_path) == run(script, *arguments, cwd=tmp_path, prefix=USUAL)


def test_processes_are_found_and_signals_arrive() -> None:
    """Otherwise the check that a run leaves no process could never fail."""
    with MasterProcess() as master:
        assert isinstance(master.process, ForkedProcess)
        master.do("joinServer 0")
        assert master.pids().keys() == {"spawner", "watchdog 0", "server 0"}
        master.process.kill()
        assert master.process.wait(LIMIT_SECONDS) == -signal.SIGKILL
