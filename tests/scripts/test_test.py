"""`daadkvs test`, run on real programs in the sandbox."""

import html
import os
import pty
import py_compile
import re
import select
import shlex
import signal
import subprocess
import sys
import termios
import time
from functools import partial
from pathlib import Path

import pytest
from submissions import variants
from support import forking
from support.grades import SCRIPT, hand_in, own_network

from base.system.process_table import HAS_PROC
from scripts.dev.driver import LIMIT_SECONDS, ROOT

pytestmark = pytest.mark.skipif(not HAS_PROC, reason="the sandbox requires Linux")

COMMAND = [sys.executable, str(ROOT / "scripts" / "test.py"), "--seed", "0", "--jobs", "2"]
MASTER = ("--master", shlex.join([sys.executable, "-S", "master.py"]))
OWN_SUITE = ("--tests", "suite")
MOVE = "joinServer 1\nbreakConnection 5 0\ncreateConnection 5 1\nget 5 a\n"


def program(folder: Path, code: str, script: str = SCRIPT) -> Path:
    """Write a master.py that can use the variants, and a suite with one script."""
    py_compile.compile(variants.__file__, str(folder / "variants.pyc"))
    return hand_in(folder, {"master.py": f"import time\nfrom variants import *\n{code}\n", "suite/one.txt": script})


def search(folder: Path, *options: str, status: int = 1) -> str:
    """Return stdout, or stderr for status 2. By default there are no random scripts."""
    argv = [*COMMAND, *MASTER, "--scripts", "0", "--time", "600", "--shrink-time", "600", *options]
    done = forking.run(argv, cwd=folder, capture_output=True, text=True, timeout=10 * LIMIT_SECONDS, check=False)
    assert (done.returncode, bool(done.stderr)) == (status, status == 2), done
    return done.stderr or done.stdout


def test_correct_program_is_built_in_a_copy(tmp_path: Path) -> None:
    program(tmp_path, "import built\nmain(RandomWinner())")
    output = search(
        tmp_path, *OWN_SUITE, "--build", "touch built.py", "--scripts", "2", "--per-line", "0.001", status=0
    )
    assert "Found no violation in 1 test and 2 random scripts (--seed 0)." in output
    assert sorted(os.listdir(tmp_path)) == ["master.py", "suite", "variants.pyc"]


@pytest.mark.long
def test_violation_is_shrunk_saved_and_replayed(tmp_path: Path) -> None:
    output = search(program(tmp_path, "main(ErrKeyForErrDep())", SCRIPT + MOVE), *OWN_SUITE, "--output", "found")
    saved = "found/err-key-instead-of-err-dep.txt"
    replay = partial(search, tmp_path, saved, "--shrink-time=0", "--jobs=1")
    assert output.startswith("ERR_KEY instead of ERR_DEP in ")
    (sentence,) = re.findall(rf"\(reproduced 10 of 10 times\) after shrinking, saved as {saved}\n(.*)", output)
    assert re.search(rf"\n\nFound failures in 1 of 1 test.\nOpen .*html\nFix .* {saved}\n\Z", output)
    assert re.search(r"^> +8  get 5 x +x:ERR_KEY$", output, re.MULTILINE)
    page = html.unescape((tmp_path / saved).with_suffix(".html").read_text())
    assert sentence in page and "<svg" in page and "✗ ERR_KEY" in page
    assert sentence in replay()
    replay("--allow-err-key", status=0)
    program(tmp_path, "Plain.put = lambda *_: 1 / 0\nmain(Plain())")
    assert "dep.html" in replay()
    page = html.unescape((tmp_path / saved).with_suffix(".html").read_text())
    assert "ZeroDivisionError" in page and sentence not in page
    program(tmp_path, "main(Plain())")
    replay(status=0)
    assert "Passed in the latest replay" in (tmp_path / saved).with_suffix(".html").read_text()


