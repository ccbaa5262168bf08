"""No test fails a correct program because of how it is written, whatever its `check` is."""

import sys

import pytest
from support.command_pairs import GRADER_RULE, copy_command_files, fail_rule
from support.grades import grade, hand_in

from scripts.dev.driver import ROOT
from tools.grading.judging.suite import ASSIGNMENT, SuiteError, read_suite

JOINS = "joinServer 0\njoinClient 5 0\n"


both_checks = pytest.mark.parametrize("check", ["outputs", "guarantees"])


def read(folder, script, check):
    hand_in(folder, {"one.txt": JOINS + script, "tests.toml": f"[defaults]\nerrors = true\ncheck = '{check}'"})
    return read_suite(folder)


@both_checks
def test_commands_are_sent_in_their_plain_form(check, tmp_path):
    gets = ["get  5 a", "get\t5 a", " get 5 a", "get 5 a ", "Get 5 a", "get 05 a", "get\xa05 a"]
    (case,) = read(tmp_path, "\n".join(["put   5  a  b  \tc ", *gets, "put  5"]), check).cases
    assert case.script[2:] == (b"put 5 a b  \tc", *[b"get 5 a"] * len(gets), b"put  5")


@both_checks
@pytest.mark.parametrize("question", ["get 5 user", "printStore 0"])
def test_answer_that_fits_two_keys(question, check, tmp_path):
    with pytest.raises(SuiteError, match="'user:1:bob' fits both keys 'user' and 'user:1'"):
        read(tmp_path, f"put 5 user:1 ann\nput 5 user 1:bob\n{question}\n", check)


@both_checks
@pytest.mark.parametrize(
    "script",
    [
        "put 5 user:1 ann\nput 5 user:2 1:bob\nput 5 user 1\nput 5 user 3:cat\nprintStore 0\n",
        "get 5 user\nput 5 user:1 ann\nput 5 user 1:bob\nget 5 user:1\n",
    ],
    ids=["fits one key", "never printed"],
)
def test_harmless_colons(script, check, tmp_path):
    assert read(tmp_path, script, check).problems == ()


def test_value_that_the_plain_form_would_lose(tmp_path):
    with pytest.raises(SuiteError, match="line 3 ends in Ctrl-Z"):
        read(tmp_path, "put 5 a b\x1a \nget 5 a\n", "guarantees")


def test_bundled_suites(tmp_path):
    assert read_suite(ASSIGNMENT / "tests").warnings == read_suite(ASSIGNMENT / "durability").warnings == ()
    if warnings := read_suite(copy_command_files(tmp_path)).warnings:
        fail_rule(GRADER_RULE, "\n".join(warnings), tmp_path)


@pytest.mark.long
@pytest.mark.parametrize("end", ["\r\r\n", "\n\ufeff\ufeff"], ids=["CR CR LF", "two marks"])
def test_lines_are_judged_as_received(end, tmp_path):
    script = f"#: errors = true\n{JOINS}put 5 a b\nget 5 a\nnonsense\nprintStore 0\n".replace("\n", end)
    master = f"{sys.executable} {ROOT / 'master.py'}"
    done = grade(hand_in(tmp_path / "tests", {"one.txt": script}), "--master", master, "--fail-under=100")
    assert done.returncode == 0, done
