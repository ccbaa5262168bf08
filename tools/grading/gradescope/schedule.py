"""Shares Gradescope's time among the runs of one submission.

Theory of operation
-------------------
The timeouts of a suite may add up to more than Gradescope allows, although most programs need a fraction of that. So
the first pass reserves a short time for every run that is still to come, and gives each run as much of its timeout as
that leaves. Hangs therefore can't keep quick tests from running, and a slow program is not interrupted needlessly.

A run that failed for lack of time under a shortened timeout is repeated with the full one, after the first pass.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from tools.grading.execution.inputs import input_of
from tools.grading.judging.case import Case
from tools.grading.results.scoring import CaseResult, combine_runs

_RESERVED_SHARE = 0.5
"""The part of the time that the first pass divides among all runs in advance."""


class CaseProgress(NamedTuple):
    """The result of a test so far."""

    result: CaseResult
    is_final: bool
    """False if one of its runs is still to be repeated with the full timeout."""


def pause_seconds(case: Case) -> float:
    """Return the seconds that `per_line` adds to one run, however fast the program is."""
    return case.settings.per_line * len(case.script)


def longest_run(case: Case, scale: float = 1.0) -> float:
    """Return the seconds of a run that uses all its waits and then hangs, if its timeout is multiplied by *scale*."""
    return pause_seconds(case) + scale * (case.settings.timeout + input_of(case).spare)


def longest_time(cases: Sequence[Case], scale: float = 1.0) -> float:
    """Add up `longest_run` over all runs of these tests."""
    return sum(longest_run(case, scale) * case.settings.runs for case in cases)


def run_tests(
    cases: Sequence[Case], run: Callable[[Case], CaseResult], seconds_left: Callable[[], float]
) -> Iterator[CaseProgress]:
    """Yield each test's result, and again whenever a repeated run changes it. The caller stops at its deadline."""
    pauses = longest_time(cases, 0)
    short = min(1.0, max(0.0, _RESERVED_SHARE * (seconds_left() - pauses) / (longest_time(cases) - pauses)))
    reserved = longest_time(cases, short)
    results: list[list[CaseResult]] = [[] for _ in cases]
    to_repeat: list[tuple[int, int]] = []  # the indexes of a test and of its run

    def progress(test: int) -> CaseProgress:
        total = combine_runs(cases[test], test + 1, results[test])
        return CaseProgress(total, is_final=test not in dict(to_repeat))

    for test, case in enumerate(cases):
        for index in range(case.settings.runs):
            reserved -= longest_run(case, short)
            affordable = (seconds_left() - reserved - pause_seconds(case)) / (longest_run(case) - pause_seconds(case))
            scale = min(1.0, max(short, affordable))
            result = run(_one_run(case, scale))
            results[test].append(result)
            # A run that used up its waits for `per_line` has lasted this long too.
            if scale < 1 and not result.passed and result.seconds >= result.case.settings.timeout:
                to_repeat.append((test, index))
        yield progress(test)
    while to_repeat:
        test, index = to_repeat.pop(0)
        results[test][index] = run(_one_run(cases[test], 1.0))
        yield progress(test)


def _one_run(case: Case, scale: float) -> Case:
    timeout = case.settings.timeout if scale == 1 else max(0.001, round(scale * case.settings.timeout, 3))
    return replace(case, settings=replace(case.settings, runs=1, timeout=timeout))
