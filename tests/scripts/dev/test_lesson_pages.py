"""The pages in docs/lessons/ match the scripts in examples/."""

import gzip
import os
import re
import subprocess
import xml.etree.ElementTree as ElementTree
from pathlib import Path

import pytest

from control.language.grammar import COMMANDS
from scripts.dev.driver import ROOT
from scripts.dev.lesson_pages import PAGES, render_diagram, render_page, run_lesson, scripts
from tools.report import svg

pytestmark = pytest.mark.long

SCRIPTS = scripts()
TRACED = [script for script in SCRIPTS if script.stem != "8-rumours"]


def visible_code(page: str) -> list[str]:
    """Return the lines of the code blocks that are not collapsed."""
    visible = re.sub("<details.*?</details>", "", page, flags=re.DOTALL)
    return "".join(re.findall(r"```text\n(.*?)```", visible, re.DOTALL)).splitlines()


@pytest.mark.parametrize("script", SCRIPTS, ids=lambda path: path.stem)
def test_page_is_up_to_date(script: Path, tmp_path: Path) -> None:
    """If this fails after an intended change, run `make pages`."""
    lesson = run_lesson(script, tmp_path)
    assert render_page(lesson) == (PAGES / f"{script.stem}.md").read_text("utf-8")
    assert render_diagram(lesson) == (PAGES / f"{script.stem}.svg").read_text("utf-8")


@pytest.mark.parametrize("script", SCRIPTS, ids=lambda path: path.stem)
def test_output_is_collapsed(script: Path) -> None:
    page = (PAGES / f"{script.stem}.md").read_text("utf-8").partition("## What happened")[0]
    assert page.count("<details") == page.count("</details>") > 0
    listed = visible_code(page)
    assert listed and all(line[0] == "#" or line.split(" ")[0] in COMMANDS for line in listed)
    asked = re.findall(r"What will lines? ([\d, and]+) print", page)
    numbers = [number for question in asked for number in re.findall(r"\d+", question)]
    source = script.read_text("utf-8").splitlines()
    printing = [str(n) for n, line in enumerate(source, 1) if line.split(" ")[0] in ("get", "printStore")]
    assert {*numbers} >= {*printing}


def test_verdict_cites_lines_of_the_script() -> None:
    verdict = " ".join((PAGES / "6-lost-disk.md").read_text("utf-8").partition("unknown: ")[2].split())
    source = (ROOT / "examples" / "6-lost-disk.txt").read_text("utf-8").splitlines()
    cited = [source[int(number) - 1] for number in re.findall(r"line (\d+):", verdict)]
    assert cited == ["joinServer 1", "printStore 1", "put 11 well known", "stabilize"]


@pytest.mark.parametrize("script", TRACED, ids=lambda path: path.stem)
def test_code_blocks_equal_script(script: Path) -> None:
    page = (PAGES / f"{script.stem}.md").read_text("utf-8").partition("## What happened")[0]
    copied = [line for line in visible_code(page) if line[0] != "#"]
    assert copied == [line for line in script.read_text("utf-8").splitlines() if line and line[0] != "#"]


@pytest.mark.parametrize("script", TRACED, ids=lambda path: path.stem)
def test_diagram_has_every_command(script: Path) -> None:
    picture = ElementTree.parse(PAGES / f"{script.stem}.svg")
    texts = [text.text or "" for text in picture.iter("{http://www.w3.org/2000/svg}text")]
    commands = [line for line in script.read_text("utf-8").splitlines() if line and not line.startswith("#")]
    shown = iter(texts)
    for command in commands:
        assert any(re.match(re.escape(drawn).replace("…", ".*"), command) and drawn for drawn in shown), command


@pytest.mark.parametrize("script", TRACED, ids=lambda path: path.stem)
def test_caption_explains_exactly_what_is_drawn(script: Path) -> None:
    caption = " ".join((PAGES / f"{script.stem}.md").read_text("utf-8").partition("## What happened")[2].split())
    picture = (PAGES / f"{script.stem}.svg").read_text("utf-8")
    markup = {
        "only a clock": f'stroke="{svg.GREEN}" stroke-width="1" ',
        "dashed green line": f'stroke="{svg.GREEN}" stroke-dasharray',
        "bands": "<title>partition",
        "red circle": f'{svg.CIRCLE}" fill="{svg.RED}"',
        "red square": f'{svg.SQUARE}" fill="{svg.RED}"',
        "brown square": f'{svg.SQUARE}" fill="{svg.BROWN}"',
        "red cross": "is dead",
        "diamonds": svg.TWO_DIAMONDS,
        "purple Y": svg.WYE,
    }
    assert {name for name in markup if name in caption} == {name for name in markup if markup[name] in picture}


def test_each_lesson_links_to_the_next_in_the_contents() -> None:
    names = re.findall(r"\(lessons/(.+?)\)", (ROOT / "docs" / "contents.md").read_text("utf-8"))
    assert len(names) == len(SCRIPTS)
    for name, following in zip(names, [*names[1:], "../protocol.md"], strict=True):
        assert f"]({following})" in (PAGES / name).read_text("utf-8").splitlines()[-1]


@pytest.mark.skipif(not (ROOT / ".venv" / "ready").exists(), reason="needs .venv: make")
def test_make_lesson_keeps_report_on_failure(tmp_path: Path) -> None:
    folder = tmp_path / "lesson"

    def make(*variables: str, script: str = "") -> subprocess.CompletedProcess[str]:
        command = ["make", "-C", str(ROOT), "lesson", f"LESSON={folder}", *variables]
        environment = {name: value for name, value in os.environ.items() if not name.startswith("MAKE")}
        return subprocess.run(command, input=script, env=environment, capture_output=True, text=True, check=False)

    done = make("SCRIPT=-", script="joinServer 1\nstabilize\n")
    assert done.returncode == 0, done.stderr
    assert "valid: 2 operations" in done.stdout
    assert (folder / "report.html").exists()
    (tmp_path / "archive").write_bytes(gzip.compress(b"joinServer 0\n"))
    for wrong in ("SCRIPT=/nope", f"SCRIPT={tmp_path / 'archive'}", "ARGS=--nope"):
        assert make(wrong).returncode
        assert (folder / "report.html").exists()
        assert (folder / "script").read_text() == "joinServer 1\nstabilize\n"
    (tmp_path / "other").write_text("joinServer 7\n")
    done = make(f"SCRIPT={tmp_path / 'other'}")
    assert "valid: 1 operation" in done.stdout
    assert {path.name for path in folder.iterdir()} == {
        ".daadkvs-outputs",
        "script",
        "history",
        "trace",
        "printed",
        "report.html",
    }
