"""The clocks of puts are read from the traces of every release."""

import json
from pathlib import Path

import pytest

from base.diagnostics.tracing import read_run
from scripts.dev.driver import ROOT
from tools.report.builder import build_timeline

MOVED = sorted(ROOT.glob("tests/promises/stored/*/moved"))


@pytest.mark.parametrize("folder", MOVED, ids=lambda folder: folder.parent.name)
def test_puts_have_the_clocks_that_their_release_gave_them(folder: Path) -> None:
    rebuilt = {
        str(write.timestamp): [[*replica, counter] for replica, counter in write.clock.entries]
        for write in build_timeline(read_run(folder / "trace")).writes
    }
    assert rebuilt == json.loads((folder / "written.json").read_text())
