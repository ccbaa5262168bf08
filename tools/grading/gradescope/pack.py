"""Builds the zip file that a teacher uploads to Gradescope.

The allowed outputs and their explanations are computed beforehand, on the teacher's machine, so the autograder needs
only the standard library and spends its time on the submission.
"""

import io
import json
import zipfile
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any

from base.environment import ROOT
from tools.grading.gradescope.autograder import PREPARED
from tools.grading.judging.case import Case
from tools.grading.judging.settings import SubmissionSettings
from tools.grading.record.typed_json import to_json
from tools.grading.running.program import Limits

_MODULES = (
    "base/diagnostics/debuggers.py",
    "base/diagnostics/module_output.py",
    "base/diagnostics/tagged_output.py",
    "base/environment.py",
    "base/formats/commands.py",
    "base/formats/limits.py",
    "base/formats/omissions.py",
    "base/system/*.py",
    "tools/grading/**/*.py",
)

_EPOCH = (1980, 1, 1, 0, 0, 0)
"""The timestamp of every entry, so that the same tests produce the same bytes."""

_RESERVE_SECONDS = 30.0
_MAX_RESERVED_SHARE = 0.1
"""How long before Gradescope's timeout the autograder stops."""


def deadline(total_seconds: float) -> float:
    """Return how many seconds the build and the tests may take, if Gradescope's timeout is *total_seconds*."""
    return total_seconds - min(_RESERVE_SECONDS, _MAX_RESERVED_SHARE * total_seconds)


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
        "cases": to_json(cases, Path()),  # The autograder has no Daadkvs to compute them.
        "rules": asdict(rules),
        "exceptions": exceptions,
        "limits": limits._asdict(),
        "deadline": deadline(total_seconds),
    }
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
        for name in ("setup.sh", "run_autograder"):
            _add(archive, name, Path(__file__).with_name(name).read_bytes(), 0o755)
        for package in ("tools", "base", "base/diagnostics", "base/formats"):
            _add(archive, f"{package}/__init__.py", b"", 0o644)
        for module in sorted(module for pattern in _MODULES for module in Path(ROOT).glob(pattern)):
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
