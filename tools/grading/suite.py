"""A folder of scripts, each of which is a test, and what is said about them beside it.

May live here: which files are tests, reading them, and why one is left out. May not: what is right
(tools/grading/expected.py), and which settings there are, and which of them count (tools/grading/case.py).

    tests/
        sessions.txt      a script; its first lines may be settings: `#: points = 2`, as in TOML
        sessions.out      what it must print; without it, all that Daadkvs may print is right
                          (sessions.ans, sessions.txt.out, sessions_expected.txt and the like are taken for it, too)
        tests.toml        settings of all tests in [defaults], and of one in [tests.sessions];
                          of all submissions in [defaults], too, and of one in [submissions.ann]
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from control.grammar import CommandError, parse
from formats.text import NotTextError, clean, unseen
from tools.grading.case import Case, Question
from tools.grading.expected import ExpectationError, allowed, allowed_by_output
from tools.grading.settings import Rules, SettingError, SettingsFile, composed, read_tables, start_file

FILE = "tests.toml"
SUFFIXES = (".txt", ".in", ".kvs", ".script", "")
"""How names of scripts end."""

_OUTPUT = re.compile(r"(.+)[._-](out|output|ans|answers?|expected)(\.[a-z]+)?", re.IGNORECASE)
"""The name of an expected output; it begins with that of its script, with or without the ending."""

_OUTPUT_FOLDERS = ("out", "output", "outputs", "ans", "answers", "expected")
_INPUT_FOLDERS = ("in", "input", "inputs")


class SuiteError(Exception):
    """The folder can't be used at all; the text says why."""


class Suite(NamedTuple):
    """The tests of a folder, in the order of their names."""

    cases: tuple[Case, ...]
    problems: tuple[str, ...]
    """What is left out, and why, a line each."""
    rules: Rules = Rules()
    """For all submissions."""
    exceptions: Mapping[str, Mapping[str, Any]] = {}
    """By submission, what is different."""

    def rules_of(self, submission: str, master: str | None = None) -> Rules:
        """The rules for a submission. *master*: the command for all that have none of their own."""
        rules = self.rules.changed({"master": master}) if master else self.rules
        return rules.changed(self.exceptions.get(composed(submission), {}))


class _BadTestError(Exception):
    """This test is left out; the text says why."""


class _Files(NamedTuple):
    """What there is in a folder."""

    outputs: dict[Path, list[Path]]
    """For each script, what is named as its expected output."""
    problems: list[str]
    """What looks like expected outputs, but can't be used."""


def _files(folder: Path) -> _Files:
    """Tell scripts from expected outputs. Raises SuiteError."""
    files = [path for path in _entries(folder) if path.is_file() and path.name.lower() != FILE]
    scripts = {
        name: path for path in files if path.suffix in SUFFIXES for name in (composed(path.stem), composed(path.name))
    }
    outputs: dict[Path, list[Path]] = {path: [] for path in files if path.suffix in SUFFIXES}
    problems = []
    for path in files:
        named = _OUTPUT.fullmatch(composed(path.name))
        if not named or (path in outputs and (named[1] not in scripts or _has_commands(path))):
            continue
        outputs.pop(path, None)
        if named[1] in scripts:
            outputs.setdefault(scripts[named[1]], []).append(path)
        else:
            problems.append(f"{path}: there is no script for this expected output")
    inputs = [path for path in _entries(folder) if path.is_dir() and path.name.lower() in _INPUT_FOLDERS]
    if not outputs:
        endings = ", ".join(filter(None, SUFFIXES))
        meant = f"; is it {inputs[0]} that you mean?" if inputs else ""
        raise SuiteError(f"{folder}: no scripts there; their names end in {endings} or nothing{meant}")
    beside = _entries(folder.resolve().parent) if folder.resolve().name.lower() in _INPUT_FOLDERS else []
    for path in _entries(folder) + beside:
        if path.is_dir() and path.name.lower() in _OUTPUT_FOLDERS:
            problems.append(f"{path}: not used; an expected output stands beside its script, as NAME.out")
    return _Files(outputs, problems)


def _entries(folder: Path) -> list[Path]:
    """What is in a folder, but for hidden files. Raises SuiteError."""
    try:
        return sorted(path for path in folder.iterdir() if not path.name.startswith("."))
    except OSError as error:
        raise SuiteError(f"{folder}: {error.strerror}") from error


def _has_commands(path: Path) -> bool:
    """Whether any line of a file is a command; one that can't be read is named with the scripts."""
    try:
        lines = clean(path.read_bytes()).splitlines()
    except (OSError, NotTextError):
        return True
    for line in lines:
        try:
            if parse(line) is not None:
                return True
        except CommandError:
            pass
    return False


