"""Tests for comparing two runs."""

from __future__ import annotations

from pathlib import Path

import pytest
from support.timelines import traced

from tools.report.diff import differences


@pytest.mark.long
def test_first_difference(tmp_path: Path) -> None:
    begin = "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 k v\n"
    one, _, _ = traced(begin + "stabilize\nget 6 k\n", tmp_path / "one")
    other, _, _ = traced(begin + "get 6 k\n", tmp_path / "other")
    found = differences(one, other)
    assert found["pairs"][5:] == [(5, None), (6, 5)]
    assert found["differing"] == [5, 6]
    assert found["first"] == (5, "Line 6 ran only in A: stabilize")
    again = differences(one, one)
    assert (again["differing"], again["first"], again["stores"]) == ([], None, None)
    third, _, _ = traced(begin.replace("5 k v", "5 k w") + "stabilize\nget 6 k\n", tmp_path / "third")
    found = differences(one, third)
    assert found["stores"] == (4, "After line 5, server 0 has k = v in A, and has k = w in B.")
    assert found["first"] == (4, "Line 5 is put 5 k v in A, and put 5 k w in B.")
    assert found["differing"] == [4, 6]


def test_same_line_with_another_result(tmp_path: Path) -> None:
    script = "joinServer 0\njoinClient 5 0\nprintStore 0\nput 5 k v\n"
    data = ("--data-dir", str(tmp_path / "data"))
    one, _, _ = traced(script, tmp_path / "one", *data)
    other, _, _ = traced(script, tmp_path / "other", *data)
    assert differences(one, other)["first"] == (2, "Line 3 (printStore 0) printed nothing in A, and printed k:v in B.")
