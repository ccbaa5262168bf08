"""Recognizes a persisted store that a later run sees from another host, on a shared disk.

Each time a server starts, its agent writes a random token to DIR/token-ID on the host. The store's fingerprint is that
token plus the inode number of the store's folder, and the master saves it in DIR/fingerprint-ID on the driver. Another
host computes the same fingerprint if it sees the same folder. A copy, which may be stale, has a different inode number,
and a disk image taken before the server's last start has a different token.

I/O errors are ignored and nothing is synced: a missing or outdated fingerprint only keeps the store on its old host.
"""

import os
import secrets
from contextlib import suppress
from pathlib import Path

from base.formats.store_folder import folder_of, holds_store
from base.system.files import open_file


def renew(directory: Path, server_id: int) -> str:
    """Give a store on this host a new token, and return its fingerprint."""
    _write(directory / f"token-{server_id}", secrets.token_hex(16))
    return compute(directory, server_id)


def compute(directory: Path, server_id: int) -> str:
    """Return the fingerprint of a store on this host, or "" if there is none."""
    folder = folder_of(directory, server_id)
    token = _read(directory / f"token-{server_id}")
    try:
        return f"{token} {folder.stat().st_ino}" if token and holds_store(folder) else ""
    except OSError:
        return ""


def is_shared(directory: Path, server_id: int, renewed: str) -> bool:
    """Check whether this machine sees the token of a fingerprint that another has just *renewed*.

    The inode number is ignored, because a mount such as sshfs has its own.
    """
    token, _, _ = renewed.partition(" ")
    return _read(directory / f"token-{server_id}") == token


def save(directory: Path, server_id: int, fingerprint: str) -> None:
    """Save a fingerprint on the driver."""
    _write(directory / f"fingerprint-{server_id}", fingerprint)


def load(directory: Path, server_id: int) -> str:
    """Return the fingerprint saved on the driver, or "" if there is none."""
    return _read(directory / f"fingerprint-{server_id}")


def _write(path: Path, text: str) -> None:
    with suppress(OSError), open(open_file(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC), "w", encoding="ascii") as file:
        file.write(text + "\n")


def _read(path: Path) -> str:
    try:
        with open(open_file(path, os.O_RDONLY), encoding="ascii") as file:
            return file.read(100).strip()
    except OSError, ValueError:
        return ""
