"""The settings of grading, and a case: a script with what may be asked of it, what it may print, and how it counts.

May live here: what a teacher may say of tests and submissions, in tests.toml or in the header of a script, with the
defaults and what --init writes; how lines are read as a right output; and how cases are kept as JSON, so that a machine
without Daadkvs can grade. May not: files (tools/grading/suite.py), and finding out what is right
(tools/grading/expected.py).

Bytes are kept as text in which each byte that isn't UTF-8 stands as a lone surrogate (PEP 383).
"""

from __future__ import annotations

import re
import tomllib
import unicodedata
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, fields, replace
from functools import cached_property
from typing import Any, Self

# -- settings -----------------------------------------------------------------------------------------------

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


# -- tests.toml, and the header of a script -----------------------------------------------------------------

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


# -- what is right ------------------------------------------------------------------------------------------

Line = tuple[bytes, bytes]
"""A line that a program has printed, behind the key that it is about; without a key, that is empty."""

ERRORS = (b"ERR_KEY", b"ERR_DEP")
"""What a get may find instead of a value."""

Answer = dict[bytes, bytes]
"""The lines that are right for a get or a printStore, by their keys, in their order."""

Step = tuple[dict[bytes | None, int], ...]
"""What may be printed about a key at one place of a script: for each state of the key, what is right, and the state
after it. None stands for no line: the key is not in the store. The first state is 0."""


@dataclass(frozen=True)
class Allowed:
    """All right outputs of a script.

    What is right about one key doesn't depend on the others. So each key has a finite automaton, which reads what is
    printed about that key, from the beginning to the end. Most have one state, since only one output is right.
    """

    steps: tuple[dict[bytes, Step], ...]
    """For each question a step of each key that its answer may show, in the order in which these are printed."""

    @staticmethod
    def only(whole: Iterable[Answer]) -> Allowed:
        """One right output."""
        return Allowed(tuple({key: ({line: 0},) for key, line in answer.items()} for answer in whole))

    @cached_property
    def lines(self) -> tuple[dict[bytes, set[bytes | None]], ...]:
        """For each question what may be printed about each of its keys, in any right output."""
        return tuple(
            {key: {line for right in step for line in right} for key, step in steps.items()} for steps in self.steps
        )

    @cached_property
    def _questions(self) -> dict[bytes, list[int]]:
        """For each key the questions whose answers may show it."""
        found: dict[bytes, list[int]] = {}
        for question, steps in enumerate(self.steps):
            for key in steps:
                found.setdefault(key, []).append(question)
        return found

    def nearest(self, came: Sequence[Answer]) -> tuple[Answer, ...]:
        """The right output that has as many of these lines as any, and in doubt the first of them."""
        whole: list[dict[bytes, bytes | None]] = [dict.fromkeys(steps) for steps in self.steps]
        for key, questions in self._questions.items():
            steps = [self.steps[question][key] for question in questions]
            lines = _nearest(steps, [came[question].get(key) for question in questions])
            for question, line in zip(questions, lines, strict=True):
                whole[question][key] = line
        return tuple({key: line for key, line in answer.items() if line is not None} for answer in whole)

    def instead(self, whole: Sequence[Answer], question: int) -> list[Answer]:
        """What else this right output may have as the answer to a question, and what it has.

        Of a store with several keys, only what it has.
        """
        if len(self.steps[question]) != 1:
            return [whole[question]]
        (key,) = self.steps[question]
        place = self._questions[key].index(question)
        steps = [self.steps[other][key] for other in self._questions[key]]
        lines = [whole[other].get(key) for other in self._questions[key]]
        found = []
        for line in sorted(self.lines[question][key], key=lambda line: line or b""):
            lines[place] = line
            if _is_right(steps, lines):
                found.append({} if line is None else {key: line})
        return found


def _is_right(steps: Iterable[Step], lines: Iterable[bytes | None]) -> bool:
    """Whether these lines about a key are right, all together."""
    state: int | None = 0
    for step, line in zip(steps, lines, strict=True):
        state = step[state].get(line) if state is not None else None
    return state is not None


