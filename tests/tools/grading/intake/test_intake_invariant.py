"""After each run of a term, every student has one row with their newest work's mark, or the run changed nothing.

support/terms.py has the generator and the oracle. No process is started. With `-s`, the tests print how often the
teacher was asked.
"""

import os
import zipfile
from collections import Counter
from pathlib import Path
from random import Random

import pytest
from support import record_runs
from support.cases import case
from support.grades import hand_in
from support.record_runs import contents, rows_of
from support.terms import KINDS, Oracle, Term

from tools.grading.intake.accounts import UnclearNamesError
from tools.grading.judging.marking import Mark
from tools.grading.record.recorded_submission import result_to_record
from tools.grading.results.scoring import CaseResult, result_of

pytestmark = pytest.mark.long

TEST = case(record_runs.SCRIPT, points=100)


def judge(submission, test):
    """Run a master if there is one, and else the only program, as the grader does."""
    origin, programs = submission.origin, {}
    for file in [origin] if origin.is_file() else origin.rglob("*.*"):
        if file.suffix == ".zip":
            with zipfile.ZipFile(file) as archive:
                programs |= {f"{file}/{name}": archive.read(name) for name in archive.namelist() if ".py" in name}
        elif file.suffix == ".py":
            programs[str(file)] = file.read_bytes()
    texts = {text for name, text in programs.items() if name.endswith("/master.py")} or {*programs.values()}
    if len(texts) != 1:
        return result_to_record(submission, result_of(submission.ungraded("no single program"), [], [test]))
    tests = [CaseResult(test, 1, (Mark(False, int(min(texts).split()[-1]), 100),), 0)]
    return result_to_record(submission, result_of(submission, tests, [test]))


def grade(paths, roster, platform):
    return record_runs.run(Path(), paths, TEST, roster, {"csv": "marks.csv"}, judge=judge, platform=platform)


def run_term(term, repeats_option, counts):
    """The teacher answers truthfully, and may keep `--platform canvas` in the command for all later downloads."""
    oracle, roster, kept, log = Oracle(term), "class.csv" * term.has_export, None, []
    for run in term.runs(7):
        before = contents(Path())
        log.append(f"{run.form}: {' '.join(map(str, run.paths))}")
        counts["runs"] += 1
        try:
            outcome = grade(run.paths, roster, kept if run.answer == kept else None)
        except UnclearNamesError as error:
            assert contents(Path()) == before
            log += error.args
            counts.update(["questions", f"after {run.form}"])
            kept = "canvas" if repeats_option and run.answer == "canvas" else kept
            outcome = grade(run.paths, roster, run.answer)
        log += [*outcome.warnings, *outcome.attention]
        oracle.note(run)
        is_group_listed = any("may be one group" in entry for entry in outcome.attention)
        try:
            oracle.check([float(row[1]) if row[1] else None for row in rows_of(Path("marks.csv"))[2:]], is_group_listed)
        except AssertionError as error:
            error.add_note("\n".join([os.getcwd(), *log, Path("marks.csv").read_text()]))
            raise
    counts["terms with a question"] += any("--platform none" in line for line in log)


@pytest.mark.parametrize("has_export", [False, True], ids=["without export", "with export"])
@pytest.mark.parametrize("kind", KINDS)
def test_every_student_has_one_row_with_the_newest_mark(tmp_path, monkeypatch, request, kind, has_export):
    counts = Counter()
    for seed in range(request.config.getoption("seeds") * (20 if request.config.getoption("search") else 1) // 2):
        monkeypatch.chdir(hand_in(tmp_path / str(seed), {}))
        counts["terms"] += 1
        run_term(Term(Random(f"{seed} {kind} {has_export}"), kind, has_export), seed % 2, counts)
    print(f"\n{kind}, {has_export=}: {dict(counts)}")
