"""The Makefile: passing arguments, and creating and updating .venv."""

import os
import platform
import re
import shutil
import signal
import subprocess
import sys
import time
import venv
import zipfile
from hashlib import sha256
from pathlib import Path

import pytest
from support import tiers
from support.checkouts import SCRIPT, bare_python, errors, make, needs_venv

from scripts.dev.driver import LIMIT_SECONDS, ROOT

pytestmark = pytest.mark.long


@needs_venv
def test_run_accepts_any_file_name(checkout: Path) -> None:
    name = """-it's "x" $HOME $(x a;b&c `x`#\\.txt"""
    (checkout / name).write_bytes(SCRIPT)
    done = make(checkout, "run", f"SCRIPT={name}")
    assert (done.returncode, errors(done)) == (0, [f"running {name}"])
    assert "k:v\n" in done.stdout


@needs_venv
def test_run_ignores_script_in_the_environment(checkout: Path) -> None:
    """macOS's script(1) exports it."""
    assert errors(make(checkout, "run", SCRIPT="typescript")) == ["running examples/tour.txt"]


@needs_venv
def test_lesson_accepts_any_file_name(checkout: Path) -> None:
    name, folder = '-it\'s "x" $HOME $(x.txt', "-a 'lesson' for $5"
    (checkout / name).write_bytes(SCRIPT)
    done = make(checkout, "lesson", f"SCRIPT={name}", f"LESSON={folder}")
    assert (done.returncode, errors(done)) == (0, [])
    assert "valid: 4 operations" in done.stdout
    assert (checkout / folder / "printed").read_bytes() == b"k:v\n"
    assert "$HOME $(x.txt" in (checkout / folder / "report.html").read_text()
    done = make(checkout, "lesson", "SCRIPT=-", stdin=SCRIPT.decode(), CDPATH="/tmp")
    assert "valid: 4 operations" in done.stdout


