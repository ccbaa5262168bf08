"""The contents of the wheel and the sdist, and every way of installing Daadkvs."""

import ast
import os
import re
import shutil
import signal
import subprocess
import sys
import sysconfig
import venv
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from support import tiers
from support.background import starting_master
from support.batches import PADDING
from support.examples import assert_examples_work
from support.playing import played
from support.product import PACKAGES, ROOT_MODULES
from support.sources import copy_sources, edit, refresh_checksums
from support.terminal import Terminal

import master
from base.diagnostics.tracing import count_batches
from control.batches import guard
from scripts.dev.driver import LIMIT_SECONDS, ROOT, processes, run_directory, wait_until
from scripts.subcommands import PROGRAMS

SCRIPT = "joinServer 0\njoinClient 5 0\nput 5 k v\nget 5 k\n"


STRAY_FILES = (
    "env/lib/stray.py",
    "submissions/stray/master.py",
    "feedback/stray.html",
    "stray.csv",
    "stray.py",
    "examples/stray.out",
    "submissions/stray/tools/grading/x.py",
)
"""Files that a checkout collects in use."""


def output(*command, cwd: Path, stdin: str = "", **variables: str) -> str:
    """Run a command that must succeed, and return its stdout."""
    environment = {**os.environ, "PIP_USER": "0", **variables}
    done = subprocess.run(command, cwd=cwd, env=environment, input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def copy_project(folder: Path) -> Path:
    folder.mkdir(exist_ok=True)
    copy_sources(folder)
    shutil.copytree(ROOT / "examples", folder / "examples")
    for name in ("pyproject.toml", "README.md", ".gitignore", ".gitattributes"):
        shutil.copy(ROOT / name, folder)
    refresh_checksums(folder)
    return folder


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Build a wheel, and an sdist beside it, in a used checkout."""
    project = copy_project(tmp_path_factory.mktemp("project"))
    for name in STRAY_FILES:
        (project / name).parent.mkdir(parents=True, exist_ok=True)
        (project / name).touch()
    output(sys.executable, "-I", "-m", "hatchling", "build", cwd=project)
    return next(project.glob("dist/*.whl"))


def wheel_files(wheel: Path) -> set[str]:
    with zipfile.ZipFile(wheel) as archive:
        return {name for name in archive.namelist() if ".dist-info/" not in name}


@pytest.mark.long
def test_wheel_has_exactly_the_product(wheel: Path) -> None:
    paths = [*(ROOT / name for name in ROOT_MODULES), *ROOT.glob("examples/**/*.txt")]
    paths += [path for folder in PACKAGES for path in (ROOT / folder).rglob("*") if path.is_file()]
    names = {str(path.relative_to(ROOT)) for path in paths if path.suffix != ".pyc"}
    elsewhere = ("scripts/", "daadkvs.py", "base/py.typed")
    product = {f"daadkvs/app/{name}" for name in names if not name.startswith(elsewhere)}
    scripts = {name for name in wheel_files(wheel) if name.startswith("daadkvs/app/scripts/")}
    assert wheel_files(wheel) - scripts == product | {"daadkvs.py", "daadkvs/py.typed"}
    assert scripts >= {f"daadkvs/app/scripts/{name}.py" for name in PROGRAMS if name != "run"}


@pytest.mark.long
def test_sdist_builds_the_same_wheel(wheel: Path, tmp_path: Path) -> None:
    listing = output("tar", "-xvf", next(wheel.parent.glob("*.tar.gz")), cwd=tmp_path)
    assert "stray" not in listing
    (project,) = tmp_path.iterdir()
    output(sys.executable, "-I", "-m", "hatchling", "build", "-t", "wheel", cwd=project)
    assert wheel_files(project / "dist" / wheel.name) == wheel_files(wheel)


def pip_for(folder: Path) -> list[str]:
    """Return a command that runs our pip on another virtual environment."""
    return [sys.executable, "-m", "pip", "--python", str(folder / "bin" / "python"), "--disable-pip-version-check"]


@pytest.fixture(scope="module")
def installed(wheel: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Create a virtual environment with only requirements.txt and the wheel."""
    folder = tmp_path_factory.mktemp("installed")
    venv.create(folder)
    pip = [*pip_for(folder), "install", "--quiet", "--no-compile"]
    environment = {**os.environ, "PIP_USER": "0"}
    requirements = [*pip, "--require-hashes", "-r", str(ROOT / "requirements.txt")]
    done = subprocess.run(requirements, env=environment, capture_output=True, text=True, check=False)
    if re.search("No matching distribution found|Connection|Network", done.stderr):
        pytest.skip("needs a package index")
    assert done.returncode == 0, done.stderr
    subprocess.run([*pip, "--no-index", str(wheel)], env=environment, check=True, capture_output=True)
    yield folder


@pytest.mark.long
def test_wheel_is_self_contained(wheel: Path) -> None:
    with zipfile.ZipFile(wheel) as archive:
        files = {name.removeprefix("daadkvs/app/"): archive.read(name) for name in archive.namelist()}
    modules = {name.removesuffix(".py").removesuffix("/__init__").replace("/", ".") for name in files}
    ours = {*PACKAGES, *(name.removesuffix(".py") for name in ROOT_MODULES)}
    missing = set()
    for name, source in files.items():
        for node in ast.walk(ast.parse(source)) if name.endswith(".py") else ():
            if isinstance(node, ast.ImportFrom) and node.module and node.module.split(".")[0] in ours:
                missing |= {f"{name}: {node.module}"} if node.module not in modules | {"daadkvs"} else set()
    assert missing == set()


@pytest.mark.long
def test_only_daadkvs_is_installed(installed: Path) -> None:
    (packages,) = installed.glob("lib/python*/site-packages")
    ours = {path.name for path in packages.iterdir() if "daadkvs" in path.name.lower()}
    assert ours == {"daadkvs", "daadkvs.py", f"daadkvs-{master.__version__}.dist-info"}
    assert not {"client.py", "server.py", "model.py", "master.py", "control", "scripts"} & {
        path.name for path in packages.iterdir()
    }
    check = [*pip_for(installed), "check"]
    assert subprocess.run(check, capture_output=True, check=False).returncode == 0


@tiers.parametrize("variables", ci=[{"PYTHONPATH": "."}], search=[{}, {"PYTHONSAFEPATH": "1"}], ids=str)
def test_command_runs_scripts(installed: Path, tmp_path: Path, variables: dict[str, str]) -> None:
    """The current directory has modules with the same names as ours."""
    for name in ("client", "model", "base", "node", "control"):
        (tmp_path / f"{name}.py").write_text("raise SystemExit('the wrong one')\n")
    (tmp_path / "script").write_text(SCRIPT)
    command = str(installed / "bin" / "daadkvs")
    environment = {**os.environ, **variables}
    for arguments, stdin in ((["script"], ""), ([], SCRIPT)):
        done = subprocess.run(
            [command, *arguments],
            input=stdin,
            cwd=tmp_path,
            env=environment,
            capture_output=True,
            text=True,
            timeout=LIMIT_SECONDS,
            check=False,
        )
        assert (done.stdout, done.stderr, done.returncode) == ("k:v\n", "", 0)
    version = subprocess.run([command, "--version"], capture_output=True, text=True, check=True).stdout
    assert version == f"Daadkvs {master.__version__}\n"


def test_help_names_command(installed: Path) -> None:
    done = subprocess.run([installed / "bin" / "daadkvs", "--help"], capture_output=True, text=True, check=True)
    assert done.stdout.startswith("usage: daadkvs [-h]")


USE = """
import os, sys
import daadkvs

with daadkvs.Run(gossip_interval=0) as run:
    run.script("joinServer 0\\njoinClient 5 0\\nput 5 k v")
    print(run.get(5, "k").value, run.diagram().svg[:4])
    run.report("report.html")
loaded = {name.partition(".")[0] for name in sys.modules}
print(sorted(loaded & {"client", "model", "base", "node", "control", "rpyc", "msgpack"}))
"""

FIXTURE = """
def test_a_run_of_its_own(daadkvs_run):
    daadkvs_run.join_server(0)
    daadkvs_run.join_client(5, 0)
    assert daadkvs_run.get(5, "k").error == "ERR_KEY"
"""


def test_api_and_fixture(installed: Path, tmp_path: Path) -> None:
    """Importing `daadkvs` neither loads nor collides with the user's modules."""
    for name in ("client", "model", "base", "node", "control"):
        (tmp_path / f"{name}.py").write_text("raise SystemExit('the wrong one')\n")
    (tmp_path / "use.py").write_text(USE)
    (tmp_path / "test_use.py").write_text(FIXTURE)
    python = str(installed / "bin" / "python")
    used = subprocess.run([python, "use.py"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (used.stdout, used.stderr) == ("v <svg\n[]\n", "")
    assert "</html>" in (tmp_path / "report.html").read_text("utf-8")
    tested = subprocess.run([python, "-m", "pytest", "-q"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert "1 passed" in tested.stdout, tested.stdout


def test_grade_and_autograder(installed: Path, tmp_path: Path) -> None:
    (tmp_path / "tests").mkdir()
    (tmp_path / "tests" / "one.txt").write_text(SCRIPT)
    command = str(installed / "bin" / "daadkvs")
    for arguments, expected in (
        (["grade", "tests", "--master", command], "daadkvs: 1 of 1 points\n  ok    one  1/1  correct\n"),
        (["autograder", "tests"], "autograder.zip: 1 test, 1 point\n"),
    ):
        done = subprocess.run(
            [command, *arguments], cwd=tmp_path, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False
        )
        assert (done.stdout, done.stderr, done.returncode) == (expected, "", 0)
    assert (tmp_path / "autograder.zip").exists()


@pytest.mark.long
@pytest.mark.parametrize("name", ["", *(name for name in PROGRAMS if name not in ("cleanup", "play"))])
def test_help_examples_run(name: str, installed: Path, tmp_path: Path) -> None:
    """Daadkvs takes all ready-made tests in tests/scripts/test_assignment.py and in .ci/macos, so one will do here."""
    (tmp_path / "suite").mkdir()
    (tmp_path / "suite" / "one.txt").write_text(SCRIPT)
    options = {"grade": "--only 01-put-and-get", "test": "--tests suite --scripts 1"}.get(name, "")
    assert_examples_work(["daadkvs", *name.split()], tmp_path, installed / "bin", options)


def test_play_serves_page_and_lessons(installed: Path, tmp_path: Path) -> None:
    with played(tmp_path, command=[str(installed / "bin" / "daadkvs"), "play", "--no-browser", "2-sessions"]) as play:
        assert play.until_done(1)[0]["text"] == "# Session guarantees"
        for part in ("/", "/play.js", "/elements.js", "/play.css"):
            assert play.request("GET", part)[0] == 200


def test_prompt_finds_examples(installed: Path, tmp_path: Path) -> None:
    with Terminal(tmp_path, program=[str(installed / "bin" / "daadkvs")]) as terminal:
        terminal.until_prompt()
        assert "colour:ERR_DEP" in terminal.do("run examples/tour.txt")
        assert terminal.do("run no-such") == ["error: run: no-such: No such file or directory"]


def started(command: list[str]) -> subprocess.Popen[bytes]:
    """Start a master with one server. It runs until its stdin closes."""
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert process.stdin and process.stdout
    process.stdin.write(SCRIPT.encode())
    process.stdin.flush()
    assert process.stdout.readline() == b"k:v\n"
    return process


@pytest.mark.long
def test_cleanup_spares_other_installations(installed: Path) -> None:
    """It stops a hung master, a waiting master and orphans, but not the checkout's run."""
    command = str(installed / "bin" / "daadkvs")
    other = started([sys.executable, str(ROOT / "master.py")])
    hung, orphaned = started([command]), started([command])
    try:
        left = run_directory(orphaned.pid)
        assert left is not None
        for _, pid in sorted(processes(left).items(), key=lambda item: item[0] != "spawner"):
            os.kill(pid, signal.SIGSTOP)
        orphaned.kill()
        orphaned.wait()
        os.kill(hung.pid, signal.SIGSTOP)
        with starting_master([command]) as waiting:
            done = subprocess.run([command, "cleanup"], capture_output=True, text=True, timeout=LIMIT_SECONDS)
            assert (done.returncode, done.stderr) == (0, "")
            assert {hung.pid, waiting.pid} == {int(pid) for pid in re.findall(r"ended master (\d+)", done.stdout)}
            assert hung.wait(LIMIT_SECONDS) == waiting.wait(LIMIT_SECONDS) == -signal.SIGKILL
        wait_until(lambda: not processes(left) and not left.exists(), "the end of the orphans")
        assert other.poll() is None
        again = subprocess.run([command, "cleanup"], capture_output=True, text=True, check=False)
        assert (again.stdout, again.returncode) == ("", 0)
        wrong = subprocess.run([command, "cleanup", "--all"], capture_output=True, text=True, check=False)
        assert wrong.returncode == 2 and wrong.stderr.endswith("error: unrecognized arguments: --all\n")
    finally:
        for process in (other, hung, orphaned):
            if process.poll() is None:
                process.kill()
            process.wait()
            for stream in (process.stdin, process.stdout):
                if stream is not None:
                    stream.close()


@pytest.mark.long
def test_missing_dependencies_are_reported(wheel: Path, tmp_path: Path) -> None:
    shutil.unpack_archive(wheel, tmp_path, "zip")
    command = [sys.executable, "-I", "-S", tmp_path / "daadkvs/app/scripts/subcommands.py"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    message = "error: required packages are missing: rpyc, msgpack; reinstall Daadkvs\n"
    assert (done.stderr, done.returncode) == (message, 2)


def test_python_m(installed: Path, tmp_path: Path) -> None:
    for python, cwd in ((installed / "bin" / "python", tmp_path), (sys.executable, ROOT)):
        assert output(python, "-m", "daadkvs", cwd=cwd, stdin=SCRIPT) == "k:v\n"
        assert "joinServer" in output(python, "-m", "daadkvs", "generate", cwd=cwd)


@tiers.parametrize("path", ci=["tests/test_layers.py"], search=["tests"])
def test_pytest_in_checkout(installed: Path, path: str) -> None:
    """requirements.txt is enough to collect the whole suite, and the installed plugin doesn't interfere."""
    assert "1 passed" in output(installed / "bin" / "pytest", path, "-k", "test_imports_make_no_cycle", cwd=ROOT)


@pytest.mark.parametrize("conftest", ["", 'pytest_plugins = ["scripts.fixtures"]'])
def test_pytest_with_checkout_on_pythonpath(installed: Path, tmp_path: Path, conftest: str) -> None:
    (tmp_path / "pytest.ini").write_text(f"[pytest]\npythonpath = '{ROOT}'\n")
    (tmp_path / "conftest.py").write_text(conftest)
    (tmp_path / "test_use.py").write_text(FIXTURE)
    assert "1 passed" in output(installed / "bin" / "pytest", cwd=tmp_path)


def test_type_checkers_see_annotations(installed: Path, tmp_path: Path) -> None:
    pytest.importorskip("mypy")
    program = "import daadkvs; reveal_type(daadkvs.Run().get(5, 'k'))"
    python = f"--python-executable={installed}/bin/python"
    assert "daadkvs.Answer" in output(sys.executable, "-m", "mypy", python, "-c", program, cwd=tmp_path)


def install_into(folder: Path, *arguments) -> None:
    """Run `pip install` offline for the virtual environment in *folder*, which borrows our dependencies."""
    venv.create(folder, symlinks=True)
    (packages,) = folder.glob("lib/python*/site-packages")
    (packages / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
    output(
        folder / "bin/python",
        "-m",
        "pip",
        "install",
        "--no-deps",
        "--no-compile",
        "--no-build-isolation",
        *arguments,
        cwd=folder,
    )


@pytest.mark.long
def test_editable_install_follows_source(tmp_path: Path) -> None:
    project = copy_project(tmp_path / "project")
    install_into(tmp_path / "env", "-e", project)
    for name, old, new in (("master.py", master.__version__, "9.9.9"), ("daadkvs.py", "class Run", "X = 7\nclass Run")):
        (project / name).write_text((project / name).read_text().replace(old, new, 1))
    assert output("env/bin/daadkvs", "--version", cwd=tmp_path) == "Daadkvs 9.9.9\n"
    assert output("env/bin/daadkvs", cwd=tmp_path, stdin=SCRIPT) == "k:v\n"
    assert output("env/bin/python", "-c", "import daadkvs; print(daadkvs.X)", cwd=tmp_path) == "7\n"


@pytest.mark.search
@pytest.mark.skipif(not (ROOT / ".git").exists(), reason="needs a clone")
def test_upgrade_from_first_release(wheel: Path, tmp_path: Path) -> None:
    output("git", "archive", "--output", tmp_path / "old.tar", "--prefix=old/", "cfd5edc", cwd=ROOT)
    install_into(tmp_path, tmp_path / "old.tar")
    install_into(tmp_path, "--upgrade", wheel)
    assert output("bin/daadkvs", "--version", cwd=tmp_path) == f"Daadkvs {master.__version__}\n"
    assert output("bin/python", "-m", "daadkvs", cwd=tmp_path, stdin=SCRIPT) == "k:v\n"


def run_long_script(folder: Path, *master: str | Path) -> tuple[str, bool]:
    """Run a script without the tests' override. Return its output, and whether it has formed a batch."""
    printed = output(*master, "--trace=trace", cwd=folder, stdin=PADDING + SCRIPT, **{guard.OVERRIDE: ""})
    return printed, count_batches(folder / "trace") > 0


@pytest.mark.long
def test_installation_batches_until_it_is_edited(wheel: Path, tmp_path: Path) -> None:
    shutil.unpack_archive(wheel, tmp_path, "zip")
    assert run_long_script(tmp_path, sys.executable, "daadkvs.py") == ("k:v\n", True)
    edit(tmp_path / "daadkvs/app/master.py", "put(client, key, value,", "put(client, key, value.upper(),")
    assert run_long_script(tmp_path, sys.executable, "daadkvs.py") == ("k:V\n", False)


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("git"), reason="needs Git")
def test_every_copy_from_git_batches(tmp_path: Path) -> None:
    project = copy_project(tmp_path / "project")
    git = ("git", "-c", "user.name=Test", "-c", "user.email=test@example.org", "-c", "commit.gpgSign=false")
    for arguments in (["init"], ["add", "."], ["commit", "--no-verify", "--message=All"]):
        output(*git, *arguments, cwd=project)
    output("git", "clone", project, "clone", cwd=tmp_path)
    output("git", "archive", "--output", tmp_path / "archive.zip", "HEAD", cwd=project)
    shutil.unpack_archive(tmp_path / "archive.zip", tmp_path / "archive")
    output("git", "clone", "--no-checkout", project, "crlf", cwd=tmp_path)
    (tmp_path / "crlf/.git/info").mkdir(exist_ok=True)
    (tmp_path / "crlf/.git/info/attributes").write_text("* text eol=crlf\n")
    output("git", "checkout", "HEAD", ".", cwd=tmp_path / "crlf")
    assert all(b"\r\n" in (tmp_path / "crlf" / name).read_bytes() for name in ("model.py", guard.CHECKSUMS))
    for copy in ("clone", "archive", "crlf"):
        assert run_long_script(tmp_path / copy, sys.executable, "master.py") == ("k:v\n", True), copy
    install_into(tmp_path / "env", f"git+{project.as_uri()}")
    assert run_long_script(tmp_path, "env/bin/daadkvs") == ("k:v\n", True)


@pytest.mark.long
def test_target_install(wheel: Path, tmp_path: Path) -> None:
    venv.create(tmp_path / "empty")
    python, target = tmp_path / "empty/bin/python", str(tmp_path / "target")
    output(sys.executable, "-m", "pip", "--python", python, "install", "--target", target, wheel, cwd=tmp_path)
    assert output("target/bin/daadkvs", cwd=tmp_path, stdin=SCRIPT, PYTHONPATH=target) == "k:v\n"
    assert output(python, "-c", USE, cwd=tmp_path, PYTHONPATH=target) == "v <svg\n[]\n"


def test_outcomes_from_python(installed: Path, tmp_path: Path) -> None:
    program = f"import daadkvs; print(*(daadkvs.outcomes(s).stdouts for s in {(SCRIPT, SCRIPT.encode())!r}))"
    assert output(installed / "bin" / "python", "-c", program, cwd=tmp_path) == "{b'k:v\\n'} {b'k:v\\n'}\n"
