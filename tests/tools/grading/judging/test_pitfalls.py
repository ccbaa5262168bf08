"""The warnings about tests that a correct program may fail, whatever their `check` is."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest
from support.command_pairs import GRADER_RULE, copy_command_files, fail_rule
from support.grades import grade, hand_in

from tools.dev.driver import ROOT
from tools.grading.judging.suite import ASSIGNMENT, SuiteError, read_suite

JOINS = "joinServer 0\njoinClient 5 0\n"


def warnings(folder, script, check="outputs"):
    hand_in(folder, {"one.txt": JOINS + script, "tests.toml": f"[defaults]\nerrors = true\ncheck = '{check}'"})
    return [warning.removeprefix(f"{folder}/one.txt: ") for warning in read_suite(folder).warnings]


@pytest.mark.parametrize("check", ["outputs", "guarantees"])
@pytest.mark.parametrize("line", ["get  5 a", "get\t5 a", " get 5 a", "get 5 a ", "Get 5 a", "get 05 a", "get 5 a\r\r"])
def test_spelling(line, check, tmp_path):
    (warning,) = warnings(tmp_path, f"put 5 a b\n{line}\n{line}\n", check)
    assert warning.startswith("line 4 ") and "'get 5 a'" in warning
    assert read_suite(tmp_path).cases[0].script[-1].decode() == line.removesuffix("\r")


def test_colon_in_a_key(tmp_path):
    script = "put 5 user:1 ann\nput 5 user 1:bob\nput 5 user 1:cat\nget 5 user\n"
    (warning,) = warnings(tmp_path, script)
    assert warning.startswith("line 4 ") and "'user:1'" in warning
    assert warning in warnings(tmp_path, script, "guarantees")
    hand_in(tmp_path, {"one.out": "user:1:cat\n"})
    with pytest.raises(SuiteError, match="doesn't match the script"):
        warnings(tmp_path, script)


@pytest.mark.parametrize(
    "script",
    [
        "\ufeffput 5 a b\r\n  # a note\n \nget 5 a\r",
        "put 5 a b  \tc\n",
        "Get  7 a\nput  5\n",
        "put 5 user:1 ann\nput 5 user:2 1:bob\nput 5 user 1\nput 5 user 3:cat\n",
    ],
    ids=["cleaned", "inside a value", "errors", "colons"],
)
def test_no_warning(script, tmp_path):
    assert warnings(tmp_path, script) == []


def test_bundled_suites(tmp_path):
    assert read_suite(ASSIGNMENT / "tests").warnings == read_suite(ASSIGNMENT / "durability").warnings == ()
    expected = ["lines-a-value-keeps-inner-whitespace", "lines-comments-and-whitespace", "lines-that-end-in-crlf"]
    found = read_suite(copy_command_files(tmp_path)).warnings
    warned = [Path(warning.partition(": ")[0]).stem for warning in found]
    if unexpected := [warning for warning, name in zip(found, warned, strict=True) if name not in expected]:
        fail_rule(GRADER_RULE, "\n".join(unexpected), tmp_path)
    assert warned == expected


@pytest.mark.long
@pytest.mark.parametrize("end", ["\r\r\n", "\n\ufeff\ufeff"], ids=["CR CR LF", "two marks"])
def test_lines_are_judged_as_received(end, tmp_path):
    script = f"#: errors = true\n{JOINS}put 5 a b\nget 5 a\nnonsense\nprintStore 0\n".replace("\n", end)
    master = f"{sys.executable} {ROOT / 'master.py'}"
    done = grade(hand_in(tmp_path / "tests", {"one.txt": script}), "--master", master, "--fail-under=100")
    assert done.returncode == 0, done
