"""Searching for one short, reproducible script for each kind of failure that a program has.

Shrinking drifts towards scripts that fail only sometimes, so a step is accepted only if the script fails several times
in a row. If the result is still long or flaky, later failures of the same kind are shrunk too, and the best is kept.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import NamedTuple

from base.system.display import printable
from tools.grading.bug_search.portable import Commands
from tools.grading.bug_search.runner import Trial, TrialRunner, evaluate
from tools.grading.bug_search.shrinker import shrink
from tools.grading.judging.case import Case
from tools.grading.judging.crashes import describe_ending, environment_cause, notes_of_stderr, shows_failure
from tools.grading.judging.expected import ExpectationError
from tools.grading.judging.guarantees import Kind, RunViolation
from tools.grading.judging.output import ParsedOutput, read_lines
from tools.grading.judging.patterns import candidate_patterns, resemble_answers
from tools.grading.judging.settings import CaseSettings
from tools.grading.judging.suite import make_case

_FAILURES_IN_A_ROW = 3
_REPETITIONS = 10
_MAX_SHRINKS_PER_KIND = 3
_SHORT_LINES = 15
_MAX_QUOTED_LINES = 10

STDIN_HINT = "The script comes on stdin, not as a file argument."

_SMOKE_TEST = (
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


class Finding(NamedTuple):
    """A violation, the run that shows it, and how often it recurred when the script was repeated."""

    violation: RunViolation
    trial: Trial
    reproduced: int = 0
    repetitions: int = 0
    out_of_time: bool = False
    """Whether the time for shrinking ran out, so that a shorter script may exist."""
    header: tuple[bytes, ...] = ()
    """The lines with settings that precede the script in its file."""

    @property
    def is_flaky(self) -> bool:
        """Whether the script failed in less than 80% of its repetitions, or was not repeated."""
        return self.reproduced < 0.8 * max(1, self.repetitions)


class BugSearch:
    """One search. `findings` is always up to date, so the search may be interrupted at any point."""

    def __init__(
        self, runner: TrialRunner, settings: CaseSettings, shrink_seconds: float, progress: Callable[[float, str], None]
    ) -> None:
        """Use *settings* for generated scripts. *progress* receives the seconds of random search and the activity."""
        self.findings: dict[str, Finding] = {}  # by kind, or in a replay by script and kind
        self.tests_run = 0
        self.failures: list[Trial] = []  # a run of each test or replayed script that failed
        self.random_scripts_run = 0
        self.suggested_pattern = ""
        self._runner = runner
        self._settings = settings
        self._shrink_seconds = shrink_seconds
        self._progress = progress
        self._seconds = 0.0
        self._shrinks: Counter[Kind] = Counter()

    def smoke_test(self) -> bool:
        """Run a trivial script, and return whether the program works well enough to search. Raises CannotRunError."""
        (trial,) = self._search([self._smoke_case()], "starting")
        self._check_start(trial, is_trivial=True)
        (trial,) = self._adopt_pattern([trial])
        unreadable = trial.violation(Kind.FORMAT)
        if violation := trial.violation(Kind.HANG) or unreadable:
            self.findings[violation.kind.name] = Finding(violation, trial)
        return not violation

    def run_suite(self, cases: Sequence[Case]) -> None:
        """Run all tests, and shrink the shortest failure of each kind."""
        trials: list[Trial] = []
        for start in range(0, len(cases), self._runner.jobs):
            trials += self._search(cases[start : start + self._runner.jobs], f"test {start + 1} of {len(cases)}")
            self.tests_run = len(trials)
            self.failures = [trial for trial in trials if not trial.mark.correct]
        trials = self._adopt_pattern(trials)
        self.failures = [trial for trial in trials if not trial.mark.correct]
        for trial in sorted(trials, key=lambda trial: len(trial.case.script)):
            self._investigate(trial)

    def run_random(self, scripts: Iterator[Commands], seconds: float) -> None:
        """Run scripts for this long, not counting the first shrink of each kind."""
        cases = filter(None, (_case_of("random script", script, self._settings) for script in scripts))
        while self._seconds < seconds and (batch := [*islice(cases, self._runner.jobs)]):
            started = time.monotonic()
            trials = self._search(batch, f"random script {self.random_scripts_run + 1}")
            self._seconds += time.monotonic() - started
            self.random_scripts_run += len(trials)
            for trial in trials:
                self._investigate(trial, retry=self._seconds < seconds)

    def replay(self, cases: Sequence[Case]) -> None:
        """Repeat each script as it is, and record its violations. Raises CannotRunError."""
        for case in cases:
            trials = self._repeat(case)
            self._check_start(trials[0])
            trials = self._adopt_pattern(trials)
            self.tests_run += 1
            self.failures += [trial for trial in trials if not trial.mark.correct][:1]
            for kind in Kind:
                if finding := _tally(trials, kind):
                    self.findings.setdefault(kind.name if kind is Kind.FORMAT else f"{case.name} {kind.name}", finding)

    def _smoke_case(self) -> Case:
        return make_case("smoke test", _SMOKE_TEST, self._settings)

    def _search(self, cases: Sequence[Case], activity: str) -> list[Trial]:
        self._report(activity)
        trials = self._runner.run(cases)
        for trial in trials:
            for violation in trial.mark.violations:
                self.findings.setdefault(violation.kind.name, Finding(violation, trial))
        return trials

    def _report(self, activity: str) -> None:
        self._progress(self._seconds, f"{len(self.findings)} found, {activity}")

    def _check_start(self, trial: Trial, is_trivial: bool = False) -> None:
        """Raise CannotRunError if a run failed without any answer, and the script is not the cause.

        That is so if the program refuses a trivial script with an error status, or fails on an empty script too.
        A program that answers the trivial script does start, even if it crashes at the end of every input.
        """
        run = trial.run
        if not _has_failed(trial) or _has_answers(trial):
            return
        if not is_trivial and _has_answers(self._runner.run([self._smoke_case()])[0]):
            return
        refused = run.ending == "ended" and run.status > 0 and not shows_failure(run.stderr)
        if (is_trivial and refused) or _has_failed(self._runner.run([make_case("empty", [], self._settings)])[0]):
            notes = describe_ending(run, answers_missing=True)
            output = [printable(line, 200) for line in read_lines(run.stdout)[-_MAX_QUOTED_LINES:]]
            hints = [STDIN_HINT] if run.ending == "ended" and not environment_cause(run) else []
            summary = " ".join(notes + hints + notes_of_stderr(run))
            raise CannotRunError("\n  ".join([f"{summary}\nEnd of stdout:", *output]) if output else summary)

    def _adopt_pattern(self, trials: list[Trial]) -> list[Trial]:
        """If a pattern makes the answers right, report that once, use it from now on, and recheck the trials."""
        finding = _tally(trials, Kind.FORMAT)
        if finding is None:
            return trials
        for pattern in candidate_patterns([(trial.case, trial.run.stdout) for trial in trials]):
            rechecked = [evaluate(trial.case.with_pattern(pattern), trial.run) for trial in trials]
            repaired = [new for old, new in zip(trials, rechecked, strict=True) if old.violation(Kind.FORMAT)]
            if any(trial.mark.correct for trial in repaired) and not any(map(_is_misread, rechecked)):
                self.suggested_pattern = self._runner.pattern = pattern
                self.findings.setdefault(Kind.FORMAT.name, Finding(finding.violation, finding.trial))
                self._shrinks[Kind.FORMAT] = _MAX_SHRINKS_PER_KIND
                return rechecked
        return trials

    def _investigate(self, trial: Trial, retry: bool = False) -> None:
        """Shrink a script for each new kind of violation, and with *retry* for kinds that have no good script yet."""
        for kind in Kind:
            violation = trial.violation(kind)
            if violation is None:
                continue
            known = self.findings.get(kind.name) if self._shrinks[kind] else None
            if known is None:
                self._minimize(Finding(violation, trial))
            elif retry and self._shrinks[kind] < _MAX_SHRINKS_PER_KIND and _rank(known) > (False, _SHORT_LINES):
                started = time.monotonic()
                try:
                    self._minimize(Finding(violation, trial))
                finally:
                    self.findings[kind.name] = min(known, self.findings[kind.name], key=_rank)
                self._seconds += time.monotonic() - started

    def _minimize(self, original: Finding) -> None:
        """Shrink a failing script, and measure how reliably the result fails."""
        kind, case = original.violation.kind, original.trial.case
        self.findings[kind.name] = original
        self._shrinks[kind] += 1
        deadline = time.monotonic() + self._shrink_seconds

        def fails(script: Commands) -> bool:
            nonlocal case
            if time.monotonic() >= deadline:
                raise _OutOfTimeError
            self._report(f"shrinking ({kind.value}, {len(case.script)} lines)")
            candidate = _case_of(case.name, script, case.settings)
            if candidate is None or not (finding := self._fails_repeatedly(candidate, kind)):
                return False
            if kind in (Kind.HANG, Kind.CRASH) and original.violation.unanswered and not finding.violation.unanswered:
                return False  # only a missing answer shows that the program fails before the end of its input
            case, self.findings[kind.name] = candidate, finding
            return True

        out_of_time = False
        if kind is not Kind.UNEXPECTED or case.expected_output is None:  # an expected output fits only its own script
            script = tuple(case.commands.values())
            last = original.violation.line or original.violation.unanswered
            prefix = tuple(command for line, command in case.commands.items() if line <= last)
            try:
                shrink(prefix if 0 < len(prefix) < len(script) and fails(prefix) else script, fails)
            except _OutOfTimeError:
                out_of_time = True
        trials = self._repeat(case)
        unconfirmed = original._replace(repetitions=len(trials) if case is original.trial.case else 0)
        self.findings[kind.name] = (_tally(trials, kind) or unconfirmed)._replace(out_of_time=out_of_time)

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
            self._report(f"repeating a script ({len(trials) + 1} of {_REPETITIONS})")
            trials += self._runner.run([case] * min(self._runner.jobs, _REPETITIONS - len(trials)))
        return trials


def _case_of(name: str, script: Commands, settings: CaseSettings) -> Case | None:
    """Make a case, or return None if the script has too many outputs for a strict check."""
    try:
        return make_case(name, [command.line for command in script], settings)
    except ExpectationError:
        return None


def _tally(trials: Sequence[Trial], kind: Kind) -> Finding | None:
    """Return the first violation of this kind, with the number of trials that have one."""
    failures = [(violation, trial) for trial in trials if (violation := trial.violation(kind))]
    return Finding(*failures[0], len(failures), len(trials)) if failures else None


def _has_failed(trial: Trial) -> bool:
    """Check whether a program crashed or exited with an error status."""
    return bool(trial.violation(Kind.CRASH)) or trial.run.status != 0


def _has_answers(trial: Trial) -> bool:
    """Check whether a program printed any answer, even in another format or on stderr."""
    case, run, _ = trial
    return resemble_answers(case, read_lines(run.stdout)) or bool(ParsedOutput(case, run.stderr).answers)


def _is_misread(trial: Trial) -> bool:
    """Check whether a run has the wrong format, or may have failed only because a pattern discarded answers."""
    output = ParsedOutput(trial.case, trial.run.stdout)
    used = set(output.positions)
    ignored = [line for position, line in enumerate(output.raw) if position not in used]
    return bool(trial.violation(Kind.FORMAT)) or (not trial.mark.correct and resemble_answers(trial.case, ignored))


def _rank(finding: Finding) -> tuple[bool, int]:
    return finding.is_flaky, len(finding.trial.case.script)
