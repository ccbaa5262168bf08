"""Only an ordinary run uses batches, so an edit, a patch or a breakpoint takes effect in a script of any length.

Each test works on a copy with fresh checksums, and without the override. So they also pass in an edited checkout.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from support.batches import PADDING
from support.checkouts import make, needs_venv
from support.local_ssh import path_with_local_ssh
from support.product import tracked_modules
from support.sources import copy_sources, copy_test_support, edit, refresh_checksums

from base.diagnostics.tracing import count_batches
from control.batches import guard
from node.protocol.batches.planner import MAX_LINES
from scripts.dev.checksums import module_names
from scripts.dev.driver import LIMIT_SECONDS, ROOT, run

pytestmark = pytest.mark.long


def notice(obstacle: str) -> str:
    return f"[master] {obstacle}, so commands run one at a time instead of in batches, which is slower\n"


JOINS = "joinServer 0\njoinClient 5 0\n"
SCRIPT = JOINS + PADDING + "put 5 k red\nget 5 k\n" * 2
EDITED_OUTPUT = "k:RED\n" * 2
NOTICE = notice("model.py has been edited")

PUT, UPPER_CASE_PUT = "put(client, key, value,", "put(client, key, value.upper(),"
GET = "        siblings = self._store.get(key)\n"
UPPER_CASE_GET = "        siblings = [one._replace(value=one.value.upper()) for one in self._store.get(key, ())]\n"


@pytest.fixture(autouse=True)
def without_override(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(guard.OVERRIDE)


@pytest.fixture
def store(tmp_path: Path) -> Path:
    copy_sources(tmp_path)
    refresh_checksums(tmp_path)
    (tmp_path / "script.txt").write_text(SCRIPT)
    return tmp_path


@pytest.fixture
def edited(store: Path) -> Path:
    """Return a store whose gets answer in upper case. A batch would answer them from its own puts instead."""
    edit(store / "model.py", GET, UPPER_CASE_GET)
    return store


def python(folder: Path, *arguments: str, stdin: str = "", status: int = 0) -> tuple[str, str]:
    command = [sys.executable, *arguments]
    done = subprocess.run(command, cwd=folder, input=stdin, capture_output=True, text=True, timeout=LIMIT_SECONDS)
    assert done.returncode == status, done
    return done.stdout, done.stderr


# -- what counts as an edit --------------------------------------------------------------------------------


def test_every_imported_module_has_a_checksum() -> None:
    """A module that these import only later, such as the prompt, is in the same packages."""
    program = """
import sys, master, server, client, watchdog
print(*(getattr(module, "__file__", None) for module in sys.modules.values()), sep="\\n")
"""
    files = map(Path, python(ROOT, "-c", program)[0].splitlines())
    ours = {str(file.relative_to(ROOT)) for file in files if file.is_relative_to(ROOT)}
    assert {name for name in ours if "site-packages" not in name} - {*module_names()} == set()
    assert {"vector_clock.py", "base/rpc/stream.py", "control/console/interactive/prompt.py"} <= {*module_names()}


def test_every_importer_of_the_master_has_a_checksum() -> None:
    sources = {str(path): (ROOT / path).read_text() for path in tracked_modules() if path.parts[0] != "tests"}
    importers = {name for name, text in sources.items() if re.search(r"(?m)^ *(import|from) master\b", text)}
    assert "scripts/many.py" in importers and importers <= {*module_names()}


# -- who runs the master -----------------------------------------------------------------------------------

API = "import daadkvs\nwith daadkvs.Run('--trace=trace') as run: run.script(open('script.txt').read())"


@pytest.mark.parametrize(
    "arguments",
    [
        ["master.py", "--trace=trace", "script.txt"],
        ["-m", "daadkvs", "--trace=trace", "script.txt"],
        ["-m", "cProfile", "-o", "profile", "-m", "daadkvs", "--trace=trace", "script.txt"],
        ["-c", API],
    ],
    ids=["master.py", "module", "profiler", "API"],
)
def test_ordinary_run_batches(store: Path, arguments: list[str]) -> None:
    assert python(store, *arguments)[1] == ""
    assert count_batches(store / "trace")
    assert "cProfile" not in arguments or b"_run_batch" in (store / "profile").read_bytes()


def test_forked_masters_batch(store: Path) -> None:
    """Without batches, they would print the notice."""
    python(store, "scripts/subcommands.py", "many", "--output=out", "script.txt")
    assert (store / "out/script.err").read_text() == ""
    done = run(SCRIPT, environment={guard.OVERRIDE: ""})  # from the tests' fork server
    assert done.stderr == (notice(found) if (found := guard.find_edit()) else "")


@pytest.mark.skipif(sys.platform != "linux", reason="not applicable: grading requires Linux")
def test_graded_master_batches(store: Path) -> None:
    """A batch doesn't call the edited function. The grader sends no blank lines, so puts are the padding."""
    edit(store / "master.py", PUT, UPPER_CASE_PUT)
    refresh_checksums(store)
    (store / "suite").mkdir()
    (store / "suite/one.txt").write_text(JOINS + "put 5 k red\n" * len(PADDING) + "get 5 k\n")
    (store / "suite/one.out").write_text("k:red\n")
    assert "1 of 1 points" in python(store, "scripts/grade.py", "suite", "--master=./master.py")[0]


