"""Errors that the grading machine may have caused are told from a program's own bugs."""

import subprocess
import sys

import pytest

from scripts.dev.driver import LIMIT_SECONDS
from tools.grading.judging.crashes import environment_cause
from tools.grading.running.hints import sandbox_hint
from tools.grading.running.program import RunResult

PROGRAM = """\
import multiprocessing, threading
def serve(*_):
    raise KeyError("a bug")
if {condition}:
    process = multiprocessing.get_context("forkserver").Process({arguments})
    process.start()
    process.join()
"""
EXITS_EARLY = """\
import multiprocessing, os, time
if __name__ == "__main__":
    multiprocessing.set_start_method("forkserver")
    multiprocessing.set_forkserver_preload([])
    queue = multiprocessing.Queue()
    for _ in range(3):
        multiprocessing.Process(target=print, args=[queue], name="child").start()
    del queue
    os.mkdir(__file__ + ".released")
while multiprocessing.current_process().name == "child" and not os.path.exists(__file__ + ".released"):
    time.sleep(0.01)
"""
"""The children start only after the parent has released its queue, as it does when it exits."""
IS_MAIN = '__name__ == "__main__"'
LONG_PATH = f"/tmp/{'x' * 110}.sock"


def cause_of(stderr, folder):
    result = RunResult(b"", stderr, "ended", 1)
    return environment_cause(result._replace(hint=sandbox_hint(result, folder, has_links=False)))


@pytest.mark.parametrize(
    ("condition", "arguments", "needs_fork"),
    [
        pytest.param(IS_MAIN, "target=serve, args=[threading.Lock()]", True, id="lock"),
        pytest.param(IS_MAIN, "target=lambda: None", True, id="closure"),
        pytest.param("True", "target=serve", True, id="unguarded"),
        pytest.param(IS_MAIN, "target=serve", False, id="bug in the child"),
    ],
)
def test_program_that_relies_on_fork(socket_folder, monkeypatch, condition, arguments, needs_fork):
    monkeypatch.setenv("TMPDIR", str(socket_folder))  # the fork server listens there
    program = socket_folder / "master.py"
    program.write_text(PROGRAM.format(condition=condition, arguments=arguments))
    stderr = subprocess.run([sys.executable, program], capture_output=True, timeout=LIMIT_SECONDS).stderr
    assert (b"KeyError: 'a bug'" in stderr) != needs_fork
    assert ("Python 3.14" in cause_of(stderr, socket_folder)) == needs_fork


@pytest.mark.long
def test_exit_while_children_start(socket_folder, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(socket_folder))
    program = socket_folder / "master.py"
    program.write_text(EXITS_EARLY)
    stderr = subprocess.run([sys.executable, "-u", program], capture_output=True, timeout=LIMIT_SECONDS).stderr
    assert stderr.count(b"FileNotFoundError") >= 3
    assert cause_of(stderr, socket_folder) == ""


@pytest.mark.parametrize(
    ("error", "cause"),
    [
        (f"Error: listen EINVAL: invalid argument {LONG_PATH}", "a longer path"),
        (f"Error: connect EINVAL {LONG_PATH} - Local (undefined:undefined)", "a longer path"),
        ("Error [ERR_MODULE_NOT_FOUND]: Cannot find package 'ws' imported from /tmp/master.mjs", "package 'ws'"),
    ],
    ids=["listen", "connect", "package"],
)
def test_errors_of_node_26(tmp_path, error, cause):
    assert cause in cause_of(f"{error}\n\nNode.js v26.10.0\n".encode(), tmp_path)


def test_invalid_address_is_not_a_long_path(tmp_path):
    assert cause_of(b"Error: listen EINVAL: invalid argument fe80::1:5000\n", tmp_path) == ""
