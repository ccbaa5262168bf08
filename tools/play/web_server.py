"""The server behind the page: who may ask, what can be asked for, and when the cluster ends.

May live here: requests, the secret that they need, and one `daadkvs play` from its start to its end. May not: what a
script does (tools/play/live_cluster.py).

It listens on 127.0.0.1 alone, and any user of this machine, or any page in a browser, can reach that. So each request
needs the secret of this start, in a header. Only the parts of the page don't: they are no secret. The page has it from
the fragment of its address, which a browser sends to nobody. The address with which a program opens the browser can be
seen by others (`ps`), so it has a *ticket* instead: whoever shows it first gets the secret, and nobody after that.

A request must name this server as its host, or else a page from elsewhere could reach it under a name of its own (DNS
rebinding). Other pages can't show this one in a frame, in which a user might click on something unseen.
"""

from __future__ import annotations

import hmac
import json
import secrets
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from control import grammar
from control.script_reader import script_path
from daadkvs import DaadkvsError, Run
from formats.text import NotTextError
from tools.play import lessons
from tools.play.live_cluster import BEGINNING, Live

HERE = Path(__file__).resolve().parent / "page"
REPORT = HERE.parent.parent / "report" / "page"

SHARED = ("elements.js", "diagram.css", "base.css")
"""The parts that are those of reports."""

PARTS = {path.name: path for path in (*HERE.iterdir(), *(REPORT / name for name in SHARED))}
"""The parts of the page, by name."""

TYPES = {".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml"}

LARGEST_REQUEST = 16 << 20

NEWS_SECONDS = 25.0
"""How long a request for news waits for some."""

ALONE_SECONDS = 600.0
"""How long a cluster lives that nobody looks at. (A hidden tab gives a sign each minute.)"""

HEADERS = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
    "img-src 'self' data:; frame-ancestors 'none'; base-uri 'none'; form-action 'none'",
    "X-Frame-Options": "DENY",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Cache-Control": "no-store",
}

REPORT_POLICY = "sandbox allow-scripts allow-downloads allow-popups; frame-ancestors 'none'"
"""A report is one file with scripts in it. It gets an origin of its own, so that they reach nothing here."""


class RequestError(Exception):
    """A request can't be carried out. The text says why. (To a browser, what a user has mistyped is no error.)"""

    def __init__(self, status: HTTPStatus, text: str) -> None:
        super().__init__(text)
        self.status = status


class Site(ThreadingHTTPServer):
    """The server of one start."""

    daemon_threads = True

    def __init__(self, live: Live, port: int) -> None:
        """*port*: 0 for any that is free. Raises OSError."""
        super().__init__(("127.0.0.1", port), _Request)
        self.live = live
        self.name = f"127.0.0.1:{self.server_port}"
        self.secret = secrets.token_urlsafe(24)
        self.report = f"/report-{secrets.token_urlsafe(24)}"
        """Where the report is: it is opened in a tab of its own, which sends no header."""
        self.last_sign = time.monotonic()
        """When somebody last had the page open."""
        self._ticket: str | None = secrets.token_urlsafe(24)

    @property
    def address(self) -> str:
        """The address of the page, for the user."""
        return f"http://{self.name}/#{self.secret}"

    @property
    def ticket_address(self) -> str:
        """An address of the page that works once."""
        return f"http://{self.name}/#ticket={self._ticket}"

    def open(self, script: bytes) -> None:
        """Begin with a script, which gets a first line that says how to run it. Raises NotTextError."""
        text = lessons.headed(script, self.live.gossips)
        self.live.write(_lines(text), stepwise=lessons.is_stepwise(text))

    def redeem(self, ticket: str) -> str:
        """The secret, for the ticket. Raises RequestError."""
        expected, is_right = self._ticket, False
        if expected is not None and hmac.compare_digest(ticket.encode(), expected.encode()):
            self._ticket, is_right = None, True
        if not is_right:
            raise RequestError(HTTPStatus.FORBIDDEN, "this address has been used; open the one that the terminal shows")
        return self.secret

    def handle_error(self, request: Any, client_address: Any) -> None:
        error = sys.exc_info()[1]
        if not isinstance(error, OSError):  # those come from tabs that are closed while they are answered
            print(f"error: internal error: {error!r}", file=sys.stderr)


