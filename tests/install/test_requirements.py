"""The pinned requirements files are up to date and portable."""

import re
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from scripts.dev.driver import ROOT

PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]

LOCKS = {
    "requirements.txt": ("test",),
    "requirements-dev.txt": ("test", "check", "grading"),
    "tests/requirements-browser.txt": ("browser",),
    "tests/requirements-notebook.txt": ("notebook",),
    "scripts/requirements-book.txt": ("book",),
    "scripts/requirements-plots.txt": ("plots",),
    "scripts/requirements-grading.txt": ("grading",),
    "scripts/requirements-fuzz.txt": ("fuzz",),
    "scripts/requirements-cluster.txt": ("cluster",),
}
"""The requirements files and the extras that each one pins."""


def pinned(path: Path) -> dict[str, set[str]]:
    """Return the versions that a requirements file pins for each package. They may differ by Python version."""
    found: dict[str, set[str]] = {}
    for entry in re.split(r"\n(?=[a-zA-Z])", path.read_text()):
        match = re.match(r"([a-z0-9-]+)==(\S+)", entry)
        if match:
            assert re.search(r"--hash=sha256:[0-9a-f]{64}", entry), f"{path.name}: {match[1]} has no hash"
            found.setdefault(match[1], set()).add(match[2])
    return found


@pytest.mark.parametrize("name", LOCKS)
def test_pins_satisfy_pyproject(name: str) -> None:
    versions = pinned(ROOT / name)
    required = [*PROJECT["dependencies"]]
    for extra in LOCKS[name]:
        required += PROJECT["optional-dependencies"][extra]
    for text in required:
        requirement = Requirement(text)
        found = versions.get(requirement.name.replace("_", "-"), set())
        assert found, f"{name} lacks {requirement.name}; make lock"
        assert all(requirement.specifier.contains(version) for version in found), f"{text}: {found}; make lock"


def test_files_agree_on_versions() -> None:
    first: dict[str, set[str]] = {}
    for name in LOCKS:
        for package, versions in pinned(ROOT / name).items():
            assert first.setdefault(package, versions) == versions, package


@pytest.mark.parametrize("path", [*LOCKS, "scripts/requirements-lock.txt", "tests/requirements-slurm.txt"])
def test_no_file_names_an_index(path: str) -> None:
    text = (ROOT / path).read_text()
    assert pinned(ROOT / path)
    assert not re.search(r"://|--(extra-)?index-url|--find-links|--trusted-host", text)