def _nearest(steps: Sequence[Step], came: Sequence[bytes | None]) -> Iterator[bytes | None]:
    """What is right about a key, and agrees with as many of these lines as can be."""
    agreeing = [[0] * (1 + max((max(right.values()) for right in steps[-1]), default=0))]  # from there on, by state
    for step, line in zip(reversed(steps), reversed(came), strict=True):
        agreeing.append([max((one == line) + agreeing[-1][after] for one, after in right.items()) for right in step])
    state = 0
    for step, line in zip(steps, came, strict=True):
        agreeing.pop()
        ways = [((one == line) + agreeing[-1][after], one == line, one, after) for one, after in step[state].items()]
        _, _, right, state = max(ways, key=lambda way: way[:2])
        yield right


# -- cases --------------------------------------------------------------------------------------------------


def to_text(data: bytes) -> str:
    """Bytes as text, from which they can be had again."""
    return data.decode("utf-8", "surrogateescape")


def from_text(text: str) -> bytes:
    """The bytes of such a text."""
    return text.encode("utf-8", "surrogateescape")


def _text(data: bytes | None) -> str | None:
    return None if data is None else to_text(data)


def _bytes(text: str | None) -> bytes | None:
    return None if text is None else from_text(text)


@dataclass(frozen=True)
class Question:
    """A command of the script that is answered: a get or a printStore."""

    line: int
    """Its number in the script, from 1."""
    fed: int
    """Its position among the lines that the program is fed with, from 0."""
    text: bytes
    key: bytes | None
    """None for a printStore."""


@dataclass(frozen=True)
class Case:
    """A script that programs are graded by."""

    name: str
    script: tuple[bytes, ...]
    """The lines that a program is fed with, without their ends."""
    numbers: tuple[int, ...]
    """Which lines of the file these are, from 1."""
    questions: tuple[Question, ...]
    keys: frozenset[bytes]
    """All that the script names."""
    allowed: Allowed
    settings: Settings = field(default_factory=Settings)
    reasons: Mapping[int, Mapping[bytes, tuple[str, ...]]] = field(default_factory=dict)
    """By line and key, why it has to be answered as it has to be; empty as long as nobody has asked for it."""

    @cached_property
    def values(self) -> frozenset[bytes]:
        """What may stand behind the key in an answer: all that the script puts, and errors."""
        words = (line.split(None, 3) for line in self.script)
        puts = (one[3].rstrip(b" \t\r") for one in words if len(one) == 4 and one[0].lower() == b"put")
        return frozenset([*ERRORS, *puts])

    @property
    def awaited(self) -> frozenset[int]:
        """Which lines that a program is fed with are answered with something in any case."""
        return frozenset(
            question.fed
            for question, lines in zip(self.questions, self.allowed.lines, strict=True)
            if any(None not in right for right in lines.values())
        )

    def plain(self) -> dict[str, Any]:
        """As values for JSON."""
        return {
            "name": self.name,
            "script": [*map(to_text, self.script)],
            "numbers": list(self.numbers),
            "questions": [[one.line, one.fed, to_text(one.text), _text(one.key)] for one in self.questions],
            "keys": sorted(map(to_text, self.keys)),
            "allowed": [
                [
                    [to_text(key), [[[_text(line), after] for line, after in right.items()] for right in step]]
                    for key, step in steps.items()
                ]
                for steps in self.allowed.steps
            ],
            "settings": asdict(self.settings),
            "reasons": [
                [line, to_text(key), why] for line, reasons in self.reasons.items() for key, why in reasons.items()
            ],
        }

    @staticmethod
    def from_dict(plain: Mapping[str, Any]) -> Case:
        """A case from what `plain` has made of it."""
        questions = [Question(line, fed, from_text(text), _bytes(key)) for line, fed, text, key in plain["questions"]]
        steps = [
            {
                from_text(key): tuple({_bytes(line): after for line, after in right} for right in step)
                for key, step in one
            }
            for one in plain["allowed"]
        ]
        reasons: dict[int, dict[bytes, tuple[str, ...]]] = {}
        for line, key, why in plain["reasons"]:
            reasons.setdefault(line, {})[from_text(key)] = tuple(why)
        return Case(
            plain["name"],
            tuple(map(from_text, plain["script"])),
            tuple(plain["numbers"]),
            tuple(questions),
            frozenset(map(from_text, plain["keys"])),
            Allowed(tuple(steps)),
            Settings(**{**plain["settings"], "tags": tuple(plain["settings"]["tags"])}),
            reasons,
        )