@pytest.mark.long
@pytest.mark.parametrize(
    ("code", "options", "is_random"),
    [
        ("main(Plain())", [], True),
        ("main(AlwaysErrDep())", [], False),
        pytest.param("main(AlwaysErrDep())", ["--time=0.001"], True, marks=pytest.mark.search),
        pytest.param("main(AlwaysErrDep())", ["--scripts=1"], True, marks=pytest.mark.search),
    ],
)
def test_random_scripts_run_if_the_tests_pass(tmp_path: Path, code: str, options: list[str], is_random: bool) -> None:
    """The program interrupts the search in its first random script, which alone breaks a connection."""
    stop = "Plain.breakConnection = lambda *_: os.kill(int(os.environ['SEARCH']), 2)"
    argv = ["sh", "-c", 'SEARCH=$$ exec "$@"', "sh", *COMMAND, *MASTER, *OWN_SUITE, "--no-namespaces"]
    program(tmp_path, f"import os\n{stop}\n{code}")
    done = subprocess.run(
        [*argv, "--shrink-time=0", *options], cwd=tmp_path, capture_output=True, timeout=LIMIT_SECONDS
    )
    assert (b"Interrupted." in done.stdout, done.stderr) == (is_random, b"")


@pytest.mark.long
def test_crash_in_the_trivial_script_ends_the_search(tmp_path: Path) -> None:
    output = search(program(tmp_path, "Plain.put = lambda *_: 1 / 0\nmain(Plain())"))
    assert output.startswith("Crash in trivial-script") and "Stopped early" in output
    assert [path.name for path in tmp_path.glob("failures/*.txt")] == ["trivial-script.txt"]


@pytest.mark.search
def test_pattern_grows_with_the_logs_of_later_tests(tmp_path: Path) -> None:
    code = """
class Chatty(Plain):
    def joinServer(self, server): return super().joinServer(server) or ["started"]
    def stabilize(self): return super().stabilize() or ["[gossip] done"]
main(Chatty())"""
    output = search(program(tmp_path, code, SCRIPT + "stabilize\n"), *OWN_SUITE)
    assert output.count("saved as") == 1
    (option,) = re.findall("--pattern .*", output)
    search(tmp_path, *OWN_SUITE, *shlex.split(option), status=0)


@pytest.mark.long
def test_wrong_format_is_reported_once(tmp_path: Path) -> None:
    program(tmp_path, "for line in Plain().run(iter(lambda: input('> '), '')): print(line)")
    output = search(tmp_path)
    assert output.startswith("Wrong output format") and re.search(r"in the trivial script and 0 of \d\d tests", output)
    (option,) = re.findall("--pattern .*", output)
    search(tmp_path, *OWN_SUITE, *shlex.split(option), status=0)
    (tmp_path / "tests.toml").write_text("[defaults]\n" + re.findall("pattern = .*", output)[0])
    search(tmp_path, "suite/one.txt", "--shrink-time=0", status=0)


@pytest.mark.search
@pytest.mark.parametrize(("lines", "readable"), [("[f'{k} = {v}' for k, v in items]", True), ("[dict(items)]", False)])
def test_store_in_another_format_is_not_a_lost_write(tmp_path: Path, lines: str, readable: bool) -> None:
    code = f"""
class Custom(Plain):
    def printStore(self, server):
        items = [line.split(":") for line in super().printStore(server)]
        return {lines}
main(Custom())"""
    output = search(program(tmp_path, code, SCRIPT + "printStore 0\n"), *OWN_SUITE)
    assert output.startswith("Wrong output format") and "violated" not in output
    assert ("--pattern" in output, "Stopped early" in output) == (readable, not readable)


@pytest.mark.long
def test_pauses_are_neither_a_hang_nor_slowness(tmp_path: Path) -> None:
    program(tmp_path, "import sys\nprint(*Plain().run(sys.stdin.read().splitlines()), sep='\\n')")
    output = search(tmp_path, "suite/one.txt", "--per-line=0.6", "--timeout=2", "--shrink-time=0", status=0)
    assert "took more than" not in output


@pytest.mark.long
def test_hurried_run_is_repeated(tmp_path: Path) -> None:
    """The program logs for longer than the timeout, and is right only if the next line waits for that."""
    code = """
import os, select
while b"put" not in (received := os.read(0, 1000)):
    pass
end = time.monotonic() + 5
while time.monotonic() < end:
    print("replicating")
    time.sleep(0.01)
print("a:ERR_KEY" if b"get" in received or select.select([0], [], [], 0)[0] else "a:b")"""
    options = ["--per-line=1", "--timeout=2", "--shrink-time=0", "--jobs=1", "--pattern=(?P<key>a):(?P<value>.*)"]
    assert "took more than 2 s" in search(program(tmp_path, code), "suite/one.txt", *options, status=0)


