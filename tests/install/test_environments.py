"""Daadkvs runs the same under any Python environment variables and options, and explains an unsuitable Python."""

import ast
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import rpyc
from support import tiers
from support.checkouts import SCRIPT, bare_python, errors, make, needs_venv
from support.interpreters import both_pythons, small_environment
from support.product import SCRIPTS

from scripts.dev.driver import ROOT, MasterProcess

pytestmark = pytest.mark.long

OURS = ("client", "commands", "base", "shared", "rpyc", "msgpack")
PYTHONS = ("argparse", "random", "signal", "pathlib", "pip", "venv")
VARIABLES = {
    "PYTHONSAFEPATH": "1",
    "PYTHONPATH": "mine:mine/too",
    "PYTHONOPTIMIZE": "2",
    "PYTHONWARNINGS": "error",
    "PYTHONDONTWRITEBYTECODE": "1",
    "PYTHONINSPECT": "1",
    "PYTHONSTARTUP": "mine/too/random.py",
    "PYTHONUNBUFFERED": "1",
    "PYTHONIOENCODING": "ascii",
    "PYTHONUTF8": "0",
    "PYTHON_LAZY_IMPORTS": "all",
    "LC_ALL": "C",
}
FATAL = {"PYTHONHOME": "/nowhere", "PYTHONVERBOSE": "1", "PYTHONMALLOC": "nonsense"}
"""Unless Python ignores these, it fails to start or prints extra output."""

BARE = {**VARIABLES, "PYTHONPATH": "mine"}
"""A system Python may import standard modules before any program runs, so these don't shadow them."""


@pytest.fixture
def user_modules(tmp_path: Path) -> Path:
    """Create a directory of user modules that shadow ours and Python's."""
    folder = tmp_path / "mine"
    for place, modules in ((folder, OURS), (folder / "too", PYTHONS)):
        place.mkdir()
        for module in modules:
            (place / f"{module}.py").write_text(f"raise SystemExit('the wrong {module}')\n")
    return folder


def assert_runs(argv: list[str], folder: Path, variables: dict[str, str]) -> None:
    environment = {**os.environ, **variables}
    done = subprocess.run(argv, input=SCRIPT, cwd=folder, env=environment, capture_output=True, check=False)
    assert (done.stdout, done.stderr, done.returncode) == (b"k:v\n", b"", 0)


@needs_venv
def test_launcher_ignores_python_variables(checkout: Path, user_modules: Path) -> None:
    assert make(checkout).returncode == 0
    assert_runs([str(checkout / "master")], user_modules.parent, VARIABLES | FATAL)


@pytest.mark.search
@pytest.mark.parametrize("variable", VARIABLES)
def test_master_py_ignores_python_variables(variable: str, user_modules: Path) -> None:
    assert_runs([sys.executable, str(ROOT / "master.py")], user_modules.parent, {variable: VARIABLES[variable]})


@needs_venv
@tiers.parametrize("option", ci=["-I", "-Xlazy_imports=all"], search=["-P", "-E", "-O", "-Xutf8", "-Werror"])
def test_python_options_have_no_effect(option: str, user_modules: Path) -> None:
    for python, variables in ((sys.executable, VARIABLES), (bare_python(), BARE), (bare_python(), {})):
        assert_runs([python, option, str(ROOT / "master.py")], user_modules.parent, variables)


@needs_venv
@tiers.parametrize("script", ci=["outcomes.py", "simulate.py"], search=SCRIPTS)
def test_scripts_ignore_variables(script: str, user_modules: Path) -> None:
    for python, variables in ((sys.executable, VARIABLES), (bare_python(), BARE)):
        done = subprocess.run(
            [python, str(ROOT / "scripts" / script), "--help"],
            cwd=user_modules.parent,
            env={**os.environ, **variables},
            capture_output=True,
            check=False,
        )
        assert done.stdout.startswith(f"usage: {script} ".encode())
        assert (done.stderr, done.returncode) == (b"", 0)


@pytest.mark.parametrize("script", SCRIPTS)
def test_scripts_enter_the_environment_first(script: str) -> None:
    """That is what makes them ignore the variables."""
    _docstring, *statements = map(ast.unparse, ast.parse((ROOT / "scripts" / script).read_text()).body[:6])
    assert statements[:4] == [
        "import os",
        "import sys",
        "sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))",
        "from base import environment",
    ]
    assert statements[4].startswith("environment.enter(__name__")


@needs_venv
def test_make_ignores_variables(checkout: Path, user_modules: Path) -> None:
    (checkout / "script").write_bytes(SCRIPT)
    done = make(
        checkout, "run", "SCRIPT=script", **{**VARIABLES, **FATAL, "PYTHONPATH": f"{user_modules}:{user_modules}/too"}
    )
    assert (done.returncode, errors(done)) == (0, ["running script"])
    assert "k:v\n" in done.stdout


