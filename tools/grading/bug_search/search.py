"""Searching for one short, reproducible script for each kind of failure that a program has.

Failures go to the report in the order of the tests. The first is shrunk at once, and the first of each other kind
after the tests. Shrinking drifts towards scripts that fail only sometimes, so a step is accepted only if the script
fails several times in a row.
"""

import time
from bisect import insort
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import islice
from pathlib import Path

from base.system.display import printable
from base.system.user_errors import MultilineError
from tools.grading.bug_search.finding import Finding
from tools.grading.bug_search.portable import Commands
from tools.grading.bug_search.replay import with_header
from tools.grading.bug_search.report import SearchReport, Source, show_progress
from tools.grading.bug_search.runner import Trial, TrialRunner, evaluate
from tools.grading.bug_search.shrinker import shrink
from tools.grading.bug_search.stdin_hint import STDIN_HINT, needs_stdin_hint
from tools.grading.execution.reruns import RERUN_SECONDS
from tools.grading.judging.case import Case
from tools.grading.judging.crashes import describe_ending, notes_of_stderr, shows_failure
from tools.grading.judging.expected import ExpectationError
from tools.grading.judging.guarantees import Kind
from tools.grading.judging.marking import Alignment
from tools.grading.judging.output import ParsedOutput, read_lines
from tools.grading.judging.patterns import candidate_patterns, resemble_answers
from tools.grading.judging.settings import CaseSettings
from tools.grading.judging.suite import make_case
from tools.grading.judging.witness import witness_lines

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


