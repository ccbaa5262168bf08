"""Prepares submissions for running: copies each one, finds its program, builds it and works out its command.

A step that fails records a `problem` in the submission, and the later steps skip it.
"""

import os
import re
import shlex
import shutil
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from glob import glob
from pathlib import Path

from base.environment import ROOT
from base.system.display import listed
from base.system.files import exists
from tools.grading.intake.interpreters import (
    base_python,
    execution_problem,
    imported_packages,
    interpreter_of,
    own_packages,
    shell_command,
)
from tools.grading.intake.locator import PROGRAMS, Locator, abbreviate, actual_name
from tools.grading.intake.own_project import copy_project
from tools.grading.intake.platforms import Account
from tools.grading.intake.uploads import make_scripts_executable, remove_mac_metadata, repair_line_endings
from tools.grading.judging.crashes import failure_lines, plain_text
from tools.grading.judging.settings import SubmissionSettings
from tools.grading.running import folders
from tools.grading.running.grader_failures import BugError, GraderError, concerning, diagnose, failure_of_run, shortage
from tools.grading.running.hints import noexec_problem
from tools.grading.running.program import Input, Limits, RunResult
from tools.grading.running.workers import Workers
from tools.grading.running.workspace import Job

_SOURCE = re.compile(r"[\w./+@~-]+\.(py|pyz|jar|java|js|mjs|cjs|ts|rb|pl|php|lua|sh)")
"""An argument that names the file for an interpreter to run."""

_MISSING_TOOL = re.compile(
    r"^/bin/sh: (?:.*: )?([\w.+-]+): (?:(?:command )?not found|Permission denied)$", re.MULTILINE
)

_ACCESS_CHECK = 'case $1 in /*) test -r "$1" || test -x "$1" ;; *) command -v "$1" ;; esac'

_BUILD_LOG_CHARACTERS = 20_000

_SPARE_PATH_BYTES = 2
"""By how much a path in a worker's copy can be longer than in the prepared one, if its process id has seven digits."""


class Fault(Enum):
    """The kind of problem that keeps a submission from being graded."""

    SUBMISSION = auto()
    """It can't be read, built or started, or its program is ambiguous."""
    REVIEW = auto()
    """It needs the teacher's attention, but is not an error and doesn't affect the exit status."""
    EMPTY = auto()
    """There is nothing to run. That is a mark of 0, not an error."""
    SETUP = auto()
    """The grading machine or the grader has failed. It is reported once, however many submissions it affects."""


class Cause(Enum):
    """The problems that get a treatment of their own. The text of a problem is only shown, so it may be reworded."""

    AMBIGUOUS = auto()
    """The submission has several programs."""
    NO_ANSWER = auto()
    """The program has answered no get."""
    BUG = auto()
    """Daadkvs itself has failed."""
    UNFINISHED = auto()
    """The run hasn't graded the submission yet, or was stopped first."""
    OUTDATED = auto()
    """The submission had a mark, but the tests have changed."""


class SubmissionError(Exception):
    """A submission can't be graded."""

    def __init__(self, message: str, fault: Fault = Fault.SUBMISSION) -> None:
        super().__init__(message)
        self.fault = fault


