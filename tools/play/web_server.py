"""The HTTP server of `daadkvs play`, and its access control.

The server listens on 127.0.0.1 only, but any local user and any page in a browser can reach that. Every request must
therefore carry the secret in a header, except those for the static files. The page reads the secret from the fragment
of its URL, which browsers never send. The URL passed to the browser on its command line is visible in `ps`, so it holds
a *ticket* instead, which can be exchanged for the secret once.

The Host header must be a loopback name; otherwise a remote page could reach the server under its own name (DNS
rebinding). Any port is accepted, so that forwarding works. Origin must match Host. Framing is forbidden, to prevent
clickjacking.
"""

import hmac
import html
import json
import re
import secrets
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer
from typing import Any, NamedTuple
from urllib.parse import unquote

from base.formats.commands import UnsupportedCommandError
from base.system.display import capital
from base.system.nesting import load_json
from base.system.text import NotTextError
from daadkvs import DaadkvsError
from tools.play.api import InputError, PlayApi
from tools.play.live_cluster import Json

CONTENT_TYPES = {".html": "text/html", ".js": "text/javascript", ".css": "text/css"}

STATIC_FILES = {path.name: path for path in Path(__file__).with_name("page").iterdir() if path.suffix in CONTENT_TYPES}
SHARED_MODULES = ("report/page/clicks.js", "report/page/focus.js", "report/page/omissions.js")
STATIC_FILES |= {name: Path(__file__).parents[1] / name for name in SHARED_MODULES}

LOOPBACK_HOST = re.compile(r"(localhost|127(\.[0-9]{1,3}){3}|\[::1\])(:[0-9]{1,5})?", re.IGNORECASE)

MAX_SAFE_INTEGER = 2**53 - 1
"""As in JavaScript."""

MAX_REQUEST_BYTES = 16 << 20

IDLE_SECONDS = 600.0
"""How long the server runs without an open page. A hidden tab sends a heartbeat every minute."""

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
"""A report has inline scripts. The sandbox gives it its own origin, so they cannot reach this server."""

ERROR_PAGE = """\
<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Daadkvs play</title>
<h1>Daadkvs cannot show this page</h1>
<p>{}.</p>
"""


class RequestError(Exception):
    """A request is refused with an HTTP status and a message for the user."""

    def __init__(self, status: HTTPStatus, message: str) -> None:
        super().__init__(message)
        self.status = status


class Response(NamedTuple):
    """A body, and the headers that differ from `HEADERS`."""

    body: bytes
    content_type: str
    headers: dict[str, str]


