"""scripts/many.py runs each script in its own cluster."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest
from support import forking

from scripts.dev.driver import ROOT, run

MANY = [sys.executable, str(ROOT / "scripts" / "many.py")]
UP = "joinServer 0\njoinClient 5 0\n"
SCRIPTS = {
    "answers": UP + "put 5 k v\nget 5 k\nprintStore 0\n",
    "errors": UP + "stablize\nget 5 nothing\nkillServer 7\n",
    "binary": UP + "put 5 k \udcff\udcfe\nget 5 k\n",
    "empty": "",
}


def many(*arguments: str | Path) -> subprocess.CompletedProcess[str]:
    return forking.run([*MANY, *map(str, arguments)], capture_output=True, text=True, check=False)


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    made = tmp_path / "scripts"
    made.mkdir()
    for name, script in SCRIPTS.items():
        (made / f"{name}.txt").write_bytes(script.encode("utf-8", "surrogateescape"))
    return made


@pytest.mark.long
def test_output_matches_a_plain_master(folder: Path, tmp_path: Path) -> None:
    done = many(folder, "-o", tmp_path / "answers", "--jobs", "3")
    assert (done.returncode, done.stderr) == (1, "")
    lines = [re.sub(", [0-9.]+ s$", "", line) for line in done.stdout.splitlines()]
    assert lines == [f"{folder}/{name}.txt: status {int(name == 'errors')}" for name in sorted(SCRIPTS)]
    for name, script in SCRIPTS.items():
        alone = run(script.encode("utf-8", "surrogateescape"))
        assert (tmp_path / "answers" / f"{name}.out").read_bytes() == alone.stdout
        assert (tmp_path / "answers" / f"{name}.err").read_text() == alone.stderr


def test_master_options_are_passed_on(folder: Path, tmp_path: Path) -> None:
    done = many("--json", "-o", tmp_path, folder / "answers.txt", "--", "--show")
    (result,) = map(json.loads, done.stdout.splitlines())
    assert {**result, "seconds": 0} == {
        "script": str(folder / "answers.txt"), "status": 0, "seconds": 0, "timed_out": False
    }  # fmt: skip
    assert (tmp_path / "answers.out").read_text().startswith("> joinServer 0\n")


@pytest.mark.long
def test_timeout_stops_only_the_slow_run(folder: Path, tmp_path: Path) -> None:
    (folder / "long.txt").write_text(UP + "put 5 k v\nget 5 k\n" * 1_000_000)
    done = many(folder, "--time-limit", "1", "--jobs", "2", "--", "--no-pipeline")
    (ended,) = [line for line in done.stdout.splitlines() if "timed out" in line]
    assert ended.startswith(f"{folder}/long.txt: timed out")
    assert len(done.stdout.splitlines()) == len(SCRIPTS) + 1


@pytest.mark.parametrize(
    ("arguments", "why"),
    [
        (["missing.txt"], "missing.txt: No such file or directory"),
        (["."], ".: contains no *.txt files"),
        (["a.txt", "--", "--gossip-interval", "x"], "argument --gossip-interval: not a number of seconds"),
        (["a.txt", "--", "--data-dir", "d"], "--data-dir, --history and --trace can't be shared by several runs"),
        (["-o", "out", "a.txt", "b/a.txt"], "b/a.txt: its output would overwrite the output of a.txt"),
    ],
)  # fmt: skip
def test_wrong_options(arguments: list[str], why: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    work = tmp_path / "work"
    (work / "b").mkdir(parents=True)
    monkeypatch.chdir(work)
    if "a.txt" in arguments:
        (work / "a.txt").touch()
        (work / "b" / "a.txt").touch()
    done = many(*arguments)
    assert (done.returncode, done.stdout) == (2, "")
    assert why in done.stderr
    assert "Traceback" not in done.stderr


@pytest.mark.long
def test_folder_with_the_name_of_an_example(folder: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder.rename(tmp_path / "tour")
    monkeypatch.chdir(tmp_path)
    assert many("tour").stdout.count("tour/") == len(SCRIPTS)
