"""Starting the master with an interpreter that lacks its packages, or has others."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from support.interpreters import small_environment
from support.sources import copy_sources, edit

from scripts.dev.driver import ROOT


def bare_python(*options: str) -> subprocess.CompletedProcess[bytes]:
    """Run master.py with the base interpreter of the tests' virtual environment."""
    python = Path(sys.base_prefix) / "bin" / f"python{sys.version_info[0]}.{sys.version_info[1]}"
    script = b"joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n"
    return subprocess.run(
        [str(python), *options, str(ROOT / "master.py")], input=script, capture_output=True, check=False
    )


@pytest.mark.skipif(not (ROOT / ".venv" / "ready").exists(), reason="needs .venv: make")
def test_system_python_finds_venv() -> None:
    done = bare_python()
    assert (done.stdout, done.stderr, done.returncode) == (b"k:v\n", b"", 0)


@pytest.mark.long
@pytest.mark.parametrize(
    "arguments", [["master.py"], ["-m", "daadkvs"], ["-c", "import daadkvs; daadkvs.Run().close()"]]
)
def test_user_site_stays_hidden(arguments: list[str], tmp_path: Path) -> None:
    """Each of these starts another interpreter with -E, which would ignore the variable."""
    version = f"python{sys.version_info[0]}.{sys.version_info[1]}"
    python = small_environment(tmp_path / "env")
    edit(tmp_path / "env/pyvenv.cfg", "include-system-site-packages = false", "include-system-site-packages = true")
    copy_sources(tmp_path)  # without .venv, which the API would prefer
    packages = tmp_path / "user/lib" / version / "site-packages"
    packages.mkdir(parents=True)
    (packages / "user.pth").write_text(f"import os; os.mkdir({str(tmp_path / 'loaded')!r})")
    environment = os.environ | {"PYTHONUSERBASE": str(tmp_path / "user"), "PYTHONNOUSERSITE": "1"}
    subprocess.run([python, *arguments], input=b"", cwd=tmp_path, env=environment, check=True)
    assert not (tmp_path / "loaded").exists()


def test_missing_packages() -> None:
    done = bare_python("-S")  # no packages at all, there or in .venv
    assert (done.stdout, done.returncode) == (b"", 2)
    assert re.fullmatch(rb"error: required packages are missing: rpyc, msgpack; .*\n", done.stderr)


def test_missing_development_package() -> None:
    program = "from base import environment; environment.enter('__main__', ('msgpack', 'no_such_package'))"
    done = subprocess.run([sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True, check=False)
    message = "required packages are missing: no_such_package; run `make check` to add them to .venv"
    assert (done.stdout, done.stderr, done.returncode) == ("", f"error: {message}\n", 2)
