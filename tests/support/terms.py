"""Generates whole terms: what students hand in, and what the teacher gives to each run. It imports nothing of ours.

The names follow lib/content_zipper.rb of canvas-lms, and mod/assign/classes/downloader.php of Moodle. Each version of a
program ends in a number of its own, which is its mark, so a mark shows whose work was graded, and which.
"""

import csv
import io
import re
import shutil
import zipfile
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from random import Random
from typing import NamedTuple

KINDS = ("Canvas", "Canvas groups", "Canvas groups, graded individually", "Moodle", "Moodle groups", "no platform")

_PEOPLE = [
    "Quill, Ada",
    "Noodle, Bix",
    "Mumble, Hal",
    "Quill, Ada",
    "O'Fizz, Zoë",
    "Blip_1_x, Cy",
    "Wobble, Di",
    "Yarn, Ed",
]
_TEAMS = ["Team_1", "Team_2", "Team_12", "Red Fox", "Lab_3_b", "Gizmo"]
_SHAPES = [
    ["master.py"],
    ["master-1.py"],
    ["kvs.zip"],
    ["master.py", "store.py", "README.md"],
    ["code.zip", "testcases.zip"],
    ["kvs.zip", "2027_report.pdf"],
]
_LOOKALIKES = ["hw_1_{number}_{login}.py", "hw_1_{number}_{login}.zip", "{login}/hw_1_{number}_{login}.py"]


@dataclass
class Student:
    name: str
    id: int

    @property
    def login(self) -> str:
        return f"u{self.id}x"


class Version(NamedTuple):
    mark: int
    files: dict[str, bytes]
    first_file_id: int
    is_late: bool


@dataclass(eq=False)
class Author:
    """Whoever gets one row: a student, or a group."""

    name: str
    id: int
    members: list[Student]
    uploads: list[Version] = field(default_factory=list)


class Run(NamedTuple):
    paths: list[Path]
    work: list[tuple[Author, int, bool]]
    """Whose work the paths hold, its mark, and whether it was emailed."""
    answer: str
    """The true value of --platform."""
    form: str


def _zipped(files: dict[str, bytes]) -> bytes:
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w") as archive:
        for name, content in files.items():
            archive.writestr(zipfile.ZipInfo(name), content)
    return data.getvalue()


def _write(folder: Path, files: dict[str, bytes]) -> None:
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content)


def _content(name: str, mark: int) -> bytes:
    program = b"# %d" % mark
    if name.endswith(".zip"):
        return _zipped({"mine.txt": b"test"} if "testcases" in name else {"master.py": program})
    return program if name.endswith(".py") and name != "store.py" else b"other"


