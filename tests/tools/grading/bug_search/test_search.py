"""The search doesn't shrink a reliable failure into a flaky one."""

from __future__ import annotations

from pathlib import Path

import pytest

from rpc.process_table import HAS_PROC
from tools.grading.bug_search.runner import TrialRunner
from tools.grading.bug_search.search import BugSearch
from tools.grading.settings import CaseSettings
from tools.grading.submissions import Submission
from tools.grading.suite import make_case
from tools.grading.workers import Workers

pytestmark = pytest.mark.skipif(not HAS_PROC, reason="the sandbox requires Linux")

FLAKY = """
script=$(cat)
case $script in *stabilize*) exit 1 ;; esac
runs="$1/$(echo "$script" | cksum)"
echo >> "$runs"
test $(($(wc -l < "$runs") % 3)) = 0
"""
"""Always crashes on a stabilize. On any other script, it crashes twice and then works once."""


def test_flaky_script_is_rejected(tmp_path: Path) -> None:
    program = Submission("flaky", command=("/bin/sh", "-c", FLAKY, "sh", str(tmp_path)))
    settings = CaseSettings(check="guarantees")
    with Workers(1, isolate=False) as workers:  # Isolation would discard the program's count of its runs.
        search = BugSearch(TrialRunner(program, workers, 1), settings, 600, lambda *_: None)
        search.run_suite([make_case("test", [b"joinServer 0", b"joinServer 1", b"stabilize"], settings)])
    (finding,) = search.findings.values()
    assert b"stabilize" in finding.trial.case.script
    assert (finding.reproduced, finding.repetitions) == (10, 10)
    assert any(tmp_path.iterdir()), "no flaky script was tried"
