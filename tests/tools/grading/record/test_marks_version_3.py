"""The marks in a record of release 0.12.0 keep their meaning."""

import json
from pathlib import Path

from scripts.dev.driver import ROOT
from tools.grading.judging.marking import Alignment, RerunLimit
from tools.grading.record.record_file import read_record

STORED = ROOT / "tests" / "promises" / "stored" / "record-3-reruns.json"
"""Release 0.12.0 wrote it for a program that loses its puts, and omits an answer in the third of four tests."""


def read_changed(tmp_path: Path, change) -> tuple:
    data = json.loads(STORED.read_text())
    change(data["works"][0])
    (tmp_path / "record").write_text(json.dumps(data))
    return read_record(tmp_path / "record", Path(), []).works


def test_kept_result_is_converted_too(tmp_path: Path) -> None:
    (work,) = read_changed(tmp_path, lambda work: work.update(kept=work["result"]))
    assert work.kept.tests == work.result.tests


def test_answer_with_rivals_is_only_the_closest_match(tmp_path: Path) -> None:
    """Release 0.11.0 wrote this field, and 0.12.0 and 0.13.0 carried it along."""

    def add_rivals(work: dict) -> None:
        work["kept"] = work["result"]
        for runs in work["result"]["tests"][2:]:
            tie = {"line": 4, "text": "get 5 a", "expected": ["a:b"], "got": "", "rivals": [3]}
            runs["marks"][0] |= {"differences": [tie], "startup_error": "End of stderr: no"}

    (work,) = read_changed(tmp_path, add_rivals)
    assert [runs.marks[0].alignment for runs in work.kept.tests[2:]] == [Alignment.MISALIGNED, Alignment.AMBIGUOUS]
    assert work.kept.tests == work.result.tests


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
