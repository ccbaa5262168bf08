"""The marks in a record of release 0.12.0 keep their meaning."""

from pathlib import Path

from scripts.dev.driver import ROOT
from tools.grading.judging.marking import Alignment, RerunLimit
from tools.grading.record.record_file import read_record

STORED = ROOT / "tests" / "promises" / "stored" / "record-3-reruns.json"
"""Release 0.12.0 wrote it for a program that loses its puts, and omits an answer in the third of four tests."""


def test_flags_become_states() -> None:
    (work,) = read_record(STORED, Path(), []).works
    marks = [runs.marks[0] for runs in work.result.tests]
    assert [(mark.alignment, mark.rerun_limit) for mark in marks] == [
        (Alignment.CONFIRMED, None),
        (Alignment.AMBIGUOUS, RerunLimit.SKIPPED),
        (Alignment.MISALIGNED, None),
        (Alignment.ASSUMED, None),
    ]
    assert [difference.got for difference in marks[2].differences] == ["a:ERR_KEY", ""]
