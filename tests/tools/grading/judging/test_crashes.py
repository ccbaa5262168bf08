"""Finding the cause of a failure in the stderr of common languages."""

import subprocess
import sys
from pathlib import Path

import pytest

from tools.grading.judging.crashes import failure_lines, notes_of_stderr, shows_failure
from tools.grading.judging.marking import compare_output
from tools.grading.judging.settings import CaseSettings
from tools.grading.judging.suite import make_case
from tools.grading.judging.verdict import check_run
from tools.grading.running.program import RunResult

JAVA = """\
Exception in thread "main" java.lang.RuntimeException: could not
\tat java.base/java.util.ArrayList.get(ArrayList.java:427)
\tat Main.main(Main.java:2)
Caused by: java.lang.IndexOutOfBoundsException: Index 0 out of bounds for length 0
\tat java.base/jdk.internal.util.Preconditions.outOfBounds(Preconditions.java:64)
\t... 1 more
"""

GO = """\
panic: runtime error: invalid memory address or nil pointer dereference
[signal SIGSEGV: segmentation violation code=0x1 addr=0x0 pc=0x48e2c6]

goroutine 1 [running]:
sync.(*Mutex).Lock(...)
\t/usr/local/go/src/sync/mutex.go:8 +0x1d
main.main()
\t/tmp/daadkvs-grade-abc/12/submission/main.go:8 +0x1d
exit status 2
"""

RUST = """\

thread 'main' (29739) panicked at src/main.rs:1:88:
index out of bounds: the len is 0 but the index is 1
note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace
"""

NODE = """\
node:internal/modules/cjs/loader:1210
  throw err;
  ^

Error: Cannot find module './store'
Require stack:
- /tmp/daadkvs-grade-abc/12/submission/master.js
    at Module._resolveFilename (node:internal/modules/cjs/loader:1207:15)
    at Object.<anonymous> (/tmp/daadkvs-grade-abc/12/submission/master.js:1:1) {
  code: 'MODULE_NOT_FOUND'
}

Node.js v20.20.2
"""

NODE_GROUP = """\
[AggregateError: All promises were rejected] {
  [errors]: [
    TypeError: bad peer
        at Object.<anonymous> (master.js:1:29)
  ]
}

Node.js v26.15.1
"""

NODE_CAUSE = """\
Error: outer
    at Object.<anonymous> (master.js:1:7) {
  [cause]: TypeError: inner
      at Object.<anonymous> (master.js:1:34)
}
"""

NODE_TEXT = """\
master.js:1
throw "no such server"
^
no such server
(Use `node --trace-uncaught ...` to show where the exception was thrown)

Node.js v26.15.1
"""

CPP = """\
terminate called after throwing an instance of 'std::out_of_range'
  what():  vector::_M_range_check: __n (which is 3) >= this->size() (which is 0)
"""

FEDORA = """\
Traceback (most recent call last):
  File "master.py", line 4, in <module>
  File "/usr/lib64/python3.14/queue.py", line 160, in put
queue.Full
"""

MAVEN = """\
[\x1b[1;34mINFO\x1b[m] Scanning for projects...
[\x1b[1;31mERROR\x1b[m] COMPILATION ERROR :\x20
[\x1b[1;31mERROR\x1b[m] /tmp/daadkvs-grade-abc/12/submission/Master.java:[3,9] cannot find symbol
[\x1b[1;31mERROR\x1b[m] Re-run Maven using the \x1b[1m-X\x1b[m switch to enable full debug logging.
\x1b[0m\x1b[0m
"""

SAMPLES = {
    "Java": (
        JAVA,
        [
            'Exception in thread "main" java.lang.RuntimeException: could not',
            "at Main.main(Main.java:2)",
            "Caused by: java.lang.IndexOutOfBoundsException: Index 0 out of bounds for length 0",
        ],
    ),
    "Go": (GO, ["panic: runtime error: invalid memory address or nil pointer dereference", "main.go:8"]),
    "Rust": (
        RUST,
        ["thread 'main' panicked at src/main.rs:1:88:", "index out of bounds: the len is 0 but the index is 1"],
    ),
    "Node.js": (NODE, ["Error: Cannot find module './store'", "at Object.<anonymous> (master.js:1:1)"]),
    "a group in Node.js": (
        NODE_GROUP,
        [
            "[AggregateError: All promises were rejected]",
            "at Object.<anonymous> (master.js:1:29)",
            "TypeError: bad peer",
        ],
    ),
    "a cause in Node.js": (
        NODE_CAUSE,
        ["Error: outer", "at Object.<anonymous> (master.js:1:7)", "[cause]: TypeError: inner"],
    ),
    "a string thrown in Node.js": (NODE_TEXT, ["no such server"]),
    "an old Rust": (
        "thread 'main' panicked at 'no', a.rs:1:2\nnote: run with\n",
        ["thread 'main' panicked at 'no', a.rs:1:2"],
    ),
    "Rust's message is an error": (
        "thread 'main' panicked at a.rs:1:2:\nError: no\n",
        ["thread 'main' panicked at a.rs:1:2:", "Error: no"],
    ),
    "a taken port in Java": (
        "java.lang.Error\nCaused by: Address already in use\n",
        ["java.lang.Error", "Caused by: Address already in use"],
    ),
    "Python on Fedora": (FEDORA, ["queue.Full", 'File "master.py", line 4']),
    "C++": (CPP, [line.strip() for line in CPP.splitlines()]),
    "a compiler": (
        "gcc -c master.c\nmaster.c:3:12: error: 'x' undeclared\n  return x;\nmake: *** [master.o] Error 1\n",
        ["master.c:3:12: error: 'x' undeclared"],
    ),
    "Maven": (MAVEN, ["[ERROR] Master.java:[3,9] cannot find symbol"]),
    "colours": ("\x1b[01m\x1b[Ka.c:1:2:\x1b[m\x1b[K \x1b[01;31merror: \x1b[mno\nstop\n", ["a.c:1:2: error: no"]),
    "another program": ("server 0 starts\nno such server: 3\n\n", ["no such server: 3"]),
    "empty": ("\n", []),
}


