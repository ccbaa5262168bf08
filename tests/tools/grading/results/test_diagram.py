"""What the diagram of a failed test shows: the program's answers, and only the servers that it must have asked."""

import re
from collections import Counter
from dataclasses import replace

import pytest
from support.cases import case

from tools.grading.judging.allowed import Allowed
from tools.grading.judging.case import Case
from tools.grading.judging.marking import mark
from tools.grading.results.feedback import failure_page
from tools.grading.running.program import RunResult
from tools.report.svg import BLUE, MARKS

pytestmark = pytest.mark.long

START = b"joinServer 0\njoinServer 1\njoinClient 5 0\nbreakConnection 0 1\nput 5 a b\n"


def page_of(test: Case, output: bytes, ending: str = "ended") -> str:
    return failure_page("", test, mark(test, RunResult(output, b"", ending)))


def answers_in(page: str) -> list[str]:
    return sorted(re.findall(r">((?:✗|get [a-z]|printStore)[^<]*)</text>", page))


def test_wrong_answers_are_contrasted_with_the_right_ones() -> None:
    script = (
        START + b"nonsense\nstabilize\nget 5 a\nget 5 z\nget 5 y\nget 5 x\nprintStore 0\nget 5 w\nprintStore 1\nget 5 v"
    )
    page = page_of(case(script, errors=True), b"a:ERR_DEP\nz:b\ny:ERR_KEY\nx:ERR_KEY\nw:ERR_KEY\na:b\nv:ERR_KEY\n")
    assert answers_in(page) == [
        *("get v → ERR_KEY", "get w → ERR_KEY", "get x → ERR_KEY", "get y → ERR_KEY"),
        *("✗ ERR_DEP, not b", "✗ b, not ERR_KEY", "✗ get 5 a", "✗ get 5 z"),
        *("✗ printStore 0", "✗ printStore 1: a:b"),
    ]
    marks = Counter(re.findall(r'<path d="M[\d.]+ [\d.]+([^"]*)" fill="([^"]*)" stroke="([^"]*)"', page))
    assert [marks[MARKS[style]] for style in ("ERR_DEP", "get", "put")] == [1, 1, 2]
    assert "marks the wrong ones" in page and ">get 5 y</text>" in page


def test_only_an_output_with_one_division_has_a_diagram() -> None:
    test = case(START + b"get 5 a\nget 5 z")
    assert "✗ no answer, not ERR_KEY" in answers_in(page_of(test, b"a:b\n", "time"))
    assert "<svg" not in page_of(test, b"a:b\n")


def test_request_is_shown_only_if_the_client_has_one_server() -> None:
    script = START + b"joinClient 6 0\ncreateConnection 6 1\nput 5 a c\n"
    script += b"get 6 a\nget 6 a\nget 5 a\nput 6 z z\nprintStore 1\nget 6 w"
    page = page_of(case(script, check="guarantees"), b"a:c\na:b\na:c\n", "time")
    assert answers_in(page) == ["get a → c", "get w", "printStore 1", "✗ b", "✗ c", "✗ get 6 a", "✗ get 6 a"]
    assert "contradiction may be corrected. Later answers are not judged" in page
    assert len(re.findall(f'<line [^>]*stroke="{BLUE}"', page)) == 2 * (7 + 3)  # with the master's, and all replies
    assert len(re.findall(r">[^<]*\bz\b[^<]*</text>", page)) == 2  # at the master and the client
    assert "a:c or a:ERR_DEP would have been right in line 10." in page


def test_caption_promises_only_the_marks_that_it_has() -> None:
    page = page_of(case(START + b"get 5 a\nget 5 a", check="guarantees"), b"a:ERR_KEY\na:ERR_KEY\n")
    assert answers_in(page) == ["get a → ERR_KEY", "✗ ERR_KEY", "✗ get 5 a"]
    assert "✗ marks the first wrong one. Later answers are not judged, and may be wrong too." in page


def test_no_diagram_if_daadkvs_fails_the_test() -> None:
    test = replace(case(START + b"get 5 a"), allowed=Allowed.only([{b"a": b"a:ERR_DEP"}]))
    assert "<svg" not in page_of(test, b"a:ERR_KEY\n")
