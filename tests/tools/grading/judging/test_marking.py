"""Feedback that names the bug: unmatched lines, leaks and divergence."""

from __future__ import annotations

import pytest
from support.cases import CORRECT, case, marked

from tools.grading.judging.settings import CONFLICTS
from tools.grading.results.reporters import failure_details, to_dict
from tools.grading.results.scoring import CaseResult, SubmissionResult

CUT = b"joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nbreakConnection 0 1\nput 5 x a\n"


@pytest.mark.parametrize("pattern", ["", r"(?P<key>\w):(?P<value>.*)"])
def test_unmatched_lines_are_shown(pattern: str) -> None:
    output = b"hello\n" + CORRECT.replace(b"c:ERR_KEY", b"not found")
    result = CaseResult(case(), 1, (marked(output, pattern=pattern),), 0)
    text = "\n".join(failure_details(result))
    assert "unmatched not found" in text and "(nothing)" not in text
    (difference,) = to_dict([SubmissionResult("ann", (result,))], [])["submissions"][0]["tests"][0]["differences"]
    assert (difference["came"], difference["unmatched"]) == ("(nothing)", ["not found"])


@pytest.mark.parametrize("questions", [b"printStore 1", b"get 6 x\nget 6 y"])
def test_leak_names_the_break(questions: bytes) -> None:
    notes = marked(b"x:a\ny:b\n", script=CUT + b"put 5 y b\n" + questions).notes
    assert len(notes) == 2 and all(note.endswith("crossed the link that was broken in line 5.") for note in notes)


@pytest.mark.parametrize("conflicts", CONFLICTS)
def test_divergence_names_both_lines(conflicts: str) -> None:
    script = CUT + b"put 6 x b\ncreateConnection 0 1\nstabilize\nprintStore 0\nprintStore 1"
    assert marked(b"x:a\nx:b\n", script=script, conflicts=conflicts).notes == (
        "After the stabilize in line 9, server 0 had x = a in line 10, but server 1 had x = b in line 11.",
    )


@pytest.mark.parametrize(("value", "hint"), [(b"old", True), (b"b", True), (b"null", False), (b" ERR_KEY", False)])
def test_value_from_nowhere_suggests_all_causes(value: bytes, hint: bool) -> None:
    result = marked(b"y:" + value, script=CUT + b"get 5 y\nput 5 y b", check="guarantees")
    feedback = str((result.notes, result.differences))
    assert [cause in feedback for cause in ("alter", "a server", "a data file")] == [hint] * 3


@pytest.mark.parametrize(
    ("order", "stores"),
    [
        ("sorted", ["v:c\nw:d\nx:b"] * 2),
        ("free", ["w:d\nv:c\nx:b"] * 2),
        ("sorted", ["w:d\nx:b", "v:c\nw:d\nx:b"]),
    ],
)
def test_wrong_stores_are_quoted_as_printed(order: str, stores: list[str]) -> None:
    script = CUT + b"put 5 w d\nput 6 v c\nput 6 x b\nprintStore 0\nprintStore 0"
    result = marked("\n".join(stores).encode(), script=script, order=order)
    assert [difference.got for difference in result.differences] == stores
