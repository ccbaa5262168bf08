"""A program that works in its author's shell works in `daadkvs test`, with and without namespaces."""

import os
import signal
import subprocess
import sys
import venv
from pathlib import Path

import pytest
from support import elsewhere, forking
from support.grades import SCRIPT, hand_in, link_to, require_namespaces, special_files

from base.system import process_table
from base.system.deadline import Deadline
from scripts.dev.driver import LIMIT_SECONDS, ROOT
from tools.grading.intake.interpreters import shell_command

OPTIONS = ["--tests", "suite", "--scripts", "0", "--shrink-time", "0"]


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """A folder with a suite of two tests, and a store that passes them and the trivial script."""
    store = """\
import sys
store = {}
for name, *words in map(str.split, sys.stdin):
    if name == "put":
        store[words[1]] = words[2]
    for key in {"get": words[1:], "printStore": store}.get(name, ()):
        print(key + ":" + store.get(key, "ERR_KEY"))
"""
    files = {"suite/one.txt": SCRIPT, "suite/two.txt": SCRIPT, "store.py": store}
    return hand_in(tmp_path / "course" / "project", files, executable=False)


def run_test(
    project: Path, *options: str, python: str | Path = sys.executable, status: int = 0, **variables: str
) -> subprocess.CompletedProcess[str]:
    done = forking.run(
        [python, ROOT / "scripts" / "test.py", *OPTIONS, *options],
        cwd=project,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        timeout=5 * LIMIT_SECONDS,
        check=False,
    )
    assert done.returncode == status, done.stdout + done.stderr
    return done


def master(project: Path, code: str) -> None:
    hand_in(project, {"master.py": f"{code}\nimport store\n"}, executable=False)


@pytest.mark.long
def test_special_files_nearby(project: Path, tmp_path: Path, mode: list[str]) -> None:
    home = tmp_path / "home"
    for folder in (project, project.parent, project.with_name(".app"), home, home / ".app"):
        link_to(special_files(folder), folder)
    master(project, "import os\nos.unlink('fifo.py')")
    run_test(project, *mode, HOME=str(home))


@pytest.mark.long
def test_variables_home_and_virtual_environment(project: Path, tmp_path: Path, mode: list[str]) -> None:
    home = hand_in(tmp_path / "home", {".tool/cache": "warm", "lib/on_path.py": ""})
    venv.create(home / "venv", symlinks=True)
    hand_in(next(home.glob("venv/lib/*/site-packages")), {"installed.py": ""})
    code = """\
import os, installed, on_path
assert open(os.path.expanduser("~/.tool/cache")).read() == os.environ["EXPECTED"]
open(os.path.expanduser("~/data"), "x")"""
    master(project, code)
    variables = {"HOME": str(home), "PYTHONPATH": str(home / "lib"), "PATH": f"{home}/venv/bin:{os.environ['PATH']}"}
    done = run_test(project, *mode, "--build", "touch ~/built", EXPECTED="warm", **variables)
    assert sorted(os.listdir(home)) == [".tool", "built", "lib", "venv"]
    assert ("the existing entries of your home folder" in done.stdout) == bool(mode)


@pytest.mark.long
@pytest.mark.parametrize(
    "command",
    [
        "",
        pytest.param("python3 master.py", marks=pytest.mark.search),
        pytest.param("python3 master.py | cat", marks=pytest.mark.search),
    ],
)
def test_our_packages_are_not_added(project: Path, tmp_path: Path, command: str) -> None:
    venv.create(tmp_path / "venv", symlinks=True)
    master(project, "from importlib.util import find_spec; assert not find_spec('rpyc')")
    run_test(project, *(["--master", command] if command else []), PATH=f"{tmp_path}/venv/bin:{os.defpath}")


@pytest.mark.long
def test_variables_of_our_packages_reach_the_program(project: Path) -> None:
    master(project, "import os; assert os.environ['RPYC_PORT'] == '18861'")
    run_test(project, RPYC_PORT="18861")


@pytest.mark.long
def test_python_option_puts_its_environment_on_path(project: Path, tmp_path: Path) -> None:
    venv.create(tmp_path / "venv", symlinks=True)
    master(project, f"import shutil; assert shutil.which('python3') == '{tmp_path}/venv/bin/python3'")
    run_test(project, "--python", str(tmp_path / "venv" / "bin" / "python"))


@pytest.mark.long
def test_paths_out_of_the_folder(project: Path, tmp_path: Path, mode: list[str]) -> None:
    hand_in(tmp_path, {"common/linked.py": "", "course/lib/beside.py": ""})
    (project / "common").symlink_to("../../common")
    master(project, "import sys; sys.path += ['../lib']; import beside, common.linked; open('../project/data', 'x')")
    run_test(project, *mode)
    assert not (project / "data").exists()


@pytest.mark.search
def test_program_built_next_to_the_folder(project: Path, mode: list[str]) -> None:
    hand_in(project.parent, {"bin/old": ""})
    hand_in(project, {"launcher": "#!/bin/sh\nexec python3 store.py\n"})
    run_test(project, *mode, "--build", "cp launcher ../bin/master", "--master", "../bin/master")


