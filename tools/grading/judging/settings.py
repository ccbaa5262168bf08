"""The settings of tests and submissions, as given in tests.toml or in a script's header.

docs/writing-tests.md explains each setting.
"""

import json
import math
import re
import tomllib
import unicodedata
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, fields, replace
from typing import Any, Self

from base.system.display import printable
from base.system.nesting import TOML, check_nesting
from base.system.text import first_invisible

VISIBILITIES = ("visible", "hidden", "after_due_date", "after_published")
"""The names are Gradescope's."""

ORDERS = ("sorted", "free")
CONFLICTS = ("last put", "any, but everywhere the same")
CREDITS = ("answers", "script")
CHECKS = ("outputs", "guarantees")

GENERATED_TAG = "daadkvs-generated"
"""Marks the hidden tests that `daadkvs assignment` writes."""

MAX_SETTINGS_BYTES = 1 << 20


class SettingError(ValueError):
    """A setting is unknown or has an invalid value."""


@dataclass(frozen=True)
class _Overridable:
    """A frozen set of settings with defaults."""

    def changed(self, given: Mapping[str, Any]) -> Self:
        """Return a copy with the given settings replaced. Raises SettingError."""
        known = {item.name for item in fields(self)}
        changes = {}
        for name, value in given.items():
            name = name.replace("-", "_")
            if name not in known:
                raise SettingError(f"there is no setting {name!r}; there are {', '.join(sorted(known))}")
            changes[name] = _validate(name, value, getattr(self, name))
        return replace(self, **changes)


@dataclass(frozen=True)
class CaseSettings(_Overridable):
    """How a test is run and scored."""

    points: float = 1.0
    timeout: float = 10.0
    """In seconds."""
    runs: int = 1
    """The score is the mean over all runs."""
    visibility: str = "visible"
    tags: tuple[str, ...] = ()
    credit: str = "answers"
    """With "answers", each correct line counts; "script" is all or nothing."""
    order: str = "sorted"
    """The required order of printStore's lines: "sorted" by key, or "free"."""
    conflicts: str = "last put"
    """Which of several concurrent puts must win."""
    pattern: str = ""
    """A regular expression with a group `value` and usually a group `key`. Lines that don't match are ignored."""
    per_line: float = 0.0
    """If not 0, send one line at a time, with pauses of this many seconds."""
    comments: bool = False
    """Whether programs also receive comments and empty lines."""
    errors: bool = False
    """Whether the script contains intentional errors."""
    check: str = "outputs"
    """With "outputs", a program must print what Daadkvs may print; "guarantees" accepts any correct design."""
    durable: bool = False
    """Whether the guarantees include that a killed server keeps its data."""
    client_cache: bool = True
    """Whether the guarantees let a client keep values, to answer with them or to pass them to another server."""
    allow_err_key: bool = False
    """Whether the guarantees accept ERR_KEY in place of ERR_DEP if the server may have no value for the key."""

    @property
    def is_generated_hidden(self) -> bool:
        """Whether `daadkvs assignment` wrote this test and it is still hidden. Gradescope may show only its score."""
        return self.visibility == "hidden" and GENERATED_TAG in self.tags

    @property
    def keyless(self) -> bool:
        """Whether the pattern accepts answers without keys."""
        return bool(self.pattern) and "key" not in re.compile(self.pattern).groupindex


@dataclass(frozen=True)
class SubmissionSettings(_Overridable):
    """How a submission is built and started."""

    master: str = ""
    """The command that starts it, run in its folder. The default is `./master`, or else `master.py`."""
    build: str = ""
    build_timeout: float = 120.0
    """In seconds."""
    files: tuple[str, ...] = ()
    """Required files, as glob patterns such as `*.pdf`."""
    pattern: str = ""
    """Overrides the pattern of every test."""
    separate_processes: bool = False
    """Whether the assignment requires several processes. A program that never starts one is listed for the teacher."""


_CHOICES = {"visibility": VISIBILITIES, "order": ORDERS, "conflicts": CONFLICTS, "credit": CREDITS, "check": CHECKS}


def _validate(name: str, value: Any, example: Any) -> Any:
    """Validate a value and convert it to the type of *example*. Raises SettingError."""
    if name in _CHOICES and value not in _CHOICES[name]:
        raise SettingError(f"{name} must be one of {', '.join(map(repr, _CHOICES[name]))}, not {value!r}")
    if type(example) is tuple:
        if type(value) is not list or any(type(item) is not str for item in value):
            raise SettingError(f"{name} must be a list of strings, not {value!r}")
        return tuple(value)
    if type(example) is float and type(value) is int:
        value = float(value) if value.bit_length() < 1000 else math.inf
    if type(value) is not type(example):
        kinds = {float: "a number", int: "a whole number", bool: "true or false", str: "a string"}
        raise SettingError(f"{name} must be {kinds[type(example)]}, not {value!r}")
    minimum = {"points": 0.0, "timeout": 0.001, "build_timeout": 0.001, "runs": 1, "per_line": 0.0}.get(name)
    if minimum is not None and not minimum <= value < 1e6:
        bound = "less than a million" if value >= 1e6 else f"at least {minimum:g}"
        raise SettingError(f"{name} must be {bound}, not {value!r}")
    if name == "pattern" and value:
        try:
            groups = set(re.compile(value).groupindex)
        except (re.error, OverflowError, RecursionError) as error:
            raise SettingError(
                f"the pattern {printable(repr(value), 200)} is not a regular expression: {error}"
            ) from None
        if "value" not in groups:
            raise SettingError(f"the pattern {printable(repr(value), 200)} is missing the group (?P<value>…)")
    return value


