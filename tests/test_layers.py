"""The layers of docs/architecture.md: imports run downwards only, without cycles, and as each package declares."""

import ast
import re
from collections.abc import Iterator
from functools import cache
from graphlib import TopologicalSorter
from pathlib import Path

import pytest
from support.product import PACKAGES, ROOT_MODULES, SCRIPTS, tracked_modules
from support.sources import FOLDERS

from scripts.dev.driver import ROOT

LAYERS = (
    "scripts",
    "tools",
    "checking",
    "master",
    "control",
    "watchdog",
    "server client",
    "node",
    "model storage router",
    "base",
    "vector_clock",
    "daadkvs",
)
"""From top to bottom. Modules on one line may import each other."""

OBSERVERS = ("tools.report", "checking")
"""These packages examine runs from outside: they import no process, no RPC, and of tracing only the format."""

PROCESSES = ("server", "client", "watchdog", "control.cluster")

FILES = sorted(
    path.relative_to(ROOT)
    for folder in (".", *FOLDERS)
    for path in (ROOT / folder).glob("*.py" if folder == "." else "**/*.py")
)
"""Everything that can be imported, including a user's own files."""


def name_of(path: Path) -> str:
    return ".".join(path.with_suffix("").parts).removesuffix(".__init__")


def source(path: Path) -> str:
    return (ROOT / path).read_text()


MODULES = {name_of(path): path for path in FILES}


def imported_by(path: Path) -> Iterator[str]:
    """Yield the modules of ours that a file imports, including inside functions and for type checking."""
    statements = ast.parse(source(path)).body
    if path == Path("base/rpc/stubs.py"):  # it names the services, but only for the type checker
        statements = [one for one in statements if not ast.unparse(one).startswith("if TYPE_CHECKING:")]
    for node in ast.walk(ast.Module(statements, [])):
        names = []
        if isinstance(node, ast.Import):
            names = [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, f"{path}: a relative import"
            names = [f"{node.module}.{alias.name}" for alias in node.names]
        for name in names:
            while name and name not in MODULES:
                name = name.rpartition(".")[0]
            if name:
                yield name


@cache
def imports() -> dict[str, set[str]]:
    """Map each module of the product to those that it imports.

    The product is the entry points, the tracked files in its packages, and everything that they import.
    """
    entry_points = [*ROOT_MODULES, *PACKAGES, *(f"scripts/{name}" for name in (*SCRIPTS, "subcommands.py"))]
    tracked = [path for path in tracked_modules() if path.parts[0] in PACKAGES]
    pending = {name_of(Path(path)) for path in (*entry_points, *tracked)}
    found: dict[str, set[str]] = {}
    while pending:
        name = pending.pop()
        found[name] = set(imported_by(MODULES[name]))
        pending |= found[name] - found.keys()
    return found


RANKS = {name: rank for rank, line in enumerate(LAYERS) for name in line.split()}


def rank(module: str) -> int:
    return RANKS[module.partition(".")[0]]


def test_each_module_has_a_layer() -> None:
    found = {name.partition(".")[0] for name in imports()}
    assert found == RANKS.keys()


@pytest.mark.long
def test_each_tracked_module_is_declared() -> None:
    """A new root module or package needs a layer, and an entry in pyproject.toml."""
    if not (tracked := tracked_modules()):
        pytest.skip("needs a clone")
    importable = {path.parts[0] for path in tracked if name_of(path) in MODULES}
    assert importable == {*ROOT_MODULES, *PACKAGES}


def test_imports_run_downwards_only() -> None:
    upwards = {f"{a} -> {b}" for a, imported in imports().items() for b in imported if rank(b) < rank(a)}
    assert upwards == set()


def allowed_by(package: str) -> list[str]:
    """Return what a package's docstring lets it import besides itself: folders, modules, or the modules in a folder."""
    docstring = ast.get_docstring(ast.parse(source(MODULES[package]))) or ""
    _, found, listed = docstring.partition("\n\nMay import: ")
    assert found, f"{MODULES[package]} must end in a paragraph that starts with `May import:`"
    return [""] if listed == "anything." else re.findall(r"\S+(?:/|\.py)(?=,|\.$)", listed)


def is_in(path: Path, place: str) -> bool:
    return Path("/", path).match(f"/{place}") if place.endswith(".py") else path.is_relative_to(place)


def test_packages_import_only_what_they_declare() -> None:
    packages = [name for name, path in MODULES.items() if path.name == "__init__.py" and path.parts[0] in PACKAGES]
    undeclared = set()
    for package in packages:
        folder = str(MODULES[package].parent)
        places = [folder, *allowed_by(package)]
        undeclared |= {
            f"{folder}/__init__.py: {a} -> {b}"
            for a in imports()
            if is_in(MODULES[a], folder)
            for b in imports()[a]
            if not any(is_in(MODULES[b], place) for place in places)
        }
    assert undeclared == set()


def test_imports_make_no_cycle() -> None:
    downwards = {a: {b for b in imported if rank(b) >= rank(a)} for a, imported in imports().items()}
    TopologicalSorter(downwards).prepare()  # raises CycleError, which names the cycle


def test_observers_import_no_process() -> None:
    imported = {b for a in imports() if a.startswith(OBSERVERS) for b in imports()[a]}
    assert imported.isdisjoint(PROCESSES)
    assert {name for name in imported if name.startswith(("base.rpc", "base.processes", "base.diagnostics"))} <= {
        "base.diagnostics.tracing"
    }


def test_source_does_not_import_tests() -> None:
    pattern = re.compile(r"^ *(from|import) (support|tests)\b", re.MULTILINE)
    assert {name for name in imports() if pattern.search(source(MODULES[name]))} == set()


def test_history_checker_is_independent_of_the_store() -> None:
    checker = {name for name in imports() if name.startswith("checking.history")}
    shared = {
        "base.formats.causes",
        "base.formats.commands",
        "base.system.nesting",
        "base.system.text",
        "base.system.display",
        "base.formats.limits",
    }
    assert "checking.history.checker" in checker
    assert {b for a in checker | shared for b in imports()[a]} <= checker | shared
