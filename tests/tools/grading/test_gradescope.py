"""The packed autograder, run locally in the folder layout that Gradescope documents.

As on Gradescope, it runs with Docker's default capabilities, and submissions run as another user, if we are root.
"""

import shutil
import subprocess
import sys
import zipfile
from dataclasses import replace
from pathlib import Path

import pytest
from support.grades import (
    CORRECT,
    SCRIPT,
    SHELL,
    USES_LINKS,
    grade,
    hand_in,
    link_to,
    require_namespaces,
    special_files,
    zipped,
)
from support.gradescope import gradescope, read_results, start

from scripts.autograder import main
from scripts.dev.driver import LIMIT_SECONDS, wait_until
from tools.grading.gradescope.pack import pack
from tools.grading.intake.interpreters import base_python
from tools.grading.judging.settings import GENERATED_TAG, SubmissionSettings
from tools.grading.judging.suite import read_suite
from tools.grading.running.program import Limits


@pytest.fixture
def tmp_path(public_folder: Path) -> Path:
    """Replace pytest's folder, which the user `student` can't reach."""
    return public_folder


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    return hand_in(tmp_path / "tests", {"one.txt": SCRIPT})


@pytest.mark.long
def test_results_json(tests: Path, tmp_path: Path) -> None:
    (tests / "two.txt").write_text("#: tags = ['gets']\n" + SCRIPT + "get 5 other\n")
    (tests / "tests.toml").write_text("[tests.two]\npoints = 4\nvisibility = 'after_published'\n")
    found = gradescope(tests, hand_in(tmp_path / "ann", {"master.py": CORRECT}))
    assert found["output"] == ""
    one, two = found["tests"]
    assert (one["name"], one["number"], one["score"], one["status"]) == ("one", "1", 1, "passed")
    assert (two["score"], two["max_score"], two["status"], two["tags"]) == (2, 4, "failed", ["gets"])
    assert two["visibility"] == "after_published"
    assert "in a correct run:" in two["output"]


@pytest.mark.search
def test_links_to_special_files(tests: Path, tmp_path: Path) -> None:
    hand_in(tests, {"two.txt": SCRIPT})
    ann = link_to(special_files(tmp_path / "special"), hand_in(tmp_path / "ann", {"master": USES_LINKS}))
    assert [test["score"] for test in gradescope(tests, ann)["tests"]] == [1, 1]


@pytest.mark.long
def test_hidden_tests(tests: Path, tmp_path: Path) -> None:
    hidden = f"#: visibility = 'hidden'\n{SCRIPT}put 5 secret b\nget 5 secret\n"
    hand_in(tests, {"own.txt": hidden, "random.txt": f"#: tags = ['{GENERATED_TAG}']\n{hidden}"})
    _, own, generated = gradescope(tests, hand_in(tmp_path / "ann", {"master": f"{SHELL}tee /dev/stderr\n"}))["tests"]
    assert (own["visibility"], generated["visibility"]) == ("hidden", "after_published")
    assert "secret" in own["output"] and "secret" not in str(generated)


@pytest.mark.long
def test_results_come_before_the_deadline(tests: Path, tmp_path: Path) -> None:
    """The long timeouts stand for whatever makes a run outlast its share of the time."""
    hand_in(tests, {"secret.txt": f"#: visibility = 'hidden'\n{SCRIPT}"})
    cases = [replace(case, settings=replace(case.settings, timeout=1e5)) for case in read_suite(tests).cases]
    root = tmp_path / "autograder"
    hand_in(root / "submission", {"master": "#!/bin/sh\nsleep 100000\n"})
    (tmp_path / "packed.zip").write_bytes(pack(cases, SubmissionSettings(), {}, Limits(), total_seconds=1))
    shutil.unpack_archive(tmp_path / "packed.zip", root / "source")
    hand_in(root / "source", {"interpreter": base_python()})
    variables = {"PATH": "/usr/bin:/bin", "AUTOGRADER_ROOT": str(root)}
    log = subprocess.check_output(["sh", root / "source" / "run_autograder"], env=variables, timeout=LIMIT_SECONDS)
    found = read_results(tests)
    assert found["output"].endswith("these tests did not get their full timeout: one and tests that are not shown.")
    assert all("had no time left" in test["output"] for test in found["tests"])
    assert b"there was not enough time for one and secret" in log


