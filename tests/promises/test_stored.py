"""Data directories, histories, traces and records of marks from earlier releases open without loss.

stored/COMMIT/ was written by that commit, as stored/make.py describes. The tests work on copies.

| commit  | what a reader must tell apart                                                       |
|---------|-------------------------------------------------------------------------------------|
| d0c0509 | store format 1 and history format 1; each event of a trace has a vector clock       |
| cfd5edc | the events of a trace are numbered                                                  |
| 4b365c3 | a server may accept a late put, so a later dot can belong to an older write         |
| 4a4d5ae | the last of store format 1, with clients that move between servers                  |
| 914c0bb | store format 2 without siblings; traces with vector clocks; histories with causes   |
| 11997ae | siblings in stores; in traces, clients reject answers, and calls are named `execute` |
| 81a2d4f | only a trace, with batches, in which calls are named after commands                 |
| 0546e5c | only a data directory with a discard record                                         |
| 7d960e3 | everything as release 0.7.23 wrote it                                               |

stored/record-N/ is a course that `daadkvs grade` left with a record of version N. stored/make_records.sh
describes the courses in stored/record-1-places/. stored/record-2-outputs/ has the stamped outputs of release 0.10.0.
stored/make_merged_records.sh describes stored/record-3-cases/, which test_record_version_3.py reads.
stored/make_split_records.sh describes stored/record-4-cases/, which test_record_version_4.py reads.
"""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import is_dataclass
from enum import EnumType
from pathlib import Path
from typing import get_args, get_type_hints

import pytest
from support import forking
from support.grades import grade

from daadkvs import Run
from scripts.dev import driver
from scripts.dev.driver import ROOT
from tools.grading.record.record import ClassRecord

HERE = Path(__file__).resolve().parent

RELEASES = sorted(path.parent for path in HERE.glob("stored/*/data"))
MOVED = sorted(HERE.glob("stored/*/moved"))
FORMAT_1 = [
    data
    for commit in ("cfd5edc", "d0c0509", "4b365c3", "4a4d5ae")
    for data in sorted(HERE.glob(f"stored/{commit}/**/data"))
]
"""The data directories of releases up to 0.3.0."""

BYTES = b"\xff\x00key:\xfe\x00 a value \x80 of bytes \xc3\n"
TOGETHER = b"colour:blue\noften:overwritten\nrumour:heard\nshape:square\n" + BYTES
"""Servers 0 and 1. The rumour was put at server 1, and gossip has brought it to server 0."""
CUT_OFF = b"colour:green\noften:overwritten\nshape:round\nsize:large\n" + BYTES
"""Server 2."""


def python(program: str, *arguments: str | Path) -> subprocess.CompletedProcess[bytes]:
    """Run a program of Daadkvs."""
    command = [sys.executable, str(ROOT / program), *map(str, arguments)]
    return forking.run(command, capture_output=True, check=False, timeout=driver.LIMIT_SECONDS)


def printed(data: Path, script: bytes) -> bytes:
    """Run a script on these stores and return its output. Any warning or error fails the test."""
    done = driver.run(script, f"--data-dir={data}", "--gossip-interval=0")
    assert (done.stderr, done.status) == ("", 0)
    return done.stdout


@contextmanager
def opened(data: Path, servers: int) -> Iterator[Run]:
    """Start servers 0 to *servers* - 1 on these stores, without gossip. Any warning fails the test."""
    with Run(gossip_interval=0, data_dir=data, trace=False) as run:
        for server in range(servers):
            run.join_server(server)
        yield run
        assert not run.events


def siblings(run: Run, key: str, servers: int) -> list[str]:
    """Return the values that each server holds for a key, separated by spaces, the winner first."""
    return [" ".join(str(version.value) for version in run.versions(server, key)) for server in range(servers)]


