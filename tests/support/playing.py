"""Start `daadkvs play` as a user does, and send it requests."""

import http.client
import json
import os
import select
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from scripts.dev import waiting
from scripts.dev.driver import LIMIT_SECONDS, ROOT, run_directory, wait_until
from support import forking
from tools.play.entries import DONE, RUNNING, WAITING

PLAY = (sys.executable, str(ROOT / "scripts" / "play.py"))

INITIAL_LINES = 8
"""The length of a new script, with its header."""

SLOW_PUT = ("shapeConnection 10 0 60s", "put 10 k slow")
"""The put takes two minutes."""


class HttpReply(NamedTuple):
    status: int
    headers: dict[str, str]
    body: bytes


class PlayProcess:
    """A running `daadkvs play`."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process
        assert process.stdout is not None
        assert select.select([process.stdout], [], [], LIMIT_SECONDS)[0], "no address"
        self.address = process.stdout.readline().strip()
        parts = urlsplit(self.address)
        self.host, self.port, self.secret = parts.netloc, parts.port, parts.fragment

    def request(self, method: str, path: str, body: Any = None, **headers: str) -> HttpReply:
        """Send a request with only these headers."""
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        with closing(http.client.HTTPConnection(self.host, timeout=LIMIT_SECONDS)) as connection:
            connection.request(method, path, data, {name.replace("_", "-"): value for name, value in headers.items()})
            response = connection.getresponse()
            return HttpReply(response.status, dict(response.getheaders()), response.read())

    def post(self, path: str, **fields: Any) -> Any:
        """Send a request as the page does, and return the reply."""
        return json.loads(self.request("POST", f"/{path}", fields, Daadkvs_Secret=self.secret).body)

    def until_done(self, count: int | None = None) -> list[dict[str, Any]]:
        """Wait until no line is queued or running, and return the executed entries, or the first *count* of them."""
        while True:
            update = self.post("news", seen=0)
            entries = update["entries"].values()
            if all(entry["state"] in (WAITING, DONE) for entry in entries):
                return [entry for entry in entries if entry["state"] == DONE][:count]
            assert self.post("news", seen=update["revision"], wait=True)["revision"] > update["revision"], "stuck"

    def do(self, *lines: str, after: int | None = None) -> list[dict[str, Any]]:
        """Execute lines, and return all executed entries."""
        assert self.post("do", lines=lines, after=after) == {}
        return self.until_done()

    def save(self) -> Any:
        """Ask for the file as the Save button does, and return the reply."""
        return self.post("save", token=self.post("news", seen=0)["token"])

    def start(self, *lines: str) -> None:
        """Execute lines, and wait only until the last of them is running."""
        assert self.post("do", lines=lines) == {}
        self.until_running(lines[-1])

    def until_running(self, line: str) -> None:
        """Wait until a line with this text is running."""
        wait_until(lambda: self.is_running(line), line)

    def is_running(self, line: str) -> bool:
        """Return whether a line with this text is running."""
        entries = self.post("news", seen=0)["entries"].values()
        return any((entry["text"], entry["state"]) == (line, RUNNING) for entry in entries)

    def executed(self) -> list[dict[str, Any]]:
        """Return the entries that are done, without waiting for any."""
        return [entry for entry in self.post("news", seen=0)["entries"].values() if entry["state"] == DONE]

    def lines(self) -> list[str]:
        """Return the script, including the lines that are waiting."""
        return [entry["text"] for entry in self.post("news", seen=0)["entries"].values()]

    def masters(self) -> dict[int, Path]:
        """Return the run directory of each cluster, by its master's process id."""
        children = subprocess.run(["ps", "-A", "-o", "ppid=,pid="], capture_output=True, text=True, check=True).stdout
        pairs = [line.split() for line in children.splitlines()]
        pids = [int(pid) for parent, pid in pairs if int(parent) == self.process.pid]
        return {pid: directory for pid in pids if (directory := run_directory(pid))}

    def cluster(self) -> Path:
        """Return the run directory of the current cluster."""
        (found,) = self.masters().values()
        return found


@contextmanager
def played(
    folder: Path, *options: str, command: Sequence[str] = (*PLAY, "--no-browser"), cwd: Path = ROOT
) -> Iterator[PlayProcess]:
    """Run play with its temporary files in the empty *folder*. Assert that it leaves no file and prints no error."""
    argv, environment = [*command, *options], {**os.environ, "TMPDIR": str(folder)}
    with (
        tempfile.NamedTemporaryFile() as stderr,
        forking.Popen(argv, stdout=subprocess.PIPE, stderr=stderr, text=True, cwd=cwd, env=environment) as process,
    ):

        def errors() -> str:
            return Path(stderr.name).read_text().strip()

        waiting.watched.append(errors)
        try:
            yield PlayProcess(process)
            process.send_signal(signal.SIGINT)
            process.communicate(timeout=LIMIT_SECONDS)
            assert errors() == ""
        finally:
            waiting.watched.remove(errors)
            process.kill()
    wait_until(lambda: not any(folder.iterdir()), "the end of the cluster")
