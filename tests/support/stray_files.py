"""Files that editors and archives leave among scripts, none of which may fail a test."""

from pathlib import Path

APPLE_DOUBLE = b"\0\5\26\7\0\2\0\0Mac OS X"


def add_hidden_files(folder: Path, name: str) -> None:
    """Add what JupyterLab, Emacs and a Mac leave beside the script NAME.txt."""
    (folder / f".#{name}.txt").symlink_to("user@host.1234")  # the lock of Emacs points nowhere
    files = [f".ipynb_checkpoints/{name}-checkpoint.txt", f"._{name}.txt", f"._{name}.out", f"__MACOSX/{name}.txt"]
    for path in map(folder.joinpath, files):
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(APPLE_DOUBLE)


def add_backups(folder: Path, name: str) -> None:
    """Add the backups that editors make of NAME.txt and NAME.out."""
    for file in (f"{name}.txt", f"{name}.out"):
        for backup in (f"{file}~", f"#{file}#", f"{file}.bak", f"{file}.orig", f".{file}.swp"):
            (folder / backup).write_text("k:old\n")
