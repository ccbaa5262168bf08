"""Batches run only in the code that has its checksums, so an edit to the store holds in a script of any length.

Each test works on a copy with fresh checksums, and without the override. So they also pass in an edited checkout.
"""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from support.batches import PADDING
from support.checkouts import make, needs_venv
from support.local_ssh import path_with_local_ssh
from support.sources import copy_sources, edit, refresh_checksums

from base.diagnostics.tracing import count_batches
from control.batches import guard
from scripts.dev.checksums import module_names
from scripts.dev.driver import LIMIT_SECONDS, ROOT

pytestmark = pytest.mark.long

JOINS = "joinServer 0\njoinClient 5 0\n"
SCRIPT = JOINS + "put 5 k red\nget 5 k\n" * 110
EDITED_OUTPUT = "k:RED\n" * 110
NOTICE = "[master] model.py has been edited, so commands run one at a time instead of in batches, which is slower\n"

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


def find_edit(folder: Path, after_import: str = "") -> str:
    program = f"from control.batches import guard\n{after_import}\nprint(guard.find_edit())"
    return python(folder, "-c", program)[0].strip()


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


def test_each_module_is_compared(store: Path) -> None:
    program = """
from pathlib import Path
from control.batches import guard
from scripts.dev.checksums import module_names
for name in module_names():
    original = Path(name).read_bytes()
    Path(name).write_bytes(original + b" ")
    guard._compare_checksums.cache_clear()
    print(guard.find_edit())
    Path(name).write_bytes(original)
"""
    assert python(store, "-c", program)[0].splitlines() == [f"{name} has been edited" for name in module_names()]


def test_what_is_no_edit(store: Path) -> None:
    for name in ("notes.py", "node/notes.py", "node/protocol/session.py~", "tools/play/entries.py", "daadkvs.py"):
        (store / name).write_text("changed = True\n")
    os.utime(store / "model.py", (2**31 - 1, 2**31 - 1))
    assert find_edit(store) == "None"


def test_missing_or_damaged_files(store: Path) -> None:
    (store / "control/why/spread.py").unlink()
    assert find_edit(store) == "control/why/spread.py can't be read (No such file or directory)"
    checksums = store / guard.CHECKSUMS
    for damaged in (b"", b"=======\n" + checksums.read_bytes(), b"\xff"):
        checksums.write_bytes(damaged)
        assert find_edit(store) == f"{guard.CHECKSUMS} has been edited"
    checksums.unlink()
    assert find_edit(store).startswith(f"{guard.CHECKSUMS} can't be read")


def test_edit_that_is_undone_after_the_import_counts(store: Path) -> None:
    """The process still holds the edited module."""
    shutil.copy2(store / "model.py", store / "backup")
    edit(store / "model.py", GET, UPPER_CASE_GET)
    undo = "import model, os; os.rename('backup', 'model.py')"
    assert find_edit(store, undo) == "model.py has changed since the store was imported"
    assert find_edit(store) == "None"


# -- an edited store ---------------------------------------------------------------------------------------


def test_edit_holds_and_is_mentioned_once(edited: Path) -> None:
    assert python(edited, "master.py", stdin=SCRIPT) == (EDITED_OUTPUT, NOTICE)
    assert python(edited, "master.py", "--no-pipeline", stdin=SCRIPT) == (EDITED_OUTPUT, "")
    (edited / "more.txt").write_text(SCRIPT.removeprefix(JOINS))
    assert python(edited, "master.py", "script.txt", "more.txt") == (2 * EDITED_OUTPUT, NOTICE)


@pytest.mark.parametrize(
    ("commands", "notice"),
    [
        ("put 5 k v\n" * 198, ""),
        ("put 5 k v\n" * 199, NOTICE),
        (PADDING + "put 5 k v\nstabilize\nget 5 k\n", ""),
        (PADDING + "put 5 k v\n# a comment\ncreateConnection 5 0\nget 5 k\n", NOTICE),
    ],
    ids=["200 lines", "201 lines", "apart", "spanning"],
)
def test_only_a_forgone_batch_is_mentioned(edited: Path, commands: str, notice: str) -> None:
    assert python(edited, "master.py", stdin=JOINS + commands)[1] == notice


def test_no_line_is_taken_early(store: Path) -> None:
    """Even in a short script, the unedited store takes waiting joins and puts from the reader without this method."""
    consume = "        self.position += len(line) + 1\n"
    edit(store / "control/language/script_reader.py", consume, f"{consume}        line = line.replace(b'ann', b'5')\n")
    script = "joinServer 0\njoinClient ann 0\nput 5 k ann\nget 5 k\n"
    assert python(store, "master.py", stdin=script) == ("k:5\n", "")


def test_notice_is_no_json_object_and_no_event(edited: Path) -> None:
    stdout, stderr = python(edited, "master.py", "--json", "--history=history", "script.txt")
    _, *replies = map(json.loads, stdout.splitlines())
    assert ([reply["type"] for reply in replies], replies[-1]["value"], stderr) == (["ok"] * 222, "RED", NOTICE)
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


def test_hosts(edited: Path, monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory) -> None:
    monkeypatch.setenv("PATH", path_with_local_ssh(tmp_path_factory.mktemp("ssh")))
    assert python(edited, "master.py", "--hosts=127.0.0.1", "script.txt") == (EDITED_OUTPUT, NOTICE)


def test_override(edited: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(guard.OVERRIDE, "1")
    assert python(edited, "master.py", "script.txt") == (EDITED_OUTPUT.lower(), "")


# -- stale checksums ---------------------------------------------------------------------------------------


@needs_venv
def test_make_checksums_allows_batches_again(checkout: Path) -> None:
    edit(checkout / "model.py", GET, UPPER_CASE_GET)
    assert make(checkout, "checksums").returncode == 0
    assert python(checkout, "master.py", "--trace=trace", stdin=SCRIPT)[1] == ""
    assert count_batches(checkout / "trace")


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
