"""Running the program under test in the grading sandbox, and classifying its failures."""

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from base.system.display import printable
from tools.grading.execution.inputs import input_of
from tools.grading.execution.reruns import Reruns
from tools.grading.intake.submissions import Submission
from tools.grading.judging.case import Case
from tools.grading.judging.guarantees import Kind, RunViolation
from tools.grading.judging.marking import NOTHING, Mark, check_guarantees, compare_output
from tools.grading.judging.withdrawal import withdraw_if_unconfirmed
from tools.grading.results.scoring import CaseResult
from tools.grading.running.grader_failures import GraderError, failure_of_run
from tools.grading.running.program import Limits, RunResult
from tools.grading.running.workers import Workers

_TIMEOUT_FACTOR = 3
"""How much more time a run gets when it is repeated after a timeout."""

_CMAKE_ERROR = re.compile(rb"^CMake Error\b", re.MULTILINE)
"""A launcher such as `make -C build; build/master` goes on after this, for example if a run can't download."""


class Trial(NamedTuple):
    """One run of one script."""

    case: Case
    run: RunResult
    mark: Mark

    @property
    def kinds(self) -> list[Kind]:
        """The kinds of failure in this run, in order."""
        return list(dict.fromkeys(violation.kind for violation in self.mark.violations))


def evaluate(case: Case, run: RunResult) -> Trial:
    """Check a run against the guarantees, and then against the case's correct outputs if it has any."""
    mark = check_guarantees(case, run)
    if case.settings.check == "guarantees":
        return Trial(case, run, mark)
    compared = compare_output(case, run)
    if compared.correct:
        return Trial(case, run, compared)
    if mark.violations:
        return Trial(case, run, mark)
    return Trial(case, run, compared._replace(violations=(_unexpected_output(compared),)))


def _unexpected_output(mark: Mark) -> RunViolation:
    """Describe the first difference from the correct outputs as a violation."""
    if not mark.differences:
        return RunViolation(Kind.UNEXPECTED, 0, "".join(mark.notes[:1])).with_details(*mark.notes[1:])
    wrong = mark.differences[0]
    answers = wrong.got or NOTHING, *wrong.expected_texts
    got, *expected = (printable(answer.replace("\n", ", "), 200) for answer in answers)
    subject = f"The closest match for line {wrong.line} is" if mark.is_closest_match else f"Line {wrong.line} printed"
    violation = RunViolation(Kind.UNEXPECTED, wrong.line, f"{subject} {got} instead of {' or '.join(expected)}.")
    return violation.with_details(*wrong.why)


class TrialRunner:
    """Runs scripts on one program, and distinguishes hangs from slow runs. Its methods raise GraderError."""

    def __init__(self, program: Submission, workers: Workers) -> None:
        self.jobs = workers.jobs
        self.pattern = ""  # overrides the pattern of every case
        self.exceeded_timeout = 0.0  # a time limit that a run exceeded even alone, although it then finished
        self.left_processes = False  # whether the program has exited normally before its other processes
        self._program = program
        self._workers = workers
        self._slowest = 0.0  # the longest run that did not time out, in seconds
        self._hangs = False

    def run(self, cases: Sequence[Case]) -> Iterator[Trial]:
        """Run cases in parallel, and yield each trial when it ends. Nothing else may run until the last one.

        Until a hang is confirmed, a run that lacked time is repeated alone and with more time.
        """
        timeouts = [max(case.settings.timeout, 2 * self._slowest) for case in cases]
        late: list[Trial] = []
        for trial in self._run(cases, timeouts):
            if Kind.HANG in trial.kinds or _was_hurried(trial):
                late.append(trial)
            else:
                yield trial
        for trial in late:
            yield trial if self._hangs else self._repeat_with_more_time(trial)

    def explain(self, trial: Trial, seconds: float, misaligned_script: str) -> Trial:
        """Return a failed trial with what reruns on the start of its script have found within this time.

        If a *misaligned_script* has had missing or extra answers, an unconfirmed finding is withdrawn.
        """
        result = CaseResult(trial.case, 1, (trial.mark,), 0, failed_runs={trial.mark: trial.run})
        reruns = Reruns(self._program, [result], Limits(), seconds)
        reruns.run(self._workers)
        mark = reruns.results()[0].shown
        if misaligned_script:
            mark = withdraw_if_unconfirmed(mark, printable(misaligned_script, 200))
        if Kind.UNEXPECTED in trial.kinds and mark.differences:  # Its answer may now be only the closest match.
            mark = mark._replace(violations=(_unexpected_output(mark),))
        return trial._replace(mark=mark)

    def run_briefly(self, cases: Sequence[Case]) -> list[Trial]:
        """Run cases with a timeout based on the program's usual speed. A hang in the result is unconfirmed."""
        return list(self._run(cases, [0.5 + 2 * self._slowest] * len(cases)))

    def _repeat_with_more_time(self, late: Trial) -> Trial:
        limit = late.case.settings.timeout
        (trial,) = self._run([late.case], [max(limit, 2 * self._slowest)], _TIMEOUT_FACTOR)
        self._hangs = Kind.HANG in trial.kinds
        if not self._hangs and (trial.run.charged_seconds > limit or (_was_hurried(late) and trial.mark.correct)):
            self.exceeded_timeout = limit
        return trial

    def _run(self, cases: Sequence[Case], timeouts: Sequence[float], factor: int = 1) -> Iterator[Trial]:
        """Run cases with these *timeouts*. *factor* multiplies both them and the spare time of the input."""
        jobs = (
            self._program.job(index, given._replace(spare=factor * given.spare), Limits(factor * timeouts[index]))
            for index, given in enumerate(map(input_of, cases))
        )
        for job, run in self._workers.run(jobs):
            if failure := failure_of_run(run):
                raise failure
            if _CMAKE_ERROR.search(run.full_stderr):
                raise GraderError(
                    "CMake reported an error while the program was starting, so an old binary may have run. "
                    "Give the build as --build, which can use the network, and shows its errors"
                )
            if run.ending == "ended":
                self._slowest = max(self._slowest, run.seconds)
            case = cases[job.token].with_pattern(self.pattern)
            trial = evaluate(case, run._replace(time_limit=min(run.time_limit, case.settings.timeout)))
            if run.left and not {Kind.CRASH, Kind.HANG}.intersection(trial.kinds):  # These report it themselves.
                self.left_processes = True
            yield trial


def _was_hurried(trial: Trial) -> bool:
    """Check whether a run failed after it had used up the time for pauses between its lines."""
    return not trial.mark.correct and trial.run.out_of_spare
