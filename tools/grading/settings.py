"""Grading settings."""

from __future__ import annotations

import re
import tomllib
import unicodedata
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, fields, replace
from typing import Any, Self

VISIBILITIES = ("visible", "hidden", "after_due_date", "after_published")
"""As Gradescope names them."""

ORDERS = ("sorted", "free")

CONFLICTS = ("last put", "any, but everywhere the same")

CREDITS = ("answers", "script")


class SettingError(ValueError):
    """A setting that there isn't, or that can't be so; the text says what."""


@dataclass(frozen=True)
class Changeable:
    """Settings with defaults, of which a teacher may give some."""

    def changed(self, given: Mapping[str, Any]) -> Self:
        """These settings, with others in the place of some. Raises SettingError."""
        known = {one.name for one in fields(self)}
        changes = {}
        for name, value in given.items():
            name = name.replace("-", "_")
            if name not in known:
                raise SettingError(f"there is no setting {name!r}; there are {', '.join(sorted(known))}")
            changes[name] = _checked(name, value, getattr(self, name))
        return replace(self, **changes)


@dataclass(frozen=True)
class Settings(Changeable):
    """How a test is run, and how it counts. docs/grading.md explains each to teachers."""

    points: float = 1.0
    timeout: float = 10.0
    """Seconds."""
    runs: int = 1
    """How often it is run; the score is the mean of all runs."""
    visibility: str = "visible"
    tags: tuple[str, ...] = ()
    credit: str = "answers"
    """"answers": each right one counts; "script": all or nothing."""
    order: str = "sorted"
    """Of the lines of a printStore: "sorted" by key, or "free"."""
    conflicts: str = "last put"
    """Which of several concurrent puts stands."""
    pattern: str = ""
    """A regular expression with the groups `key` and `value`; lines that it doesn't match are not looked at.

    Where there is no key, answers stand without it.
    """
    per_line: float = 0.0
    """Feed one line at a time, with pauses of so many seconds; 0: all at once."""
    comments: bool = False
    """Whether programs are given comments and empty lines, too."""
    errors: bool = False
    """Whether the script has errors in it on purpose."""

    @property
    def keyless(self) -> bool:
        """Whether answers stand without their keys."""
        return bool(self.pattern) and "key" not in re.compile(self.pattern).groupindex


@dataclass(frozen=True)
class Rules(Changeable):
    """What a teacher says of submissions. docs/grading.md explains each to teachers."""

    master: str = ""
    """The command that starts it in its folder; otherwise that is `./master`, or else `master.py`."""
    build: str = ""
    build_timeout: float = 120.0
    """Seconds."""
    files: tuple[str, ...] = ()
    """What has to be in it; each may be a pattern, such as `*.pdf`."""
    pattern: str = ""
    """Takes the place of the tests' own."""


_CHOICES = {"visibility": VISIBILITIES, "order": ORDERS, "conflicts": CONFLICTS, "credit": CREDITS}


def _checked(name: str, value: Any, example: Any) -> Any:
    """The value, as it is kept. Raises SettingError."""
    if name in _CHOICES and value not in _CHOICES[name]:
        raise SettingError(f"{name} is one of {', '.join(map(repr, _CHOICES[name]))}, not {value!r}")
    if type(example) is tuple:
        if type(value) is not list or any(type(one) is not str for one in value):
            raise SettingError(f"{name} is a list of strings, not {value!r}")
        return tuple(value)
    if type(example) is float and type(value) is int:
        value = float(value)
    if type(value) is not type(example):
        kinds = {float: "a number", int: "a whole number", bool: "true or false", str: "a string"}
        raise SettingError(f"{name} is {kinds[type(example)]}, not {value!r}")
    least = {"points": 0.0, "timeout": 0.001, "build_timeout": 0.001, "runs": 1, "per_line": 0.0}.get(name)
    if least is not None and not least <= value < 1e6:
        bound = "less than a million" if value >= 1e6 else f"at least {least:g}"
        raise SettingError(f"{name} is {bound}, not {value!r}")
    if name == "pattern" and value:
        try:
            groups = set(re.compile(value).groupindex)
        except re.error as error:
            raise SettingError(f"the pattern {value!r} is no regular expression: {error}") from None
        if "value" not in groups:
            raise SettingError(f"the pattern {value!r} lacks the group (?P<value>…)")
    return value


