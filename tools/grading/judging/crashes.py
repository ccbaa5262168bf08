"""Describes how a graded program ended, and finds the lines of its stderr that explain a failure.

A program has *crashed* if a signal or a limit ended it, or if its exit status is nonzero and it printed nothing or
answers are missing. The status alone isn't enough: Daadkvs itself exits with 1 after an error in a script, and many
programs end with an exception at the end of their input.

Stderr never decides a mark, because all processes of a program share it, and a logged exception looks like a fatal one.
It is only quoted, as a hint:

| language | message | location |
|---|---|---|
| Python | the line after the last traceback, also inside an exception group | the last frame outside a library |
| Java, Node.js | the line before the stack trace, and the last error nested in it | the first frame outside a library |
| Go | `panic:` or `fatal error:` | the first frame outside a library |
| Rust, C++ | the line that reports the failure, and the next one | in the first of them |
"""

import re
import signal

from base.system.display import printable
from tools.grading.running.program import RunResult

_TRACEBACK = "Traceback (most recent call last):"

_FAILURE = re.compile(
    r"Exception in thread |panic: |fatal error: |thread '.*panicked at |terminate called |"
    r"[\w.$]*(Error|Exception|Rejection|Interrupt)\b|\[\w*Error: |"
    r"\S+:\d+:.* error: |\S+\.go:\d+:\d+: |error(\[E\d+\])?: "
)
_GROUP = re.compile(r".* \(\d+ sub-exceptions?\)$")
_CAUSE = re.compile(r"Caused by: |\s+(\[\w+\]: )?\w*Error: ")
_IN_TWO_LINES = re.compile(r"thread '.*panicked at |terminate called ")
_MAVEN_ERROR = re.compile(r"\[(ERROR|FATAL)\] .*[^:]$")
"""A line that ends in a colon is only a heading."""
_PORT_IN_USE = re.compile(r"[Aa]ddress (already )?in use|EADDRINUSE")

_FRAME = re.compile(r'(\s+File "(?!.*/lib(?:64)?/python)[^"]*", line \d+|(?!node:)\S+\.[cm]?js:\d+$)')
_STACK_LINE = re.compile(
    r"\s+(at (?!java|jdk|.*\bnode:).*:\d+.*|(?!\S*/src/(runtime|internal|sync)/)\S+\.go:\d+|--> \S+)"
)

_COLOUR = re.compile(r"\x1b\[[\d;]*[mK]")

_DECORATION = re.compile(r'(?m)^ +\| |^( +\+-|Exception in thread [^"]|Node\.js v|\(Use `node --trace-).*')
"""What surrounds an error: in Python the box of a group and the heading of a thread, and in Node.js the last lines."""

_VOLATILE = re.compile(
    r"(file://)?/\S*/daadkvs-grade-[^/\s]+/\d+/(submission/|(?=submission))|(?<=') \(\d+\)(?= panicked)"
)
"""Text that differs from run to run: the run's folder and thread ids."""

_UNCAUGHT = re.compile(
    rb"^(Traceback \(most recent call last\)|(Syntax|Indentation|Tab)Error: |Exception in thread \"|panic: "
    rb"|fatal error: |thread '.*panicked at |Node\.js v|.*Segmentation fault|  [+|] Exception ?Group)",
    re.MULTILINE,
)

_ENVIRONMENT = re.compile(
    r"No module named|Cannot find (module|package)|UnsupportedClassVersionError|Could not find or load main class|"
    r"(:|command) not found|error while loading shared libraries|Permission denied|EACCES|Read-only file system|"
    r"Value too large|No space left|Address already in use|EADDRINUSE|Network is unreachable|"
    r"Cannot assign requested address|UnknownHostException|gaierror"
)

_ENDINGS = {
    "output": "It exceeded the output limit and was killed.",
    "processes": "It exceeded the process limit and was killed.",
    "memory": "It exceeded the memory limit and was killed.",
    "total memory": "Its processes together exceeded the memory limit and were killed.",
    "disk": "Its files exceeded the disk limit, so it was killed.",
    "threads": "It exceeded the thread limit and was killed.",
    "lost": (
        "The worker process that supervised it was killed. Does the program send a signal to its parent or to all "
        "processes, or did the machine run out of memory?"
    ),
}

_PORT_HINT = (
    "Does a server restart on its port without setting SO_REUSEADDR before bind, or before the old one has exited, "
    "or do two processes use one port?"
)

_MAX_LINE_LENGTH = 200
_MAX_SCANNED_LENGTH = 2_000
_MAX_SCANNED_BYTES = 256 << 10
"""How much of the start of a long stderr is searched for the first error."""


def has_crashed(result: RunResult, answers_missing: bool) -> bool:
    """Check whether a program has crashed. *answers_missing* means that its output ends too early."""
    is_unfinished = answers_missing or not result.stdout.strip()
    return result.ending != "ended" or result.status < 0 or (result.status > 0 and is_unfinished)


def describe_ending(result: RunResult, answers_missing: bool) -> list[str]:
    """Describe anything unusual about the end of a run."""
    notes = []
    if result.ending == "time":
        notes.append(f"It exceeded the time limit of {result.time_limit:g} s and was killed.")
        if answers_missing and result.may_buffer and not result.stdout.endswith(b"\n"):  # or else it does flush
            notes.append("Any output that was still buffered is lost: flush stdout after each answer.")
    elif result.ending == "failed":
        notes.append(f"It could not be started: {printable(result.error, _MAX_SCANNED_LENGTH)}.")
    elif result.ending in _ENDINGS:
        notes.append(_ENDINGS[result.ending])
    elif result.status < 0:
        notes.append(_signal_note(-result.status))
    elif has_crashed(result, answers_missing):
        when = "before it had printed every answer" if answers_missing else "without any output"
        notes.append(f"It exited with status {result.status} {when}.")
    return [*notes, _leftover_note(result.left)] if result.left else notes


