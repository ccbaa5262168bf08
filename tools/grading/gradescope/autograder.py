"""The autograder for Gradescope: the zip file that a teacher uploads, and what it does there with each submission.

May live here: what is in the file, that its tests fit into the time that there is, Gradescope's folders, and what
results.json says, by gradescope-autograders.readthedocs.io ("Autograder Specifications"). May not: anything that needs
more than Python itself.

Everything is worked out beforehand, on the teacher's machine: what each script may print, and why. So Gradescope needs
Python and nothing else, and no time is lost there.
"""

from __future__ import annotations

import json
import os
import pwd
import unicodedata
from pathlib import Path
from typing import Any

from tools.grading.case import Case
from tools.grading.reporters import mistakes, printable, summary
from tools.grading.sandbox import Limits
from tools.grading.scoring import CaseResult, Grader, SubmissionResult, collect
from tools.grading.settings import Rules
from tools.grading.submissions import Submission, choose_python, prepare
from tools.grading.workers import Workers

# -- on Gradescope ---------------------------------------------------------------------------------------

PREPARED = "prepared.json"
"""The cases and limits, beside the program."""

STUDENT = "student"
"""The user whose rights submissions have, where there is one: they can then read neither cases nor results."""


def main(source: Path, root: Path) -> int:
    """Grade the submission below a *root*, which is laid out as Gradescope does it; returns the exit status.

    No program can read there what is expected in hidden tests: results.json is written when none runs any more, and the
    metadata, which have the results of earlier submissions, are closed before the first.
    """
    path, metadata = root / "results" / "results.json", root / "submission_metadata.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    for place, mode in ((path.parent, 0o700), (metadata, 0o600)):
        if place.exists():
            place.chmod(mode)
    prepared = json.loads((source / PREPARED).read_text("utf-8"))
    cases = [Case.from_dict(plain) for plain in prepared["cases"]]
    limits, rules = Limits(**prepared["limits"]), Rules().changed(prepared["rules"])
    students = _students(metadata)
    for name, given in prepared["exceptions"].items():
        rules = rules.changed(given if name.casefold() in students else {})
    python = root / "python" / "bin" / "python3"  # which setup.sh has made if there are requirements
    own = choose_python(str(python)) if python.exists() else None
    with Workers(1, user=_student()) as workers:
        submissions = prepare([Submission("submission", root / "submission", rules)], workers, limits, own)
        (result,) = collect(submissions, Grader(cases, workers, limits).grade(submissions), cases)
    if workers.sharing:
        print(workers.sharing)  # which Gradescope shows to instructors alone
    path.write_text(json.dumps(_results(result), indent=1), "utf-8")
    return 0


def _students(metadata: Path) -> set[str]:
    """The names and e-mail addresses of those who have handed this in, without regard to letter case."""
    users = json.loads(metadata.read_text("utf-8")).get("users", ()) if metadata.exists() else ()
    return {unicodedata.normalize("NFC", user.get(one) or "").casefold() for user in users for one in ("name", "email")}


def _student() -> str | None:
    try:
        return pwd.getpwnam(STUDENT).pw_name if os.geteuid() == 0 else None
    except KeyError:
        return None


def _results(result: SubmissionResult) -> dict[str, Any]:
    """What results.json says; the score is the sum of the tests'."""
    return {
        "execution_time": result.seconds,
        "output": "\n".join([*result.notes, result.problem]).strip(),
        "output_format": "text",
        "visibility": "visible",
        "stdout_visibility": "hidden",
        "tests": [_test(one) for one in result.cases],
        **({} if result.cases else {"score": 0}),
    }


def _test(result: CaseResult) -> dict[str, Any]:
    settings = result.case.settings
    return {
        "name": printable(result.case.name),
        "number": str(result.number),
        "score": result.score,
        "max_score": settings.points,
        "status": "passed" if result.passed else "failed",
        "output": "\n".join([summary(result), *(() if result.passed else mistakes(result))]),
        "output_format": "text",
        "tags": list(settings.tags),
        "visibility": settings.visibility,
    }