@needs_venv
def test_ctrl_c_with_bsd_env(checkout: Path, tmp_path: Path) -> None:
    env = tmp_path / "bin" / "env"
    env.parent.mkdir()
    env.write_text('#!/bin/sh\ncase $1 in --*) exit 1 ;; esac\nexec /usr/bin/env "$@"\n')
    env.chmod(0o755)
    assert make(checkout, "daadkvs", PATH=f"{env.parent}:{os.environ['PATH']}").returncode == 0
    command = [checkout / "daadkvs", "generate", "--operations", "100000000"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        try:
            process.stdout.readline()
            process.send_signal(signal.SIGINT)
            process.communicate(timeout=LIMIT_SECONDS)
        finally:
            process.kill()
    assert process.returncode in (130, -signal.SIGINT)


@needs_venv
def test_args_keeps_quoting(checkout: Path) -> None:
    done = make(checkout, "lesson", """ARGS=--operations "10" --topology 'a "ring" of $5'""")
    assert done.returncode
    assert """argument --topology: invalid choice: 'a "ring" of $5'""" in done.stderr
    done = make(checkout, "lesson", "ARGS=--operations '10' --keys \"3\"")
    assert (done.returncode, errors(done)) == (0, [])
    assert "valid: " in done.stdout


@needs_venv
def test_run_passes_args(checkout: Path) -> None:
    done = make(checkout, "run", "SCRIPT=-", "ARGS=--data-dir 'my $5'", stdin=SCRIPT.decode())
    assert (done.returncode, (checkout / "my $5" / "server-0").is_dir()) == (0, True)


FAKE = """#!/bin/sh
# Imitates a Python for the calls that make uses: $1 -c 'program', -I -m venv, -I -m pip and -I installed.py.
printf '%s %s\\n' "${0##*/}" "$*" >> "$CALLS"
case $* in
*'-m venv'*) rm -rf .venv && mkdir -p .venv/bin && cp "$0" .venv/bin/python ;;
*' -m pip install '*) [ ! -e offline ] ;;
*' -m '* | *' master.py'* | *'import pip'*) ;;
*installed.py*) shift 2 && echo "$@" ;;
*) exec REAL "$1" -c "import sys; sys.prefix, sys.executable = '.venv', sys.argv[1]; PRETENCE; $3" "$0" ;;
esac
"""


class Machine:
    """A checkout that is not set up, and a PATH that begins with fake Pythons."""

    def __init__(self, checkout: Path) -> None:
        self.checkout = checkout
        (checkout / ".venv").unlink()
        self.pythons = checkout.parent / "pythons, $5 each"
        self.pythons.mkdir()
        self.calls = checkout.parent / "calls"
        for name in ("python3.14", "python3.15"):  # hide the machine's own, which may be newer than the fakes
            self.add(name, "sys.exit(1)")

    def add(self, name: str, pretence: str = "pass") -> Path:
        """Add a fake Python, which runs the statement *pretence* before any program."""
        path = self.pythons / name
        path.write_text(FAKE.replace("REAL", bare_python()).replace("PRETENCE", pretence))
        path.chmod(0o755)
        return path

    def make(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        self.calls.write_text("")
        path = f"{self.pythons}:{os.environ['PATH']}"
        return make(self.checkout, *arguments, PATH=path, CALLS=str(self.calls))

    def master(self) -> tuple[str, int]:
        """Run ./master and return its stderr and exit status."""
        done = subprocess.run(
            [self.checkout / "master"], stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
        )
        assert done.stdout == ""
        return done.stderr, done.returncode

    def set_up_by(self) -> list[str]:
        """Return the Pythons that created .venv."""
        return [line.split()[0] for line in self.calls.read_text().splitlines() if " -m venv " in line]

    def added(self) -> list[str]:
        """Return the requirements files that pip installed with hash checking."""
        calls = self.calls.read_text().splitlines()
        return [line.split()[-1] for line in calls if " -m pip install " in line and " --require-hashes " in line]


@pytest.fixture
def machine(checkout: Path) -> Machine:
    return Machine(checkout)


def as_version(minor: int) -> str:
    return f"sys.version_info = (3, {minor}, 0)"


TOO_OLD = as_version(13)

NO_PIP = "sys.modules['ensurepip'] = None"

NEEDS = "error: Daadkvs needs Python 3.14 or later, with its modules venv, ensurepip and ssl"


@pytest.mark.parametrize(
    ("pretence", "message"),
    [(TOO_OLD, "it is 3.13"), (NO_PIP, "it has no module ensurepip"), ("sys.exit(1)", "it cannot be run")],
)
def test_unsuitable_python_is_reported(machine: Machine, pretence: str, message: str) -> None:
    chosen = machine.add("python", pretence)
    machine.add("python3")
    done = machine.make(f"PYTHON={chosen}")
    assert (done.returncode, errors(done)) == (2, [f"{NEEDS} ({chosen}: {message})"])
    assert not (machine.checkout / ".venv").exists()


def test_no_python_at_all(machine: Machine) -> None:
    done = machine.make("PYTHON=/nowhere/python")
    assert (done.returncode, errors(done)) == (2, [f"{NEEDS} (/nowhere/python: it cannot be run)"])


@pytest.mark.parametrize(
    ("default", "expected"), [(NO_PIP, "python3.15"), (as_version(14), "python3.15"), (as_version(16), "python3")]
)
def test_newest_suitable_python_is_chosen(machine: Machine, default: str, expected: str) -> None:
    machine.add("python3", default)
    machine.add("python3.15", as_version(15))
    machine.add("python3.14", as_version(14))
    done = machine.make()
    assert (done.returncode, machine.set_up_by()) == (0, [expected])
    assert errors(done) == ["setting up .venv …", "./master is ready: ./master < script"]


def test_python_variable_may_be_a_relative_path(machine: Machine) -> None:
    chosen = os.path.relpath(machine.add("mine"), machine.checkout)
    assert (machine.make(f"PYTHON={chosen}").returncode, machine.set_up_by()) == (0, ["mine"])


@pytest.mark.skipif(not shutil.which("pyenv"), reason="needs pyenv")
@tiers.parametrize(
    ("is_selected", "arguments"), ci=[(True, ())], search=[(True, (f"PYTHON={Path(bare_python()).name}",)), (False, ())]
)
def test_pyenv_need_not_have_the_checkouts_version(
    checkout: Path, tmp_path: Path, is_selected: bool, arguments: tuple[str, ...]
) -> None:
    """With the real pyenv, whose only Python is this one."""
    root, version = tmp_path / "pyenv", platform.python_version()
    (root / "versions").mkdir(parents=True)
    (root / "versions" / version).symlink_to(sys.base_prefix)
    (root / "version").write_text(version if is_selected else "system")
    (checkout / ".python-version").write_text("3.14" if sys.version_info[:2] != (3, 14) else "3.15")
    (checkout / ".venv").unlink()
    (checkout / "requirements.txt").write_text(pinned_wheel(tmp_path, "for_tests"))
    variables = {"PYENV_ROOT": str(root), "PYENV_VERSION": "", "PYENV_DIR": "", "PATH": f"{root}/shims:{os.defpath}"}
    subprocess.run([shutil.which("pyenv"), "rehash"], env=variables, check=True)
    done = make(checkout, *arguments, **variables, PIP_NO_INDEX="1", PIP_FIND_LINKS=str(tmp_path))
    assert done.returncode == 0, done.stderr
    assert (checkout / ".venv/bin/python").resolve() == Path(bare_python()).resolve()


def test_files_around_the_checkout_are_not_imported(machine: Machine) -> None:
    """The probe imports ensurepip, which imports random."""
    machine.add("python3")
    for folder in (machine.checkout, machine.checkout.parent):
        (folder / "random.py").write_text(f"open({str(machine.checkout / 'imported')!r}, 'w').close()")
    done = machine.make()
    assert (done.returncode, (machine.checkout / "imported").exists()) == (0, False)


def by_folder(in_checkout: str, elsewhere: str) -> str:
    """Return the pretence of a version manager's shim, which runs one Python in the checkout and another elsewhere."""
    return f"import os\nif os.path.exists('master.py'): {in_checkout}\nelse: {elsewhere}\npass"


@pytest.mark.parametrize(
    ("in_checkout", "elsewhere"),
    [(as_version(15), "sys.exit(1)"), (as_version(14), as_version(16))],
    ids=["selected for the checkout", "newer elsewhere"],
)
def test_shims_are_asked_in_the_checkout_and_elsewhere(machine: Machine, in_checkout: str, elsewhere: str) -> None:
    machine.add("python3", by_folder(in_checkout, elsewhere))
    machine.add("python3.15", as_version(15))
    assert (machine.make().returncode, machine.set_up_by()) == (0, ["python3"])


def test_python_variable_means_the_checkouts_python(machine: Machine) -> None:
    machine.add("own")
    machine.add("other")
    in_checkout = f"{as_version(14)}; sys.executable = os.path.dirname(sys.argv[1]) + '/own'"
    elsewhere = f"{as_version(15)}; sys.executable = os.path.dirname(sys.argv[1]) + '/other'"
    machine.add("python3", by_folder(in_checkout, elsewhere))
    assert (machine.make("PYTHON=python3").returncode, machine.set_up_by()) == (0, ["own"])


@pytest.mark.parametrize("pretence", [by_folder(TOO_OLD, "sys.exit(1)"), by_folder("sys.exit(1)", TOO_OLD)])
def test_old_python_behind_a_shim_is_reported(machine: Machine, pretence: str) -> None:
    machine.add("python3", pretence)
    assert errors(machine.make("PYTHON=python3")) == [f"{NEEDS} (python3: it is 3.13)"]


def test_python_variable_selects_interpreter(machine: Machine) -> None:
    machine.add("python3")
    chosen = machine.add("it's one")
    assert (machine.make(f"PYTHON={chosen}").returncode, machine.set_up_by()) == (0, ["it's"])


def test_python_that_needs_its_real_path(machine: Machine) -> None:
    """Older builds from uv can't create an environment if they are started through a symlink."""
    link = machine.pythons / "python3"
    real = machine.add("real")
    link.symlink_to(real)
    assert (machine.make().returncode, machine.set_up_by()) == (0, ["python3"])  # the real path may not last
    shutil.rmtree(machine.checkout / ".venv")
    real.write_text(real.read_text().replace("*'-m venv'*)", """*'-m venv'*) [ ! -L "$0" ] || ls /nowhere || exit;"""))
    done = machine.make()
    assert (done.returncode, machine.set_up_by()) == (0, ["python3", "real"])
    assert errors(done) == ["setting up .venv …", "./master is ready: ./master < script"]


@pytest.fixture
def set_up(machine: Machine) -> Machine:
    machine.add("python3")
    assert machine.make().returncode == 0
    assert machine.set_up_by() == ["python3"]
    assert (machine.make().returncode, machine.set_up_by()) == (0, [])  # nothing has changed
    return machine


def test_missing_interpreter(set_up: Machine) -> None:
    python = set_up.checkout / ".venv" / "bin" / "python"
    python.unlink()
    python.symlink_to("/usr/bin/python3.gone")
    message = f"{set_up.checkout}/.venv or its Python is missing; run `make` to recreate it"
    assert set_up.master() == (f"error: {message}\n", 2)
    python.unlink()  # the fake would otherwise be copied through the symlink
    assert (set_up.make().returncode, set_up.set_up_by()) == (0, ["python3"])


def test_upgraded_interpreter(set_up: Machine) -> None:
    """It runs, but doesn't find the previous version's site-packages."""
    python = set_up.checkout / ".venv" / "bin" / "python"
    python.unlink()
    python.symlink_to(bare_python())
    message, status = set_up.master()
    assert (message, status) == (
        "error: required packages are missing: rpyc, msgpack; run `make` to set up .venv and ./master, "
        "or `pip install -r requirements.txt` in a virtual environment\n",
        2,
    )
    python.unlink()
    python.write_text("#!/bin/sh\nexit 1\n")
    python.chmod(0o755)
    assert (set_up.make().returncode, set_up.set_up_by()) == (0, ["python3"])


def test_changed_requirements(set_up: Machine) -> None:
    requirements = set_up.checkout / "requirements.txt"
    with requirements.open("a") as file:
        file.write("# one more\n")
    later = time.time() + 5
    os.utime(requirements, (later, later))
    assert set_up.master() == (f"error: {requirements} has changed; run `make` to update .venv\n", 2)
    assert (set_up.make().returncode, set_up.added(), set_up.set_up_by()) == (0, ["requirements.txt"], [])
    os.utime(requirements, (later + 5, later + 5))  # newer, but unchanged
    assert (set_up.make().returncode, set_up.added()) == (0, [])


def test_dev_tools_are_installed_on_demand(set_up: Machine) -> None:
    """Installing or changing them doesn't recreate .venv."""
    assert set_up.added() == []
    assert (set_up.make("check").returncode, set_up.added()) == (0, ["requirements-dev.txt"])
    assert (set_up.make("check").returncode, set_up.added()) == (0, [])
    with (set_up.checkout / "requirements-dev.txt").open("a") as file:
        file.write("# one more\n")
    assert (set_up.make("run").returncode, set_up.added()) == (0, [])
    assert (set_up.make("test").returncode, set_up.added(), set_up.set_up_by()) == (0, ["requirements-dev.txt"], [])
    with (set_up.checkout / "requirements.txt").open("a") as file:
        file.write("# one more\n")
    assert set_up.make("check").returncode == 0
    assert (set_up.added(), set_up.set_up_by()) == (["requirements.txt", "requirements-dev.txt"], [])


@pytest.mark.parametrize(
    ("pretence", "reason"),
    [
        (TOO_OLD, "its Python is 3.13"),
        ("sys.exit(1)", "its Python cannot be run"),
        ("sys.prefix = '/usr'", "it is not a virtual environment"),
        ("pass", "it is a symlink"),
    ],
)
def test_venv_is_replaced_only_on_success(machine: Machine, tmp_path: Path, pretence: str, reason: str) -> None:
    folder, target = machine.checkout / ".venv", tmp_path / "target"
    target.mkdir()
    if "symlink" in reason:
        folder.symlink_to("../target")
    machine.add("python3")
    os.renames(machine.add("old", pretence), folder / "bin" / "python")
    (folder / "mine").touch()
    in_target = sorted(target.rglob("*"))
    (machine.checkout / "offline").touch()
    assert (machine.make().returncode, (folder / "mine").exists()) == (2, True)
    (machine.checkout / "offline").unlink()
    done = machine.make()
    assert (done.returncode, errors(done)[0]) == (0, f"replacing .venv, because {reason} …")
    assert not (folder / "mine").exists()
    assert ([*machine.checkout.glob(".venv*")], sorted(target.rglob("*"))) == ([folder], in_target)


def test_failed_first_make_leaves_no_venv(machine: Machine) -> None:
    """The next make would keep it, even if PYTHON names another interpreter."""
    machine.add("python3")
    (machine.checkout / "offline").touch()
    assert (machine.make().returncode, [*machine.checkout.glob(".venv*")]) == (2, [])


@pytest.mark.parametrize("has_venv", [False, True])
def test_advice_for_a_python_without_wheels(machine: Machine, has_venv: bool) -> None:
    """PYTHON alone has no effect on an existing .venv."""
    newest = machine.add("python3")
    newest.write_text(newest.read_text().replace("[ ! -e offline ]", "false"))
    machine.add("older")
    if has_venv:
        (machine.checkout / ".venv/bin").mkdir(parents=True)
        shutil.copy(newest, machine.checkout / ".venv/bin/python")
    error = errors(machine.make())[-1]
    assert "`pip install -e '.[test]'`" in error
    if "remove .venv" in error:
        shutil.rmtree(machine.checkout / ".venv", ignore_errors=True)
    (variable,) = re.findall(r"`make (\w+)=path`", error)
    assert (machine.make(f"{variable}=older").returncode, machine.set_up_by()) == (0, ["older"])


def pinned_wheel(folder: Path, name: str) -> str:
    """Write the wheel of an empty package, and return its line for a requirements file."""
    path = folder / f"{name}-1-py3-none-any.whl"
    with zipfile.ZipFile(path, "w") as wheel:
        wheel.writestr(f"{name}-1.dist-info/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: 1\n")
        wheel.writestr(f"{name}-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        wheel.writestr(f"{name}-1.dist-info/RECORD", "")
    return f"{name.lower().replace('_', '-')}==1 --hash=sha256:{sha256(path.read_bytes()).hexdigest()}\n"


def test_own_venv_is_completed_and_repaired(checkout: Path, tmp_path: Path) -> None:
    """With a real pip, in an environment that starts without one, like that of `uv venv`."""
    (checkout / ".venv").unlink()
    venv.create(checkout / ".venv", symlinks=True)
    (packages,) = checkout.glob(".venv/lib/*/site-packages")
    (packages / "mine.py").touch()
    (checkout / "requirements.txt").write_text(pinned_wheel(tmp_path, "For_Tests") + "other==1 ; os_name == 'nt'\n")
    (checkout / "requirements-dev.txt").write_text(pinned_wheel(tmp_path, "linter"))
    done = make(checkout, PIP_NO_INDEX="1")
    assert done.returncode == 2
    assert errors(done)[-1].startswith("error: pip could not install requirements.txt")

    index = {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(tmp_path)}
    assert make(checkout, ".venv/dev", **index).returncode == 0
    assert make(checkout, "--question", ".venv/dev").returncode == 0
    for name, target in (("linter", ".venv/dev"), ("For_Tests", "commands")):
        record = packages / f"{name}-1.dist-info"
        shutil.rmtree(record)
        assert (make(checkout, target, **index).returncode, record.exists()) == (0, True)
    assert (packages / "mine.py").exists()


def test_executable_bits_are_restored(machine: Machine) -> None:
    """Zip downloads and Git for Windows lose them."""
    places = [machine.checkout / "master.py", *(machine.checkout / "scripts").iterdir()]
    programs = [path for path in places if path.is_file() and os.access(path, os.X_OK)]
    assert programs
    for path in programs:
        path.chmod(0o644)
    (machine.checkout / "scripts" / "my harness.py").write_text("#!/usr/bin/env python3\n")
    machine.add("python3")
    assert machine.make("run").returncode == 0
    assert machine.make().returncode == 0
    assert [path for path in programs if not os.access(path, os.X_OK)] == []
    assert os.access(machine.checkout / "master", os.X_OK)


@pytest.mark.skipif(not (ROOT / ".git").exists(), reason="needs a clone")
def test_autocrlf_changes_no_file(tmp_path: Path) -> None:
    clone = tmp_path / "clone"
    subprocess.run(["git", "-c", "core.autocrlf=true", "clone", "--quiet", str(ROOT), str(clone)], check=True)
    listed = subprocess.run(
        ["git", "ls-files", "--eol"], cwd=clone, capture_output=True, text=True, check=True
    ).stdout.splitlines()
    assert len(listed) > 100
    assert [line for line in listed if line.split()[0][1:] != line.split()[1][1:]] == []


def test_misdirected_pip_is_reported(machine: Machine) -> None:
    path = machine.add("python3")
    path.write_text(path.read_text().replace('echo "$@"', "true"))
    done = machine.make()
    assert done.returncode == 2
    assert errors(done)[-1].startswith("error: pip did not install the packages into .venv")
    assert not (machine.checkout / ".venv" / "ready").exists()


def test_help_lists_the_targets(checkout: Path) -> None:
    (checkout / ".venv").unlink()
    targets = (checkout / "Makefile").read_text().partition(".PHONY:")[2].split()
    printed = make(checkout, "help").stdout
    assert [target for target in targets if f"make {target} " not in printed] == ["commands", "stale"]
    assert not (checkout / ".venv").exists()


def test_launcher_passes_a_path_without_dot_dot(checkout: Path) -> None:
    """Python warns about one."""
    (checkout / ".venv").unlink()
    python = checkout / ".venv" / "bin" / "python"
    python.parent.mkdir(parents=True)
    python.write_text('#!/bin/sh\necho "$0"\n')
    python.chmod(0o755)
    shutil.copy(checkout / "requirements.txt", checkout / ".venv" / "ready")
    shutil.copy(checkout / "scripts" / "master.sh", checkout / "master")
    assert subprocess.check_output(["sh", "../master"], cwd=checkout / "tests", text=True) == f"{python}\n"


def test_file_named_venv_is_kept(machine: Machine) -> None:
    """Some tools keep the name of an environment in such a file."""
    (file := machine.checkout / ".venv").write_text("mine")
    machine.add("python3")
    done = machine.make()
    assert (done.returncode, errors(done)) == (2, ["error: .venv is a file, not a folder; rename or remove it"])
    assert (machine.make("clean").returncode, file.read_text()) == (0, "mine")


def test_venv_that_cannot_get_pip(checkout: Path) -> None:
    (checkout / ".venv").unlink()
    venv.create(checkout / ".venv", symlinks=True)
    (packages,) = checkout.glob(".venv/lib/*/site-packages")
    (packages / "debian.pth").write_text(f"import sys; {NO_PIP}\n")
    done = make(checkout, f"PYTHON={bare_python()}")
    assert (done.returncode, "remove .venv" in errors(done)[-1]) == (2, True)