_HEADER = re.compile(r"#:(.*)")


@dataclass(frozen=True)
class SettingsFile:
    """What tests.toml says."""

    defaults: Settings = field(default_factory=Settings)
    tests: dict[str, dict[str, Any]] = field(default_factory=dict)
    rules: Rules = field(default_factory=Rules)
    submissions: dict[str, dict[str, Any]] = field(default_factory=dict)

    def of_test(self, name: str, lines: list[bytes]) -> Settings:
        """The settings of the script with these lines. Raises SettingError.

        What stands in [tests.NAME] counts more than the script's own header, and that more than [defaults].
        """
        return self.defaults.changed(_header(lines)).changed(self.tests.get(name, {}))


_OF_SUBMISSIONS = {one.name for one in fields(Rules)} - {one.name for one in fields(Settings)}
"""Which of the [defaults] are about submissions."""


def read_tables(tables: dict[str, Any]) -> SettingsFile:
    """What the tables of the file say. All is checked now, so that a mistake is told once. Raises SettingError."""
    unknown = tables.keys() - {"defaults", "tests", "submissions"}
    if unknown:
        known = "[defaults], [tests.NAME] and [submissions.NAME]"
        raise SettingError(f"there are tables {known}, but no {sorted(unknown)[0]!r}")
    named: dict[str, dict[str, Any]] = {}
    for kind, settings in (("tests", Settings()), ("submissions", Rules())):
        table = tables.get(kind, {})
        if not isinstance(table, dict) or not all(isinstance(one, dict) for one in table.values()):
            raise SettingError(f"settings stand in tables [{kind}.NAME]")
        for name, given in table.items():
            try:
                settings.changed(given)
            except SettingError as error:
                raise SettingError(f"{kind.removesuffix('s')} {name!r}: {error}") from None
        named[kind] = {composed(name): given for name, given in table.items()}
    defaults = tables.get("defaults", {})
    if not isinstance(defaults, dict):
        raise SettingError("[defaults] is a table")
    rules = {name: value for name, value in defaults.items() if name.replace("-", "_") in _OF_SUBMISSIONS}
    others = {name: value for name, value in defaults.items() if name not in rules}
    return SettingsFile(Settings().changed(others), named["tests"], Rules().changed(rules), named["submissions"])


def composed(written: str) -> str:
    """A name with each letter as one character: on a Mac, files may have the accent behind the letter."""
    return unicodedata.normalize("NFC", written)


def _header(lines: list[bytes]) -> dict[str, Any]:
    """The settings in the first lines of a script."""
    found = []
    for line in lines:
        text = line.decode("utf-8", "replace")
        setting = _HEADER.match(text)
        if setting:
            found.append(setting[1].strip())
        elif text.strip() and not text.startswith("#"):
            break
    try:
        return tomllib.loads("\n".join(found))
    except tomllib.TOMLDecodeError as error:
        raise SettingError(f"its header is not TOML: {error}") from None


def start_file(names: Iterable[str]) -> str:
    """A tests.toml to begin with, for the tests of these names."""
    tests = "\n".join(f"[tests.{_quoted(name)}]\npoints = 1\n" for name in names)
    return f"""\
# The settings of the tests in this folder; docs/grading.md explains them.

[defaults]
timeout = 10            # seconds
runs = 1                # how often each test is run
credit = "answers"      # each right answer counts; or "script": all or nothing
visibility = "visible"  # or "hidden", "after_due_date", "after_published"
order = "sorted"        # of what printStore prints; or "free"
conflicts = "last put"  # stands after concurrent puts; or "any, but everywhere the same"
# build = "make"        # what builds a submission, once
# master = "./master"   # what starts it

{tests}"""


def _quoted(name: str) -> str:
    """A name as a key of TOML."""
    if re.fullmatch(r"[A-Za-z0-9_-]+", name):
        return name
    return '"' + name.replace("\\", "\\\\").replace('"', '\\"') + '"'