@dataclass(frozen=True)
class Submission:
    """A program to be graded."""

    name: str
    origin: Path | None = None
    """The folder, archive or single file that was handed in."""
    rules: SubmissionSettings = field(default_factory=SubmissionSettings)
    as_is: bool = False
    """Start it as its author's shell would, in a copy of `origin`, without unpacking or searching for the program."""
    aliases: tuple[str, ...] = ()
    """Other names by which a class list or tests.toml may refer to it."""
    account: Account | None = None
    parts: tuple[str, ...] = ()
    """The names of its entries, if they are named like uploads."""

    folder: Path | None = None
    """The prepared files, of which each run gets a copy. None means an empty folder."""
    cwd: Path = Path()
    """Where it is built and started, relative to `folder`."""
    programs: tuple[str, ...] = PROGRAMS
    """The files to try if the rules have no command."""
    command: tuple[str, ...] = ()
    packages: tuple[str, ...] = ()
    """Folders with the Python packages that it borrows from Daadkvs."""
    warm: bool = False
    """Whether it is our own master, which the workers preload."""

    notes: tuple[str, ...] = ()
    """Sentences about what was adjusted to make it run."""
    advice: tuple[str, ...] = ()
    """Those of the `notes` that are for the teacher."""
    doubts: tuple[str, ...] = ()
    """Reasons to think that other files were meant. The teacher should check them, and they count if a test fails."""
    guess: str = ""
    """The note about which program was used, if none had an expected name."""
    built: str = ""
    """The output of its build."""
    build_failed: bool = False
    problem: str = ""
    """Why it can't be started, or "" if it can."""
    fault: Fault = Fault.SUBMISSION
    """The kind of `problem`."""
    cause: Cause | None = None

    def job(self, token: object, given: Input, limits: Limits) -> Job:
        """Return a job that runs this submission once."""
        origin = self.origin and self.origin.resolve()
        job = Job(token, self.command, self.folder, origin, given, limits, self.warm)
        return job._replace(cwd=self.cwd, packages=self.packages, build=self.rules.build)

    def with_note(self, note: str) -> Submission:
        """Return a copy with one more note, unless that is empty."""
        return replace(self, notes=(*self.notes, note)) if note else self

    def ungraded(self, problem: str | GraderError) -> Submission:
        """Return a copy with a problem that is not its author's fault."""
        cause = Cause.BUG if isinstance(problem, BugError) else None
        return replace(self, problem=str(problem), fault=Fault.SETUP, cause=cause)


def choose_python(name: str) -> str:
    """Find the interpreter for submissions, and put its virtual environment on PATH. Raises SubmissionError."""
    python = shutil.which(name)
    if not python:
        raise SubmissionError(f"{name}: there is no such Python")
    folder = Path(python).absolute().parent
    if (folder.parent / "pyvenv.cfg").exists():
        os.environ["PATH"] = f"{folder}:{os.environ['PATH']}"
    return str(folder / Path(python).name)


def by_command(text: str, python: str | None = None) -> Submission:
    """Make a submission from a command whose paths are relative to the current folder. Raises SubmissionError."""
    first, *arguments = argv = _split(text)
    program = first if shutil.which(first) and "/" not in first else os.path.abspath(first)
    command = [program, *(os.path.abspath(arg) if os.path.exists(arg) else arg for arg in arguments)]
    if not shutil.which(program):
        if not os.path.isfile(program):
            raise SubmissionError("no such program")
        if not program.endswith(".py"):
            raise SubmissionError(f"it is not executable; run chmod +x {shlex.quote(first)}")
        command.insert(0, python or base_python())
    elif "/" in program and (problem := execution_problem(Path(program))):
        raise SubmissionError(f"it can't be started: {problem}")
    name = Path(next(filter(os.path.exists, argv), first)).name
    # Our own master starts warm, in less than half the time.
    is_own = os.path.realpath(command[0]) in [os.path.realpath(Path(ROOT, own)) for own in PROGRAMS]
    submission = Submission(name, command=tuple(command), warm=is_own)
    sources = [Path(arg) for arg in command if arg.endswith(".py") and Path(arg).resolve().parent != Path(ROOT)]
    return submission if python else _lend_packages(submission, sources)


def prepare(
    submissions: Sequence[Submission], workers: Workers, limits: Limits, python: str | None = None
) -> list[Submission]:
    """Prepare a copy of each submission. Those that can't be started come back with a `problem`.

    *limits* are those of a test run. *python* runs `master.py`; without it, graded programs may import our packages.
    """
    prepared = [_attempt(_unpack, submission, workers.folder) for submission in submissions]
    builds = [
        _build_job(submission, index, limits)
        for index, submission in enumerate(prepared)
        if not submission.problem and submission.rules.build
    ]
    for job, result in workers.run(builds):
        prepared[job.token] = _attempt(_record_build, prepared[job.token], result)
    return check_access([_attempt(_finish, submission, python) for submission in prepared], workers)