@pytest.mark.long
def test_strict(tmp_path: Path) -> None:
    program(tmp_path, "main(UnsortedStores())", SCRIPT + "put 5 c d\nprintStore 0\n")
    replay = "suite/one.txt", "--shrink-time=0"
    search(tmp_path, *replay, status=0)
    assert "Line 6 printed c:d, a:b instead of a:b, c:d." in search(tmp_path, *replay, "--strict")


@pytest.mark.long
def test_slow_run_is_not_a_hang(tmp_path: Path) -> None:
    output = search(program(tmp_path, "time.sleep(2.2)\nmain(Plain())"), *OWN_SUITE, "--timeout", "2", status=0)
    assert "took more than 2 s" in output


@pytest.mark.long
def test_hang(tmp_path: Path) -> None:
    program(tmp_path, "Plain.stabilize = lambda self: time.sleep(999)\nmain(Plain())", SCRIPT + "stabilize\n")
    output = search(tmp_path, *OWN_SUITE, "--timeout", "1", "--jobs", "10")
    assert output.count("Hang (reproduced 10 of 10") == 1
    assert re.findall("time limit of (.*?) s", output) == ["1", "1"], "although the first run had three times as long"
    assert (tmp_path / "failures" / "hang.txt").read_text().endswith(".0\njoinServer 0\nstabilize\n")


@pytest.mark.long
@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ((), "no_such_module"),
        pytest.param(("--master", "no-such-program"), "no-such-program", marks=pytest.mark.search),
        (("--master", "master.py"), "./master.py"),
        (("--build", "exit 3"), "exit 3"),
        (("--pattern", "("), "not a regular expression"),
        (("missing.txt",), "missing.txt"),
    ],
)
def test_program_that_cannot_run(tmp_path: Path, options: tuple[str, ...], cause: str) -> None:
    (line,) = search(program(tmp_path, "import no_such_module"), *options, status=2).splitlines()
    assert line.startswith("error: ") and cause in line


@pytest.mark.long
def test_progress_bar_moves_while_it_shrinks(tmp_path: Path) -> None:
    """Ctrl-C then saves the shortest script so far."""
    program(tmp_path, "main(ErrKeyForErrDep())", SCRIPT + MOVE + "stabilize\nget 5 a\n")
    screen, terminal = pty.openpty()
    termios.tcsetwinsize(terminal, (24, 100))
    argv, variables = [*COMMAND, *MASTER, *OWN_SUITE], os.environ | {"TERM": "xterm"}
    with subprocess.Popen(argv, cwd=tmp_path, env=variables, stdout=subprocess.PIPE, stderr=terminal) as process:
        shown, deadline = b"", time.monotonic() + LIMIT_SECONDS
        while len({*re.findall(rb"(\d+)% \|[# ]+\| shrinking", shown)}) < 2 or b"shrinking, 8 lines" not in shown:
            assert select.select([screen], [], [], max(0, deadline - time.monotonic()))[0], shown
            shown += os.read(screen, 4096)
        process.send_signal(signal.SIGINT)
        output, _ = process.communicate(timeout=LIMIT_SECONDS)
    os.close(screen)
    os.close(terminal)
    assert process.returncode == 1 and b"Interrupted." in output
    assert "stabilize" not in (tmp_path / "failures" / "err-key-instead-of-err-dep.txt").read_text()


