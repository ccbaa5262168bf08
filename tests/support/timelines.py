"""Helpers for tests that run a script and examine its timeline."""

from pathlib import Path

from base.diagnostics.tracing import read_run
from scripts.dev.driver import ROOT, run
from tools.report.builder import build_timeline
from tools.report.timeline import RunTimeline, TimelineOperation

CONFLICTS = """\
joinServer 0
joinServer 1
joinServer 2
joinClient 10 0
joinClient 11 1
joinClient 12 2
put 10 colour red
put 11 colour green
put 12 colour blue
breakConnection 10 0
createConnection 10 2
put 10 colour white
put 11 shape round
"""
"""Three concurrent writes that never meet. The fourth follows red (same client) and blue (same server)."""

CLOCK_ONLY = ROOT / "tests/promises/stored/914c0bb/trace"
"""A trace in which a server hears of a write only through a clock, because release 0.4.0 dropped losing writes."""

CARTS = """\
joinServer 0
joinServer 1
joinClient 10 0
joinClient 11 1
put 10 cart tea
stabilize
put 10 cart milk
stabilize
put 10 cart jam
put 11 cart egg
stabilize
get 10 cart
killServer 1
joinServer 1
joinServer 2
stabilize
put 10 cart jam+egg
stabilize
"""
"""An overwrite, a conflict that survives a restart and reaches a new server in one delta, and its resolution."""


def traced(script: str, folder: Path, *options: str) -> tuple[RunTimeline, list[str], list[str]]:
    """Run a script with tracing, and return its timeline, output lines and error lines."""
    result = run(script, "--gossip-interval", "0", "--trace", str(folder), *options)
    return build_timeline(read_run(folder)), result.stdout.decode().splitlines(), result.stderr.splitlines()


def process_index(timeline: RunTimeline, name: str) -> int:
    return timeline.processes.index(name)


def operation_at(timeline: RunTimeline, line: int) -> TimelineOperation:
    (found,) = [op for op in timeline.operations if op.line == line]
    return found
