"""Tests for `daadkvs lesson`."""

import re
import sys
from pathlib import Path

import pytest
from support import forking
from support.pages import data_of

from scripts.dev.driver import ROOT


@pytest.mark.long
def test_make_lesson(tmp_path: Path) -> None:
    for options, title in (
        (["ARGS=--operations 60 --kill-every 20"], "a random script"),
        (["SCRIPT=examples/tour.txt"], "examples/tour.txt"),
    ):
        done = forking.run(
            ["make", "lesson", f"LESSON={tmp_path}/lesson", *options],
            cwd=ROOT,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stderr
        assert re.search(r"History: \S+/history\nvalid: \d+ operations\n", done.stdout)
        files = {path.name for path in (tmp_path / "lesson").iterdir()}
        assert files == {"script", "printed", "history", "trace", "report.html", ".daadkvs-outputs"}
        assert f"<title>{title}</title>" in (tmp_path / "lesson" / "report.html").read_text("utf-8")
    assert (tmp_path / "lesson" / "printed").read_text().startswith("colour:ERR_DEP\n")


def test_script_from_stdin(tmp_path: Path) -> None:
    command = [sys.executable, str(ROOT / "scripts" / "lesson.py"), "-"]
    result = forking.run(command, input="joinServer 0\n", cwd=tmp_path, capture_output=True, text=True, check=True)
    assert result.stdout.startswith(
        "Report: lesson/report.html\nOutput: lesson/printed\nHistory: lesson/history\nvalid"
    )
    assert "<title>standard input</title>" in (tmp_path / "lesson" / "report.html").read_text("utf-8")


@pytest.mark.long
def test_titles_have_no_folders(tmp_path: Path) -> None:
    (tmp_path / "mine.txt").write_text("joinServer 0\n")
    for command in (
        ["lesson.py", f"{tmp_path}/mine.txt", "-o", f"{tmp_path}/a"],
        ["report.py", f"{tmp_path}/a/trace", f"{tmp_path}/a/trace", "-o", "two.html"],
    ):
        program = str(ROOT / "scripts" / command[0])
        forking.run([sys.executable, program, *command[1:]], cwd=tmp_path, capture_output=True, check=True)
    for page, title in ((tmp_path / "a" / "report.html", "mine.txt"), (tmp_path / "two.html", "trace and trace")):
        assert f"<title>{title}</title>" in page.read_text("utf-8")
        assert str(tmp_path) not in page.read_text("utf-8") + data_of(page)
