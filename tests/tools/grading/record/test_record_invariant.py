"""The invariant of the record: after any history, the outputs are those of a first run on everyone's latest work.

The exceptions are hand marks, kept marks, work whose files are gone and grades that were changed in Canvas, for which
the test has its own model.

No process is needed here (support/record_runs.py). The tests that use support/course.py have single histories, and
test_grading_again.py runs programs.
"""

import csv
import json
import os
import re
import shlex
import shutil
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import chdir, suppress
from dataclasses import dataclass
from functools import partial
from itertools import count
from pathlib import Path
from threading import Event
from typing import Any
from unittest import mock

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule, run_state_machine_as_test
from support import record_runs
from support.cases import case
from support.grades import hand_in
from support.record_runs import SCORES, SCRIPT, by_title, contents, rows_of

from control.output_paths import OutputError
from scripts.dev.driver import LIMIT_SECONDS
from tools.grading.intake.roster import normalise
from tools.grading.judging.case import Case
from tools.grading.results.reporters import made_unique

IDS = {"ann": 101, "bob": 102, "cy": 103, "dan": 104}
NAMES = ["Ann Lee", "Ann Lee", "ann lee", "=Zoë", "007", "7", "1.1", "1.10"]
LAYOUTS = {"flat": "in/{0}/master", "kvs": "in/{0}/kvs/master", "canvas": "in/all/{0}_{1}_9{1}_master"}
CHOICES = {
    "json": ["data/marks.json", "marks.json"],
    "tap": ["pages/marks.tap", ""],
    "feedback": ["pages", "data/pages", ""],
    "gradebook": ["upload.csv", "data/upload.csv", ""],
}
USUAL = {form: paths[0] for form, paths in CHOICES.items()}

people = st.sampled_from(sorted(IDS))
runs = {
    "chosen": st.none() | st.sets(people, min_size=1),
    "roster": st.sampled_from(["export.csv", "class.csv", ""]),
    "outputs": st.fixed_dictionaries({form: st.sampled_from(paths) for form, paths in CHOICES.items()}),
    "folder": st.sampled_from([".", "in", ".."]),
}


class Killed(BaseException):
    """Stands for SIGKILL."""


@dataclass
class TypedScore:
    """The model of a hand mark."""

    score: float | None
    has_student: bool
    """Whether it has been in its student's row."""
    has_work: bool
    """Whether its row had the student's work."""


def run(*arguments: Any, **options: Any) -> tuple[list[str], set[str]]:
    """Grade without errors. Return the teacher's list and who was graded."""
    outcome = record_runs.run(*arguments, **options, platform="canvas")  # A download may have only one student.
    assert outcome.errors == []
    return outcome.attention, outcome.graded


