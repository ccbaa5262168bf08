"""A second copy of the simulated data directory, together with what the checks know about each folder in it."""

import shutil
from collections.abc import Callable, Iterable
from pathlib import Path

MASTER_FILES = ("clock", "lock")


class Backup:
    """A copy of a data directory whose run has stopped."""

    def __init__(self, data: Path, copy: Path, wall_clock: int, oracles: dict[Path, list[Callable[[], None]]]) -> None:
        """Copy *data* to *copy*. For each server's folder, *oracles* has the functions that restore its ghost state."""
        self._data = data
        self._copy = Path(shutil.copytree(data, copy))
        self.wall_clock = wall_clock
        """When the copy was made."""
        self._oracles = oracles

    def restore(self, folders: Iterable[Path]) -> None:
        """Replace the master's files and these servers' folders by their copies."""
        for name in MASTER_FILES:
            shutil.copy(self._copy / name, self._data)
        for folder in folders:
            shutil.rmtree(folder, ignore_errors=True)
            if (self._copy / folder.name).exists():
                shutil.copytree(self._copy / folder.name, folder)
            for restore in self._oracles[folder]:
                restore()
