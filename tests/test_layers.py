"""The layers of docs/architecture.md: imports run downwards only, without cycles."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from functools import cache
from graphlib import TopologicalSorter
from pathlib import Path

from support.sources import FOLDERS

from tools.dev.driver import ROOT

LAYERS = (
    "scripts",
    "master",
    "console",
    "tools outcomes",
    "checking",
    "control",
    "watchdog",
    "server client",
    "rpc",
    "protocol",
    "model storage router",
    "formats",
    "vector_clock",
    "daadkvs",
)
"""From top to bottom. Modules on one line may import each other."""

OBSERVERS = ("tools.report", "checking")
"""These packages examine runs from outside: they import no process, and only the trace format from rpc/."""

PROCESSES = ("server", "client", "watchdog", "control.cluster")

PRODUCT = sorted(
    path.relative_to(ROOT)
    for folder in (".", *FOLDERS)
    for path in (ROOT / folder).glob("*.py" if folder == "." else "**/*.py")
)


def name_of(path: Path) -> str:
    return ".".join(path.with_suffix("").parts).removesuffix(".__init__")


def source(path: Path) -> str:
    return (ROOT / path).read_text()


MODULES = {name_of(path): path for path in PRODUCT}


def imported_by(path: Path) -> Iterator[str]:
    """Yield the modules of ours that a file imports, including inside functions and for type checking."""
    for node in ast.walk(ast.parse(source(path))):
        names = []
        if isinstance(node, ast.Import):
            names = [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, f"{path}: a relative import"
            names = [f"{node.module}.{alias.name}" for alias in node.names]
        for name in names:
            while name and name not in MODULES:
                name = f"scripts.{name}" if f"scripts.{name}" in MODULES else name.rpartition(".")[0]
            if name:
                yield name


@cache
def imports() -> dict[str, set[str]]:
    return {name: set(imported_by(path)) for name, path in MODULES.items()}


RANKS = {name: rank for rank, line in enumerate(LAYERS) for name in line.split()}


def rank(module: str) -> int:
    return RANKS[module.partition(".")[0]]


def test_each_module_has_a_layer() -> None:
    found = {name.partition(".")[0] for name in MODULES}
    assert found == RANKS.keys()


def test_imports_run_downwards_only() -> None:
    upwards = {f"{a} -> {b}" for a, imported in imports().items() for b in imported if rank(b) < rank(a)}
    assert upwards == set()


def test_imports_make_no_cycle() -> None:
    downwards = {a: {b for b in imported if rank(b) >= rank(a)} for a, imported in imports().items()}
    TopologicalSorter(downwards).prepare()  # raises CycleError, which names the cycle


def test_observers_import_no_process() -> None:
    imported = {b for a in imports() if a.startswith(OBSERVERS) for b in imports()[a]}
    assert imported.isdisjoint(PROCESSES)
    assert {name for name in imported if name.startswith("rpc.")} <= {"rpc.tracing"}


def test_source_does_not_import_tests() -> None:
    found = {
        str(path) for path in PRODUCT if re.search(r"^ *(from|import) (support|tests)\b", source(path), re.MULTILINE)
    }
    assert found == set()


def test_history_checker_is_independent_of_the_store() -> None:
    checker = {name for name in imports() if name.startswith("checking.history")}
    shared = {"formats.causes", "formats.commands", "formats.text", "formats.limits"}
    assert "checking.history.checker" in checker
    assert {b for a in checker | shared for b in imports()[a]} <= checker | shared
