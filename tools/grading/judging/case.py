"""A test case: a parsed script with its settings and its correct outputs."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property

from base.formats.commands import Command
from tools.grading.judging.allowed import Allowed
from tools.grading.judging.settings import CaseSettings

Line = tuple[bytes, bytes]
"""A key and a printed line about it. The key is empty if the program left it out."""

ERRORS = (b"ERR_KEY", b"ERR_DEP")
"""What a get may print instead of a value."""


@dataclass(frozen=True)
class Question:
    """A command that prints an answer: a get or a printStore."""

    line: int
    """Its line number in the file."""
    index: int
    """Its index in `Case.script`."""
    text: bytes
    key: bytes | None
    """None for a printStore."""


@dataclass(frozen=True)
class Case:
    """One test."""

    name: str
    script: tuple[bytes, ...]
    """The lines that a program receives, without line endings. Commands are in their plain form."""
    numbers: tuple[int, ...]
    """Their line numbers in the file."""
    commands: Mapping[int, Command]
    """The valid commands, by line number."""
    questions: tuple[Question, ...]
    keys: frozenset[bytes]
    """Every key in the script."""
    allowed: Allowed
    """Not computed if only the guarantees are checked."""
    settings: CaseSettings = field(default_factory=CaseSettings)
    reasons: Mapping[int, Mapping[bytes, tuple[str, ...]]] = field(default_factory=dict)
    """Explanations of the correct answers, by line and key. `explain` adds them when they are needed."""
    expected_output: bytes | None = field(default=None, compare=False)
    """The file that `allowed` was read from, if any."""
    overrides_guarantees: bool = field(default=False, compare=False)
    """Whether that file takes the place of `check = "guarantees"`."""

    @cached_property
    def values(self) -> frozenset[bytes]:
        """Everything that may follow the key in an answer: the values of all puts, and the errors."""
        return frozenset([*ERRORS, *(command.value for command in self.commands.values() if command.name == "put")])

    def renumbered(self, first: int = 1) -> Case:
        """Return a copy whose line numbers start at *first*, and count only the lines that a program receives."""
        new = {old: number for number, old in enumerate(self.numbers, first)}
        commands = {new[line]: command for line, command in self.commands.items()}
        questions = tuple(replace(question, line=new[question.line]) for question in self.questions)
        return replace(self, numbers=tuple(new.values()), commands=commands, questions=questions, reasons={})

    def start(self, length: int) -> Case:
        """Return the test that has only this many of the lines that a program receives."""
        numbers = self.numbers[:length]
        commands = {line: self.commands[line] for line in numbers if line in self.commands}
        questions = tuple(question for question in self.questions if question.index < length)
        script, allowed = self.script[:length], Allowed(self.allowed.steps[: len(questions)])
        return replace(self, script=script, numbers=numbers, commands=commands, questions=questions, allowed=allowed)

    def without(self, line: int) -> Case:
        """Return the test without the command in this line. It can be run, but not marked."""
        index = self.numbers.index(line)
        questions, steps = [], []
        for question, step in zip(self.questions, self.allowed.steps, strict=True):
            if question.line != line:
                questions.append(replace(question, index=question.index - (question.line > line)))
                steps.append(step)
        return replace(
            self,
            script=self.script[:index] + self.script[index + 1 :],
            numbers=self.numbers[:index] + self.numbers[index + 1 :],
            commands={number: command for number, command in self.commands.items() if number != line},
            questions=tuple(questions),
            allowed=Allowed(tuple(steps)),
        )

    def with_pattern(self, pattern: str) -> Case:
        """Return a copy that uses another pattern, unless that is empty."""
        return replace(self, settings=replace(self.settings, pattern=pattern)) if pattern else self

    @property
    def awaited(self) -> frozenset[int]:
        """The indexes of the script lines that always print something."""
        return frozenset(
            question.index
            for question, lines in zip(self.questions, self.allowed.lines, strict=True)
            if question.key is not None or any(None not in correct for correct in lines.values())
        )
