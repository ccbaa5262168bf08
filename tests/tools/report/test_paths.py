"""Tests that reports and exports have no absolute paths."""

from pathlib import Path

import pytest
from support.batches import PADDING
from support.pages import data_of, report

from control.language.examples import script_path
from scripts.dev.driver import run
from tools.report.paths import short_names


@pytest.mark.parametrize(
    "names",
    [
        {"/home/ada/a.txt": "a.txt", "tests/b.txt": "tests/b.txt", "standard input": "standard input"},
        {"/home/ada/old/trace": "old/trace", "/home/ada/new/trace": "new/trace"},
        {"/home/ada/a.txt": "ada/a.txt", "a.txt": "a.txt"},
        {script_path("tour"): "tour"},
    ],
)
def test_short_names(names: dict[str, str]) -> None:
    assert short_names(names) == names


@pytest.mark.long
def test_no_output_has_a_folder(tmp_path: Path) -> None:
    home = tmp_path / "Ada Lovelace"
    scripts = {
        home / "one" / "s.txt": PADDING + "joinServer 0\njoinClient 5 0\nput 5 /etc/key /usr/value\nget 5 /etc/key\n",
        home / "two" / "s.txt": "nonsense\nprintStore 7\njoinServer 1\n",
    }
    for path, text in scripts.items():
        path.parent.mkdir(parents=True)
        path.write_text(text)
    (home / "data").mkdir()
    (home / "data" / "server-1").touch()  # joinServer fails, and names this file
    result = run("", f"--trace={home}/trace", "--data-dir", str(home / "data"), *map(str, scripts))
    assert f"{home}/data/server-1" in result.stderr
    page, svg, log = (tmp_path / name for name in ("page.html", "diagram.svg", "shiviz.log"))
    assert report(home / "trace", "-o", page, "--svg", svg, "--shiviz", log).returncode == 0
    assert "<title>one/s.txt, two/s.txt</title>" in page.read_text("utf-8")
    for text in (page.read_text("utf-8") + data_of(page), svg.read_text("utf-8"), log.read_text("utf-8")):
        assert "Lovelace" not in text
        assert tmp_path.name not in text
        assert "two/s.txt: line 2" in text
        assert "/etc/key /usr/value" in text
