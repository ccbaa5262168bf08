"""A file piped into `python3 master.py` prints the same, however slow the machine or the reader is.

The scripts are those of tests/commands/, and others whose gets would see gossip if it ran.
"""

import os
import select
import subprocess
import sys
import time
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
from support.command_pairs import COMMAND_FILES

from base.system.descriptors import wait_for
from base.system.process_table import descendants
from node.protocol.gossip_timer import INTERVAL_SECONDS
from scripts.dev.driver import LIMIT_SECONDS, ROOT, command, titles, wait_until
from scripts.dev.starvation import busy_loops, last_core

pytestmark = [pytest.mark.long, pytest.mark.skipif(sys.platform != "linux", reason="not applicable without taskset")]

AT_ONCE = 30

Results = dict[str, tuple[bytes, bytes, int]]
"""Script name -> stdout, stderr and exit status."""


SCRIPT = """\
joinServer 0
joinClient 10 0
put 10 a first
get 10 a
joinServer 1
joinClient 11 1
get 11 a
put 11 b second
get 10 b
stabilize
printStore 1
"""
PRINTED = "a:first\na:ERR_KEY\nb:ERR_KEY\na:first\nb:second\n"
"""Any gossip before the stabilize would change this."""


@pytest.fixture
def scripts(tmp_path: Path) -> list[Path]:
    copies = [tmp_path / f"copy-{number}.txt" for number in range(8)]
    for path in copies:
        path.write_text(SCRIPT)
        path.with_suffix(".out").write_text(PRINTED)
    return copies + COMMAND_FILES[::8]


def expected(scripts: Iterable[Path]) -> Results:
    return {script.name: (script.with_suffix(".out").read_bytes(), b"", 0) for script in scripts}


def start(script: Path, prefix: Sequence[str] = (), stdout: int = subprocess.PIPE) -> subprocess.Popen[bytes]:
    environment = os.environ | {"PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}
    argv = [*prefix, "python3", "master.py"]
    with script.open("rb") as stdin:
        return subprocess.Popen(argv, stdin=stdin, stdout=stdout, stderr=subprocess.PIPE, cwd=ROOT, env=environment)


def run_on_one_core(scripts: list[Path], at_once: int, *prefix: str) -> Results:
    def run(script: Path) -> tuple[bytes, bytes, int]:
        with start(script, ("taskset", "-c", str(last_core()), *prefix)) as master:
            try:
                return *master.communicate(timeout=LIMIT_SECONDS), master.returncode
            finally:
                master.kill()

    with ThreadPoolExecutor(at_once) as pool:
        return {script.name: result for script, result in zip(scripts, pool.map(run, scripts), strict=True)}


@pytest.mark.search
def test_many_at_once_on_one_core(scripts: list[Path]) -> None:
    scripts = list(dict.fromkeys(scripts + COMMAND_FILES))
    assert run_on_one_core(scripts, AT_ONCE) == expected(scripts)


@pytest.mark.search
def test_starved_of_cpu(scripts: list[Path]) -> None:
    """Each gets about 2% of a core. At an even lower priority, the last ones could not finish beside other tests."""
    with busy_loops(1, seconds=8):
        assert run_on_one_core(scripts, len(scripts), "nice", "-n", "15") == expected(scripts)


def test_stalled_reader(scripts: list[Path]) -> None:
    """Each master's stdout is full, so its first answer blocks until gossip would be overdue."""
    with ExitStack() as stack:
        runs = []
        for script in scripts:
            reader, writer = os.pipe()
            filler = fill(writer)
            master = stack.enter_context(start(script, stdout=writer))
            stack.callback(master.kill)
            os.close(writer)
            runs.append((master, stack.enter_context(open(reader, "rb")), filler))
        wait_until(lambda: runs_with_clients() >= sum(master.poll() is None for master, _, _ in runs), "all clients")
        time.sleep(2 * INTERVAL_SECONDS)
        results = {}
        for script, (master, stdout, filler) in zip(scripts, runs, strict=True):
            assert master.stderr is not None
            results[script.name] = stdout.read()[filler:], master.stderr.read(), master.wait(LIMIT_SECONDS)
    assert results == expected(scripts)


def test_script_larger_than_a_pipe(tmp_path: Path) -> None:
    """The first answers block until gossip would be overdue.

    The writer is not starved, since one that gets no CPU for `PAUSE_SECONDS` has paused. test_gossip_hold.py tests a
    writer that is late by less.
    """
    value = "v" * 1000
    script = tmp_path / "script"
    script.write_text(
        f"joinServer 0\njoinServer 1\njoinClient 10 0\njoinClient 11 1\nput 10 a {value}\n"
        + "get 10 a\n" * 100
        + "".join(f"put 11 key{number} {value}\n" for number in range(500))
        + "get 11 a\n"
    )
    with (
        subprocess.Popen(["cat", script], stdout=subprocess.PIPE) as writer,
        subprocess.Popen(command(), stdin=writer.stdout, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as master,
    ):
        assert master.stdout is not None
        wait_for(master.stdout.fileno(), select.POLLIN, LIMIT_SECONDS)
        time.sleep(2 * INTERVAL_SECONDS)
        stdout, stderr = master.communicate(timeout=LIMIT_SECONDS)
    assert (stdout.decode().replace(value, "v"), stderr) == ("a:v\n" * 100 + "a:ERR_KEY\n", b"")


def fill(pipe: int) -> int:
    """Write to a pipe until it is full, and return the number of bytes."""
    written = 0
    os.set_blocking(pipe, False)
    with suppress(BlockingIOError):
        while True:
            written += os.write(pipe, bytes(4096))
    os.set_blocking(pipe, True)
    return written


def runs_with_clients() -> int:
    """Count the runs of this process that have started a client. A title ends with the run's directory."""
    found = titles(*descendants(os.getpid())).values()
    return len({title.split()[-1] for title in found if title.startswith("daadkvs client")})
