"""Races that are too narrow to provoke. Each test edits the trace of a real run into the one that its race leaves."""

from pathlib import Path

import pytest

from base.diagnostics import tracing
from scripts.dev.driver import run
from tools.play.pull_log import PullLog

SCRIPT = """\
joinServer 0
joinServer 1
joinClient 10 0
put 10 k a
gossip 0 1
printStore 1
killServer 1
joinServer 1
"""


@pytest.fixture
def trace(tmp_path: Path) -> Path:
    """Return the trace of server 1, from a run that a replay can repeat."""
    run(SCRIPT, "--gossip-interval", "0", "--trace", str(tmp_path))
    assert not is_overtaken(tmp_path)
    return tmp_path / "server-1.trace"


def is_overtaken(folder: Path) -> bool:
    log = PullLog(folder)
    log.add_command(0, {"type": "ok"}, 0)
    log.pulls()
    return log.is_overtaken


def test_kill_between_logging_and_tracing_a_pull(trace: Path) -> None:
    tracing.write(trace, [event for event in tracing.read(trace) if event.name != "learnt"])
    assert is_overtaken(trace.parent)


def test_pull_arrives_during_print_store(trace: Path) -> None:
    events = [*tracing.read(trace)]
    call = next(event for event in events if event.name == "called" and event.details["name"] == "print_store")
    tracing.write(trace, [event._replace(time=call.time + 1) if event.name == "learnt" else event for event in events])
    assert is_overtaken(trace.parent)
