"""Keeps `test` from repeating the work of a CMake project that was built by hand.

Both functions take the project's *copy* before it is relocated (running/cmake.py), the resolved path of its *origin*,
and the *code* of the commands that will run in it (launchers.py). They raise OSError.
"""

from __future__ import annotations

import os
import re
import shlex
from glob import glob
from pathlib import Path

from tools.grading.intake.launchers import WORD
from tools.grading.running.cmake import find_caches

_BUILD_TOOLS = {"make", "gmake", "ninja", "cmake"}

_KEEP_GOING = {"Unix Makefiles": ["--", "-k"], "Ninja": ["--", "-k", "0"]}
"""By generator. A launcher may not need the target that fails."""

_ENTRY = re.compile(r"^([\w.+-]+):\w+=(.*)", re.MULTILINE)
_DEFINITION = re.compile(r"""(?<![\w-])-D ?([\w.+-]+)(?::\w+)?=["']?([^\s"';&|)]*)""")
_NEEDS_FETCH = re.compile(r"cmake(?!\W+--build)[^;&|\n]*--preset|\brm\b[^;&|\n]*_deps")
"""A command that configures with a preset, whose options we can't see, or that removes the dependencies."""
_OVERRIDES_BASE_DIR = re.compile(rb"(?m)^[ \t]*(?i:set)\s*\(\s*FETCHCONTENT_BASE_DIR\s(?![^)]*\sCACHE\s)")
"""A normal variable, which hides the cache entry. The folder that the cache names is then never created."""

_MAKE_INPUTS = re.compile(r"^set\(CMAKE_MAKEFILE_DEPENDS\n(.*?)^ *\)", re.MULTILINE | re.DOTALL)
_NINJA_INPUTS = re.compile(r": RERUN_CMAKE .*?\| (.*)")


def implicit_build(copy: Path, origin: Path, code: str) -> str:
    """Return a command that does once what *code* would do in every run, or "" if that builds nothing."""
    words = [*map(Path, WORD.findall(code))]
    if _BUILD_TOOLS.isdisjoint(word.name for word in words):
        return ""
    caches = _own_caches(copy, origin)
    sources = {folder: os.path.realpath(cache.get("CMAKE_HOME_DIRECTORY", "/")) for folder, cache in caches.items()}
    commands = {}
    for folder, source in sources.items():
        is_dependency = folder.name.endswith("-subbuild") or any(
            sources.get(outer, source) != source for outer in folder.parents
        )
        if Path(source).is_relative_to(origin) and not is_dependency:
            cmake, generator = caches[folder].get("CMAKE_COMMAND", "cmake"), caches[folder].get("CMAKE_GENERATOR", "")
            commands[folder] = shlex.join([cmake, "--build", str(folder), *_KEEP_GOING.get(generator, ())])
    named = [folder for folder in commands if any(folder.name in word.parts for word in words)]
    return "; ".join(commands[folder] for folder in named or commands)


def keep_fetched_sources(copy: Path, origin: Path, code: str) -> None:
    """Make FetchContent use the copied dependencies, unless a file or an option may now ask for others."""
    if _NEEDS_FETCH.search(code):
        return
    for folder, cache in _own_caches(copy, origin).items():
        file = copy / folder / "CMakeCache.txt"
        has_same_options = all(cache.get(name) == value for name, value in _DEFINITION.findall(code))
        if has_same_options and _is_configured(copy / folder, cache) and os.access(file, os.W_OK):
            file.write_bytes(re.sub(rb"(?m)^(FETCHCONTENT_FULLY_DISCONNECTED:BOOL)=.*", rb"\1=ON", file.read_bytes()))


def _own_caches(copy: Path, origin: Path) -> dict[Path, dict[str, str]]:
    """Return the cache entries by relative build folder. Omit a moved folder, which would build at its old path."""
    caches = {}
    for file in sorted(find_caches(copy)):
        folder, cache = file.parent.relative_to(copy), dict(_ENTRY.findall(os.fsdecode(file.read_bytes())))
        if os.path.realpath(cache.get("CMAKE_CACHEFILE_DIR", "/")) == str(origin / folder):
            caches[folder] = cache
    return caches


def _is_configured(folder: Path, cache: dict[str, str]) -> bool:
    """Check that the dependencies still exist and, as make and Ninja do, that no file that CMake read has changed."""
    try:
        if (generated := folder / "CMakeFiles/Makefile.cmake").exists():
            listing = "".join(_MAKE_INPUTS.findall(os.fsdecode(generated.read_bytes())))
            inputs = re.findall(r'"(.*)"', listing)
        else:
            multi_config = folder / "CMakeFiles/common.ninja"
            generated = multi_config if multi_config.exists() else folder / "build.ninja"
            listing = "".join(_NINJA_INPUTS.findall(os.fsdecode(generated.read_bytes())))
            inputs = [re.sub(r"\$(.)", r"\1", name) for name in re.findall(r"(?:\$.|\S)+", listing)]
        if (base := cache.get("FETCHCONTENT_BASE_DIR")) and not glob("*", root_dir=base):
            texts = ((folder / name).read_bytes() for name in inputs if (folder / name).is_file())
            if not any(map(_OVERRIDES_BASE_DIR.search, texts)):
                return False
        times = [(folder / name).stat().st_mtime_ns for name in inputs]
        return bool(times) and max(times) <= generated.stat().st_mtime_ns
    except OSError:  # An input is gone, or this is another generator.
        return False
