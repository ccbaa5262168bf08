"""`daadkvs test` judges the current sources of a CMake project that was once built by hand."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from support.grades import SCRIPT, hand_in

from tools.dev.driver import LIMIT_SECONDS, ROOT

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(
        not all(map(shutil.which, ("cmake", "ninja", "make", "cc"))), reason="needs CMake, Ninja and cc"
    ),
]

PROJECT = {
    "one.txt": SCRIPT,
    "CMakeLists.txt": "cmake_minimum_required(VERSION 3.10)\nproject(kvs C)\nadd_subdirectory(src)\n",
    "src/CMakeLists.txt": """\
add_library(store SHARED store.c)
add_executable(server server.c)
target_link_libraries(server store)
add_executable(master master.c)
target_compile_definitions(master PRIVATE SERVER="$<TARGET_FILE:server>")
""",
    "src/master.c": "#include <unistd.h>\nint main(int n, char **argv) { return execv(SERVER, argv); }\n",
    "src/server.c": "void serve(void);\nint main(void) { serve(); }\n",
    "src/store.c": '#include <stdio.h>\n#include "answer.h"\nvoid serve(void) { puts(ANSWER); }\n',
    "src/answer.h": '#define ANSWER "a:b"\n',
}
"""The master finds the server, and the server its library, by absolute paths."""

MAKE, NINJA = "cmake -G 'Unix Makefiles' -B build && cmake --build build", "cmake -G Ninja -B build && ninja -C build"
REBUILD = ["--build=cmake --build build", "--master=build/src/master"]

BUG = {"src/answer.h": '#define ANSWER "a:ERR_KEY"\n'}

FETCH = """\
include(FetchContent)
set(TAG 1 CACHE STRING "")
FetchContent_Declare(answer URL "file://%s/${TAG}.tar")
FetchContent_MakeAvailable(answer)
include_directories("${answer_SOURCE_DIR}")
"""


def built(folder: Path, by_hand: str, changes: dict[str, str] | None = None) -> Path:
    project = hand_in(folder, PROJECT | (changes or {}))
    subprocess.run(by_hand, shell=True, cwd=project, check=True, timeout=LIMIT_SECONDS)
    return project


def replay(project: Path, *options: str, **variables: str) -> subprocess.CompletedProcess[str]:
    """Run `test` on one script, and check that it changes no real file."""
    before = {path: path.stat().st_mtime_ns for path in project.rglob("*")}
    done = subprocess.run(
        [sys.executable, ROOT / "scripts" / "test.py", *options, "--shrink-time=0", "--timeout=60", "one.txt"],
        cwd=project,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        timeout=LIMIT_SECONDS,
    )
    assert {path: path.stat().st_mtime_ns for path in project.rglob("*")} == before
    return done


def assert_finds_bug(done: subprocess.CompletedProcess[str]) -> None:
    assert (done.returncode, done.stderr) == (1, "")
    assert "a:ERR_KEY" in done.stdout and "Found 1 violation" in done.stdout


@pytest.mark.parametrize(
    ("name", "temporary", "by_hand", "options"),
    [
        pytest.param("kvs", "tmp", MAKE, REBUILD, id="make"),
        pytest.param("kvs", "tmp", MAKE, [*REBUILD, f"--build={MAKE}"], id="configured again"),
        pytest.param(
            "kvs", "tmp", "cmake . && make", ["--build=make", "--master=src/master"], id="in the source folder"
        ),
        pytest.param("kvs", "tmp", MAKE, ["--master=make -C build >&2 && build/src/master"], id="built by --master"),
        pytest.param("kvs", "tmp", f"ln -s kvs ../link && cd ../link && {MAKE}", REBUILD, id="through a link"),
        pytest.param("a course/my kvs", "tmp", MAKE, [*REBUILD, "--no-namespaces"], id="spaces, no namespaces"),
        pytest.param("a course/my kvs", "tmp", NINJA, REBUILD, id="spaces, Ninja"),
        pytest.param("kvs", "my tmp", MAKE, REBUILD, id="space in TMPDIR"),
        pytest.param("kvs", "my tmp", NINJA, REBUILD, id="space in TMPDIR, Ninja"),
    ],
)
def test_new_bug_is_found(tmp_path: Path, name: str, temporary: str, by_hand: str, options: list[str]) -> None:
    project = built(tmp_path / "home" / name, by_hand)
    done = replay(hand_in(project, BUG), *options, TMPDIR=str(hand_in(tmp_path / temporary, {})))
    assert_finds_bug(done)


@pytest.mark.parametrize("by_hand", [MAKE, NINJA], ids=["make", "Ninja"])
def test_dependency_is_fetched_only_if_changed(tmp_path: Path, by_hand: str) -> None:
    """The header with the answer is the dependency, and its second version has the bug."""

    def publish(tag: str, files: dict[str, str]) -> None:
        shutil.make_archive(str(tmp_path / tag), "tar", hand_in(tmp_path / tag, files), "src/answer.h")

    publish("1", PROJECT)
    lists = FETCH % tmp_path + PROJECT["src/CMakeLists.txt"]
    project = built(tmp_path / "home" / "my kvs", f"rm src/answer.h && {by_hand}", {"src/CMakeLists.txt": lists})
    (tmp_path / "1.tar").unlink()
    assert replay(project, *REBUILD).returncode == 0
    publish("2", BUG)  # The archive keeps the file's time, which must be later than the build.
    assert_finds_bug(replay(project, *REBUILD, "--build=cmake -B build -DTAG=2 && cmake --build build"))
    assert_finds_bug(replay(hand_in(project, {"src/CMakeLists.txt": lists.replace("${TAG}", "2")}), *REBUILD))


def test_launcher_finds_project_built(tmp_path: Path) -> None:
    """Any work of Ninja's would appear in the output. The launcher doesn't need the target that fails."""
    lists = PROJECT["CMakeLists.txt"] + "add_custom_target(broken ALL false)\n"
    launcher = "#!/bin/sh\nninja -C build master server | grep -v '^ninja: '\nexec build/src/master\n"
    project = built(
        tmp_path / "kvs", "cmake -G Ninja -B build && sh master", {"CMakeLists.txt": lists, "master": launcher}
    )
    assert replay(project).returncode == 0
    assert replay(hand_in(project, BUG), "--master=build/src/master").returncode == 0


def test_build_timeout_has_advice(tmp_path: Path) -> None:
    lists = PROJECT["CMakeLists.txt"] + "add_custom_target(slow ALL sleep 500)\n"
    files = {"CMakeLists.txt": lists, "tests.toml": "[defaults]\nbuild_timeout = 0.2\n"}
    project = built(tmp_path / "kvs", "cmake -G Ninja -B build", files)
    for options in (REBUILD, ["--master=ninja -C build >&2 && build/src/master"]):
        done = replay(project, *options)
        assert done.returncode == 2
        assert re.search(r"cmake --build build.*\) timed out .*only the binary.*build_timeout", done.stderr)
