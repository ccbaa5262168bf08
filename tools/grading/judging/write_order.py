"""What is known about the order of writes. Writes are numbered from 0, and a set of writes is a bit set."""

from __future__ import annotations

from collections.abc import Iterator


def bits(writes: int) -> Iterator[int]:
    """Yield the members of a bit set in ascending order."""
    while writes:
        lowest = writes & -writes
        yield lowest.bit_length() - 1
        writes ^= lowest


class WriteOrder:
    """A transitive "older than" relation that remembers which script line established each pair."""

    def __init__(self) -> None:
        self._older: list[int] = []
        self._newer: list[int] = []
        self._evidence: list[tuple[tuple[int, int], ...]] = []  # for each write: (line, writes found to be older)

    def copy(self) -> WriteOrder:
        """Return an independent copy."""
        twin = WriteOrder()
        twin._older, twin._newer, twin._evidence = self._older.copy(), self._newer.copy(), self._evidence.copy()
        return twin

    def add(self) -> int:
        """Add a write that is concurrent with all others, and return its number."""
        self._older.append(0)
        self._newer.append(0)
        self._evidence.append(())
        return len(self._older) - 1

    def newer_than(self, write: int) -> int:
        """Return the writes that are known to supersede this one."""
        return self._newer[write]

    def learn(self, losers: int, winner: int, line: int) -> None:
        """Record that *winner* supersedes or equals each of the *losers*. None of them may be newer."""
        older = losers & ~self._older[winner] & ~(1 << winner)
        if not older:
            return
        for write in bits(older):
            older |= self._older[write]
        newer = self._newer[winner] | 1 << winner
        for write in bits(older & ~self._older[winner]):
            self._newer[write] |= newer
        for write in bits(newer):
            if added := older & ~self._older[write]:
                self._older[write] |= added
                self._evidence[write] += ((line, added),)

    def established_in(self, older: int, newer: int) -> int:
        """Return the line in which the order of two writes became known."""
        return next(line for line, writes in self._evidence[newer] if writes >> older & 1)
