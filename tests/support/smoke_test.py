"""A pytest plugin that stops a run of the whole suite at once if the store crashes on a short script.

Otherwise hundreds of tests would fail, some only after minutes. Wrong answers and ordinary errors are left to them.
"""

import os
import re
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from subprocess import DEVNULL, PIPE, Popen, TimeoutExpired

import pytest

from scripts.dev.driver import command, run_directory, wait_until
from support.background import running

SCRIPT = b"""\
joinServer 0
joinServer 1
joinClient 10 0
joinClient 11 1
breakConnection 0 1
put 10 fruit apple
put 11 fruit pear
createConnection 0 1
stabilize
get 10 fruit
put 10 fruit plum
get 10 fruit
killServer 0
joinServer 0
createConnection 10 1
breakConnection 10 0
get 10 fruit
joinServer 2
stabilize
printStore 0
"""

ADVICE = """\
The store crashed on the script in tests/support/smoke_test.py.
Selected tests still run, as in `make test ARGS=tests/test_model.py`."""

TIMEOUT_SECONDS = 10
"""When to stop waiting for a master. That alone is not a crash, so a slow machine does no harm."""

MASTER_CRASHED = re.compile(r'^Traceback .*\n  File ".*master\.py", .*<module>$|^(Syntax|Indentation|Tab)Error: ', re.M)
"""What Python itself prints if an exception ends the master, or if master.py doesn't compile."""


def pytest_sessionstart() -> None:
    """Run the script with gossip held, so that stabilize has work to do, and at the same time with gossip."""
    with ThreadPoolExecutor() as pool:
        crashes = list(pool.map(find_crash, ([], ["--gossip-interval", "0.001"])))
    if stderr := next(filter(None, crashes), None):
        print(stderr, ADVICE, sep="\n", file=sys.stderr, flush=True)
        pytest.exit("no test was run", returncode=1)


def find_crash(options: list[str]) -> str | None:
    """Run the script, and return the master's stderr if any process had an uncaught exception."""
    environment = os.environ | {"NO_COLOR": "1"}
    with tempfile.TemporaryDirectory() as folder:
        bug, log = Path(folder, "bug"), Path(folder, "stderr")
        with (
            log.open("wb") as stderr,
            running(command(*options), stdin=PIPE, stdout=DEVNULL, stderr=stderr, env=environment) as master,
            suppress(AssertionError, TimeoutExpired),
        ):
            redirect_bug_file(master, bug)
            master.communicate(SCRIPT, TIMEOUT_SECONDS)
        text = log.read_text("utf-8", "backslashreplace")
        return text if bug.exists() or (master.returncode == 1 and MASTER_CRASHED.search(text)) else None


def redirect_bug_file(master: Popen[bytes], target: Path) -> None:
    """Link the run's file `bug` (base/diagnostics/debugging.py) to *target*, which outlasts the run directory.

    Only that file tells an uncaught exception from a traceback that the code prints on purpose.
    """
    wait_until(lambda: master.poll() is not None or run_directory(master.pid), "the start", TIMEOUT_SECONDS)
    if directory := run_directory(master.pid):
        try:
            (directory / "bug").symlink_to(target)
        except FileExistsError:
            target.touch()
        except FileNotFoundError:
            pass  # the master is exiting
