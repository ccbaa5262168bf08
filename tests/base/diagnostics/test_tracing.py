"""Tests for the trace files that --trace writes."""

import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from support.terminal import Terminal
from support.timelines import traced

from base.diagnostics import tracing
from base.diagnostics.tracing import read_run
from scripts.dev.driver import ROOT, MasterProcess, run
from tools.report.builder import build_timeline


def test_events_round_trip(tmp_path: Path) -> None:
    run("joinServer 0\nnonsen\xffse\n".encode("latin-1"), "--trace", str(tmp_path))
    events = [event for event in tracing.read(tmp_path / "master.trace") if event.name in ("command", "error")]
    assert [event.details["text"] for event in events] == [b"joinServer 0", "line 2: unknown command: nonsen\\xffse"]


def test_events_after_a_large_one(tmp_path: Path) -> None:
    lines = [b"put 5 k " + b"x" * tracing.LARGE_BYTES, b"get 5 other"]
    run(b"\n".join([b"joinServer 0", b"joinClient 5 0", *lines]), "--trace", str(tmp_path))
    assert [op.outcome for op in build_timeline(read_run(tmp_path)).operations] == ["stored", "ERR_KEY"]


def test_trace_survives_sigkill(tmp_path: Path) -> None:
    with MasterProcess("--trace", str(tmp_path)) as master:
        master.do("joinServer 0\njoinClient 5 0\nput 5 k v")
        master.process.send_signal(signal.SIGKILL)
        master.process.wait()
    timeline = build_timeline(read_run(tmp_path))
    assert [op.outcome for op in timeline.operations] == ["stored"]


@pytest.mark.long
def test_an_earlier_trace_is_replaced(tmp_path: Path) -> None:
    (tmp_path / "notes").write_text("mine")
    traced("joinServer 0\njoinServer 7\n", tmp_path)
    timeline, _, _ = traced("joinServer 0\n", tmp_path)
    assert timeline.processes == ["master", "server 0"]
    assert (tmp_path / "notes").read_text() == "mine"


def test_unwritable_directory(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    result = run("joinServer 0\n", "--trace", str(tmp_path / "file"))
    assert (result.status, result.stdout) == (2, b"")
    assert result.stderr == f"error: {tmp_path / 'file'}: Not a directory\n"


def test_interactive_run(tmp_path: Path) -> None:
    with Terminal(tmp_path, "--trace", str(tmp_path / "trace")) as terminal:
        terminal.until_prompt()
        assert terminal.end("exit\r") == 0
    assert build_timeline(read_run(tmp_path / "trace")).scripts == ["the prompt"]


@pytest.mark.long
def test_non_utf8_script_name(tmp_path: Path) -> None:
    (tmp_path / "\udcff.txt").write_text("joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n")
    timeline, printed, errors = traced("", tmp_path / "trace", str(tmp_path / "\udcff.txt"))
    assert (printed, errors) == (["k:v"], [])
    assert timeline.scripts == ["\udcff.txt"]


@pytest.mark.long
def test_full_disk_warning(tmp_path: Path) -> None:
    script = "joinServer 0\njoinClient 5 0\n" + "put 5 k v\n" * 500 + "get 5 k\n"
    limit = "import os, resource, sys; resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 16, 1 << 16)); "
    limit += "os.execv(sys.argv[1], sys.argv[1:])"
    limited = (sys.executable, "-c", limit)  # enough for the log
    result = run(script, "--trace", str(tmp_path), "--no-pipeline", prefix=limited)
    assert (result.stdout, result.status) == (b"k:v\n", 0)
    assert re.fullmatch(rf"warning: {tmp_path}: .*; the trace is incomplete\n", result.stderr)
    assert len(build_timeline(read_run(tmp_path)).operations) > 10


RESTARTS = """
import os, resource, sys
from pathlib import Path
from base.diagnostics import tracing

def incarnation(*names, then):
    if os.fork() == 0:
        tracing.begin("server 0")
        for name in names:
            tracing.event(name)
        then()
        os._exit(0)
    os.wait()

def tear():
    os.write(tracing._file, b"\\x94\\xcf\\x00")

def fill():
    resource.setrlimit(resource.RLIMIT_FSIZE, (os.fstat(tracing._file).st_size + 100, resource.RLIM_INFINITY))
    for number in range(20):
        tracing.event("full", number=number)
    resource.setrlimit(resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
    tracing.event("space again")

tracing.enable(Path(sys.argv[1]))
incarnation("one", "two", then=tear)
incarnation("three", then=fill)
incarnation("four", then=lambda: None)
"""


def test_append_after_torn_event(tmp_path: Path) -> None:
    """A process is killed in the middle of an event, or its disk is full. Later events continue the count."""
    subprocess.run([sys.executable, "-c", RESTARTS, str(tmp_path)], cwd=ROOT, check=True)
    events = list(tracing.read(tmp_path / "server-0.trace"))
    names = [event.name for event in events]
    assert names[:3] == ["one", "two", "three"]
    assert names[-1] == "four"
    assert 1 < names.count("full") < 20
    assert len(names) == 4 + names.count("full")
    assert [event.number for event in events] == list(range(1, len(events) + 1))
