"""`daadkvs test` judges the current sources of a CMake project that was once built by hand."""

from __future__ import annotations

import os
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
    project = hand_in(tmp_path / "home" / name, PROJECT)
    subprocess.run(by_hand, shell=True, cwd=project, check=True, timeout=LIMIT_SECONDS)
    hand_in(project, {"src/answer.h": '#define ANSWER "a:ERR_KEY"\n'})
    before = {path: path.stat().st_mtime_ns for path in project.rglob("*")}
    done = subprocess.run(
        [sys.executable, ROOT / "scripts" / "test.py", *options, "--shrink-time=0", "--timeout=60", "one.txt"],
        cwd=project,
        env=os.environ | {"TMPDIR": str(hand_in(tmp_path / temporary, {}))},
        capture_output=True,
        text=True,
        timeout=LIMIT_SECONDS,
    )
    assert (done.returncode, done.stderr) == (1, "")
    assert "a:ERR_KEY" in done.stdout and "Found 1 violation" in done.stdout
    assert {path: path.stat().st_mtime_ns for path in project.rglob("*")} == before
