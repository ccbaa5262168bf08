"""Gathers one student's uploads in a folder, under their original names.

When a student uploads a file name for the second time, Canvas renames `master.py` to `master-1.py`. But the number may
also be the student's own, so a file keeps both names where that is harmless, and only its own if another file refers
to it.
"""

import os
import re
import shutil
from collections import defaultdict
from dataclasses import replace
from pathlib import Path

from base.system.display import listed
from tools.grading.intake.platforms import Upload
from tools.grading.intake.submissions import Fault, Submission
from tools.grading.running import folders
from tools.grading.running.grader_failures import shortage

_HARMLESS_COPY = re.compile(r"[^.]*|.*\.(py|sh|[cm]?js|rb|pl|txt|json|csv|conf|cfg|ini|properties|toml|ya?ml|jar)")
"""The files that may have two names. A compiler would build a source twice, and an archive would be ambiguous."""


def assemble(submission: Submission, uploads: dict[Path, Upload], scratch: Path) -> Submission:
    """Give a submission a new folder below *scratch* with the files among its *uploads*."""
    uploads = {path: upload for path, upload in uploads.items() if upload.file is not None}
    if not uploads:
        return replace(submission, problem="only online text or a link was handed in", fault=Fault.REVIEW)
    versions: defaultdict[str, list[str]] = defaultdict(list)
    try:
        with folders.new_folder(scratch) as folder:
            for path, upload in sorted(uploads.items(), key=lambda item: item[1].file_id):
                if path.is_dir() or not upload.file:
                    folders.copy(path, folder)
                    continue
                if path.exists() and not path.is_file():  # As in a folder, sockets, FIFOs and devices are skipped.
                    continue
                name = _original_name(path, uploads)
                (folder / name).unlink(missing_ok=True)  # an earlier version
                if name != upload.file and _HARMLESS_COPY.fullmatch(name):
                    _copy_upload(path, folder / upload.file)
                    (folder / name).symlink_to(upload.file)
                else:
                    _copy_upload(path, folder / name)
                versions[name].append(upload.file)
    except OSError as error:
        if problem := shortage(error.errno):
            return submission.ungraded(problem)
        return replace(submission, origin=path, problem=f"it can't be read: {error.strerror or error}")
    notes = [f"{files[-1]} was used as {name}." for name, files in versions.items() if files[-1] != name]
    if submission.account and any(upload.late for upload in uploads.values()):
        notes.append("Canvas marked it as late.")
    doubts = [
        f"it has {listed(files)}; the last upload, {files[-1]}, was used as {name}"
        for name, files in versions.items()
        if len(files) > 1
    ]
    return replace(submission, origin=folder, notes=tuple(notes), doubts=tuple(doubts))


def _original_name(path: Path, uploads: dict[Path, Upload]) -> str:
    """Return the name of one of a student's files without the number that Canvas may have added. Raises OSError."""
    given = uploads[path].file or ""
    name = uploads[path].unnumbered
    others = [other for other in uploads if other != path and other.is_file()]
    has_rival = any(uploads[other].unnumbered == name for other in others)
    if name == given or (_HARMLESS_COPY.fullmatch(name) and not has_rival):
        return name
    return given if any(os.fsencode(given) in other.read_bytes() for other in others) else name


def _copy_upload(source: Path, target: Path) -> None:
    shutil.copyfile(source, target)
    target.chmod(0o755)  # An upload loses its permissions.
