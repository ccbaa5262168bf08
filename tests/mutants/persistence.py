"""Mutants of restores and copies of a data directory, and of the end of a run."""

from __future__ import annotations

from mutants.mutant import Mutant, pytest_run

RESTORES = "tests/control/test_restores.py"
CORRUPTION = "tests/storage/test_corruption.py"
LARGEST = "tests/storage/test_largest_timestamp.py"
UPGRADE = "tests/storage/test_upgrade.py"

MUTANTS = [
    Mutant(
        "a restored directory repeats its incarnations",
        "control/data_directory.py",
        "last + 1 + self._random_below(MAX_OFFSET_STEP)",
        "last + 1",
    ),
    Mutant(
        "a restored clock is trusted",
        "control/data_directory.py",
        "bound = max(bound, self.read_clock())",
        "bound = self.read_clock()",
    ),
    Mutant(
        "records after the last timestamp record are ignored",
        "storage.py",
        "max([timestamp, *map(largest_timestamp_in, scan.deltas(index))])",
        "timestamp",
    ),
    Mutant(
        "an incarnation is a timestamp",
        "control/launcher.py",
        " + self._incarnation_offset",
        "",
        pytest_run(RESTORES, "-k", "incarnations"),
    ),
    Mutant(
        "two copies issue the same timestamps",
        "control/data_directory.py",
        "bound + self._random_below(MAX_SKIP)",
        "bound",
        pytest_run("tests/control/test_data_directory.py", "-k", "copies"),
    ),
    Mutant(
        "the reservation is kept at the exit",
        "control/cluster.py",
        "self._clock.release()",
        "pass",
        pytest_run(RESTORES, "-k", "reservation"),
    ),
    Mutant(
        "a log records its largest timestamp only once",
        "storage.py",
        " or log.size - offset >= TIMESTAMP_BYTES",
        "",
        pytest_run(LARGEST, "-k", "only_the_end"),
    ),
    Mutant(
        "the last puts are not synced",
        "storage.py",
        "may delete the older ones\n            sync_path(path)",
        "may delete the older ones\n            pass",
        pytest_run("tests/storage/test_power_loss.py", "-k", "last_sync"),
    ),
    Mutant(
        "a deleted log acknowledges puts",
        "storage.py",
        "self._persistent and self._generations.log.is_detached()",
        "False",
        pytest_run(RESTORES, "-k", "deleted"),
    ),
    Mutant(
        "a log before an empty one may not be torn",
        "storage.py",
        "elif scan.records or scan.corruptions:",
        "else:",
        pytest_run(UPGRADE, "-k", "any_moment and torn"),
    ),
    Mutant(
        "a new header counts the torn record of the previous log",
        "storage.py",
        "{scan.path: scan.end for",
        "{scan.path: scan.size for",
        pytest_run(UPGRADE, "-k", "two_kills"),
    ),
    Mutant(
        "a stray file counts as a generation",
        "storage.py",
        ".generation == number:",
        ".generation is not None:",
        pytest_run(CORRUPTION, "-k", "stray"),
    ),
]
