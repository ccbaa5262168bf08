"""The rules of the guard, on a store of a few tiny files. test_guard.py has whole runs."""

import bdb
import os
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from importlib.machinery import ModuleSpec
from pathlib import Path

import pytest

from control.batches import guard

CALL = "call()\n"
FILES = {"master.py": f'\n__version__ = "1.2.3"\n{CALL}', "model.py": "x = 1\n", "scripts/many.py": CALL}


@pytest.fixture(autouse=True)
def store(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    root = tmp_path.resolve()
    monkeypatch.setattr(guard, "ROOT", str(root))
    for variable in (guard.OVERRIDE, "DAADKVS_DEBUG"):
        monkeypatch.delenv(variable, raising=False)
    for name, text in FILES.items():
        write(root / name, text)
    write(root / guard.CHECKSUMS, "".join(f"{name} {guard.checksum(name)}\n" for name in FILES))
    guard._compare_all.cache_clear()
    yield root
    guard._compare_all.cache_clear()


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def obstacle(*programs: str) -> str | None:
    """Ask the guard from within these programs, outermost first. Each is a path in the store, or `-m MODULE`."""

    def call(rest: tuple[str, ...]) -> None:
        if not rest:
            found.append(guard.find_obstacle())
            return
        spec = ModuleSpec(rest[0][3:], None) if rest[0].startswith("-m ") else None
        variables = {"__name__": "__main__", "__spec__": spec, "call": lambda: call(rest[1:])}
        exec(compile(CALL, os.path.join(guard.ROOT, rest[0]), "exec"), variables)

    found: list[str | None] = []
    with ThreadPoolExecutor() as pool:  # a new call stack, without pytest
        pool.submit(call, programs).result()
    return found[0]


# -- programs ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("programs", "foreign"),
    [
        (["master.py"], None),
        (["link.py"], None),
        (["scripts/many.py"], None),
        (["-m cProfile", "-m daadkvs", "scripts/many.py"], None),
        (["-m profiling.sampling", "master.py"], None),
        (["bin/coverage", "master.py"], None),
        (["my_master.py"], "my_master.py"),
        (["copy/master.py"], "master.py"),
        (["profile.py", "master.py"], "profile.py"),
        (["-m cProfile", "wrapper.py", "master.py"], "wrapper.py"),
        (["-m ipykernel_launcher", "cell.py", "master.py"], "ipykernel_launcher"),
    ],
    ids=str,
)
def test_only_our_programs_batch(store: Path, programs: list[str], foreign: str | None) -> None:
    (store / "link.py").symlink_to("master.py")
    assert obstacle(*programs) == (foreign and f"the master runs inside {foreign}")


def test_entry_point_counts_only_in_its_own_runs(store: Path) -> None:
    write(store / "scripts/many.py", "edited")
    assert (obstacle("master.py"), obstacle("scripts/many.py")) == (None, "scripts/many.py has been edited")
    (store / "scripts/many.py").unlink()
    assert obstacle("master.py") is None
    assert obstacle("scripts/many.py").startswith("scripts/many.py can't be read")


# -- variables and debuggers -------------------------------------------------------------------------------


@pytest.mark.parametrize(("value", "is_set"), [("1", True), ("yes", True), ("0", False), ("", False)])
def test_variables(value: str, is_set: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DAADKVS_DEBUG", value)
    assert obstacle("master.py") == ("DAADKVS_DEBUG is set" if is_set else None)
    monkeypatch.setenv(guard.OVERRIDE, value)
    assert obstacle("my_master.py") == (None if is_set else "the master runs inside my_master.py")


@pytest.mark.parametrize("backend", ["settrace", "monitoring"])
@pytest.mark.parametrize("override", ["", "1"])
def test_debugger(backend: str, override: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def ask() -> tuple[str | None, str | None]:
        debugger = bdb.Bdb(backend=backend)
        debugger.reset()
        debugger.start_trace()
        try:
            return guard.find_obstacle(), guard.find_new_obstacle()
        finally:
            debugger.stop_trace()

    monkeypatch.setenv(guard.OVERRIDE, override)
    with ThreadPoolExecutor() as pool:
        assert pool.submit(ask).result() == (None if override else guard.DEBUGGER,) * 2
    assert guard.find_new_obstacle() is None


def test_debugger_without_breakpoints() -> None:
    """It has stopped tracing, but its user may have changed anything before `continue`."""
    debugger = bdb.Bdb()
    with ThreadPoolExecutor() as pool:
        asked = pool.submit(debugger.runcall, lambda: debugger.set_continue() or guard.find_obstacle())
        assert asked.result() == guard.DEBUGGER


@pytest.mark.parametrize("core", ["ctrace", "pytrace"])
def test_coverage_is_not_a_debugger(core: str) -> None:
    coverage = pytest.importorskip("coverage", reason="not applicable without coverage.py")
    measurement = coverage.Coverage(data_file=None, config_file=False, include=["nothing"])
    measurement.set_option("run:core", core)
    with measurement.collect():
        assert (sys.gettrace() is not None, guard.find_new_obstacle()) == (True, None)


# -- edits -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("name", "text", "is_edit"),
    [
        ("model.py", "x = 1\n ", True),
        ("model.py", "x = 1\r\n", False),
        ("model.py", 'x = 1\n\n__version__ = "4"', True),
        ("master.py", FILES["master.py"].replace("1.2.3", "10.0.0.dev1"), False),
        ("master.py", FILES["master.py"].replace('3"', '3"; x = 1'), True),
        ("master.py", f"#{FILES['master.py']}", True),
        ("notes.py", "x = 1\n", False),
    ],
)
@pytest.mark.parametrize("is_first_run", [True, False])
def test_what_is_an_edit(store: Path, name: str, text: str, is_edit: bool, is_first_run: bool) -> None:
    assert is_first_run or guard.find_edit() is None
    write(store / name, text)
    assert obstacle("master.py") == (f"{name} has been edited" if is_edit else None)


def test_new_link_or_time_is_not_an_edit(store: Path) -> None:
    assert guard.find_edit() is None
    os.link(store / "model.py", store / "second-name.py")
    os.utime(store / "master.py", (2**31 - 1, 2**31 - 1))
    assert guard.find_edit() is None


def test_edit_that_is_undone_still_counts_in_later_runs(store: Path) -> None:
    """The process that forks them holds the edited module."""
    write(store / "model.py", "edited")
    assert guard.find_edit() == "model.py has been edited"
    write(store / "model.py", FILES["model.py"])
    assert guard.find_edit() == "model.py has been edited"


@pytest.mark.parametrize("name", ["model.py", guard.CHECKSUMS])
def test_missing_file(store: Path, name: str) -> None:
    (store / name).unlink()
    assert guard.find_edit() == f"{name} can't be read (No such file or directory)"


@pytest.mark.parametrize("damaged", [b"", b"=======\nmodel.py 0\n", b"\xff"])
def test_damaged_checksums(store: Path, damaged: bytes) -> None:
    (store / guard.CHECKSUMS).write_bytes(damaged)
    assert guard.find_edit() == f"{guard.CHECKSUMS} has been edited"
