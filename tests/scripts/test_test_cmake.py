"""`daadkvs test` judges the current sources of a CMake project that was once built by hand."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from support import forking
from support.grades import SCRIPT, hand_in, require_namespaces

from scripts.dev.driver import LIMIT_SECONDS, ROOT

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(
        not all(map(shutil.which, ("cmake", "ninja", "make", "cc"))), reason="needs CMake, Ninja and cc"
    ),
]

PROJECT = {
    "one.txt": SCRIPT,
    "CMakeLists.txt": """\
cmake_minimum_required(VERSION 3.10)
set(CMAKE_C_COMPILER_FORCED ON)  # skips the slow trial build
project(kvs C)
add_subdirectory(src)
""",
    "src/CMakeLists.txt": """\
add_library(store SHARED store.c)
add_executable(server server.c)
target_link_libraries(server store)
add_executable(master master.c)
target_compile_definitions(master PRIVATE SERVER="$<TARGET_FILE:server>")
""",
    "src/master.c": "#include <unistd.h>\nint main(int n, char **argv) { return execv(SERVER, argv); }\n",
    "src/server.c": "void serve(void);\nint main(void) { serve(); }\n",
    "src/store.c": """\
#include <stdio.h>
#include "answer.h"
void serve(void) {
    char line[100];
    while (fgets(line, sizeof line, stdin))
        if (line[0] == 'g') puts(ANSWER);
}
""",
    "src/answer.h": '#define ANSWER "a:b"\n',
}
"""The master finds the server, and the server its library, by absolute paths."""

MAKE, NINJA = "cmake -G 'Unix Makefiles' -B build && cmake --build build", "cmake -G Ninja -B build && ninja -C build"
REBUILD = ["--build=cmake --build build", "--master=build/src/master"]

BUG = {"src/answer.h": '#define ANSWER "a:ERR_KEY"\n'}

FETCH = """\
include(FetchContent)
file(STRINGS version VERSION)
FetchContent_Declare(answer URL "file://%s/${VERSION}.tar" %s)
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
    done = forking.run(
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
    assert "a:ERR_KEY" in done.stdout and "Found failures in 1 of 1 script" in done.stdout


LINKED = f"ln -s kvs ../link && cd ../link && {MAKE}"
BUILDING_MASTER = ["--master=make -C build >&2 && build/src/master"]
IN_SOURCE = ["--build=make", "--master=src/master"]


@pytest.mark.parametrize(
    ("mode", "name", "temporary", "by_hand", "options"),
    [
        pytest.param(
            "no-namespaces",
            "kvs",
            "tmp",
            "cmake . && make",
            IN_SOURCE,
            id="in the source folder",
            marks=pytest.mark.search,
        ),
        pytest.param(
            "no-namespaces", "kvs", "tmp", MAKE, BUILDING_MASTER, id="built by --master", marks=pytest.mark.search
        ),
        pytest.param("no-namespaces", "kvs", "tmp", LINKED, REBUILD, id="through a link"),
        pytest.param("no-namespaces", "a course/my kvs", "tmp", MAKE, REBUILD, id="spaces", marks=pytest.mark.search),
        pytest.param("no-namespaces", "a course/my kvs", "tmp", NINJA, REBUILD, id="spaces, Ninja"),
        pytest.param("no-namespaces", "kvs", "my tmp", MAKE, REBUILD, id="space in TMPDIR"),
        pytest.param(
            "no-namespaces", "kvs", "my tmp", NINJA, REBUILD, id="space in TMPDIR, Ninja", marks=pytest.mark.search
        ),
        # In namespaces, the copy is at the project's own path, so none of CMake's files is rewritten.
        pytest.param("namespaces", "kvs", "tmp", LINKED, BUILDING_MASTER, id="namespaces, link, built by --master"),
        pytest.param(
            "namespaces", "a course/my kvs", "my tmp", NINJA, REBUILD, id="namespaces, spaces", marks=pytest.mark.search
        ),
    ],
    indirect=["mode"],
)
def test_new_bug_is_found(
    tmp_path: Path, name: str, temporary: str, by_hand: str, options: list[str], mode: list[str]
) -> None:
    project = built(tmp_path / "home" / name, by_hand)
    done = replay(hand_in(project, BUG), *options, *mode, TMPDIR=str(hand_in(tmp_path / temporary, {})))
    assert_finds_bug(done)


def with_dependency(tmp_path: Path, by_hand: str = MAKE, options: str = "") -> Path:
    """Build a project that fetches the header with the answer, and delete that archive, as if it were offline."""
    publish(tmp_path, "1", PROJECT)
    files = {"src/CMakeLists.txt": FETCH % (tmp_path, options) + PROJECT["src/CMakeLists.txt"], "src/version": "1"}
    project = built(tmp_path / "home" / "kvs", f"rm src/answer.h && {by_hand}", files)
    (tmp_path / "1.tar").unlink()
    return project


def publish(tmp_path: Path, version: str, files: dict[str, str]) -> None:
    shutil.make_archive(str(tmp_path / version), "tar", hand_in(tmp_path / version, files), "src/answer.h")


@pytest.mark.search
@pytest.mark.parametrize("by_hand", [MAKE, NINJA], ids=["make", "Ninja"])
def test_namespaces_repeat_no_work(tmp_path: Path, by_hand: str) -> None:
    require_namespaces()
    launcher = "--master=cmake --build build | grep -E 'Building|Linking|Configuring'; build/src/master"
    project = with_dependency(tmp_path, by_hand)
    assert replay(project, launcher).returncode == replay(project, *REBUILD).returncode == 0


def test_new_version_of_a_dependency(tmp_path: Path, mode: list[str]) -> None:
    project = with_dependency(tmp_path)
    publish(tmp_path, "2", BUG)  # The archive keeps the file's time, which must be later than the build.
    assert_finds_bug(replay(hand_in(project, {"src/version": "2"}), *REBUILD, f"--build={MAKE}", *mode))


def test_failed_fetch_in_a_launcher_is_an_error(tmp_path: Path, mode: list[str]) -> None:
    project = hand_in(with_dependency(tmp_path), {"src/version": "2"})
    done = replay(project, "--master=cmake -B build >&2 && make -C build >&2; build/src/master", *mode)
    assert done.returncode == 2 and "--build" in done.stderr


@pytest.mark.parametrize(
    ("mode", "folders"),
    [
        pytest.param("no-namespaces", ["SOURCE"], id="sources", marks=pytest.mark.search),
        pytest.param("no-namespaces", ["SOURCE", "BINARY", "SUBBUILD"], id="everything"),
        pytest.param("namespaces", ["SOURCE", "BINARY", "SUBBUILD"], id="namespaces", marks=pytest.mark.search),
    ],
    indirect=["mode"],
)
def test_download_outside_the_project_stays(tmp_path: Path, folders: list[str], mode: list[str]) -> None:
    project = with_dependency(tmp_path, options=" ".join(f"{name}_DIR {tmp_path}/deps/{name}" for name in folders))
    done = replay(project, *REBUILD, *mode)
    if mode:
        assert done.returncode == 2
        subprocess.run(done.stderr.split("`")[1], shell=True, check=True, timeout=LIMIT_SECONDS)
        done = replay(project, *REBUILD, *mode)
    assert done.returncode == 0
    assert (tmp_path / "deps" / "SOURCE" / "answer.h").exists()
