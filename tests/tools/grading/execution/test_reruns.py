"""Reruns of real programs in the sandbox: what they find, their order and their time."""

import json
import os
import shutil
import signal
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest
from support.cases import case
from support.grades import grade, hand_in

from scripts.dev.driver import LIMIT_SECONDS, ROOT
from tools.grading.execution.grader import Grader, run_once
from tools.grading.execution.reruns import Reruns
from tools.grading.intake.submissions import Submission
from tools.grading.judging.guarantees import Kind
from tools.grading.judging.marking import RerunLimit
from tools.grading.judging.prefixes import RERUN
from tools.grading.running.program import Limits
from tools.grading.running.workers import Workers

pytestmark = [pytest.mark.long, pytest.mark.skipif(sys.platform != "linux", reason="grading requires Linux")]

IN_C = r"""
#include <stdio.h>
#include <string.h>
int main(void) {
    char line[200], value[200] = "";
    while (fgets(line, sizeof line, stdin)) {
        sscanf(line, "put %*d %*s %s", value);
        if (!strncmp(line, "get", 3)) printf("x:%s\n", value);
        if (!strncmp(line, "kill", 4)) *(volatile int *)0 = 0;
    }
}
"""

START = "joinServer 0\njoinServer 1\njoinClient 5 0\n"


@pytest.mark.parametrize("check", ["guarantees", pytest.param("outputs", marks=pytest.mark.search)])
def test_crash_of_a_compiled_program_with_buffered_output(tmp_path: Path, check: str) -> None:
    if not shutil.which("cc"):
        pytest.skip("needs a C compiler")
    script = START + "".join(f"put 5 x {number:0100}\nget 5 x\n" for number in range(53)) + "killServer 1\nget 5 x\n"
    tests = hand_in(tmp_path / "tests", {"t.txt": script, "tests.toml": f"[defaults]\ncheck = '{check}'\n"})
    ann = hand_in(tmp_path / "ann", {})
    subprocess.run(["cc", "-x", "c", "-o", ann / "master", "-"], input=IN_C, text=True, check=True)
    done = grade(tests, "--submissions", ann, "--feedback", tmp_path / "pages", "--json", tmp_path / "marks.json")
    page = (tmp_path / "pages" / "ann.html").read_text()
    notes = json.loads((tmp_path / "marks.json").read_text())["submissions"][0]["tests"][0]["notes"]
    for text in (done.stdout, page, " ".join(notes)):
        assert "With line 110 (killServer 1) added as the last command, it crashed." in text
        assert "may have got further" in text
    assert "This excerpt has 1 of" in page and " 110  killServer 1" in page


def test_only_the_first_test_of_each_kind_is_rerun_while_there_is_time() -> None:
    """The program answers no get of y, and crashes at a kill. Each run counts as a second here."""
    ann = Submission("ann", command=("awk", '/get 5 x/ {print "x:ERR_KEY"} /kill/ {exit $2}'))
    omits = f"{START}get 5 y\nget 5 x"
    scripts = omits, omits, f"{START}killServer 1\nget 5 x", f"{START}joinServer 2\nkillServer 2\nget 5 x", START
    cases = [case(script.encode(), check="guarantees") for script in scripts]
    cases.insert(0, case(omits.encode(), check="guarantees", visibility="hidden"))

    def outcomes(seconds: float) -> str:
        """For each test: L if a line was located, S if it was skipped, T if the time ran out."""
        reruns, run = Reruns(ann, tests, Limits(), seconds), None
        while job := reruns.next_job(run):
            assert job.limits.seconds <= seconds
            ((_, run),) = workers.run([job])
            run = run._replace(seconds=1)
        marks = [test.shown for test in reruns.results()]
        limits = {RerunLimit.SKIPPED: "S", RerunLimit.OUT_OF_TIME: "T", None: ""}
        return "".join("L" * (RERUN in str(one.notes)) + limits[one.rerun_limit] or "-" for one in marks)

    with Workers(1) as workers:
        tests = [replace(run_once(ann, workers, Limits(), one), number=at) for at, one in enumerate(cases, 1)]
        assert [outcomes(seconds) for seconds in (5, 14, 100)] == ["-TSTT-", "-LSTT-", "-LSLL-"]


def test_only_the_shown_run_of_a_test_is_rerun() -> None:
    ann = Submission("ann", command=("true",))
    with Workers(1) as workers:
        *_, graded = Grader([ann], [case(f"{START}get 5 x".encode(), runs=2)], workers, Limits()).grade()
    (test,) = graded.result.cases
    assert [RERUN in " ".join(mark.notes) for mark in test.marks] == [True, False] and not test.has_answers


@pytest.mark.parametrize(("visibility", "is_withdrawn"), [("visible", True), ("hidden", False)])
def test_missing_answer_withdraws_the_unconfirmed_findings(visibility: str, is_withdrawn: bool) -> None:
    """The program has lost x, and answers no get of y. Only the first test that shows the loss is rerun."""
    ann = Submission("ann", command=("awk", '/get 5 x/ {print "x:ERR_KEY"}'))
    loses = f"{START}put 5 x a\nget 5 x".encode()
    cases = [case(loses, check="guarantees"), case(loses, check="guarantees"), case(loses)]
    cases.append(case(f"{START}get 5 y".encode(), visibility=visibility))
    with Workers(1) as workers:
        before, after = Grader([ann], cases, workers, Limits()).grade()
    confirmed, skipped, compared, _ = (test.shown for test in after.result.cases)
    assert confirmed.violations[0].kind is Kind.READ_YOUR_WRITES and confirmed.differences
    for unconfirmed in (skipped, before.result.cases[0].shown):
        assert (unconfirmed.violations[0].kind is Kind.UNCLEAR, not unconfirmed.differences) == (is_withdrawn,) * 2
    assert compared.is_closest_match == is_withdrawn and before.result.score == after.result.score


def test_signal_during_the_reruns_keeps_every_student(tmp_path: Path) -> None:
    """The first rerun, which lacks the last line, reports to the test and hangs."""
    os.mkfifo(fifo := tmp_path / "fifo")
    program = f"#!/bin/sh\ngrep -q 'get 5 y' && exec echo x:ERR_KEY\necho > {fifo}\nexec sleep 600\n"
    files = {
        "tests/t.txt": f"#: timeout = 600\n{START}get 5 x\nget 5 y\n",
        "ann/master": program,
        "bob/master": program,
    }
    hand_in(tmp_path / "course", files)
    command = [sys.executable, ROOT / "scripts" / "grade.py", "tests", "--no-namespaces", "--csv", "marks.csv"]
    command += ["--submissions", "ann", "bob"]
    with subprocess.Popen(command, cwd=tmp_path / "course", stdout=subprocess.PIPE, text=True) as grader:
        fifo.read_text()
        grader.send_signal(signal.SIGTERM)
        printed, _ = grader.communicate(timeout=LIMIT_SECONDS)
    rows = (tmp_path / "course" / "marks.csv").read_text().splitlines()[2:]
    assert [row.split(",")[:2] for row in rows] == [["ann", "0.5"], ["bob", "0.5"]]
    assert printed.count(": 0.5 of 1 points") == printed.count("The time for reruns ran out") == 2
