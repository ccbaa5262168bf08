"""What pytest reports after a mistake in the store, a test or a pair, tried in a small copy of the suite."""

import re
import shutil
from pathlib import Path

import pytest
from support import tiers
from support.nested_pytest import run_pytest
from support.sources import copy_sources, copy_test_support, edit

from scripts.dev.driver import ROOT

pytestmark = pytest.mark.long


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """Make a suite of one test, which passes whatever the store does."""
    copy_sources(tmp_path)
    copy_test_support(tmp_path)
    (tmp_path / "tests/test_mine.py").write_text("def test_mine(): ...")
    return tmp_path


# -- a store that crashes ----------------------------------------------------------------------------------

PUT = "        put = messages.checked_put(key, value, timestamp, client_clock)\n"
PRINT_STORE = "    with_timestamps = cluster.settings.history\n"


def insert(file: Path, line: str, *statements: str) -> None:
    """Insert statements before a line, with its indentation."""
    indentation = line.removesuffix(line.lstrip())
    edit(file, line, "".join(f"{indentation}{statement}\n" for statement in statements) + line)


CRASHES = {
    "put": ("server.py", PUT, "typo", "NameError"),
    "conflict": ("model.py", "        theirs = order.not_covered(theirs, by=mine)\n", "typo", "NameError"),
    "revival": ("model.py", "        if isinstance(delta, Format1Delta):", "typo", "NameError"),
    "gossip": (
        "node/protocol/gossip.py",
        "        if known is None or not known.includes(advertised):",
        "typo",
        "NameError",
    ),
    "command": ("master.py", PRINT_STORE, "typo", "NameError"),
    "import": ("master.py", "def main() -> int:\n", "typo", "NameError"),
    "shutdown": ("control/console/lifecycle.py", "    return status or int(", "typo", "NameError"),
    "client's syntax": ("client.py", "def main(", "def (", "SyntaxError"),
    "master's syntax": ("master.py", PRINT_STORE, "  pass", "IndentationError"),
}


@tiers.parametrize("crash", ci=["put", "shutdown", "client's syntax"], search=CRASHES)
def test_crash_stops_the_suite(project: Path, crash: str) -> None:
    file, line, statement, error = CRASHES[crash]
    insert(project / file, line, statement)
    status, printed = run_pytest(project, FORCE_COLOR="1")
    assert status == 1 and "passed" not in printed, printed
    assert f'{Path(file).name}", line ' in printed and f"{error}: " in printed, printed
    assert "Selected tests still run" in printed


def test_crash_stops_only_the_whole_suite(project: Path) -> None:
    insert(project / "server.py", PUT, "typo")
    for arguments in ("tests", ". --all", "-n 2"):
        status, printed = run_pytest(project, *arguments.split())
        assert (status, printed.count("Selected tests still run")) == (1, 1), printed
    for arguments in ("tests/test_mine.py", "-k mine", "-m not(long)", "--collect-only", "--fixtures"):
        status, printed = run_pytest(project, *arguments.split())
        assert status == 0 and "NameError" not in printed, printed


def test_only_a_crash_stops_the_suite(project: Path) -> None:
    """The store prints exceptions that it has handled, gives wrong answers, and fails with an ordinary error."""
    handled = ("import traceback", "try: typo", "except NameError: traceback.print_exc(); traceback.print_stack()")
    insert(project / "server.py", PUT, *handled, "value = b'wrong'")
    error = ("from control.language.grammar import CommandError", "raise CommandError('not today')")
    insert(project / "master.py", PRINT_STORE, *handled, *error)
    status, printed = run_pytest(project)
    assert status == 0 and "1 passed" in printed and "NameError" not in printed, printed


# -- a test that hangs -------------------------------------------------------------------------------------

HANGING_TESTS = """
import os, time, pytest

@pytest.fixture(scope="module")
def endless():
    while True: pass

def test_read(): os.read(os.pipe()[0], 1)
def test_fixture(endless): ...

@pytest.mark.long
def test_long(): time.sleep(1.5)
"""


@tiers.parametrize("option", ci=["-pno:faulthandler"], search=["-n2", "-ofaulthandler_timeout=0"])
def test_patience_bounds_every_quick_test(project: Path, option: str) -> None:
    (project / "tests/test_mine.py").write_text(HANGING_TESTS)
    _, printed = run_pytest(project, "tests/test_mine.py", option, DAADKVS_PATIENCE="0.4")
    assert "1 failed, 1 passed" in printed and "1 error" in printed and "test_long" not in printed, printed
    assert "os.read(" in printed and "DAADKVS_PATIENCE" in printed


EXPIRE_SOON = """
import signal
def expire_soon(): signal.setitimer(signal.ITIMER_REAL, 0.05)
"""
"""The tests below bring the limit forward, so that it expires where they hang, however busy the machine is."""

HANGING_LOOP = """
def test_loop():
    expire_soon()
    while True: pass
"""

HANGING_PROPERTY = """
from hypothesis import given, strategies

@given(strategies.integers())
def test_property(number):
    print("attempt", "begins")
    expire_soon()
    while True: pass
"""

