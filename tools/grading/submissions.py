"""Submissions: what somebody has handed in, how it is started, and whose it is.

May live here: building submissions, finding the program in a folder, a zip file or a file, its command, and why it
can't be started; the list of a class. May not: its settings (tools/grading/case.py), how it is run
(tools/grading/workers.py), and what it is worth (tools/grading/scoring.py).
"""

from __future__ import annotations

import csv
import io
import os
import re
import shlex
import shutil
import sys
import zipfile
import zlib
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from glob import glob
from pathlib import Path
from typing import TypeVar

from tools.grading.crashes import failure_lines
from tools.grading.sandbox import Input, Limits, RunResult
from tools.grading.settings import Rules
from tools.grading.workers import ROOT, Job, Workers

T = TypeVar("T")

PROGRAMS = ("master", "master.py")
"""What is started in a folder, unless there is a command."""

_SOURCE = re.compile(r"[\w./+@~-]+\.(py|pyz|jar|java|js|mjs|cjs|ts|rb|pl|php|lua|sh)")
"""What an interpreter is given to run, in a command."""

_MOST_UNPACKED = 1 << 30
_DEEPEST = 5
_MOST_NAMED = 4
_KEPT_CHARACTERS = 20_000


class SubmissionError(Exception):
    """There is nothing to grade; the text says why."""


@dataclass(frozen=True)
class Submission:
    """A program to be graded."""

    name: str
    origin: Path | None = None
    """What was handed in: a folder, a zip file, or another file."""
    rules: Rules = field(default_factory=Rules)
    folder: Path | None = None
    """Where it lies, ready to be started; each run gets a copy, and starts there. None: that is an empty folder."""
    command: tuple[str, ...] = ()
    warm: bool = False
    """Whether it is our own master, which the workers have imported already."""
    notes: tuple[str, ...] = ()
    """What was put right so that it could be started, a sentence each."""
    built: str = ""
    """What building it has printed."""
    problem: str = ""
    """Why it can't be started; empty if it can."""
    as_is: bool = False
    """Start in a plain copy of `origin`, without unpacking archives or searching for the program."""

    def job(self, token: object, given: Input, limits: Limits) -> Job:
        """Return a job that runs this submission once."""
        return Job(token, self.command, self.folder, self.origin and self.origin.resolve(), given, limits, self.warm)


def by_command(text: str, python: str | None = None) -> Submission:
    """The program that a command starts, in which paths count from the current folder. Raises SubmissionError."""
    words = _words(text)
    found = [os.path.abspath(word) if os.path.exists(word) else word for word in words]
    found[0] = words[0] if shutil.which(words[0]) and "/" not in words[0] else os.path.abspath(words[0])
    program = Path(found[0])
    if not shutil.which(found[0]):
        if not program.is_file():
            raise SubmissionError("no such program")
        if program.suffix != ".py":
            raise SubmissionError(f"it is not executable; chmod +x {shlex.quote(words[0])} makes it so")
        found = [python or plain_python(), *found]
    elif "/" in found[0] and (why := _why_not(program)):
        raise SubmissionError(f"it can't be started: {why}")
    named = [word for word in words if os.path.exists(word)] or words
    own = [os.path.realpath(os.path.join(ROOT, name)) for name in ("master", "master.py")]
    is_own = os.path.realpath(found[0]) in own  # our own master starts warm, in less than half of the time
    return Submission(Path(named[0]).name, command=tuple(found), warm=is_own)


def prepare(
    submissions: Sequence[Submission], workers: Workers, limits: Limits, python: str | None = None
) -> list[Submission]:
    """Make what was handed in ready to be started, each in a copy; one that can't be has a problem.

    *limits*: those of a run. *python*: the interpreter that runs `master.py`.
    """
    folder = workers.folder / "submissions"
    folder.mkdir(mode=0o700)
    found = [_after(_received, one, folder / str(number)) for number, one in enumerate(submissions)]
    jobs = [_building(one, number, limits) for number, one in enumerate(found) if one.rules.build and not one.problem]
    for job, ran in workers.run(jobs):
        found[job.token] = _after(_built, found[job.token], ran)
    return [_after(_ready, one, python) for one in found]


