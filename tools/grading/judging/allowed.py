"""The set of correct outputs of a script, represented as one finite automaton per key."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property

AnswerLines = dict[bytes, bytes]
"""The lines of one get or printStore, by key, in printed order."""

Transitions = tuple[dict[bytes | None, int], ...]
"""The transitions of one key's automaton at one question: for each state, a map from correct line to next state.

None means that the key is not printed. The initial state is 0.
"""


@dataclass(frozen=True)
class Allowed:
    """All correct outputs of a script.

    Keys are independent, so each has its own automaton, which reads the lines printed for that key. Most have a single
    state, because only one output is correct.
    """

    steps: tuple[dict[bytes, Transitions], ...]
    """For each question, the step of every key that its answer may contain, in printed order."""

    @staticmethod
    def only(output: Iterable[AnswerLines]) -> Allowed:
        """Allow exactly one output."""
        return Allowed(tuple({key: ({line: 0},) for key, line in answer.items()} for answer in output))

    @cached_property
    def lines(self) -> tuple[dict[bytes, set[bytes | None]], ...]:
        """For each question and key, the lines that occur in some correct output."""
        return tuple(
            {key: {line for correct in step for line in correct} for key, step in steps.items()} for steps in self.steps
        )

    @cached_property
    def _questions(self) -> dict[bytes, list[int]]:
        """For each key, the questions whose answers may contain it."""
        found: dict[bytes, list[int]] = {}
        for question, steps in enumerate(self.steps):
            for key in steps:
                found.setdefault(key, []).append(question)
        return found

    def nearest(self, got: Sequence[AnswerLines]) -> tuple[AnswerLines, ...]:
        """Return the first correct output that shares the most lines with these answers."""
        output: list[dict[bytes, bytes | None]] = [dict.fromkeys(steps) for steps in self.steps]
        for key, questions in self._questions.items():
            steps = [self.steps[question][key] for question in questions]
            lines = _nearest(steps, [got[question].get(key) for question in questions])
            for question, line in zip(questions, lines, strict=True):
                output[question][key] = line
        return tuple({key: line for key, line in answer.items() if line is not None} for answer in output)

    def alternatives(self, output: Sequence[AnswerLines], question: int) -> list[AnswerLines]:
        """List the answers to one question that are consistent with the rest of a correct output.

        For a store with several keys, return only the output's own answer.
        """
        if len(self.steps[question]) != 1:
            return [output[question]]
        (key,) = self.steps[question]
        index = self._questions[key].index(question)
        steps = [self.steps[other][key] for other in self._questions[key]]
        lines = [output[other].get(key) for other in self._questions[key]]
        found = []
        for line in sorted(self.lines[question][key], key=lambda line: line or b""):
            lines[index] = line
            if _accepts(steps, lines):
                found.append({} if line is None else {key: line})
        return found


def _accepts(steps: Iterable[Transitions], lines: Iterable[bytes | None]) -> bool:
    """Check whether one key's automaton accepts these lines."""
    state: int | None = 0
    for step, line in zip(steps, lines, strict=True):
        state = step[state].get(line) if state is not None else None
    return state is not None


def _nearest(steps: Sequence[Transitions], got: Sequence[bytes | None]) -> Iterator[bytes | None]:
    """Yield the accepted lines for one key that agree with the most of the given ones."""
    agreeing = [[0] * (1 + max((max(correct.values()) for correct in steps[-1]), default=0))]  # by state
    for step, line in zip(reversed(steps), reversed(got), strict=True):
        agreeing.append(
            [max((option == line) + agreeing[-1][after] for option, after in correct.items()) for correct in step]
        )
    state = 0
    for step, line in zip(steps, got, strict=True):
        agreeing.pop()
        choices = [
            ((option == line) + agreeing[-1][after], option == line, option, after)
            for option, after in step[state].items()
        ]
        _, _, correct, state = max(choices, key=lambda choice: choice[:2])
        yield correct
