"""What is known about the order of writes. Writes are numbered from 0, and a set of writes is a bit set."""

from collections.abc import Iterator


def bits(writes: int) -> Iterator[int]:
    """Yield the members of a bit set in ascending order."""
    while writes:
        lowest = writes & -writes
        yield lowest.bit_length() - 1
        writes ^= lowest


class WriteOrder:
    """A transitive "older than" relation that remembers which script lines established it."""

    def __init__(self) -> None:
        self._older: list[int] = []
        self._newer: list[int] = []
        self._evidence: list[tuple[tuple[int, int], ...]] = []  # for each write: (line, writes that it beat there)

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
            self._older[write] |= older
        self._evidence[winner] += ((line, losers & ~(1 << winner)),)

    def chain(self, older: int, newer: int) -> list[tuple[int, int]]:
        """Return the fewest steps that show the order of two writes, oldest first: each a line and its winner."""
        chains: dict[int, list[tuple[int, int]]] = {newer: []}
        waiting = [newer]
        for winner in waiting:
            for line, losers in self._evidence[winner]:
                if losers >> older & 1:
                    return [(line, winner), *chains[winner]]
                for loser in bits(losers & self._newer[older]):
                    if loser not in chains:
                        chains[loser] = [(line, winner), *chains[winner]]
                        waiting.append(loser)
        raise ValueError(f"write {older} is not known to be older than write {newer}")
