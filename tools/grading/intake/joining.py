"""Decides from their content whether entries whose names begin alike are one student's work.

`doejo_104_9004_master.py` and `doejo_104_9005_store.py` may be two uploads of one Canvas user. But `hw_1_2601_ann.py`
and `hw_1_2602_bob.py` have the same form. The first two are one program if one file refers to the other.
"""

import os
import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from tools.grading.intake.archives import is_archive
from tools.grading.intake.locator import PROGRAMS, is_program
from tools.grading.intake.platforms import Evidence, Upload
from tools.grading.running import folders

_MAX_SEARCHED_BYTES = 1 << 20

_FILE_NAME = re.compile(rb"(?<![\w+-])[\w+-]+(?:\.\w+)+|(?<=/)[\w+-]+")
_IMPORT = re.compile(rb"(?m)^\s*(?:from \.?(\w+)[\w.]* import|import ([\w., ]+))")


class Entries:
    """The entries that name one account, without its online text."""

    def __init__(self, uploads: Mapping[Path, Upload]) -> None:
        self._uploads = uploads
        self._named = {path: _files_named_in(path) for path in uploads}

    def are_one_submission(self, evidence: Evidence) -> bool:
        """Check whether the content suffices, together with the *evidence* for an account that isn't certain.

        Without any, all entries but one must be needed by another. Among other students' uploads, there may also be
        reports, earlier versions, and scripts beside the master.
        """
        if any(map(self._has_namesake, self._uploads)):
            return False
        if evidence is Evidence.NAME:
            return len(self._unneeded()) <= 1
        candidates = self.candidates()
        are_scripts = all(os.path.isfile(path) and not is_archive(path) for path in candidates)
        return len(candidates) <= 1 or (are_scripts and sum(map(self._is_master, candidates)) == 1)

    def candidates(self) -> list[Path]:
        """List the entries that could each be a whole submission. A later version of another entry doesn't count."""
        names = {upload.file for upload in self._uploads.values() if upload.file == upload.unnumbered}
        renamed = [path for path, upload in self._uploads.items() if upload.file != upload.unnumbered]
        versions = {path for path in renamed if self._uploads[path].unnumbered in names}
        return [path for path in self._unneeded() if path not in versions and _may_hold_program(path)]

    def may_need_others(self, path: Path) -> bool:
        """Check whether an entry may lose points without the other entries."""
        refers_to_others = any(self._refers_to(path, other) for other in self._uploads)
        return refers_to_others or not (_may_hold_program(path) or self._has_namesake(path))

    def _unneeded(self) -> list[Path]:
        """List the entries that no other refers to. A master counts anyway, since many comments mention one."""
        return [
            path
            for path in self._uploads
            if self._is_master(path) or not any(self._refers_to(other, path) for other in self._uploads)
        ]

    def _refers_to(self, path: Path, other: Path) -> bool:
        upload = self._uploads[other]
        is_itself = upload.unnumbered == self._uploads[path].unnumbered
        return not is_itself and not self._named[path].isdisjoint({upload.file, upload.unnumbered})

    def _has_namesake(self, path: Path) -> bool:
        """Check for another entry with the same name of its own. One student's would have got a number."""
        return sum(upload.file == self._uploads[path].file for upload in self._uploads.values()) > 1

    def _is_master(self, path: Path) -> bool:
        return self._uploads[path].unnumbered.lower() in PROGRAMS


def _may_hold_program(path: Path) -> bool:
    with suppress(OSError):  # Grading reports a file that can't be read.
        return path.is_dir() or is_archive(path) or is_program(path)
    return True


def _files_named_in(path: Path) -> set[str]:
    """Return the file names in a text file, and those of the Python modules that it imports."""
    text = b""
    if os.path.isfile(path) and not is_archive(path):
        with suppress(OSError):
            text = folders.head(path, _MAX_SEARCHED_BYTES)
    modules = re.findall(rb"\w+", b" ".join(map(b"".join, _IMPORT.findall(text))))
    return {*map(os.fsdecode, _FILE_NAME.findall(text)), *(f"{module.decode()}.py" for module in modules)}
