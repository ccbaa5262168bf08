"""Decides what a run may replace in the results of earlier runs.

Every output holds one entry per student, under the student's title. A run replaces only the entries of those whom it
has graded, and a mark only with a mark. The outputs themselves are the record, so marks entered by hand are kept too.

Marks from different tests must not be mixed, so each entry carries the *stamp* of its suite: a hash of where the tests
are, and one of what they ask. After the tests were edited, a run must replace all marks or none. Marks from another
folder of tests are never replaced.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from base.system.display import printable
from control.output_paths import OutputError
from tools.grading.intake.locator import abbreviate
from tools.grading.intake.submissions import Submission
from tools.grading.judging.case import Case
from tools.grading.results.scoring import SubmissionResult

NOTHING_HANDED_IN = "nothing was handed in"

_MAX_KEY_LENGTH = 200


class Entry(NamedTuple):
    """One student's part of an output."""

    title: str
    suite: str
    """The stamp, or "" if the output has none."""
    has_mark: bool
    problem: str = ""
    content: Any = None
    """The part itself, in a form that depends on the format."""

    @property
    def is_earned(self) -> bool:
        """Whether it has a mark other than the 0 for missing work, which is the same in every suite."""
        return self.has_mark and self.problem != NOTHING_HANDED_IN


def stamp(folder: Path, only: Collection[str], cases: Sequence[Case]) -> str:
    """Identify a suite. Settings that may change to grade one student again, such as `timeout`, don't count."""
    adjustable: dict[str, Any] = dict.fromkeys(("timeout", "runs", "per_line", "pattern", "visibility", "tags"))
    tests = [
        (case.name, [*case.commands.values()], case.expected_output, replace(case.settings, **adjustable))
        for case in cases
    ]
    return f"{_digest((os.path.relpath(folder.resolve()), sorted(only)))}-{_digest(tests)}"


def _digest(value: object) -> str:
    return hashlib.sha256(ascii(value).encode()).hexdigest()[:8]


def read_label(text: str, content: Any) -> Entry:
    """Make the entry for *content* from its `reporters.label`. Raises ValueError."""
    title, suite, has_mark, problem = json.loads(text)
    return Entry(title, suite, has_mark, problem, content)


def key_of(title: str) -> str:
    """Reduce a title to what every format keeps of it. CSV has apostrophes to protect it from spreadsheets."""
    return re.sub(r"(^|; *)'", r"\1", printable(title, _MAX_KEY_LENGTH))


def with_earlier_names(submissions: Sequence[Submission], titles: Collection[str]) -> list[Submission]:
    """Give submissions the names that they had among the whole class, as `ann` for `ann/kvs`. *titles* are keys."""
    names = {key_of(submission.name) for submission in submissions}
    renamed = []
    for submission in submissions:
        candidates = [*submission.aliases]
        if submission.origin and not submission.account:
            parts = Path(os.path.abspath(submission.origin)).parts
            candidates += ["/".join(parts[-depth:]) for depth in range(2, len(parts))]
            candidates += parts[-2:-1] if len(submissions) == 1 else ()
        known = [name for name in candidates if key_of(name) in titles and key_of(name) not in names]
        if known and key_of(submission.name) not in titles:
            names.add(key_of(known[0]))
            submission = replace(submission, name=known[0])
        renamed.append(submission)
    return renamed


def check_suite(path: object, entries: Iterable[Entry], suite: str, graded: Collection[str], is_class: bool) -> None:
    """Raise OutputError unless marks for the titles *graded* may join or replace the entries of an output.

    The result of a single program, which is no *is_class*, may replace its own from any suite.
    """
    others = [entry for entry in entries if entry.is_earned and entry.suite != suite]
    remedy = "move it away, or write to another path"
    if is_class and any(not suite.startswith(entry.suite.partition("-")[0]) for entry in others):
        raise OutputError(f"{path}: it has results from another suite; {remedy}")
    keys = {*map(key_of, graded)}
    if lost := [entry.title for entry in others if key_of(entry.title) not in keys]:
        whose = f"this run has no new mark for {abbreviate(lost)}"
        raise OutputError(f"{path}: it has results from another suite or version of it, and {whose}; {remedy}")


def replaces(result: SubmissionResult, old: Entry | None, suite: str) -> bool:
    """Check whether a result takes the place of an earlier entry, which has passed `check_suite`."""
    if old is None or old.suite != suite:
        return True
    return not result.is_placeholder and (result.has_mark or not old.is_earned)


def merge(
    earlier: Iterable[Entry], new: Mapping[str, tuple[SubmissionResult, Entry]], suite: str, graded: Collection[str]
) -> list[Entry]:
    """Combine the entries of an output with *new* ones, which are given by key.

    An entry for one of the *graded* names that isn't among the new ones goes: that work has since found its student.
    """
    gone = {*map(key_of, graded)} - new.keys()
    old = {key: entry for entry in earlier if entry.suite == suite and (key := key_of(entry.title)) not in gone}
    updated = {
        key: entry if replaces(result, old.get(key), suite) else old[key] for key, (result, entry) in new.items()
    }
    return [*(updated if old.keys() <= new.keys() else old | updated).values()]