WRAPPER = """
import sys, master
master.COMMANDS["put"] = lambda cluster, client, key, value: master.put(cluster, client, key, value.upper())
sys.exit(master.main())
"""


@pytest.mark.parametrize("is_copy", [True, False], ids=["copy", "wrapper"])
def test_other_program_takes_effect(store: Path, is_copy: bool) -> None:
    copy = (store / "master.py").read_text().replace(PUT, UPPER_CASE_PUT)
    (store / "mine.py").write_text(copy if is_copy else WRAPPER)
    assert python(store, "mine.py", "script.txt") == (EDITED_OUTPUT, notice("the master runs inside mine.py"))


def test_debugger_that_attaches_during_a_batch(store: Path) -> None:
    """The next batch has been collected by then. Its lines must run once, with their own numbers."""
    finish, attach = "        batch = draft.batch\n", "import sys; sys.monitoring.use_tool_id(0, 'debugger')"
    edit(store / "control/batches/coordinator.py", finish, f"{finish}        {attach}\n")
    refresh_checksums(store)
    script = JOINS + "put 5 k 1\nget 5 k\n" + "\n" * MAX_LINES + "get 5 k\nput 5 k 2\nget 5 k\nget 6 k\n"
    stdout, stderr = python(store, "master.py", "--trace=trace", stdin=script, status=1)
    assert (stdout, count_batches(store / "trace")) == ("k:1\nk:1\nk:2\n", 1)
    assert stderr.startswith(f"{notice(guard.DEBUGGER)}error: line {MAX_LINES + 8}: get: ")


# -- an edited store ---------------------------------------------------------------------------------------


def test_edit_takes_effect_and_is_mentioned_once(edited: Path) -> None:
    assert python(edited, "master.py", "--no-pipeline", stdin=SCRIPT) == (EDITED_OUTPUT, "")
    (edited / "more.txt").write_text(SCRIPT.removeprefix(JOINS))
    assert python(edited, "master.py", "script.txt", "more.txt") == (2 * EDITED_OUTPUT, NOTICE)


@pytest.mark.parametrize(
    ("commands", "stderr"),
    [
        ("\n" * 196 + "put 5 k v\n" * 2, ""),
        ("\n" * 197 + "put 5 k v\n" * 2, NOTICE),
        (PADDING + "put 5 k v\nstabilize\nget 5 k\n", ""),
        (PADDING + "put 5 k v\n# a comment\ncreateConnection 5 0\nget 5 k\n", NOTICE),
    ],
    ids=["200 lines", "201 lines", "apart", "spanning"],
)
def test_only_a_forgone_batch_is_mentioned(edited: Path, commands: str, stderr: str) -> None:
    assert python(edited, "master.py", stdin=JOINS + commands)[1] == stderr


def test_no_line_is_taken_early(store: Path) -> None:
    """Even in a short script, the unedited store takes waiting joins and puts from the reader without this method."""
    consume = "        self.position += len(line) + 1\n"
    edit(store / "control/language/script_reader.py", consume, f"{consume}        line = line.replace(b'ann', b'5')\n")
    script = "joinServer 0\njoinClient ann 0\nput 5 k ann\nget 5 k\n"
    assert python(store, "master.py", stdin=script) == ("k:5\n", "")


def test_notice_is_no_json_object_and_no_event(edited: Path) -> None:
    stdout, stderr = python(edited, "master.py", "--json", "--history=history", "script.txt")
    _, *replies = map(json.loads, stdout.splitlines())
    assert ([reply["type"] for reply in replies], replies[-1]["value"], stderr) == (
        ["ok"] * 2 + ["skipped"] * len(PADDING) + ["ok"] * 4,
        "RED",
        NOTICE,
    )
    assert "model.py" not in (edited / "history").read_text()