@pytest.mark.long
def test_own_path_leads_to_the_copy(project: Path) -> None:
    require_namespaces()
    master(project, f"import os; assert os.getcwd() == '{project}'; os.remove('{project}/built')")
    run_test(project, "--build", f"touch {project}/built; rm {project}/suite/one.txt")
    assert not (project / "built").exists() and (project / "suite" / "one.txt").exists()


@pytest.mark.long
def test_temporary_file_can_be_renamed(project: Path, mode: list[str]) -> None:
    master(project, "import os, tempfile; os.replace(tempfile.mkstemp()[1], 'data')")
    run_test(project, *mode)


@pytest.mark.long
def test_shell_syntax(project: Path) -> None:
    hand_in(project, {"bin/master": '#!/bin/sh\necho "$LEVEL" up\nexec python3 ../store.py\n'})
    run_test(project, "--master", "cd bin && LEVEL=DEBUG ./master | grep -v DEBUG")


@pytest.mark.parametrize(
    "command",
    [
        *("go run *.go", "X=1 ./master", "cd bin", "./master 2>log", '"$HOME/master"', "python3 ~/master.py"),
        *('./master -store "$TMPDIR"', 'python3 master.py -c "$CONFIG"'),
    ],
)
def test_command_that_needs_a_shell(command: str) -> None:
    assert shell_command(command)[1:] == ("-c", command)


@pytest.mark.parametrize(
    "command",
    [
        "",
        "./master --id=1",
        "java -cp lib/* Master",
        "sh -c 'a | $b'",
        './master "a;b" \\&',
        "./cd a~",
        'sh -c "a=1; echo $a"',
        '/bin/bash --norc -ec "echo $a"',
    ],
)
def test_command_that_needs_no_shell(command: str) -> None:
    assert shell_command(command) == ()


@pytest.mark.long
def test_own_sitecustomize_runs(project: Path, tmp_path: Path) -> None:
    site = hand_in(tmp_path / "site", {"sitecustomize.py": "import builtins; builtins.customized = True"})
    master(project, "import sitecustomize; assert customized and sitecustomize.builtins")
    run_test(project, PYTHONPATH=str(site))


@pytest.mark.long
def test_old_state_can_be_removed(project: Path, tmp_path: Path, mode: list[str]) -> None:
    """The runs remove only their own view of it, and so does the build inside the project."""
    real = ["course/state/0/log", "home/.state/0/log", "course/project/logs/old"]
    hand_in(tmp_path, dict.fromkeys([*real, "course/out/old"], "mine"))
    (project / "latest").symlink_to(project / "logs")
    code = """\
import os, shutil
assert os.listdir("logs") == [] and os.listdir("../out") == ["built"]
for state in "../state", os.path.expanduser("~/.state"):
    assert open(state + "/0/log").read() == "mine"
    shutil.rmtree(state)"""
    master(project, code)
    run_test(project, *mode, "--build", "rm ../out/* latest/*; touch ../out/built", HOME=str(tmp_path / "home"))
    assert all((tmp_path / path).exists() for path in real)


@pytest.mark.long
def test_error_mentions_links(project: Path) -> None:
    hand_in(project.parent / "large", dict.fromkeys(map(str, range(100)), ""))
    master(project, "import shutil; shutil.rmtree('../large')")
    assert "may be symbolic links" in run_test(project, "--no-namespaces", status=2).stderr


@pytest.mark.long
def test_socket_in_a_long_tmpdir(project: Path, tmp_path: Path, mode: list[str]) -> None:
    master(project, "import os, socket; socket.socket(socket.AF_UNIX).bind(os.environ['TMPDIR'] + '/' + 'x' * 50)")
    run_test(project, *mode, TMPDIR=str(hand_in(tmp_path / ("t" * 60), {})))


@pytest.mark.long
@pytest.mark.skipif(not process_table.HAS_PROC, reason="needs Linux")
def test_setuid_programs_work_as_in_a_shell(project: Path) -> None:
    (line,) = [line for line in Path("/proc/self/status").read_text().splitlines() if "NoNewPrivs" in line]
    master(project, f"assert {line!r} in open('/proc/self/status').read()")
    run_test(project, "--no-namespaces")


@pytest.mark.long
def test_virtual_environment_is_copied_only_for_a_build(project: Path, mode: list[str]) -> None:
    venv.create(project / ".venv", symlinks=True)
    packages = hand_in(next(project.glob(".venv/lib/*/site-packages")), {"installed.py": ""})
    with (packages / "large").open("wb") as file:
        file.truncate(501 << 20)
    master(project, "import installed")
    assert not run_test(project, *mode, "--master", ".venv/bin/python master.py").stderr
    (packages / "large").unlink()
    done = run_test(project, *mode, "--build", "rm -r .venv/*; exit 1", status=2)
    assert (packages / "installed.py").exists() and "note" not in done.stderr