HANGING_TEARDOWN = """
import pytest

@pytest.fixture
def endless():
    yield
    expire_soon()
    while True: pass

@pytest.fixture
def outer():
    yield
    print("cleaned", "up")

def test_first(outer, endless): ...
def test_second(outer): ...
"""


@pytest.mark.parametrize(
    ("tests", "summary", "once"),
    [
        (HANGING_LOOP, "1 failed", "FAILED tests/test_mine.py::test_loop"),
        (HANGING_PROPERTY, "1 failed", "attempt begins"),
        (HANGING_TEARDOWN, "2 passed, 1 error", "cleaned up"),
    ],
    ids=["loop", "Hypothesis", "teardown"],
)
def test_time_limit_is_an_ordinary_failure(project: Path, tests: str, summary: str, once: str) -> None:
    if "hypothesis" in tests:
        pytest.importorskip("hypothesis")
    (project / "tests/test_mine.py").write_text(EXPIRE_SOON + tests)
    status, printed = run_pytest(project, "tests/test_mine.py", DAADKVS_PATIENCE="100")
    assert status == 1 and summary in printed and "still running after" in printed, printed
    assert printed.count(once) == 1 and re.search(r"test_mine.py:[1-9]", printed), printed


# -- the stderr of a failing test --------------------------------------------------------------------------

FAILING_TESTS = r"""
import pytest
from scripts.dev.driver import MasterProcess, run

@pytest.fixture
def before():
    assert not run("set" + "up").status

@pytest.fixture
def after():
    yield
    assert not run("tear" + "down").status

def test_passes(): run("pass" + "ing")
def test_setup(before): ...
def test_teardown(after): ...

def test_running_master():
    with MasterProcess() as master:
        master.do("run" + "ning")
        master.do()
        assert False

def test_long_text():
    run("".join(f"word{number}\n" for number in range(5000)))
    assert False

def test_timeout():
    run("")  # starts the fork server
    run("joinServer 0\nprintStore 0\n", timeout=3)
"""


def test_failure_shows_stderr(project: Path) -> None:
    (project / "tests/test_mine.py").write_text(FAILING_TESTS)
    insert(project / "master.py", PRINT_STORE, r"os.write(2, b'unfinished\xff')", "import time; time.sleep(100)")
    (project / "tests/commands").mkdir()
    (project / "tests/commands/mine.txt").write_text("stabilise\n")
    (project / "tests/commands/mine.out").write_text("k:v\n")
    _, printed = run_pytest(project, "-n2", "-rP", "--tb=short")
    sections = [part.partition("\n__")[0] for part in printed.split(" stderr of the master ")[1:]]
    assert len(sections) == 6, printed
    for text in ("setup", "teardown", "running", "did you mean stabilize?", "word0\n", "word4999", r"unfinished\xff"):
        assert sum(text in section.partition("\n==")[0] for section in sections) == 1, (text, printed)
    assert "word2500" not in printed and "characters omitted" in printed
    assert "passing" not in printed and "mark-" not in printed


# -- the rules for pairs -----------------------------------------------------------------------------------

START = "joinServer 0\njoinClient 5 0\n"
MOVE = START + "joinServer 1\nput 5 k v\ncreateConnection 5 1\nbreakConnection 5 0\nget 5 k\n"

RULE_TESTS = ("tests/master/test_command_files.py", "tests/tools/grading/judging/test_pitfalls.py")

BROKEN_RULES = {
    "gossip": (MOVE, "k:ERR_DEP\n", "no_other_output", "one possible output"),
    "extension": (START + "shapeConnection 5 0 1ms\n", "", "exactly_the_nine", "nine standard commands"),
    "own command": (START + "mine\n", "", "exactly_the_nine or no_other_output", "nine standard commands"),
    "ambiguous": (START + "put 5 k:1 a\nput 5 k 1:b\nget 5 k\n", "k:1:b\n", "full_marks", "grader"),
    "header": (f"#: timeout = soon\n{START}get 5 k\n", "k:ERR_KEY\n", "full_marks", "grader"),
}


@tiers.parametrize("broken", ci=["own command", "ambiguous"], search=BROKEN_RULES)
def test_right_pair_is_told_the_rule(project: Path, broken: str) -> None:
    script, output, tests, rule = BROKEN_RULES[broken]
    insert(project / "control/language/grammar.py", '    "killServer": Syntax(1, ("id",)),\n', '"mine": Syntax(0, ()),')
    insert(project / "master.py", '    "killServer": kill_server,\n', '"mine": lambda cluster: None,')
    commands = project / "tests/commands"
    commands.mkdir()
    for path in (*RULE_TESTS, "tests/commands/all-nine-commands.txt", "tests/commands/all-nine-commands.out"):
        (project / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / path, project / path)
    for folder in (commands, commands / "deeper"):
        folder.mkdir(exist_ok=True)
        (folder / "mine.txt").write_text(script)
        (folder / "mine.out").write_text(output)
    _, printed = run_pytest(project, "--tb=short", "-rN", "-k", f"mine.txt or {tests}")
    _, *failures = printed.split("\n___")
    assert len(failures) == len(tests.split(" or ")) and "deeper" not in printed, printed
    for failure in failures:
        assert "tests/commands/mine.txt" in failure and rule in failure, printed
        assert "A pair in a subfolder is only run and compared." in failure
