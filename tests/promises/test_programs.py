"""Programs that follow the manual of the last release keep working.

Each file in programs/ shows one documented use, and starts by naming the pages that describe it. NAME.out is its
output, without anything that varies between runs. Wording meant for people may be updated there, in a separate commit.
Any other change needs an upgrade step in the changelog.

Most of docs/cluster.md needs a cluster, so tests/control/remote/test_recipe.py runs its commands.
"""

import os
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest
from support.grades import require_namespaces

from scripts.dev.driver import ROOT

pytestmark = pytest.mark.long

HERE = Path(__file__).resolve().parent

PROGRAMS = sorted(path for path in HERE.glob("programs/*") if path.suffix in (".py", ".sh"))

LIMIT_SECONDS = 300
NO_COPY = shutil.ignore_patterns(".*", "*.pyc.*", "promises", "master", "lesson", "book")


@pytest.fixture(scope="module")
def checkout(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Copy this checkout, sharing its .venv, so that programs can run make."""
    for file, made in (("requirements.txt", "ready"), ("requirements-dev.txt", "dev")):
        if not (made_from := ROOT / ".venv" / made).exists() or made_from.read_bytes() != (ROOT / file).read_bytes():
            pytest.skip("needs .venv: make test")
    copy = tmp_path_factory.mktemp("copy") / "daadkvs"
    shutil.copytree(ROOT, copy, ignore=NO_COPY)
    (copy / ".venv").symlink_to(ROOT / ".venv")
    return copy


@pytest.mark.parametrize("program", PROGRAMS, ids=lambda path: path.name)
def test_output_is_unchanged(program: Path, checkout: Path, tmp_path: Path) -> None:
    """Each program runs in its own directory, which is also its HOME."""
    if program.name == "hosts.sh":
        pytest.importorskip("cryptography", reason="needs the packages of the extra `cluster`")
    if "--submissions" in program.read_text("utf-8"):
        require_namespaces()
    environment = {
        "DAADKVS": str(checkout),
        "DAADKVS_FORCE_BATCHES": "1",  # as in conftest.py: an edited store would mention its edit
        "HOME": str(tmp_path),
        "PATH": f"{checkout}/.venv/bin:/usr/local/bin:/usr/bin:/bin",
    }
    if program.suffix == ".py":  # "have that folder on sys.path"
        environment["PYTHONPATH"] = str(checkout)
    with subprocess.Popen(
        [sys.executable if program.suffix == ".py" else "sh", str(program)],
        cwd=tmp_path,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        start_new_session=True,
    ) as run:
        try:
            stdout, _ = run.communicate(timeout=LIMIT_SECONDS)
        finally:
            with suppress(ProcessLookupError):  # nothing is left, as it should be
                os.killpg(run.pid, signal.SIGKILL)
    printed = stdout.decode("utf-8", "backslashreplace")
    assert printed == program.with_suffix(".out").read_text("utf-8")