@pytest.fixture(params=RELEASES, ids=[release.name for release in RELEASES])
def release(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """Copy a release's stored data."""
    return Path(shutil.copytree(request.param, tmp_path / "stored"))


def test_there_is_data_of_each_release() -> None:
    commits = {"cfd5edc", "d0c0509", "4b365c3", "4a4d5ae", "914c0bb", "11997ae", "7d960e3"}
    assert commits <= {release.name for release in RELEASES}


@pytest.mark.long
def test_clocks_and_siblings_are_those_that_0_5_0_recovers() -> None:
    listed = python("tests/promises/stored/list_siblings.py", ROOT).stdout.decode().splitlines()
    recorded = (HERE / "stored" / "siblings.jsonl").read_text().splitlines()
    assert [line for line in recorded if line not in listed] == []


def test_servers_recover_everything(release: Path) -> None:
    each = [b"joinServer %d\nprintStore %d\nkillServer %d\n" % (server, server, server) for server in range(3)]
    assert printed(release / "data", b"".join(each)) == TOGETHER + TOGETHER + CUT_OFF


def test_new_puts_supersede_stored_ones(release: Path) -> None:
    data = release / "data"
    reads = b"joinServer 0\njoinClient 20 0\nget 20 colour\nget 20 \xff\x00key\nget 20 size\n"
    assert printed(data, reads) == b"colour:blue\n" + BYTES + b"size:ERR_KEY\n"
    joins = b"joinServer 2\njoinServer 1\njoinClient 20 2\n"
    assert printed(data, joins + b"get 20 colour\nstabilize\nget 20 colour\nprintStore 2\nprintStore 1\n") == (
        b"colour:green\ncolour:blue\n" + 2 * TOGETHER.replace(b"shape:square\n", b"shape:square\nsize:large\n")
    )
    # The time of day is long before the stored timestamps.
    assert printed(data, joins + b"put 20 colour white\nput 20 \xff\x00key new\nstabilize\n") == b""
    after = b"colour:white\noften:overwritten\nrumour:heard\nshape:square\nsize:large\n\xff\x00key:new\n"
    assert printed(data, b"joinServer 0\njoinServer 1\nstabilize\nprintStore 0\n") == after


def test_script_output_is_unchanged() -> None:
    done = driver.run((HERE / "stored" / "story.txt").read_bytes(), "--gossip-interval=0")
    assert {(release / "printed").read_bytes() for release in RELEASES} == {done.stdout}
    assert (done.stderr, done.status) == ("error: line 23: killServer: server 7 is not running\n", 1)


def test_history_is_valid(release: Path) -> None:
    done = python("scripts/check.py", release / "history")
    assert (done.stdout, done.stderr, done.returncode) == (b"valid: 30 operations\n", b"", 0)


def test_trace_keeps_events_and_causes(release: Path, tmp_path: Path) -> None:
    page, log, picture = tmp_path / "report.html", tmp_path / "log", tmp_path / "picture.svg"
    script, history = HERE / "stored" / "story.txt", release / "history"
    options = (f"--output={page}", f"--shiviz={log}", f"--svg={picture}", f"--script={script}", f"--history={history}")
    done = python("scripts/report.py", release / "trace", *options)
    assert (done.stderr, done.returncode) == (b"", 0)
    assert log.read_bytes() == (release / "shiviz").read_bytes()
    assert page.read_text("utf-8").startswith("<!DOCTYPE html>")
    assert_shows_the_story(picture)


def assert_shows_the_story(picture: Path) -> None:
    drawn = picture.read_text("utf-8")
    for text in ("put 10 colour blue", "get colour → ERR_DEP", "get size → ERR_KEY", "get colour → green"):
        assert text in drawn


def test_trace_with_batches(tmp_path: Path) -> None:
    """It is of story.txt after 200 empty lines."""
    stored, log, picture = HERE / "stored" / "81a2d4f", tmp_path / "log", tmp_path / "picture.svg"
    options = (f"--output={tmp_path / 'page'}", f"--shiviz={log}", f"--svg={picture}")
    done = python("scripts/report.py", shutil.copytree(stored / "trace", tmp_path / "trace"), *options)
    assert (done.stderr, done.returncode) == (b"", 0)
    assert log.read_bytes() == (stored / "shiviz").read_bytes()
    assert_shows_the_story(picture)


@pytest.fixture(params=MOVED, ids=[folder.parent.name for folder in MOVED])
def moved(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """Copy what a release stored of clients that moved between servers."""
    return Path(shutil.copytree(request.param, tmp_path / "moved"))


@pytest.mark.long
def test_stored_writes_keep_their_clocks(moved: Path) -> None:
    for _ in range(2):  # the first start may convert the files
        with opened(moved / "data", 3) as run:
            snapshot = run.snapshot()
        clocks = {(one["id"], each["key"]): each["clock"] for one in snapshot["clocks"] for each in one["versions"]}
        assert json.loads((moved / "stored.json").read_text()) == sorted(
            [store["id"], key, value, timestamp, clocks[store["id"], key]]
            for store in snapshot["stores"]
            for key, value, timestamp, _ in store["entries"]
        )


def test_stores_of_moved_clients_converge(moved: Path) -> None:
    script = b"joinServer 0\njoinServer 1\njoinServer 2\nstabilize\nprintStore 0\nprintStore 1\nprintStore 2\n"
    assert printed(moved / "data", script) == 3 * b"colour:black\noften:overwritten\nshape:square\nsize:medium\n"


def test_history_and_trace_of_moved_clients(moved: Path, tmp_path: Path) -> None:
    done = python("scripts/check.py", moved / "history")
    assert (done.stdout, done.stderr, done.returncode) == (b"valid: 33 operations\n", b"", 0)
    done = python("scripts/report.py", moved / "trace", f"--output={tmp_path / 'page'}", f"--shiviz={tmp_path / 'log'}")
    assert (done.stderr, done.returncode) == (b"", 0)
    assert (tmp_path / "log").read_bytes() == (moved / "shiviz").read_bytes()


@pytest.mark.long
@pytest.mark.parametrize("data", FORMAT_1, ids=lambda path: str(path.relative_to(HERE / "stored")))
def test_format_1_has_no_siblings(data: Path, tmp_path: Path) -> None:
    """Its clocks covered only one key, so they can't tell a conflict from an overwrite."""
    copy = shutil.copytree(data, tmp_path / "data")
    for _ in range(2):  # the first start converts the files
        with opened(copy, 3) as run:
            stores = run.snapshot()["stores"]
            assert len(stores) == 3
            for store in stores:
                for key, _value, timestamp, _size in store["entries"]:
                    assert [version.timestamp for version in run.versions(store["id"], key)] == [timestamp]


@pytest.fixture
def met(tmp_path: Path) -> Path:
    """Copy a data directory of 0.4.0, which dropped the loser wherever concurrent writes met (stored/meetings.txt)."""
    return Path(shutil.copytree(HERE / "stored" / "914c0bb" / "met", tmp_path / "met"))


def test_losers_that_are_still_in_a_log_become_siblings(met: Path) -> None:
    """Server 1 was never sent the apples, and server 2 has compacted both losers away."""
    with opened(met, 5) as run:
        assert siblings(run, "cart", 5) == ["bread apples", "bread", "bread", "apples", "bread"]
        assert siblings(run, "colour", 5) == ["blue red", "blue red", "blue", "blue", "red"]
        assert siblings(run, "shape", 5) == ["", "", "", "round", "square"]
        assert siblings(run, "often", 5) == ["", "", "overwritten", "", ""]


@pytest.mark.long
@pytest.mark.parametrize("writer", [0, 2, 3], ids=["kept the loser", "dropped the loser", "had only the loser"])
def test_winners_agree_after_stabilize_and_siblings_after_a_put(met: Path, writer: int) -> None:
    with opened(met, 5) as run:
        run.stabilize()
        winners = {"cart": "bread", "colour": "blue", "often": "overwritten", "shape": "square"}
        assert [run.store(server) for server in range(5)] == 5 * [winners]
        assert siblings(run, "shape", 5) == 5 * ["square round"]
        run.script(f"joinClient 20 {writer}\nput 20 cart both\nput 20 colour white\nstabilize")
        assert (siblings(run, "cart", 5), siblings(run, "colour", 5)) == (5 * ["both"], 5 * ["white"])
    with opened(met, 5) as run:
        assert (siblings(run, "cart", 5), siblings(run, "shape", 5)) == (5 * ["both"], 5 * ["square round"])


def test_put_before_stabilize_replaces_a_dropped_loser_everywhere(met: Path) -> None:
    """Server 2 no longer has the apples, but its clock covers them."""
    with opened(met, 5) as run:
        run.script("joinClient 20 2\nput 20 cart both\nstabilize")
        assert siblings(run, "cart", 5) == 5 * ["both"]


@pytest.mark.parametrize("commit", ["11997ae", "7d960e3"])
def test_stored_siblings_are_recovered(tmp_path: Path, commit: str) -> None:
    """The same script as in `met`, run by a release that keeps siblings. Server 2 has them in a snapshot."""
    with opened(shutil.copytree(HERE / "stored" / commit / "met", tmp_path / "met"), 5) as run:
        assert siblings(run, "cart", 5) == [*3 * ["bread apples"], "apples", "bread"]
        assert siblings(run, "colour", 5) == [*3 * ["blue red"], "blue", "red"]
        run.stabilize()
        for key, values in (("cart", "bread apples"), ("colour", "blue red"), ("shape", "square round")):
            assert siblings(run, key, 5) == 5 * [values]


@pytest.mark.parametrize(("has_record", "store"), [(True, b"k:acknowledged\n"), (False, b"k:failed\n")])
def test_recorded_batch_stays_discarded(tmp_path: Path, has_record: bool, store: bytes) -> None:
    """The directory is of 0.7.10, and was left by `fail_a_batch` in tests/control/test_discard_records.py."""
    ignore = None if has_record else shutil.ignore_patterns("discarded-*")
    data = shutil.copytree(HERE / "stored" / "0546e5c" / "discarded", tmp_path / "data", ignore=ignore)
    assert printed(data, b"joinServer 0\njoinServer 1\nstabilize\nprintStore 0\n") == store


def add_section(export: Path) -> None:
    """Add the column that `--gradebook` requires since release 0.13.0."""
    header, _, rows = export.read_text().partition("\n")
    export.write_text(f"{header},Section\n{rows}")


@pytest.mark.long
@pytest.mark.parametrize("version", [1, 2, 3, 4, 5])
def test_record_of_marks(tmp_path: Path, version: int) -> None:
    """Only Eve's work is left. Bob has a hand mark, Cy a kept one, and Ann's grade was changed in Canvas."""
    course = Path(shutil.copytree(HERE / "stored" / f"record-{version}", tmp_path / "course"))
    add_section(course / "export.csv")
    bob = shutil.copytree(course / "eve", tmp_path / "bob")  # A run only refreshes his page, so give him one.
    grade(course / "tests", "--submissions", bob, "--class", course / "export.csv", "--feedback", course / "pages")
    outputs = {"--csv": "marks.csv", "--gradebook": "upload.csv", "--feedback": "pages", "--class": "export.csv"}
    options = [part for option, name in outputs.items() for part in (option, course / name)]
    done = grade(course / "tests", "--submissions", course / "eve", *options, "--json", "-")
    assert done.returncode == 0, done.stderr
    results = json.loads(done.stdout)["submissions"]
    assert [(one["name"], one["score"], one["by_hand"], one["kept"]) for one in results] == [
        ("Ann", 2, False, False),
        ("Bob", 1.5, True, False),
        ("Cy", 2, False, True),
        ("Di", None, False, False),
        ("Eve", 2, False, False),
    ]
    assert "its grade was changed to 7.00" in done.stderr
    grades = (course / "upload.csv").read_text().splitlines()[1:]
    assert grades == ["Bob,102,bob,7.50,", "Cy,103,cy,10.00,", "Eve,105,eve,10.00,"]
    wrong = [(one["line"], one["expected"], one["came"]) for test in results[1]["tests"] for one in test["differences"]]
    assert wrong == [(5, [], "a:ERR_KEY"), (4, ["a:b"], "a:ERR_KEY")]
    assert all(text in (course / "pages" / "Bob.html").read_text() for text in ("Read Your Writes", "<svg"))


@pytest.fixture
def courses(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Copy the courses in which release 0.9.0 put its records in unusual places."""
    pytest.importorskip("chardet")
    monkeypatch.chdir(shutil.copytree(HERE / "stored" / "record-1-places", tmp_path / "courses"))
    return Path.cwd()


def grade_ann(options: str) -> subprocess.CompletedProcess[str]:
    return grade(Path("tests").absolute(), "--submissions", "in/ann", *options.split())


def marks_in(csv: str) -> dict[str, float]:
    rows = [line.split(",") for line in Path(csv).read_text().splitlines()[2:]]
    return {row[0]: float(row[1]) for row in rows}


def records() -> list[str]:
    return [str(path) for path in Path().rglob("*.record")]


@pytest.mark.long
def test_record_above_the_pages(courses: Path) -> None:
    os.chdir(courses / "among-pages")
    assert "--csv out/marks.csv" in grade_ann("--class class.csv --csv other.csv --feedback out").stderr
    for _ in range(2):
        assert grade_ann("--class class.csv --csv out/marks.csv --feedback out").returncode == 0
        assert marks_in("out/marks.csv") == {"Ann": 4, "Bob": 1.5, "Cy": 0.5, "Jo": 2.5, "Max": 4, "Eve": 3}
    assert records() == ["out/.marks.csv.record"] and "0.5 of 4" in Path("out/Cy.html").read_text()
    assert "from a record" in grade_ann("--tap marks.tap").stderr
    assert grade_ann("--csv out/marks.csv --tap marks.tap").returncode == 0


@pytest.mark.long
@pytest.mark.parametrize("output", ["--gradebook upload.csv", "--gradebook new.csv --tap in/ann/marks.tap"])
def test_record_without_a_csv(courses: Path, output: str) -> None:
    os.chdir(courses / "without-csv")
    add_section(Path("export.csv"))
    assert "from a record" in grade_ann("--tap in/ann/marks.tap").stderr
    done = grade_ann(f"--class export.csv --csv marks.csv {output}")
    assert "Bob: its grade was changed to 3.00" in done.stdout, done.stderr
    assert (marks_in("marks.csv"), records()) == ({"Ann": 4, "Bob": 2}, [".marks.csv.record"])


@pytest.mark.long
@pytest.mark.parametrize("folder", [".", "moved"])
def test_joined_records(courses: Path, folder: str) -> None:
    os.chdir(courses / "joined")
    os.mkdir("moved")
    for name in ("marks.csv", ".marks.csv.record"):
        os.rename(name, f"{folder}/{name}")
    Path("in/ann/notes").touch()
    assert "gone" not in grade_ann(f"--csv {folder}/marks.csv").stdout
    assert marks_in(f"{folder}/marks.csv") == {"ann": 1, "bob": 2}


@pytest.mark.long
def test_record_above_the_tests(courses: Path) -> None:
    os.chdir(courses / "in-tests")
    assert "rename .tests%marks.csv.record to .marks.csv.record" in grade_ann("--csv tests/marks.csv").stderr
    os.rename("tests/marks.csv", "marks.csv")
    os.rename(".tests%marks.csv.record", ".marks.csv.record")
    assert (grade_ann("--csv marks.csv").returncode, marks_in("marks.csv")) == (0, {"ann": 4, "bob": 3})


@pytest.mark.long
@pytest.mark.parametrize("version", ["2-outputs", "3"])
def test_stamped_outputs_are_recognised(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, version: str) -> None:
    monkeypatch.chdir(shutil.copytree(HERE / "stored" / f"record-{version}", tmp_path / "course"))
    os.remove("marks.csv")
    given = ["--submissions", "eve" if version == "3" else "in/ann", "--tap", "marks.tap"]
    assert "from a record" in grade(Path("tests").absolute(), *given).stderr
    for more in ([], ["--json", "marks.json", "--feedback", "pages"]):
        assert grade(Path("tests").absolute(), *given, "--csv", "marks.csv", *more).returncode == 0
        assert "\nbob," in Path("marks.csv").read_text()


def stored_names(kind: object, path: str = "") -> Iterator[str]:
    """Yield the path of each field and enum member that a value of this type may store."""
    if isinstance(kind, EnumType):
        yield from (f"{path}={member.name}" for member in kind)
    elif is_dataclass(kind) or hasattr(kind, "_fields"):
        for name, field in get_type_hints(kind).items():
            yield f"{path}.{name}"
            yield from stored_names(field, f"{path}.{name}")
    for argument in get_args(kind):
        yield from stored_names(argument, path)


def test_no_stored_field_is_renamed() -> None:
    """A record's unknown fields are ignored. So convert a field that you rename, and list each one that you add."""
    names = {name for name in stored_names(ClassRecord) if not name.startswith(".works.kept.")}  # as .works.result
    assert names == set((HERE / "stored" / "record-fields.txt").read_text().split())
