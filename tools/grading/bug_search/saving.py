"""Saving failures in a folder, without ever replacing the script of another failure or a user's file."""

import re
from itertools import count
from pathlib import Path

from control.output_paths import check_outputs
from control.own_outputs import LEDGER, users_files, write_own
from tools.grading.bug_search.finding import Finding
from tools.grading.results.feedback import failure_page

_SUFFIXES = (".out", ".txt", ".stdout.log", ".stderr.log", ".html")


def check_folder(folder: Path) -> None:
    """Raise OutputError unless failures can be saved in a folder."""
    check_outputs([folder / LEDGER], folders=[folder])


def save(finding: Finding, folder: Path, name: str = "") -> Path:
    """Save a script with a page, and its expected output and logs if any. Return its path. Raises OSError.

    The files get the *name*, or else the name of the finding's kind. A number is added if another script has that name.
    """
    case, run, mark = finding.trial
    script = b"".join(line + b"\n" for line in (*finding.header, *case.script))
    expected = None if case.expected_output is None else case.expected_output + b"\n"
    folder.mkdir(parents=True, exist_ok=True)
    stem = name or re.sub("[ _]", "-", finding.kind.value.lower())
    expected_path, script_path, stdout_path, stderr_path, page_path = _free_paths(folder, stem, script, expected)
    # In this order, a script never lacks its expected output.
    files = {expected_path: expected, script_path: script, stdout_path: run.stdout, stderr_path: run.full_stderr}
    for path, data in files.items():
        if data:
            write_own(path, data)
        else:
            path.unlink(missing_ok=True)  # left over from an earlier search
    title = ", ".join(violation.headline for violation in mark.violations)
    write_own(page_path, failure_page(title, case, mark).encode())  # last, because its diagram takes a moment
    return script_path


def _free_paths(folder: Path, name: str, script: bytes, expected: bytes | None) -> list[Path]:
    """Return the first paths, one per suffix, that hold neither a user's file nor a different test."""

    def is_free(paths: list[Path]) -> bool:
        if users_files(paths):
            return False
        saved_output, saved_script = (path.read_bytes() if path.exists() else None for path in paths[:2])
        return saved_script is None or (saved_script, saved_output) == (script, expected)

    stems = (f"{name}-{number}" if number > 1 else name for number in count(1))
    return next(filter(is_free, ([folder / f"{stem}{suffix}" for suffix in _SUFFIXES] for stem in stems)))
