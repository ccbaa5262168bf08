"""With `per_line`, the time in which the grader holds back input is bounded, and not charged to the program."""

from pathlib import Path

import pytest
from support.grades import SCRIPT, hand_in, marks

pytestmark = pytest.mark.long

ANSWER = "for line in {}:\n    if line.startswith('get'): print('a:b')\n"

HEARTBEAT = """\
def log():
    while not time.sleep(0.01):
        os.write(1, b"alive\\n")
threading.Thread(target=log, daemon=True).start()
"""

NEEDS_PACING = """\
while line := os.read(0, 1000):
    if b"get" in line:
        time.sleep(0.4)
        print("a:too early" if line.count(b"get") > 1 else "a:b")
"""
"""It takes 8 pauses to answer, and fails if gets pile up meanwhile."""


def result_of(folder: Path, code: str, *options: str) -> dict:
    tests = hand_in(
        folder / "tests", {"one.txt": "#: pattern = '(?P<key>a):(?P<value>.*)'\n" + SCRIPT + "get 5 a\n" * 9}
    )
    program = hand_in(folder / "ann", {"master.py": f"import os, sys, threading, time\n{code}"})
    (test,) = marks(tests, "--submissions", program, "--timeout=2", "--per-line=0.05", *options)["ann"]["tests"]
    return test


@pytest.mark.parametrize(
    ("code", "options"),
    [
        pytest.param(ANSWER.format("sys.stdin.readlines()"), [], id="reads all input first"),
        pytest.param(ANSWER.format("sys.stdin"), ["--per-line=0.3"], id="long pauses"),
        pytest.param(HEARTBEAT + ANSWER.format("sys.stdin"), [], id="never silent"),
        pytest.param(NEEDS_PACING, ["--timeout=60"], id="needs many spare pauses"),
    ],
)
def test_correct_program_passes(tmp_path: Path, code: str, options: list[str]) -> None:
    test = result_of(tmp_path, code, *options)
    assert test["passed"], test


@pytest.mark.parametrize("code", ["", HEARTBEAT], ids=["silent", "logging"])
def test_hang_is_stopped(tmp_path: Path, code: str) -> None:
    test = result_of(tmp_path, f"print('a:b', flush=True)\n{code}time.sleep(1000)", "--timeout=1")
    assert test["notes"][0].startswith("It exceeded the time limit of ")
