"""Reading a test suite: a folder of scripts, with optional expected outputs and settings.

tests/
    sessions.txt      a script; its first lines may be TOML settings, such as `#: points = 2`
    sessions.out      its expected output, if any (or sessions.ans, sessions.txt.out, sessions_expected.txt, ...)
    tests.toml        settings for everything in [defaults], for one test in [tests.sessions],
                      and for one submission in [submissions.ann]
"""

import errno
import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from fnmatch import fnmatch
from pathlib import Path
from typing import Any, NamedTuple, assert_never

from base.formats.commands import STANDARD_NAMES, Command, UnsupportedCommandError
from base.system.files import exists
from base.system.output_file import write_file
from base.system.text import NotTextError, TooLargeError, clean, read_file
from base.system.user_errors import MultilineError
from checking.outcomes.plan import make_plan
from control.language.grammar import CommandError, Inspection, parse_script_line
from tools.grading.judging.allowed import Allowed
from tools.grading.judging.case import Case, Question
from tools.grading.judging.expected import ExpectationError, TooManyOutputsError, allowed_by_output, allowed_by_plan
from tools.grading.judging.header import read_header
from tools.grading.judging.pitfalls import find_ambiguity
from tools.grading.judging.script_rules import first_problem
from tools.grading.judging.settings import (
    MAX_SETTINGS_BYTES,
    CaseSettings,
    SettingError,
    SettingsFile,
    SubmissionSettings,
    normalize_name,
    parse_settings,
    template,
)

ASSIGNMENT = Path(__file__).resolve().parents[1] / "assignment"
"""The built-in assignment: handout.md, the suite in tests/, and its optional part in durability/."""

MAX_LINES = 250_000
MAX_GUARANTEE_LINES = 50_000
"""The guarantee checker's memory grows with the square of the number of puts."""

FILE = "tests.toml"
SUFFIXES = (".txt", ".in", ".kvs", ".script", "")
"""The file extensions of scripts."""

_OUTPUT = re.compile(r"(.+)[._-](out|output|ans|answers?|expected)(\.[a-z]+)?", re.IGNORECASE)
"""The name of an expected output. It starts with its script's name, with or without the extension."""

_OUTPUT_FOLDERS = ("out", "output", "outputs", "ans", "answers", "expected")
_INPUT_FOLDERS = ("in", "input", "inputs")


class SuiteError(MultilineError):
    """A folder or a test can't be used. The message names the file and the cause."""


class Suite(NamedTuple):
    """The tests of a folder, sorted by name."""

    cases: tuple[Case, ...]
    problems: tuple[str, ...]
    """One line for each file that was skipped, with the reason."""
    rules: SubmissionSettings = SubmissionSettings()
    """The defaults for all submissions."""
    exceptions: Mapping[str, Mapping[str, Any]] = {}
    """Overrides of the rules, by submission name."""
    warnings: tuple[str, ...] = ()
    """Remarks about tests that may not do what their author intended."""
    unused_outputs: tuple[Path, ...] = ()
    """Files that look like expected outputs, but have an unknown suffix. Each has a warning too."""

    def rules_of(self, submission: str, master: str | None = None) -> SubmissionSettings:
        """Return the rules for a submission. *master* is its command, unless it has one of its own."""
        rules = self.rules.changed({"master": master}) if master else self.rules
        return rules.changed(self.exceptions.get(normalize_name(submission), {}))


class _Files(NamedTuple):
    """The scripts and expected outputs in a folder."""

    outputs: dict[Path, list[Path]]
    """For each script, the files named like its expected output."""
    problems: list[str]
    """Messages about expected outputs that can't be used."""


def _find_files(folder: Path) -> _Files:
    """Separate scripts from expected outputs. Raises SuiteError."""
    files = [path for path in _entries(folder) if path.is_file() and path.name.lower() != FILE]
    scripts = {
        name: path
        for path in files
        if path.suffix in SUFFIXES
        for name in (normalize_name(path.stem), normalize_name(path.name))
    }
    outputs: dict[Path, list[Path]] = {path: [] for path in files if path.suffix in SUFFIXES}
    problems = []
    for path in files:
        named = _OUTPUT.fullmatch(normalize_name(path.name))
        if not named or (path in outputs and (named[1] not in scripts or _has_commands(path))):
            continue
        outputs.pop(path, None)
        if named[1] in scripts:
            outputs.setdefault(scripts[named[1]], []).append(path)
        else:
            problems.append(f"{path}: there is no script for this expected output")
    inputs = [path for path in _entries(folder) if path.is_dir() and path.name.lower() in (*_INPUT_FOLDERS, "tests")]
    if not outputs:
        extensions = ", ".join(filter(None, SUFFIXES))
        hint = f"; did you mean {inputs[0]}?" if inputs else ""
        raise SuiteError(f"{folder}: it has no scripts; their names end in {extensions} or have no extension{hint}")
    siblings = _entries(folder.resolve().parent) if folder.resolve().name.lower() in _INPUT_FOLDERS else []
    for path in _entries(folder) + siblings:
        if path.is_dir() and path.name.lower() in _OUTPUT_FOLDERS:
            problems.append(f"{path}: not used; put each expected output next to its script, as NAME.out")
    return _Files(outputs, problems)


