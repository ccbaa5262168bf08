"""Running a submission's failed tests again, to locate their faults and to check what their findings quote.

Reruns cost more than the tests did, and students fix one failure at a time. So only the first failed test of each kind
is rerun, and all reruns of a submission share one time limit. judging/prefixes.py chooses the scripts.
"""

from collections.abc import Generator, Hashable, Sequence
from dataclasses import replace

from base.system.display import printable
from tools.grading.execution.inputs import input_of
from tools.grading.intake.submissions import Submission
from tools.grading.judging.marking import Alignment, Mark, RerunLimit
from tools.grading.judging.prefixes import PrefixSearch, ending_of
from tools.grading.judging.withdrawal import checks_guarantees, withdraw_if_unconfirmed
from tools.grading.results.scoring import CaseResult
from tools.grading.running.grader_failures import diagnose, failure_of_run
from tools.grading.running.program import Limits, RunResult
from tools.grading.running.workers import Workers
from tools.grading.running.workspace import Job

RERUN_SECONDS = 30.0
"""For all reruns of one submission."""

_OVERHEAD_SECONDS = 0.05
"""What starting and checking a rerun adds to the program's own time."""


class Reruns:
    """The reruns of one submission. They may be abandoned at any point, and `results` is right at any time."""

    def __init__(self, submission: Submission, tests: Sequence[CaseResult], limits: Limits, seconds: float) -> None:
        """Choose which of the *tests* to rerun. Hidden ones are left out, since no student sees them."""
        self._submission = submission
        self._limits = limits
        self._seconds_left = seconds
        self._tests: list[CaseResult] = []
        self._searches: dict[int, PrefixSearch] = {}  # by the number of the test
        kinds: set[Hashable] = set()
        for test in sorted(tests, key=lambda test: test.number):
            run = None if test.passed or test.is_hidden else test.failed_runs[test.shown]
            if run and run.ending != "time":
                kind = _kind_of_failure(test.shown, run)
                if kind in kinds:
                    test = test.with_shown(test.shown._replace(rerun_limit=RerunLimit.SKIPPED))
                else:
                    kinds.add(kind)
                    case = test.case.with_pattern(submission.rules.pattern)
                    self._searches[test.number] = PrefixSearch(case, run, test.shown)
            self._tests.append(replace(test, failed_runs={}))
        self._unfinished = set(self._searches)
        self._jobs = self._all_jobs()

    def run(self, workers: Workers) -> None:
        """Do all reruns. Nothing else may be running on the workers."""
        run = None
        while job := self.next_job(run):
            ((_, run),) = workers.run([job])

    def next_job(self, previous: RunResult | None) -> Job | None:
        """Take the result of the *previous* job, if there was one. Return the next job, or None at the end."""
        try:
            return next(self._jobs) if previous is None else self._jobs.send(previous)
        except StopIteration:
            return None

    def results(self) -> list[CaseResult]:
        """Return the results of all tests in their order, with what the reruns have shown so far."""
        tests = []
        for test in self._tests:
            if search := self._searches.get(test.number):
                limit = RerunLimit.OUT_OF_TIME if test.number in self._unfinished else None
                test = test.with_shown(search.mark._replace(rerun_limit=limit))
            tests.append(test)
        return withdraw_if_misaligned(tests)

    def _all_jobs(self) -> Generator[Job, RunResult]:
        for number, search in self._searches.items():
            scripts = search.reruns()
            try:
                case = next(scripts)
                while self._seconds_left > 0:
                    timeout = min(case.settings.timeout, self._seconds_left)
                    run = yield self._submission.job(None, input_of(case), self._limits._replace(seconds=timeout))
                    self._seconds_left -= run.seconds + _OVERHEAD_SECONDS
                    lacked_time = run.ending == "time" and timeout < case.settings.timeout
                    if lacked_time or failure_of_run(run):  # Such a run says nothing about the program.
                        return
                    case = scripts.send(run)
                return
            except StopIteration:
                pass
            except Exception as error:  # A bug here must not cost the marks.
                diagnose(error)
            self._unfinished.remove(number)


def withdraw_if_misaligned(tests: Sequence[CaseResult]) -> list[CaseResult]:
    """Withdraw a submission's unconfirmed findings, if one of its visible tests has missing or extra answers."""
    misaligned = [test for test in tests if not test.is_hidden and any(map(_is_misaligned, test.marks))]
    if not misaligned:
        return [*tests]
    results = []
    for test in tests:
        cause = _name_first(misaligned, beside=test)
        results.append(replace(test, marks=tuple(withdraw_if_unconfirmed(mark, cause) for mark in test.marks)))
    return results


def _is_misaligned(mark: Mark) -> bool:
    return mark.alignment is Alignment.MISALIGNED


def _name_first(tests: Sequence[CaseResult], beside: CaseResult) -> str:
    """Name the first of some tests that a student can see whenever they can see another."""
    shown = [test for test in tests if test.case.settings.visibility in ("visible", beside.case.settings.visibility)]
    first = min(shown, key=lambda test: test.number, default=None)
    if first is None:
        return "a test that may not be shown yet"
    return "another run of this test" if first is beside else f"the test {printable(first.case.name, 200)}"


def _kind_of_failure(mark: Mark, run: RunResult) -> Hashable:
    has_closest_matches = mark.is_closest_match and not checks_guarantees(mark)
    return tuple(violation.kind for violation in mark.violations), has_closest_matches, ending_of(run)
