"""Decides how many lines the next batch may have, so that a discarded batch does not fail in the same way again.

A discard only costs time, and a shorter batch is always correct, so nothing here can change a result.

- If gets *missed*, and so must fail over to another server, exactly those run alone. The lines between them form
  batches. Shrinking the batch instead would make rare fail-overs several times slower.
- After any other discard, batches shrink to a quarter. Each full batch that commits lets them grow by a quarter.
- If even the smallest batch is discarded, its lines run alone, which reports the error of each.

A batch has at least two commands, and its last line lies beyond `EARLY_LINES`; its first may lie before that. A short
script thus passes through the functions `put` and `get`, where a reader can follow it with a debugger.
"""

from collections import deque
from collections.abc import Sequence

MAX_LINES = 5000
"""The size of a batch, unless batches have been discarded."""
MIN_LINES = 16
"""The size below which batches do not shrink."""
EARLY_LINES = 200
"""A script of up to this many lines has no batches."""


def may_form_batch(commands: int, lines: range) -> bool:
    """Return whether these *lines*, which hold this many puts and gets, may run as a batch."""
    return commands >= 2 and lines[-1] > EARLY_LINES


class BatchPlanner:
    """The plan for one script. Lines are given by number."""

    def __init__(self) -> None:
        self._limit = MAX_LINES
        self._alone: deque[int] = deque()  # in ascending order
        self._known_until = 0

    def max_lines(self, first: int) -> int:
        """Return the size limit of a batch that starts at line *first*. It is 0 if that line must run alone."""
        while self._alone and self._alone[0] < first:
            self._alone.popleft()
        if self._alone:
            return min(self._limit, self._alone[0] - first)
        return min(self._limit, self._known_until - first) if self.knows_misses(first) else self._limit

    def knows_misses(self, first: int) -> bool:
        """Return whether the lines of a batch that starts at *first* have been tried, which showed their misses."""
        return first < self._known_until

    def committed(self, lines: range) -> None:
        """Record that the batch of these lines has committed."""
        if len(lines) >= self._limit:
            self._limit = min(MAX_LINES, self._limit + self._limit // 4)

    def discarded(self, lines: range, misses: Sequence[int]) -> None:
        """Record that the batch of these lines was discarded because of the gets in *misses*, or for another reason."""
        if misses:
            self._alone.extendleft(reversed(misses))
            self._known_until = max(self._known_until, lines.stop)
        elif len(lines) <= MIN_LINES:
            self._alone.extendleft(reversed(lines))
        else:
            self._limit = max(MIN_LINES, len(lines) // 4)