class Semester(RuleBasedStateMachine):
    """A teacher, four students and Canvas. In a semester with teams, Eve joins one of them at a time."""

    def __init__(self) -> None:
        super().__init__()
        self.root = Path(tempfile.mkdtemp()).resolve()
        self.top = self.graded_in = self.root / "course"
        self.numbers = count(1)
        self.test = self.new_test()
        self.handed_in: dict[str, str] = {}  # the content of each student's file
        self.seen: dict[str, str] = {}  # the same, when it was last given to a run
        self.unfinished: set[str] = set()
        self.judged: dict[str, float] = {}  # the last score that the tests gave
        self.touched: set[str] = set()  # the folders that the teacher has changed since they were last given
        self.by_hand: dict[str, TypedScore] = {}
        self.edits: dict[str, tuple[str, TypedScore]] = {}  # the hand marks that no run has read yet, with their rows
        self.shown: dict[str, dict[str, Any]] = {}  # each row of the CSV file, by its title
        self.open_sheet: list[list[str]] = []
        self.is_edited = False  # the tests, since the last run
        self.csv, self.upload, self.partner = "marks.csv", "upload.csv", ""
        self.paged: set[tuple[str, str]] = set()  # who has had a page in which folder
        self.canvas = dict.fromkeys(IDS, "")
        self.entered: dict[str, float] = {}  # the last mark that went into an upload
        self.overruled: set[str] = set()  # the teacher's grades that an upload has replaced

    def teardown(self) -> None:
        shutil.rmtree(self.root)

    def new_test(self) -> Case:
        return case(b"joinServer %d\n" % next(self.numbers) + SCRIPT)

    @initialize(
        layout=st.sampled_from(sorted(LAYOUTS)),
        first=st.lists(st.sampled_from(list(SCORES)), min_size=3, max_size=4),
        chosen=runs["chosen"],
        roster=runs["roster"],
        row=st.integers(0, 7),
        has_teams=st.booleans(),
    )
    def start(self, layout: str, first: list[str], chosen: set[str], roster: str, row: int, has_teams: bool) -> None:
        """Begin with some marks to lose."""
        self.layout, self.names = layout, {person: person.title() for person in IDS}
        self.has_teams, self.partner = has_teams, "ann"
        hand_in(self.top, {"tests/one.txt": "", "data/notes": "", "pages/notes": ""})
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

    @rule(person=people)
    def withdraw_work(self, person: str) -> None:
        if person in self.handed_in and len(self.handed_in) > 1:
            del self.handed_in[person]
            if self.layout != "canvas":
                shutil.rmtree(self.top / "in" / person)

    @rule(person=people)
    def read_the_code(self, person: str) -> None:
        if person in self.handed_in and self.layout != "canvas":
            hand_in((self.top / self.file_of(person)).parent, {f".idea/{next(self.numbers)}": ""})
            self.touched.add(person)

    @precondition(lambda self: self.has_teams)
    @rule(partner=people | st.just(""))
    def change_teams(self, partner: str) -> None:
        self.partner = partner
        self.export()

    @precondition(lambda self: not self.has_teams)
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
        for _, _, login, cell in rows_of(self.top / self.upload)[1:] if uploads and self.has(self.upload) else ():
            self.canvas[login] = cell
        if person:
            self.canvas[person] = f"9.{next(self.numbers):02}"
        self.export()

    @precondition(lambda self: self.shown)
    @rule(row=st.integers(0, 7), score=st.sampled_from([None, 0.125, 0.625]), delimiter=st.sampled_from(",;\t"))
    def mark_by_hand(self, row: int, score: float | None, delimiter: str) -> None:
        """Change a score in a spreadsheet, which sorts the rows, drops apostrophes and respells the points."""
        header, *rows = rows_of(self.top / self.csv)
        title = [*self.shown][row % len(self.shown)]
        found = [cells for cells in rows if cells[0].lstrip("'") == title]
        if not found or not self.may_type(title) or self.shown[title]["score"] == score:
            return
        found[0][1] = "" if score is None else str(score)
        self.note_edit(title, score)
        point = "." if delimiter == "," else ","
        with (self.top / self.csv).open("w", encoding="utf-8", newline="") as file:
            respelled = [
                [one[0].lstrip("'"), *(cell.removesuffix(".0").replace(".", point) for cell in one[1:3]), one[3]]
                for one in rows
            ]
            csv.writer(file, delimiter=delimiter).writerows([header, *sorted(respelled, reverse=True)])

    @precondition(lambda self: self.shown and not self.edits)
    @rule()
    def open_the_sheet(self) -> None:
        self.open_sheet = [[cell.replace(",", ".") for cell in row] for row in rows_of(self.top / self.csv)]

    @precondition(lambda self: self.open_sheet and not self.edits)
    @rule()
    def save_the_stale_sheet(self) -> None:
        """Its missing rows mean nothing. If a test's cell or a title is out of date, it is refused."""
        text = "".join(",".join([*row[:3], ""]) + "\n" for row in self.open_sheet)
        rows = {row[0].lstrip("'"): [float(cell) if cell else None for cell in row[1:3]] for row in self.open_sheet[1:]}
        del rows["(points)"]
        if stale := [
            title
            for title, (_, test) in rows.items()
            if title not in self.shown or test not in (None, self.shown[title]["cell"])
        ]:
            assert self.assert_csv_is_refused(text.encode()).count("; delete this row") == len(stale)
            return
        changed = {title: score for title, (score, _) in rows.items() if score != self.shown[title]["score"]}
        if all(map(self.may_type, changed)) and len({self.person_in(self.shown[one]) for one in changed}) == len(
            changed
        ):
            (self.top / self.csv).write_text(text, "utf-8")
            for title, score in changed.items():
                self.note_edit(title, score)

    @precondition(lambda self: self.shown)
    @rule(addition=st.sampled_from(["Guest,1,,\n", "(points),1.0,1.0,,my note\n"]))
    def spoil_the_csv(self, addition: str) -> None:
        self.assert_csv_is_refused((self.top / self.csv).read_bytes() + addition.encode())

    @rule()
    def edit_the_tests(self) -> None:
        self.test, self.is_edited = self.new_test(), True

    @rule()
    def move_the_course(self) -> None:
        self.top = self.top.rename(self.root / f"course-{next(self.numbers)}")

    @precondition(lambda self: self.shown and not self.is_edited and self.graded_in == self.top)
    @rule()
    def move_the_csv(self) -> None:
        """Move only the CSV file and its record."""
        old, self.csv = self.top / self.csv, "data/marks.csv" if self.csv == "marks.csv" else "marks.csv"
        for name in ("marks.csv", ".marks.csv.record"):
            old.with_name(name).rename((self.top / self.csv).with_name(name))
        self.grade_with_all_outputs(None, "")

    @precondition(lambda self: self.shown and not self.edits and self.has(USUAL["json"]))
    @rule(**runs)
    def delete_only_the_csv(self, **options: Any) -> None:
        if not self.is_edited:
            (self.top / self.csv).unlink()
            self.grade(**options)

    @precondition(lambda self: self.shown)
    @rule(mode=st.sampled_from([0o600, 0o640, 0o664]))
    def share_the_csv(self, mode: int) -> None:
        (self.top / self.csv).chmod(mode)

    @precondition(lambda self: self.shown and not self.is_edited and not self.has("data/pages"))
    @rule(chosen=runs["chosen"], roster=runs["roster"])
    def rename_the_pages(self, chosen: set[str] | None, roster: str) -> None:
        (self.top / "pages").rename(self.top / "data/pages")
        hand_in(self.top, {"pages/notes": ""})
        self.paged = {("data/pages", person) for _, person in self.paged}
        self.grade(chosen, roster, USUAL | {"feedback": "data/pages", "tap": ""}, ".")

    @rule(delete=st.integers(0, 3))
    def delete_the_outputs(self, delete: int) -> None:
        if delete < 3:
            return
        for pattern in ("*.html", "marks.*", "upload.csv"):
            for path in [*self.top.rglob(pattern)]:
                path.unlink()
        self.seen, self.judged, self.by_hand, self.shown, self.entered, self.edits = {}, {}, {}, {}, {}, {}
        self.open_sheet, self.paged = [], set()
        self.unfinished, self.overruled, self.canvas = set(), set(), dict.fromkeys(IDS, "")
        self.export()

    # -- runs -----------------------------------------------------------------------------------------------

    @rule(**runs)
    def grade(
        self,
        chosen: set[str] | None,
        roster: str,
        outputs: dict[str, str],
        folder: str,
        finished: int = 99,
        forget: str = "",
    ) -> None:
        given = sorted(self.handed_in.keys() & (chosen or IDS) or self.handed_in)
        roster, named = self.options(roster, outputs)
        with chdir(self.top / folder):
            paths, before = self.paths(self.top, given), contents(self.top)
            names = [str((self.top / self.file_of(forget)).parent)] if forget else []
            try:
                attention, graded = run(self.top, paths, self.test, roster, named, finished, names)
            except OutputError as error:
                assert self.is_edited and self.judged.keys() - {*given, forget}, error
                assert contents(self.top) == before
                return
        self.update_model(given, graded, forget, has_left=bool(roster) and forget not in self.names)
        self.compare(given, roster, named, attention, before)

    @rule(chosen=runs["chosen"], roster=runs["roster"])
    def grade_with_all_outputs(self, chosen: set[str] | None, roster: str) -> None:
        self.grade(chosen, roster, USUAL, ".")

    @rule(person=people, quality=st.sampled_from(["broken", *SCORES]), roster=runs["roster"])
    def resubmit(self, person: str, quality: str, roster: str) -> None:
        self.upload_work(person, quality)
        self.grade_with_all_outputs({person}, roster)

    @rule(**runs, finished=st.integers(1, 2))
    def interrupt(self, finished: int, **options: Any) -> None:
        self.grade(**options, finished=finished)

    @precondition(lambda self: self.seen.keys() - self.handed_in and self.layout != "canvas" and not self.edits)
    @rule(**runs)
    def forget(self, **options: Any) -> None:
        self.grade(**options, forget=min(self.seen.keys() - self.handed_in))

    @rule(roster=runs["roster"], output=st.sampled_from([("json", USUAL["json"]), ("tap", USUAL["tap"])]))
    def leave_out_the_csv(self, roster: str, output: tuple[str, str]) -> None:
        paths = self.paths(self.top, sorted(self.handed_in))
        before = contents(self.top)
        if self.has(output[1]):
            with pytest.raises(OutputError, match="--csv"):
                run(self.top, paths, self.test, roster, dict([output]))
        run(self.top, paths, self.test, roster, {})
        assert contents(self.top) == before

    @precondition(lambda self: not self.is_edited and self.layout != "canvas")
    @rule(person=people, quality=st.sampled_from(sorted(SCORES)), roster=runs["roster"])
    def overlap(self, person: str, quality: str, roster: str) -> None:
        """New work arrives while the class is being graded, and is graded in a second terminal."""
        (roster, named), given, waiting, second = self.options(roster, USUAL), sorted(self.handed_in), Event(), []

        def start_second() -> None:
            self.update_model(given, set(given))
            self.upload_work(person, quality)
            second.append(
                pool.submit(
                    run, self.top, self.paths(self.top, [person]), self.test, roster, named, on_wait=waiting.set
                )
            )
            second[0].add_done_callback(lambda _: waiting.set())
            assert waiting.wait(LIMIT_SECONDS)

        self.grade_with_all_outputs(None, roster)  # so that the model needn't follow the first run's hand marks
        before = contents(self.top)
        with ThreadPoolExecutor(1) as pool:
            run(self.top, self.paths(self.top, given), self.test, roster, named, meanwhile=start_second)
        attention, graded = second[0].result()
        self.update_model([person], graded)
        self.compare([person], roster, named, attention, before)

    @precondition(lambda self: self.shown and not self.is_edited and not self.has_teams)
    @rule()
    def save_a_comment_during_a_run(self) -> None:
        """The CSV file is refused, so the upload stays as it is. The comment is then removed."""
        path, (roster, named) = self.top / self.csv, self.options("export.csv", USUAL)
        self.grade_with_all_outputs(None, roster)
        before, paths = contents(self.top), self.paths(self.top, sorted(self.handed_in))
        comment = partial(path.write_bytes, before[self.csv] + b"Well done\n")
        outcome = record_runs.run(
            self.top, paths, self.test, roster, named | {"gradebook": "new.csv"}, meanwhile=comment
        )
        assert outcome.errors and not outcome.sheet.gradebook and not self.has("new.csv")
        path.write_bytes(before[self.csv])

    @precondition(lambda self: self.shown and not self.is_edited and not self.edits and not self.has_teams)
    @rule()
    def forget_former_students(self) -> None:
        """Follow the advice about each hand mark that has no row."""
        self.grade_with_all_outputs(None, "class.csv")
        options = self.top, self.paths(self.top, sorted(self.handed_in)), self.test, *self.options("class.csv", USUAL)
        entries = [line for line in run(*options)[0] if "is in no output" in line]
        names = [shlex.split(line.partition("--forget")[2])[0] for line in entries]
        assert not any("is in no output" in line for line in run(*options, forget=names)[0])
        used = {self.person_in(row) for row in self.shown.values() if row["by_hand"]}
        self.by_hand = {person: typed for person, typed in self.by_hand.items() if person in used}

    @rule(roster=runs["roster"], writes=st.integers(0, 14))
    def kill_and_repeat(self, roster: str, writes: int) -> None:
        numbers, rename = count(), os.replace

        def rename_or_die(*paths: Path) -> None:
            if next(numbers) == writes:
                raise Killed
            rename(*paths)

        with suppress(Killed, OutputError), mock.patch("os.replace", rename_or_die):
            run(self.top, self.paths(self.top, sorted(self.handed_in)), self.test, *self.options(roster, USUAL))
        self.grade_with_all_outputs(None, roster)

    def options(self, roster: str, outputs: dict[str, str]) -> tuple[str, dict[str, str]]:
        """Return the class list and the outputs of a run."""
        roster = "class.csv" if self.has_teams else roster
        named = {
            form: path for form, path in outputs.items() if path and (form != "gradebook" or roster == "export.csv")
        }
        return roster, {"csv": self.csv, **named}

    # -- the oracle -----------------------------------------------------------------------------------------

    def person_in(self, row: dict[str, Any]) -> str:
        return row["login"] or row["build"]

    def may_type(self, title: str) -> bool:
        """The model has one hand mark per person, so leave out a second row of theirs, and a team's unmatched work."""
        row = self.shown[title]
        person = self.person_in(row)
        is_elsewhere = (person in self.by_hand and not row["by_hand"]) or self.edits.get(person, [title])[0] != title
        return not is_elsewhere and bool(row["login"] or not self.has_teams)

    def note_edit(self, title: str, score: float | None) -> None:
        row = self.shown[title]
        self.edits[self.person_in(row)] = title, TypedScore(score, bool(row["login"]), bool(row["build"]))

    def update_model(self, given: list[str], graded: set[str], forget: str = "", has_left: bool = False) -> None:
        self.by_hand |= {person: typed for person, (_, typed) in self.edits.items()}
        self.edits, self.graded_in = {}, self.top
        if forget:
            del self.seen[forget]
            self.judged.pop(forget, None)
            if typed := self.by_hand.get(forget):
                self.by_hand[forget] = TypedScore(
                    typed.score if typed.has_student and not (has_left and typed.has_work) else None, True, False
                )
        self.by_hand = {person: typed for person, typed in self.by_hand.items() if typed.score is not None}
        if self.is_edited:
            self.unfinished |= self.judged.keys()
            self.judged, self.is_edited = {}, False
        for person in given:
            if self.seen.get(person) != self.handed_in[person] or person in self.touched:
                self.unfinished.add(person)
            self.touched.discard(person)
            self.seen[person] = self.handed_in[person]
        for person in graded:
            self.unfinished.discard(person)
            if (quality := self.seen[person].split()[1]) == "empty":
                self.judged.pop(person, None)
            elif quality != "broken":
                self.judged[person] = SCORES[quality]

    def compare(
        self, given: list[str], roster: str, named: dict[str, str], attention: list[str], before: dict[str, bytes]
    ) -> None:
        fresh = hand_in(self.root / "fresh", {self.file_of(person): content for person, content in self.seen.items()})
        lists = {name: (self.top / name).read_bytes() for name in ("class.csv", "export.csv")}
        hand_in(fresh, {"data/notes": "", "pages/notes": "", **lists})
        run(fresh, self.paths(fresh, sorted(self.seen)), self.test, roster, named)
        ours, theirs = (json.loads((top / named["json"]).read_text())["submissions"] for top in (self.top, fresh))
        assert [one["title"] for one in ours] == [one["title"] for one in theirs]
        listed, scores = by_title(attention), {one["title"]: one["score"] for one in ours}
        has_mark = [scores.get(title, 0) is not None for title in listed]
        assert has_mark == sorted(has_mark) and len({*attention}) == len(attention)
        assert all(
            re.search("--forget|type a score|empty its score|on the platform|replaced by", line) for line in attention
        )
        present = given if self.layout == "canvas" else self.handed_in  # A download replaces the one before.
        gone = {*self.seen} - {*present}
        assert sum("are gone, but their marks stay" in line for line in attention) == (len(gone) > 2)
        students, is_ordinary = {one["login"] for one in theirs}, True
        for one, first in zip(ours, theirs, strict=True):
            if (expected := self.exception(first, students)) is None:
                assert one == first
            else:
                assert (one["score"], one["by_hand"], one["kept"]) == expected
                is_ordinary = False
            line = listed.get(one["title"], "")
            assert ("its hand mark is" in line) == one["by_hand"]
            assert ("are gone" in line) == (first["build"] in gone and len(gone) <= 2)
            assert line or one["tests"]
        found, wanted = contents(self.top), contents(fresh)
        assert [name for name in found if name.endswith(".record")] == [
            self.csv.replace("marks.csv", ".marks.csv.record")
        ]
        csv_file = self.top / self.csv
        assert csv_file.stat().st_mode == csv_file.with_name(".marks.csv.record").stat().st_mode
        files = [path for form, path in named.items() if form in ("csv", "tap")]
        if "feedback" in named:
            files += self.compare_pages(theirs, given, named["feedback"], before)
        for name in wanted.keys() & files if is_ordinary else ():
            assert found[name].partition(b"made from")[0] == wanted[name].partition(b"made from")[0]
        rows = rows_of(self.top / self.csv)[2:]
        assert [float(row[1]) if row[1] else None for row in rows] == [one["score"] for one in ours]
        self.shown = {
            one["title"]: one | {"build": first["build"], "cell": float(row[2]) if row[2] else None}
            for one, first, row in zip(ours, theirs, rows, strict=True)
        }
        if "tap" in named:
            text = found[named["tap"]].decode()
            assert text.count("entered by hand") == sum(one["by_hand"] for one in ours)
            assert text.count("was kept") == sum(one["kept"] for one in ours)
        if "gradebook" in named:
            self.upload = named["gradebook"]
            self.compare_upload(ours, given, listed)
        shutil.rmtree(fresh)

    def compare_pages(
        self, rows: list[dict[str, Any]], given: list[str], folder: str, before: dict[str, bytes]
    ) -> list[str]:
        """Check that the given work has pages, and that no other work has got one. Return the pages."""
        names = [f"{folder}/{name}.html" for name in made_unique((row["title"] for row in rows), key=normalise)]
        pages = [str(path.relative_to(self.top)) for path in (self.top / folder).glob("*.html")]
        assert {*pages} <= {*names}
        for name, row in zip(names, rows, strict=True):
            owners = {(folder, person) for person in (row["build"], row["login"]) if person}
            if row["build"] in given:
                assert name in pages
            elif row["build"] and name in pages:
                assert name in before or owners & self.paged
            if name in pages:
                self.paged |= owners
        return pages

    def exception(self, first: dict[str, Any], students: set[str]) -> tuple[float | None, bool, bool] | None:
        """Return the score of a row that may differ from a first run's, whether it is by hand, and whether kept."""
        person, owner = self.person_in(first), first["build"]
        if typed := self.by_hand.get(person):
            is_with_student = typed.has_student and person in students
            if first["login"] if is_with_student else owner and typed.has_work:
                self.by_hand[person] = TypedScore(typed.score, typed.has_student or bool(first["login"]), bool(owner))
                return typed.score, True, False
        has_own_mark = first["score"] is not None and owner not in self.unfinished
        if owner and not has_own_mark and (owner in self.judged or owner in self.unfinished):
            return self.judged.get(owner), False, owner in self.judged
        return None

    def compare_upload(self, results: list[dict[str, Any]], given: list[str], listed: dict[str, str]) -> None:
        uploaded = {person: grade for *_, person, grade in rows_of(self.top / self.upload)[1:]}
        for (*_, person, old), result in zip(rows_of(self.top / "export.csv")[2:], results, strict=False):
            new = uploaded.get(person, old)
            score, grade = result["score"], f"{10 * (result['score'] or 0):.2f}"
            assert ("was replaced by" in listed.get(result["title"], "")) == (old not in ("", new))
            is_teachers = old.startswith("9.") and old not in self.overruled
            is_missing = not result["tests"] and not result["by_hand"]
            if score is None or (is_teachers and (is_missing or self.entered.get(person) == score)):
                assert person not in uploaded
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
        plain += f"{self.partner},Eve,105,eve\n" * self.has_teams
        grades = "".join(f"{name},{IDS[one]},{one},{self.canvas[one]}\n" for one, name in self.names.items())
        header = "Student,ID,SIS Login ID,Store (7)\nPoints Possible,,,10.00\n"
        hand_in(self.top, {"class.csv": f"submission,name,id,login\n{plain}", "export.csv": header + grades})

    def has(self, name: str) -> bool:
        return (self.top / name).exists()

    def assert_csv_is_refused(self, content: bytes) -> str:
        paths, good = self.paths(self.top, [*self.handed_in]), (self.top / self.csv).read_bytes()
        (self.top / self.csv).write_bytes(content)
        before = contents(self.top)
        with pytest.raises(OutputError, match="Only scores may be changed") as refusal:
            run(self.top, paths, self.test, *self.options("", USUAL))
        assert contents(self.top) == before
        (self.top / self.csv).write_bytes(good)
        return str(refusal.value)


@pytest.mark.long
@pytest.mark.parametrize("examples", [6, pytest.param(60, marks=pytest.mark.search)])
def test_outputs_are_those_of_a_first_run(examples: int) -> None:
    run_state_machine_as_test(Semester, settings=settings(max_examples=examples, stateful_step_count=25))
