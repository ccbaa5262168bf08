"""Relocation changes only whole paths, only in CMake's own files, and never through a link."""

from pathlib import Path

from support.grades import hand_in

from tools.grading.running.cmake import relocate

CACHE = {"CMakeCache.txt": "CMAKE_HOME_DIRECTORY:INTERNAL=/kvs\n"}


def test_only_whole_paths_change(tmp_path: Path) -> None:
    text = 'cd {0} && cc -I{0}/kvs -DX=\\"{0}\\" -Wl,-rpath,{0}:{0}/lib build/kvs /kvs2 /kvs-old /opt/kvs $(X)/kvs {0}'
    file = hand_in(tmp_path, {**CACHE, "CMakeFiles/Makefile.cmake": text.format("/kvs")}) / "CMakeFiles/Makefile.cmake"
    before = file.stat().st_mtime_ns
    relocate(tmp_path, Path("/kvs"))
    assert (file.read_text(), file.stat().st_mtime_ns) == (text.format(tmp_path), before)


def test_other_files_stay(tmp_path: Path) -> None:
    kept = {
        "copy/main.c": '"/kvs/data"',
        "copy/docs/Makefile": "cd /kvs",
        "copy/CMakeFiles/main.o": "\0 /kvs",
        "real/CMakeCache.txt": CACHE["CMakeCache.txt"],
    }
    copy = hand_in(hand_in(tmp_path, kept) / "copy", CACHE)
    (copy / "build").symlink_to("../real")
    (copy / "CMakeFiles/link.txt").symlink_to("../../real/CMakeCache.txt")
    relocate(copy, Path("/kvs"))
    assert {name: (tmp_path / name).read_text() for name in kept} == kept
    assert str(copy) in (copy / "CMakeCache.txt").read_text()
