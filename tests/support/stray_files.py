"""Files that editors, archives and harnesses leave among scripts, none of which may fail a test."""

from __future__ import annotations

from pathlib import Path

APPLE_DOUBLE = b"\0\5\26\7\0\2\0\0Mac OS X"


def add_hidden_files(folder: Path, name: str) -> None:
    """Add what JupyterLab, Emacs and a Mac leave beside the script NAME.txt."""
    (folder / f".#{name}.txt").symlink_to("user@host.1234")  # the lock of Emacs points nowhere
    files = [f".ipynb_checkpoints/{name}-checkpoint.txt", f"._{name}.txt", f"._{name}.out", f"__MACOSX/{name}.txt"]
    for path in map(folder.joinpath, files):
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(APPLE_DOUBLE)


def add_saved_outputs(folder: Path, name: str) -> None:
    """Add what harnesses save of a run of NAME.txt."""
    (folder / "results").mkdir(exist_ok=True)
    files = [f"{name}.actual.out", f"{name}.txt.out", f"results/{name}.out", f"results/{name}.err"]
    for file in (*files, "results.out", "nohup.out"):
        (folder / file).write_text("k:saved\n")