def _after(step: Callable[[Submission, T], Submission], submission: Submission, given: T) -> Submission:
    """A submission after a step, which is left out if there is a problem already."""
    if submission.problem:
        return submission
    try:
        return step(submission, given)
    except SubmissionError as error:
        return replace(submission, problem=str(error))


def _received(submission: Submission, folder: Path) -> Submission:
    """Copy and unpack it."""
    path, rules = submission.origin, submission.rules
    if path is None or not path.exists():
        raise SubmissionError("no such submission")
    _copy(path, folder)
    if not submission.as_is:
        folder = _opened(folder, " ".join((rules.master, rules.build, *rules.files)))
    missing = [name for name in rules.files if not glob(name, root_dir=folder)]
    if missing:
        raise SubmissionError(f"it lacks {' and '.join(missing)}")
    return replace(submission, folder=folder)


def _building(submission: Submission, number: int, limits: Limits) -> Job:
    """What builds it, with as much memory as compilers may need."""
    rules = submission.rules
    memory = max(limits.memory, 4 << 30)
    limits = limits._replace(seconds=rules.build_timeout, memory=memory, output=256 << 20)
    command = ("/bin/sh", "-c", f"exec 2>&1\n{rules.build}")
    return Job(number, command, submission.folder, None, Input(()), limits, builds=True)


def _built(submission: Submission, ran: RunResult) -> Submission:
    """Look at how building it has ended."""
    submission = replace(submission, built=ran.stdout.decode("utf-8", "replace")[-_KEPT_CHARACTERS:])
    if ran.ending == "ended" and ran.status == 0:
        return submission
    endings = {"ended": f"failed with exit status {ran.status}", "time": f"had not ended after {ran.seconds:.0f} s"}
    why = endings.get(ran.ending, "used more than it may")
    said = "; ".join(failure_lines(ran.stdout))
    return replace(submission, problem=f"its build ({submission.rules.build}) {why}{said and ': '}{said}")


def _ready(submission: Submission, python: str | None) -> Submission:
    """Find out how it is started."""
    words = _words(submission.rules.master) if submission.rules.master else ()
    folder = submission.folder or Path()
    if words and "/" not in words[0] and not shutil.which(words[0]):
        raise SubmissionError(f"there is no program {words[0]} on this machine")
    wanted = _wanted(folder, words)
    if not wanted:
        return replace(submission, command=words)
    found, meant = next(((found, name) for name in wanted if (found := _spelled(folder, name))), ("", ""))
    if not found:
        raise SubmissionError(_missing(submission.origin, folder, wanted))
    notes = [] if found == meant else [f"{found} was taken for {meant}."]
    if words and words[0] not in wanted:  # an interpreter runs it
        command = [found if word in wanted else word for word in words]
    elif found.endswith(".py") and (python or not _starts(folder / found)):
        command = [python or plain_python(), found, *words[1:]]
    else:
        if why := _why_not(folder / found):
            raise SubmissionError(f"{found} can't be started: {why}")
        if not os.access(folder / found, os.X_OK) and not (folder / found).is_symlink():
            (folder / found).chmod(0o755)
            notes.append(f"{found} is not executable, and was started all the same.")
        command = [f"./{found.removeprefix('./')}", *words[1:]]
    return replace(submission, command=tuple(command), notes=tuple(notes))


# -- making them ready --------------------------------------------------------------------------------------


def _words(text: str) -> tuple[str, ...]:
    try:
        words = tuple(shlex.split(text))
    except ValueError as error:
        raise SubmissionError(f"the command {text!r}: {error}") from None
    if not words:
        raise SubmissionError("the command is empty")
    return words


