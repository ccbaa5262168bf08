"""How a graded program has ended: whether it has crashed or was killed, and which few lines of its stderr say why.

May live here: what counts as a crash, the sentences about an ending, and how interpreters, runtimes and compilers write
about failures. May not: when a program is killed (tools/grading/sandbox.py), and what that costs (scoring.py).

A program has *crashed* if a signal has ended it, or if its exit status isn't 0 and it shows an uncaught exception on
stderr or has printed nothing at all. The status alone doesn't tell: Daadkvs itself ends with 1 after an error in a
script, and some programs end with any number. An exception that only says that there is no more input is no crash:
whoever meets it has read everything.

| language | what tells | where it happened |
|---|---|---|
| Python | the line after the last traceback | the last frame that isn't in a library |
| Java, Node.js | the line before the stack | the first line of the stack that isn't in a library |
| Go | `panic:` or `fatal error:` | the first line of the stack that isn't in a library |
| Rust, C++ | the line that says so, and the next one | in the first |
"""

from __future__ import annotations

import re

from tools.grading.case import Case
from tools.grading.sandbox import RunResult

_TRACEBACK = "Traceback (most recent call last):\n"

_FAILURE = re.compile(
    r"Exception in thread |panic: |fatal error: |thread '.*panicked at |terminate called |"
    r"[\w.$]*(Error|Exception|Rejection|Interrupt)\b|"
    r"\S+:\d+:.* error: |\S+\.go:\d+:\d+: |error(\[E\d+\])?: "
)
_IN_TWO_LINES = re.compile(r"thread '.*panicked at |terminate called ")

_FRAME = re.compile(r'(\s+File "(?!.*/lib/python)[^"]*", line \d+|(?!node:)\S+\.[cm]?js:\d+$)')
_PLACE = re.compile(r"\s+(at (?!java|jdk|.*\bnode:).*:\d+.*|(?!\S*/src/(runtime|internal|sync)/)\S+\.go:\d+|--> \S+)")

_PRIVATE = re.compile(r"(file://)?/\S*/daadkvs-grade-[^/\s]+/\d+/submission/|(?<=') \(\d+\)(?= panicked)")
"""What is different each time: the folder of a run, and the number of a thread."""

_LONGEST = 200


def crash_of(case: Case, ran: RunResult) -> str:
    """How a program has crashed, in a sentence; empty if it hasn't."""
    if ran.ending != "ended" or ran.status == 0:
        return ""
    if ran.status < 0:
        return f"It was ended by signal {-ran.status}."
    if ended_with_input(ran.stderr):
        return ""
    if shows_failure(ran.stderr):
        return f"It crashed, with exit status {ran.status}."
    if not ran.stdout and not case.settings.errors:
        return f"It ended with exit status {ran.status}, and had printed nothing."
    return ""


def notes_of_ending(ran: RunResult, crash: str) -> list[str]:
    """How a program has ended, a sentence each. *crash*: what `crash_of` says."""
    notes = [crash] if crash else []
    if ran.ending == "time":
        notes.append(f"It had not ended after {ran.seconds:.0f} s, and was killed.")
    elif ran.ending == "output":
        notes.append("It printed more than it may, and was killed.")
    elif ran.ending == "processes":
        notes.append("It forked more processes than it may, and was killed.")
    elif ran.ending == "memory":
        notes.append("It used more memory than it may, and was killed.")
    elif ran.ending == "failed":
        reasons = {2: "there is no such file", 13: "it is not executable", 8: "it is no program, or lacks its #! line"}
        notes.append(f"It could not be started: {reasons.get(ran.status, f'error {ran.status}')}.")
    elif ran.ending == "lost":
        notes.append("It ended the process that watched over it.")
    if ran.left:
        notes.append(f"It left {ran.left} process{'es' if ran.left > 1 else ''} running, which were killed.")
    return notes


def notes_of_stderr(ran: RunResult) -> list[str]:
    """What it said on stderr, where Python and others say why they have failed."""
    lines = failure_lines(ran.stderr)
    return [f"Its last words on stderr: {'; '.join(lines)}"] if lines else []


def failure_lines(stderr: bytes) -> list[str]:
    """The lines that tell why a program has failed, or else the last one; none if there is nothing."""
    text = _PRIVATE.sub("", stderr.decode("utf-8", "replace"))
    _, traceback, text = text.rpartition(_TRACEBACK)
    lines = [line.rstrip() for line in text.splitlines() if line.strip()]
    tells = re.compile(r"\S") if traceback else _FAILURE
    place = next((place for place, line in enumerate(lines) if tells.match(line)), None)
    if place is None:
        return [line.strip()[:_LONGEST] for line in lines[-1:]]
    found = [lines[place]]
    if _IN_TWO_LINES.match(lines[place]):
        found += [line for line in lines[place + 1 : place + 2] if not line.startswith("note: ")]
    else:
        frames = [match[1] for match in map(_FRAME.match, lines[:place]) if match]
        stack = [match[1] for match in map(_PLACE.match, lines[place:]) if match]
        causes = [line for line in lines[place:] if line.startswith("Caused by: ")]
        found += frames[-1:] or stack[:1]
        found += causes[-1:]
    return [line.rstrip("{ ").strip()[:_LONGEST] for line in found]


_UNCAUGHT = re.compile(
    rb"^(Traceback \(most recent call last\)|(Syntax|Indentation|Tab)Error: |Exception in thread \"|panic: "
    rb"|fatal error: |thread '.*panicked at |Node\.js v|.*Segmentation fault)",
    re.MULTILINE,
)


def shows_failure(stderr: bytes) -> bool:
    """Whether Python, Java, Go, Rust, Node.js or a shell tells there of a program that has failed."""
    return _UNCAUGHT.search(stderr) is not None


_AT_END = re.compile(
    r"EOFError: EOF when reading a line|Exception .*\.NoSuchElementException: No line found|panic: EOF"
)


def ended_with_input(stderr: bytes) -> bool:
    """Whether a program has ended by an exception that says only that there is no more input."""
    return any(map(_AT_END.match, failure_lines(stderr)[:1]))
