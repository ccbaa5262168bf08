"""Searching for one short, reproducible script for each kind of failure that a program has.

Every failure goes to the report at once. Afterwards, the shortest failing script of each kind is shrunk. Shrinking
drifts towards scripts that fail only sometimes, so a step is accepted only if the script fails several times in a row.
"""

import time
from collections.abc import Iterator, Sequence
from itertools import islice

from base.system.display import printable
from tools.grading.bug_search.descriptions import STDIN_HINT
from tools.grading.bug_search.finding import Finding, by_length
from tools.grading.bug_search.portable import Commands
from tools.grading.bug_search.report import SearchReport, Source, show_progress
from tools.grading.bug_search.runner import Trial, TrialRunner, evaluate
from tools.grading.bug_search.shrinker import shrink
from tools.grading.judging.case import Case
from tools.grading.judging.crashes import describe_ending, environment_cause, notes_of_stderr, shows_failure
from tools.grading.judging.expected import ExpectationError
from tools.grading.judging.guarantees import Kind
from tools.grading.judging.output import ParsedOutput, read_lines
from tools.grading.judging.patterns import candidate_patterns, resemble_answers
from tools.grading.judging.settings import CaseSettings
from tools.grading.judging.suite import make_case

_FAILURES_IN_A_ROW = 3
_REPETITIONS = 10
_MAX_QUOTED_LINES = 10

_FATAL = {Kind.CRASH, Kind.HANG, Kind.FORMAT}
"""If the trivial script fails like this, so would every test."""

_TRIVIAL_SCRIPT = (
    b"joinServer 0",
    b"joinClient 5 0",
    b"get 5 x",
    b"put 5 x v1",
    b"put 5 y v2",
    b"get 5 x",
    b"printStore 0",
)


class CannotRunError(Exception):
    """The program doesn't start. The message says how it failed."""


class _OutOfTimeError(Exception):
    """The time for shrinking one script is up."""