def test_python_api(edited: Path) -> None:
    """The notice must not pass for the master's last error."""
    program = """
import daadkvs
with daadkvs.Run() as run:
    print(run.script(open("script.txt").read())[-1].value, run.events)
"""
    assert python(edited, "-c", program) == ("RED []\n", NOTICE)


def test_many(edited: Path) -> None:
    python(edited, "scripts/many.py", "--output=out", "script.txt")
    assert [(edited / "out" / name).read_text() for name in ("script.out", "script.err")] == [EDITED_OUTPUT, NOTICE]


@pytest.mark.search
def test_hosts(edited: Path, monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory) -> None:
    monkeypatch.setenv("PATH", path_with_local_ssh(tmp_path_factory.mktemp("ssh")))
    assert python(edited, "master.py", "--hosts=127.0.0.1", "script.txt") == (EDITED_OUTPUT, NOTICE)


def test_override(edited: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(guard.OVERRIDE, "1")
    assert python(edited, "master.py", "script.txt") == (EDITED_OUTPUT.lower(), "")


def test_pair_runs_without_batches(edited: Path) -> None:
    copy_test_support(edited)
    commands = edited / "tests/commands"
    commands.mkdir()
    (commands / "mine.txt").write_text(SCRIPT)
    (commands / "mine.out").write_text(EDITED_OUTPUT)
    assert "1 passed" in python(edited, "-m", "pytest", "tests/commands")[0]


# -- stale checksums ---------------------------------------------------------------------------------------


@needs_venv
@pytest.mark.skipif(bool(guard.find_edit()), reason="not applicable: batches may skip this store's own edit")
def test_make_checksums_allows_batches_again(checkout: Path) -> None:
    edit(checkout / "model.py", GET, f"{GET}        # harmless\n")
    done = make(checkout, "checksums")
    assert (done.returncode, "never needs it" in done.stdout) == (0, True), done
    assert python(checkout, "master.py", "--trace=trace", stdin=SCRIPT)[1] == ""
    assert count_batches(checkout / "trace")


SERVER_PUT = "            try:\n                decision = self._peer.execute([put], time.monotonic())\n"
REFUSAL = """\
            if not all(map(self._peer.model.context.covers, put.clock.vector.entries)):
                return RefusedError("behind the session").to_wire()
"""


@pytest.mark.parametrize(
    ("inserted", "problem"),
    [(REFUSAL, "batches change what this script prints"), ("            1 / 0\n", "the store fails")],
    ids=["skipped after a move", "crash"],
)
def test_checksums_are_refused(store: Path, inserted: str, problem: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TMPDIR", str(store))
    before = (store / guard.CHECKSUMS).read_text()
    edit(store / "server.py", SERVER_PUT, inserted + SERVER_PUT)
    _, stderr = python(store, "-m", "scripts.dev.checksums", status=1)
    (script,) = store.glob("batches-*.txt")
    assert stderr.startswith(f"error: {script}: {problem}")
    assert (store / guard.CHECKSUMS).read_text() == before


@pytest.mark.skipif(not (ROOT / ".ci").exists(), reason="not applicable: this copy has no .ci/")
def test_ci_first_checks_the_checksums(store: Path) -> None:
    """The PATH has so little that .ci/run can't get beyond its next check. Its Python has no packages."""
    shutil.copytree(ROOT / ".ci", store / ".ci")
    shutil.copy(ROOT / ".python-version", store)
    (store / "bin").mkdir()
    for name, program in (("python3.15", os.path.realpath(sys.executable)), ("dirname", shutil.which("dirname"))):
        (store / "bin" / name).symlink_to(program)

    def error() -> str:
        command = [shutil.which("bash"), store / ".ci/run"]
        done = subprocess.run(command, env={"PATH": f"{store}/bin"}, capture_output=True, text=True)
        assert done.returncode != 0
        return done.stderr

    assert "run it as root on Debian" in error()
    edit(store / "model.py", GET, UPPER_CASE_GET)
    assert error() == f"error: {guard.CHECKSUMS} is stale: model.py has been edited; run `make checksums`\n"


def test_soak_test_forces_batches(store: Path) -> None:
    """The notice of a master without batches would be an unexpected error there."""
    edit(store / "model.py", GET, f"{GET}        # harmless\n")
    stdout, stderr = python(store, "scripts/load.py", "--operations=1", "--cycles=0")
    assert stderr.startswith("warning: model.py has been edited; forcing batches") and "every answer" in stdout
