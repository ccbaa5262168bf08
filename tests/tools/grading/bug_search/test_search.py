"""The search and its reports, on small real programs."""

import os
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from itertools import islice
from pathlib import Path

import pytest
from submissions import variants

from base.system.process_table import HAS_PROC
from control.console.signals import Stop
from tools.grading.bug_search.report import SearchReport
from tools.grading.bug_search.runner import TrialRunner
from tools.grading.bug_search.search import BugSearch, CannotRunError
from tools.grading.intake.submissions import Submission
from tools.grading.judging.case import Case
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
    return SearchReport(tmp_path / "failures", "replay")


@contextmanager
def searching(
    report: SearchReport, shell: str, *arguments: str, shrink_seconds: float = 600, jobs: int = 1
) -> Iterator[BugSearch]:
    program = Submission("program", command=("/bin/sh", "-c", shell, "sh", *arguments))
    with Workers(jobs, isolate=False) as workers:  # Isolation would discard the flaky program's count of its runs.
        yield BugSearch(TrialRunner(program, workers), SETTINGS, shrink_seconds, report)


def case(name: str, script: str) -> Case:
    return make_case(name, script.encode().split(b"; "), SETTINGS)


def test_random_scripts_have_their_own_time(report: SearchReport) -> None:
    with searching(report, CORRECT) as search:
        assert search.run_trivial_script()
        search.run_random(islice(random_scripts(0), 5), 1e-9)
    assert [*report.summary(7)] == ["Found no violation in 1 random script (--seed 7)."]


def test_only_the_first_random_failure_of_a_kind_is_saved(report: SearchReport, tmp_path: Path) -> None:
    with searching(report, "kill -9 $$", shrink_seconds=0) as search:
        search.run_random(islice(random_scripts(0), 3), 600)
    assert report.failures == {"random script": 3}
    assert {path.name for path in tmp_path.glob("failures/*.txt")} == {"random-script.txt", "crash.txt"}


def test_shrinking_runs_out_of_time(report: SearchReport, capsys: pytest.CaptureFixture[str]) -> None:
    with searching(report, "kill -9 $$", shrink_seconds=0) as search:
        search.run_suite([case("test", "joinServer 0; stabilize")])
    printed = capsys.readouterr().out
    assert "Shrinking ran out of time" in printed
    assert printed.count("  stabilize\n") == 1, "an unchanged script is not shown again"


