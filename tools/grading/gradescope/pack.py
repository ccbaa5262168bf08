"""Builds the zip file that a teacher uploads to Gradescope.

The allowed outputs and their explanations are computed beforehand, on the teacher's machine, so the autograder needs
only the standard library and spends its time on the submission.
"""

from __future__ import annotations

import io
import json
import zipfile
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

from tools.grading.gradescope.autograder import PREPARED
from tools.grading.judging.case import Case
from tools.grading.judging.settings import SubmissionSettings
from tools.grading.results.scoring import input_of
from tools.grading.running.sandbox import Limits
from tools.grading.running.workers import ROOT

_MODULES = (
    "tools/grading/**/*.py",
    "formats/commands.py",
    "formats/text.py",
    "formats/limits.py",
    "rpc/deadline.py",
    "rpc/descriptors.py",
    "rpc/module_output.py",
    "rpc/process_table.py",
    "rpc/tagged_output.py",
)

_EPOCH = (1980, 1, 1, 0, 0, 0)
"""The timestamp of every entry, so that the same tests produce the same bytes."""

_TIME_BUDGET = 0.9
"""The fraction of Gradescope's timeout that the build and the tests may use."""

_RESERVE_SECONDS = 30.0
"""How long before that timeout the autograder stops, if repeated runs, waits or overtime exceed the budget."""


def time_for_tests(total: float, rules: Iterable[SubmissionSettings]) -> float:
    """Return how many of Gradescope's *total* seconds remain after the longest build that *rules* allow."""
    return _TIME_BUDGET * total - max((rule.build_timeout for rule in rules if rule.build), default=0.0)


def total_pauses(cases: Sequence[Case]) -> float:
    """Return the seconds that `per_line` adds to the tests, however fast a program is."""
    return sum(case.settings.per_line * len(case.script) * case.settings.runs for case in cases)


def fit_timeouts(cases: Sequence[Case], seconds: float) -> tuple[list[Case], float, float]:
    """Fit all runs into *seconds*. Return the cases, and the scale factors of their timeouts and `min_seconds`.

    The timeouts leave room for the longest waits of `per_line`, which few programs need. So that the others don't
    lose that time, each run also keeps its share of *seconds*.

    If the pauses alone take that long, no timeout is short enough, so only the timeouts themselves are fitted.
    """
    total = sum(case.settings.timeout * case.settings.runs for case in cases)
    share = seconds / max(total, seconds)
    if (pauses := total_pauses(cases)) < seconds:
        seconds -= pauses
        total += sum(input_of(case).spare * case.settings.runs for case in cases)  # It shrinks with the timeout.
    if total <= seconds:
        return list(cases), 1.0, 1.0
    factor = seconds / total
    scaled = [
        replace(
            case,
            settings=replace(case.settings, timeout=round(case.settings.timeout * factor, 3)),
            min_seconds=round(case.settings.timeout * share, 3),
        )
        for case in cases
    ]
    return scaled, factor, share


def longest_time(cases: Sequence[Case]) -> float:
    """Return the seconds that the tests take on an idle machine if every run uses all its waits and then hangs."""
    total = 0.0
    for case in cases:
        waits = case.settings.per_line * len(case.script) + input_of(case).spare
        total += max(case.settings.timeout + waits, case.min_seconds) * case.settings.runs
    return total


def pack(
    cases: Sequence[Case],
    rules: SubmissionSettings,
    exceptions: Mapping[str, Mapping[str, Any]],
    limits: Limits,
    total_seconds: float,
    requirements: bytes | None = None,
) -> bytes:
    """Return the contents of the zip file. Raises OSError.

    *exceptions* overrides *rules* for individual students, by name or email address. *total_seconds* is Gradescope's
    timeout. *requirements* is a pip requirements file with the packages that submissions may import.
    """
    prepared: dict[str, Any] = {
        "cases": [case.to_dict() for case in cases],
        "rules": asdict(rules),
        "exceptions": exceptions,
        "limits": limits._asdict(),
        "deadline": max(_TIME_BUDGET * total_seconds, total_seconds - _RESERVE_SECONDS),
    }
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
        for name in ("setup.sh", "run_autograder"):
            _add(archive, name, Path(__file__).with_name(name).read_bytes(), 0o755)
        for package in ("tools", "formats", "rpc"):
            _add(archive, f"{package}/__init__.py", b"", 0o644)
        for module in sorted(module for pattern in _MODULES for module in ROOT.glob(pattern)):
            _add(archive, str(module.relative_to(ROOT)), module.read_bytes(), 0o644)
        if requirements is not None:
            _add(archive, "requirements.txt", requirements, 0o600)
        _add(archive, PREPARED, json.dumps(prepared, indent=1).encode(), 0o600)
    return buffer.getvalue()


def _add(archive: zipfile.ZipFile, name: str, data: bytes, mode: int) -> None:
    entry = zipfile.ZipInfo(name, _EPOCH)
    entry.external_attr = (0o100000 | mode) << 16
    entry.compress_type = zipfile.ZIP_DEFLATED
    archive.writestr(entry, data)
