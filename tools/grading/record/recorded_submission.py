"""A submission as the record keeps it: where it came from, what it held, and what grading it has found.

The fields of these classes are stored data (record_file.py).
"""

import hashlib
import os
import stat
from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import count
from pathlib import Path
from typing import NamedTuple

from control.own_outputs import users_files
from tools.grading.intake.sources import SubmissionSource
from tools.grading.intake.submissions import Cause, Fault, Submission
from tools.grading.judging.case import Case
from tools.grading.judging.marking import Mark
from tools.grading.results.doubts import concerns, doubt
from tools.grading.results.scoring import CaseResult, SubmissionResult
from tools.grading.running import folders

_NOT_WORK = ("__pycache__", "__macosx", ".git", ".ds_store", "desktop.ini", "thumbs.db")
"""What may change when the teacher only looks at a submission, or tries it."""


class RecordedRuns(NamedTuple):
    """The runs of one test."""

    marks: tuple[Mark, ...]
    seconds: float
    skipped_lines: tuple[int, ...]
    """The script's comments and empty lines at that time. The marks cite line numbers, and these may have moved."""


@dataclass(frozen=True)
class RecordedResult:
    """What grading has found. It has either the runs of all tests or a problem."""

    tests: tuple[RecordedRuns, ...] = ()
    problem: str = ""
    fault: Fault = Fault.REVIEW
    notes: tuple[str, ...] = ()
    advice: tuple[str, ...] = ()
    """Those of the `notes` and the `problem` that stay off the student's page."""
    built: str = ""
    concerns: tuple[str, ...] = ()
    """What the teacher should check."""
    cause: Cause | None = None
    """The cause of the `problem`."""

    @property
    def has_mark(self) -> bool:
        """Whether it was judged, or is empty and so gets 0."""
        return bool(self.tests) or self.fault is Fault.EMPTY

    def case_results(self, cases: Sequence[Case]) -> tuple[CaseResult, ...]:
        """Join the runs with the tests that they were made with."""
        if not self.tests:
            return ()
        results = []
        for number, (case, runs) in enumerate(zip(cases, self.tests, strict=True), 1):
            cites_lines = not all(mark.correct for mark in runs.marks)
            as_run = _numbered(case, runs.skipped_lines) if cites_lines else case
            results.append(CaseResult(as_run, number, runs.marks, runs.seconds))
        return tuple(results)


def in_doubt(problem: str, cause: Cause | None = None) -> RecordedResult:
    """Return a result without a mark, for a reason that concerns only the teacher."""
    return RecordedResult(problem=problem, advice=(problem,), cause=cause)


_UNFINISHED = in_doubt("the run was stopped before it was graded", Cause.UNFINISHED)


def result_to_record(submission: Submission, graded: SubmissionResult) -> RecordedResult:
    """Reduce what a run has found to what is recorded. Points that are in doubt are left out."""
    result = RecordedResult(
        problem=graded.problem,
        fault=submission.fault,
        notes=graded.notes,
        advice=graded.advice,
        built=graded.built,
        concerns=tuple(concerns(submission, graded.cases)),
        cause=graded.cause,
    )
    if graded.problem:
        arose_while_grading = not submission.problem
        return replace(result, fault=Fault.SETUP) if arose_while_grading else result
    if reason := doubt(submission, graded.cases):
        is_for_teacher_only = reason.cause is not Cause.NO_ANSWER
        if is_for_teacher_only:
            result = replace(result, advice=(*result.advice, reason.text))
        if graded.score:
            result = replace(result, concerns=(*result.concerns, f"the tests alone would give {graded.score:g} points"))
        return replace(result, problem=reason.text, fault=Fault.REVIEW, cause=reason.cause)
    tests = (RecordedRuns(one.marks, one.seconds, _skipped_lines(one.case)) for one in graded.cases)
    return replace(result, tests=tuple(tests))


def _skipped_lines(case: Case) -> tuple[int, ...]:
    return tuple(sorted({*range(1, max(case.numbers, default=0))} - {*case.numbers}))


def _numbered(case: Case, skipped_lines: tuple[int, ...]) -> Case:
    """Give a test the line numbers that it had when it was run."""
    if skipped_lines == _skipped_lines(case):
        return case
    skipped = set(skipped_lines)
    old = dict(zip(case.numbers, (line for line in count(1) if line not in skipped), strict=False))
    commands = {old[line]: command for line, command in case.commands.items()}
    questions = tuple(replace(question, line=old[question.line]) for question in case.questions)
    return replace(case, numbers=tuple(old.values()), commands=commands, questions=questions)


