"""The standard streams, user and limits of a graded program."""

import json
import os
import shutil
import signal
import subprocess
import sys
import threading
from contextlib import ExitStack
from pathlib import Path

import pytest
from support.background import running
from support.grades import CORRECT, SCRIPT, SHELL, grade, hand_in, marks, scores

from scripts.dev.driver import ROOT
from tools.grading.running.program import Input, Limits, RunResult
from tools.grading.running.workers import Workers
from tools.grading.running.workspace import Job


@pytest.fixture
def tests(tmp_path: Path) -> Path:
    return hand_in(tmp_path / "tests", {"one.txt": SCRIPT})


FORKED_AND_STARTED = """\
import os, sys
from pathlib import Path
from tools.grading.running.sandbox import run
from tools.grading.running.program import Input, Limits, Program

CODE = "from signal import *; print([n for n in range(1, 32) if getsignal(n) == SIG_IGN], flush=True)"

def fork(_):
    exec(CODE, {})
    os._exit(0)

for own in (fork, None):
    print(run(Program([sys.executable, "-c", CODE], Path(), {}, Limits(), entry_point=own), Input([])).stdout.decode())
"""


def test_warm_start_ignores_sigpipe() -> None:
    """A forked master must ignore the same signals as a new interpreter, or a lost connection kills a server."""
    done = subprocess.run([sys.executable, "-c", FORKED_AND_STARTED], capture_output=True, text=True, cwd=ROOT)
    forked, started = done.stdout.split("\n\n", 1)
    assert signal.SIGPIPE in json.loads(forked)
    assert forked.strip() == started.strip()


@pytest.mark.long
def test_buffered_answers_of_hanging_program(tests: Path, tmp_path: Path) -> None:
    hang = "import signal\nsignal.pause()\n"
    programs = {
        "text.py": CORRECT + hang,
        "binary.py": "import sys\nsys.stdout.buffer.write(b'a:b\\n')\n" + hang,
        "other.sh": "#!/bin/sh\n(echo a:b; sleep 100) | sort\n",
    }
    folder = hand_in(tmp_path / "in", programs)
    results = marks(tests, "--submissions", *folder.iterdir(), "--timeout", "1", "--jobs", "3")
    hinted = {
        name: (result["score"], "flush" in str([result["problem"], result["tests"]]))
        for name, result in results.items()
    }
    assert hinted == {"text": (1, False), "binary": (1, False), "other": (None, True)}


@pytest.mark.long
def test_python_writes_whole_lines() -> None:
    """Otherwise a server's log line could land in the middle of an answer."""
    program = "import os; print('a', end=':'); os.write(1, b'log\\n'); print('b')"
    with Workers(1) as workers:
        ((_, result),) = workers.run([Job(None, (sys.executable, "-c", program), None, None, Input(()), Limits())])
    assert result.stdout == b"log\na:b\n"