def _entries(folder: Path, pattern: str = "[!.]*") -> list[Path]:
    """List a folder without broken links, and by default without hidden files. Raises SuiteError."""
    try:
        return [path for path in sorted(folder.iterdir()) if fnmatch(path.name.lower(), pattern) and exists(path)]
    except OSError as error:
        raise SuiteError(f"{error.filename}: {error.strerror}") from error


def _has_commands(path: Path) -> bool:
    """Check whether a file contains a command. An unreadable file counts as a script, so its error is reported."""
    try:
        lines = _read_lines(path)
    except OSError, NotTextError:
        return True
    for line in lines:
        try:
            if parse_script_line(line) is not None:
                return True
        except CommandError:
            pass
    return False


def read_suite(folder: Path, only: Sequence[str] = (), overrides: dict[str, Any] | None = None) -> Suite:
    """Read a folder's tests, or *only* the named ones. *overrides* take precedence over all other settings.

    Raises SuiteError if there is no usable test, or if a name fits no test: its settings may be meant to hide another.
    """
    files, problems = _find_files(folder)
    given = read_settings(folder)
    only = [normalize_name(name) for name in only]
    cases: dict[str, Case] = {}
    warnings: list[str] = []
    known = {*files, *(output for outputs in files.values() for output in outputs)}
    if unknown := sorted({*given.tests, *only} - {normalize_name(path.stem) for path in files}):
        raise SuiteError(*(f"{folder}: there is no test {name!r}" for name in unknown))
    for path, outputs in files.items():
        name = normalize_name(path.stem)
        if only and name not in only:
            continue
        try:
            if name in cases:
                raise SuiteError(f"{path}: another script has the same name")
            case = read_case(path, outputs, given, overrides or {})
        except SuiteError as error:
            problems.append(str(error))
            continue
        if not case.commands and not _has_invalid_lines(case):
            warnings.append(f"{path}: the script has no commands, so it was skipped")
            continue
        cases[name] = case
        accepts_any_design = case.settings.check == "guarantees" or case.overrides_guarantees
        if accepts_any_design and (problem := first_problem(case.commands)):
            warnings.append(f"{path}: {problem}")
    unused = [path for path in _entries(folder) if path not in known and _looks_like_output(path, cases)]
    warnings += map(describe_unused_output, unused)
    if not cases:
        reasons = problems + warnings or [f"{folder}: no test is left"]
        raise SuiteError(*reasons)
    return Suite(tuple(cases.values()), tuple(problems), given.rules, given.submissions, tuple(warnings), tuple(unused))


def describe_unused_output(path: Path) -> str:
    """Say what to do about one of `Suite.unused_outputs`."""
    return f"{path}: not used, because its suffix is unknown; if it is an expected output, make the suffix .out"


def _looks_like_output(path: Path, cases: Mapping[str, Case]) -> bool:
    """Check whether a file is named after a test without an expected output, and holds mostly answers to it."""
    stem = Path(normalize_name(path.stem))
    case = cases.get(stem.name) or cases.get(stem.stem)
    if case is None or case.expected_output is not None or not path.is_file() or _has_commands(path):
        return False
    lines = [line.strip() for line in _read_lines(path) if line.strip()]
    keys, values = tuple(key + b":" for key in case.keys), tuple(case.values)
    return 2 * sum(line.startswith(keys) or line.endswith(values) for line in lines) > len(lines)


def _has_invalid_lines(case: Case) -> bool:
    return bool(_parse_script(case.script)[1])


def read_settings(folder: Path) -> SettingsFile:
    """Read a folder's tests.toml, or return the defaults if it has none. Raises SuiteError."""
    paths = _entries(folder, FILE)
    if not paths:
        return SettingsFile()
    if len(paths) > 1:
        raise SuiteError(f"{folder}: found {' and '.join(path.name for path in paths)}; keep only one")
    (path,) = paths
    try:
        return parse_settings(clean(read_file(path, MAX_SETTINGS_BYTES)).decode())
    except UnicodeDecodeError as error:
        raise SuiteError(f"{path}: it is not UTF-8") from error
    except (NotTextError, SettingError) as error:
        raise SuiteError(f"{path}: {error}") from error
    except OSError as error:
        raise SuiteError(f"{path}: {error.strerror}") from error


def read_case(path: Path, outputs: Sequence[Path], given: SettingsFile, overrides: Mapping[str, Any]) -> Case:
    """Read one script and its expected output, if it has one. Raises SuiteError."""
    name = normalize_name(path.stem)
    try:
        if len(outputs) > 1:
            raise ExpectationError(f"it has several expected outputs: {', '.join(output.name for output in outputs)}")
        lines = _read_lines(path)
        case = _with_output(name, lines, given.for_test(name, read_header(lines)).changed(overrides), outputs)
        if ambiguity := find_ambiguity(case):
            raise ExpectationError(ambiguity)
    except OSError as error:
        raise SuiteError(f"{error.filename or path}: {error.strerror}") from error
    except TooManyOutputsError as error:
        remedy = "omit --strict" if "check" in overrides else 'set `check = "guarantees"`'
        raise SuiteError(f"{path}: {error}" if outputs else f"{path}: {error}, or {remedy}") from error
    except (SettingError, ExpectationError, NotTextError, UnsupportedCommandError) as error:
        raise SuiteError(f"{path}: {error}") from error
    return case


