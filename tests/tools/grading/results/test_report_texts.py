"""Each format's whole text for a class that has every kind of result. `--rewrite` updates the files in reports/."""

import json
import re
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

import pytest
from support.cases import case

from tools.grading.judging.case import Case
from tools.grading.judging.guarantees import Kind, RunViolation
from tools.grading.judging.marking import Alignment, Difference, Mark, RerunLimit
from tools.grading.results import reporters
from tools.grading.results.feedback import failure_page, render_pages
from tools.grading.results.scoring import CaseResult, SubmissionResult

SHORT = b"joinServer 0\njoinClient 5 0\nput 5 a b\nget 5 a"
LONG = b"joinServer 0\njoinClient 5 0" + b"\nget 5 a" * 59

PASSED = Mark(True, 1, 1)
BROKEN = Mark(False, 0, 1, notes=("It exited.", "Set a pattern."), advice=("Set a pattern.",))
TIE = Difference(4, "get 5 a", ("a:b", "a:c"), "", ("It is <b>.", "Or c."), ("hello",), 1, 2, 3)


def wrong(line: int, got: str = "a:x") -> Difference:
    return Difference(line, "get 5 a", ("a:ERR_KEY",), got)


def results(*tests: tuple[str, Case, tuple[Mark, ...]]) -> tuple[CaseResult, ...]:
    numbered = enumerate(tests, 1)
    return tuple(CaseResult(replace(test, name=name), number, marks, 0.5) for number, (name, test, marks) in numbered)


def whole_class() -> list[SubmissionResult]:
    short, long, hidden = case(SHORT), case(LONG), case(SHORT, visibility="hidden")
    many = (*map(wrong, range(3, 10)), wrong(10, ""), wrong(11, ""))
    witness = RunViolation(Kind.MONOTONIC_READS, 5, "Stale.", lines=(4, 5))
    stale = Mark(False, 0, 1, (wrong(4), wrong(5)), ("Stale.",), (witness,), excerpt=((2, ""), (4, "a:x"), (5, "a:y")))
    crash = Mark(False, 0, 1, notes=("It crashed.",), violations=(RunViolation(Kind.CRASH, 0, "", lines=(2,)),))
    tie = Mark(False, 0, 1, (TIE,), ("A note.",), output="hello", suggested_pattern="x")
    ann = results(
        ("passed", short, (PASSED._replace(notes=("It left a process.",)),)),
        ("tie", short, (tie._replace(alignment=Alignment.AMBIGUOUS),)),
        ("many", long, (Mark(False, 50, 59, many, excerpt=((2, ""), (3, "a:x"))),)),
        ("stale", long, (stale,)),
        ("crash", long, (crash._replace(excerpt=((2, ""),), rerun_limit=RerunLimit.OUT_OF_TIME),)),
        ("flaky", long, (PASSED, crash)),
        ("silent", case(b"joinServer 0"), (Mark(False, 0, 1),)),
        ("broken", short, (BROKEN,)),
        ("broken_again", short, (BROKEN._replace(rerun_limit=RerunLimit.SKIPPED),)),
        ("later", case(SHORT, visibility="after_due_date"), (Mark(False, 0, 1),)),
        ("secret", hidden, (crash,)),
    )
    one = results(("passed", short, (PASSED,)))
    return [
        SubmissionResult("Ann", ann, "", ("A note.", "Advice."), "built", id="1", login="al", advice=("Advice.",)),
        SubmissionResult("Bob", (), "the build failed", built="error: <x>", possible=1, qualifier="b2"),
        SubmissionResult("Cy", (), "check the setup", possible=1, advice=("check the setup",)),
        SubmissionResult("Di", (), "nothing was handed in", possible=1, is_empty=True),
        SubmissionResult("Éd", one, "it is damaged", is_kept=True),
        SubmissionResult("007", results(("a", hidden, (PASSED,)), ("b", hidden, (PASSED,))), hand_mark=0.5),
    ]


def pages(everyone: list[SubmissionResult]) -> str:
    bodies = (page.partition("<main>")[2].partition("</main>")[0] for page in render_pages(everyone))
    return re.sub(r"(?m)^ +\d+  get 5 a\n", "", "".join(bodies))


def json_lines(everyone: list[SubmissionResult]) -> str:
    submissions = reporters.to_dict(everyone, [])["submissions"]
    return "".join(json.dumps(item) + "\n" for one in submissions for item in (*one.pop("tests")[:3], one))


FORMATS: dict[str, Callable[[list[SubmissionResult]], str]] = {
    "text": lambda everyone: "".join(f"{line}\n" for one in everyone for line in reporters.text(one)),
    "json": json_lines,
    "csv": lambda everyone: reporters.to_csv(everyone, [case()]),
    "tap": reporters.tap,
    "summary": reporters.github,
    "pages": pages,
}


@pytest.mark.parametrize("name", FORMATS)
def test_whole_text(name: str, pytestconfig: pytest.Config) -> None:
    path, text = Path(__file__).with_name("reports") / f"{name}.expected", FORMATS[name](whole_class())
    if pytestconfig.getoption("rewrite"):
        path.write_text(text, "utf-8")
    assert text == path.read_text("utf-8")


def test_junit() -> None:
    pytest.importorskip("junitparser")
    suites = ElementTree.fromstring(reporters.junit(whole_class()))
    counts = [tuple(int(suite.get(name, "")) for name in ("tests", "failures", "errors")) for suite in suites]
    assert counts == [(11, 10, 0), (1, 0, 1), (1, 0, 1), (1, 1, 0), (2, 1, 0), (2, 0, 0)]
    assert [len(suite.findall("properties")) for suite in suites] == [0, 0, 0, 0, 1, 1]


def test_summary_counts_the_explanations_that_do_not_fit() -> None:
    whole = reporters.github(whole_class())
    free = (len(whole.encode()) + 199, 0)
    endings = [reporters.github(whole_class(), (1024 << 10) - size).splitlines()[-1] for size in free]
    assert [line.partition(" left out")[0] for line in endings] == ["1 explanation is", "8 explanations are"]


def test_page_shows_where_long_lines_differ() -> None:
    start = "a:" + "x" * 600
    similar = Difference(3, "printStore 0", (f"{start}\n{start}A",), f"{start}\n{start}B")
    mark = Mark(
        False, 0, 59, (similar, similar._replace(got=similar.expected[0], why=("No.",)), *map(wrong, range(4, 24)))
    )
    page = failure_page("", case(LONG), mark)
    assert page.count("instead of <code>") == 1 and "xB (bytes 583" in page and "<br/>" not in page
    assert "… and 1 more wrong or missing answer." in page


def test_csv_has_a_byte_order_mark_only_if_it_needs_one() -> None:
    assert reporters.to_csv([SubmissionResult("12", ())], []).splitlines()[::2] == ["submission,score,problem", "12,,"]


def test_summary_counts_what_its_file_already_has(tmp_path: Path) -> None:
    (tmp_path / "full").write_bytes(bytes(1024 << 10))
    texts = [reporters.render("summary", str(tmp_path / name), whole_class(), [], [], "") for name in ("new", "full")]
    assert ["<details>" in text for text in texts] == [True, False]
