"""Packs the code that an agent needs, so that a host needs nothing but Python.

Most of it goes into one zip archive that Python imports directly, which is faster than unpacking a hundred files. The
archive has each module as source and as bytecode; a different Python version ignores the bytecode. Packages with
extension modules can't be imported from an archive, so bootstrap.py unpacks them. They fall back to pure Python if the
extension doesn't fit the host.
"""

import io
import marshal
import zipfile
from collections.abc import Iterator
from importlib.machinery import EXTENSION_SUFFIXES, SourceFileLoader
from importlib.util import MAGIC_NUMBER, find_spec
from pathlib import Path
from typing import NamedTuple

from base.environment import ROOT

PATTERNS = (
    "client.py",
    "model.py",
    "router.py",
    "server.py",
    "storage.py",
    "vector_clock.py",
    "watchdog.py",
    "base/**/*.py",
    "node/**/*.py",
    "control/__init__.py",
    "control/remote/__init__.py",
    "control/remote/agent.py",
    "control/remote/fingerprint.py",
)
"""The source of an agent and its children. Root modules are listed by name: users keep their own files there."""


PURE_PACKAGES = ("rpyc",)
PACKAGES_WITH_EXTENSIONS = ("msgpack", "setproctitle")

PYC_HEADER = MAGIC_NUMBER + (1).to_bytes(4, "little") + bytes(8)
"""The header of a bytecode file that Python uses without checking its source (PEP 552)."""


class Bundle(NamedTuple):
    """An agent's code, as two zip archives."""

    modules: bytes
    """Modules that are imported from the archive."""
    packages: bytes
    """Packages that have to be unpacked."""


def build_bundle() -> Bundle:
    """Pack everything that an agent and its children import. Raises ImportError or OSError."""
    modules: dict[str, bytes] = {}
    for name, path in _modules():
        modules[name] = path.read_bytes()
        code = SourceFileLoader(name, str(path)).get_code(name)
        modules[f"{name}c"] = PYC_HEADER + marshal.dumps(code)
    packages = {
        name: path.read_bytes()
        for package in PACKAGES_WITH_EXTENSIONS
        for name, path in _files_of(package, ".py", *EXTENSION_SUFFIXES)
    }
    return Bundle(_archive(modules), _archive(packages))


def _modules() -> Iterator[tuple[str, Path]]:
    """Yield the archive name and the local path of each module."""
    for pattern in PATTERNS:
        for path in Path(ROOT).glob(pattern):
            yield str(path.relative_to(ROOT)), path
    for package in PURE_PACKAGES:
        yield from _files_of(package, ".py")


def _files_of(package: str, *suffixes: str) -> Iterator[tuple[str, Path]]:
    spec = find_spec(package)
    if spec is None or not spec.submodule_search_locations:
        raise ModuleNotFoundError(name=package)
    folder = Path(spec.submodule_search_locations[0])
    for path in folder.rglob("*"):
        if path.name.endswith(suffixes):
            yield str(path.relative_to(folder.parent)), path


def _archive(files: dict[str, bytes]) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive:
        for name, content in files.items():
            archive.writestr(zipfile.ZipInfo(name), content, zipfile.ZIP_DEFLATED, 1)
    return buffer.getvalue()
