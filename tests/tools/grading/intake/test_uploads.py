"""A program's mark doesn't depend on how it was uploaded."""

import os
import shutil
import sys
from pathlib import Path

import pytest
from support.grades import CORRECT, SCRIPT, SHELL, hand_in, marks, scores, zipped
from support.gradescope import gradescope

from tools.grading.intake.interpreters import execution_problem

pytestmark = pytest.mark.long

PYTHON = "#!/usr/bin/env python3\n" + CORRECT
APPLE_DOUBLE = b"\0\5\x16\7\0\2\0\0Mac OS X        "

PROGRAMS = {
    "server": ("", {"master.py": "import os\nos.system('./server.py')\n", "server.py": PYTHON}),
    "launcher": ("", {"master": "#!/bin/sh\nexec ./kvs.py\n", "kvs.py": PYTHON}),
    "build": ("./build.sh", {"build.sh": "cp kvs.txt master\n", "kvs.txt": SHELL}),
    "crlf": (
        "",
        {"master": "#!/bin/sh\r\nsh run.sh\r\n", "run.sh": "./kvs.py\r\n", "kvs.py": PYTHON.replace("\n", "\r\n")},
    ),
    "crlf build": ("./build.sh", {"build.sh": "cp kvs.txt master\r\n", "kvs.txt": SHELL.replace("\n", "\r\n")}),
    "number": ("", {"master.py": "import os\nos.system(f'./server-{2}.py')\n", "server-2.py": PYTHON}),
    "numbers": ("", {"master": "#!/bin/sh\n./kvs.sh\n", "kvs.sh": "./kvs-2.sh\n", "kvs-2.sh": SHELL}),
    "numbered source": ("sh build.sh", {"build.sh": "cat *.c > master; ls kvs-2.c\n", "kvs-2.c": SHELL}),
    "env": ("", {"master.py": "#!/usr/bin/env python3 -u\n" + CORRECT}),
    "find": ("cp $(find . -name '*.part') master.py", {"kvs.part": CORRECT, "README": "A store"}),
}
"""The build and the files of each."""


def suite(folder: Path, build: str) -> Path:
    return hand_in(folder / "tests", {"a.txt": SCRIPT, "tests.toml": "[defaults]\n" + (build and f'build = "{build}"')})


def test_every_program_works_as_a_canvas_upload(tmp_path: Path) -> None:
    """That route loses the modes, and may rename files."""
    files, settings = {}, ""
    for user, (build, program) in enumerate(PROGRAMS.values(), 101):
        files |= {f"user{user}_{user}_{user}{at}_{name}": text for at, (name, text) in enumerate(program.items())}
        settings += f'[submissions.user{user}]\nbuild = "{build}"\n'
    tests = hand_in(tmp_path / "tests", {"a.txt": SCRIPT, "tests.toml": settings})
    found = scores(tests, "--submissions", hand_in(tmp_path / "download", files, executable=False))
    assert [*found.values()] == [1] * len(PROGRAMS), found


@pytest.mark.parametrize(
    ("program", "has_modes"),
    [
        *(pytest.param(name, False, marks=[pytest.mark.search] * (name != "find")) for name in PROGRAMS),
        pytest.param("crlf", True, marks=pytest.mark.search),
    ],
)
def test_every_route_gives_the_same_mark(program: str, has_modes: bool, tmp_path: Path, public_folder: Path) -> None:
    build, files = PROGRAMS[program]
    tests = suite(public_folder, build)

    def folder(name: str, prefix: str = "", metadata: str = "") -> Path:
        extra = {metadata + file: APPLE_DOUBLE for file in files if metadata}
        return hand_in(tmp_path / name, {prefix + file: text for file, text in files.items()} | extra, has_modes)

    def archive(source: Path, kind: str) -> str:
        return shutil.make_archive(str(source), kind, source)

    finder = folder("finder", metadata="__MACOSX/._")
    routes = [
        folder("folder"),
        hand_in(tmp_path / "other modes", files, not has_modes),
        archive(folder("zip", "kvs/"), "zip"),
        archive(finder, "zip"),
        archive(folder("tar", metadata="._"), "gztar"),
        hand_in(
            tmp_path / "canvas", {f"ann_101_900{at}_{file}": files[file] for at, file in enumerate(files)}, has_modes
        ),
        hand_in(tmp_path / "canvas-zip", {"bob_102_8000_kvs.zip": zipped(files)}),
        folder("moodle", "Jo Doe_3_assignsubmission_file_/"),
    ]
    found = scores(tests, "--submissions", *routes, "--platform", "canvas")
    found["gradescope"] = sum(test["score"] for test in gradescope(tests, finder)["tests"])
    assert [*found.values()] == [1] * (len(routes) + 1), found
    assert {os.access(tmp_path / "folder" / file, os.X_OK) for file in files} == {has_modes}


@pytest.mark.parametrize("builds", [True, False])
def test_other_modes_stay(builds: bool, tmp_path: Path) -> None:
    outside = hand_in(tmp_path / "outside", {"soft.sh": SHELL, "hard.sh": SHELL}, executable=False)
    master = "#!/bin/false\nimport os\nassert not os.access('binary', os.X_OK)\n" + CORRECT
    submission = hand_in(tmp_path / "ann", {"master.py": master, "binary": b"\x7fELF\0"}, executable=False)
    (submission / "soft.sh").symlink_to(outside / "soft.sh")
    (submission / "folder").symlink_to(outside)
    found = marks(suite(tmp_path, f"ln {outside}/hard.sh ." * builds), "--submissions", submission, "--no-namespaces")
    assert found["ann"]["score"] == 1, found
    assert not any(os.access(path, os.X_OK) for path in outside.iterdir())


@pytest.mark.skipif(sys.platform != "linux", reason="not applicable: other systems split the line")
@pytest.mark.parametrize("line", ["env sh -e", "env A=1 sh", "env sh ", "env -S sh -e", "env -vS sh -e", "sh -e"])
def test_arguments_of_env(line: str, tmp_path: Path) -> None:
    hand_in(tmp_path, {"master": f"#!/usr/bin/{line}\n"})
    assert ("one argument" in execution_problem(tmp_path / "master")) == (line in ("env sh -e", "env A=1 sh"))
