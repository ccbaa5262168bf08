"""The description of a mutant, and of the failure that it must cause."""

from typing import NamedTuple


class Catcher(NamedTuple):
    """A test, or the simulator, and a part of the failure that it must report."""

    test: str | None
    """A node id below tests/, or None for the simulator."""
    failure: str
    options: tuple[str, ...] = ()
    hangs: bool = False


def violates(invariant: str) -> Catcher:
    """The simulator replays the mutant's schedule, and raises an InvariantError that contains this text."""
    return Catcher(None, invariant)


def fails(test: str, failure: str, *options: str) -> Catcher:
    """The test fails, and the statement that fails or its error contains this text."""
    return Catcher(test, failure, options)


def hangs(test: str, failure: str) -> Catcher:
    """The test waits for something that never happens. Only such a test runs with a short timeout."""
    return Catcher(test, failure, hangs=True)


class Mutant(NamedTuple):
    """A deliberate bug: the text *right* in *file* is replaced by *wrong*."""

    name: str
    file: str
    right: str
    wrong: str
    catcher: Catcher
    differential: Catcher | None = None
    """A second catcher, which compares runs of random scripts with and without batching."""
    also: tuple[tuple[str, str], ...] = ()
    """More pairs of right and wrong text in the same file, for a bug that takes several mistakes."""

    @property
    def edits(self) -> list[tuple[str, str]]:
        return [(self.right, self.wrong), *self.also]
