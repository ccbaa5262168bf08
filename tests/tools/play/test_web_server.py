"""The server behind the page of `daadkvs play`: whom it answers, what it carries out, and how it ends."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from support.playing import Played, played

from tools.dev.driver import ROOT, processes, run, wait_until

BEGUN = 8
"""How many lines the script has that it begins with."""


@pytest.fixture(scope="module")
def play(tmp_path_factory: pytest.TempPathFactory) -> Played:
    with played(tmp_path_factory.mktemp("play")) as found:
        yield found


# -- who is answered ---------------------------------------------------------------------------------------------------


def test_only_the_secret_opens_it(play: Played) -> None:
    assert re.fullmatch(r"http://127\.0\.0\.1:\d+/#[\w-]{32}", play.address)
    assert play.request("POST", "/hello", {})[0] == 403
    assert play.request("POST", "/hello", {}, Daadkvs_Secret=play.secret[:-1] + "+")[0] == 403
    assert play.request("POST", "/news", {"seen": 0}, Daadkvs_Secret="ä".encode().decode("latin-1"))[0] == 403
    assert play.request("POST", "/hello", {}, Daadkvs_Secret=play.secret)[0] == 200
    assert play.request("GET", "/report-x")[0] == 404


def test_other_pages_and_other_names_are_refused(play: Played) -> None:
    port = play.host.partition(":")[2]
    mine = {"Daadkvs_Secret": play.secret}
    assert play.request("POST", "/hello", {}, Origin=f"http://{play.host}", **mine)[0] == 200
    for origin in ("http://example.org", "null", f"http://localhost:{port}"):
        assert play.request("POST", "/hello", {}, Origin=origin, **mine)[0] == 403
    for host in ("example.org", f"example.org:{port}", f"localhost:{port}"):
        assert play.request("POST", "/hello", {}, Host=host, **mine)[0] == 403
        assert play.request("GET", "/", Host=host)[0] == 403


def test_the_page_stands_in_no_frame_and_loads_nothing_from_elsewhere(play: Played) -> None:
    play.until_done(BEGUN)
    report = play.ask("hello")["report"]
    for path in ("/", "/play.js", "/elements.js", "/nothing", report):
        _, headers, _ = play.request("GET", path)
        assert "frame-ancestors 'none'" in headers["Content-Security-Policy"] and headers["X-Frame-Options"] == "DENY"
    assert "default-src 'none'" in play.request("GET", "/")[1]["Content-Security-Policy"]
    assert play.request("GET", report)[1]["Content-Security-Policy"].startswith("sandbox allow-scripts ")


@pytest.mark.parametrize(
    "path", ["/../live_cluster.py", "/%2e%2e/live_cluster.py", "//etc/passwd", "/page/play.js", "/live_cluster.py"]
)
def test_there_is_nothing_but_the_parts_of_the_page(path: str, play: Played) -> None:
    assert play.request("GET", path)[0] == 404


@pytest.mark.parametrize(
    ("path", "body"),
    [("do", b"{"), ("do", b"[]"), ("do", b"{}"), ("news", b'{"seen": "x"}'), ("lesson", b'{"name": "x"}')],
)
def test_what_is_not_understood_is_refused_and_changes_nothing(path: str, body: bytes, play: Played) -> None:
    assert play.request("POST", f"/{path}", body, Daadkvs_Secret=play.secret)[0] == 400
    assert len(play.until_done(BEGUN)) == BEGUN


def test_a_ticket_counts_once(tmp_path: Path) -> None:
    """What the browser is called with can be seen by others."""
    program = (
        "from tools.play import web_server; web_server.play(None, 0, 0.0, lambda address: print(address, flush=True))"
    )
    with played(tmp_path, program=program) as play:
        assert play.process.stdout is not None
        opened = next(line for line in play.process.stdout if "#ticket=" in line)
        assert play.secret not in opened
        ticket = {"ticket": opened.strip().partition("#ticket=")[2]}
        assert play.request("POST", "/ticket", {"ticket": "x"})[0] == 403
        assert json.loads(play.request("POST", "/ticket", ticket)[2]) == {"secret": play.secret}
        assert play.request("POST", "/ticket", ticket)[0] == 403


# -- what it carries out -----------------------------------------------------------------------------------------------


def test_the_script_prints_the_same_elsewhere(tmp_path: Path) -> None:
    with played(tmp_path) as play:
        typed = ["put 10 colour red", "stabilize", "breakConnection 0 3", "put 10 colour blue", "joinClient 10 3"]
        typed += ["breakConnection 10 0", "get 10 colour", "get 10 shape", "printStore 0", "killServer 7", "# a note"]
        play.ask("do", {"lines": typed})
        entries = play.until_done(BEGUN + len(typed))
    assert entries[14]["why"][0].startswith("Client 10 had itself put colour = blue in line 12.")
    assert entries[17]["error"] == "server 7 is not running"
    script = "".join(f"{entry['text']}\n" for entry in entries)
    assert script.startswith("# Made with daadkvs play. This prints the same: ./master --gossip-interval 0 FILE\n")
    printed = [f"{entry['key']}:{entry['answer']}" for entry in entries if "answer" in entry]
    printed += [f"{key}:{value}" for entry in entries for key, value in entry.get("store", ())]
    result = run(script, "--gossip-interval", "0")
    assert result.stdout.decode().splitlines() == printed == ["colour:ERR_DEP", "shape:ERR_KEY", "colour:blue"]
    assert result.errors == ["error: line 18: killServer: server 7 is not running"]


def test_from_an_earlier_line_on_all_begins_anew(tmp_path: Path) -> None:
    with played(tmp_path) as play:
        play.ask("do", {"lines": ["put 10 colour red", "put 10 colour blue"]})
        play.until_done(BEGUN + 2)
        play.ask("do", {"lines": ["get 10 colour"], "after": BEGUN + 1})
        play.forget()
        *_, last = play.until_done(BEGUN + 2)
        assert (last["text"], last["answer"], last["version"]) == ("get 10 colour", "red", BEGUN + 1)
        assert (play.news["count"], play.news["age"], play.news["kept"]) == (BEGUN + 2, 2, BEGUN + 1)


def test_lines_that_are_carried_out_again_keep_what_is_known_of_them(tmp_path: Path) -> None:
    with played(tmp_path) as play:
        typed = ["put 10 colour red", "", "stabilize", "killServer 9", "killServer 1", "put 10 colour blue"]
        play.ask("do", {"lines": typed})
        before = play.until_done(BEGUN + len(typed))
        play.ask("do", {"lines": ["get 11 colour", "joinServer 1", "printStore 0"], "after": len(before)})
        *again, get, revived, store = play.until_done(len(before) + 3)
        assert again == before
        assert (get["answer"], get["version"], store["store"]) == ("red", BEGUN + 1, [["colour", "blue"]])
        assert revived["changes"][0]["servers"]["1"] == [0, 2, 3, 4]


def test_after_a_death_from_outside_each_line_is_looked_at_anew(tmp_path: Path) -> None:
    with played(tmp_path) as play:
        before = play.until_done(BEGUN)
        os.kill(processes(play.cluster())["server 2"], signal.SIGKILL)
        play.ask("do", {"lines": ["printStore 2"]})
        assert play.until_done(BEGUN + 1)[-1]["error"] == "server 2 is not running"
        play.ask("do", {"lines": ["printStore 2"], "after": BEGUN})
        play.forget()
        *again, last = play.until_done(BEGUN + 1)
        assert [entry["changes"] for entry in again] == [entry["changes"] for entry in before]
        assert last["store"] == []


def test_what_is_mistyped_is_no_line(play: Played) -> None:
    assert play.ask("do", {"lines": ["putt 10 k v"]}) == {"refused": "unknown command: putt; did you mean put?"}
    assert play.ask("do", {"lines": ["status"]})["refused"].startswith("unknown command: status")
    assert play.ask("news", {"seen": 0})["count"] == BEGUN


def test_a_lesson_asks_before_it_tells(tmp_path: Path) -> None:
    with played(tmp_path, "2-sessions") as play:
        states = [entry["state"] for entry in play.ask("news", {"seen": 0})["entries"].values()]
        assert 0 in states
        texts = [entry["text"] for entry in play.until_done(7)]
        assert texts[1] == "# Session guarantees" and not any(line.startswith("join") for line in texts)
        for _ in range(3):
            play.ask("go-on")
        entries = play.until_done(26)
        assert [entry["answer"] for entry in entries if "answer" in entry] == ["ERR_DEP"]
        assert [entry["text"].startswith("# Answer: ") for entry in entries].count(True) == 1


def test_a_server_that_dies_by_itself_is_seen(tmp_path: Path) -> None:
    with played(tmp_path) as play:
        play.until_done(BEGUN)
        os.kill(processes(play.cluster())["server 2"], signal.SIGKILL)

        def is_seen() -> bool:
            play.hear()
            last = play.until_done(BEGUN)[-1]
            return (
                last["changes"][-1].get("events") == ["server 2 died"] and last["changes"][-1]["servers"]["2"] is None
            )

        wait_until(is_seen, "the death")


# -- how it ends -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("signum", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGKILL])
def test_the_cluster_ends_with_the_program(signum: signal.Signals, tmp_path: Path) -> None:
    with played(tmp_path) as play:
        play.until_done(BEGUN)
        cluster = play.cluster()
        assert len(processes(cluster)) > BEGUN
        play.process.send_signal(signum)
        play.process.wait()
        wait_until(lambda: not processes(cluster) and not cluster.exists(), "the end of the cluster")


@pytest.mark.long
def test_a_cluster_that_nobody_looks_at_ends(tmp_path: Path) -> None:
    program = "from tools.play import web_server; web_server.ALONE_SECONDS = 1.5; web_server.play(None, 0, 0.0, str)"
    with played(tmp_path, program=program) as play:
        play.until_done(BEGUN)
        cluster = play.cluster()
        assert play.process.wait() == 0
        assert not processes(cluster) and not cluster.exists()


def test_a_port_that_is_taken_and_a_script_that_is_none(play: Played, tmp_path: Path) -> None:
    def said(*options: str) -> str:
        command = [sys.executable, str(ROOT / "scripts" / "play.py"), "--no-browser", *options]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert (done.returncode, done.stdout) == (2, "")
        return done.stderr

    port = play.host.partition(":")[2]
    assert said("--port", port) == f"error: port {port}: Address already in use\n"
    assert said("missing.txt") == "error: missing.txt: No such file or directory\n"
    (tmp_path / "text.docx").write_bytes(b"PK\x03\x04")
    assert "this is a zip archive, or a document of Word" in said(str(tmp_path / "text.docx"))
