"""The search and its reports, on small real programs."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import islice
from pathlib import Path

import pytest
from submissions import variants

from base.system.process_table import HAS_PROC
from tools.grading.bug_search.report import SearchReport
from tools.grading.bug_search.runner import TrialRunner
from tools.grading.bug_search.search import BugSearch, CannotRunError
from tools.grading.intake.submissions import Submission
from tools.grading.judging.case import Case
from tools.grading.judging.guarantees import Kind
from tools.grading.judging.settings import CaseSettings
from tools.grading.judging.suite import make_case
from tools.grading.random_scripts import random_scripts
from tools.grading.running.workers import Workers

pytestmark = pytest.mark.skipif(not HAS_PROC, reason="the sandbox requires Linux")

FLAKY = """
script=$(cat)
case $script in *stabilize*) kill -9 $$ ;; esac
runs="$1/$(echo "$script" | cksum)"
echo >> "$runs"
test $(($(wc -l < "$runs") % 3)) = 0 || kill -9 $$
"""
"""Always crashes on a stabilize. On any other script, it crashes twice and then works once."""


SETTINGS = CaseSettings(check="guarantees")
CORRECT = f"{sys.executable} -S {variants.__file__} Plain"


@pytest.fixture
def report(tmp_path: Path) -> SearchReport:
    return SearchReport(tmp_path / "failures", [], SETTINGS)


@contextmanager
def searching(
    report: SearchReport, shell: str, *arguments: str, shrink_seconds: float = 600, jobs: int = 1
) -> Iterator[BugSearch]:
    program = Submission("program", command=("/bin/sh", "-c", shell, "sh", *arguments))
    with Workers(jobs, isolate=False) as workers:  # Isolation would discard the flaky program's count of its runs.
        yield BugSearch(TrialRunner(program, workers, jobs), SETTINGS, shrink_seconds, report)


def case(name: str, script: str) -> Case:
    return make_case(name, script.encode().split(b"; "), SETTINGS)


def test_random_scripts_have_their_own_time(report: SearchReport) -> None:
    with searching(report, CORRECT) as search:
        assert search.run_trivial_script()
        search.run_random(islice(random_scripts(0), 5), 1e-9)
    assert report.runs["random script"] == 1


def test_only_the_first_random_failure_of_a_kind_is_saved(report: SearchReport, tmp_path: Path) -> None:
    with searching(report, "kill -9 $$", shrink_seconds=0) as search:
        search.run_random(islice(random_scripts(0), 3), 600)
    assert report.failures == {Kind.CRASH: {"random script": 3}}
    assert {path.name for path in tmp_path.glob("failures/*.txt")} == {"random-script.txt", "crash.txt"}


def test_shrinking_runs_out_of_time(report: SearchReport, capsys: pytest.CaptureFixture[str]) -> None:
    with searching(report, "kill -9 $$", shrink_seconds=0) as search:
        search.run_suite([case("test", "joinServer 0; stabilize")])
    printed = capsys.readouterr().out
    assert "Shrinking ran out of time" in printed
    assert printed.count("  stabilize\n") == 1, "an unchanged script is not shown again"


def test_failure_is_saved_while_an_earlier_test_still_runs(report: SearchReport, tmp_path: Path) -> None:
    shell = 'grep -q stabilize && kill -9 $$; until test -e "$1/failures/quick.txt"; do sleep 0.01; done'
    with searching(report, shell, str(tmp_path), shrink_seconds=0, jobs=2) as search:
        search.run_suite([case("slow", "joinServer 0"), case("quick", "joinServer 0; stabilize")])
    assert report.failures == {Kind.CRASH: {"test": 1}}


def test_each_error_of_a_crash_is_quoted_once(report: SearchReport, capsys: pytest.CaptureFixture[str]) -> None:
    cases = [case(name, f"joinServer {server}") for name, server in (("a", 0), ("b", 0), ("c", 1), ("d", 1))]
    with searching(report, 'echo "Error in $(cat)" >&2; kill -9 $$', shrink_seconds=0) as search:
        search.run_suite(cases)
    printed = capsys.readouterr().out
    assert [printed.count(f"Error in joinServer {server}") for server in (0, 1)] == [1, 1]
    assert all(f"Crash in {one.name}, saved as" in printed for one in cases)


@pytest.mark.long
@pytest.mark.parametrize(
    "shell", ["echo usage: master FILE; exit 2", "read line || exit 0; echo usage: master FILE >&2; exit 2"]
)
def test_program_that_refuses_to_start(report: SearchReport, shell: str) -> None:
    with searching(report, shell) as search, pytest.raises(CannotRunError, match=r"(?s)status 2.*usage: master FILE"):
        search.run_trivial_script()


def test_error_status_after_answers_is_a_format_problem(report: SearchReport) -> None:
    with searching(report, f"{CORRECT} | sed 's/^/> /'; exit 1") as search:
        assert search.run_trivial_script()
    assert [*report.failures] == [Kind.FORMAT]


def test_no_pattern_that_leaves_answers_wrong(report: SearchReport, capsys: pytest.CaptureFixture[str]) -> None:
    with searching(report, f"{CORRECT} | sed 's/^/> /; s/v1/v2/'; seq 3 >&2") as search:
        assert not search.run_trivial_script()
    text = capsys.readouterr().out
    assert "Expected on stdout: one line key:value" in text
    assert "\n>     > x:ERR_KEY\n" in text and "End of stderr:\n      1\n      2\n      3" in text


@pytest.mark.long
def test_failure_that_never_recurs_is_called_a_race(
    report: SearchReport, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with searching(report, '! mkdir "$1/ran" 2> /dev/null || kill -9 $$', str(tmp_path)) as search:
        search.run_suite([case("test", "joinServer 0")])
    printed = capsys.readouterr().out
    assert "(reproduced 0 of 10 times)" in printed and "probably a race" in printed


@pytest.mark.long
def test_flaky_script_is_rejected(report: SearchReport, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with searching(report, FLAKY, str(tmp_path)) as search:
        search.run_suite([case("test", "joinServer 0; joinServer 1; stabilize")])
    printed = capsys.readouterr().out
    assert "stabilize" in (tmp_path / "failures" / "crash.txt").read_text()
    assert "(reproduced 10 of 10 times) after shrinking" in printed and "out of time" not in printed
    assert any(path.is_file() for path in tmp_path.iterdir()), "no flaky script was tried"


@pytest.mark.long
def test_crash_is_not_shrunk_to_an_error_at_the_end_of_input(report: SearchReport, tmp_path: Path) -> None:
    with searching(report, f"sed /stabilize/q | {CORRECT}; exit 1") as search:
        search.run_suite([case("test", "joinServer 0; joinClient 5 0; stabilize; get 5 x")])
    assert "stabilize" in (tmp_path / "failures" / "crash.txt").read_text()


@pytest.mark.long
def test_replay_tells_a_crash_at_the_end_from_a_failed_start(report: SearchReport) -> None:
    cases = [case("saved", "joinServer 0")]
    with searching(report, f"{CORRECT}; kill -9 $$", shrink_seconds=0) as search:
        search.replay(cases)
    assert [*report.failures] == [Kind.CRASH]
    with searching(report, "kill -9 $$", shrink_seconds=0) as search, pytest.raises(CannotRunError):
        search.replay(cases)
