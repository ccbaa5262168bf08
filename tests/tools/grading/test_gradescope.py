"""The zip file for Gradescope grades there as scripts/grade.py does here, and keeps hidden tests hidden."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path
from typing import Any

import pytest
from support.grades import RIGHT, SCRIPT, grade, hand_in

from tools.dev.driver import LIMIT_SECONDS


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    return hand_in(tmp_path / "tests", {"one.txt": SCRIPT})


def gradescope(tests: Path, submission: Path, *options: str | Path) -> dict[str, Any]:
    """What results.json says of a submission, in folders that are laid out as Gradescope's."""
    root, archive = tests.parent / "autograder", tests.parent / "autograder.zip"
    done = grade(tests, "-o", archive, *options, script="autograder.py")
    assert (done.returncode, done.stderr) == (0, "")
    (root / "source").mkdir(parents=True)
    (root / "results").mkdir()
    with zipfile.ZipFile(archive) as packed:
        assert {"setup.sh", "run_autograder"} <= set(packed.namelist())
        assert {packed.getinfo(name).external_attr >> 16 & 0o777 for name in ("setup.sh", "run_autograder")} == {0o755}
        packed.extractall(root / "source")
    stubs = tests.parent / "stubs"  # of a Debian that has a Python, and where nothing is installed in earnest
    stubs.mkdir()
    (stubs / "python3").symlink_to(sys.executable)
    for name in ("apt-get", "useradd", "id"):
        (stubs / name).write_text("#!/bin/sh\nexit 0\n")
        (stubs / name).chmod(0o755)
    shutil.copytree(submission, root / "submission")
    variables = {"PATH": f"{stubs}:/usr/bin:/bin", "AUTOGRADER_ROOT": str(root), "TMPDIR": str(tests.parent)}
    for name in ("setup.sh", "run_autograder"):
        command = ["sh", str(root / "source" / name)]
        ran = subprocess.run(
            command, env=variables, capture_output=True, text=True, timeout=3 * LIMIT_SECONDS, check=False
        )
        assert ran.returncode == 0, ran.stderr
    found: dict[str, Any] = json.loads((root / "results" / "results.json").read_text())
    return found


@pytest.mark.long
def test_it_grades_where_there_is_python_alone(tests: Path, tmp_path: Path) -> None:
    (tests / "two.txt").write_text("#: tags = ['gets']\n" + SCRIPT + "get 5 other\n")
    (tests / "tests.toml").write_text("[tests.two]\npoints = 4\nvisibility = 'after_published'\n")
    found = gradescope(tests, hand_in(tmp_path / "ann", {"master.py": RIGHT}))
    assert found["output"] == ""
    one, two = found["tests"]
    assert (one["name"], one["number"], one["score"], one["status"]) == ("one", "1", 1, "passed")
    assert (two["score"], two["max_score"], two["status"], two["tags"]) == (2, 4, "failed", ["gets"])
    assert two["visibility"] == "after_published"
    assert "Server 0 had no value for it: ERR_KEY." in two["output"]


def test_it_says_why_a_program_cannot_be_started(tests: Path, tmp_path: Path) -> None:
    found = gradescope(tests, hand_in(tmp_path / "ann", {"a.py": "", "b.py": ""}))
    assert (found["score"], found["tests"]) == (0, [])
    assert found["output"] == "there is no master or master.py in it, only a.py, b.py"


