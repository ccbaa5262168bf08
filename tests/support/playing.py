"""`daadkvs play` as a user starts it, and requests to it."""

from __future__ import annotations

import http.client
import json
import os
import select
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from tools.dev.driver import LIMIT_SECONDS, ROOT, run_directory, wait_until


class Played:
    """A running `play`."""

    def __init__(self, process: subprocess.Popen[str], folder: Path) -> None:
        self.process = process
        self.folder = folder
        assert process.stdout is not None
        assert select.select([process.stdout], [], [], LIMIT_SECONDS)[0], "no address"
        self.address = process.stdout.readline().strip()
        parts = urlsplit(self.address)
        self.host, self.secret = parts.netloc, parts.fragment
        self.news: dict[str, Any] = {"revision": 0}
        self.entries: dict[str, Any] = {}

    def request(self, method: str, path: str, body: Any = None, **headers: str) -> tuple[int, dict[str, str], bytes]:
        """What comes of a request, with these headers alone: status, headers and body."""
        connection = http.client.HTTPConnection(self.host, timeout=LIMIT_SECONDS)
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        connection.request(method, path, data, {name.replace("_", "-"): value for name, value in headers.items()})
        response = connection.getresponse()
        found = response.status, dict(response.getheaders()), response.read()
        connection.close()
        return found

    def ask(self, path: str, body: Any = None) -> dict[str, Any]:
        """What the page would be answered."""
        _, _, answer = self.request("POST", f"/{path}", {} if body is None else body, Daadkvs_Secret=self.secret)
        found: dict[str, Any] = json.loads(answer)
        return found

    def hear(self) -> None:
        """Wait until there is something new."""
        self.news = self.ask("news", {"seen": self.news["revision"], "wait": True})
        self.entries |= self.news["entries"]

    def forget(self) -> None:
        """Hear everything anew, as a page does that is opened now."""
        self.news, self.entries = {"revision": 0}, {}

    def until_done(self, count: int) -> list[dict[str, Any]]:
        """Wait until so many lines are done; returns them."""

        def is_done() -> bool:
            return all(self.entries.get(str(index), {}).get("state") == 3 for index in range(count))

        def is_done_after_news() -> bool:
            self.hear()
            return is_done()

        if not is_done():
            wait_until(is_done_after_news, f"{count} lines")
        return [self.entries[str(index)] for index in range(count)]

    def cluster(self) -> Path:
        """The folder of the run that is under way."""
        children = subprocess.run(["ps", "-A", "-o", "ppid=,pid="], capture_output=True, text=True, check=True).stdout
        pairs = [line.split() for line in children.splitlines()]
        (found,) = filter(None, [run_directory(int(pid)) for parent, pid in pairs if int(parent) == self.process.pid])
        return found


@contextmanager
def played(folder: Path, *options: str, program: str = "", command: Sequence[str] = ()) -> Iterator[Played]:
    """Start `play`, without a browser, with a folder for its temporary files; at the end, nothing may be left of it.

    *program*: in Python, what starts it in another way. *command*: that as a command.
    """
    usual = [sys.executable, "-c", program] if program else [sys.executable, f"{ROOT}/scripts/play.py", "--no-browser"]
    process = subprocess.Popen(
        [*(command or usual), *options],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        cwd=ROOT,
        env={**os.environ, "TMPDIR": str(folder)},
    )
    with process:
        try:
            yield Played(process, folder)
            if process.poll() is None:
                process.send_signal(signal.SIGINT)
            _, errors = process.communicate(timeout=LIMIT_SECONDS)
            assert errors.strip() == ""
        finally:
            process.kill()
    wait_until(lambda: not any(folder.iterdir()), "the end of the cluster")


@contextmanager
def visited(browser: Any, play: Played, **options: Any) -> Iterator[Any]:
    """Open the page. Any message on its console is a failure. *options*: as for Playwright's `Browser.new_context`."""
    context = browser.new_context(**{"viewport": {"width": 1280, "height": 800}, **options})
    page = context.new_page()
    page.set_default_timeout(LIMIT_SECONDS * 1000)
    complaints: list[str] = []
    page.on("console", lambda message: complaints.append(f"{message.type}: {message.text}"))
    page.on("pageerror", lambda error: complaints.append(f"error: {error}"))
    page.goto(play.address)
    yield page
    assert not complaints
    context.close()