def describe_status(result: RunResult) -> list[str]:
    """State the error status of a failed run that doesn't count as a crash. Its wrong output may hide one."""
    return [f"It exited with status {result.status}."] if result.status else []


def _signal_note(number: int) -> str:
    meaning = (signal.strsignal(number) or "unknown").partition(":")[0]  # macOS appends the number
    return f"It was killed by signal {number} ({meaning.lower()})."


def _leftover_note(count: int) -> str:
    """Say that a program exited before this many of its processes."""
    if count == 1:
        return "It left 1 process running, which was killed."
    return f"It left {count} processes running, which were killed."


def notes_of_stderr(result: RunResult) -> list[str]:
    """Give any hints, and quote the first error on stderr and the last, if they differ."""
    lines, errors = _find_errors(result.stderr_head[:_MAX_SCANNED_BYTES] + result.stderr)
    first = _quote(lines, errors, 0) if errors else []
    has_fatal_error = errors and not _is_only_logged(lines, errors[-1])
    last = _quote(lines, errors, len(errors) - 1) if has_fatal_error else _last_line(lines)
    notes = [result.hint] if result.hint else []
    if _PORT_IN_USE.search(" ".join(first + last)) and not result.port_taken:
        notes.append(_PORT_HINT)
    if first and first[0] != last[0]:
        notes.append(f"First error on stderr: {'; '.join(first).removesuffix('.')}.")
    return [*notes, f"End of stderr: {'; '.join(last)}"] if last else notes


def environment_cause(result: RunResult) -> str:
    """Return the note about a failure that the grading machine may have caused, or ""."""
    if result.ending in ("failed", "lost"):
        return describe_ending(result, answers_missing=True)[0]
    return " ".join(note for note in notes_of_stderr(result) if _ENVIRONMENT.search(note) or note == result.hint)


def failure_lines(stderr: bytes) -> list[str]:
    """Return the lines that explain a failure, or else the last line, if there is one.

    That is Python's last traceback, or else the first error, because a compiler's later ones may follow from it.
    """
    lines, errors = _find_errors(stderr[max(0, stderr.rfind(_TRACEBACK.encode())) :])
    if errors := [index for index in errors if not _is_only_logged(lines, index)]:
        return _quote(lines, errors[:1], 0)
    return _shorten([*filter(_MAVEN_ERROR.match, lines)][:1]) or _last_line(lines)


def plain_text(output: bytes) -> str:
    """Decode a program's messages, without the colour codes that some print even into a pipe."""
    return _COLOUR.sub("", output.decode("utf-8", "replace"))


def _find_errors(stderr: bytes) -> tuple[list[str], list[int]]:
    """Return the non-empty lines of stderr, and the indexes of those that begin an error message."""
    lines = [line.rstrip() for line in _DECORATION.sub("", plain_text(stderr)).splitlines() if line.strip()]
    errors = []
    in_traceback = continues = False
    for index, line in enumerate(lines):
        if line.endswith(_TRACEBACK):
            in_traceback = True
        elif _GROUP.match(line):  # Its members follow.
            in_traceback = False
        elif not (continues or line[0].isspace() or line.startswith("Caused by: ")) and (
            in_traceback or _FAILURE.match(line[:_MAX_SCANNED_LENGTH]) or _PORT_IN_USE.search(line)
        ):
            errors.append(index)
            in_traceback = False
        continues = _IN_TWO_LINES.match(line) is not None
    return lines, errors


def _is_only_logged(lines: list[str], index: int) -> bool:
    """Check whether an error is an ordinary line, such as perror prints, that need not have ended the program."""
    return not _FAILURE.match(lines[index]) and not any(line.endswith(_TRACEBACK) for line in lines[:index])


def _quote(lines: list[str], errors: list[int], number: int) -> list[str]:
    """Return the message of one of the *errors*, with its location."""
    start, index, end = [-1, *errors, len(lines)][number : number + 3]
    before, rest = lines[start + 1 : index], lines[index:end]
    if _IN_TWO_LINES.match(rest[0]):
        return _shorten([line for line in rest[:2] if not line.startswith("note: ")])
    frames = [match[1] for match in map(_FRAME.match, before) if match]
    stack = [match[1] for match in map(_STACK_LINE.match, rest) if match]
    causes = [line for line in rest if _CAUSE.match(line)]
    return _shorten([rest[0], *(frames[-1:] or stack[:1]), *causes[-1:]])


def _last_line(lines: list[str]) -> list[str]:
    return _shorten(lines[-1:])


def _shorten(lines: list[str]) -> list[str]:
    cleaned = (_VOLATILE.sub("", line[:_MAX_SCANNED_LENGTH]) for line in lines)
    return [line.removesuffix(" {").strip()[:_MAX_LINE_LENGTH] for line in cleaned]


def shows_failure(stderr: bytes) -> bool:
    """Check for a fatal error message from Python, Java, Go, Rust, Node.js or a shell."""
    return _UNCAUGHT.search(stderr) is not None
