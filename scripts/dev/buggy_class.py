"""A small class whose programs have ordinary bugs, for measuring what grading with feedback costs."""

import shutil
import subprocess
import sys
from pathlib import Path

from scripts.dev.driver import ROOT

STUDENTS = (
    "Store",
    "StaleReads",
    "OneHop",
    "SilentErrors",
    "LogsBreaks",
    "SegfaultsOnKill+BuffersOutput",
)
"""The bugs of each program, as classes of `_STORE`. The first has none."""

_STORE = ROOT / "tests" / "submissions" / "planted.py"


def write_class(folder: Path, checkout: Path) -> None:
    """Write the submissions, and the ready-made assignment of a checkout, into a folder."""
    assignment: list[str | Path] = [sys.executable, checkout / "daadkvs.py", "assignment", folder / "homework"]
    subprocess.run(assignment, stdout=subprocess.DEVNULL, check=True)
    for bugs in STUDENTS:
        submission = folder / "handed-in" / bugs
        submission.mkdir(parents=True)
        shutil.copy(_STORE, submission)
        (submission / "master.py").write_text(f"import planted\nplanted.main({bugs!r}, '')\n")


def grading_command(folder: Path, checkout: Path, pages: Path) -> list[str | Path]:
    """Return the command with which a checkout grades the class in *folder*, and writes the feedback to *pages*."""
    submissions = [folder / "handed-in" / bugs for bugs in STUDENTS]
    grade: list[str | Path] = [sys.executable, checkout / "daadkvs.py", "grade", folder / "homework" / "tests"]
    return [*grade, "--submissions", *submissions, "--python", sys.executable, "--feedback", pages]
