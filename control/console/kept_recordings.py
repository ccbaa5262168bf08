"""Keep what --history and --trace have recorded, before `reset` starts both again.

    --history run.jsonl    run.before-reset-1.jsonl
    --trace DIR            DIR/before-reset-1/

Both get the same number, the first that replaces nothing.
"""

import os
import shutil
from collections.abc import Iterator
from itertools import count
from pathlib import Path

from base.diagnostics import tracing
from base.system.output_file import is_stream, naming


def keep_recordings(history: Path | None, trace: Path | None) -> Iterator[tuple[str, Path]]:
    """Keep the history and the trace, and yield the kind and the new path of each once it is there. Raises OSError."""
    if history and (is_stream(history) or not history.exists()):  # a stream just continues
        history = None
    for number in count(1):
        name = f"before-reset-{number}"
        file, folder = history and history.with_stem(f"{history.stem}.{name}"), trace and trace / name
        if not any(path and os.path.lexists(path) for path in (file, folder)):
            break
    if history and file:
        _copy(history, file)  # leaves the named file in place, with its links, its permissions and any reader
        yield "history", file
    if trace and folder and (paths := tracing.files_in(trace)):
        folder.mkdir()
        for path in paths:
            path.rename(folder / path.name)
        yield "trace", folder


def _copy(original: Path, copy: Path) -> None:
    """Copy a file to a new name, whole or not at all. Raises OSError."""
    with original.open("rb") as source, naming(copy):
        target = copy.open("xb")
        try:
            with target:
                shutil.copyfileobj(source, target)
        except OSError:
            copy.unlink()
            raise
