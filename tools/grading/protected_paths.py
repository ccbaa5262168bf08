"""The files that `grade` must not overwrite, and those that it must hide from the programs."""

import os
import re
import shlex
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import chain
from pathlib import Path

from control.output_paths import check_outputs
from control.own_outputs import users_files
from tools.grading.grade_options import GradeOptions
from tools.grading.intake.archives import SUFFIXES as ARCHIVES
from tools.grading.intake.locator import PROGRAMS
from tools.grading.judging.suite import (
    SUFFIXES,
    Suite,
)
from tools.grading.running import folders

_TEST_FILE = re.compile(r"^tests\.toml$|[._-](out|output|ans|answers?|expected)(\.[a-z]+)?$", re.IGNORECASE)

_SOURCE_SUFFIXES = (".py", ".sh", ".java", ".go", ".rs", ".c", ".cc", ".cpp", ".h", ".js", ".ts", ".gz", *ARCHIVES)


def check_result_paths(options: GradeOptions, suite: Suite, pages: Iterable[Path] = ()) -> None:
    """Raise OutputError if a result can't be written, or would replace an input."""
    results = [path for path in options.results.values() if path != "-"]
    inputs = chain([options.roster], _test_files(options.tests, suite), _program_files(options))
    check_outputs([*results, *pages, options.gradebook], folders=[options.feedback], inputs=inputs)


def _test_files(folder: Path, suite: Suite) -> list[Path]:
    """List the scripts, expected outputs and settings, but not other files in their folder, such as a wrapper."""
    files = [path for path in folder.iterdir() if path.is_file()]
    tests = [path for path in files if path.suffix in SUFFIXES or _TEST_FILE.search(path.name)]
    return [*tests, *suite.unused_outputs]


def _program_files(options: GradeOptions) -> Iterator[Path]:
    """Yield the files of what is graded. A submission's folder may also hold earlier results."""
    with suppress(ValueError):  # An invalid command is reported later.
        yield from map(Path, shlex.split(options.master or ""))
    for submission in options.submissions:
        yield submission
        contents = folders.walk(Path(os.path.realpath(submission)))
        yield from filter(_is_students_work, (Path(path) for path, _ in contents))


def _is_students_work(path: Path) -> bool:
    if path.suffix == ".html":
        return bool(users_files([path]))
    return path.name in PROGRAMS or path.name.endswith(_SOURCE_SUFFIXES)


def confidential_paths(options: GradeOptions, suite: Suite) -> list[Path]:
    """List what a run must not see: tests, expected outputs, submissions, the class list and the results."""
    tests = _test_files(options.tests, suite)
    others = [options.roster, options.gradebook, *options.results.values()]
    return [*tests, *options.submissions, *(Path(path) for path in others if path and os.path.isfile(path))]
