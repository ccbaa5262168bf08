"""Recognizing a program that seems to expect its script as a file argument."""

import re

from tools.grading.judging.crashes import environment_cause, shows_failure
from tools.grading.running.program import RunResult

STDIN_HINT = "The script comes on stdin, not as a file argument."

_COMPILER_ERROR = re.compile(rb"(?im)syntax ?error|^\S+:\d+:.* error: |^\S+\.go:\d+:\d+: |^ +--> \S+\.rs:")

_MISSING_ARGUMENT = re.compile(rb'(?i)index ?out ?of|not enough values to unpack|The "path" argument must be')
"""How Python, Java, Go, Rust and Node.js fail when a program uses an argument that it wasn't given."""


def needs_stdin_hint(run: RunResult) -> bool:
    """Check whether a program exited without reading its input, and no other error explains that."""
    if run.ending != "ended" or not run.ignored_input:
        return False
    if environment_cause(run) or _COMPILER_ERROR.search(run.stderr):
        return False
    return not shows_failure(run.stderr) or _MISSING_ARGUMENT.search(run.stderr) is not None
