"""Grades one submission on Gradescope, using only the standard library.

The folder layout and results.json follow "Autograder Specifications" at gradescope-autograders.readthedocs.io.
"""

import json
import os
import pwd
import signal
import sys
import time
import unicodedata
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, NoReturn

from base.system.display import listed, printable
from base.system.output_file import write_file
from tools.grading.execution.grader import run_once
from tools.grading.execution.reruns import RERUN_SECONDS, Reruns, withdraw_if_misaligned
from tools.grading.gradescope.schedule import CaseProgress, run_tests
from tools.grading.intake.interpreters import own_packages
from tools.grading.intake.submissions import Fault, Submission, choose_python, prepare
from tools.grading.judging.case import Case
from tools.grading.judging.settings import SubmissionSettings
from tools.grading.record.typed_json import from_json
from tools.grading.results.doubts import concerns
from tools.grading.results.reporters import failure_details, limits_of_reruns, summary
from tools.grading.running.grader_failures import diagnose
from tools.grading.running.program import Limits
from tools.grading.running.workers import Workers

PREPARED = "prepared.json"
"""The file in the zip that holds the cases, rules and limits."""

_STUDENT = "student"
"""Submissions run as this user, if it exists, and then can't read the cases or the results."""

_CLEANUP_SECONDS = 3.0
"""How long the clean-up may take after the deadline. Removing a runaway program's files can take minutes."""

_KILLED = "The autograder was stopped before this test finished, possibly because it ran out of memory."
_NO_TIME = "The autograder had no time left for this test."
_NOT_REPEATED = "This test ran with a shortened timeout, and the autograder had no time left to repeat it."


class _DeadlineError(BaseException):
    """Gradescope's timeout is near. It would discard all results. Like Ctrl-C, this passes `except Exception`."""


def main(source: Path, root: Path, started: float) -> int:
    """Grade the submission in Gradescope's folder *root*, and return the exit status.

    The deadline counts from the monotonic time *started*.

    results.json is replaced after every test, so the points so far survive if the autograder is killed. It reveals the
    answers of hidden tests, as do the earlier results in the metadata, so both are made private before anything runs.
    """
    results, metadata = root / "results" / "results.json", root / "submission_metadata.json"
    results.parent.mkdir(parents=True, exist_ok=True)
    results.parent.chmod(0o700)
    if metadata.exists():
        metadata.chmod(0o600)
    prepared = json.loads((source / PREPARED).read_text("utf-8"))
    cases = from_json(tuple[Case, ...], prepared["cases"], source)
    limits, rules = Limits(**prepared["limits"]), SubmissionSettings().changed(prepared["rules"])
    submitters = _submitters(metadata)
    for name, overrides in prepared["exceptions"].items():
        if name.casefold() in submitters:
            rules = rules.changed(overrides)
    environment = root / "python" / "bin" / "python3"  # setup.sh creates it if there are requirements.
    python = choose_python(str(environment)) if environment.exists() else sys.executable  # setup.sh chose it.
    packages = () if environment.exists() else own_packages()  # for a wrapper that starts another Python
    submission = Submission("submission", root / "submission", rules, packages=packages)
    finished: dict[int, CaseProgress] = {}
    _save(results, submission, cases, finished)
    workers = Workers(1, user=_student_user(), hidden=[source / PREPARED, results.parent, metadata])
    deadline = started + prepared["deadline"]
    try:
        with suppress(_DeadlineError), ExitStack() as during_cleanup, workers:
            with suppress(_DeadlineError), _time_limit(deadline - time.monotonic()):
                (submission,) = prepare([submission], workers, limits, python)
                _save(results, submission, cases, finished)
                if not submission.problem:
                    run = partial(run_once, submission, workers, limits)
                    for progress in run_tests(cases, run, lambda: deadline - time.monotonic()):
                        finished[progress.result.number] = progress
                        _save(results, submission, cases, finished)
                    tests = [progress.result for progress in finished.values()]
                    reruns = Reruns(submission, tests, limits, min(RERUN_SECONDS, (deadline - time.monotonic()) / 2))
                    try:
                        reruns.run(workers)
                    finally:
                        finished = {test.number: CaseProgress(test, is_final=True) for test in reruns.results()}
            during_cleanup.enter_context(_time_limit(max(deadline - time.monotonic(), _CLEANUP_SECONDS)))
    except Exception as error:
        submission = submission.ungraded(diagnose(error))
    _save(results, submission, cases, finished, is_final=True)
    tests = [progress.result for progress in finished.values()]
    attention = [f"Needs your attention: {concern}" for concern in concerns(submission, tests)]
    if submission.problem and submission.fault is not Fault.EMPTY:
        attention.append(f"Needs your attention: {submission.problem}")
    if not submission.problem and (skipped := _unfinished(cases, finished)):
        attention.append(f"Needs your attention: there was not enough time for {listed(case.name for case in skipped)}")
    for line in [*workers.notes, *attention]:
        print(printable(line, 10_000))  # Only instructors see stdout.
    return 0


