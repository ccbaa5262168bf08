"""Start processes that never exit by themselves, and read from them."""

import os
import select
import subprocess
import tempfile
from contextlib import contextmanager

from scripts.dev.driver import LIMIT_SECONDS, run_directory


@contextmanager
def running(command, **options):
    """Start a process, and kill it afterwards. `with Popen` would wait for it forever if an assertion failed."""
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.kill()


@contextmanager
def starting_master(command, **options):
    """Start a master, and hold it before it has a run directory or children: it reads its hosts from an empty pipe."""
    with tempfile.TemporaryDirectory() as folder:
        pipe = os.path.join(folder, "hosts")
        os.mkfifo(pipe)
        with running([*command, "--hosts", pipe], **options) as master, open(pipe, "wb"):  # waits for the reader
            assert run_directory(master.pid) is None
            yield master


def read_line(fd):
    """Read a line with a timeout, which `readline` doesn't have. Nothing after the line is consumed."""
    line = b""
    while not line.endswith(b"\n"):
        assert select.select([fd], [], [], LIMIT_SECONDS)[0], f"no answer, so far {line!r}"
        byte = os.read(fd, 1)
        assert byte, f"the end, after {line!r}"
        line += byte
    return line