def read_suite(folder: Path, only: Sequence[str] = (), overrides: dict[str, Any] | None = None) -> Suite:
    """The tests of a folder. *only*: their names, if not all; *overrides*: settings that count most.

    Raises SuiteError where none can be had.
    """
    files, problems = _files(folder)
    given = _settings_file(folder)
    only = [composed(name) for name in only]
    cases: dict[str, Case] = {}
    unknown = sorted({*given.tests, *only} - {composed(path.stem) for path in files})
    problems += [f"{folder}: there is no test {name!r}" for name in unknown]
    for path, outputs in files.items():
        name = composed(path.stem)
        if only and name not in only:
            continue
        try:
            if name in cases:
                raise _BadTestError("another script has the same name")
            cases[name] = _read_case(path, outputs, given, overrides or {})
        except OSError as error:
            problems.append(f"{path}: {error.strerror}")
        except (_BadTestError, SettingError, ExpectationError, NotTextError) as error:
            problems.append(f"{path}: {error}")
    if not cases:
        raise SuiteError("\n".join(problems) or f"{folder}: no test is left")
    return Suite(tuple(cases.values()), tuple(problems), given.rules, given.submissions)


def _settings_file(folder: Path) -> SettingsFile:
    found = [path for path in _entries(folder) if path.name.lower() == FILE]
    if not found:
        return SettingsFile()
    if len(found) > 1:
        raise SuiteError(f"{folder}: there are {' and '.join(path.name for path in found)}, but only one can count")
    path = found[0]
    try:
        text = clean(path.read_bytes()).decode()
    except UnicodeDecodeError as error:
        raise SuiteError(f"{path}: it is not UTF-8") from error
    except NotTextError as error:
        raise SuiteError(f"{path}: {error}") from error
    except OSError as error:
        raise SuiteError(f"{path}: {error.strerror}") from error
    try:
        return read_tables(tomllib.loads(text))
    except tomllib.TOMLDecodeError as error:
        hidden = next(filter(None, map(unseen, text.encode().split(b"\n"))), "")
        why = f"; it contains {hidden}, which nobody sees" if hidden else ""
        raise SuiteError(f"{path}: {error}{why}") from error
    except SettingError as error:
        raise SuiteError(f"{path}: {error}") from error


def _read_case(path: Path, outputs: list[Path], given: SettingsFile, overrides: dict[str, Any]) -> Case:
    if len(outputs) > 1:
        raise _BadTestError(f"it has several expected outputs: {', '.join(output.name for output in outputs)}")
    lines = clean(path.read_bytes()).split(b"\n")[:-1]
    settings = given.of_test(composed(path.stem), lines).changed(overrides)
    numbers, questions, keys, errors = _commands(lines, settings.comments)
    right, refused = allowed(lines, settings.conflicts)
    errors += [(line, "it can't be carried out") for line in refused if line not in dict(errors)]
    if errors and not settings.errors:
        line, why = min(errors)
        raise _BadTestError(f"line {line} is an error ({why}); a test that wants it says `errors = true`")
    questions = [question for question in questions if question.line not in dict(errors)]
    keys |= {question.key for question in questions if question.key is not None}
    if outputs:
        try:
            output = clean(outputs[0].read_bytes())
            right = allowed_by_output(output, lines, questions, frozenset(keys), right, settings.keyless)
        except ExpectationError as error:
            raise _BadTestError(f"{outputs[0].name} doesn't fit it: {error}") from None
    script = tuple(lines[number - 1] for number in numbers)
    return Case(composed(path.stem), script, tuple(numbers), tuple(questions), frozenset(keys), right, settings)


def _commands(
    lines: list[bytes], comments: bool
) -> tuple[list[int], list[Question], set[bytes], list[tuple[int, str]]]:
    """The lines that programs are fed with, what they are asked, the keys that are put, and what is an error."""
    numbers: list[int] = []
    questions = []
    keys = set()
    errors = []
    for number, line in enumerate(lines, 1):
        try:
            command = parse(line)
        except CommandError as error:
            command = None
            errors.append((number, str(error)))
        else:
            if command is None and not comments:
                continue
            if command is not None and command.name == "shapeConnection":
                errors.append((number, "shapeConnection: not one of the nine commands that every program knows"))
        numbers.append(number)
        if command is not None and command.name in ("get", "printStore"):
            key = command.key if command.name == "get" else None
            questions.append(Question(number, len(numbers) - 1, line.strip(b" \t"), key))
        elif command is not None and command.name == "put":
            keys.add(command.key)
    return numbers, questions, keys, errors


def write_start_file(folder: Path) -> Path:
    """Write a tests.toml to begin with, unless there is one; returns its path. Raises SuiteError."""
    path, start = folder / FILE, start_file(composed(script.stem) for script in _files(folder).outputs)
    try:
        with path.open("x", encoding="utf-8") as file:
            file.write(start)
    except OSError as error:
        raise SuiteError(f"{path}: {error.strerror}") from error
    return path
