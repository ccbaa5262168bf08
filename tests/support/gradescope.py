"""Run the packed autograder in the folder layout that Gradescope documents."""

import json
import os
import re
import shutil
import stat
import subprocess
import zipfile
from importlib.util import cache_from_source
from pathlib import Path
from typing import Any

from scripts.dev.driver import LIMIT_SECONDS, ROOT
from support.grades import grade, like_docker
from support.privileges import IS_ROOT
from tools.grading.intake.interpreters import base_python


def start(
    tests: Path, submission: Path, *options: str | Path, in_docker: bool = IS_ROOT, warning: str = ""
) -> subprocess.Popen[bytes]:
    """Pack the autograder, install it in Gradescope's folder layout beside *tests*, and start it.

    As root, it runs submissions as `student`, if Docker's imitation or this machine has that user.
    """
    assert all(folder.stat().st_mode & stat.S_IXOTH for folder in tests.parents), "use the fixture `public_folder`"
    wrapper = like_docker(tests.parent) if in_docker else []
    root, archive = tests.parent / "autograder", tests.parent / "autograder.zip"
    done = grade(tests, "-o", archive, *options, script="autograder.py")
    assert done.returncode == 0 and re.fullmatch(warning, done.stderr), done.stderr
    (root / "source").mkdir(parents=True)
    (root / "results").mkdir()
    with zipfile.ZipFile(archive) as packed:
        assert {"setup.sh", "run_autograder"} <= set(packed.namelist())
        assert {packed.getinfo(name).external_attr >> 16 & 0o777 for name in ("setup.sh", "run_autograder")} == {0o755}
        packed.extractall(root / "source")
    _add_bytecode(root / "source")
    stubs = tests.parent / "stubs"  # so that setup.sh installs nothing and adds no user
    stubs.mkdir()
    (stubs / "python3").symlink_to(Path(base_python()).resolve())  # its user may be unable to follow pyenv's links
    for name in ("apt-get", "useradd", "id"):
        (stubs / name).write_text("#!/bin/sh\nexit 0\n")
        (stubs / name).chmod(0o755)
    shutil.copytree(submission, root / "submission", symlinks=True)
    variables = {"PATH": f"{stubs}:/usr/bin:/bin", "AUTOGRADER_ROOT": str(root), "TMPDIR": str(tests.parent)}
    subprocess.run(["sh", root / "source" / "setup.sh"], env=variables, timeout=3 * LIMIT_SECONDS, check=True)
    return subprocess.Popen([*wrapper, "sh", root / "source" / "run_autograder"], env=variables)


def _add_bytecode(source: Path) -> None:
    """Copy the checkout's bytecode of the packed modules. Compiling them would take half of a run."""
    for module in source.rglob("*.py"):
        original = ROOT / module.relative_to(source)
        bytecode, copy = (Path(cache_from_source(path)) for path in (original, module))
        if bytecode.exists() and original.read_bytes() == module.read_bytes():
            os.utime(module, ns=(0, original.stat().st_mtime_ns))
            copy.parent.mkdir(exist_ok=True)
            shutil.copy(bytecode, copy)


def read_results(tests: Path) -> dict[str, Any]:
    path = tests.parent / "autograder" / "results" / "results.json"
    return json.loads(path.read_text()) if path.exists() else {}


def gradescope(tests: Path, submission: Path, *options: str | Path, in_docker: bool = IS_ROOT) -> dict[str, Any]:
    """Run the autograder to its end, and return results.json."""
    with start(tests, submission, *options, in_docker=in_docker) as autograder:
        assert autograder.wait(LIMIT_SECONDS) == 0
    return read_results(tests)
