"""No program, and no interpreter that it starts, imports modules from the current directory."""

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

import daadkvs
from scripts.dev.driver import LIMIT_SECONDS, ROOT, wait_until

DAADKVS = [sys.executable, str(ROOT / "scripts" / "subcommands.py")]


@pytest.fixture(autouse=True)
def shadowed_modules(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Run in a directory whose files shadow common modules, and check that none of them was imported."""
    for name in ("signal", "json", "socket", "subprocess", "webbrowser", "typing", "msgpack", "model"):
        (tmp_path / f"{name}.py").write_text("open(__file__ + '.imported', 'w').close()\n")
    monkeypatch.chdir(tmp_path)
    yield
    assert list(tmp_path.glob("*.imported")) == []


def test_play(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BROWSER", "sh -c 'touch opened' %s")
    with subprocess.Popen([*DAADKVS, "play"], stdout=subprocess.DEVNULL) as play:
        try:
            wait_until(lambda: (tmp_path / "opened").exists() or any(tmp_path.glob("*.imported")), "the browser")
        finally:
            play.terminate()


@pytest.mark.long
def test_python_api() -> None:
    with daadkvs.Run() as run:
        run.join_server(0)
        run.report("report.html")
    assert daadkvs.outcomes("stabilize").is_always_the_same


@pytest.mark.long
@pytest.mark.parametrize(
    "arguments",
    [["lesson", "tour"], ["many", "suite/a.txt"], ["grade", "suite", "--master", "echo k:ERR_KEY"]],
    ids=lambda arguments: arguments[0],
)
def test_subcommands(arguments: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BROWSER", "true")
    (tmp_path / "suite").mkdir()
    (tmp_path / "suite" / "a.txt").write_text("joinServer 0\njoinClient 5 0\nget 5 k\n")
    subprocess.run([*DAADKVS, *arguments], timeout=LIMIT_SECONDS, check=True)