@dataclass(frozen=True)
class RecordedSubmission:
    """The latest version of one submission."""

    source: SubmissionSource
    digest: str = ""
    """Of its files. Reading or running a program may change them, so a new digest need not be new work."""
    inode: str = ""
    """With the time of modification, to recognise a file or folder that was renamed."""
    id: str = ""
    """What rows and hand marks refer to."""
    time: int = 0
    """The `ClassRecord.time` of the last run that was given it."""
    since: int = 0
    """When it was first given."""
    changed: int = 0
    """When it was last given with other files than before."""
    position: int = 0
    """Its place among the submissions of the run in which it last changed."""
    replaced: tuple[str, ...] = ()
    """The digests of its account's earlier versions."""
    result: RecordedResult = _UNFINISHED
    kept: RecordedResult | None = None
    """The last result that was judged, while `result` has no mark."""
    is_withdrawn: bool = False
    """Whether a run was given its download, and didn't find it there."""

    @property
    def last_change(self) -> tuple[int, int]:
        """When its present files were first given. Within one run, the order of the paths counts."""
        return max(self.since, self.changed), self.position

    @property
    def is_gone(self) -> bool:
        """Whether its files are no longer where they were."""
        return self.is_withdrawn or not any(map(os.path.lexists, (self._outer_path, *self.source.parts)))

    def lies_in(self, paths: Collection[Path]) -> bool:
        """Check whether it was found at one of these absolute paths."""
        return self._outer_path in paths

    @property
    def _outer_path(self) -> Path:
        """Its path, or that of the zipped download in which it is a stray file."""
        path = self.source.path
        return path.parent if os.path.isfile(path.parent) else path

    @property
    def judged(self) -> RecordedResult | None:
        """The result whose tests give the mark, if any."""
        return self.result if self.result.tests else self.kept

    def keeping(self, earlier: RecordedSubmission) -> RecordedSubmission:
        """Keep the mark of earlier work for as long as this one has none."""
        if self.result.has_mark:
            return replace(self, kept=None)
        return replace(self, kept=self.kept or earlier.judged)

    def succeeding(self, earlier: RecordedSubmission) -> RecordedSubmission:
        """Return this submission as the next version of one in the record."""
        old, source, is_unchanged = earlier.source, self.source, self.digest == earlier.digest
        if old.path == source.path:  # The class list may still refer to it as it did before.
            source = source._replace(aliases=tuple(dict.fromkeys(source.aliases + old.aliases)))
        is_new_arrival = not is_unchanged and not source.account and source.address != old.address
        work = replace(self, source=source, id=earlier.id, since=self.since if is_new_arrival else earlier.since)
        name = source.account.name if source.account else ""
        if is_unchanged and source.last_file_id(name) <= old.last_file_id(name):
            work = replace(work, changed=earlier.changed, position=earlier.position)
        else:
            work = replace(work, changed=self.time)
        if is_unchanged and self.result.cause is Cause.UNFINISHED:
            return replace(work, result=earlier.result, kept=earlier.kept)
        return work.keeping(earlier)


def identify(
    source: SubmissionSource, submission: Submission, outputs: Collection[Path], time: int, position: int
) -> RecordedSubmission:
    """Describe a submission that a run is given at this *time*."""
    inode = ""
    with suppress(OSError):
        status = source.path.stat()
        inode = f"{status.st_ino}-{status.st_mtime_ns}"
    digest = digest_of(submission.origin, outputs)
    return RecordedSubmission(source, digest, inode, time=time, since=time, position=position)


def digest_of(origin: Path | None, outputs: Collection[Path]) -> str:
    """Hash a submission's files, apart from clutter and our own *outputs*, which are real paths."""
    digest = hashlib.sha256()
    if origin:
        root = _root_of(origin)
        for name, status in sorted(folders.walk(root)):
            path, relative = Path(name), name[len(str(root)) :]
            parts = relative.lower().split("/")
            is_clutter = any(part in _NOT_WORK or part.startswith(("._", ".daadkvs-")) for part in parts)
            is_ours = path in outputs or (path.parent in outputs and not users_files([path]))
            if not (stat.S_ISDIR(status.st_mode) or is_clutter or is_ours):
                digest.update(os.fsencode(relative) + b"\0" + _digest_of_entry(name, status))
    return digest.hexdigest()[:32]


def _root_of(origin: Path) -> Path:
    """Return a submission's real path. If it holds only a link to a folder, follow that, as copying it does."""
    root = Path(os.path.realpath(origin))
    with suppress(OSError):
        entries = folders.visible_entries(root)
        if len(entries) == 1 and entries[0].is_symlink() and entries[0].is_dir():
            return Path(os.path.realpath(entries[0]))
    return root


def _digest_of_entry(path: str, status: os.stat_result) -> bytes:
    with suppress(OSError):  # Grading reports a file that can't be read.
        if stat.S_ISLNK(status.st_mode):
            return hashlib.sha256(os.fsencode(os.readlink(path))).digest()
        if stat.S_ISREG(status.st_mode):
            with open(path, "rb") as file:
                return hashlib.file_digest(file, "sha256").digest()
    return b""