def choose_python(name: str) -> str:
    """The path of an interpreter for submissions. If it is in a virtual environment, that is activated for them.

    Raises SubmissionError.
    """
    found = shutil.which(name)
    if not found:
        raise SubmissionError(f"{name}: there is no such Python")
    folder = Path(found).absolute().parent
    if (folder.parent / "pyvenv.cfg").exists():
        os.environ["PATH"] = f"{folder}:{os.environ['PATH']}"
    return str(folder / Path(found).name)


def plain_python() -> str:
    """The Python that ours was made from, if that is a virtual environment: it lacks the packages of Daadkvs."""
    found = Path(sys.base_prefix, "bin", f"python{sys.version_info.major}.{sys.version_info.minor}")
    return str(found) if found.exists() else sys.executable


# -- finding the program ------------------------------------------------------------------------------------


def _copy(path: Path, folder: Path) -> None:
    try:
        if path.is_dir():
            shutil.copytree(path, folder, symlinks=True)
        else:
            folder.mkdir()
            shutil.copy2(path, folder)
    except shutil.Error as error:
        raise SubmissionError(f"not all of it can be read: {error.args[0][0][0]}") from error
    except OSError as error:
        raise SubmissionError(f"it can't be read: {error.strerror}") from error


def _opened(folder: Path, named: str) -> Path:
    """The folder with the program: one that holds nothing but a zip file or a folder, unless that is *named*."""
    for _ in range(_DEEPEST):
        there = _visible(folder)
        if len(there) != 1 or re.search(rf"(?<![\w.-]){re.escape(there[0].name)}(?![\w.-])", named):
            break
        if there[0].is_dir():
            folder = there[0]
        elif there[0].suffix.lower() == ".zip":
            folder = _unpacked(there[0], folder / "__unpacked")
        else:
            break
    return folder


def _visible(folder: Path) -> list[Path]:
    """What somebody has put into a folder, without what systems leave there."""
    return sorted(path for path in folder.iterdir() if not path.name.startswith((".", "__")))


def _unpacked(path: Path, folder: Path) -> Path:
    try:
        with zipfile.ZipFile(path) as archive:
            files = archive.infolist()
            if sum(file.file_size for file in files) > _MOST_UNPACKED:
                raise SubmissionError(f"{path.name} would unpack to more than {_MOST_UNPACKED >> 20} MiB")
            folder.mkdir()
            for file in files:
                made = Path(archive.extract(file, folder))
                mode = file.external_attr >> 16 & 0o777  # which Windows doesn't write
                made.chmod(0o755 if made.is_dir() or not mode else mode | 0o600)
    except (zipfile.BadZipFile, zlib.error, NotImplementedError, RuntimeError, OSError) as error:
        raise SubmissionError(f"{path.name} can't be unpacked: {error}") from error
    return folder


def _wanted(folder: Path, words: Sequence[str]) -> tuple[str, ...]:
    """The files of which the first that is there is started, or run by an interpreter."""
    if words:
        named = words[:1] if "/" in words[0] else [word for word in words if _SOURCE.fullmatch(word)][:1]
        return tuple(word for word in named if not word.startswith("/"))
    there = _visible(folder)
    return (there[0].name,) if len(there) == 1 and there[0].is_file() else PROGRAMS


def _spelled(folder: Path, name: str) -> str | None:
    """How a file is really called there, which may have another letter case; None if there is none."""
    if (folder / name).is_file():
        return name
    parent = (folder / name).parent
    for path in sorted(parent.iterdir()) if parent.is_dir() else ():
        if path.is_file() and path.name.lower() == Path(name).name.lower():
            return str(path.relative_to(folder))
    return None


