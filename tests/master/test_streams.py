"""Closed and full standard streams."""

import sys

import pytest
from support import forking
from support.checkouts import SCRIPT

from scripts.dev.driver import LIMIT_SECONDS, ROOT, command

pytestmark = pytest.mark.long


def with_streams(streams: str, *options: str, script: bytes = SCRIPT) -> tuple[str, int]:
    """Run a master with these shell redirections, and return its stderr and exit status."""
    argv = ["sh", "-c", f'exec "$@" {streams}', "sh", *command(*options)]
    done = forking.run(argv, input=script, capture_output=True, timeout=LIMIT_SECONDS, check=False)
    assert done.stdout == b""
    return done.stderr.decode(), done.returncode


FULL = "error: standard output: No space left on device\n"

CLOSED = "error: standard output: Bad file descriptor\n"


@pytest.mark.parametrize("options", [(), ("--help",), ("--version",)], ids=" ".join)
def test_unwritable_stdout_is_an_error(options: tuple[str, ...]) -> None:
    assert with_streams(">/dev/full", *options) == (FULL, 1)
    assert with_streams(">&-", *options) == (CLOSED, 1)


def test_unused_stdout_may_be_closed() -> None:
    assert with_streams(">&-", script=SCRIPT.replace(b"get 5 k\n", b"")) == ("", 0)


def test_closed_stdin_is_an_error() -> None:
    assert with_streams("<&-") == ("error: standard input: Bad file descriptor\n", 1)


@pytest.mark.parametrize("script", ["generate.py", "check.py --help", "simulate.py --help", "load.py --help"])
def test_scripts_report_unwritable_stdout(script: str) -> None:
    name, *options = script.split()
    argv = ["sh", "-c", 'exec "$@" >/dev/full', "sh", sys.executable, str(ROOT / "scripts" / name), *options]
    done = forking.run(argv, capture_output=True, text=True, check=False)
    assert (done.stderr, done.returncode) == (FULL, 2)
