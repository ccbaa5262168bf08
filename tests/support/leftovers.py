"""Remove what a run leaves if a test kills all of its processes."""

import shutil
import tempfile
from pathlib import Path

from base.processes.run_directory import stores_prefix


def remove_run_folders(directory: Path) -> None:
    """Remove a run directory and its temporary stores, which are separate if TMPDIR is set."""
    for folder in (*Path(tempfile.gettempdir()).glob(f"{stores_prefix(directory.name)}*"), directory):
        shutil.rmtree(folder, ignore_errors=True)
