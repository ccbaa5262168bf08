"""Names and messages in the CSV and JUnit formats."""

import csv
import shutil
import subprocess
from xml.etree import ElementTree

import pytest
from support.cases import case

from tools.grading.judging.marking import Mark
from tools.grading.results.reporters import junit, tap, to_csv
from tools.grading.results.scoring import CaseResult, SubmissionResult

TITLES = ["Ann Lee (al1)", "Ann Lee (al2)", "Bob", "bob", "Bob (5)"]


@pytest.fixture
def namesakes() -> list[SubmissionResult]:
    """Return the results that have the `TITLES`. The last one is of a submission that matches no student."""
    cases = (CaseResult(case(), 1, (Mark(True, 1, 1),), 0),)
    return [
        SubmissionResult("Ann Lee", cases, qualifier="al1"),
        SubmissionResult("Ann Lee", (), "nothing was handed in", qualifier="al2"),
        *(SubmissionResult(name, cases) for name in ("Bob", "bob", "Bob")),
    ]


def test_csv_tells_namesakes_apart(namesakes: list[SubmissionResult]) -> None:
    rows = csv.reader(to_csv(namesakes, [case()]).splitlines())
    assert [row[0] for row in rows][2:] == TITLES


def test_junit_tells_namesakes_apart(namesakes: list[SubmissionResult]) -> None:
    pytest.importorskip("junitparser")
    document = ElementTree.fromstring(junit(namesakes))
    assert [suite.get("name") for suite in document.iter("testsuite")] == TITLES
    assert [test.get("classname") for test in document.iter("testcase")] == TITLES


def test_no_mark_is_a_junit_error() -> None:
    pytest.importorskip("junitparser")
    results = [SubmissionResult("ann", (), "it is damaged"), SubmissionResult("bob", (), "nothing", is_empty=True)]
    suites = ElementTree.fromstring(junit(results))
    assert [(suite.get("errors"), suite.get("failures")) for suite in suites] == [("1", "0"), ("0", "1")]


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("prove"), reason="needs Perl's prove")
def test_prove_reads_the_tap(namesakes: list[SubmissionResult], tmp_path) -> None:
    notes = ("Error: a: b", 'a : "b" \\', "a:b: c", "# TODO", "…")
    failed = SubmissionResult("Cy # SKIP", (CaseResult(case(), 1, (Mark(False, 0, 1, notes=notes),), 0),))
    (tmp_path / "marks.tap").write_text(tap([failed, *namesakes]))
    done = subprocess.run(["prove", "--norc", "-e", "cat", tmp_path / "marks.tap"], capture_output=True, text=True)
    assert "Tests: 6 Failed: 2)" in done.stdout and "Parse errors" not in done.stdout, done


@pytest.mark.parametrize("text", ["a;=1+1;", "a, b;+1", "a;;-1;@b", 'a;"=1+1";', "a; =1+1", "a\t=1+1"])
def test_csv_has_no_formula_with_any_delimiter(text: str) -> None:
    lines = to_csv([SubmissionResult(text, (), text)], []).splitlines()
    cells = [cell for delimiter in ",;\t" for row in csv.reader(lines, delimiter=delimiter) for cell in row]
    assert [cell for cell in cells if cell.lstrip().startswith(("=", "+", "-", "@"))] == []


def test_csv_keeps_ordinary_semicolons() -> None:
    assert to_csv([SubmissionResult("a;b", (), "x=1; y-z")], []).endswith("\na;b,,x=1; y-z\n")
