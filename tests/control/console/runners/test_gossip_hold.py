"""Gossip is held back until the input pauses, and a program can pause and resume it."""

import fcntl
import json
import os
import pty
import signal
import socket
import subprocess
import termios
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import IO, Any

import pytest
from support.programs import objects_of

from base.diagnostics import tracing
from control.console.runners import gossip_hold
from control.console.runners.gossip_hold import BLOCK_BYTES, GossipHold, is_complete
from control.language.line_reader import READ_BYTES, LineReader
from scripts.dev.driver import LIMIT_SECONDS, MasterProcess, command, run, send_signal, state, wait_until

START = b"joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\n"


@pytest.mark.parametrize("kind", ["pipe", "socket"])
def test_streams_are_complete_once_closed(kind: str) -> None:
    reader, writer = os.pipe() if kind == "pipe" else (end.detach() for end in socket.socketpair())
    assert not is_complete(reader)
    os.write(writer, START)
    assert not is_complete(reader)
    os.close(writer)
    assert is_complete(reader)
    assert os.read(reader, 1000) == START
    os.close(reader)


def test_terminal_is_open() -> None:
    ends = pty.openpty()
    assert not is_complete(ends[1])
    for fd in ends:
        os.close(fd)


# -- what counts as a pause ----------------------------------------------------------------------------------

LINE = b"stabilize\n"
BLOCK = b"#" * BLOCK_BYTES + b"\n"
FULL_BUFFER = b"#" * (READ_BYTES - 1) + b"\n"
LONG_SECONDS = 1000.0


class Input:
    """A socket that a `GossipHold` watches. Its pauses are so long that only `advance` lets one pass."""

    def __init__(self, ours: socket.socket, writer: socket.socket) -> None:
        self.writer = writer
        self.writer.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 2 * READ_BYTES)
        ours.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2 * READ_BYTES)
        self.reader = LineReader(ours.fileno())
        self.events: list[str] = []
        self.skipped_seconds = 0.0
        self.hold = GossipHold(lambda: not self.events, lambda: self.events.append("release"), self.events.append)
        self.hold.watch(self.reader)

    def execute(self, data: bytes) -> None:
        """Write data, and consume its complete lines as the master does."""
        self.writer.sendall(data)
        self.reader.wait()
        self.hold.before_step(is_command=True)
        self.reader.lines.clear()

    def advance(self, pauses: float) -> None:
        """Let the master be busy for this multiple of `PAUSE_SECONDS`."""
        self.skipped_seconds += pauses * LONG_SECONDS
        self.hold.before_step(is_command=True)


@pytest.fixture
def script(monkeypatch: pytest.MonkeyPatch) -> Iterator[Input]:
    ours, writer = socket.socketpair()
    with ours, writer:
        script, monotonic = Input(ours, writer), time.monotonic
        monkeypatch.setattr(time, "monotonic", lambda: monotonic() + script.skipped_seconds)
        monkeypatch.setattr(gossip_hold, "PAUSE_SECONDS", LONG_SECONDS)
        monkeypatch.setattr(gossip_hold, "ENDLESS_SECONDS", 10 * LONG_SECONDS)
        monkeypatch.setattr(gossip_hold, "ENDLESS_LINES", 3)
        yield script


def test_no_pause_before_the_first_line(script: Input) -> None:
    script.skipped_seconds = 100 * LONG_SECONDS
    script.reader.before_wait()
    script.execute(LINE)
    assert script.events == []


def test_pause_after_a_few_lines(script: Input) -> None:
    script.execute(LINE)
    script.reader.before_wait()
    assert script.events == ["release"]


@pytest.mark.parametrize("data", [BLOCK, FULL_BUFFER, LINE + b"get"], ids=["block", "full", "within a line"])
def test_streaming_writer_is_awaited(script: Input, monkeypatch: pytest.MonkeyPatch, data: bytes) -> None:
    script.execute(data)
    late = threading.Timer(0.02, script.writer.sendall, [data])
    late.start()
    script.reader.wait()
    late.join()
    assert script.events == []
    script.reader.lines.clear()
    monkeypatch.setattr(gossip_hold, "PAUSE_SECONDS", 0.05)
    script.reader.before_wait()
    assert script.events == ["release"]


@pytest.mark.parametrize("data", [LINE, BLOCK, FULL_BUFFER], ids=["line", "block", "full"])
def test_pause_while_the_master_is_busy(script: Input, data: bytes) -> None:
    script.execute(data)
    script.advance(0.4)
    script.advance(0.4)
    assert script.events == []
    script.advance(0.4)
    assert script.events == ["release"]


@pytest.mark.parametrize(
    ("data", "events"), [(BLOCK, ["release"]), (FULL_BUFFER, []), (BLOCK + b"#", [])], ids=["block", "full", "within"]
)
def test_gaps_add_up_if_the_writer_may_await_answers(script: Input, data: bytes, events: list[str]) -> None:
    for _ in range(3):
        script.execute(data)
        script.advance(0.4)
    assert script.events == events


