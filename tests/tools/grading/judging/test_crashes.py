"""Finding the cause of a failure in the stderr of common languages."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tools.grading.judging.crashes import failure_lines, notes_of_stderr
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
    "Python on Fedora": (FEDORA, ["queue.Full", 'File "master.py", line 4']),
    "C++": (CPP, [line.strip() for line in CPP.splitlines()]),
    "a compiler": (
        "gcc -c master.c\nmaster.c:3:12: error: 'x' undeclared\n  return x;\nmake: *** [master.o] Error 1\n",
        ["master.c:3:12: error: 'x' undeclared"],
    ),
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


def python(folder: Path, program: str) -> bytes:
    path = folder / "master.py"
    path.write_text(program)
    done = subprocess.run([sys.executable, str(path)], stdin=subprocess.DEVNULL, capture_output=True, check=False)
    return done.stderr.replace(str(path).encode(), b"master.py")


def test_last_traceback_and_own_frame(tmp_path: Path) -> None:
    stderr = python(tmp_path, "import json\ntry:\n    {}['a']\nexcept KeyError:\n    json.loads('{')\n")
    message, place = failure_lines(stderr)
    assert message.startswith("json.decoder.JSONDecodeError: Expecting")
    assert place == 'File "master.py", line 5'
