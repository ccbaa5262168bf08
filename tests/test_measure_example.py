"""examples/measure.py, the program of docs/measure-the-store.md."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from support.sources import copy_sources, edit

from scripts.dev.driver import LIMIT_SECONDS, ROOT
from storage import SLACK_BYTES

WITH_FEWER_POINTS = """
import json, measure
vars(measure).update(SERVERS=[4], INTERVALS=[0.02], LOSSES=[20], READS=6, PUTS=[10, 600], REPEATS=1)
measure.main()
lines = [(plot.get_label(), line) for plot in measure.pyplot.gcf().axes for line in plot.lines]
print(json.dumps({f"{plot} {line.get_label()}": line.get_xydata().tolist() for plot, line in lines}))
"""


@pytest.mark.long
def test_copy_measures_an_edited_store(tmp_path: Path) -> None:
    """The edit makes stabilize pull in both directions over each link of its tree."""
    pytest.importorskip("matplotlib")
    copy_sources(tmp_path)
    shutil.copy(ROOT / "examples" / "measure.py", tmp_path)
    edit(tmp_path / "node" / "protocol" / "stabilize.py", " if has_updates(one, server)]", "]")
    command = [sys.executable, "-c", WITH_FEWER_POINTS]
    environment = {"HOME": str(tmp_path), "MPLBACKEND": "agg"}  # and no forced batches
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=LIMIT_SECONDS)
    assert done.returncode == 0, done.stderr
    curves = json.loads(done.stdout.splitlines()[-1])
    assert [curves[f"M {topology}"] for topology in ("mesh", "ring", "chain")] == [[[4, 12]]] * 3
    (few, _), (many, _) = curves["R distinct keys"]
    assert few < 600 * 100 / 1e6 < many
    assert len(curves) == 12 and all(curves.values())
    assert (tmp_path / "measure.png").read_bytes().startswith(b"\x89PNG")


def test_page_gives_the_threshold_of_compaction() -> None:
    page = (ROOT / "docs" / "measure-the-store.md").read_text("utf-8")
    assert re.findall(r"plus\s(\d+)\sKiB", page) == [str(SLACK_BYTES >> 10)]
