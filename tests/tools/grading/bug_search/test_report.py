"""Saving a finding replaces only what an earlier search saved."""

from __future__ import annotations

from pathlib import Path

import pytest

from control.output_paths import OutputError
from tools.grading.bug_search.report import check_folder, save
from tools.grading.bug_search.runner import evaluate
from tools.grading.bug_search.search import Finding
from tools.grading.judging.settings import CaseSettings
from tools.grading.judging.suite import make_case
from tools.grading.running.program import RunResult


def finding(key: bytes) -> Finding:
    case = make_case("test", [b"joinServer 0", b"joinClient 5 0", b"get 5 " + key], CaseSettings(check="guarantees"))
    trial = evaluate(case, RunResult(key + b":ERR_DEP\n", b"", "ended"))
    return Finding(trial.mark.violations[0], trial)


def test_unchanged_files_are_replaced(tmp_path: Path) -> None:
    assert save(finding(b"x"), tmp_path) == save(finding(b"y"), tmp_path) == tmp_path / "availability.txt"
    assert (tmp_path / "availability.txt").read_text().endswith("get 5 y\n")


@pytest.mark.parametrize("suffix", [".txt", ".out", ".html", ".stdout.log", ".stderr.log"])
def test_edited_file_keeps_its_name_and_its_neighbours(tmp_path: Path, suffix: str) -> None:
    with save(finding(b"x"), tmp_path).with_suffix(suffix).open("a") as file:
        file.write("put 5 mine 1\n")
    before = {path: path.read_bytes() for path in tmp_path.glob("availability.*")}
    check_folder(tmp_path, ())
    assert save(finding(b"y"), tmp_path) == save(finding(b"z"), tmp_path) == tmp_path / "availability-2.txt"
    assert {path: path.read_bytes() for path in tmp_path.glob("availability.*")} == before


def test_saved_script_that_is_an_input_is_not_replaced(tmp_path: Path) -> None:
    with pytest.raises(OutputError, match="an input"):
        check_folder(tmp_path, [save(finding(b"x"), tmp_path)])
