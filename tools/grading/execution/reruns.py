"""Running failed tests again, to locate their faults."""

from collections.abc import Generator, Sequence
from dataclasses import replace
from itertools import zip_longest

from tools.grading.execution.inputs import input_of
from tools.grading.intake.submissions import Submission
from tools.grading.judging.prefixes import PrefixSearch
from tools.grading.results.scoring import CaseResult
from tools.grading.running.grader_failures import diagnose
from tools.grading.running.program import Limits, RunResult
from tools.grading.running.workers import Workers
from tools.grading.running.workspace import Job

RERUN_SECONDS = 30.0
"""For all reruns of one submission."""

_OVERHEAD_SECONDS = 0.05
"""What starting and checking a rerun adds to the program's own time."""

RerunJobs = Generator[Job | None, RunResult | None]


def rerun(submission: Submission, results: list[CaseResult], workers: Workers, limits: Limits, seconds: float) -> None:
    """Explain the failed ones of these *results* better, in place. Nothing else may be running on the workers."""
    jobs, run = rerun_jobs(submission, results, limits, seconds), None
    while job := jobs.send(run):
        ((_, run),) = workers.run([job])


def rerun_jobs(submission: Submission, results: list[CaseResult], limits: Limits, seconds: float) -> RerunJobs:
    """Yield each job of `rerun`, and receive its result. Finally, yield None."""
    for result in _in_rerun_order(results):
        shown = result.shown
        search = PrefixSearch(result.case.with_pattern(submission.rules.pattern), result.failed_runs[shown], shown)
        prefixes = search.reruns()
        try:
            prefix = next(prefixes)
            while seconds > 0:
                timeout = min(prefix.settings.timeout, seconds)
                run = yield submission.job(None, input_of(prefix), limits._replace(seconds=timeout))
                assert run
                seconds -= run.seconds + _OVERHEAD_SECONDS
                prefix = prefixes.send(run)
        except StopIteration:
            pass
        except Exception as error:  # A bug here must not cost the marks.
            diagnose(error)
        marks = tuple(search.mark if mark is shown else mark for mark in result.marks)
        results[results.index(result)] = replace(result, marks=marks)
    yield None


def _in_rerun_order(results: Sequence[CaseResult]) -> list[CaseResult]:
    """Put the first test with each kind of failure first. Leave out hidden tests, which no student is shown."""
    by_kind: dict[object, list[CaseResult]] = {}
    for result in sorted(results, key=lambda result: result.number):
        if not result.passed and result.case.settings.visibility != "hidden":
            kinds = tuple(violation.kind for violation in result.shown.violations)
            by_kind.setdefault((kinds, result.shown.startup_error), []).append(result)
    return [result for results in zip_longest(*by_kind.values()) for result in results if result]