def test_variables_with_an_underscore_are_ignored() -> None:
    environment = {**os.environ, "PYTHON_COLORS": "1"}
    environment = {name: value for name, value in environment.items() if not re.match("PYTHON[A-Z]|FORCE_COLOR", name)}
    assert b"\x1b" not in subprocess.check_output([sys.executable, ROOT / "master.py", "--help"], env=environment)


def test_package_variables_are_ignored() -> None:
    """SPT_NOENV would truncate process titles."""
    settings = {"SPT_NOENV": "1", "SPT_DEBUG": "1", "RPYC_BIND_THREADS": "true", "MSGPACK_PUREPYTHON": "1"}
    with MasterProcess(environment=settings) as master:
        assert master.do("joinServer 0\njoinClient 5 0").errors == []
        assert {"server 0", "client 5"} <= master.pids().keys()


AS_OLD = """
import runpy, sys
del sys.orig_argv, sys.argv[0]
sys.version_info = (3, 9, 6)
__name__ = "runpy"  # this stands in for the interpreter, and is not a host
runpy.run_path(sys.argv[0], run_name="__main__")
"""
"""Runs a program while reporting the version of Xcode's Python."""


@needs_venv
def test_old_python_restarts_or_reports(checkout: Path) -> None:
    argv = [bare_python(), "-c", AS_OLD]
    assert_runs([*argv, str(checkout / "master.py")], checkout, {})
    (checkout / ".venv").unlink()
    message = "Daadkvs needs Python 3.14 or later, not 3.9; run `make` to set up .venv and ./master"
    programs = [checkout / "scripts" / name for name in SCRIPTS]
    for program in (checkout / "master.py", *programs):
        done = subprocess.run([*argv, str(program)], capture_output=True, text=True, check=False)
        assert (done.stdout, done.stderr, done.returncode) == ("", f"error: {message}\n", 2), program


def test_version_check_parses_in_old_python() -> None:
    for name in ("master.py", "daadkvs.py", "base/environment.py", *(f"scripts/{name}" for name in SCRIPTS)):
        ast.parse((ROOT / name).read_text(), name, feature_version=(3, 8))


@needs_venv
def test_venv_wins_over_user_packages(checkout: Path, tmp_path: Path) -> None:
    """Without .venv, the error names the incompatible package in ~/.local."""
    site = tmp_path / f".local/lib/python{sys.version_info[0]}.{sys.version_info[1]}/site-packages"
    for package in ("rpyc", "msgpack", "setproctitle", "prompt_toolkit", "tqdm"):
        (site / package).mkdir(parents=True)
        (site / package / "__init__.py").write_text("")
    argv = [bare_python(), str(checkout / "master.py")]
    assert_runs(argv, tmp_path, {"HOME": str(tmp_path)})
    (checkout / ".venv").unlink()
    environment = {**os.environ, "HOME": str(tmp_path)}
    done = subprocess.run(argv, input=SCRIPT, env=environment, capture_output=True, check=False)
    assert (done.stdout, done.returncode) == (b"", 2)
    (message,) = done.stderr.decode().splitlines()
    found = re.match(r"error: the package (\w+) in (.*) is incompatible: ", message)
    assert found and found[2] == f"{site}/{found[1]}/__init__.py"


def test_name_missing_from_a_submodule(checkout: Path) -> None:
    """A fork of rpyc may install itself under the same name."""
    package = shutil.copytree(Path(rpyc.__file__).parent, checkout / "rpyc")
    with open(package / "core" / "consts.py", "a") as constants:
        constants.write("\ndel HANDLE_CALLATTR\n")
    done = subprocess.run([sys.executable, checkout / "master.py"], input=SCRIPT, capture_output=True, check=False)
    assert (done.stdout, done.returncode) == (b"", 2)
    (message,) = done.stderr.decode().splitlines()
    assert message.startswith(f"error: the package rpyc in {package}/__init__.py is incompatible: ")


def run_with_version(package: str, version: object, program: str, *options: str) -> subprocess.CompletedProcess[bytes]:
    """Run a program with a package that claims to have this version. Old ones give it as a tuple."""
    pretend = f"import runpy, sys, {package}; {package}.__version__ = {version!r}; del sys.argv[0]"
    command = [sys.executable, "-c", f"{pretend}; runpy.run_path(sys.argv[0], run_name='__main__')", program, *options]
    return subprocess.run(command, cwd=ROOT, input=SCRIPT, capture_output=True, check=False)


@pytest.mark.parametrize(
    ("package", "version", "command", "problem"),
    [
        ("rpyc", "5.3.1", "master.py", "rpyc 6.0 or later, not 5.3.1"),
        ("msgpack", (0, 6, 2), "master.py", "msgpack 1.0 or later, not 0.6.2"),
        ("msgpack", (0, 6, 2), "scripts/report.py nowhere", "msgpack 1.0 or later, not 0.6.2"),
        ("msgpack", (0, 6, 2), "scripts/simulate.py --seed 0", "msgpack 1.0 or later, not 0.6.2"),
    ],
)
def test_old_package_is_named(package: str, version: tuple[int, ...], command: str, problem: str) -> None:
    done = run_with_version(package, version, *command.split())
    (message,) = done.stderr.decode().splitlines()
    assert (done.stdout, done.returncode) == (b"", 2)
    assert message.startswith(f"error: Daadkvs needs {problem} (in /") and "run `make`" in message