class _Request(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    wbufsize = -1  # head and body leave together
    timeout = 120
    server: Site

    def log_message(self, *_: Any) -> None:
        """The terminal is the user's."""

    def do_GET(self) -> None:
        self._answer(self._get)

    def do_POST(self) -> None:
        self._answer(self._post)

    def _answer(self, carry_out: Callable[[], tuple[bytes, str, dict[str, str]]]) -> None:
        status = HTTPStatus.OK
        try:
            self._check_origin()
            body, kind, headers = carry_out()
        except RequestError as refusal:
            status, headers, kind = refusal.status, {"Connection": "close"}, "application/json"
            body = json.dumps({"refused": str(refusal)}).encode()
        self.send_response(status)
        for name, value in {**HEADERS, **headers}.items():
            self.send_header(name, value)
        self.send_header("Content-Type", f"{kind}; charset=utf-8")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def _check_origin(self) -> None:
        """Raises RequestError for a request of another page, or under another name."""
        site, origin = self.server, self.headers.get("Origin")
        if self.headers.get("Host") != site.name or origin not in (None, f"http://{site.name}"):
            raise RequestError(HTTPStatus.FORBIDDEN, "this page is open to nobody else")

    def _get(self) -> tuple[bytes, str, dict[str, str]]:
        name = self.path.partition("?")[0]
        if hmac.compare_digest(name.encode(), self.server.report.encode()):
            return self._report(), "text/html", {"Content-Security-Policy": REPORT_POLICY}
        if name == "/favicon.ico":  # a browser asks for it on behalf of a report
            return b"", "image/x-icon", {"Cross-Origin-Resource-Policy": "cross-origin"}
        part = PARTS.get(name.removeprefix("/") or "play.html")
        if part is None:
            raise RequestError(HTTPStatus.NOT_FOUND, "there is nothing here")
        return part.read_bytes(), TYPES[part.suffix], {}

    def _report(self) -> bytes:
        with tempfile.TemporaryDirectory(prefix="daadkvs-") as folder:
            path = Path(folder, "report.html")
            try:
                self.server.live.report(str(path))
            except DaadkvsError as error:
                raise RequestError(HTTPStatus.CONFLICT, str(error)) from error
            return path.read_bytes()

    def _post(self) -> tuple[bytes, str, dict[str, str]]:
        size = self.headers.get("Content-Length", "")
        if not size.isdecimal() or int(size) > LARGEST_REQUEST:
            raise RequestError(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, "this is too large")
        body = self.rfile.read(int(size))
        try:
            answer = self._carry_out(self.path, body if self.path == "/open" else json.loads(body))
        except NotTextError as error:
            raise RequestError(HTTPStatus.OK, f"{error}") from error
        except (ValueError, TypeError, LookupError, AttributeError) as error:
            raise RequestError(HTTPStatus.BAD_REQUEST, f"not understood: {error}") from error
        return json.dumps(answer).encode(), "application/json", {}

    def _carry_out(self, path: str, asked: Any) -> Any:
        site, live = self.server, self.server.live
        if path == "/ticket":
            return {"secret": site.redeem(str(asked["ticket"]))}
        if not hmac.compare_digest(self.headers.get("Daadkvs-Secret", "").encode(), site.secret.encode()):
            raise RequestError(HTTPStatus.FORBIDDEN, "open the address that the terminal shows")
        site.last_sign = time.monotonic()
        match path:
            case "/hello":
                return {"report": site.report, "lessons": lessons.lessons()}
            case "/news":
                return live.news(int(asked["seen"]), NEWS_SECONDS if asked.get("wait") else 0.0)
            case "/do":
                lines = [_checked(line) for line in asked["lines"]]
                live.do(lines, None if asked.get("after") is None else int(asked["after"]))
            case "/write":
                live.write(_lines(str(asked["text"])))
            case "/go-on":
                live.go_on()
            case "/lesson":
                site.open(lessons.lesson(asked["name"]))
            case "/exercise":
                site.open(lessons.script_of(lessons.exercises(asked["name"])[int(asked["number"])], is_solved=False))
            case "/solution":
                solution = lessons.solution_of(live.lines())
                if solution is None:
                    raise RequestError(HTTPStatus.OK, "this script is about no exercise")
                site.open(solution)
            case "/new":
                site.open(BEGINNING)
            case "/open":
                site.open(asked)
            case _:
                raise RequestError(HTTPStatus.NOT_FOUND, "there is nothing here")
        return {}


def _lines(text: str) -> list[str]:
    """The lines of a script that was typed or opened."""
    return text.encode("utf-8", "replace").decode().replace("\r\n", "\n").removesuffix("\n").split("\n")


def _checked(line: str) -> str:
    """A line that somebody wants to be carried out. Raises RequestError for one that means nothing: it stays out."""
    (line,) = _lines(line.strip(" \t\r\n"))
    raw = line.encode()
    try:
        grammar.parse(raw)
    except grammar.CommandError as error:
        advice = grammar.mend(raw)
        raise RequestError(HTTPStatus.OK, f"{error}; {advice}" if advice else f"{error}") from error
    return line


# -- from the start to the end -------------------------------------------------------------------------------


def play(script: str | None, port: int, gossip_interval: float, show: Callable[[str], None]) -> int:
    """Serve the page until Ctrl-C, or until nobody has looked at it for long. Returns the exit status.

    *show* is called with an address that works once, for a browser.
    """
    try:
        beginning = BEGINNING if script is None else Path(script_path(script)).read_bytes()
    except OSError as error:
        return _fail(f"{script}: {error.strerror}")
    live = Live(lambda: Run(gossip_interval=gossip_interval), gossip_interval > 0)
    try:
        try:
            site = Site(live, port)
        except OSError as error:
            return _fail(f"port {port}: {error.strerror}")
        try:
            site.open(beginning)
        except NotTextError as error:
            return _fail(f"{script}: {error}")
        print(f"{site.address}\nis the page, on this machine only. Ctrl-C ends the cluster.", flush=True)
        threading.Thread(target=site.serve_forever, daemon=True).start()
        show(site.ticket_address)
        while live.is_watched or time.monotonic() < site.last_sign + ALONE_SECONDS:
            time.sleep(1.0)
        print("Nobody has looked at the page for ten minutes, so the cluster has ended.", flush=True)
    except KeyboardInterrupt:
        print(file=sys.stderr)  # behind the ^C of the terminal
    finally:
        live.close()
    return 0


def _fail(why: str) -> int:
    print(f"error: {why}", file=sys.stderr)
    return 2
