"""Make short scripts form batches, and check that they have."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from base.diagnostics.tracing import count_batches
from node.protocol.batches.planner import EARLY_LINES
from scripts.dev.driver import MasterProcess, Result, run

PADDING = "\n" * EARLY_LINES
"""In a script that starts with this, any two consecutive puts or gets form a batch."""


@contextmanager
def expecting_a_batch(trace: Path | None = None) -> Iterator[str]:
    """Yield the option that traces a run, and assert afterwards that the run has formed a batch."""
    with TemporaryDirectory() as temporary:
        folder = trace or Path(temporary)
        yield f"--trace={folder}"
        assert count_batches(folder), "no batch was formed"


def run_batched(script: str | bytes, *options: str) -> Result:
    with expecting_a_batch() as traced:
        return run(script, traced, *options)


@contextmanager
def batching_master(*options: str, trace: Path | None = None) -> Iterator[MasterProcess]:
    """Start a master that has read the padding, and must form a batch."""
    with expecting_a_batch(trace) as traced, MasterProcess(traced, *options) as master:
        master.do(PADDING)
        yield master
