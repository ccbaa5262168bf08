"""Virtual environments with only rpyc and msgpack, for this version of Python or another."""

import os
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

both_pythons = pytest.mark.parametrize("is_other", [False, True], ids=["this Python", "other Python"])


def small_environment(folder: Path, is_other: bool = False, extra_modules: tuple[str, ...] = ()) -> str:
    """Create an environment and return its interpreter. With another Python, msgpack runs without its extension."""
    base = os.environ.get("DAADKVS_OTHER_PYTHON") if is_other else sys.executable
    if base is None:
        pytest.skip("needs a second Python; set DAADKVS_OTHER_PYTHON")
    subprocess.run([base, "-m", "venv", "--without-pip", folder], check=True)
    packages = next(folder.glob("lib/*/site-packages"))
    for spec in filter(None, map(find_spec, ("rpyc", "plumbum", "msgpack", *extra_modules))):
        source = Path(*spec.submodule_search_locations or [spec.origin])
        (packages / source.name).symlink_to(source)
    return str(folder / "bin" / "python")
