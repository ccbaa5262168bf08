"""The clocks of puts are read from the traces of every release."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from rpc.tracing import read_run
from tools.dev.driver import ROOT
from tools.report.executed import read_executed
from vector_clock import clock_of

MOVED = sorted(ROOT.glob("tests/promises/stored/*/moved"))


@pytest.mark.parametrize("folder", MOVED, ids=lambda folder: folder.parent.name)
def test_puts_have_the_clocks_that_their_release_gave_them(folder: Path) -> None:
    rebuilt = {
        str(timestamp): [[*replica, counter] for replica, counter in clock_of(result.version).entries]
        for events in read_run(folder / "trace").values()
        for event in events
        if event.name == "executed"
        for timestamp, _, result in read_executed(event.details)
        if not isinstance(result, bytes | str)
    }
    assert rebuilt == json.loads((folder / "written.json").read_text())