class Term:
    """A course in the current folder."""

    def __init__(self, rng: Random, kind: str, has_export: bool) -> None:
        self._rng, self.kind, self.has_export = rng, kind, has_export
        self._marks, self._file_ids, self._places = count(1), count(9001, 10), count(1)
        self.students = [Student(name, 101 + at) for at, name in enumerate(rng.sample(_PEOPLE, rng.randint(4, 8)))]
        self.authors = [Author(student.name, student.id, [student]) for student in self.students]
        self._partners = {author: [author] for author in self.authors}
        pairs = [slice(at, at + 2) for at in range(0, len(self.students), 2)]
        if kind.endswith("individually"):
            self._partners = {author: self.authors[pair] for pair in pairs for author in self.authors[pair]}
        elif "groups" in kind:
            teams = zip(rng.sample(_TEAMS, len(pairs)), pairs, strict=True)
            self.authors = [Author(name, 101 + at, self.students[pair]) for at, (name, pair) in enumerate(teams)]
            self._partners = {author: [author] for author in self.authors}
        self._mailed: dict[Author, str] = {}
        if has_export:
            self._export()

    def _export(self) -> None:
        team = {student.id: author.name for author in self.authors for student in author.members}
        if self.kind.startswith("Moodle"):
            rows = [["Identifier", "Full name", "Username", "Group", "Grade"]]
            for one in self.students:
                rows.append([f"Participant {one.id}", one.name, one.login, team[one.id] * ("groups" in self.kind), ""])
        else:
            suffix = self._rng.choice(["", "", ".0"])  # as pandas saves it
            rows = [["Student", "ID", "SIS Login ID"]]
            rows += [[one.name, f"{one.id}{suffix}", one.login] for one in self.students]
        with open("class.csv", "w", newline="", encoding="utf-8") as file:
            csv.writer(file).writerows(rows)

    def runs(self, number: int) -> Iterator[Run]:
        """Let students work, and yield the teacher's runs. Each must be made before the next is asked for."""
        rng, earlier = self._rng, []
        for at in range(number):
            chosen = rng.sample(
                self.authors, rng.randint(1, 2) if at else max(2, len(self.authors) - rng.randint(0, 2))
            )
            if earlier and rng.random() < 0.2:
                yield rng.choice(earlier)._replace(form="repeated")
            elif self.kind == "no platform":
                yield self._emailed(chosen)
            elif at and rng.random() < 0.2 and (outsiders := self._who_may_email()):
                yield self._emailed([rng.choice(outsiders)])
            else:
                run = self._downloaded([one for one in chosen if self.has_export or one not in self._mailed], at > 0)
                if run.paths:
                    earlier += [run] * ("same path" not in run.form)
                    yield run

    def _who_may_email(self) -> list[Author]:
        """Without a class list, nothing can connect an email with an upload."""
        singles = [] if "groups" in self.kind else self.authors
        return [author for author in singles if self.has_export or not author.uploads]

    def _emailed(self, authors: list[Author]) -> Run:
        paths, work = [], []
        for author in authors:
            forms = ["{login}/master.py", "{login}.zip", "{login}/cs_102_{number}_{login}.py"]
            forms += _LOOKALIKES[2:] if self.has_export else [*_LOOKALIKES, "cs_102_{number}_{login}.py"]
            form = self._rng.choice(forms).format(login=author.members[0].login, number=2500 + author.id)
            name, mark = self._mailed.setdefault(author, form), next(self._marks)
            _write(Path("mail"), {name: _content(name, mark)})
            paths.append(Path("mail", Path(name).parts[0]))
            work.append((author, mark, True))
        return Run(paths, work, "none", "emailed")

    def _downloaded(self, authors: list[Author], is_late: bool) -> Run:
        rng = self._rng
        for author in authors:
            mark = next(self._marks)
            files = {name: _content(name, mark) for name in rng.choice(_SHAPES)}
            version = Version(mark, files, next(self._file_ids), is_late and rng.random() < 0.7)
            for partner in self._partners[author]:
                partner.uploads.append(version)
        if self.kind == "Canvas groups" and rng.random() < 0.3:
            rng.choice(self.authors).members.reverse()  # Another member represents the group.
        entries = {author: self._entries(author) for author in self.authors if author.uploads}
        forms = ["zip", "zip at the same path", "folder", "folder at the same path", "download/*"]
        form = rng.choice(
            forms + ["one student's files", "selected zip", "selected folder"] * bool(is_late and authors)
        )
        given = authors[:1] if form.startswith("one") else authors if form.startswith("selected") else [*entries]
        written = given if form.startswith("selected") else entries
        files = {name: content for author in written for name, content in entries[author].items()}
        place = Path("submissions" if "same path" in form else f"download-{next(self._places)}")
        if "zip" in form:
            paths = [place.with_suffix(".zip")]
            paths[0].write_bytes(_zipped(files))
        else:
            shutil.rmtree(place, ignore_errors=True)
            _write(place, files)
            loose = sorted({place / Path(name).parts[0] for author in given for name in entries[author]})
            paths = [place] if "folder" in form else loose
        work = [(author, author.uploads[-1].mark, False) for author in given]
        return Run(paths if given else [], work, "canvas", form)

    def _entries(self, author: Author) -> dict[str, bytes]:
        version = author.uploads[-1]
        if self.kind.startswith("Moodle"):
            folder = f"{author.name.replace('_', ' ').replace("'", '')}_{author.id}_assignsubmission_file"
            return {f"{folder}/{name}": content for name, content in version.files.items()}
        name = re.sub(r"\W", "", re.sub(r"_(\d+)_", r"\1", author.name).lower())
        start = f"{name}_{'LATE_' * version.is_late}{author.members[0].id}"
        numbered = enumerate(version.files.items(), version.first_file_id)
        return {f"{start}_{file_id}_{name}": content for file_id, (name, content) in numbered}


class Oracle:
    """Knows which mark each author must have, from the work that the runs were given."""

    def __init__(self, term: Term) -> None:
        self._term = term
        self._newest: dict[tuple[Author, bool], int] = {}
        self._marks: dict[Author, int] = {}

    def note(self, run: Run) -> None:
        """Take in a run that wasn't refused. Marks grow with time."""
        for author, mark, is_emailed in run.work:
            if mark > self._newest.get((author, is_emailed), 0):
                self._newest[author, is_emailed] = self._marks[author] = mark

    def check(self, marks: list[float | None], is_group_listed: bool) -> None:
        """Check the scores of the CSV file, in the order of its rows."""
        term = self._term
        if not term.has_export:
            expected = sorted(self._marks.values())
            if is_group_listed and term.kind == "Canvas groups":  # Without the export, they may be namesakes.
                assert None not in marks and {*expected} <= {*marks}, (marks, expected)
            else:
                assert sorted(marks, key=lambda mark: mark or 0) == expected, (marks, expected)
            return
        assert len(marks) == len(term.students), marks
        by_id = {student.id: mark for student, mark in zip(term.students, marks, strict=True)}
        for author in term.authors:
            found = [by_id[member.id] for member in author.members if by_id[member.id]]
            rows = 1 if term.kind == "Canvas groups" else len(author.members)  # Canvas names only one member.
            assert found == ([self._marks[author]] * rows if author in self._marks else []), (author.name, marks)
