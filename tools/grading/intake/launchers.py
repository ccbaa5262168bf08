"""Guesses what a command will run, from its text and that of the scripts that it names."""

from __future__ import annotations

import os
import re
from pathlib import Path

from tools.grading.running.view import shebang

WORD = re.compile(r"[\w./+~-]+")
"""A program, a path or an option."""

_PROSE = re.compile(
    r"""(?<!\S)#.*|^[ \t]*"{3}(?s:.*?)"{3}|\b(?:echo|printf?|exit|die|raise)[ (](?:"[^"\n]*"|'[^'\n]*'|[^;&|\n])*""",
    re.MULTILINE,
)
"""Comments, docstrings and messages, which may say "run make first"."""


def code_of(command: str, cwd: Path, depth: int = 2) -> str:
    """Return a command and its scripts, nested up to *depth*, without comments and messages. Raises OSError."""
    code = _PROSE.sub("", command)
    scripts: dict[Path, Path] = {}  # each with the folder in which it runs
    previous = ""
    for word in WORD.findall(code) if depth else ():
        path = cwd / word
        if previous == "cd" and os.path.isdir(path):
            cwd = path
        elif word == "make" and not os.path.exists(cwd / "CMakeFiles"):  # A Makefile of its own may run CMake.
            scripts[cwd / "Makefile"] = cwd
        elif not os.path.isabs(word) and (path.suffix in (".sh", ".py") or shebang(path)):
            scripts[path] = cwd
        previous = word
    for path in filter(os.path.isfile, scripts):
        code += "\n" + code_of(os.fsdecode(path.read_bytes()), scripts[path], depth - 1)
    return code
