"""Saving failures in a folder, without ever replacing the script of another failure or a user's file."""

from __future__ import annotations

import re
from itertools import count
from pathlib import Path

from control.output_paths import check_outputs
from control.own_outputs import LEDGER, users_files, write_own
from tools.grading.bug_search.search import Finding
from tools.grading.results.feedback import failure_page

_SUFFIXES = (".out", ".txt", ".stdout.log", ".stderr.log", ".html")
"""In the order of writing, so that a script never lacks its expected output."""


def check_folder(folder: Path) -> None:
    """Raise OutputError unless failures can be saved in a folder."""
    check_outputs([folder / LEDGER], folders=[folder])


def save(finding: Finding, folder: Path, name: str = "") -> Path:
    """Save a script with its expected output if any, what was printed, and a page. Return its path. Raises OSError.

    The files get the *name*, or else that of the violation's kind, and a number if another script has that name.
    """
    kind, (case, run, mark) = finding.violation.kind, finding.trial
    script = b"".join(line + b"\n" for line in (*finding.header, *case.script))
    expected = None if case.expected_output is None else case.expected_output + b"\n"
    folder.mkdir(parents=True, exist_ok=True)
    paths = _free_paths(folder, name or re.sub("[ _]", "-", kind.value.lower()), script, expected)
    page = failure_page(kind.headline, case, mark).encode()
    for path, content in zip(paths, (expected, script, run.stdout, run.full_stderr, page), strict=True):
        if content is None:
            path.unlink(missing_ok=True)  # left over from a script that was deleted
        else:
            write_own(path, content)
    return paths[1]


def _free_paths(folder: Path, name: str, script: bytes, expected: bytes | None) -> list[Path]:
    """Return the first paths, one per suffix, that hold neither a user's file nor a different test."""

    def is_free(paths: list[Path]) -> bool:
        if users_files(paths):
            return False
        saved_output, saved_script = (path.read_bytes() if path.exists() else None for path in paths[:2])
        return saved_script is None or (saved_script, saved_output) == (script, expected)

    stems = (f"{name}-{number}" if number > 1 else name for number in count(1))
    return next(filter(is_free, ([folder / f"{stem}{suffix}" for suffix in _SUFFIXES] for stem in stems)))
