"""Finds the signs that a submission's points may not reflect its work, and decides which of them withhold the mark."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from base.system.display import listed
from tools.grading.intake.submissions import Submission
from tools.grading.judging.marking import NOTHING, Mark
from tools.grading.judging.patterns import as_setting
from tools.grading.results.scoring import CaseResult

_MAX_NAMES = 3

_MISSING_SOFTWARE = re.compile(
    r"No module named|cannot import name .*/lib(64)?/python|Cannot find (module|package)|cannot load such file|"
    r"Can't locate \S+ in @INC|NoClassDefFoundError|UnsupportedClassVersionError|error while loading shared libraries|"
    r"command not found|\d: \S+: not found|env: \S+: No such file|multiprocessing doesn't fork|could not be started"
)


def doubt(submission: Submission, tests: Sequence[CaseResult]) -> str:
    """Say why the lost points may not be the author's fault, so that there is no mark, or return ""."""
    failed = [test for test in tests if test.share < 1]
    has_no_answer_right = bool(failed) and not any(map(_has_right_answer, tests))
    silent = [mark for test in failed for mark in test.marks if _lacks_answers(mark)]
    causes = [note for mark in silent for note in mark.notes if _MISSING_SOFTWARE.search(note)]
    causes += [mark.environment_cause for mark in silent if mark.environment_cause and has_no_answer_right]
    if causes:
        return _blame_setup(causes[0])
    if failed and submission.doubts:
        return "; ".join(submission.doubts)
    if has_no_answer_right and submission.guess:
        return f"no test passed, so check that the intended program ran. {submission.guess}"
    return ""


def _has_right_answer(test: CaseResult) -> bool:
    """Check for points that a program has earned by printing something. An empty store is right without that."""
    return test.share > 0 and len(test.shown.differences) < len(test.case.awaited)


def _lacks_answers(mark: Mark) -> bool:
    """Check whether a run has left questions open. One that answers them all is judged, whatever it logs."""
    is_missing = any(difference.got == NOTHING for difference in mark.differences)
    return not mark.correct and (not mark.output or is_missing or any(one.unanswered for one in mark.violations))


def _blame_setup(cause: str) -> str:
    return f"the setup may be at fault. {cause}"


def concerns(submission: Submission, tests: Sequence[CaseResult]) -> Iterator[str]:
    """Yield what the teacher should check about a submission and its results, each as a clause."""
    marks = [mark for test in tests for mark in test.marks]
    if reason := doubt(submission, tests):
        yield reason
    else:
        yield from submission.doubts
        if cause := next((mark.environment_cause for mark in marks if mark.environment_cause), ""):
            yield _blame_setup(cause)
    has_points = any(test.score for test in tests)
    if submission.rules.separate_processes and has_points and not any(mark.forked for mark in marks):
        yield "it never started another process, so check that it has real servers and clients"
    if starved := [test for test in tests if any(mark.starved for mark in test.marks)]:
        yield f"it failed {_names(starved)} while the machine was busy, so grade it again"
    if misprinted := [test for test in tests if test.share < 1 and any(_has_only_wrong_format(m) for m in test.marks)]:
        pattern = next(mark.suggested_pattern for mark in misprinted[0].marks if mark.suggested_pattern)
        yield f"only its output format was wrong in {_names(misprinted)}; to accept it, set {as_setting(pattern)}"
    if faults := [(test, mark.sole_fault) for test in tests if (mark := test.shown).sole_fault]:
        names = _names([test for test, _ in faults])
        yield f"all answers were correct in {names}, but earned no points. {faults[0][1]}"


def _has_only_wrong_format(mark: Mark) -> bool:
    return bool(mark.suggested_pattern) and not mark.sole_fault  # which has an entry of its own


def _names(tests: Sequence[CaseResult]) -> str:
    return listed(test.case.name for test in tests) if len(tests) <= _MAX_NAMES else f"{len(tests)} tests"
