"""The correct outputs of a script."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property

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