def check_access(submissions: Sequence[Submission], workers: Workers) -> list[Submission]:
    """Try out whether the sandbox's user can reach the interpreters, and record a setup problem where it can't."""
    needs = []
    for submission in submissions:
        with concerning(submission.name):
            needs.append(_needs(submission))
    probes = [
        Job(path, ("/bin/sh", "-c", _ACCESS_CHECK, "sh", path), None, None, Input(()), Limits())
        for path in {path for paths in needs for path in paths}
    ]
    who = f"user {workers.user}" if workers.user else "the sandbox"
    problems: dict[str, str | GraderError] = {}
    for job, result in workers.run(probes):
        if failure := failure_of_run(result):
            problems[job.token] = failure
        elif result.ending == "failed":
            folder = workers.folder.parent
            problems[job.token] = f"{who} can't run programs in the temporary folder {folder}: {result.error}"
        elif result.status:
            path = shutil.which(job.token) or job.token
            problems[job.token] = f"{who} can't access {path}; change its permissions, or use another installation"
    checked = []
    for submission, paths in zip(submissions, needs, strict=True):
        problem = next(filter(None, map(problems.get, paths)), "")
        checked.append(submission.ungraded(problem) if problem else submission)
    return checked


def _needs(submission: Submission) -> list[str]:
    """List the programs and files outside a submission that it needs in order to start."""
    if submission.problem or submission.warm:
        return []
    program, *arguments = submission.command
    cwd = (submission.folder or Path()) / submission.cwd
    programs = [program, interpreter_of(cwd / program) if "/" in program else ""]
    needs = [name for name in programs if name and (os.path.isabs(name) or "/" not in name)]
    needs += [argument for argument in arguments if os.path.isabs(argument) and os.path.exists(argument)]
    if imported_packages(_python_files(submission), submission.packages):
        needs += submission.packages
    return needs or ["/bin/sh"]


def _python_files(submission: Submission) -> list[Path]:
    """List the files to search for imports. In `daadkvs test`, a program borrows no packages."""
    paths = folders.walk(submission.folder) if submission.folder and not submission.as_is else ()
    return [Path(path) for path, _ in paths if path.endswith(".py") and os.path.isfile(path)]


def _attempt[T](step: Callable[[Submission, T], Submission], submission: Submission, argument: T) -> Submission:
    if submission.problem:
        return submission
    try:
        return step(submission, argument)
    except SubmissionError as error:
        return replace(submission, problem=str(error), fault=error.fault)
    except OSError as error:
        if problem := shortage(error.errno):
            return submission.ungraded(problem)
        name = Path(error.filename or "it").name
        return replace(submission, problem=f"{name} can't be read: {error.strerror or error}")
    except RecursionError:
        return replace(submission, problem="its folders or links are nested too deeply")
    except Exception as error:
        return submission.ungraded(diagnose(error))


def _unpack(submission: Submission, scratch: Path) -> Submission:
    """Copy a submission into a new folder below *scratch*, and find the folder of its program."""
    origin = submission.origin
    if origin is None or not exists(origin):
        raise SubmissionError("no such submission")
    with folders.new_folder(scratch) as folder:
        root = folder / "copy"
        root.mkdir()
        if submission.as_is:
            origin = origin.resolve()
            # A build may alter a virtual environment, so it gets a copy.
            copy_project(origin, root, scratch, links_environments=not submission.rules.build)
            return replace(submission, folder=root, cwd=Path(origin.name))
        _copy(origin, root, scratch)
        submission = _locate(submission, root)
        remove_mac_metadata(root)
        if submission.folder and submission.rules.build:
            repair_line_endings(submission.folder)
            make_scripts_executable(submission.folder, skipped=_python_masters(submission))
        return submission


def _python_masters(submission: Submission) -> list[Path]:
    """List the files whose mode may decide which Python `_choose_command` takes."""
    assert submission.folder
    cwd, master = submission.folder / submission.cwd, submission.rules.master
    wanted = _split(master)[:1] if master else _default_files(cwd, submission.programs)
    names = filter(None, (actual_name(cwd, name) for name in wanted if not os.path.isabs(name)))
    return [cwd / name for name in names if name.lower().endswith(".py")]


