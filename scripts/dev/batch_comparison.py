"""Compare batched and sequential runs of the store as it is now, before `make checksums` allows batches for it.

This finds an edit that batches skip only if one of the random scripts shows it.
"""

import subprocess
import tempfile
from collections.abc import Iterator
from itertools import zip_longest
from random import Random

from control.batches import guard
from node.protocol.batches.planner import EARLY_LINES
from scripts.dev.driver import TRACEBACK, Result, run
from scripts.dev.random_scripts import random_script
from tools.workload import FIRST_CLIENT, Sizes, Workload, WorkloadPlan

SERVERS, CLIENTS = 3, 4

PADDING = b"\n" * EARLY_LINES
"""After this, even the first commands of a script can form a batch."""


def find_difference() -> str | None:
    """Describe the first script that fails, or that batches change, and save it in a temporary file."""
    for script in _scripts():
        if problem := _compare(script):
            with tempfile.NamedTemporaryFile(prefix="batches-", suffix=".txt", delete=False) as file:
                file.write(script)
            return f"{file.name}: {problem}"
    return None


def _scripts() -> Iterator[bytes]:
    yield PADDING + _workload(seed=0, keys=4, value_size="1-100")
    yield PADDING + _workload(seed=1, keys=40, value_size="16:20,5000:1")
    yield PADDING + _with_numbers(_workload(seed=2, keys=4, value_size="1"))
    yield PADDING + b"".join(random_script(Random(0), 400))  # with unusual keys, and lines that fail


def _workload(seed: int, keys: int, value_size: str) -> bytes:
    """Return a script with moves, partitions and kills. It prints all clocks and siblings before each stabilize."""
    plan = WorkloadPlan(
        operations=600,
        servers=SERVERS,
        clients=CLIENTS,
        topology="full",
        reads=0.5,
        keys=keys,
        distribution="uniform",
        value_size=Sizes(value_size),
        stabilize_every=100,
        partition_every=40,
        kill_every=120,
        move_every=8,
        seed=seed,
    )
    nodes = (*range(SERVERS), *range(FIRST_CLIENT, FIRST_CLIENT + CLIENTS))
    versions = "".join(f"versions {node}\n" for node in nodes)
    return "\n".join(Workload(plan).lines()).replace("stabilize", f"{versions}stabilize").encode()


def _with_numbers(script: bytes) -> bytes:
    """Give the values, which are digits, a sign. A changed store may compute with numbers."""
    lines = (b" +".join(line.rsplit(b" ", 1)) if line.startswith(b"put") else line for line in script.split(b"\n"))
    return b"\n".join(lines)


def _compare(script: bytes) -> str | None:
    try:
        sequential = run(script, "--gossip-interval=0", "--no-pipeline")
        if not sequential.stdout or TRACEBACK.decode() in sequential.stderr:
            return f"the store fails even with --no-pipeline:\n{sequential.stderr[:2000].rstrip()}"
        batched = run(script, "--gossip-interval=0", environment={guard.OVERRIDE: "1"})
    except subprocess.TimeoutExpired as error:
        return f"the run did not end within {error.timeout:g} s"
    for one, other in zip_longest(_outcome(sequential), _outcome(batched), fillvalue="nothing more"):
        if one != other:
            return (
                "batches change what this script prints\n"
                f"  with --no-pipeline: {one:.100}\n  with {guard.OVERRIDE}=1: {other:.100}"
            )
    return None


def _outcome(result: Result) -> list[str]:
    stdout = result.stdout.decode("utf-8", "backslashreplace")
    return [*stdout.split("\n"), *result.errors, f"exit status {result.status}"]
