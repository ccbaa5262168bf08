"""Saving failures in a folder, without ever replacing the script of another failure or a user's file."""

import re
import shlex
from dataclasses import replace
from itertools import count
from pathlib import Path

from control.output_paths import can_write, check_outputs
from control.own_outputs import LEDGER, users_files, write_own
from tools.grading.bug_search.finding import Finding
from tools.grading.results.feedback import failure_page, outdated_page

_SUFFIXES = (".out", ".txt", ".stdout.log", ".stderr.log", ".html")


def check_folder(folder: Path) -> None:
    """Raise OutputError unless failures can be saved in a folder."""
    check_outputs([folder / LEDGER], folders=[folder])


def save(finding: Finding, folder: Path, name: str = "") -> Path:
    """Save a script, and its expected output if any. Return its path. Raises OSError.

    The files get the *name*, or else the name of the finding's kind. A number is added if another script has that name.
    """
    case = finding.trial.case
    script = b"".join(line + b"\n" for line in (*finding.header, *case.script))
    expected = None if case.expected_output is None else case.expected_output + b"\n"
    folder.mkdir(parents=True, exist_ok=True)
    stem = name or re.sub("[ _]", "-", finding.kind.value.lower())
    expected_path, script_path, *_ = _free_paths(folder, stem, script, expected)
    _write_or_remove(expected_path, expected)  # first, so that a script never lacks its expected output
    write_own(script_path, script)
    return script_path


def save_run(finding: Finding, location: str, replay_command: str) -> None:
    """Save the logs and the page of a finding beside its script. *location* ends the page's title. Raises OSError."""
    case, run, mark = finding.trial
    script = Path(finding.path)
    for suffix, data in ((".stdout.log", run.stdout), (".stderr.log", run.full_stderr)):
        log = script.with_suffix(suffix)
        if not users_files([log]):
            _write_or_remove(log, data)
    headlines = ", ".join(violation.headline for violation in mark.violations)
    command = f"{replay_command} {shlex.quote(finding.path)}"
    page = failure_page(headlines + location, replace(case, name=script.name), mark, command)
    write_own(page_of(script), page.encode())


def mark_as_outdated(script: Path, title: str, remark: str) -> None:
    """Give a saved script's page a new title, and a remark below it. Raises OSError.

    The rest of the page stays, because the failure may be a race that is hard to repeat.
    """
    page = page_of(script)
    write_own(page, outdated_page(page.read_text("utf-8"), title, remark).encode())


def page_of(script: Path) -> Path:
    """Return the path of a saved script's page."""
    return script.with_suffix(".html")


def has_own_page(script: Path, folder: Path) -> bool:
    """Check whether a script has a saved page that a replay may replace. *folder* is where failures are saved.

    Other tools write pages too, so the script must be in that folder, or else unchanged since it was saved.
    """
    page = page_of(script)
    if script.suffix != ".txt" or not page.is_file() or users_files([page]):
        return False
    is_saved = script.parent.resolve() == folder.resolve() or not users_files([script])
    return is_saved and can_write(page) and can_write(page.parent / LEDGER)


def _write_or_remove(path: Path, data: bytes | None) -> None:
    if data:
        write_own(path, data)
    else:
        path.unlink(missing_ok=True)  # left over from an earlier run


def _free_paths(folder: Path, name: str, script: bytes, expected: bytes | None) -> list[Path]:
    """Return the first paths, one per suffix, that hold neither a user's file nor a different test."""

    def is_free(paths: list[Path]) -> bool:
        if users_files(paths):
            return False
        saved_output, saved_script = (path.read_bytes() if path.exists() else None for path in paths[:2])
        return saved_script is None or (saved_script, saved_output) == (script, expected)

    stems = (f"{name}-{number}" if number > 1 else name for number in count(1))
    return next(filter(is_free, ([folder / f"{stem}{suffix}" for suffix in _SUFFIXES] for stem in stems)))
