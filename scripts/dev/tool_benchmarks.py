"""What the tools cost on the ordinary inputs that are hardest for them.

Each *shape* writes such an input, and returns the command that reads it. The command's CPU time is measured in
*yardsticks*: the CPU time of a Python that imports rpyc and msgpack, in the same run.
"""

import json
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from random import Random
from typing import NamedTuple

from scripts.dev.driver import ROOT
from scripts.dev.measure import Row, alternate, cluster, prints, puts, run_script

YARDSTICK = (sys.executable, "-P", "-c", "import rpyc, msgpack")

_MEASURE = """
import json, resource, subprocess, sys
status = subprocess.run(sys.argv[1:], stdout=subprocess.DEVNULL).returncode
used = resource.getrusage(resource.RUSAGE_CHILDREN)
print(json.dumps([status, used.ru_utime + used.ru_stime, used.ru_maxrss / 1024]))
"""
"""Prints the fields of `Usage`. It runs in a small process, because Linux includes the parent's memory in a child's."""


class Usage(NamedTuple):
    """The exit status of a command, its CPU time, and the peak memory of its largest process."""

    status: int
    seconds: float
    megabytes: float


class Shape(NamedTuple):
    """A kind of input for a tool, and the limits on what it may cost."""

    name: str
    prepare: Callable[[Path, int], list[str]]
    """Writes an input of some size into a folder, and returns the command."""
    size: int
    yardsticks: float
    status: int = 0
    megabytes: float | None = None


def usage(command: Sequence[str]) -> Usage:
    """Run a command, and discard its output."""
    done = subprocess.run([sys.executable, "-I", "-c", _MEASURE, *command], stdout=subprocess.PIPE, check=True)
    return Usage(*json.loads(done.stdout))


def _tool(name: str, *arguments: object) -> list[str]:
    return [sys.executable, str(ROOT / "scripts" / f"{name}.py"), *map(str, arguments)]


def _distinct_puts(count: int) -> str:
    return cluster(5, 5) + puts(count, count, 16, 5)


# -- shapes --------------------------------------------------------------------------------------------------


def _outcomes(ending: str, folder: Path, size: int) -> list[str]:
    (folder / "script").write_text(_distinct_puts(size) + ending)
    return _tool("outcomes", folder / "script")


def _outcomes_of_one_key(folder: Path, size: int) -> list[str]:
    client = partial(Random(0).randrange, 100, 105)
    pairs = (f"put {client()} k {number}\nget {client()} k\n" for number in range(size // 2))
    return _outcomes("".join(pairs), folder, 0)


def _grade(folder: Path, keys: int, stores: int, check: str = "", is_sorted: bool = True) -> list[str]:
    """Grade a program whose stores are right before stabilize, and are each missing a key after it."""
    rng = Random(0)
    reads = "".join(f"printStore {number % 5}\n" for number in range(stores))
    lines = [f"k{number}:{number:08d}{'v' * 8}\n" for number in range(keys)]
    before = [lines[number % 5 :: 5] for number in range(stores)]
    after = [rng.sample(lines, keys - 1) for _ in range(stores)]
    ordered = (sorted(store, key=lambda line: line.split(":")) for store in before + after)
    printed = ordered if is_sorted else (rng.sample(store, len(store)) for store in ordered)
    (folder / "printed").write_text("".join(line for store in printed for line in store))
    (tests := folder / "tests").mkdir()
    (tests / "shape.txt").write_text(f"{_distinct_puts(keys)}{reads}stabilize\n{reads}")
    if check:
        (tests / "tests.toml").write_text(f'[defaults]\ncheck = "{check}"\n')
    program = shlex.join(["sh", "-c", 'cat > /dev/null; cat "$0"', str(folder / "printed")])
    return _tool("grade", tests, "--master", program, "--no-namespaces", "--runs=1", "--fail-under=100")


def _grade_row(folder: Path, stores: int, check: str = "") -> list[str]:
    return _grade(folder, 100, stores, check)


def _check(folder: Path, size: int) -> list[str]:
    run_script(_distinct_puts(size) + "stabilize\n", f"--history={folder / 'history'}")
    return _tool("check", folder / "history")


def prepare_report(folder: Path, size: int) -> list[str]:
    """Trace a run with every kind of fault, and return the command that writes report.html into the folder."""
    faults = ("--partition-every=60", "--kill-every=60", "--move-every=30", "--stabilize-every=150")
    generate = _tool("generate", f"--operations={size}", "--servers=6", "--clients=8", *faults)
    script = subprocess.run(generate, capture_output=True, text=True, check=True).stdout
    run_script(script, "--gossip-interval=1", f"--trace={folder / 'trace'}")
    return _tool("report", folder / "trace", "-o", folder / "report.html")


_stores = partial(_grade, stores=5)

SHAPES = {
    "outcomes": [
        Shape("{} puts and a store", partial(_outcomes, prints(1)), 40, 10, status=1),
        Shape("{} puts and 10 stores", partial(_outcomes, f"{prints(5)}stabilize\n{prints(5)}"), 300, 15, status=1),
        Shape("{} puts and a kill", partial(_outcomes, f"killServer 4\nstabilize\n{prints(4)}"), 200, 15, status=1),
        Shape("{} puts and gets of one key", _outcomes_of_one_key, 10_000, 120, status=1),
    ],
    "grade": [
        Shape("10 stores of {} keys, by the guarantees", partial(_stores, check="guarantees"), 1000, 15, status=1),
        Shape("10 unsorted stores of {} keys", partial(_stores, check="guarantees", is_sorted=False), 1000, 25, 1),
        Shape("10 stores of {} keys, line by line", _stores, 300, 20, status=1),
        Shape("twice {} stores in a row, by the guarantees", partial(_grade_row, check="guarantees"), 20, 12, status=1),
        Shape("twice {} stores in a row, line by line", _grade_row, 20, 30, status=1),
    ],
    "check": [Shape("{} puts to distinct keys", _check, 200_000, 50, megabytes=300)],
    "report": [Shape("{} operations with faults", prepare_report, 10_000, 50)],
}
"""Tool -> its shapes. A shape's size fills the gap in its name."""


# -- measuring -----------------------------------------------------------------------------------------------


def measure_tool(tool: str) -> list[Row]:
    """Measure a tool on each of its shapes."""
    return [row for shape in SHAPES[tool] for row in measure_shape(tool, shape)]


def measure_shape(tool: str, shape: Shape, times: int = 3) -> list[Row]:
    """Measure a shape's CPU time, and its memory if that has a limit. Raises RuntimeError if the tool fails."""
    name = f"{tool} of {shape.name.format(f'{shape.size:,}')}"
    peaks = []

    def run(command: list[str]) -> float:
        status, seconds, megabytes = usage(command)
        if status != shape.status:
            raise RuntimeError(f"{name}: the exit status is {status}, not {shape.status}")
        peaks.append(megabytes)
        return seconds

    with tempfile.TemporaryDirectory(prefix="daadkvs-bench-") as folder:
        command = shape.prepare(Path(folder), shape.size)
        seconds, yardstick, ratio = alternate(partial(run, command), lambda: usage(YARDSTICK).seconds, times)
    rows = [Row(name, f"{seconds:.2f} s", f"{yardstick * 1e3:.0f} ms", ratio, "yardsticks", shape.yardsticks)]
    if shape.megabytes:
        rows.append(Row(f"{name}: memory", f"{max(peaks):.0f} MB", "", max(peaks), "MB", shape.megabytes))
    return rows
