"""How the `daadkvs play` command starts and stops."""

import json
import os
import signal
import subprocess
from pathlib import Path

import pytest
from support.pages import data_of
from support.playing import INITIAL_LINES, PLAY, SLOW_PUT, PlayProcess, played

from scripts.dev.driver import ROOT, processes, wait_until


def test_browser_gets_a_one_time_ticket(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The child interpreters, including the one that opens the browser, ignore modules in the current folder."""
    browser, url, temporary = tmp_path / "browser", tmp_path / "url", tmp_path / "t"
    browser.write_text('#!/bin/sh\nprintf %s "$1" > url.part && mv url.part url\n')
    browser.chmod(0o755)
    temporary.mkdir()
    (tmp_path / "signal.py").write_text("open('imported', 'w').close()\n")
    monkeypatch.setenv("BROWSER", str(browser))
    with played(temporary, command=PLAY, cwd=tmp_path) as play:
        wait_until(url.exists, "the browser")
        assert play.secret not in url.read_text()
        ticket = {"ticket": url.read_text().partition("#ticket=")[2]}
        assert play.request("POST", "/ticket", {"ticket": "x"}).status == 403
        assert json.loads(play.request("POST", "/ticket", ticket).body) == {"secret": play.secret}
        assert play.request("POST", "/ticket", ticket).status == 403
        play.until_done()
        assert play.request("GET", play.post("hello")["report"]).status == 200
    assert not (tmp_path / "imported").exists()


@pytest.mark.long
@pytest.mark.parametrize("signum", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGKILL])
def test_signal_stops_the_cluster(signum: signal.Signals, play: PlayProcess) -> None:
    cluster = play.cluster()
    assert len(processes(cluster)) > INITIAL_LINES
    play.process.send_signal(signum)
    play.process.wait()
    wait_until(lambda: not processes(cluster) and not cluster.exists(), "the end of the cluster")


@pytest.mark.long
@pytest.mark.parametrize(
    ("signum", "status"), [(signal.SIGINT, 0), (signal.SIGTERM, -signal.SIGTERM), (signal.SIGHUP, -signal.SIGHUP)]
)
def test_signal_aborts_a_slow_command(signum: signal.Signals, status: int, play: PlayProcess) -> None:
    cluster = play.cluster()
    play.start(*SLOW_PUT)
    play.process.send_signal(signum)
    assert play.process.wait() == status
    assert not cluster.exists()


@pytest.mark.long
def test_signal_waits_for_a_replaced_cluster(tmp_path: Path) -> None:
    """The replaced master is frozen until the new cluster has stopped."""
    with played(tmp_path) as play:
        play.do("joinServer 20")
        (replaced,) = play.masters()
        os.kill(replaced, signal.SIGSTOP)
        try:
            play.post("undo")
            wait_until(lambda: len(play.masters()) == 2, "the new cluster")
            play.process.send_signal(signal.SIGTERM)
            wait_until(lambda: play.masters().keys() <= {replaced}, "the end of the new cluster")
        finally:
            os.kill(replaced, signal.SIGCONT)
        play.process.wait()
        assert [*tmp_path.iterdir()] == []


@pytest.mark.long
def test_nohup(tmp_path: Path) -> None:
    with played(tmp_path, command=("sh", "-c", 'trap "" HUP; exec "$@"', "sh", *PLAY, "--no-browser")) as play:
        play.process.send_signal(signal.SIGHUP)
        assert play.do("get 10 k")[-1]["answer"] == "ERR_KEY"


@pytest.mark.long
def test_startup_errors(play: PlayProcess, tmp_path: Path) -> None:
    def error(*options: str) -> str:
        result = subprocess.run([*PLAY, "--no-browser", *options], capture_output=True, text=True, check=False)
        assert (result.returncode, result.stdout) == (2, "")
        return result.stderr

    assert error(f"--port={play.port}") == f"error: port {play.port}: Address already in use\n"
    assert error("missing.txt") == "error: missing.txt: No such file or directory\n"
    (tmp_path / "text.docx").write_bytes(b"PK\x03\x04")
    assert "this is a zip archive" in error(str(tmp_path / "text.docx"))
    (tmp_path / "latin-1.txt").write_bytes(b"# m\xfcde\nput 5 m\xfcde x\nget 5 m\xf6de\n")
    assert error(str(tmp_path / "latin-1.txt")).endswith(": line 2 is not valid UTF-8; save the file as UTF-8\n")


@pytest.mark.long
def test_pages_show_no_path_of_this_machine(tmp_path: Path) -> None:
    (script := tmp_path / "mine.txt").write_text("joinServer 0\n")
    (tmp_path / "t").mkdir()
    with played(tmp_path / "t", str(script)) as play:
        play.until_done()
        update, report = play.post("news", seen=0), tmp_path / "report.html"
        report.write_bytes(play.request("GET", play.post("hello")["report"]).body)
    assert update["title"] == "mine.txt"
    for text in (json.dumps(update), report.read_text(), data_of(report)):
        assert str(tmp_path) not in text and str(ROOT) not in text


def test_comments_need_not_be_utf8(tmp_path: Path) -> None:
    (script := tmp_path / "script.txt").write_bytes(b"# m\xfcde\n\xc2\xa0# \xff\n")
    (tmp_path / "t").mkdir()
    with played(tmp_path / "t", str(script)) as play:
        assert [entry["type"] for entry in play.until_done()] == ["skipped"] * 2
