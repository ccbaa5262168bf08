"""The search and its reports, on small real programs."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import islice
from pathlib import Path

import pytest
from submissions import variants

from base.system.process_table import HAS_PROC
from tools.grading.bug_search.descriptions import describe
from tools.grading.bug_search.runner import TrialRunner
from tools.grading.bug_search.search import BugSearch, CannotRunError
from tools.grading.intake.submissions import Submission
from tools.grading.judging.settings import CaseSettings
from tools.grading.judging.suite import make_case
from tools.grading.running.workers import Workers
from tools.grading.short_scripts import short_scripts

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


@contextmanager
def searching(shell: str, *arguments: str, shrink_seconds: float = 600) -> Iterator[BugSearch]:
    program = Submission("program", command=("/bin/sh", "-c", shell, "sh", *arguments))
    with Workers(1, isolate=False) as workers:  # Isolation would discard the flaky program's count of its runs.
        yield BugSearch(TrialRunner(program, workers, 1), SETTINGS, shrink_seconds, lambda *_: None)


def report(search: BugSearch) -> str:
    (finding,) = search.findings.values()
    return "\n".join(describe(finding, ""))


def test_random_scripts_have_their_own_time() -> None:
    with searching(CORRECT) as search:
        assert search.smoke_test()
        search.run_random(islice(short_scripts(0), 5), 1e-9)
    assert search.random_scripts_run == 1


def test_shrinking_runs_out_of_time() -> None:
    with searching("kill -9 $$", shrink_seconds=0) as search:
        search.run_suite([make_case("test", [b"joinServer 0", b"stabilize"], SETTINGS)])
    assert "Shrinking ran out of time" in report(search)


@pytest.mark.long
@pytest.mark.parametrize(
    "shell", ["echo usage: master FILE; exit 2", "read line || exit 0; echo usage: master FILE >&2; exit 2"]
)
def test_program_that_refuses_to_start(shell: str) -> None:
    with searching(shell) as search, pytest.raises(CannotRunError, match=r"(?s)status 2.*usage: master FILE"):
        search.smoke_test()


def test_error_status_after_answers_is_a_format_problem() -> None:
    with searching(f"{CORRECT} | sed 's/^/> /'; exit 1") as search:
        assert search.smoke_test()
    assert search.suggested_pattern


def test_no_pattern_that_leaves_answers_wrong() -> None:
    with searching(f"{CORRECT} | sed 's/^/> /; s/v1/v2/'; seq 3 >&2") as search:
        assert not search.smoke_test()
    text = report(search)
    assert not search.suggested_pattern and "Expected on stdout: one line key:value" in text
    assert "\n>     > x:ERR_KEY\n" in text and "End of stderr:\n      1\n      2\n      3" in text


@pytest.mark.long
def test_failure_that_never_recurs_is_called_a_race(tmp_path: Path) -> None:
    with searching('! mkdir "$1/ran" 2> /dev/null || kill -9 $$', str(tmp_path)) as search:
        search.run_suite([make_case("test", [b"joinServer 0"], SETTINGS)])
    assert "(reproduced 0 of 10 times)" in report(search) and "probably a race" in report(search)


@pytest.mark.long
def test_flaky_script_is_rejected(tmp_path: Path) -> None:
    with searching(FLAKY, str(tmp_path)) as search:
        search.run_suite([make_case("test", [b"joinServer 0", b"joinServer 1", b"stabilize"], SETTINGS)])
    (finding,) = search.findings.values()
    assert b"stabilize" in finding.trial.case.script
    assert (finding.reproduced, finding.repetitions) == (10, 10)
    assert not finding.out_of_time
    assert any(tmp_path.iterdir()), "no flaky script was tried"


@pytest.mark.long
def test_crash_is_not_shrunk_to_an_error_at_the_end_of_input() -> None:
    with searching(f"sed /stabilize/q | {CORRECT}; exit 1") as search:
        search.run_suite([make_case("test", [b"joinServer 0", b"joinClient 5 0", b"stabilize", b"get 5 x"], SETTINGS)])
    (finding,) = search.findings.values()
    assert b"stabilize" in finding.trial.case.script


@pytest.mark.long
def test_replay_tells_a_crash_at_the_end_from_a_failed_start() -> None:
    cases = [make_case("saved", [b"joinServer 0"], SETTINGS)]
    with searching(f"{CORRECT}; kill -9 $$", shrink_seconds=0) as search:
        search.replay(cases)
    assert report(search).startswith("Crash")
    with searching("kill -9 $$", shrink_seconds=0) as search, pytest.raises(CannotRunError):
        search.replay(cases)