@pytest.mark.parametrize(("package", "version"), [("rpyc", "6.0.0"), ("rpyc", "10.0rc1"), ("msgpack", (1, 0, 0))])
def test_usable_package_is_accepted(package: str, version: object) -> None:
    done = run_with_version(package, version, "master.py")
    assert (done.stdout, done.stderr, done.returncode) == (b"k:v\n", b"", 0)


@tiers.parametrize(
    ("fault", "is_stamped"),
    ci=[("no msgpack", True), ("too old", False), ("upgraded", True)],
    search=[("no msgpack", False), ("too old", True), ("upgraded", False)],
)
def test_unusable_venv_is_ignored(checkout: Path, tmp_path: Path, fault: str, is_stamped: bool) -> None:
    """The user's own environment lacks only optional packages."""
    (checkout / ".venv").unlink()
    python = Path(small_environment(checkout / ".venv"))
    (library,) = checkout.glob(".venv/lib/*")
    if fault == "no msgpack":
        (library / "site-packages" / "msgpack").unlink()
    elif fault == "too old":
        library.rename(library.with_name("python3.9"))
        python.unlink()
        shutil.copy(shutil.which("false"), python)
    else:
        library.rename(library.with_name("python3.99"))
    if is_stamped:
        (checkout / ".venv" / "ready").touch()
    own = small_environment(tmp_path / "own")
    assert_runs([own, "master.py"], checkout, {})
    subprocess.run([own, "-c", "import daadkvs\nwith daadkvs.Run(): pass"], cwd=checkout, check=True)


@both_pythons
def test_venv_needs_no_stamp(checkout: Path, is_other: bool) -> None:
    (checkout / ".venv").unlink()
    small_environment(checkout / ".venv", is_other)
    assert_runs([bare_python(), "master.py"], checkout, {})


def test_venv_may_inherit_packages(checkout: Path, tmp_path: Path) -> None:
    (checkout / ".venv").unlink()
    small_environment(checkout / ".venv")
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", "--system-site-packages", checkout / ".venv"])
    (package,) = checkout.glob(".venv/lib/*/site-packages/msgpack")
    os.renames(package, tmp_path / ".local" / package.relative_to(checkout / ".venv"))
    assert_runs([bare_python(), "master.py"], checkout, {"HOME": str(tmp_path)})


def move_msgpack(checkout: Path, library: str) -> None:
    """Replace .venv with one that has msgpack in another folder than lib. A .pth file lets its Python find it."""
    (checkout / ".venv").unlink()
    small_environment(checkout / ".venv")
    (checkout / ".venv" / "lib64").unlink(missing_ok=True)
    (packages,) = checkout.glob(".venv/lib/*/site-packages")
    moved = checkout / ".venv" / library / packages.parent.name / packages.name
    os.renames(packages / "msgpack", moved / "msgpack")
    (packages / "moved.pth").write_text(f"{moved}\n")


def test_venv_with_lib64(checkout: Path) -> None:
    move_msgpack(checkout, "lib64")
    assert_runs([bare_python(), "master.py"], checkout, {})
    assert_runs([bare_python(), "-c", "import runpy; runpy.run_path('master.py', run_name='__main__')"], checkout, {})


def test_stamped_venv_is_the_last_resort(checkout: Path) -> None:
    move_msgpack(checkout, "elsewhere")
    done = subprocess.run([bare_python(), "master.py"], cwd=checkout, input=SCRIPT, capture_output=True, check=False)
    assert (done.returncode, done.stderr.startswith(b"error: required packages are missing")) == (2, True)
    (checkout / ".venv" / "ready").touch()
    assert_runs([bare_python(), "master.py"], checkout, {})
    assert_runs([bare_python(), "-c", AS_OLD, "master.py"], checkout, {})


def test_restart_does_not_loop(checkout: Path) -> None:
    """This .venv leads back to a Python without packages, and counts its starts."""
    (checkout / ".venv").unlink()
    python = checkout / ".venv" / "bin" / "python"
    python.parent.mkdir(parents=True)
    python.write_text(f'#!/bin/sh\nmkdir started || exit 9\nexec {bare_python()} "$@"\n')
    python.chmod(0o755)
    (checkout / ".venv" / "ready").touch()
    done = subprocess.run([bare_python(), "master.py"], cwd=checkout, input=SCRIPT, capture_output=True, check=False)
    assert (done.returncode, done.stderr.startswith(b"error: required packages are missing")) == (2, True)
    assert (checkout / "started").exists()
