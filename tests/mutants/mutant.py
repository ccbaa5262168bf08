"""The description of a mutant, and the commands that should detect one."""

from __future__ import annotations

from typing import NamedTuple

SIMULATOR = ("scripts/simulate.py", "--schedules", "4000", "--no-shrink")


def pytest_run(*arguments: str) -> tuple[str, ...]:
    """Return the interpreter arguments that run these tests."""
    return ("-m", "pytest", "-x", "--tb=line", "--hypothesis-profile=unshrunk", *arguments)


def aborted_batches(which: str, seeds: int) -> tuple[str, ...]:
    """Return the interpreter arguments that run random scripts with aborted batches."""
    return pytest_run(
        "tests/master/test_aborted_batches.py", "-k", f"random_scripts and {which}", "--seeds", str(seeds)
    )


PUZZLES = pytest_run("tests/checking/history/test_checker.py", "-k", "puzzles")

RELAYS = pytest_run("tests/checking/history/test_checker.py", "-k", "relay")

OUTCOMES = pytest_run("tests/checking/outcomes/test_analysis.py", "-k", "matches_brute_force", "--seeds", "24")


class Mutant(NamedTuple):
    """A deliberate bug: the text *right* in *file* is replaced by *wrong*. The *catcher* command must then fail."""

    name: str
    file: str
    right: str
    wrong: str
    catcher: tuple[str, ...] = SIMULATOR
    differential: tuple[str, ...] = ()
    """A second catcher, which compares runs of random scripts with and without batching."""
