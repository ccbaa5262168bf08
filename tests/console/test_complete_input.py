"""A complete script sees no gossip, and a program can pause and resume it."""

from __future__ import annotations

import json
import os
import pty
import signal
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any

import pytest
from support.programs import objects_of

from console.complete_input import is_complete
from tools.dev.driver import LIMIT_SECONDS, command, run, send_signal, wait_until

START = b"joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\n"


def test_files_are_complete(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "unopened")
    assert is_complete([__file__, os.devnull])
    assert not is_complete([__file__, str(tmp_path / "unopened")])
    assert not is_complete([str(tmp_path / "missing")])


@pytest.mark.parametrize("kind", ["pipe", "socket"])
def test_streams_are_complete_once_closed(kind: str) -> None:
    reader, writer = os.pipe() if kind == "pipe" else (end.detach() for end in socket.socketpair())
    names = [f"/dev/fd/{reader}"]
    assert not is_complete(names)
    os.write(writer, START)
    assert not is_complete(names)
    os.close(writer)
    assert is_complete(names)
    assert os.read(reader, 1000) == START
    os.close(reader)


def test_terminal_is_open() -> None:
    ends = pty.openpty()
    assert not is_complete([f"/dev/fd/{ends[1]}"])
    for fd in ends:
        os.close(fd)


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
def test_only_complete_scripts_hold_gossip(tmp_path: Path) -> None:
    """The runs that must gossip put their keys last, so they show that the others have had the time for it."""
    script, shaped = tmp_path / "script", tmp_path / "shaped"
    script.write_bytes(stalling_script())
    shaped.write_bytes(stalling_script(b"shapeConnection 0 1 1ms\n"))

    def wait_for_gossip(stdin: int, *options: str, data: bytes = b"") -> None:
        stores = tmp_path / f"stores-{len(os.listdir(tmp_path))}"
        with stalled(stdin, f"--data-dir={stores}", *options) as master:
            if master.stdin is not None:
                os.write(master.stdin.fileno(), data)
            next_reply(master, "put")
            wait_until(lambda: any(b"vvvv" in log.read_bytes() for log in stores.glob("server-1/log*")), "gossip")

    with (
        script.open("rb") as file,
        stalled(file) as redirected,
        stalled(subprocess.DEVNULL, str(script)) as named,
        stalled(subprocess.PIPE) as piped,
    ):
        assert piped.stdin is not None
        first, rest = stalling_script().split(b"\n", 1)
        os.write(piped.stdin.fileno(), first + b"\n")
        next_reply(piped, "joinServer")  # the pipe is closed only after the first command
        send_signal(piped.pid, signal.SIGSTOP, "the master")
        piped.stdin.write(rest)
        piped.stdin.close()
        piped.stdin = None
        os.kill(piped.pid, signal.SIGCONT)
        for master in (redirected, named, piped):
            next_reply(master, "put")
        wait_for_gossip(subprocess.PIPE, data=stalling_script())
        wait_for_gossip(subprocess.DEVNULL, "--gossip-interval=1", str(script))
        wait_for_gossip(subprocess.DEVNULL, str(shaped))
        assert [next_reply(master, "get").get("answer") for master in (redirected, named, piped)] == ["ERR_KEY"] * 3


def test_pause_and_resume_are_not_lines() -> None:
    script = 'pauseGossip\njoinServer 0\n{"f": "resumeGossip"}\nresumeGossip 1\n'
    _, *replies = objects_of(run(script, "--json").stdout)
    assert [(reply["type"], reply.get("line"), reply.get("paused")) for reply in replies] == [
        ("gossip", None, True),
        ("ok", 1, None),
        ("gossip", None, False),
        ("error", 2, None),
    ]
    assert run("pauseGossip\n").errors == ["error: line 1: unknown command: pauseGossip"]