class CannotRunError(MultilineError):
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
        self._tests: Sequence[Case] = ()
        self._rerun_seconds = RERUN_SECONDS  # what is left; shrinking a script renews it
        self._kinds: set[Kind] = set()  # of all failures so far
        self._to_shrink: list[Finding] = []
        self._reformatted: list[Trial] = []  # the runs from which the runner's pattern was derived
        self._misaligned_script = ""  # the first that has had missing or extra answers

    def run_trivial_script(self) -> bool:
        """Return whether the program works well enough to be tested. Raises CannotRunError."""
        show_progress(0, "starting")
        trial = self._run_alone(_TRIVIAL_SCRIPT)
        self._check_start(trial, is_trivial=True)
        trial = self._adopt_pattern(trial, "trivial script")
        self._record(trial, "trivial script")
        return _FATAL.isdisjoint(trial.kinds)

    def run_suite(self, cases: Sequence[Case]) -> None:
        """Run all tests, and shrink their failures."""
        self._tests = cases
        for start in range(0, len(cases), self._runner.jobs):
            show_progress(start / len(cases), f"test {start + 1} of {len(cases)}")
            self._run_batch(cases[start : start + self._runner.jobs], "test")
        self._shrink_new_kinds()

    def run_random(self, scripts: Iterator[Commands], seconds: float) -> None:
        """Run scripts for this long, not counting the time for reruns and shrinking."""
        cases = filter(None, (_case_of("random-script", script, self._settings) for script in scripts))
        elapsed = 0.0
        while elapsed < seconds and (batch := [*islice(cases, self._runner.jobs)]):
            show_progress(elapsed / seconds, f"random script {self._report.runs['random script'] + 1}")
            elapsed += self._run_batch(batch, "random script")
            self._shrink_new_kinds()

    def replay(self, cases: Sequence[Case]) -> None:
        """Repeat each script as it is, and report its first failure. Raises CannotRunError."""
        for case in cases:
            trials = self._repeat(case)
            self._check_start(trials[0])
            self._report.runs["script"] += 1
            trials = [self._adopt_pattern(trial, "script") for trial in trials]
            if kinds := [kind for trial in trials for kind in trial.kinds]:
                self._add_failure(_tally(trials, kinds[0]), "script")
            elif not self._runner.pattern:  # Otherwise it may have passed only in the adopted format.
                self._report.add_pass(Path(case.name))

    def _run_batch(self, cases: Sequence[Case], source: Source) -> float:
        """Run scripts in parallel, and then record them in their own order. Return how long they ran."""
        names, started = [case.name for case in cases], time.monotonic()
        trials: list[Trial] = []
        try:
            for trial in self._runner.run(cases):
                self._report.runs[source] += 1
                insort(trials, trial, key=lambda trial: names.index(trial.case.name))
            seconds = time.monotonic() - started
            while trials:
                self._record(self._adopt_pattern(trials.pop(0), source), source)
        finally:  # After a signal or an error, nothing more may run.
            for trial in (trial for trial in trials if trial.kinds):
                self._report.add_failure(self._with_header(Finding(trial.kinds[0], trial)), source)
        return seconds

    def _run_alone(self, script: Sequence[bytes]) -> Trial:
        (trial,) = self._runner.run([make_case("trivial-script", script, self._settings)])
        return trial

    def _record(self, trial: Trial, source: Source) -> None:
        """Report a run if it failed. Shrink the first failure now, and keep the first of each other kind for later."""
        if not trial.kinds:
            return
        is_first = not self._report.failures
        new = [Finding(kind, trial) for kind in trial.kinds if kind not in self._kinds]
        self._kinds.update(trial.kinds)
        if new or source != "random script":
            reported = self._add_failure(Finding(trial.kinds[0], trial), source)
            if is_first and (source != "trivial script" or _FATAL.isdisjoint(trial.kinds)):
                self._shrink(self._failing_start(reported, trial) or new.pop(0), is_first=True)
        else:  # Hundreds of them can fail.
            self._report.failures[source] += 1
        self._to_shrink += new

    def _failing_start(self, reported: Finding, original: Trial) -> Finding | None:
        """If only reruns have shown the reported violation, return the start of the script that has it."""
        if reported.kind in _FATAL or reported.kind is Kind.UNCLEAR or reported.kind in original.kinds:
            return None
        case = reported.trial.case
        last = max(witness_lines(case, reported.violation))
        start = _case_of(case.name, tuple(one for line, one in case.commands.items() if line <= last), case.settings)
        finding = self._fails_repeatedly(start, reported.kind) if start else None
        if finding:
            self._kinds.add(finding.kind)
        return finding

    def _add_failure(self, finding: Finding, source: Source) -> Finding:
        report = partial(self._report.add_failure, source=source)
        return self._explain(finding if source == "script" else self._with_header(finding), report)

    def _with_header(self, finding: Finding) -> Finding:
        return with_header(finding, self._tests, self._settings)

    def _explain(self, finding: Finding, report: Callable[[Finding], Finding]) -> Finding:
        """Report and return a finding with what its reruns show, which may be another kind. A signal skips them."""
        started = time.monotonic()
        try:
            trial = self._runner.explain(finding.trial, self._rerun_seconds, self._misaligned_script)
            has_earlier_fault = trial.kinds[0] not in finding.trial.kinds
            kind = trial.kinds[0] if has_earlier_fault or finding.kind not in trial.kinds else finding.kind
            finding = finding._replace(trial=trial, kind=kind)
            self._rerun_seconds -= time.monotonic() - started
        finally:
            finding = report(finding)
        if finding.trial.mark.alignment is Alignment.MISALIGNED and not self._misaligned_script:
            self._misaligned_script = finding.path or finding.trial.case.name
        return finding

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
            hints = [STDIN_HINT] if needs_stdin_hint(run) else []
            summary = " ".join(notes + hints + notes_of_stderr(run))
            if not output:
                raise CannotRunError(summary)
            raise CannotRunError(summary, "End of stdout:", *(f"  {line}" for line in output))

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
                    self._add_failure(Finding(Kind.FORMAT, trial), source)
                self._reformatted = samples
                return rechecked[-1]
        return trial

    def _shrink_new_kinds(self) -> None:
        while self._to_shrink:
            self._shrink(self._to_shrink.pop(0))

    def _shrink(self, original: Finding, is_first: bool = False) -> None:
        """Shrink a failing script, measure how reliably the result fails, and report it, even after a signal."""
        case, violation = original.trial.case, original.violation
        best, out_of_time, started = original, False, time.monotonic()
        report = partial(self._report.add_shrunk, is_first=is_first)

        def fails(script: Commands) -> bool:
            nonlocal best
            elapsed = time.monotonic() - started
            if elapsed >= self._shrink_seconds:
                raise _OutOfTimeError
            show_progress(elapsed / self._shrink_seconds, f"shrinking, {len(best.trial.case.script)} lines")
            candidate = _case_of(case.name, script, case.settings)
            if candidate is None or not (finding := self._fails_repeatedly(candidate, best.kind)):
                return False
            if violation.unanswered and not finding.violation.unanswered:
                return False  # only a missing answer shows that the program fails before the end of its input
            best = finding
            return True

        try:
            if best.kind is not Kind.UNEXPECTED or case.expected_output is None:  # That file fits only its own script.
                script = tuple(case.commands.values())
                last = max(violation.unanswered, violation.line, *violation.at_fault)
                prefix = tuple(command for line, command in case.commands.items() if line <= last)
                try:
                    shrink(prefix if 0 < len(prefix) < len(script) and fails(prefix) else script, fails)
                except _OutOfTimeError:
                    out_of_time = True
            trials = self._repeat(best.trial.case)
        except BaseException:
            if best is not original and best.kind is not Kind.HANG:  # A brief run proves no hang.
                report(self._with_header(best))
            raise
        unconfirmed = original._replace(repetitions=len(trials) if best is original else 0)
        best = _tally(trials, best.kind) if any(best.kind in trial.kinds for trial in trials) else unconfirmed
        self._rerun_seconds = RERUN_SECONDS
        self._explain(self._with_header(best._replace(out_of_time=out_of_time)), report)

    def _fails_repeatedly(self, case: Case, kind: Kind) -> Finding | None:
        trials: list[Trial] = []
        for runs in (1, _FAILURES_IN_A_ROW - 1):  # most candidates pass, so start with a single run
            trials += self._runner.run_briefly([case] * runs)
            if kind is Kind.UNCLEAR:  # A shorter script may show which of the possible faults it is.
                kind = next((found for found in trials[0].kinds if found not in (Kind.CRASH, Kind.HANG)), kind)
            if not all(kind in trial.kinds for trial in trials):
                return None
        return _tally(trials, kind)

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


def _tally(trials: Sequence[Trial], kind: Kind) -> Finding:
    """Return the first failure of this kind, which must exist, with the number of trials that have one."""
    failures = [trial for trial in trials if kind in trial.kinds]
    return Finding(kind, failures[0], len(failures), len(trials))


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