class BugSearch:
    """One search. The report is always up to date, so the search may be interrupted at any point."""

    def __init__(
        self, runner: TrialRunner, settings: CaseSettings, shrink_seconds: float, report: SearchReport
    ) -> None:
        """Use *settings* for generated scripts."""
        self._runner = runner
        self._settings = settings
        self._shrink_seconds = shrink_seconds
        self._report = report
        self._to_shrink: dict[Kind, Finding] = {}  # the shortest failure of each kind that wasn't shrunk yet
        self._shrunk: set[Kind] = set()
        self._reformatted: list[Trial] = []  # the runs from which the runner's pattern was derived

    def run_trivial_script(self) -> bool:
        """Return whether the program works well enough to be tested. Raises CannotRunError."""
        show_progress(0, "starting")
        trial = self._run_alone(_TRIVIAL_SCRIPT)
        self._check_start(trial, is_trivial=True)
        trial = self._adopt_pattern(trial, "trivial script")
        self._record(trial, "trivial script")
        return _FATAL.isdisjoint(trial.kinds)

    def run_suite(self, cases: Sequence[Case]) -> None:
        """Run all tests, and then shrink their failures. Tests with few stabilizes go first, as they end sooner."""
        cases = sorted(cases, key=lambda case: sum(command.name == "stabilize" for command in case.commands.values()))
        for start in range(0, len(cases), self._runner.jobs):
            show_progress(start / len(cases), f"test {start + 1} of {len(cases)}")
            for trial in self._runner.run(cases[start : start + self._runner.jobs]):
                self._report.runs["test"] += 1
                self._record(self._adopt_pattern(trial, "test"), "test")
        self._shrink_new_kinds()

    def run_random(self, scripts: Iterator[Commands], seconds: float) -> None:
        """Run scripts for this long, not counting the time for shrinking."""
        cases = filter(None, (_case_of("random-script", script, self._settings) for script in scripts))
        elapsed = 0.0
        while elapsed < seconds and (batch := [*islice(cases, self._runner.jobs)]):
            show_progress(elapsed / seconds, f"random script {self._report.runs['random script'] + 1}")
            started = time.monotonic()
            for trial in self._runner.run(batch):
                self._report.runs["random script"] += 1
                self._record(trial, "random script")
            elapsed += time.monotonic() - started
            self._shrink_new_kinds()

    def replay(self, cases: Sequence[Case]) -> None:
        """Repeat each script as it is, and report its failures. Raises CannotRunError."""
        for case in cases:
            trials = self._repeat(case)
            self._check_start(trials[0])
            self._report.runs["script"] += 1
            trials = [self._adopt_pattern(trial, "script") for trial in trials]
            for kind in dict.fromkeys(kind for trial in trials for kind in trial.kinds):
                if finding := _tally(trials, kind):
                    self._report.add_failure(finding, "script")

    def _run_alone(self, script: Sequence[bytes]) -> Trial:
        (trial,) = self._runner.run([make_case("trivial-script", script, self._settings)])
        return trial

    def _record(self, trial: Trial, source: Source) -> None:
        """Report the failures of a run, and keep it for shrinking if it is the shortest of its kind."""
        for kind in trial.kinds:
            finding = Finding(kind, trial)
            self._report.add_failure(finding, source)
            if kind not in self._shrunk:
                self._to_shrink[kind] = min(self._to_shrink.get(kind, finding), finding, key=by_length)

    def _check_start(self, trial: Trial, is_trivial: bool = False) -> None:
        """Raise CannotRunError if a run failed without any answer, and the script is not the cause.

        That is so if the program refuses a trivial script with an error status, or fails on an empty script too.
        A program that answers the trivial script does start, even if it crashes at the end of every input.
        """
        run = trial.run
        if not _has_failed(trial) or _has_answers(trial):
            return
        if not is_trivial and _has_answers(self._run_alone(_TRIVIAL_SCRIPT)):
            return
        refused = run.ending == "ended" and run.status > 0 and not shows_failure(run.stderr)
        if (is_trivial and refused) or _has_failed(self._run_alone([])):
            notes = describe_ending(run, answers_missing=True)
            output = [printable(line, 200) for line in read_lines(run.stdout)[-_MAX_QUOTED_LINES:]]
            hints = [STDIN_HINT] if run.ending == "ended" and not environment_cause(run) else []
            summary = " ".join(notes + hints + notes_of_stderr(run))
            raise CannotRunError("\n  ".join([f"{summary}\nEnd of stdout:", *output]) if output else summary)

    def _adopt_pattern(self, trial: Trial, source: Source) -> Trial:
        """If a pattern makes a run in the wrong format readable, use it from now on, and return the rechecked run.

        The pattern must also fit the runs that needed one before. Only the first of these runs is reported.
        """
        if Kind.FORMAT not in trial.kinds:
            return trial
        samples = [*self._reformatted, trial]
        for pattern in candidate_patterns([(sample.case, sample.run.stdout) for sample in samples]):
            rechecked = [evaluate(sample.case.with_pattern(pattern), sample.run) for sample in samples]
            if any(sample.mark.correct for sample in rechecked) and not any(map(_is_misread, rechecked)):
                self._runner.pattern = pattern
                if not self._reformatted:
                    self._report.add_failure(Finding(Kind.FORMAT, trial), source)
                self._reformatted = samples
                return rechecked[-1]
        return trial

    def _shrink_new_kinds(self) -> None:
        for finding in sorted(self._to_shrink.values(), key=by_length):
            self._shrunk.add(finding.kind)
            self._shrink(finding)
        self._to_shrink.clear()

    def _shrink(self, original: Finding) -> None:
        """Shrink a failing script, measure how reliably the result fails, and report it, even after a signal."""
        kind, case, violation = original.kind, original.trial.case, original.violation
        best, out_of_time, started = original, False, time.monotonic()

        def fails(script: Commands) -> bool:
            nonlocal best
            elapsed = time.monotonic() - started
            if elapsed >= self._shrink_seconds:
                raise _OutOfTimeError
            show_progress(elapsed / self._shrink_seconds, f"shrinking, {best.length} lines")
            candidate = _case_of(case.name, script, case.settings)
            if candidate is None or not (finding := self._fails_repeatedly(candidate, kind)):
                return False
            if kind in (Kind.HANG, Kind.CRASH) and violation.unanswered and not finding.violation.unanswered:
                return False  # only a missing answer shows that the program fails before the end of its input
            best = finding
            return True

        try:
            if kind is not Kind.UNEXPECTED or case.expected_output is None:  # An expected output fits only its script.
                script, last = tuple(case.commands.values()), max(violation.at_fault, default=0)
                prefix = tuple(command for line, command in case.commands.items() if line <= last)
                try:
                    shrink(prefix if 0 < len(prefix) < len(script) and fails(prefix) else script, fails)
                except _OutOfTimeError:
                    out_of_time = True
            trials = self._repeat(best.trial.case)
            unconfirmed = original._replace(repetitions=len(trials) if best is original else 0)
            best = (_tally(trials, kind) or unconfirmed)._replace(out_of_time=out_of_time)
        finally:
            if best is not original:
                self._report.add_shrunk(best)

    def _fails_repeatedly(self, case: Case, kind: Kind) -> Finding | None:
        for runs in (1, _FAILURES_IN_A_ROW - 1):  # most candidates pass, so start with a single run
            finding = _tally(self._runner.run_briefly([case] * runs), kind)
            if finding is None or finding.reproduced < runs:
                return None
        return finding and finding._replace(reproduced=_FAILURES_IN_A_ROW, repetitions=_FAILURES_IN_A_ROW)

    def _repeat(self, case: Case) -> list[Trial]:
        """Run a script ten times, or as often as the time for shrinking allows."""
        deadline = time.monotonic() + self._shrink_seconds
        trials: list[Trial] = []
        while not trials or (len(trials) < _REPETITIONS and time.monotonic() < deadline):
            show_progress(len(trials) / _REPETITIONS, "repeating a script")
            trials += self._runner.run([case] * min(self._runner.jobs, _REPETITIONS - len(trials)))
        return trials


def _case_of(name: str, script: Commands, settings: CaseSettings) -> Case | None:
    """Make a case, or return None if the script has too many outputs for a strict check."""
    try:
        return make_case(name, [command.line for command in script], settings)
    except ExpectationError:
        return None


def _tally(trials: Sequence[Trial], kind: Kind) -> Finding | None:
    """Return the first failure of this kind, with the number of trials that have one."""
    failures = [trial for trial in trials if kind in trial.kinds]
    return Finding(kind, failures[0], len(failures), len(trials)) if failures else None


def _has_failed(trial: Trial) -> bool:
    """Check whether a program crashed or exited with an error status."""
    return Kind.CRASH in trial.kinds or trial.run.status != 0


def _has_answers(trial: Trial) -> bool:
    """Check whether a program printed any answer, even in another format or on stderr."""
    case, run, _ = trial
    return resemble_answers(case, read_lines(run.stdout)) or bool(ParsedOutput(case, run.stderr).answers)


def _is_misread(trial: Trial) -> bool:
    """Check whether a run has the wrong format, or may have failed only because a pattern discarded answers."""
    output = ParsedOutput(trial.case, trial.run.stdout)
    used = set(output.positions)
    ignored = [line for position, line in enumerate(output.raw) if position not in used]
    return Kind.FORMAT in trial.kinds or (not trial.mark.correct and resemble_answers(trial.case, ignored))