@pytest.mark.parametrize("source", SAMPLES)
def test_failure_lines(source: str) -> None:
    stderr, message = SAMPLES[source]
    assert failure_lines(stderr.encode()) == message


@pytest.mark.parametrize("first", ["Java", "Go", "Rust", "Node.js", "C++"])
@pytest.mark.parametrize("last", ["Java", "Rust", "Node.js"])
def test_first_and_last_error(first: str, last: str) -> None:
    notes = notes_of_stderr(RunResult(b"", (SAMPLES[first][0] + SAMPLES[last][0]).encode(), "ended", 1))
    earlier = [f"First error on stderr: {'; '.join(SAMPLES[first][1])}."] if first != last else []
    assert notes == [*earlier, f"End of stderr: {'; '.join(SAMPLES[last][1])}"]


@pytest.mark.parametrize("check", [check_run, compare_output])
@pytest.mark.parametrize("question", [b"", b"printStore 0"])
@pytest.mark.parametrize(("stdout", "status"), [(b"", 0), (b"", 1), (b"\n", 2)])
def test_status_without_output(check, question: bytes, stdout: bytes, status: int) -> None:
    """The correct output is empty, so no answer is missing."""
    case = make_case("test", [b"joinServer 0", question], CaseSettings())
    result = check(case, RunResult(stdout, b"", "ended", status))
    assert (f"It exited with status {status} without any output." in result.notes) == bool(status)
    assert (not result.violations if check is check_run else result.gained == 1) == (not status)


def python(folder: Path, program: str) -> bytes:
    path = folder / "master.py"
    path.write_text(program)
    done = subprocess.run([sys.executable, str(path)], stdin=subprocess.DEVNULL, capture_output=True, check=False)
    return done.stderr.replace(str(path).encode(), b"master.py")


@pytest.mark.parametrize("source", ["Rust's message is an error", "a taken port in Java"])
def test_second_line_of_an_error_is_not_another_error(source: str) -> None:
    stderr, message = SAMPLES[source]
    assert notes_of_stderr(RunResult(b"", stderr.encode(), "ended", 1))[-1] == f"End of stderr: {'; '.join(message)}"


def test_taken_port_is_quoted_even_if_it_is_only_logged() -> None:
    notes = notes_of_stderr(RunResult(b"", b"bind: Address already in use\ngiving up\n", "ended", 1))
    assert notes[1:] == ["First error on stderr: bind: Address already in use.", "End of stderr: giving up"]


def test_last_traceback_and_own_frame(tmp_path: Path) -> None:
    stderr = python(tmp_path, "import json\ntry:\n    {}['a']\nexcept KeyError:\n    json.loads('{')\n")
    message, place = failure_lines(stderr)
    assert message.startswith("json.decoder.JSONDecodeError: Expecting")
    assert place == 'File "master.py", line 5'


WRAPPERS = """\
import threading
def serve():
    raise KeyError("peers")
def group(*members):
    try:
        members[0]()
    except Exception as error:
        caught = error
    raise ExceptionGroup("failed", [caught, *members[1:]])
"""


@pytest.mark.parametrize(
    "statement",
    ["group(serve)", "group(lambda: group(serve))", "threading.Thread(target=serve).start()"],
    ids=["group", "nested group", "thread"],
)
def test_error_is_quoted_without_its_wrapper(tmp_path: Path, statement: str) -> None:
    stderr = python(tmp_path, WRAPPERS + statement)
    message = ["KeyError: 'peers'", 'File "master.py", line 3']
    assert notes_of_stderr(RunResult(b"", stderr, "ended", 1)) == [f"End of stderr: {'; '.join(message)}"]
    assert failure_lines(stderr) == message
    assert shows_failure(stderr)


def test_first_and_last_error_of_a_group(tmp_path: Path) -> None:
    stderr = python(tmp_path, WRAPPERS + "group(serve, TypeError('second'), ValueError('third'))")
    assert notes_of_stderr(RunResult(b"", stderr, "ended", 1)) == [
        "First error on stderr: KeyError: 'peers'; File \"master.py\", line 3.",
        "End of stderr: ValueError: third",
    ]