def test_zip_must_not_replace_a_test(tests: Path) -> None:
    done = grade(tests, "-o", tests / "one.txt", script="autograder.py")
    assert (done.returncode, (tests / "one.txt").read_text()) == (2, SCRIPT)


@pytest.mark.long
def test_problem_is_shown(tests: Path, tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    found = gradescope(tests, hand_in(tmp_path / "ann", {"a.py": CORRECT, "b.py": CORRECT}))
    assert (found["score"], found["tests"]) == (0, [])
    assert found["output"] == "the program is ambiguous: the candidates are a.py and b.py"
    assert f"Needs your attention: {found['output']}" in capfd.readouterr().out


@pytest.mark.long
@pytest.mark.parametrize("executable", [pytest.param(False, marks=pytest.mark.search), True])
def test_python_program_gets_the_chosen_interpreter(tests: Path, tmp_path: Path, executable: bool) -> None:
    """/bin/false stands for a `python3` that is too old."""
    ann = hand_in(tmp_path / "ann", {"master.py": f"#!/bin/false\n{CORRECT}"}, executable)
    assert gradescope(tests, ann)["tests"][0]["status"] == "passed"


@pytest.mark.long
@pytest.mark.parametrize("executable", [False, pytest.param(True, marks=pytest.mark.search)])
def test_python_program_can_start_itself(tests: Path, tmp_path: Path, executable: bool) -> None:
    program = "import subprocess, sys\nprint('a:b') if sys.argv[1:] else subprocess.run([sys.argv[0], 'server'])\n"
    ann = hand_in(tmp_path / "ann", {"master.py": f"#!/usr/bin/env python3\n{program}"}, executable)
    assert gradescope(tests, ann)["tests"][0]["status"] == "passed"


@pytest.mark.long
def test_wrapper_can_import_the_packages_of_the_chosen_interpreter(tests: Path, tmp_path: Path) -> None:
    root = tmp_path / "autograder"
    python = Path(base_python()).resolve()  # a user `student` may be unable to follow pyenv's links
    hand_in(root / "submission", {"master": f"#!/bin/sh\n{python} -c 'import rpyc' && echo a:b\n"})
    grade(tests, "-o", tmp_path / "packed.zip", script="autograder.py")
    shutil.unpack_archive(tmp_path / "packed.zip", root / "source")
    hand_in(root / "source", {"interpreter": sys.executable})
    variables = {"PATH": "/usr/bin:/bin", "AUTOGRADER_ROOT": str(root)}
    subprocess.run(["sh", root / "source" / "run_autograder"], env=variables, timeout=LIMIT_SECONDS, check=True)
    assert read_results(tests)["tests"][0]["status"] == "passed"


@pytest.mark.long
def test_requirements(tests: Path, tmp_path: Path) -> None:
    package = tmp_path / "coursework-1-py3-none-any.whl"
    with zipfile.ZipFile(package, "w") as wheel:
        wheel.writestr("coursework.py", CORRECT)
        wheel.writestr("coursework-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: coursework\nVersion: 1\n")
        wheel.writestr("coursework-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr("coursework-1.dist-info/RECORD", "")
    (tmp_path / "requirements.txt").write_text(f"--no-index\n{package}\n")
    ann = hand_in(tmp_path / "ann", {"master.py": "import coursework\n"}, executable=False)
    found = gradescope(tests, ann, "--requirements", tmp_path / "requirements.txt")
    assert found["tests"][0]["status"] == "passed", found


@pytest.mark.long
@pytest.mark.parametrize("name", ["ann lee", "ann@example.com", pytest.param("Bob", marks=pytest.mark.search)])
def test_settings_by_name_or_email(tests: Path, tmp_path: Path, name: str) -> None:
    hand_in(tests, {"tests.toml": f"[submissions.'{name}']\npattern = '(?P<value>.*)'\n"})
    metadata = '{"users": [{"id": 1, "name": "Ann Lee", "email": "Ann@example.com"}, {"id": 2, "name": null}]}'
    hand_in(tmp_path / "autograder", {"submission_metadata.json": metadata})
    found = gradescope(tests, hand_in(tmp_path / "ann", {"master.py": "print('b')\n"}))
    assert found["tests"][0]["score"] == (name != "Bob")


@pytest.mark.long
def test_overrides_are_listed(tests: Path, tmp_path: Path) -> None:
    hand_in(tests, {"tests.toml": "[submissions.ann]\nbuild = 'make'\nbuild_timeout = 600\n"})
    done = grade(tests, "-o", tmp_path / "autograder.zip", "--total-time", "20", script="autograder.py")
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.endswith("with these names or emails: ann\n")
    done = grade(tests, "-o", tmp_path / "autograder.zip", script="autograder.py")
    assert (done.returncode, done.stdout) == (2, "")


@pytest.mark.long
@pytest.mark.parametrize(
    ("settings", "status", "message"),
    [
        ("timeout = 100\nruns = 5", 0, ""),
        ("timeout = 100\nruns = 9", 0, "warning: a program that is slow in most tests may need 900 s"),
        ("timeout = 600", 2, "error: the test one may take 600 s"),
        ("per_line = 20\nruns = 9", 2, "error: the pauses of per_line alone take 720 s"),
    ],
)
def test_suite_that_may_not_fit(tests: Path, tmp_path: Path, settings: str, status: int, message: str) -> None:
    hand_in(tests, {"tests.toml": f"[defaults]\n{settings}\n"})
    done = grade(tests, "-o", tmp_path / "autograder.zip", script="autograder.py")
    assert done.stderr == (message and f"{message}, but there are 570 s for tests; raise --total-time\n")
    assert (done.returncode, (tmp_path / "autograder.zip").exists()) == (status, not status)


@pytest.mark.long
def test_timeout_is_not_shortened_for_a_program_that_fits(tests: Path, tmp_path: Path) -> None:
    """An equal share of the time would be 0.4 s."""
    hand_in(tests, {"two.txt": f"#: timeout = 500\n#: runs = 28\n{SCRIPT}stabilize\n"})
    ann = hand_in(tmp_path / "ann", {"master": f"{SHELL}grep -q stabilize || sleep 1\n"})
    with start(tests, ann, warning="warning: a program that is slow .*\n") as autograder:
        assert autograder.wait(LIMIT_SECONDS) == 0
    assert [test["score"] for test in read_results(tests)["tests"]] == [1, 1]


def test_invalid_test_prevents_the_zip(tests: Path, tmp_path: Path) -> None:
    hand_in(tests, {"two.txt": f"#: visibility = 'hiden'\n{SCRIPT}"})
    done = grade(tests, "-o", tmp_path / "autograder.zip", script="autograder.py")
    assert (done.returncode, (tmp_path / "autograder.zip").exists()) == (2, False)
    assert "two.txt" in done.stderr


@pytest.mark.long
def test_default_output_replaces_only_an_unchanged_one(
    tests: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    archive = tmp_path / "autograder.zip"
    assert main([str(tests)]) == 0
    first = archive.read_bytes()
    assert main([str(tests), "--memory=100"]) == 0
    assert archive.read_bytes() != first
    with zipfile.ZipFile(archive, "a") as packed:
        packed.writestr("mine.sh", "apt-get install -y default-jdk\n")
    edited = archive.read_bytes()
    assert (main([str(tests)]), archive.read_bytes()) == (2, edited)
    assert (main([str(tests), "-o", archive.name]), archive.read_bytes()) == (0, first)


def test_build_leaves_no_time(tests: Path, tmp_path: Path) -> None:
    hand_in(tests, {"tests.toml": "[defaults]\nbuild = 'make'\nbuild_timeout = 600\n"})
    done = grade(tests, "-o", tmp_path / "autograder.zip", script="autograder.py")
    message = "error: no time is left for tests: build_timeout is as long as --total-time\n"
    assert (done.returncode, done.stderr) == (2, message)


@pytest.mark.long
@pytest.mark.parametrize("in_docker", [True, False], ids=["by permissions", "by namespaces"])
def test_results_are_private(tests: Path, tmp_path: Path, in_docker: bool) -> None:
    require_namespaces()
    root = hand_in(tmp_path / "autograder", {"submission_metadata.json": "{}"})
    program = f"{SHELL}cat {root}/*.json {root}/*/*.json\n"
    found = gradescope(tests, hand_in(tmp_path / "ann", {"master": program}), in_docker=in_docker)
    assert found["tests"][0]["status"] == "passed"
    assert (root / "results").stat().st_mode & 0o777 == 0o700
    assert (root / "submission_metadata.json").stat().st_mode & 0o777 == 0o600


@pytest.mark.long
def test_points_survive_a_kill(tests: Path, tmp_path: Path) -> None:
    """The first run lasts until the worker has inspected it as the student, after which it must still notice a kill."""
    hand_in(tests, {"two.txt": f"#: timeout = 500\n{SCRIPT}stabilize\n"})
    ann = hand_in(tmp_path / "ann", {"master": f"{SHELL}sleep 0.3\n! grep -q stabilize || sleep 500\n"})
    with start(tests, ann) as autograder:
        try:
            wait_until(lambda: any(test["score"] for test in read_results(tests).get("tests", ())), "the first result")
        finally:
            autograder.kill()
    assert [(test["score"], test["max_score"]) for test in read_results(tests)["tests"]] == [(1, 1), (0, 1)]
    wait_until(lambda: not [*tmp_path.glob("daadkvs-grade-*")], "the worker's cleanup")


@pytest.mark.long
def test_total_memory_limit(tests: Path, tmp_path: Path) -> None:
    """The last put of each script chooses the program's behaviour. Nobody can inspect a process that isn't dumpable."""
    program = """\
import ctypes, os, signal, sys, time
script = sys.stdin.read()
if "undumpable" in script:
    ctypes.CDLL(None).prctl(4, 0)
kept = b"x" * ((120 if "large" in script else 40) << 20)
if all([os.fork(), os.fork()]):
    print("a:b")
if "private" in script:
    kept = b"y" * len(kept)
if "private" in script or "large" in script:
    signal.pause()
time.sleep(0.3)
"""
    names = ("private", "shared", "undumpable", "undumpablelarge")
    (tests / "one.txt").unlink()
    hand_in(tests, {f"{name}.txt": f"{SCRIPT}put 5 {name} c\n" for name in names})
    ann = hand_in(tmp_path / "ann", {"master.py": program})
    private, shared, undumpable, large = gradescope(tests, ann, "--container-memory=200", "--memory=100")["tests"]
    assert "together exceeded the memory limit" in private["output"]
    assert (shared["status"], undumpable["status"]) == ("passed", "passed")
    assert "It exceeded the memory limit" in large["output"]


@pytest.mark.long
def test_fixed_port_is_released(tests: Path, tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    """With -E, Python doesn't report its ports to the grader, so it stands for C."""
    program = f"""\
#!/usr/bin/python3 -E
import socket, time
listener = socket.socket()
listener.bind(("127.0.0.1", 7311))
listener.listen()
client = socket.create_connection(listener.getsockname())
listener.accept()[0].close()
time.sleep(0.5)
{CORRECT}"""
    hand_in(tests, {"two.txt": SCRIPT})
    found = gradescope(tests, hand_in(tmp_path / "ann", {"master": program}), in_docker=True)
    assert [test["score"] for test in found["tests"]] == [1, 1]
    assert "TIME_WAIT" not in capfd.readouterr().err


@pytest.mark.search
def test_deeply_nested_folders(tests: Path, tmp_path: Path) -> None:
    hand_in(tests, {"two.txt": SCRIPT})
    program = f"import os\nfor _ in range(1200):\n    os.mkdir('e')\n    os.chdir('e')\n{CORRECT}"
    archive = zipped({"master.py": program, "d/" * 1200 + "f": ""})
    found = gradescope(tests, hand_in(tmp_path / "ann", {"ann.zip": archive}))
    assert ([test["score"] for test in found["tests"]], found["output"]) == ([1, 1], "")
    assert not [*tmp_path.glob("daadkvs-grade-*")]