@contextmanager
def _time_limit(seconds: float) -> Iterator[None]:
    """Interrupt the body with _DeadlineError after this time, and again every second while it cleans up."""

    def interrupt(*_: object) -> NoReturn:
        raise _DeadlineError

    signal.signal(signal.SIGALRM, interrupt)
    signal.setitimer(signal.ITIMER_REAL, max(seconds, 0.001), 1.0)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


def _unfinished(cases: Sequence[Case], finished: Mapping[int, CaseProgress]) -> list[Case]:
    return [case for number, case in enumerate(cases, 1) if number not in finished or not finished[number].is_final]


def _submitters(metadata: Path) -> set[str]:
    """Return the case-folded names and email addresses of the students who handed this in."""
    users = json.loads(metadata.read_text("utf-8")).get("users", ()) if metadata.exists() else ()
    return {unicodedata.normalize("NFC", user.get(key) or "").casefold() for user in users for key in ("name", "email")}


def _student_user() -> str | None:
    try:
        return pwd.getpwnam(_STUDENT).pw_name if os.geteuid() == 0 else None
    except KeyError:
        return None


def _save(
    path: Path,
    submission: Submission,
    cases: Sequence[Case],
    finished: Mapping[int, CaseProgress],
    is_final: bool = False,
) -> None:
    """Replace results.json atomically. Gradescope adds up the scores of the tests."""
    tests = withdraw_if_misaligned([progress.result for progress in finished.values()])
    finished = {test.number: finished[test.number]._replace(result=test) for test in tests}
    output = [*submission.notes, submission.problem, *limits_of_reruns([test.shown for test in tests])]
    if submission.fault is Fault.SETUP:
        output.append("This is a problem with the autograder, not with your program. Please tell your instructor.")
    if is_final and not submission.problem and (skipped := _unfinished(cases, finished)):
        output.append(_describe_skipped(skipped))
    missing = submission.problem or (_NO_TIME if is_final else _KILLED)
    results = {
        "execution_time": round(sum(result.seconds for result, _ in finished.values()), 3),
        "output": "\n".join(output).strip(),
        "output_format": "text",
        "visibility": "visible",
        "stdout_visibility": "hidden",
        "tests": [_test(number, case, finished.get(number), missing) for number, case in enumerate(cases, 1)],
    }
    if submission.problem and not finished:
        results |= {"tests": [], "score": 0}
    write_file(path, json.dumps(results, indent=1).encode())


def _describe_skipped(cases: Sequence[Case]) -> str:
    """List the tests for which the time didn't suffice. Students see this, so it names only the visible ones."""
    names = [printable(case.name, 500) for case in cases if case.settings.visibility == "visible"]
    names += ["tests that are not shown"] if len(names) < len(cases) else []
    return f"The autograder ran out of time, so these tests did not get their full timeout: {listed(names)}."


def _test(number: int, case: Case, progress: CaseProgress | None, missing: str) -> dict[str, Any]:
    """Describe one test. *missing* says why it may have no result."""
    # With a "hidden" test, Gradescope would never show the student's total.
    is_secret = case.settings.is_generated_hidden
    result, is_final = progress or (None, True)
    if result is None:
        output = [missing]
    elif is_secret:
        output = ["This is a hidden test, so its script and output are not shown."]
    else:
        result = replace(result, marks=tuple(mark.for_student() for mark in result.marks))
        output = [summary(result), *(() if result.passed else failure_details(result))]
    if not is_final:
        output.append(_NOT_REPEATED)
    return {
        "name": printable(case.name, 500),
        "number": str(number),
        "score": result.score if result else 0,
        "max_score": case.settings.points,
        "status": "passed" if result and result.passed else "failed",
        "output": "\n".join(output),
        "output_format": "text",
        "tags": list(case.settings.tags),
        "visibility": "after_published" if is_secret else case.settings.visibility,
    }