@dataclass(frozen=True)
class SettingsFile:
    """The contents of tests.toml."""

    defaults: CaseSettings = field(default_factory=CaseSettings)
    tests: dict[str, dict[str, Any]] = field(default_factory=dict)
    rules: SubmissionSettings = field(default_factory=SubmissionSettings)
    submissions: dict[str, dict[str, Any]] = field(default_factory=dict)

    def for_test(self, name: str, header: Mapping[str, Any]) -> CaseSettings:
        """Return the settings of one script. Raises SettingError.

        [tests.NAME] overrides the script's header, which overrides [defaults].
        """
        return self.defaults.changed(header).changed(self.tests.get(name, {}))


_SUBMISSION_SETTINGS = {item.name for item in fields(SubmissionSettings)} - {item.name for item in fields(CaseSettings)}
"""The settings in [defaults] that apply to submissions rather than tests."""


def parse_settings(text: str) -> SettingsFile:
    """Parse tests.toml. Every table is validated here, so an error is reported only once. Raises SettingError."""
    tables = parse_toml(text)
    unknown = tables.keys() - {"defaults", "tests", "submissions"}
    if unknown:
        known = "[defaults], [tests.NAME] and [submissions.NAME]"
        raise SettingError(f"unknown table {min(unknown)!r}; the tables are {known}")
    named: dict[str, dict[str, Any]] = {}
    for kind, settings in (("tests", CaseSettings()), ("submissions", SubmissionSettings())):
        table = tables.get(kind, {})
        if not isinstance(table, dict) or not all(isinstance(item, dict) for item in table.values()):
            raise SettingError(f"settings belong in tables [{kind}.NAME]")
        for name, given in table.items():
            try:
                settings.changed(given)
            except SettingError as error:
                raise SettingError(f"{kind.removesuffix('s')} {name!r}: {error}") from None
        named[kind] = {normalize_name(name): given for name, given in table.items()}
    defaults = tables.get("defaults", {})
    if not isinstance(defaults, dict):
        raise SettingError("[defaults] must be a table")
    rules = {name: value for name, value in defaults.items() if name.replace("-", "_") in _SUBMISSION_SETTINGS}
    others = {name: value for name, value in defaults.items() if name not in rules}
    return SettingsFile(
        CaseSettings().changed(others), named["tests"], SubmissionSettings().changed(rules), named["submissions"]
    )


_DEEP_KEY = re.compile(r"""(?:\.[ \t]*+(?:[\w-]++|"(?:[^"\\\n]|\\.)*+"|'[^'\n]*+')[ \t]*+){20}""")
"""A dotted key with very many parts, for which tomllib needs quadratic memory."""


def parse_toml(text: str) -> dict[str, Any]:
    """Parse TOML within bounds on time and memory. Raises SettingError."""
    if len(text) > MAX_SETTINGS_BYTES:
        raise SettingError(f"the settings are larger than the limit of {MAX_SETTINGS_BYTES >> 20} MiB")
    if _DEEP_KEY.search(text):
        raise SettingError("the settings are nested too deeply")
    try:
        check_nesting(text, TOML)
        return tomllib.loads(text)
    except ValueError as error:
        hidden = first_invisible(text.encode())
        raise SettingError(f"{error}; it contains {hidden}, which is invisible" if hidden else str(error)) from None


def normalize_name(name: str) -> str:
    """Normalize a name to NFC, because macOS may store an accent as a separate character."""
    return unicodedata.normalize("NFC", name)


def template(names: Iterable[str]) -> str:
    """Return a tests.toml template for the given tests. It changes no setting until it is edited."""
    tests = "\n".join(f"[tests.{_toml_key(name)}]\n# points = 1\n" for name in dict.fromkeys(names))
    return f"""\
# The settings of the tests in this folder.

[defaults]
timeout = 10            # seconds
runs = 1                # how many times each test is run
check = "outputs"       # compare with what Daadkvs may print; or "guarantees": accept any correct design
credit = "answers"      # each correct answer counts; or "script": all or nothing
visibility = "visible"  # or "hidden", "after_due_date", "after_published"
order = "sorted"        # of printStore's lines; or "free"
conflicts = "last put"  # wins among concurrent puts; or "any, but everywhere the same"
# durable = true        # with "guarantees": a killed server must keep its data
# client_cache = false  # with "guarantees": a client must not answer from its cache
# allow_err_key = true  # with "guarantees": accept ERR_KEY for ERR_DEP if the server may have no value
# per_line = 0.05       # send one line at a time, each after this many seconds without output
# comments = true       # also send comments and empty lines
# errors = true         # the scripts have intentional errors
# tags = ["part-1"]     # labels for Gradescope
# pattern = '^(?P<key>[^:]+):(?P<value>.*)$'  # the format of an answer; other lines are ignored
# build = "make -B"     # builds a submission, once
# build_timeout = 120   # seconds
# master = "./master"   # starts it
# files = ["*.pdf"]     # required files
# separate_processes = true  # list a program that never starts another process

# A setting below overrides both the script's header and the defaults. Remove its # to use it.

{tests}"""


def _toml_key(name: str) -> str:
    """Format a name as a TOML key."""
    if re.fullmatch(r"[A-Za-z0-9_-]+", name):
        return name
    return json.dumps(name, ensure_ascii=False)
