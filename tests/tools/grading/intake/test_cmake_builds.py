"""Which build folders `test` builds for a command, and when it lets CMake fetch."""

from pathlib import Path

import pytest
from support.grades import hand_in

from tools.grading.intake.cmake_builds import implicit_build, keep_fetched_sources
from tools.grading.intake.launchers import code_of


def cache(folder, source="/kvs"):
    return f"CMAKE_CACHEFILE_DIR:INTERNAL={folder}\nCMAKE_HOME_DIRECTORY:INTERNAL={source}\n"


PROJECT = {
    "build/CMakeCache.txt": cache("/kvs/build"),
    "cmake-build-debug/CMakeCache.txt": cache("/kvs/cmake-build-debug"),
    "moved/CMakeCache.txt": cache("/elsewhere/moved"),
    "outside/CMakeCache.txt": cache("/kvs/outside", "/elsewhere"),
    "build/external/CMakeCache.txt": cache("/kvs/build/external", "/kvs/lib"),
    "deps/a-subbuild/CMakeCache.txt": cache("/kvs/deps/a-subbuild", "/kvs/deps/a-subbuild"),
    "build/master": "\0 make \0",
    "master": "#!/bin/sh\nsh compile.sh && exec build/master\n",
    "compile.sh": 'echo "building" >&2; /usr/bin/ninja -C build\n',
    "run.py": 'subprocess.run(["cmake", "--build", "build"])\n',
    "plain.sh": '# Run make first.\n[ -x build/master ] || echo "run cmake && make"\nbuild/master\n',
}


@pytest.mark.parametrize(
    ("command", "folders"),
    [
        ("make -C build && build/master", ["build"]),
        ("./master", ["build"]),
        ("python3 run.py", ["build"]),
        ("make -C $OUT && $OUT/master", ["build", "cmake-build-debug"]),
        ("cmake-build-debug/master", []),
        ("cd build && ./master", []),
        ("sh plain.sh", []),
    ],
)
def test_built_folders(tmp_path, command, folders):
    build = implicit_build(hand_in(tmp_path, PROJECT), Path("/kvs"), code_of(command, tmp_path))
    assert build == "; ".join(f"cmake --build {folder}" for folder in folders)


@pytest.mark.parametrize(
    ("command", "disconnected"),
    [
        ('cmake . -DTAG:STRING="1"', "ON"),
        ("cmake --build --preset debug", "ON"),
        ("cmake --preset debug", "OFF"),
        ("rm -r _deps && ninja", "OFF"),
        ("make", "OFF"),
    ],
)
def test_commands_that_fetch(tmp_path, command, disconnected):
    files = {
        "Makefile": "all:\n\tcmake . -DTAG=2\n",
        "CMakeCache.txt": cache("/kvs") + "TAG:STRING=1\nFETCHCONTENT_FULLY_DISCONNECTED:BOOL=OFF",
        "build.ninja": "build build.ninja: RERUN_CMAKE | CMakeCache.txt\n",
    }
    keep_fetched_sources(hand_in(tmp_path, files), Path("/kvs"), code_of(command, tmp_path))
    assert (tmp_path / "CMakeCache.txt").read_text().endswith(disconnected)


@pytest.mark.parametrize(
    ("folder", "lists", "disconnected"),
    [
        pytest.param("_deps/a-src", "", "ON", id="present"),
        pytest.param("_deps", "", "OFF", id="empty"),
        pytest.param("src", "# set(FETCHCONTENT_BASE_DIR libs)", "OFF", id="missing"),
        pytest.param("src", 'set(FETCHCONTENT_BASE_DIR _deps\n  CACHE PATH "")', "OFF", id="set in the cache"),
        pytest.param("libs/a-src", "project(kvs)\n  SET (FETCHCONTENT_BASE_DIR libs)", "ON", id="cache overridden"),
    ],
)
def test_deleted_dependencies_are_fetched(tmp_path, folder, lists, disconnected):
    (tmp_path / folder).mkdir(parents=True)
    entries = f"FETCHCONTENT_BASE_DIR:PATH={tmp_path}/_deps\nFETCHCONTENT_FULLY_DISCONNECTED:BOOL=OFF"
    files = {
        "CMakeLists.txt": lists,
        "CMakeCache.txt": cache("/kvs") + entries,
        "build.ninja": f"build build.ninja: RERUN_CMAKE | {folder} CMakeLists.txt\n",
    }
    keep_fetched_sources(hand_in(tmp_path, files), Path("/kvs"), "ninja")
    assert (tmp_path / "CMakeCache.txt").read_text().endswith(disconnected)
