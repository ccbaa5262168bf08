"""The master copes with garbage, overlong lines and unusual kinds of standard input."""

import os
import re
import subprocess
import sys
import threading
from pathlib import Path
from random import Random

import pytest
from support import tiers
from support.background import read_line, running
from support.lone_server import MIB

from base.system.process_table import memory
from control.language import grammar
from scripts.dev import fuzz
from scripts.dev.driver import LIMIT_SECONDS, MasterProcess, command, run, run_directory, wait_until

LINES = 20_000
"""The number of fuzzed lines. `scripts/fuzz.py` does a million."""


@pytest.mark.long
def test_parser_agrees_with_reference() -> None:
    assert fuzz.fuzz(LINES, seed=1) == LINES


def mixed_script(random: Random, count: int) -> tuple[bytes, bytes, list[int]]:
    """Mix garbage with puts and gets. Return the script, its output and the numbers of its invalid lines."""
    lines = [b"joinServer 0", b"joinClient 7 0", b"joinClient 12 0"]
    printed, bad = [], []
    store: dict[bytes, bytes] = {}
    while len(lines) < count:
        key = b"k%d" % random.randrange(50)
        good = random.choice((b"put 7 %s %d" % (key, len(lines)), b"get 12 " + key, b"put 12 %s x" % key))
        line = good if random.random() < 0.4 else fuzz.random_line(random)
        line = line.replace(b"\r", b"")
        meant = fuzz.reference_parse(line.rstrip(b"\x1a"))
        is_valid = isinstance(meant, grammar.Command | grammar.Inspection)
        if is_valid and not (meant.name in ("put", "get") and meant.ids[0] in (7, 12)):
            continue  # whether it fails would depend on the cluster's state
        lines.append(line)
        if meant == fuzz.ERROR:
            bad.append(len(lines))
        elif isinstance(meant, grammar.Command) and meant.name == "put":
            store[meant.key] = meant.value
        elif isinstance(meant, grammar.Command):
            printed.append(meant.key + b":" + store.get(meant.key, b"ERR_KEY") + b"\n")
    return b"\n".join(lines) + b"\n", b"".join(printed), bad


@pytest.mark.long
@tiers.parametrize("options", ci=[()], search=[("--no-pipeline",)], ids=str)
def test_valid_lines_run_between_garbage(options: tuple[str, ...]) -> None:
    script, printed, bad = mixed_script(Random(5), 3_000)
    result = run(script, "--gossip-interval", "0", *options)
    assert result.status == 1
    assert result.stdout == printed
    errors = [error for error in result.errors if not error.startswith("warning: line ")]
    numbers = [re.match(r"error: line (\d+): .", error) for error in errors]
    assert [int(number[1]) for number in numbers if number] == bad
    assert all(numbers)
    assert len(bad) > 500 and printed.count(b"\n") > 300


@pytest.mark.long
def test_endless_line_uses_bounded_memory() -> None:
    with MasterProcess() as master:
        master.do("joinServer 0\njoinClient 5 0")
        before = memory(master.process.pid, "VmHWM")
        for _ in range(300):
            master.process.stdin.write(b"put 5 k " + b"x" * MIB)
        master.process.stdin.flush()
        grown = memory(master.process.pid, "VmHWM") - before
        stdout, (error,) = master.do("\nput 5 k v\nget 5 k")
        assert stdout == b"k:v\n" and len(error) < 200
        assert grown < 2.5 * grammar.MAX_LINE


def test_unreadable_stdin(tmp_path: Path) -> None:
    with (tmp_path / "written").open("wb") as only_written:
        done = subprocess.run(command(), stdin=only_written, capture_output=True, timeout=LIMIT_SECONDS, check=False)
    assert (done.stdout, done.returncode) == (b"", 1)
    assert done.stderr == b"error: standard input: Bad file descriptor\n"


def test_non_blocking_stdin() -> None:
    """Some programs leave it in this state: reading fails with EAGAIN instead of blocking."""
    reader, writer = os.pipe()
    os.set_blocking(reader, False)
    with running(command(), stdin=reader, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        os.close(reader)
        wait_until(lambda: run_directory(process.pid), "the start")
        os.write(writer, b"joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n")
        assert read_line(process.stdout.fileno()) == b"k:v\n"
        os.write(writer, b"get 5 l")
        os.close(writer)
        assert process.communicate(timeout=LIMIT_SECONDS) == (b"l:ERR_KEY\n", b"")
        assert process.returncode == 0


def test_binary_scripts(tmp_path: Path) -> None:
    """The start of an executable, NUL bytes and a named pipe."""
    executable, pipe = tmp_path / "executable", tmp_path / "pipe"
    with open(sys.executable, "rb") as python:
        executable.write_bytes(python.read(64 * 1024))
    os.mkfifo(pipe)
    feeder = threading.Thread(target=lambda: pipe.write_bytes(b"joinServer 0\0\njoinServer 0\nprintStore 0"))
    feeder.daemon = True  # it blocks forever if the master doesn't open the pipe
    feeder.start()
    result = run(b"\0\0\n\0", str(executable), str(pipe), "-")
    feeder.join(LIMIT_SECONDS)
    assert (result.stdout, result.status) == (b"", 1)
    assert all(error.startswith("error: ") and error.isprintable() and len(error) < 300 for error in result.errors)
    assert [error for error in result.errors if str(pipe) in error] == [
        f"error: {pipe}: line 1: joinServer: not an id: 0\\x00 (an id is a number of 1 to 18 digits)"
    ]
    assert [error for error in result.errors if error.startswith("error: line")] == [
        "error: line 1: unknown command: \\x00\\x00",
        "error: line 2: unknown command: \\x00",
    ]