def _copy(origin: Path, root: Path, scratch: Path) -> None:
    if origin.is_dir():
        entries = folders.visible_entries(origin)
        if len(entries) == 1 and entries[0].is_symlink() and entries[0].is_dir():  # The search doesn't follow links.
            folders.copy(entries[0].resolve(), root / entries[0].name, exclude=scratch)
        else:
            folders.copy(origin.resolve(), root, exclude=scratch)
    elif origin.is_file():
        shutil.copy2(origin, root)


def _locate(submission: Submission, root: Path) -> Submission:
    rules = submission.rules
    locator = Locator(root, rules)
    if locator.is_empty():
        raise SubmissionError("the submission is empty", Fault.EMPTY)
    root, location = locator.root, locator.locate()
    if location.problem:
        return replace(submission, problem=location.problem, cause=Cause.AMBIGUOUS if location.is_ambiguous else None)
    cwd = location.folder.relative_to(root)
    levels = [root / level for level in (cwd, *cwd.parents)]
    missing = [name for name in rules.files if not any(glob(name, root_dir=level) for level in levels)]
    if missing:
        raise SubmissionError(f"it is missing {listed(missing)}")
    programs = (location.program,) if location.program else PROGRAMS
    guess = location.note if location.program else ""
    doubts = (*submission.doubts, *location.doubts)
    located = replace(submission, folder=root, cwd=cwd, programs=programs, guess=guess, doubts=doubts)
    return located.with_note(location.note)


def _build_job(submission: Submission, index: int, limits: Limits) -> Job:
    """Return the job that builds a submission, with limits that suit a compiler."""
    rules = submission.rules
    memory = max(limits.memory, 4 << 30)
    limits = limits._replace(seconds=rules.build_timeout, memory=memory, output=256 << 20, disk=16 << 30)
    command = ("/bin/sh", "-c", f"exec 2>&1\n{rules.build}")
    return submission.job(index, Input(()), limits)._replace(command=command, builds=True)


def _record_build(submission: Submission, result: RunResult) -> Submission:
    folder = submission.folder
    assert folder
    if failure := failure_of_run(result):
        folders.remove(folder)
        return submission.ungraded(failure)
    build = submission.rules.build
    log = plain_text(result.stdout)
    if (omitted := len(log) - _BUILD_LOG_CHARACTERS) > 0:
        log = f"… ({omitted:,} earlier characters)\n{log[omitted:]}"
    submission = replace(submission, built=log)
    if result.ending == "ended" and result.status == 0:
        if folders.has_too_long_path(folder, _SPARE_PATH_BYTES):
            return replace(submission, problem=f"its build ({build}) nested folders so deeply that a path is too long")
        return submission
    submission = replace(submission, build_failed=True)
    if result.ending == "failed":
        raise SubmissionError(f"the build ({build}) can't be started: {result.error}", Fault.SETUP)
    if "Permission denied" in submission.built and (noexec := noexec_problem(folder)):
        return submission.ungraded(noexec)
    if (tool := _MISSING_TOOL.search(submission.built)) and tool[1] in build.split():
        problem = f"the build ({build}) needs {tool[1]}, which is not installed or not accessible"
        return submission.ungraded(problem)
    endings = {
        "ended": f"failed with exit status {result.status}",
        "time": f"timed out after {result.seconds:.0f} s",
        "lost": "killed the worker process that supervised it",
    }
    ending = endings.get(result.ending, f"exceeded the limit on {result.ending}")
    details = "; ".join(failure_lines(result.stdout))
    problem = f"its build ({build}) {ending}{details and ': '}{details}"
    hint = result.hint.removesuffix(".")
    return replace(submission, problem=f"{problem}. {hint}" if hint else problem)


def _finish(submission: Submission, python: str | None) -> Submission:
    """Choose the command, which depends on the master's mode, and only then change that mode."""
    if submission.as_is:
        return _choose_command(submission, python)
    folder = submission.folder
    assert folder
    repair_line_endings(folder)
    submission = _choose_command(submission, python)
    make_scripts_executable(folder)
    return submission


