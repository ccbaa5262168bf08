"""The product's files. A checkout may also hold its user's, and a zip download has no Git to tell them apart."""

import shutil
import subprocess
import tomllib
from pathlib import Path

from scripts.dev.driver import ROOT
from scripts.subcommands import PROGRAMS

_TOOLS = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]
_BUILD = _TOOLS["hatch"]["build"]

ROOT_MODULES = [name[1:] for name in _BUILD["include"] if name.count("/") == 1 and name.endswith(".py")]

PACKAGES = [name for name in _TOOLS["mypy"]["files"] if name.isidentifier()]

SCRIPTS = sorted(
    [f"{name}.py" for name in PROGRAMS if name not in ("run", "cleanup")]
    + [Path(name).name for name in _BUILD["exclude"] if name.startswith("/scripts/")]
)
"""The executable programs in scripts/: subcommands, and those that are not installed."""


def tracked_modules() -> list[Path]:
    """Return the Python files outside tests/ that Git tracks, relative to the root. Without Git, return none."""
    if not (ROOT / ".git").exists() or not shutil.which("git"):
        return []
    listed = subprocess.run(["git", "ls-files", "-z", "*.py", ":!tests"], cwd=ROOT, capture_output=True, text=True)
    return [Path(name) for name in listed.stdout.split("\0") if (ROOT / name).is_file()]
