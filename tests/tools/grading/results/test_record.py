"""The invariant of the record: after any history, the outputs are those of a first run on everyone's latest work.

The exceptions are hand marks, kept marks and grades that were changed in Canvas, for which the test has its own model.
A submission here is the output that its program would print, so no process is needed. test_outputs.py runs programs.
"""

from __future__ import annotations

import csv
import json
import os
import shutil
import tempfile
from collections.abc import Collection
from contextlib import chdir, suppress
from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule, run_state_machine_as_test
from support.cases import case
from support.grades import hand_in

from control.output_paths import OutputError
from tools.grading.intake.downloads import find_sources
from tools.grading.intake.roster import read_roster
from tools.grading.intake.submissions import Fault, Submission
from tools.grading.judging.case import Case
from tools.grading.judging.marking import mark
from tools.grading.results.gradebook import Gradebook
from tools.grading.results.grading_run import GradingRun
from tools.grading.results.outputs import GradeOutputs
from tools.grading.results.record import stamp_of
from tools.grading.results.recorded_submission import RecordedResult, result_to_record
from tools.grading.results.scoring import CaseResult, result_of
from tools.grading.running.program import RunResult

IDS = {"ann": 101, "bob": 102, "cy": 103, "dan": 104}
NAMES = ["Ann Lee", "Ann Lee", "ann lee", "=Zoë", "007"]
SCORES = {"right": 1.0, "fair": 0.75, "poor": 0.25, "empty": 0.0, "broken": None}
LAYOUTS = {"flat": "in/{0}/master", "kvs": "in/{0}/kvs/master", "canvas": "in/all/{0}_{1}_9{1}_master"}
OUTPUTS = {"csv": "marks.csv", "json": "data/marks.json", "tap": "pages/marks.tap", "gradebook": "upload.csv"}

people = st.sampled_from(sorted(IDS))
runs = {
    "chosen": st.none() | st.sets(people, min_size=1),
    "roster": st.sampled_from(["export.csv", "class.csv", ""]),
    "extras": st.sets(st.sampled_from(["csv", "tap"])),
    "folder": st.sampled_from([".", "in", ".."]),
}


class Killed(BaseException):
    """Stands for SIGKILL."""


def judge(submission: Submission, test: Case) -> RecordedResult:
    """Mark a file that says whose it is and how good. Extra answers cost points, and need no diagram."""
    owner, quality, _ = (submission.origin / "master").read_text().split()
    submission, tests = replace(submission, built=owner), []
    if quality in ("empty", "broken"):
        submission = replace(submission, problem=quality, fault=Fault.EMPTY if quality == "empty" else Fault.SUBMISSION)
    else:
        run = RunResult(b"a:b\n" * int(8 - 4 * SCORES[quality]), b"", "ended")
        tests = [CaseResult(test, 1, (mark(test, run),), 0)]
    return result_to_record(submission, result_of(submission, tests, [test]))


def run(
    top: Path, paths: list[Path], test: Case, roster: str, forms: Collection[str], finished: int = 99
) -> tuple[str, set[str]]:
    """Grade as scripts/grade.py does, up to *finished* submissions. Return the teacher's list and who was graded."""
    top = Path(os.path.relpath(top))
    students = read_roster(top / roster) if roster else None
    files = {form: str(top / path) for form, path in OUTPUTS.items() if form in forms}
    pages = top / "pages" if "tap" in forms else None
    paths = [Path(os.path.relpath(path)) for path in paths]
    course = GradingRun(
        GradeOutputs(files, pages, stamp_of(top / "tests", [], [test]), paths, None, []), [test], students
    )
    with tempfile.TemporaryDirectory() as scratch:
        sheet, due = course.plan(find_sources(paths, Path(scratch), course.sources()))
        course.check(sheet)
        results = {position: judge(submission, test) for position, submission in enumerate(due[:finished])}
    gradebook = Gradebook(students, 1) if "gradebook" in forms else None
    sheet, errors = course.finish(results, gradebook, False, lambda _: None)
    assert errors == []
    return "\n".join(sheet.attention()), {result.built for result in results.values()}


def contents(top: Path) -> dict[str, bytes]:
    return {str(path.relative_to(top)): path.read_bytes() for path in top.rglob("*") if path.is_file()}


def rows_of(path: Path) -> list[list[str]]:
    text = path.read_text("utf-8-sig")
    return [
        *csv.reader(text.splitlines(), delimiter=text[text.index("submission") + 10] if "submission" in text else ",")
    ]


