"""Reruns of real programs in the sandbox: what they find, their order and their time."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from support.cases import case
from support.grades import grade, hand_in

from tools.grading.execution.grader import Grader
from tools.grading.execution.reruns import rerun_jobs
from tools.grading.intake.submissions import Submission
from tools.grading.judging.case import Case
from tools.grading.judging.marking import RERUN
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


@pytest.mark.parametrize("check", ["guarantees", "outputs"])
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


def test_order_and_time_of_reruns() -> None:
    """The program answers no get of y, and crashes at a kill. Each run counts as a second here."""
    ann = Submission("ann", command=("awk", '/get 5 x/ {print "x:ERR_KEY"} /kill/ {exit 1}'))
    omits, crashes = f"{START}get 5 y\nget 5 x".encode(), f"{START}killServer 1\nget 5 x".encode()
    cases = [case(script, check="guarantees") for script in (omits, omits, crashes, START.encode())]
    cases.insert(0, case(omits, check="guarantees", visibility="hidden"))

    def explained(seconds: float) -> list[int]:
        jobs, run = rerun_jobs(ann, copy := [*results], Limits(), seconds), None
        while job := jobs.send(run):
            assert job.limits.seconds <= seconds
            ((_, run),) = workers.run([job])
            run = run._replace(seconds=1)
        return sorted(result.number for result in copy if RERUN in " ".join(result.shown.notes))

    with Workers(1) as workers:
        results = [result for _, result in Grader(cases, workers, Limits()).grade([ann], rerun_seconds=0)]
        assert [explained(seconds) for seconds in (5, 12, 23, 100)] == [[], [2], [2, 4], [2, 3, 4]]


def test_only_the_shown_run_of_a_failed_test_waits_for_reruns() -> None:
    ann = Submission("ann", command=("true",))
    cases = [case(f"{START}get 5 x".encode(), runs=2), case(START.encode())]
    with Workers(1) as workers:
        (_, passed), (_, failed) = Grader(cases, workers, Limits()).grade([ann])
    assert (passed.number, [RERUN in " ".join(mark.notes) for mark in failed.marks]) == (2, [True, False])
    assert not passed.failed_runs and not failed.has_answers


@pytest.mark.parametrize("output", ["x:wrong", "-> ERR_KEY"])
def test_answers_are_noticed_and_explained_once(output: str) -> None:
    explained: list[Case] = []
    submissions = [Submission("ann", problem="no"), Submission("bob", command=("echo", output))]
    with Workers(1) as workers:
        cases = [case(f"{START}get 5 x".encode(), runs=2)]
        grader = Grader(cases, workers, Limits(), lambda test: explained.append(test) or test)
        ((index, result),) = grader.grade(submissions, rerun_seconds=0)
    assert (index, result.has_answers, len(explained)) == (1, True, 1)