@pytest.mark.parametrize("is_closed", [False, True])
def test_writer_that_keeps_ahead(script: Input, is_closed: bool) -> None:
    script.execute(LINE * 10)
    script.writer.sendall(LINE)
    script.advance(9)
    assert script.events == []
    if is_closed:
        script.writer.close()
    script.advance(2)
    script.advance(20)
    assert script.events == ([] if is_closed else [gossip_hold.WARNING, "release"])


def test_time_alone_does_not_make_an_input_endless(script: Input) -> None:
    """Lines count once they have run, not when they are read or collected for a batch."""
    script.execute(LINE)
    script.writer.sendall(LINE * 10)
    script.reader.wait()
    script.writer.sendall(LINE)
    script.skipped_seconds = 100 * LONG_SECONDS
    for lines in (1, 1, 5):
        assert script.events == []
        for _ in range(lines):
            script.reader.next()
        script.hold.before_step(is_command=True, lines=lines)
    assert script.events == [gossip_hold.WARNING, "release"]


def test_endless_comments_release_gossip(script: Input) -> None:
    script.execute(LINE + b"#\n" * 2)
    script.writer.sendall(b"#\n")
    script.skipped_seconds = 100 * LONG_SECONDS
    script.reader.wait()
    assert script.events == [gossip_hold.WARNING, "release"]


# -- real processes ------------------------------------------------------------------------------------------


@contextmanager
def stalled(stdin: int | IO[bytes], *options: str) -> Iterator[subprocess.Popen[bytes]]:
    """Start a master that blocks on its output after `stalling_script` has put its key."""
    with subprocess.Popen(command("--json", *options), stdin=stdin, stdout=subprocess.PIPE) as master:
        try:
            yield master
        finally:
            master.terminate()
            master.communicate(timeout=LIMIT_SECONDS)


def stalling_script(extra: bytes = b"") -> bytes:
    return START + extra + b"put 5 k " + b"v" * 10_000 + b"\n" + b"printStore 0\n" * 20 + b"get 6 k\n"


def next_reply(master: subprocess.Popen[bytes], name: str) -> dict[str, Any]:
    assert master.stdout is not None
    return next(reply for reply in map(json.loads, master.stdout) if reply.get("f") == name)


@pytest.mark.long
def test_only_input_without_a_pause_holds_gossip(tmp_path: Path) -> None:
    """The runs that must gossip put their keys last, so they show that the others have had the time for it."""
    script, shaped, fifo = tmp_path / "script", tmp_path / "shaped", tmp_path / "fifo"
    script.write_bytes(stalling_script())
    shaped.write_bytes(stalling_script(b"shapeConnection 0 1 1ms\n"))
    (tmp_path / "short").write_bytes(START + b"put 5 k vvvv\n")
    os.mkfifo(fifo)
    gossiping = [["-"], ["--gossip-interval=1", str(script)], [str(shaped)], [str(tmp_path / "short"), str(fifo)]]

    with ExitStack() as stack:
        held = [stack.enter_context(stalled(stack.enter_context(script.open("rb"))))]
        held.append(stack.enter_context(stalled(subprocess.DEVNULL, str(script))))
        for master in held:
            next_reply(master, "put")
        for number, options in enumerate(gossiping):
            master = stack.enter_context(stalled(subprocess.PIPE, f"--data-dir={tmp_path}/{number}", *options))
            assert master.stdin is not None
            os.write(master.stdin.fileno(), (tmp_path / "short").read_bytes())
        wait_until(
            lambda: sum(b"vvvv" in log.read_bytes() for log in tmp_path.glob("*/server-1/log.0")) == len(gossiping),
            "gossip",
        )
        assert [next_reply(master, "get").get("answer") for master in held] == ["ERR_KEY"] * 2


@pytest.mark.long
@pytest.mark.parametrize(("comments", "options"), [(1, ()), (3, ()), (1, ("--json",))], ids=["one", "several", "json"])
def test_pause_after_a_first_comment_does_not_count(comments: int, options: tuple[str, ...], tmp_path: Path) -> None:
    """The rest arrives while the master is stopped, so the pipe is closed when it reads again."""
    with MasterProcess(f"--trace={tmp_path}", *options) as master:
        stdin, pid = master.process.stdin, master.process.pid
        master.send("# title\n" * comments)
        wait_until(lambda: not any(fcntl.ioctl(stdin, termios.FIONREAD, bytes(4))) and state(pid) == "S", "the pause")
        send_signal(pid, signal.SIGSTOP, "the master")
        master.send(START + b"shapeConnection 0 1 0ms")
        stdin.close()
        os.kill(pid, signal.SIGCONT)
        assert master.end() == 0
    calls = {event.details.get("name") for event in tracing.read(tmp_path / "master.trace")}
    assert "resume_gossip" in calls, "gossip was no longer held when the link was shaped"


def test_pause_and_resume_are_not_lines() -> None:
    script = 'pauseGossip\njoinServer 0\n{"f": "resumeGossip"}\nresumeGossip 1\n'
    _, *replies = objects_of(run(script, "--json").stdout)
    assert [(reply["type"], reply.get("line"), reply.get("paused")) for reply in replies] == [
        ("gossip", None, True),
        ("ok", 1, None),
        ("gossip", None, False),
        ("error", 2, None),
    ]
    assert run("pauseGossip\n").errors == [
        "error: line 1: unknown command: pauseGossip; it works only at the interactive prompt"
    ]