def test_first_failure_is_that_of_the_earliest_test(
    report: SearchReport, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """The second test ends first."""
    shell = """
        if grep -q stabilize; then echo $$ > "$1/new" && mv "$1/new" "$1/pid"; kill -9 $$; fi
        until test -e "$1/pid" && ! kill -0 "$(cat "$1/pid")" 2> /dev/null; do sleep 0.01; done
        kill -9 $$"""
    with searching(report, shell, str(tmp_path), shrink_seconds=0, jobs=2) as search:
        search.run_suite([case("slow", "joinServer 0"), case("quick", "joinServer 0; stabilize")])
    assert capsys.readouterr().out.startswith("Crash in slow, ")


@contextmanager
def stopped_by_program() -> Iterator[str]:
    """Yield a shell command with which the program stops the search, as Ctrl-C would, and then hangs."""

    def stop(signum: int, _: object) -> None:
        raise Stop(signum)

    previous = signal.signal(signal.SIGUSR1, stop)
    with pytest.raises(Stop):
        yield f"{{ kill -USR1 {os.getpid()}; exec sleep 600; }}"
    signal.signal(signal.SIGUSR1, previous)


@pytest.mark.long
def test_signal_loses_no_failure_that_waits_for_other_tests(report: SearchReport, tmp_path: Path) -> None:
    """The third test hangs. Its second attempt, which stops the search, starts when the others have ended."""
    scripts = {"passes": "joinServer 0", "fails": "joinServer 0; stabilize", "hangs": "joinServer 1"}
    cases = [case(name, script) for name, script in scripts.items()]
    cases[2] = replace(cases[2], settings=replace(SETTINGS, timeout=0.5))
    with stopped_by_program() as stop:
        shell = f'case $(cat) in *stabilize) exit 1 ;; *1) mkdir "$1/ran" || {stop}; exec sleep 600 ;; esac'
        with searching(report, shell, str(tmp_path), jobs=3) as search:
            search.run_suite(cases)
    assert [path.name for path in tmp_path.glob("failures/*.txt")] == ["fails.txt"]


def test_signal_during_the_reruns_loses_no_failure(report: SearchReport, tmp_path: Path) -> None:
    with stopped_by_program() as stop, searching(report, f"grep -q stabilize && exit 1; {stop}") as search:
        search.run_suite([case("test", "joinServer 0; stabilize")])
    assert [path.name for path in tmp_path.glob("failures/*.txt")] == ["test.txt"]


@pytest.mark.long
@pytest.mark.parametrize(("last_run", "saved"), [("*", {"test"}), ("'joinServer 0'", {"test", "crash"})])
def test_signal_keeps_what_shrinking_has_gained(
    report: SearchReport, tmp_path: Path, last_run: str, saved: set
) -> None:
    """The signal comes at the first candidate, or when the script has lost a server."""
    with stopped_by_program() as stop:
        shell = f"""
            script=$(cat)
            case $script in {last_run}) test -e "$1/failures/test.txt" && {stop} ;; esac
            case $script in *stabilize) kill -9 $$ ;; esac"""
        with searching(report, shell, str(tmp_path)) as search:
            search.run_suite([case("test", "joinServer 0; joinServer 1; stabilize")])
    assert {path.stem for path in tmp_path.glob("failures/*.txt")} == saved


@pytest.mark.long
def test_shrinking_turns_an_unclear_failure_into_a_violation(
    report: SearchReport, capsys: pytest.CaptureFixture[str]
) -> None:
    """The output doesn't show which of the two stores is empty, but that of a script with one store does."""
    script = "joinServer 0; joinServer 1; joinClient 5 0; put 5 x v1; stabilize; printStore 0; printStore 1"
    with searching(report, """awk '/^put/ {v = $3 ":" $4} /^printStore 0/ && v {print v}'""") as search:
        search.run_suite([case("test", script)])
    first, _, shrunk = capsys.readouterr().out.partition("\nEventual Consistency violated")
    assert first.startswith("Several possible faults") and "after shrinking" in shrunk


@pytest.mark.long
def test_signal_discards_a_shrunk_hang_that_had_only_brief_runs(report: SearchReport, tmp_path: Path) -> None:
    """The signal comes when the script has lost a server, and is about to lose its stabilize."""
    script = replace(case("test", "joinServer 0; joinServer 1; stabilize"), settings=replace(SETTINGS, timeout=0.5))
    with stopped_by_program() as stop:
        shell = f"case $(cat) in *stabilize) exec sleep 600 ;; 'joinServer 0') {stop} ;; esac"
        with searching(report, shell, jobs=2) as search:
            search.run_suite([script])
    assert [path.name for path in tmp_path.glob("failures/*.txt")] == ["test.txt"]


@pytest.mark.long
def test_one_bug_at_a_time(report: SearchReport, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The second script has a wrong answer before its crash."""
    shell = """
        while read name first second; do case $name in
            get) echo "$second:ERR_DEP" ;;
            killServer) echo "Error: no $first" >&2; exit 1 ;;
        esac; done"""
    scripts = {
        "a": "joinServer 0; joinServer 1; joinClient 5 1; killServer 0; get 5 long",
        "b": "joinServer 0; joinServer 2; joinClient 5 0; get 5 x; killServer 2; get 5 x",
        "c": "joinServer 0",
        "d": "joinServer 0; joinServer 3; joinClient 5 0; killServer 3; get 5 x",
    }
    with searching(report, shell) as search:
        search.run_suite([case(name, script) for name, script in scripts.items()])
    printed = "\n".join([capsys.readouterr().out, *report.summary(0)]).replace(f"{tmp_path}/failures/", "")
    first, script, shrunk, short_script, others, summary = (part.splitlines() for part in printed.split("\n\n"))
    assert first[0] == "Crash in a, saved as a.txt" and "With line 4 (killServer 0) added" in first[1]
    assert [line for line in script if line.startswith(">")] == [">  4  killServer 0"]
    assert shrunk[0].endswith("after shrinking, saved as crash.txt") and "added as the last command" in shrunk[1]
    assert short_script != script and any("killServer" in line for line in short_script)
    starts = [
        "Open this page for an explanation: crash.html",
        "Fix this one first: replay crash.txt",
        "Other failures:",
        "  b.txt: Availability violated: Client 5 got ERR_DEP for x in line 4",
        "  d.txt: Crash: Error: no 3",
        "  availability.txt (after shrinking): Availability violated: Client 5 got ERR_DEP for x in line 3",
    ]
    assert [line[: len(start)] for line, start in zip(others, starts, strict=True)] == starts
    assert summary == ["Found failures in 3 of 4 tests.", *starts[:2]]


@pytest.mark.long
def test_debug_line_is_not_listed_as_a_wrong_answer(report: SearchReport, capsys: pytest.CaptureFixture[str]) -> None:
    """The program prints each put, which looks like the store of a server that is cut off."""
    script = "joinServer 0; joinServer 1; breakConnection 0 1; joinClient 5 0; put 5 x v1; printStore 1"
    with searching(report, r"sed -n 's/^put . \(.*\) /\1:/p'", shrink_seconds=0) as search:
        search.run_suite([case("a", script), case("b", script)])
    printed = capsys.readouterr().out
    assert "b.txt: Wrong output format: With line 5 (put 5 x v1) added" in printed
    assert "violated" not in printed and "printStore 1\n" in printed


@pytest.mark.long
def test_wrong_answer_in_the_trivial_script_is_shrunk(report: SearchReport, tmp_path: Path) -> None:
    with searching(report, r"sed -n 's/^get 5 x/x:ERR_DEP/p'", shrink_seconds=0) as search:
        assert search.run_trivial_script()
    assert len([*tmp_path.glob("failures/*.txt")]) == 2


@pytest.mark.long
def test_only_a_saved_script_gets_a_header(report: SearchReport, capsys: pytest.CaptureFixture[str]) -> None:
    """A replay must cite the lines of the file that it was given."""
    failing = replace(case("a.txt", "joinServer 0; joinClient 5 0; get 5 x"), settings=replace(SETTINGS, durable=True))
    with searching(report, r"sed -n 's/^get 5 x/x:ERR_DEP/p'", shrink_seconds=0) as search:
        search.replay([case("passes.txt", "joinServer 0"), failing])
        assert capsys.readouterr().out.startswith(
            "Availability violated in a.txt\nClient 5 got ERR_DEP for x in line 3"
        )
        assert [*report.summary(0)] == ["Found failures in 1 of 2 scripts.", "Fix this one first: replay a.txt"]
        search.run_suite([failing])
    assert "a.txt.txt: Availability violated: Client 5 got ERR_DEP for x in line 4" in capsys.readouterr().out


@pytest.mark.long
def test_second_failure_of_a_run_is_shrunk_too(report: SearchReport, capsys: pytest.CaptureFixture[str]) -> None:
    with searching(report, "sed -n 's/^get 5 x/x:ERR_DEP/p'; kill -9 $$", shrink_seconds=0) as search:
        search.run_suite([case("a", "joinServer 0; joinClient 5 0; get 5 x")])
    assert "crash.txt (after shrinking): Crash" in capsys.readouterr().out


@pytest.mark.long
@pytest.mark.parametrize(
    "shell", ["echo usage: master FILE; exit 2", "read line || exit 0; echo usage: master FILE >&2; exit 2"]
)
def test_program_that_refuses_to_start(report: SearchReport, shell: str) -> None:
    with searching(report, shell) as search, pytest.raises(CannotRunError, match=r"(?s)status 2.*usage: master FILE"):
        search.run_trivial_script()


@pytest.mark.long
def test_error_status_after_answers_is_a_format_problem(
    report: SearchReport, capsys: pytest.CaptureFixture[str]
) -> None:
    with searching(report, f"{CORRECT} | sed 's/^/> /'; exit 1") as search:
        assert search.run_trivial_script()
    assert capsys.readouterr().out.startswith("Wrong output format")
    assert next(report.summary(0)) == "Found failures in the trivial script."


@pytest.mark.long
def test_no_pattern_that_leaves_answers_wrong(report: SearchReport, capsys: pytest.CaptureFixture[str]) -> None:
    with searching(report, f"{CORRECT} | sed 's/^/> /; s/v1/v2/'; seq 3 >&2") as search:
        assert not search.run_trivial_script()
    text = capsys.readouterr().out
    assert "Expected on stdout: one line key:value" in text and "after shrinking" not in text
    assert "\n>     > x:ERR_KEY\n" in text and "End of stderr:\n      1\n      2\n      3" in text


@pytest.mark.long
def test_failure_that_never_recurs_is_called_a_race(
    report: SearchReport, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with searching(report, '! mkdir "$1/ran" 2> /dev/null || kill -9 $$', str(tmp_path)) as search:
        search.run_suite([case("test", "joinServer 0")])
    printed = capsys.readouterr().out
    assert "(reproduced 0 of 10 times)" in printed and "Is there a race" in printed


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
    assert report.failures == {"script": 1}
    with searching(report, "kill -9 $$", shrink_seconds=0) as search, pytest.raises(CannotRunError):
        search.replay(cases)