@pytest.mark.long
@pytest.mark.parametrize(
    ("signum", "status"),
    [
        (signal.SIGINT, 1),
        pytest.param(signal.SIGTERM, 143, marks=pytest.mark.search),
        pytest.param(signal.SIGHUP, 129, marks=pytest.mark.search),
        (signal.SIGKILL, -9),
    ],
)
def test_stopped_search_has_saved_its_findings(tmp_path: Path, signum: signal.Signals, status: int) -> None:
    """The second test never ends."""
    code = "Plain.killServer = lambda *_: time.sleep(999)\nmain(ErrKeyForErrDep())"
    hand_in(program(tmp_path, code, SCRIPT + MOVE), {"suite/two.txt": SCRIPT + "killServer 0\n"})
    argv = [*COMMAND, *MASTER, *OWN_SUITE, "--timeout=999", "--jobs=1"]
    with forking.Popen(argv, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout.readline() == "ERR_KEY instead of ERR_DEP in one, saved as failures/one.txt\n"
        process.send_signal(signum)
        rest = process.stdout.read()
    assert process.returncode == status
    assert bool(re.search(r"Fix this one first: .* failures/\S+\n\Z", rest)) == (signum != signal.SIGKILL)
    assert len([*tmp_path.glob("failures/one.*")]) == 3


@pytest.mark.long
@pytest.mark.parametrize(("files", "ending"), [({}, "or omit --strict"), ({"one.out": ""}, "its puts and gets")])
def test_advice_for_too_many_outputs(tmp_path: Path, files: dict[str, str], ending: str) -> None:
    """An expected output is compared even without --strict. A low limit saves the seconds that the real one takes."""
    hand_in(tmp_path, {"one.txt": SCRIPT, **files})
    code = (
        "from scripts import test; from tools.grading.judging import expected; expected.MAX_SCENARIOS = 0; test.main()"
    )
    argv = [sys.executable, "-c", code, "--strict", "--tests", str(tmp_path)]
    done = subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False)
    assert done.stderr.endswith(f"{ending}\n")


@pytest.mark.long
@pytest.mark.parametrize(("end", "status"), [("", 0), ("os.kill(os.getpid(), 9)", 1)])
def test_leftover_processes_are_reported_once(tmp_path: Path, end: str, status: int) -> None:
    program(tmp_path, f"import os\nos.system('sleep 600 &')\nmain(Plain())\n{end}")
    output = search(tmp_path, *OWN_SUITE, "--shrink-time", "0", status=status)
    assert len(re.findall("left .*process.* running", output)) == 1


@pytest.mark.long
@pytest.mark.parametrize(
    ("flags", "message", "hint"),
    [
        ("", "", "listening on port 7311."),
        pytest.param("-E", "tcp :7311:", "listening on port 7311.", marks=pytest.mark.search),
        ("-E", "", "is a server from an earlier run still listening?"),
    ],
)
def test_old_server_holds_the_port(tmp_path: Path, flags: str, message: str, hint: str) -> None:
    """With -E, Python doesn't report its ports, like another language. Without an answer, the failure is a crash."""
    master = f"""\
import os, socket, sys
try:
    socket.create_server(("127.0.0.1", 7311))
except OSError as error:
    print({message!r}, os.strerror(error.errno), file=sys.stderr)
print("a:b") if "get 5 a" in (script := sys.stdin.read()) else sys.exit(bool(script))
"""
    wrong = "joinServer 0\njoinClient 5 0\nget 5 a\nput 5 a b\n"
    hand_in(tmp_path, {"master.py": master, "wrong.txt": wrong, "crash.txt": wrong.replace("get 5 a", "get 5 b")})
    server = """\
import socket, subprocess, sys
with socket.create_server(("127.0.0.1", 7311)):
    for script in ("wrong.txt", "crash.txt"):
        subprocess.run([*sys.argv[1:], script])
"""
    options = "--no-namespaces", "--jobs", "1", "--shrink-time", "0", "--master", f"{sys.executable} {flags} master.py"
    argv = [*own_network(), sys.executable, "-c", server, *COMMAND, *options]
    done = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, timeout=10 * LIMIT_SECONDS, check=True)
    assert done.stdout.count(hint) == 2, done
    assert ("SO_REUSEADDR" in done.stdout) == ("data file" in done.stdout) == ("7311" not in hint)


@pytest.mark.long
@pytest.mark.parametrize(
    ("code", "status", "is_hinted"),
    [
        pytest.param("import sys; open(sys.argv[1])", 2, True, id="opens its argument"),
        pytest.param("print('usage: master FILE')", 1, True, id="prints its usage"),
        pytest.param("import sys; sys.stdin.read()", 1, False, id="reads and prints nothing"),
        pytest.param("import sys; sys.stdin.read(); [][0]", 2, False, id="reads and fails"),
        pytest.param("def f()", 2, False, id="syntax error", marks=pytest.mark.search),
        pytest.param("mian()", 2, False, id="typo", marks=pytest.mark.search),
    ],
)
def test_hint_about_stdin(tmp_path: Path, code: str, status: int, is_hinted: bool) -> None:
    assert ("comes on stdin" in search(program(tmp_path, code), status=status)) == is_hinted