def _missing(given: Path | None, folder: Path, wanted: Sequence[str]) -> str:
    """What was looked for, and what there is instead."""
    names = {Path(name).name.lower() for name in wanted}
    lacks = f"there is no {' or '.join(name.removeprefix('./') for name in wanted)} in it"
    below = [str(path.relative_to(folder)) for path in sorted(folder.rglob("*")) if path.name.lower() in names]
    if len(below) == 1:
        return f"{lacks}, but there is {below[0]}"
    there = [path.name for path in _visible(folder)]
    if len({Path(path).parts[0] for path in below}) > 1 or sum(name.lower().endswith(".zip") for name in there) > 1:
        return f"{lacks}; if it is a folder of submissions, give {given}/*"
    more = f" and {len(there) - _MOST_NAMED} more" if len(there) > _MOST_NAMED else ""
    return f"{lacks}, only {', '.join(there[:_MOST_NAMED])}{more}" if there else f"{lacks}: it is empty"


# -- whether a file can be started --------------------------------------------------------------------------


def _starts(program: Path) -> bool:
    return os.access(program, os.X_OK) and not _why_not(program)


def _why_not(program: Path) -> str:
    """Why the system can't start a file, even if it is executable; empty if it can, as far as its beginning tells."""
    with program.open("rb") as file:
        start = file.read(512)
    if start.startswith(b"#!"):
        return _why_not_by(program.parent, os.fsdecode(start[2:].split(b"\n")[0]))
    if start.startswith((b"\xcf\xfa\xed\xfe", b"\xca\xfe\xba\xbe")):
        return "it was built for macOS"
    return "" if b"\0" in start else "it is no program, and has no first line such as #!/bin/sh"


def _why_not_by(folder: Path, line: str) -> str:
    """The same for a script, by its first line."""
    first, *words = line.split() or [""]
    if Path(first).name == "env":
        first = next((word for word in words if not word.startswith("-") and "=" not in word), first)
    if line.endswith("\r"):
        return f"its first line ends as on Windows (CR LF), and the system takes the CR for a part of {first!r}"
    if shutil.which(first) or ("/" in first and (folder / first).exists()):
        return ""
    return f"its first line names {first!r}, which is not on this machine"


# -- the class ---------------------------------------------------------------------------------------------


class RosterError(Exception):
    """The file can't be used; the text says why."""


def names_of(paths: Sequence[Path]) -> dict[Path, str]:
    """What each submission is called: as its file or folder, or by that part of its path that others don't have."""
    places = [Path(os.path.abspath(path)) for path in dict.fromkeys(paths)]
    while len(places) > 1 and len({place.name for place in places}) == 1:
        places = [place.parent for place in places]
    short = [place.stem if place.is_file() else place.name for place in places]
    for depth in range(1, max(len(place.parts) for place in places) + 1):
        longer = ["/".join(place.parts[-depth:]) for place in places]
        count = Counter(short)
        short = [name if count[name] == 1 else other for name, other in zip(short, longer, strict=True)]
    return dict(zip(dict.fromkeys(paths), short, strict=True))


def read_class(path: Path) -> dict[str, str]:
    """The names of students by what their submissions are called, from a CSV file. Raises RosterError."""
    from formats.text import NotTextError, clean  # not at the top: Gradescope doesn't have it

    try:
        text = clean(path.read_bytes()).decode()
    except OSError as error:
        raise RosterError(f"{path}: {error.strerror}") from error
    except (NotTextError, UnicodeDecodeError) as error:
        raise RosterError(f"{path}: it is no CSV file in UTF-8") from error
    header = text.partition("\n")[0]
    rows = csv.DictReader(io.StringIO(text), delimiter=max(",;\t", key=header.count))
    if not {"submission", "name"} <= set(rows.fieldnames or ()):
        raise RosterError(f"{path}: it needs columns named submission and name in its first line")
    return {row["submission"]: row["name"] or row["submission"] for row in rows if row["submission"]}


def in_class(submissions: Sequence[Submission], names: Mapping[str, str]) -> list[Submission]:
    """Submissions in the order of a class, with the names of students; those who handed in nothing are there, too."""
    found = {one.name: one for one in submissions}
    missing = "nothing was handed in"
    listed = [replace(found.pop(key, Submission(key, problem=missing)), name=name) for key, name in names.items()]
    return [*listed, *found.values()]