@pytest.mark.long
def test_a_program_has_the_packages_that_the_teacher_names(tests: Path, tmp_path: Path) -> None:
    package = tmp_path / "coursework-1-py3-none-any.whl"
    with zipfile.ZipFile(package, "w") as wheel:
        wheel.writestr("coursework.py", RIGHT)
        wheel.writestr("coursework-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: coursework\nVersion: 1\n")
        wheel.writestr("coursework-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr("coursework-1.dist-info/RECORD", "")
    (tmp_path / "requirements.txt").write_text(f"--no-index\n{package}\n")
    ann = hand_in(tmp_path / "ann", {"master.py": "import coursework\n"}, executable=False)
    found = gradescope(tests, ann, "--requirements", tmp_path / "requirements.txt")
    assert found["tests"][0]["status"] == "passed", found


SPY = """\
import pathlib
print("a:b")
for path in pathlib.Path("{root}").rglob("*.json"):
    if "source" not in path.parts:
        print(path.name, f"{{path.stat().st_mode & 0o777:o}}")
"""


@pytest.mark.long
@pytest.mark.parametrize("name", ["ann lee", "ann@example.com", "Bob"])
def test_settings_of_a_submission_are_for_who_has_that_name_or_address(tests: Path, tmp_path: Path, name: str) -> None:
    hand_in(tests, {"tests.toml": f"[submissions.'{name}']\npattern = '(?P<value>.*)'\n"})
    metadata = '{"users": [{"id": 1, "name": "Ann Lee", "email": "Ann@example.com"}, {"id": 2, "name": null}]}'
    hand_in(tmp_path / "autograder", {"submission_metadata.json": metadata})
    found = gradescope(tests, hand_in(tmp_path / "ann", {"master.py": "print('b')\n"}))
    assert found["tests"][0]["score"] == (name != "Bob")


def test_it_says_whom_settings_of_a_submission_are_for(tests: Path, tmp_path: Path) -> None:
    hand_in(tests, {"tests.toml": "[submissions.ann]\nbuild = 'make'\nbuild_timeout = 600\n"})
    done = grade(tests, "-o", tmp_path / "autograder.zip", "--total-time", "20", script="autograder.py")
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.endswith("for students with that name or e-mail address on Gradescope: ann\n")
    done = grade(tests, "-o", tmp_path / "autograder.zip", script="autograder.py")
    assert (done.returncode, done.stdout) == (2, "")


@pytest.mark.long
def test_a_program_finds_no_results(tests: Path, tmp_path: Path) -> None:
    """Those of earlier submissions are in the metadata, which nobody else can read."""
    hand_in(tests, {"two.txt": SCRIPT})
    hand_in(tmp_path / "autograder", {"submission_metadata.json": "{}"})
    spy = SPY.format(root=tmp_path / "autograder")
    found = gradescope(tests, hand_in(tmp_path / "ann", {"master.py": spy}))
    assert [one["score"] for one in found["tests"]] == [1, 1]
    told = "It printed a line that answers nothing: 'submission_metadata.json 600'"
    assert [told in one["output"] for one in found["tests"]] == [True, True]
    assert (tmp_path / "autograder" / "results").stat().st_mode & 0o777 == 0o700


@pytest.mark.parametrize(("options", "limit"), [([], 30), (["--total-time", "40"], 100)])
def test_time_limits_fit_into_what_gradescope_gives(
    tests: Path, tmp_path: Path, options: list[str], limit: float
) -> None:
    hand_in(tests, {"two.txt": SCRIPT, "tests.toml": "[defaults]\ntimeout = 100\nruns = 9\n"})
    done = grade(tests, "-o", tmp_path / "autograder.zip", *options, script="autograder.py")
    assert done.returncode == 0
    assert done.stderr.startswith("warning: time limits were made shorter, to 30%" if limit == 30 else "")
    with zipfile.ZipFile(tmp_path / "autograder.zip") as packed:
        prepared = json.loads(packed.read("prepared.json"))
    assert {case["settings"]["timeout"] for case in prepared["cases"]} == {limit}


def test_time_is_left_for_the_tests(tests: Path, tmp_path: Path) -> None:
    hand_in(tests, {"tests.toml": "[defaults]\nbuild = 'make'\nbuild_timeout = 600\n"})
    done = grade(tests, "-o", tmp_path / "autograder.zip", script="autograder.py")
    told = "error: no time is left for tests: build_timeout is as long as --total-time\n"
    assert (done.returncode, done.stderr) == (2, told)
