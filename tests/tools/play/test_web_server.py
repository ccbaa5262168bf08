"""Access control and error handling of play's web server."""

import re
import socket
from collections.abc import Iterator
from contextlib import closing

import pytest
from support.playing import INITIAL_LINES, PlayProcess, played

from scripts.dev.driver import ROOT
from tools.play.api import NEW_SCRIPT, PlayApi
from tools.play.live_script import LiveScript
from tools.play.web_server import WebServer


@pytest.fixture(scope="module")
def play(tmp_path_factory: pytest.TempPathFactory) -> Iterator[PlayProcess]:
    with played(tmp_path_factory.mktemp("play")) as process:
        process.until_done()
        yield process


def test_secret_is_required(play: PlayProcess) -> None:
    assert re.fullmatch(r"http://127\.0\.0\.1:\d+/#[\w-]{32}", play.address)
    for secret in ("", play.secret[:-1] + "+", "ä"):
        assert play.request("POST", "/hello", {}, Daadkvs_Secret=secret).status == 403
    assert play.request("POST", "/hello", {}, Daadkvs_Secret=play.secret).status == 200


@pytest.mark.parametrize("host", ["localhost", "localhost:9000", "127.0.0.1:9000", "[::1]:9000"])
def test_loopback_host_on_any_port(host: str, play: PlayProcess) -> None:
    def status(origin: str, secret: str = play.secret) -> int:
        return play.request("POST", "/hello", {}, Host=host, Origin=origin, Daadkvs_Secret=secret).status

    assert status(f"http://{host}") == 200
    assert status(f"http://{host}", secret="") == 403
    for origin in ("http://other.invalid", "null", "http://localhost:9001", f"http://{play.host}"):
        assert status(origin) == 403


@pytest.mark.long
@pytest.mark.parametrize("host", ["other.invalid:9000", "localhost.other.invalid", "127.0.0.1.other.invalid", ""])
def test_other_hosts_get_an_error_page(host: str, play: PlayProcess) -> None:
    assert play.request("POST", "/hello", {}, Host=host, Daadkvs_Secret=play.secret).status == 403
    status, headers, body = play.request("GET", "/", Host=host)
    assert (status, headers["Content-Type"]) == (403, "text/html; charset=utf-8")
    assert b"localhost or 127.0.0.1" in body


@pytest.mark.long
def test_security_headers(play: PlayProcess) -> None:
    policies = {"/": "default-src 'none'", "/nothing": "default-src 'none'", play.post("hello")["report"]: "sandbox "}
    for path, start in policies.items():
        headers = play.request("GET", path).headers
        policy = headers["Content-Security-Policy"]
        assert policy.startswith(start) and "frame-ancestors 'none'" in policy
        assert headers["X-Frame-Options"] == "DENY"


@pytest.mark.parametrize("path", ["/../api.py", "/%2e%2e/api.py", "/api.py", "/page/play.js", "/report-x"])
def test_only_the_page_is_served(path: str, play: PlayProcess) -> None:
    assert play.request("GET", path).status == 404
    assert play.request("GET", f"/{ROOT}/README.md").status == 404


@pytest.mark.parametrize(
    ("path", "body"),
    [
        ("do", b"{"),
        ("do", b"[]"),
        ("do", b"{}"),
        ("news", b'{"seen": "x"}'),
        ("news", b'{"seen": 1e999}'),
        ("lesson", b'{"name": "x"}'),
    ],
)
def test_malformed_request(path: str, body: bytes, play: PlayProcess) -> None:
    assert play.request("POST", f"/{path}", body, Daadkvs_Secret=play.secret).status == 400
    assert len(play.until_done()) == INITIAL_LINES


def test_typos_stay_out_of_the_script(play: PlayProcess) -> None:
    assert play.post("do", lines=["putt 10 k v"]) == {"refused": "unknown command: putt; did you mean put?"}
    assert play.post("do", lines=["status"])["refused"].startswith("this page has no command status")
    assert len(play.until_done()) == INITIAL_LINES


@pytest.mark.long
def test_query_of_open_is_a_file_name(play: PlayProcess) -> None:
    play.request("POST", "/open?a&b=c+d%20e.txt", NEW_SCRIPT, Daadkvs_Secret=play.secret)
    assert play.post("news", seen=0)["title"] == "a&b=c+d e.txt"


def test_starts_without_dns_and_stops_when_idle(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(socket, "gethostbyaddr", lambda _: pytest.fail("a reverse lookup can stall on macOS"))
    with closing(LiveScript(0)) as script, WebServer(PlayApi(script, {}), 0) as server:
        server.serve_until_idle(0.01)
