"""Saving a finding replaces neither another script nor a user's file."""

from pathlib import Path

import pytest

from tools.grading.bug_search.finding import Finding
from tools.grading.bug_search.runner import evaluate
from tools.grading.bug_search.saving import save, save_run
from tools.grading.judging.settings import CaseSettings
from tools.grading.judging.suite import make_case
from tools.grading.running.program import RunResult


def finding(key: bytes, stderr: bytes = b"") -> Finding:
    case = make_case("test", [b"joinServer 0", b"joinClient 5 0", b"get 5 " + key], CaseSettings(check="guarantees"))
    trial = evaluate(case, RunResult(key + b":ERR_DEP\n", stderr, "ended"))
    return Finding(trial.kinds[0], trial)


def save_all(finding: Finding, folder: Path) -> Path:
    path = save(finding, folder)
    save_run(finding._replace(path=str(path)), "", "replay")
    return path


def test_each_script_keeps_its_file(tmp_path: Path) -> None:
    paths = [save(finding(key), tmp_path, "v1.0") for key in (b"x", b"y", b"x")]
    assert [path.name for path in paths] == ["v1.0.txt", "v1.0-2.txt", "v1.0.txt"]
    assert [path.read_text()[-2] for path in paths] == ["x", "y", "x"]


@pytest.mark.long
@pytest.mark.parametrize("suffix", [".txt", ".out", ".html", ".stdout.log", ".stderr.log"])
def test_edited_file_keeps_its_name_and_its_neighbours(tmp_path: Path, suffix: str) -> None:
    with save_all(finding(b"x"), tmp_path).with_suffix(suffix).open("a") as file:
        file.write("put 5 mine 1\n")
    before = {path: path.read_bytes() for path in tmp_path.glob("availability.*")}
    assert save_all(finding(b"x"), tmp_path) == tmp_path / "availability-2.txt"
    assert {path: path.read_bytes() for path in tmp_path.glob("availability.*")} == before


@pytest.mark.long
def test_empty_log_is_not_saved(tmp_path: Path) -> None:
    """Nor does the log of an earlier run remain."""
    save_all(finding(b"x", stderr=b"starting\n"), tmp_path)
    assert (tmp_path / "availability.stderr.log").read_bytes() == b"starting\n"
    save_all(finding(b"x"), tmp_path)
    assert [path.name for path in tmp_path.glob("*.log")] == ["availability.stdout.log"]