def _choose_command(submission: Submission, python: str | None) -> Submission:
    assert submission.folder
    cwd = submission.folder / submission.cwd
    master = submission.rules.master
    argv = _split(master) if master else ()
    if submission.as_is and (in_shell := shell_command(master)):
        return replace(submission, command=in_shell)
    if argv and ("/" not in argv[0] or os.path.isabs(argv[0])) and not shutil.which(argv[0]):
        hint = f"; did you mean ./{argv[0]}?" if submission.as_is and argv[0] in os.listdir(cwd) else ""
        raise SubmissionError(f"there is no program {argv[0]} on this machine{hint}", Fault.SETUP)
    if not python and not submission.as_is:
        submission = _lend_packages(submission, _python_files(submission))
    wanted = _files_to_run(argv) if argv else _default_files(cwd, submission.programs)
    if not wanted:
        return replace(submission, command=argv)
    for name in wanted:
        if program := actual_name(cwd, name):
            break
    else:
        missing = " or ".join(name.removeprefix("./") for name in wanted)
        entries = folders.visible_entries(cwd) or sorted(cwd.iterdir())
        present = abbreviate([path.name if exists(path) else f"a broken link {path.name}" for path in entries])
        instead = f", only {present}" if present else ""
        raise SubmissionError(f"there is no {missing} in it{instead}")
    if _leads_outside(cwd / program, submission):
        raise SubmissionError(f"{program} is a link to a file outside the submission")
    if program != name:
        submission = submission.with_note(f"{program} was used as {name}.")
    if argv and argv[0] != name:  # An interpreter runs it.
        return replace(submission, command=tuple(program if arg == name else arg for arg in argv))
    path = cwd / program
    problem, is_executable = execution_problem(path), os.access(path, os.X_OK)
    if program.lower().endswith(".py") and (python or problem or not is_executable):
        default = (submission.as_is and shutil.which("python3")) or base_python()
        if interpreter_of(path):  # It may start itself through argv[0], so that is the same as without an interpreter.
            program = f"./{program.removeprefix('./')}"
        return replace(submission, command=(python or default, program, *argv[1:]))
    if problem:
        raise SubmissionError(f"{program} can't be started: {problem}")
    if noexec := noexec_problem(path):
        raise SubmissionError(noexec, Fault.SETUP)
    if not is_executable and path.resolve().is_relative_to(submission.folder or cwd):
        path.chmod(0o755)
        submission = submission.with_note(f"{program} is not executable, but was started anyway.")
    return replace(submission, command=(f"./{program.removeprefix('./')}", *argv[1:]))


def _leads_outside(path: Path, submission: Submission) -> bool:
    """Check whether a student's file is a link to something that an isolated run wouldn't see."""
    visible = filter(None, (submission.folder, submission.origin, Path("/usr")))
    return not submission.as_is and not any(path.resolve().is_relative_to(folder.resolve()) for folder in visible)


def _files_to_run(argv: Sequence[str]) -> Sequence[str]:
    """Return the file of the submission that a command executes or interprets, if it names one."""
    named = argv[:1] if "/" in argv[0] else [arg for arg in argv if _SOURCE.fullmatch(arg)][:1]
    return [arg for arg in named if not os.path.isabs(arg)]


def _default_files(cwd: Path, programs: Sequence[str]) -> Sequence[str]:
    """Return the files to try without a command. A file that was handed in alone is run whatever its name."""
    entries = folders.visible_entries(cwd)
    return [entries[0].name] if len(entries) == 1 and entries[0].is_file() else programs


def _lend_packages(submission: Submission, sources: Sequence[Path]) -> Submission:
    """Let a submission import the packages that Daadkvs is installed with, and note those that it uses."""
    submission = replace(submission, packages=own_packages())
    if names := listed(imported_packages(sources, submission.packages)):
        note = f"It imports {names}; on Gradescope, that needs `autograder --requirements`."
        return replace(submission.with_note(note), advice=(*submission.advice, note))
    return submission


def _split(command: str) -> tuple[str, ...]:
    try:
        argv = tuple(shlex.split(command))
    except ValueError as error:
        raise SubmissionError(f"the command {command!r}: {error}", Fault.SETUP) from None
    if not argv:
        raise SubmissionError("the command is empty", Fault.SETUP)
    return argv