@pytest.mark.long
def test_worker_ignores_current_folder(tests: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    modules = dict.fromkeys(("signal.py", "pathlib.py", "linecache.py"), "raise SystemExit(9)\n")
    monkeypatch.chdir(hand_in(tmp_path / "here", modules))
    assert scores(tests, "--master", "echo a:b") == {"echo": 1}


needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can change the user")


@pytest.mark.long
@needs_root
@pytest.mark.parametrize("options", [[], ["--no-namespaces"]], ids=["namespaces", "no-namespaces"])
def test_other_user_reopens_streams(tests: Path, tmp_path: Path, options: list[str]) -> None:
    program = "#!/bin/sh\ncat /dev/stdin > /dev/stderr && echo a:b > /dev/stdout\n"
    ann = hand_in(tmp_path / "ann", {"master": program})
    assert scores(tests, "--submissions", ann, "--user", "nobody", *options, TMPDIR="/tmp") == {"ann": 1}


@pytest.mark.long
@needs_root
def test_unreachable_interpreter(tests: Path, tmp_path: Path) -> None:
    python = tmp_path / "private" / "python"
    python.parent.mkdir(mode=0o700)
    python.symlink_to(sys.executable)
    folder = hand_in(tmp_path / "in", {"ann.py": CORRECT, "bob.py": CORRECT, "eve.sh": SHELL})
    done = grade(tests, "--submissions", *folder.iterdir(), "--user", "nobody", "--python", python, TMPDIR="/tmp")
    (error,) = done.stderr.splitlines()
    assert error.startswith(f"error: user nobody can't access {python};")
    assert done.returncode == 2
    assert "eve: 1 of 1" in done.stdout


@pytest.mark.long
@needs_root
def test_unreachable_temporary_folder(tests: Path, tmp_path: Path) -> None:
    tmp_path.chmod(0o700)
    done = grade(tests, "--master", "echo a:b", "--user", "nobody")
    error = f"error: user nobody can't run programs in the temporary folder {tmp_path}: Permission denied\n"
    assert (done.returncode, done.stderr) == (2, error)


def run_python(code: str, limits: Limits, isolate: bool = True) -> RunResult:
    with Workers(1, isolate) as workers:
        ((_, result),) = workers.run([Job(None, (sys.executable, "-c", code), None, None, Input(()), limits)])
    return result


WORKS_AND_SLEEPS = """\
import time
start = time.monotonic()
time.sleep(0.1)
while time.monotonic() < start + 2:
    pass
print("a:b")
"""


@pytest.mark.long
def test_overtime_on_busy_machine() -> None:
    """The program is runnable for 2 s, of which it gets at most a fifth beside four others. More load only helps."""
    programs = {
        "while True: pass": Limits(seconds=1, overtime=0),
        WORKS_AND_SLEEPS: Limits(seconds=1, overtime=1_000),
        "import time; time.sleep(100)": Limits(seconds=0.5, overtime=1_000),
    }
    jobs = [Job(None, (sys.executable, "-c", code), None, None, Input(()), limits) for code, limits in programs.items()]
    with ExitStack() as stack:
        stack.callback(os.sched_setaffinity, 0, allowed := os.sched_getaffinity(0))
        os.sched_setaffinity(0, {min(allowed)})  # All children inherit it.
        workers = stack.enter_context(Workers(1))
        _ = workers.has_namespaces  # starts the worker while the core is still free
        for _ in range(4):
            stack.enter_context(running([sys.executable, "-c", "while True: pass"], start_new_session=True))
        *results, hanging = (result for _, result in workers.run(jobs))
    outcomes = [(result.ending, result.stdout, result.starved) for result in results]
    assert outcomes == [("time", b"", True), ("ended", b"a:b\n", True)]
    assert hanging.ending == "time"


@pytest.mark.long
@pytest.mark.parametrize("builds", [False, True], ids=["test", "build"])
def test_pause_costs_no_points(tests: Path, tmp_path: Path, builds: bool) -> None:
    """The worker is stopped, as by Ctrl-Z, for longer than the limit with all overtime. A test run then gives up,
    as after a timeout of its own."""
    pause = "kill -STOP $PPID; sleep 4.5; kill -CONT $PPID; sleep 0.05"
    hand_in(tests, {"tests.toml": f"[defaults]\ntimeout = 1\nbuild_timeout = 1\nbuild = '{pause * builds}'\n"})
    gives_up = f"#!/bin/sh\nif mkdir {tmp_path}/paused; then {pause}; exit 1; fi\necho a:b\n"
    ann = hand_in(tmp_path / "ann", {"master": SHELL if builds else gives_up})
    assert scores(tests, "--submissions", ann, "--no-namespaces") == {"ann": 1}


@pytest.mark.long
@pytest.mark.parametrize("isolate", [True, False], ids=["namespaces", "no-namespaces"])
def test_other_processes_are_noticed(isolate: bool) -> None:
    programs = {
        "import threading; threading.Thread().start()": False,
        "import os; os.fork() and os.wait()": True,
        "import os; os.fork()": True,
        "import os, signal; signal.signal(signal.SIGCHLD, signal.SIG_IGN); os.fork()": True,
    }
    jobs = [Job(code, (sys.executable, "-c", code), None, None, Input(()), Limits()) for code in programs]
    with Workers(1, isolate) as workers:
        assert {job.token: result.forked for job, result in workers.run(jobs)} == programs


@pytest.mark.long
def test_kill_cuts_off_only_open_output() -> None:
    limits = Limits(seconds=0.5, overtime=100)
    assert run_python("import time; time.sleep(100)", limits).cut_off
    assert not run_python("import os, time; os.close(1); time.sleep(100)", limits).cut_off
    assert not run_python("print('a:b')", Limits()).cut_off


FILLS_A_FILE = "import os, time; os.posix_fallocate(os.open('log', os.O_CREAT | os.O_RDWR), 0, 1 << 28); time.sleep(5)"
SIZES_A_FILE = "import time; open('log', 'w').truncate(1 << 40); time.sleep(0.3)"
STARTS_THREADS = "import threading, time\nfor _ in range(35): threading.Thread(target=time.sleep, args=[5]).start()"


@pytest.mark.long
@pytest.mark.parametrize(
    ("code", "ending"),
    [(FILLS_A_FILE, "disk"), (SIZES_A_FILE, "ended"), (STARTS_THREADS, "threads")],
    ids=["disk", "sparse file", "threads"],
)
def test_limits_on_disk_space_and_threads(code: str, ending: str) -> None:
    result = run_python(code, Limits(processes=2, disk=1 << 20))
    assert (result.ending, result.status) == (ending, 0)


@pytest.mark.long
def test_other_threads_of_the_user_do_not_count() -> None:
    code = "import resource; print(resource.getrlimit(resource.RLIMIT_NPROC)[0])"
    done = threading.Event()
    try:
        for _ in range(1_500):
            threading.Thread(target=done.wait).start()
        assert int(run_python(code, Limits(processes=2), isolate=False).stdout) > 1_500
    finally:
        done.set()


@pytest.mark.long
def test_only_resident_memory_counts(tests: Path, tmp_path: Path) -> None:
    reserves = "import mmap, time\nkept = mmap.mmap(-1, 1 << 30, mmap.MAP_PRIVATE)\ntime.sleep(0.3)\nprint('a:b')\n"
    uses = "import time\nprint('a:b', flush=True)\nkept = b'x' * (200 << 20)\ntime.sleep(9)\n"
    folder = hand_in(tmp_path / "in", {"reserves.py": reserves, "uses.py": uses})
    results = marks(tests, "--submissions", *folder.iterdir(), "--memory", "100")
    (reserving,), (using,) = results["reserves"]["tests"], results["uses"]["tests"]
    assert (reserving["passed"], reserving["notes"]) == (True, [])
    assert not using["passed"]
    assert "It exceeded the memory limit and was killed." in using["notes"]


@pytest.mark.long
def test_shared_pages_count_once() -> None:
    program = "import os, time; kept = b'x' * (40 << 20); os.fork(); os.fork(); time.sleep(0.4)"
    job = Job(None, (sys.executable, "-c", program), None, None, Input(()), Limits(total_memory=120 << 20))
    with Workers(1) as workers:
        ((_, result),) = workers.run([job])
    assert (result.ending, result.status) == ("ended", 0)


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("java"), reason="needs Java")
def test_java_may_reserve_memory(tests: Path, tmp_path: Path) -> None:
    program = 'class Main { public static void main(String[] args) { System.out.println("a:b"); } }\n'
    source = hand_in(tmp_path / "in", {"Main.java": program}) / "Main.java"
    assert scores(tests, "--master", f"java -XX:TieredStopAtLevel=1 -Xms2g {source}", "--memory", "512") == {
        "Main.java": 1
    }
