"""The layers of docs/architecture.md: imports run downwards only, and no file or function grows too long.

`make check` limits how complex a function may be (C901 and PLR0915 of ruff).
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from graphlib import TopologicalSorter
from pathlib import Path

from support.sources import FOLDERS

from workshop.driver import ROOT

LAYERS = (
    "scripts",
    "master",
    "console",
    "grading workshop play",
    "checking",
    "report",
    "outcomes simulator history_checker",
    "control remote_hosts",
    "watchdog",
    "server client",
    "storage log_format log_compaction",
    "rpc",
    "gossip parallel_commands printed_lines client_connections model session_guarantees "
    "router gossip_timing delay_and_loss",
    "messages",
    "vector_clock text_encodings timeouts_and_limits",
    "daadkvs",  # which imports none of them
)
"""From the top downwards. What stands in one line may import each other, but for circles."""

JUDGES = ("report", "outcomes", "simulator", "history_checker")
"""These folders judge runs from outside: they import no process, and of rpc/ only the traces."""

NOT_FOR_JUDGES = ("server", "client", "watchdog", "control.commands")

LARGEST_ROOT = 21
MOST_MODULES = 130
LONGEST_FILE = 500
LONGEST_FUNCTION = 60

PAGES = ("report/page", "play/page")
"""Folders with the parts of a page for the browser."""

PRODUCT = sorted(
    path.relative_to(ROOT)
    for folder in (".", *FOLDERS)
    for path in (ROOT / folder).glob("*.py" if folder == "." else "**/*.py")
)


# -- who imports whom ----------------------------------------------------------------------------------------


def name_of(path: Path) -> str:
    return ".".join(path.with_suffix("").parts).removesuffix(".__init__")


def source(path: Path) -> str:
    return (ROOT / path).read_text()


MODULES = {name_of(path): path for path in PRODUCT}


def imported_by(path: Path) -> Iterator[str]:
    """The modules of ours that a file imports: at its top, within functions, or for types only."""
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


IMPORTS = {name: set(imported_by(path)) for name, path in MODULES.items()}
RANKS = {name: rank for rank, line in enumerate(LAYERS) for name in line.split()}


def rank(module: str) -> int:
    return RANKS[module.partition(".")[0]]


def test_each_module_has_a_layer() -> None:
    found = {name.partition(".")[0] for name in MODULES}
    assert found == RANKS.keys()


def test_imports_run_downwards_only() -> None:
    upwards = {f"{a} -> {b}" for a, imported in IMPORTS.items() for b in imported if rank(b) < rank(a)}
    assert upwards == set()


def test_imports_make_no_circle() -> None:
    downwards = {a: {b for b in imported if rank(b) >= rank(a)} for a, imported in IMPORTS.items()}
    TopologicalSorter(downwards).prepare()  # raises CycleError, which names the circle


def test_who_judges_runs_imports_no_process() -> None:
    imported = {b for a in IMPORTS if a.partition(".")[0] in JUDGES for b in IMPORTS[a]}
    assert imported.isdisjoint(NOT_FOR_JUDGES)
    assert {name for name in imported if name.startswith("rpc.")} <= {"rpc.tracing"}


def test_nothing_of_the_product_imports_from_the_tests() -> None:
    found = {
        str(path) for path in PRODUCT if re.search(r"^ *(from|import) (support|tests)\b", source(path), re.MULTILINE)
    }
    assert found == set()


# -- sizes ---------------------------------------------------------------------------------------------------


def test_few_files_are_at_the_root() -> None:
    assert len([path for path in PRODUCT if path.parent == Path()]) <= LARGEST_ROOT


def test_the_house_can_be_walked_through() -> None:
    """Few modules, each with a name of its own. Programs, which are named as what they do, are not counted."""
    rooms = [
        path.name
        for path in (*PRODUCT, *(path for page in PAGES for path in (ROOT / page).glob("*.js")))
        if path.name != "__init__.py" and path.parts[0] not in ("scripts", "checking") and ".min." not in path.name
    ]
    assert len(rooms) <= MOST_MODULES
    assert len(rooms) == len(set(rooms))


def test_no_part_of_a_page_is_called_like_another() -> None:
    names = [path.name for page in PAGES for path in (ROOT / page).iterdir()]
    assert len(names) == len(set(names))


def test_no_file_is_too_long() -> None:
    parts = [path.relative_to(ROOT) for page in PAGES for path in (ROOT / page).iterdir()]
    long = {str(path) for path in [*PRODUCT, *parts] if len(source(path).splitlines()) > LONGEST_FILE}
    assert long == set()


def test_no_function_is_too_long() -> None:
    long = {
        f"{path}: {node.name}"
        for path in PRODUCT
        for node in ast.walk(ast.parse(source(path)))
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        and (node.end_lineno or 0) - node.lineno + 1 > LONGEST_FUNCTION
    }
    assert long == set()