def _with_output(name: str, lines: Sequence[bytes], settings: CaseSettings, outputs: Sequence[Path]) -> Case:
    """Like `make_case`, but with the expected output in *outputs*, if there is one. Also raises OSError."""
    if not outputs:
        return make_case(name, lines, settings)
    checks_guarantees = settings.check == "guarantees"
    if checks_guarantees:  # the expected output takes precedence
        settings = replace(settings, check="outputs", credit="script", order="free")
    case = make_case(name, lines, settings)
    output = b"\n".join(_read_lines(outputs[0]))
    try:
        allowed = allowed_by_output(case, output)
    except ExpectationError as error:
        raise ExpectationError(f"{outputs[0].name} doesn't match the script: {error}") from None
    return replace(case, allowed=allowed, expected_output=output, overrides_guarantees=checks_guarantees)


def _read_lines(path: Path) -> list[bytes]:
    text = clean(read_file(path))
    if text.count(b"\n") > MAX_LINES:
        raise TooLargeError(errno.EFBIG, f"the file is longer than the limit of {MAX_LINES:,} lines", str(path))
    return text.split(b"\n")[:-1]


def make_case(name: str, lines: Sequence[bytes], settings: CaseSettings) -> Case:
    """Build a case from the lines of a script. Raises ExpectationError if the script can't be used as a test."""
    if settings.check == "guarantees" and len(lines) > MAX_GUARANTEE_LINES:
        raise ExpectationError(f"the guarantees can be checked for at most {MAX_GUARANTEE_LINES:,} lines")
    # A line that is invalid in the file may be valid when it is read again, if it began with two byte-order marks.
    received = clean(b"".join(line + b"\n" for line in lines)).split(b"\n")[:-1] if settings.errors else lines
    parsed, errors = _parse_script(received)
    sent = [parsed[number].line if number in parsed else line for number, line in enumerate(lines, 1)]
    if cut := [number for number in parsed if sent[number - 1].endswith(b"\x1a")]:
        raise ExpectationError(f"line {cut[0]} ends in Ctrl-Z, which Daadkvs takes for the end of a file")
    plan = make_plan(b"".join(line + b"\n" for line in sent))
    errors = dict.fromkeys(plan.errors, "it can't be executed") | errors
    if errors and not settings.errors:
        line = min(errors)
        raise ExpectationError(f"line {line} is an error ({errors[line]}); set `errors = true` if that is intended")
    commands = {number: command for number, command in parsed.items() if number not in errors}
    numbers = tuple(range(1, len(lines) + 1) if settings.comments else sorted({*commands, *errors}))
    questions = tuple(
        Question(number, index, sent[number - 1], commands[number].key or None)
        for index, number in enumerate(numbers)
        if number in commands and _is_question(commands[number])
    )
    keys = {command.key for command in parsed.values() if command.name == "put"}
    keys |= {question.key for question in questions if question.key}
    if settings.check == "guarantees":
        allowed = Allowed.only({} for _ in questions)
    else:
        allowed = allowed_by_plan(plan, any_order=settings.conflicts != "last put")
    script = tuple(sent[number - 1] for number in numbers)
    return Case(name, script, numbers, commands, questions, frozenset(keys), allowed, settings)


def _is_question(command: Command) -> bool:
    """Check whether a command prints an answer."""
    match command.standard_name:
        case "get" | "printStore":
            return True
        case "joinServer" | "killServer" | "joinClient" | "breakConnection" | "createConnection" | "stabilize" | "put":
            return False
        case _:
            assert_never(command.standard_name)


def _parse_script(lines: Sequence[bytes]) -> tuple[dict[int, Command], dict[int, str]]:
    """Return the commands and the syntax errors of a script, by line number. Raises ExpectationError."""
    commands, errors = {}, {}
    for number, line in enumerate(lines, 1):
        try:
            command = parse_script_line(line)
        except CommandError as error:
            errors[number] = str(error)
            continue
        if command is None:
            continue
        refusal = f"{command.name}: not one of the nine commands that every program must support"
        if isinstance(command, Inspection):  # it prints, so it can't pass for an intended error
            raise ExpectationError(f"line {number}: {refusal}")
        if command.name not in STANDARD_NAMES:
            errors[number] = refusal
        else:
            commands[number] = command
    return commands, errors


def write_template(folder: Path) -> Path:
    """Write a tests.toml template and return its path. Raises SuiteError, also if the file exists."""
    path = next(iter(_entries(folder, FILE)), folder / FILE)
    text = template(normalize_name(script.stem) for script in _find_files(folder).outputs)
    try:
        if os.path.lexists(path):
            raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST))
        write_file(path, text.encode())
    except OSError as error:
        raise SuiteError(f"{path}: {error.strerror}") from error
    return path
