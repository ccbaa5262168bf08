"""The invariant of an upload: it changes no cell but those of the marks that it enters, and it enters every new mark.

Random sequences of exports, edits on the platform, runs and uploads are judged by what the platform then holds
(support/platforms.py). A run may use an old export, and its upload may be skipped.
"""

import re
from collections.abc import Callable
from functools import partial
from pathlib import Path
from random import Random

import pytest
from support import record_runs
from support.cases import case
from support.grades import hand_in
from support.platforms import GRADE, STUDENTS, Canvas, Moodle
from support.record_runs import SCRIPT, by_title, rows_of

TEST = case(SCRIPT)

PLATFORMS = {
    "Canvas": Canvas,
    "Moodle": partial(Moodle, allows_stale_rows=False),
    "Moodle without its check": partial(Moodle, allows_stale_rows=True),
}


class Course:
    """A teacher who grades, and uses a platform. Few grades are possible, so that they often coincide."""

    def __init__(self, folder: Path, platform: str, rng: Random) -> None:
        self.folder, self.rng, self.platform = folder, rng, PLATFORMS[platform]()
        self.skips_stale_rows = platform == "Moodle"
        self.edited: set[str] = set()  # whose grade the teacher has ever changed on the platform
        self.written: set[str] = set()  # who has ever had a grade in an upload
        for login in rng.sample([*STUDENTS], 2):
            self.platform.edit(login, GRADE, rng.choice(["25.00", "75.00"]))
        self.export()
        self.submit()

    def export(self) -> None:
        hand_in(self.folder, {"export.csv": self.platform.export()})
        self.exported = dict(self.platform.cells)

    def submit(self) -> None:
        login = self.rng.choice([*STUDENTS])
        quality = self.rng.choice(["fair", "fair", "poor", "poor", "broken"])
        hand_in(self.folder, {f"in/{STUDENTS[login]}/master": f"{login} {quality}"})

    def edit_on_platform(self) -> None:
        owner, title = self.rng.choice([*self.platform.cells])
        cell = self.rng.choice(["", "25.00", "60.00", "75.00"])
        if (owner, title) == ("Points Possible", GRADE):
            return
        self.platform.edit(owner, title, cell)
        if title == GRADE:
            self.edited.add(owner)

    def type_mark(self) -> None:
        csv = self.folder / "marks.csv"
        if csv.exists():
            name, cell = self.rng.choice([*STUDENTS]).title(), self.rng.choice(["", "0.25", "0.6"])
            csv.write_text(re.sub(rf'(?m)^("Doe, {name}"|{name}),[^,]*', rf"\1,{cell}", csv.read_text()))

    def grade(self) -> None:
        """Grade all or some, and perhaps upload."""
        paths = sorted(self.folder.glob("in/*"))
        given = self.rng.sample(paths, self.rng.randint(1, len(paths)))
        outputs = {"csv": "marks.csv", "gradebook": "upload.csv"}
        outcome = record_runs.run(self.folder, given, TEST, "export.csv", outputs, column="Store")
        assert outcome.errors == []
        entries = {title.removeprefix("Doe, ").lower(): entry for title, entry in by_title(outcome.attention).items()}
        left = {login for login, entry in entries.items() if entry.endswith("(gradebook unchanged)")}
        scores = zip(STUDENTS, (row[1] for row in rows_of(self.folder / "marks.csv")[2:]), strict=True)
        grades = {login: f"{100 * float(score):.2f}" for login, score in scores if score}
        assert STUDENTS.keys() - grades.keys() <= left
        to_enter = {login: grade for login, grade in grades.items() if login not in left}
        self.written |= {login for login, grade in to_enter.items() if grade != self.exported[login, GRADE]}
        if self.rng.random() < 0.7:
            self.upload(to_enter)

    def upload(self, grades: dict[str, str]) -> None:
        before = dict(self.platform.cells)
        self.platform.upload((self.folder / "upload.csv").read_text())
        for (owner, title), cell in self.platform.cells.items():
            if cell != before[owner, title]:
                assert (title, cell) == (GRADE, grades.get(owner)), f"{title} of {owner} was undone"
                assert owner in self.written, f"the export's grade of {owner} was repeated"
        for login, grade in grades.items():
            may_be_skipped = self.skips_stale_rows and before != self.exported
            if login not in self.edited and not may_be_skipped:
                assert self.platform.cells[login, GRADE] == grade, f"the mark of {login} has not arrived"


@pytest.mark.long
@pytest.mark.parametrize("platform", PLATFORMS)
def test_upload_changes_only_the_cells_of_its_marks(tmp_path: Path, platform: str, request) -> None:
    for seed in range(12 if request.config.getoption("search") else 4):
        print("seed", seed)
        course = Course(tmp_path / str(seed), platform, Random(seed))
        steps: list[Callable[[], None]] = [course.export, course.type_mark, *[course.edit_on_platform] * 2]
        steps += [course.submit, course.grade] * 3
        for step in course.rng.choices(steps, k=40):
            step()
