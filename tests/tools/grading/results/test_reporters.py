"""Names and messages in the CSV and JUnit formats."""

from __future__ import annotations

import csv
from xml.etree import ElementTree

import pytest
from support.cases import case

from tools.grading.judging.marking import Mark
from tools.grading.results.reporters import junit, to_csv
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


@pytest.mark.parametrize("text", ["a;=1+1;", "a, b;+1", "a;;-1;@b", 'a;"=1+1";', "a; =1+1", "a\t=1+1"])
def test_csv_has_no_formula_with_any_delimiter(text: str) -> None:
    lines = to_csv([SubmissionResult(text, (), text)], []).splitlines()
    cells = [cell for delimiter in ",;\t" for row in csv.reader(lines, delimiter=delimiter) for cell in row]
    assert [cell for cell in cells if cell.lstrip().startswith(("=", "+", "-", "@"))] == []


def test_csv_keeps_ordinary_semicolons() -> None:
    assert to_csv([SubmissionResult("a;b", (), "x=1; y-z")], []).endswith("\na;b,0,x=1; y-z\n")