@pytest.mark.long
def test_large_copy_is_announced(project: Path) -> None:
    data = hand_in(project / "data", {"0": ""})
    for number in range(1, 5_000):
        (data / str(number)).hardlink_to(data / "0")
    assert run_test(project, status=2).stderr.startswith("note: copying data, which is large\n")


@pytest.mark.long
def test_crash_is_saved_with_its_output(project: Path) -> None:
    code = """\
import os, sys, store, traceback
print("OSError: a server is down", "." * 100_000, sep="\\n", file=sys.stderr)
try:
    raise ConnectionRefusedError
except OSError:
    traceback.print_exc()
sys.stdout.flush()
os.kill(os.getpid(), 9)"""
    hand_in(project, {"master.py": code}, executable=False)
    report = run_test(project, status=1).stdout
    assert "First error on stderr: OSError: a server is down. End of stderr: ConnectionRefusedError;" in report
    assert (project / "failures" / "trivial-script.stdout.log").read_text().endswith("y:v2\n")
    stderr = (project / "failures" / "trivial-script.stderr.log").read_text()
    assert stderr.startswith(f"OSError: a server is down\n{'.' * 100_000}\nTraceback")


@pytest.mark.long
def test_build_cannot_signal_other_processes(project: Path) -> None:
    require_namespaces()
    master(project, "")
    run_test(project, "--build", f"! kill -0 {os.getpid()} && ! test -e /proc/{os.getpid()}")


def test_failed_build_shows_its_output(project: Path) -> None:
    build = "seq 100; echo undefined reference to f >&2; echo 'make: *** Error 1'; exit 2"
    first, *quoted = run_test(project, "--build", build, status=2).stderr.splitlines()
    assert first.startswith("error: the program can't be run: its build")
    assert quoted[-3:] == ["  100", "  undefined reference to f", "  make: *** Error 1"]
    assert len(quoted) == 20


@pytest.mark.long
def test_usage_message_means_that_it_cannot_run(project: Path) -> None:
    master(project, "print('usage: master CONFIG'); raise SystemExit(1)")
    done = run_test(project, status=2)
    assert "The script comes on stdin" in done.stderr
    assert "usage: master CONFIG" in done.stderr and "--pattern" not in done.stdout + done.stderr


@pytest.mark.long
def test_without_proc(project: Path, tmp_path: Path) -> None:
    """As on macOS. The program leaves a process behind, which would keep the lock from the next run."""
    python = elsewhere.environment(tmp_path / "venv") if process_table.HAS_PROC else sys.executable
    code = f"""\
import fcntl, subprocess
lock = open({str(tmp_path / "lock")!r}, "w")
fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
subprocess.Popen(["sleep", "100"], stdin=lock, process_group=0)"""
    master(project, code)
    done = run_test(project, "--build", "true", python=python)
    assert "the network" in done.stdout and "sysctl" not in done.stdout


def start_hanging(project: Path, temporary: Path, checkout: Path = ROOT) -> subprocess.Popen[bytes]:
    """Start a search in its own process group, and wait until the program runs."""
    master(project, "import time; open('started', 'w'); time.sleep(100)")
    variables = os.environ | {"TMPDIR": str(hand_in(temporary, {}))}
    command = [sys.executable, checkout / "scripts" / "test.py", *OPTIONS]
    process = subprocess.Popen(command, cwd=project, env=variables, start_new_session=True)
    assert Deadline(LIMIT_SECONDS).poll(lambda: any(temporary.glob("*/*/submission/project/started")), 0.01)
    return process


@pytest.mark.long
def test_repeated_sigterm_leaves_no_folder(project: Path, tmp_path: Path) -> None:
    with start_hanging(project, tmp_path / "tmp") as process:
        while process.poll() is None:
            process.terminate()
    assert not os.listdir(tmp_path / "tmp")


@pytest.mark.long
def test_cleanup_removes_only_an_abandoned_folder(project: Path, tmp_path: Path, checkout: Path) -> None:
    temporary = tmp_path / "tmp"

    def cleanup() -> str:
        command = [sys.executable, checkout / "scripts" / "cleanup.py"]
        return subprocess.check_output(command, env=os.environ | {"TMPDIR": str(temporary)}, text=True)

    with start_hanging(project, temporary, checkout) as process:
        (folder,) = temporary.iterdir()
        shortcut = next(link for link in Path("/tmp").glob("daadkvs-grade-*/*") if link.resolve().parent == folder)
        assert cleanup() == ""
        os.killpg(process.pid, signal.SIGSTOP)  # Otherwise a worker might see its parent die, and clean up.
        os.killpg(process.pid, signal.SIGKILL)
    foreign = hand_in(temporary / "daadkvs-grade-other", {"checkout": "/another/checkout"})
    assert {*cleanup().splitlines()} == {f"removed {folder}", f"removed {shortcut.parent.resolve()}"}
    assert [*temporary.iterdir()] == [foreign]


def test_end_of_input_with_forced_colours(project: Path) -> None:
    hand_in(project, {"master.py": "import store\ninput()\n"})
    run_test(project, "--python", sys.executable, FORCE_COLOR="1", NO_COLOR="")
