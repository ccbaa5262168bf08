"""The settings of grading, and a case: a script with what may be asked of it, what it may print, and how it counts.

May live here: what a teacher may say of tests and submissions, in tests.toml or in the header of a script, with the
defaults and what --init writes; how lines are read as a right output; and how cases are kept as JSON, so that a machine
without Daadkvs can grade. May not: files (tools/grading/suite.py), and finding out what is right
(tools/grading/expected.py).

Bytes are kept as text in which each byte that isn't UTF-8 stands as a lone surrogate (PEP 383).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from functools import cached_property
from typing import Any

from tools.grading.allowed import Allowed
from tools.grading.settings import (
    Settings,
)

Line = tuple[bytes, bytes]
"""A line that a program has printed, behind the key that it is about; without a key, that is empty."""

ERRORS = (b"ERR_KEY", b"ERR_DEP")
"""What a get may find instead of a value."""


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
