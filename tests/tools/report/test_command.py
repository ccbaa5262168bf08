"""Tests for the options and errors of `daadkvs report`."""

import re
import shutil
import subprocess
import sys
import xml.etree.ElementTree as ElementTree
from pathlib import Path
from typing import Any

import pytest
from support import forking
from support.grades import hand_in
from support.pages import report

from scripts.dev.browser import FLAGS
from scripts.dev.driver import ROOT, run, wait_until


@pytest.mark.long
@pytest.mark.parametrize("option", ["--history", "--script"])
def test_file_from_another_run(option: str, trace: Path, tmp_path: Path) -> None:
    other = tmp_path / "other"
    other.write_text(
        "joinServer 5\n" * 9
        if option == "--script"
        else (
            '{"history": 1}\n{"index": 0, "type": "ok", "process": 10, "f": "put", "value": ["k", "v"], "time": 1,'
            ' "server": 0, "timestamp": 7}\n'
        )
    )
    done = report(trace, option, other, "-o", tmp_path / "p")
    kind = "the script of that run" if option == "--script" else "the history of another run"
    assert (done.returncode, done.stdout) == (1, "")
    assert re.fullmatch(rf"error: {other}: this is (not )?{kind}\n", done.stderr)


@pytest.mark.long
def test_options_invalid_with_two_runs(trace: Path) -> None:
    for more, text_shown in (
        (["--svg", "-"], "--svg cannot be used with two runs"),
        ([str(trace)], "at most two runs"),
    ):
        done = report(trace, trace, *more)
        assert done.returncode == 2
        assert text_shown in done.stderr


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda folder: None, "no such folder"),
        (lambda folder: folder.mkdir(), "no traces found; run a script with --trace {folder} first"),
        (lambda folder: folder.write_text(""), "no such folder"),
    ],
    ids=["missing", "empty", "a file"],
)
def test_no_traces(make: Any, message: str, tmp_path: Path) -> None:
    make(tmp_path / "trace")
    done = report(tmp_path / "trace", "-o", tmp_path / "report.html")
    assert (done.returncode, done.stdout) == (1, "")
    assert done.stderr == f"error: {tmp_path / 'trace'}: {message.format(folder=tmp_path / 'trace')}\n"
    assert not (tmp_path / "report.html").exists()


@pytest.mark.long
@pytest.mark.parametrize("garbage", [b"nonsense", b"\xc1", b"\x94\x01\x02\x03\x04", b"\x94\x01\x80\xa3run\x80" * 2])
@pytest.mark.parametrize("name", ["master.trace", "nobody.trace"])
def test_garbage_is_an_error(garbage: bytes, name: str, tmp_path: Path) -> None:
    (tmp_path / name).write_bytes(garbage)
    done = report(tmp_path, "-o", tmp_path / "report.html")
    assert done.returncode == 1
    assert re.fullmatch(rf"error: {tmp_path}(/{name})?: .*\n", done.stderr)


@pytest.mark.long
def test_open_in_a_real_browser(small_report: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The browser prints the document after the page's script has run. The file's name needs escaping in a URL."""
    if not (shell := shutil.which("chromium-headless-shell")):
        pytest.skip("needs chromium-headless-shell")
    dump = f'{shell} {" ".join(FLAGS)} --user-data-dir=profile --virtual-time-budget=20000 --dump-dom "$1"'
    hand_in(tmp_path, {"browser": f'#!/bin/sh\ncd "{tmp_path}"\n{dump} > part; mv part document\n'})
    monkeypatch.setenv("BROWSER", str(tmp_path / "browser"))
    assert report(small_report.parent / "trace", "-o", tmp_path / "run #1?.html", "--open").returncode == 0
    wait_until((tmp_path / "document").exists, "the browser")
    assert re.search(r"<html [^>]*data-ready", (tmp_path / "document").read_text())


def test_unwritable_output(small_report: Path, tmp_path: Path) -> None:
    done = report(small_report.parent / "trace", "-o", tmp_path / "missing" / "report.html")
    assert (done.returncode, done.stderr) == (
        1,
        f"error: {tmp_path / 'missing' / 'report.html'}: No such file or directory\n",
    )


def test_shiviz_writes_no_html(small_report: Path, tmp_path: Path) -> None:
    done = forking.run(
        [sys.executable, str(ROOT / "scripts/report.py"), str(small_report.parent / "trace"), "--shiviz", "out.log"],
        cwd=tmp_path,
        check=True,
        capture_output=True,
    )
    assert (done.stdout, done.stderr) == (b"", b"")
    assert [path.name for path in tmp_path.iterdir()] == ["out.log"]


@pytest.mark.long
def test_svg_escapes_control_characters(tmp_path: Path) -> None:
    """Control characters are not allowed in XML."""
    script = b"joinServer 0\njoinClient 5 0\nput 5 a&b \x1b[31m<red>\x07 \x9b\nget 5 a&b\n"
    assert run(script, "--gossip-interval", "0", "--trace", str(tmp_path / "trace")).status == 0
    command = [sys.executable, str(ROOT / "scripts" / "report.py"), str(tmp_path / "trace"), "--svg", "-"]
    drawn = forking.run(command, capture_output=True, check=True).stdout
    texts = [text.text or "" for text in ElementTree.fromstring(drawn).iter("{http://www.w3.org/2000/svg}title")]
    assert any("\\x1b[31m<red>\\x07 \\x9b" in text for text in texts), texts


@pytest.mark.long
def test_default_title(tmp_path: Path) -> None:
    names = ["one.txt", "two & three.txt"]
    for name in names:
        (tmp_path / name).write_text("joinServer 0\n")
    for arguments, title in (
        (names, "one.txt, two &amp; three.txt"),
        ([], "standard input"),
        (["one.txt", "-"], "one.txt, standard input"),
    ):
        command = [sys.executable, str(ROOT / "master.py"), "--trace", "trace", *arguments]
        forking.run(command, cwd=tmp_path, stdin=subprocess.DEVNULL, check=False, capture_output=True)
        assert report(tmp_path / "trace", "-o", tmp_path / "report.html").returncode == 0
        assert f"<title>{title}</title>" in (tmp_path / "report.html").read_text("utf-8")


@pytest.mark.long
def test_script_must_have_the_commands_that_ran(tmp_path: Path) -> None:
    long = "v" * 300
    script = f"joinServer 0\njoinClient 5 0\nput 5 k {long}1\nget 5 k\n"
    assert run(script, f"--trace={tmp_path}").status == 0
    for old, new in (("get 5 k", "printStore 0"), ("5 k\n", "5 K\n"), ("v1", "v2"), ("get", "# get"), ("get", "got")):
        (tmp_path / "other").write_text(script.replace(old, new))
        done = report(tmp_path, "--script", tmp_path / "other", "-o", tmp_path / "report.html")
        assert (done.returncode, done.stderr) == (1, f"error: {tmp_path}/other: this is not the script of that run\n")
