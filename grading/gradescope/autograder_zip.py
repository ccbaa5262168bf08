"""The zip file that a teacher uploads to Gradescope as the autograder of an assignment.

May live here: what is in it, and that its tests fit into the time that there is. May not: what runs there
(grading/gradescope/run.py).

Everything is worked out beforehand, on the teacher's machine: what each script may print, and why. So Gradescope needs
Python and nothing else, and no time is lost there.
"""

from __future__ import annotations

import json
import zipfile
from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

from grading.case_settings import Case
from grading.gradescope.run import PREPARED
from grading.sandbox import Limits
from grading.submissions import Rules

_FOLDER = Path(__file__).resolve().parent.parent
_MODULES = (
    "__init__.py",
    "answer_matching.py",
    "case_settings.py",
    "mark_formats.py",
    "grader.py",
    "gradescope/__init__.py",
    "gradescope/run.py",
    "linux_namespaces.py",
    "crashes.py",
    "sandbox.py",
    "submissions.py",
    "parallel_runs.py",
)
"""What runs on Gradescope; it needs Python's own library alone."""

_EPOCH = (1980, 1, 1, 0, 0, 0)
"""The time of all files, so that the same tests give the same bytes."""


def fitting(cases: Sequence[Case], seconds: float) -> tuple[list[Case], float]:
    """The cases with time limits that fit, and the factor by which they were made smaller, 1 if they did anyway.

    *seconds*: how long all may take together.
    """
    together = sum(case.settings.timeout * case.settings.runs for case in cases)
    factor = min(1.0, seconds / together) if together else 1.0
    if factor == 1.0:
        return list(cases), factor
    shorter = [
        replace(case, settings=replace(case.settings, timeout=round(case.settings.timeout * factor, 3)))
        for case in cases
    ]
    return shorter, factor


def pack(
    path: Path,
    cases: Sequence[Case],
    rules: Rules,
    exceptions: Mapping[str, Mapping[str, Any]],
    limits: Limits,
    requirements: bytes | None = None,
) -> None:
    """Write the zip file. Raises OSError.

    *exceptions*: what is different for some students, by their names or e-mail addresses. *requirements*: a file for
    pip, with the packages of submissions.
    """
    prepared: dict[str, Any] = {
        "cases": [case.plain() for case in cases],
        "rules": asdict(rules),
        "exceptions": exceptions,
        "limits": limits._asdict(),
    }
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as archive:
        for name in ("setup.sh", "run_autograder"):
            _add(archive, name, (_FOLDER / "gradescope" / name).read_bytes(), 0o755)
        for name in _MODULES:
            _add(archive, f"grading/{name}", (_FOLDER / name).read_bytes(), 0o644)
        if requirements is not None:
            _add(archive, "requirements.txt", requirements, 0o600)
        _add(archive, PREPARED, json.dumps(prepared, indent=1).encode(), 0o600)


def _add(archive: zipfile.ZipFile, name: str, data: bytes, mode: int) -> None:
    entry = zipfile.ZipInfo(name, _EPOCH)
    entry.external_attr = (0o100000 | mode) << 16
    entry.compress_type = zipfile.ZIP_DEFLATED
    archive.writestr(entry, data)