class WebServer(ThreadingTCPServer):
    """Serves the page. It is not an HTTPServer, whose reverse DNS lookup can stall for half a minute on macOS."""

    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 64  # a browser fetches the page's modules in parallel

    def __init__(self, api: PlayApi, port: int) -> None:
        """Listen on *port*, or on any free port if it is 0. Raises OSError."""
        super().__init__(("127.0.0.1", port), _Handler)
        self.api = api
        self.secret = secrets.token_urlsafe(24)
        self.report_path = f"/report-{secrets.token_urlsafe(24)}"
        """Unguessable, because a new tab cannot send the secret in a header."""
        self.last_request = time.monotonic()
        self._ticket: str | None = secrets.token_urlsafe(24)
        root = f"http://127.0.0.1:{self.server_address[1]}/"
        self.url = f"{root}#{self.secret}"
        self.ticket_url = f"{root}#ticket={self._ticket}"

    def serve_until_idle(self, idle_seconds: float = IDLE_SECONDS) -> None:
        """Serve requests until no page has been open for *idle_seconds*."""
        threading.Thread(target=self.serve_forever, daemon=True).start()
        while self.api.script.is_watched or time.monotonic() < self.last_request + idle_seconds:
            time.sleep(min(1.0, idle_seconds))
        self.shutdown()

    def redeem(self, ticket: str) -> str:
        """Exchange the ticket for the secret. Raises RequestError."""
        if self._ticket is None or not _matches(ticket, self._ticket):
            raise RequestError(HTTPStatus.FORBIDDEN, "this address works only once; open the one shown in the terminal")
        self._ticket = None
        return self.secret

    def handle_error(self, request: Any, client_address: Any) -> None:
        error = sys.exception()
        if not isinstance(error, OSError):  # closing a tab during a reply causes an OSError
            print(f"error: internal error: {error!r}", file=sys.stderr)


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    wbufsize = -1  # send the headers and the body together
    timeout = 120
    server: WebServer

    def log_message(self, *_: Any) -> None:
        """Keep the terminal free of access logs."""

    def do_GET(self) -> None:
        self._respond(self._get, _error_page)

    def do_POST(self) -> None:
        self._respond(self._post, _refusal)

    def _respond(self, handle: Callable[[], Response], refuse: Callable[[Exception], Response]) -> None:
        try:
            self._check_origin()
            status, response = HTTPStatus.OK, handle()
        except RequestError as error:
            status, response = error.status, refuse(error)
            response.headers["Connection"] = "close"  # the request's body may be unread
        self.send_response(status)
        for name, value in (HEADERS | response.headers).items():
            self.send_header(name, value)
        self.send_header("Content-Type", f"{response.content_type}; charset=utf-8")
        self.send_header("Content-Length", str(len(response.body)))
        self.end_headers()
        self.wfile.write(response.body)

    def _check_origin(self) -> None:
        host = self.headers.get("Host", "")
        if not LOOPBACK_HOST.fullmatch(host):
            raise RequestError(
                HTTPStatus.FORBIDDEN,
                "play answers only at localhost or 127.0.0.1. Open the address shown in the terminal. "
                "From another machine, forward the port first, for example with ssh -L",
            )
        if self.headers.get("Origin") not in (None, f"http://{host}"):
            raise RequestError(HTTPStatus.FORBIDDEN, "requests from other sites are not allowed")

    def _get(self) -> Response:
        path = self.path.partition("?")[0]
        if _matches(path, self.server.report_path):
            return Response(self._report(), "text/html", {"Content-Security-Policy": REPORT_POLICY})
        if path == "/favicon.ico":  # requested for the sandboxed report
            return Response(b"", "image/x-icon", {"Cross-Origin-Resource-Policy": "cross-origin"})
        file = STATIC_FILES.get(path.removeprefix("/") or "play.html")
        if file is None:
            raise RequestError(HTTPStatus.NOT_FOUND, "there is no such page")
        return Response(file.read_bytes(), CONTENT_TYPES[file.suffix], {})

    def _report(self) -> bytes:
        with tempfile.TemporaryDirectory(prefix="daadkvs-") as folder:
            path = Path(folder, "report.html")
            try:
                self.server.api.script.report(str(path), self.server.api.title)
            except DaadkvsError as error:
                raise RequestError(HTTPStatus.CONFLICT, str(error)) from error
            return path.read_bytes()

    def _post(self) -> Response:
        size = self.headers.get("Content-Length", "")
        if not size.isdecimal() or int(size) > MAX_REQUEST_BYTES:
            message = f"a request may have at most {MAX_REQUEST_BYTES >> 20} MiB"
            raise RequestError(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, message)
        try:
            return _json(self._dispatch(self.rfile.read(int(size))))
        except (InputError, NotTextError, UnsupportedCommandError) as error:  # a user's mistake is not an HTTP error
            return _refusal(error)
        except (ValueError, TypeError, LookupError, AttributeError, OverflowError) as error:
            raise RequestError(HTTPStatus.BAD_REQUEST, f"malformed request: {error}") from error

    def _dispatch(self, body: bytes) -> Json:
        server = self.server
        path, _, query = self.path.partition("?")
        if path == "/ticket":
            return {"secret": server.redeem(str(load_json(body)["ticket"]))}
        if not _matches(self.headers.get("Daadkvs-Secret", ""), server.secret):
            raise RequestError(
                HTTPStatus.FORBIDDEN, "open the address shown in the terminal, including the part after #"
            )
        server.last_request = time.monotonic()
        if path == "/hello":
            return {"report": server.report_path, **server.api.contents()}
        if path == "/open":
            server.api.open(body, unquote(query), adjusts_gossip=True)
            return {}
        reply = server.api.handle(path, load_json(body))
        if reply is None:
            raise RequestError(HTTPStatus.NOT_FOUND, "there is no such request")
        return reply


def _matches(given: str, secret: str) -> bool:
    return hmac.compare_digest(given.encode(), secret.encode())


def _json(reply: Json) -> Response:
    return Response(json.dumps(_with_exact_integers(reply)).encode(), "application/json", {})


def _with_exact_integers(value: object) -> object:
    """Turn the integers that JavaScript would round, such as an id of 18 digits, into strings."""
    match value:
        case int() if value > MAX_SAFE_INTEGER:
            return str(value)
        case dict():
            return {key: _with_exact_integers(item) for key, item in value.items()}
        case list() | tuple():
            return [_with_exact_integers(item) for item in value]
        case _:
            return value


def _refusal(error: Exception) -> Response:
    return _json({"refused": str(error)})


def _error_page(error: Exception) -> Response:
    return Response(ERROR_PAGE.format(html.escape(capital(str(error)))).encode(), "text/html", {})