class Semester(RuleBasedStateMachine):
    """A teacher, four students and Canvas."""

    def __init__(self) -> None:
        super().__init__()
        self.root = Path(tempfile.mkdtemp()).resolve()
        self.top = self.root / "course"
        self.numbers = count(1)
        self.test = self.new_test()
        self.handed_in: dict[str, str] = {}  # the content of each student's file
        self.seen: dict[str, str] = {}  # the same, when it was last given to a run
        self.unfinished: set[str] = set()
        self.judged: dict[str, float] = {}  # the last score that the tests gave
        self.by_hand: dict[str, tuple[float, str]] = {}  # with the content that it is for, or "" for none
        self.shown: dict[str, tuple[str, str]] = {}  # the student and the content in each row of the CSV file
        self.is_edited = False  # the tests, since the last run
        self.written: dict[str, float | None] = {}  # the score in each row
        self.edits: dict[str, tuple[float | None, str]] = {}  # the hand marks that no run has read yet
        self.is_repeat = False  # The killed run may have been the one to report something.
        self.canvas = dict.fromkeys(IDS, "")
        self.entered: dict[str, float] = {}  # the last mark that went into an upload
        self.overruled: set[str] = set()  # the teacher's grades that an upload has replaced

    def teardown(self) -> None:
        shutil.rmtree(self.root)

    def new_test(self) -> Case:
        return case(
            b"joinServer %d\njoinServer 0\njoinClient 999 0\nput 999 a b" % next(self.numbers) + b"\nget 999 a" * 4
        )

    @initialize(
        layout=st.sampled_from(sorted(LAYOUTS)),
        first=st.lists(st.sampled_from(list(SCORES)), min_size=3, max_size=4),
        chosen=runs["chosen"],
        roster=runs["roster"],
        row=st.integers(0, 7),
    )
    def start(self, layout: str, first: list[str], chosen: set[str] | None, roster: str, row: int) -> None:
        """Begin with some marks to lose."""
        self.layout, self.names = layout, {person: person.title() for person in IDS}
        hand_in(self.top, {"tests/one.txt": "", "data/notes": ""})
        self.export()
        for person, quality in zip(IDS, first, strict=False):
            self.upload_work(person, quality)
        self.grade_with_all_outputs(chosen, roster)
        self.mark_by_hand(row, 0.125, ",")

    # -- what people do -------------------------------------------------------------------------------------

    @rule(person=people, quality=st.sampled_from(sorted(SCORES)))
    def upload_work(self, person: str, quality: str) -> None:
        self.handed_in[person] = f"{person} {quality} {next(self.numbers)}"
        hand_in(self.top, {self.file_of(person): self.handed_in[person]})

    @rule(person=people, name=st.none() | st.sampled_from(NAMES))
    def edit_class(self, person: str, name: str | None) -> None:
        """Rename a student, or drop one."""
        self.names = {other: self.names[other] for other in self.names if other != person} | (
            {person: name} if name else {}
        )
        self.export()

    @rule(person=st.none() | people, uploads=st.booleans())
    def use_canvas(self, person: str | None, uploads: bool) -> None:
        """Upload our grades, change one by hand, and export the gradebook."""
        for _, _, login, cell in rows_of(self.top / "upload.csv")[2:] if uploads and self.has("upload.csv") else ():
            if cell and not cell.startswith("9."):
                self.canvas[login] = cell
        if person:
            self.canvas[person] = f"9.{next(self.numbers):02}"
        self.export()

    @precondition(lambda self: self.shown)
    @rule(row=st.integers(0, 7), score=st.sampled_from([None, 0.125, 0.625]), delimiter=st.sampled_from(",;\t"))
    def mark_by_hand(self, row: int, score: float | None, delimiter: str) -> None:
        """Change a score in a spreadsheet, which sorts the rows and respells all numbers."""
        header, *rows = rows_of(self.top / "marks.csv")
        title = [*self.shown][row % len(self.shown)]
        person, content = self.shown[title]
        (cells,) = [cells for cells in rows if cells[0].lstrip("'") == title]
        if not person or self.written[title] == score:
            return
        cells[1] = "" if score is None else str(score)
        self.edits[person] = score, content
        point = "." if delimiter == "," else ","
        with (self.top / "marks.csv").open("w", encoding="utf-8", newline="") as file:
            respelled = [
                [one[0], *(cell.removesuffix(".0").replace(".", point) for cell in one[1:3]), one[3]] for one in rows
            ]
            csv.writer(file, delimiter=delimiter).writerows([header, *sorted(respelled, reverse=True)])

    @precondition(lambda self: self.shown)
    @rule(addition=st.sampled_from(["Guest,1,,\n", "(points),1.0,1.0,,my note\n"]))
    def spoil_the_csv(self, addition: str) -> None:
        good = (self.top / "marks.csv").read_bytes()
        (self.top / "marks.csv").write_bytes(good + addition.encode())
        self.assert_refused([*self.handed_in], "", ["csv", "json"])
        (self.top / "marks.csv").write_bytes(good)

    @rule()
    def edit_the_tests(self) -> None:
        self.test, self.is_edited = self.new_test(), True

    @rule()
    def move_the_course(self) -> None:
        self.top = self.top.rename(self.root / f"course-{next(self.numbers)}")

    @rule(delete=st.integers(0, 3))
    def delete_the_outputs(self, delete: int) -> None:
        if delete < 3:
            return
        shutil.rmtree(self.top / "pages", ignore_errors=True)
        for path in OUTPUTS.values():
            (self.top / path).unlink(missing_ok=True)
        self.seen, self.judged, self.by_hand, self.shown, self.entered, self.edits = {}, {}, {}, {}, {}, {}
        self.unfinished, self.overruled, self.canvas = set(), set(), dict.fromkeys(IDS, "")
        self.export()

    # -- runs -----------------------------------------------------------------------------------------------

    @rule(**runs)
    def grade(self, chosen: set[str] | None, roster: str, extras: set[str], folder: str, finished: int = 99) -> None:
        given = sorted(self.handed_in.keys() & (chosen or IDS) or self.handed_in)
        forms = {"json", *extras, *["gradebook"] * (roster == "export.csv")}
        with chdir(self.top / folder):
            paths, before = self.paths(self.top, given), contents(self.top)
            try:
                attention, graded = run(self.top, paths, self.test, roster, forms, finished)
            except OutputError as error:
                assert self.is_edited and self.judged.keys() - set(given), error
                assert contents(self.top) == before
                return
        self.update_model(given, graded)
        self.compare(given, roster, forms, attention)

    @rule(chosen=runs["chosen"], roster=runs["roster"])
    def grade_with_all_outputs(self, chosen: set[str] | None, roster: str) -> None:
        self.grade(chosen, roster, {"csv", "tap"}, ".")

    @rule(person=people, quality=st.sampled_from(["broken", *SCORES]), roster=runs["roster"])
    def resubmit(self, person: str, quality: str, roster: str) -> None:
        self.upload_work(person, quality)
        self.grade_with_all_outputs({person}, roster)

    @rule(**runs, finished=st.integers(1, 2))
    def interrupt(self, finished: int, **options: Any) -> None:
        self.grade(**options, finished=finished)

    @rule(roster=runs["roster"], writes=st.integers(0, 14))
    def kill_and_repeat(self, roster: str, writes: int) -> None:
        numbers, rename = count(), os.replace

        def rename_or_die(*paths: Path) -> None:
            if next(numbers) == writes:
                raise Killed
            rename(*paths)

        forms = {"json", "csv", "tap", *["gradebook"] * (roster == "export.csv")}
        with suppress(Killed), mock.patch("os.replace", rename_or_die):
            run(self.top, self.paths(self.top, sorted(self.handed_in)), self.test, roster, forms)
        self.is_repeat = True
        self.grade_with_all_outputs(None, roster)
        self.is_repeat = False

    # -- the oracle -----------------------------------------------------------------------------------------

    def update_model(self, given: list[str], graded: set[str]) -> None:
        for person, (score, content) in self.edits.items():
            if score is None:
                self.by_hand.pop(person, None)
            else:
                self.by_hand[person] = score, content
        for title, (person, _) in self.shown.items():
            self.written[title] = self.edits.get(person, [self.written[title]])[0]
        self.edits = {}
        if self.is_edited:
            self.unfinished |= self.judged.keys()
            self.judged, self.is_edited = {}, False
        for person in given:
            if self.seen.get(person) != self.handed_in[person]:
                self.unfinished.add(person)
            self.seen[person] = self.handed_in[person]
        for person in graded:
            self.unfinished.discard(person)
            if (quality := self.seen[person].split()[1]) == "empty":
                self.judged.pop(person, None)
            elif quality != "broken":
                self.judged[person] = SCORES[quality]

    def compare(self, given: list[str], roster: str, forms: set[str], attention: str) -> None:
        fresh = hand_in(self.root / "fresh", {self.file_of(person): content for person, content in self.seen.items()})
        hand_in(
            fresh, {"data/notes": "", **{name: (self.top / name).read_bytes() for name in ("class.csv", "export.csv")}}
        )
        run(fresh, self.paths(fresh, sorted(self.seen)), self.test, roster, forms)
        ours, theirs = (json.loads((top / OUTPUTS["json"]).read_text())["submissions"] for top in (self.top, fresh))
        assert [one["title"] for one in ours] == [one["title"] for one in theirs]
        is_ordinary = True
        for one, first in zip(ours, theirs, strict=True):
            if (expected := self.exception(first, attention)) is None:
                assert one == first
            else:
                assert (one["score"], one["by_hand"], one["kept"]) == expected
                is_ordinary = False
        if is_ordinary:
            wanted = {name: data for name, data in contents(fresh).items() if name.startswith(("pages/", "marks"))}
            found = {name: data for name, data in contents(self.top).items() if name.startswith(("pages/", "marks"))}
            for name in {*wanted, *(name for name in found if "tap" in forms and "/" in name)} - {
                "pages/.daadkvs-outputs"
            }:
                assert found[name] == wanted[name]
        if "csv" in forms:
            cells = [float(row[1]) if row[1] else None for row in rows_of(self.top / "marks.csv")[2:]]
            assert cells == [one["score"] for one in ours]
            self.written = {one["title"]: one["score"] for one in ours}
            self.shown = {one["title"]: self.subject(one) for one in theirs}
        if "tap" in forms:
            pages = "".join(path.read_text() for path in (self.top / "pages").glob("*.html"))
            for text in (pages, (self.top / OUTPUTS["tap"]).read_text()):
                assert text.count("entered by hand") == sum(one["by_hand"] for one in ours)
                assert text.count("was kept") == sum(one["kept"] for one in ours)
            assert not [*(self.top / "pages").glob("*.record")]
        if "gradebook" in forms:
            self.compare_upload(ours, given)
        shutil.rmtree(fresh)

    def subject(self, first: dict[str, Any]) -> tuple[str, str]:
        """Say whom a row is about, and which work. The model has one hand mark each, so leave out a second row."""
        if person := first["build"]:
            is_elsewhere = self.by_hand.get(person, (0, "?"))[1] == "" and not first["login"]
            return "" if is_elsewhere else person, self.seen[person]
        return "" if first["login"] in self.seen else first["login"], ""

    def exception(self, first: dict[str, Any], attention: str) -> tuple[float | None, bool, bool] | None:
        """Return the score of a row that may differ from a first run's, whether it is by hand, and whether kept."""
        person = first["build"] or first["login"]
        content = self.seen[person] if first["build"] else ""
        has_own_mark = first["score"] is not None and not (content and person in self.unfinished)
        score, marked = self.by_hand.get(person, (None, None))
        if score is not None and (content if marked else first["login"]):
            if marked == content or not has_own_mark:
                return score, True, marked != content
            assert f"replaces the hand mark {score}" in attention or self.is_repeat
            del self.by_hand[person]
        if content and not has_own_mark and (person in self.judged or person in self.unfinished):
            return self.judged.get(person), False, person in self.judged
        return None

    def compare_upload(self, results: list[dict[str, Any]], given: list[str]) -> None:
        exported, uploaded = (rows_of(self.top / name)[2:] for name in ("export.csv", "upload.csv"))
        for (*_, person, old), (*_, new), result in zip(exported, uploaded, results, strict=False):
            score, grade = result["score"], f"{10 * (result['score'] or 0):.2f}"
            is_teachers = old.startswith("9.") and old not in self.overruled
            is_missing = not result["tests"] and not result["by_hand"]
            if score is None or (is_teachers and (is_missing or self.entered.get(person) == score)):
                assert new == old
                continue
            assert new == grade or (new == old and is_teachers and person not in given)
            if new == grade:
                self.entered[person] = score
                self.overruled.add(old)

    # -- files ----------------------------------------------------------------------------------------------

    def file_of(self, person: str) -> str:
        return LAYOUTS[self.layout].format(person, IDS[person])

    def paths(self, top: Path, given: list[str]) -> list[Path]:
        """Return the arguments of --submissions. A download has only the given students."""
        if self.layout != "canvas":
            return [(top / self.file_of(person)).parent for person in given]
        shutil.rmtree(top / "download", ignore_errors=True)
        (top / "download").mkdir()
        for person in given:
            shutil.copy(top / self.file_of(person), top / "download")
        return [top / "download"]

    def export(self) -> None:
        plain = "".join(f"{person},{name},{IDS[person]},{person}\n" for person, name in self.names.items())
        grades = "".join(f"{name},{IDS[one]},{one},{self.canvas[one]}\n" for one, name in self.names.items())
        header = "Student,ID,SIS Login ID,Store (7)\nPoints Possible,,,10.00\n"
        hand_in(self.top, {"class.csv": f"submission,name,id,login\n{plain}", "export.csv": header + grades})

    def has(self, name: str) -> bool:
        return (self.top / name).exists()

    def assert_refused(self, given: list[str], roster: str, forms: list[str]) -> None:
        paths = self.paths(self.top, given)
        before = contents(self.top)
        with pytest.raises(OutputError):
            run(self.top, paths, self.test, roster, forms)
        assert contents(self.top) == before


@pytest.mark.long
def test_outputs_are_those_of_a_first_run() -> None:
    run_state_machine_as_test(Semester, settings=settings(max_examples=20, stateful_step_count=20))
