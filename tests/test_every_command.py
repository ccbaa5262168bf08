"""Every command passes through every tool: the history, `check`, `outcomes`, snapshots, `report` and `grade`.

A command that the tools learn needs an entry in `EXAMPLES`. Each tool must then agree with the real run.
"""

import json
import re
import shlex
import sys
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from support import forking, tiers

from base.diagnostics.tracing import read_run
from base.formats.commands import COMMAND_NAMES, STANDARD_NAMES
from control.language.grammar import COMMANDS
from scripts.dev.driver import ROOT, run
from tools.report.builder import build_timeline

SETUP = "joinServer 0\njoinServer 1\njoinServer 2\nbreakConnection 0 1\nbreakConnection 0 2\njoinClient 5 0\n"

EXAMPLES = {
    "joinServer": ("joinServer 3\nstabilize\nprintStore 1", "k:v\n"),
    "killServer": ("killServer 0\ncreateConnection 5 1\nget 5 k", "k:ERR_DEP\n"),
    "joinClient": ("joinClient 6 1\nget 6 k", "k:ERR_KEY\n"),
    "breakConnection": ("createConnection 5 1\nbreakConnection 5 0\nget 5 k", "k:ERR_DEP\n"),
    "createConnection": ("createConnection 0 1\nstabilize\nprintStore 2", "k:v\n"),
    "stabilize": ("createConnection 0 2\nstabilize\nprintStore 1", "k:v\n"),
    "printStore": ("printStore 0\nprintStore 1", "k:v\n"),
    "put": ("put 5 k w\nget 5 k", "k:w\n"),
    "get": ("get 5 k\nget 5 other", "k:v\nother:ERR_KEY\n"),
    "shapeConnection": ("shapeConnection 5 0 1ms\nget 5 k", "k:v\n"),
    "gossip": ("createConnection 0 1\ngossip 0 1\nprintStore 1", "k:v\n"),
}
"""For each command: lines that show its effect after `SETUP` and `put 5 k v`, and their output."""

EXTENSIONS = tuple(name for name in COMMAND_NAMES if name not in STANDARD_NAMES)
"""The commands that `grade` refuses in a test, because students implement only the nine standard ones."""


class RecordedRun(NamedTuple):
    folder: Path
    lines: list[str]
    stdout: str

    def tool(self, *arguments: str, status: int = 0) -> str:
        """Run a subcommand in the run's folder, and return its output. It must exit with *status*."""
        command = [sys.executable, str(ROOT / "scripts" / f"{arguments[0]}.py"), *arguments[1:]]
        done = forking.run(command, cwd=self.folder, capture_output=True, text=True, check=False)
        assert done.returncode == status, done.stdout + done.stderr
        return done.stderr if status else done.stdout


@pytest.fixture(scope="module", params=COMMAND_NAMES)
def recorded(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> RecordedRun:
    lines, stdout = EXAMPLES[request.param]
    script = f"{SETUP}put 5 k v\n{lines}\n"
    folder = tmp_path_factory.mktemp(request.param)
    (folder / "tests").mkdir()
    (folder / "tests" / "script.txt").write_text(script)
    result = run(script, "--history", str(folder / "history"), "--trace", str(folder / "trace"))
    assert (result.stdout.decode(), result.errors) == (stdout, [])
    return RecordedRun(folder, script.splitlines(), stdout)


def test_every_command_has_a_syntax_and_an_example() -> None:
    assert {*COMMAND_NAMES} == EXAMPLES.keys() <= COMMANDS.keys()
    assert [name for name, (lines, _) in EXAMPLES.items() if name not in lines.split()] == []


def test_every_command_of_the_store_is_dispatched() -> None:
    script = "".join(f"{name}{' 0' * (len(form.words) - form.optional)}\n" for name, form in COMMANDS.items())
    result = run(script.replace("shapeConnection 0 0 0", "shapeConnection 0 0 0ms"))
    assert not re.search("internal error|usage|unknown command", result.stderr)


@pytest.mark.long
def test_history_and_check(recorded: RecordedRun) -> None:
    _, *entries = map(json.loads, (recorded.folder / "history").read_text().splitlines())
    assert [entry["f"] for entry in entries if entry["type"] == "ok"] == [line.split()[0] for line in recorded.lines]
    verdict = json.loads(recorded.tool("check", "--json", "history"))
    assert (verdict["verdict"], verdict["operations"]) == ("valid", len(recorded.lines))


@pytest.mark.long
def test_outcomes(recorded: RecordedRun) -> None:
    found = json.loads(recorded.tool("outcomes", "--json", "tests/script.txt"))
    assert ([output["stdout"] for output in found["outputs"]], found["errors"]) == ([recorded.stdout], [])


@pytest.mark.long
def test_snapshots(recorded: RecordedRun) -> None:
    """The changes after each line add up to the stores of a complete snapshot."""
    polled = "".join(f"{line}\nsnapshot {number}\n" for number, line in enumerate(recorded.lines))
    result = run(f"{polled}snapshot 0\n", "--json", "--record", "--gossip-interval", "0")
    *changes, whole = [reply for reply in map(json.loads, result.stdout.splitlines()) if reply["type"] == "snapshot"]
    assert (result.status, len(changes)) == (0, len(recorded.lines))
    stores: dict[int, dict[str, Any]] = {}
    for store in (store for change in changes for store in change.get("stores", ())):
        before = {} if "whole" in store else stores[store["id"]]
        stores[store["id"]] = before | {entry[0]: entry for entry in store["entries"]}
    for store in whole["stores"]:
        assert stores[store["id"]] == {entry[0]: entry for entry in store["entries"]}


@pytest.mark.long
def test_report(recorded: RecordedRun) -> None:
    recorded.tool("report", "trace", "--history", "history", "--script", "tests/script.txt", "-o", "report.html")
    assert (recorded.folder / "report.html").stat().st_size > 0
    timeline = build_timeline(read_run(recorded.folder / "trace"))
    assert [line.text.split()[0] for line in timeline.lines] == [line.split()[0] for line in recorded.lines]
    operations = [name for name, *_ in map(str.split, recorded.lines) if "key" in COMMANDS[name].words]
    assert [operation.name for operation in timeline.operations] == operations
    assert "".join(f"{line.answer}\n" for line in timeline.lines if line.answer) == recorded.stdout


@pytest.mark.long
@pytest.mark.skipif(sys.platform != "linux", reason="grading requires Linux")
@tiers.parametrize("recorded", ci=["killServer", *EXTENSIONS], search=COMMAND_NAMES, indirect=True)
def test_grade(recorded: RecordedRun) -> None:
    master = shlex.join([sys.executable, str(ROOT / "master.py")])
    if any(line.startswith(EXTENSIONS) for line in recorded.lines):
        assert "nine" in recorded.tool("grade", "tests", "--master", master, status=2)
    else:
        assert "1 of 1 point" in recorded.tool("grade", "tests", "--master", master)
