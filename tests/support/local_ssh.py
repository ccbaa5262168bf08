"""An `ssh` that starts the agent of `--hosts=127.0.0.1` on this machine, without a login."""

import os
from pathlib import Path

import pytest

LOCAL_SSH = """#!/bin/sh
[ "$1" = -G ] && exit
for command; do :; done
SSH_CONNECTION='127.0.0.1 1 127.0.0.1 22' exec sh -c "$command"
"""


def path_with_local_ssh(folder: Path) -> str:
    """Write that `ssh` into *folder*, and return a PATH that finds it. Skips the test without cryptography."""
    pytest.importorskip("cryptography")
    (folder / "ssh").write_text(LOCAL_SSH)
    (folder / "ssh").chmod(0o755)
    return f"{folder}:{os.environ['PATH']}"
