"""The master's trace events read the same with their fields as from the text that releases up to 0.3.0 stored."""

from pathlib import Path

from support.batches import PADDING
from support.errors import timed_out

from base.diagnostics import tracing
from base.formats.causes import OTHER, Cause
from base.formats.commands import Command
from control.trace_events import read_batch, read_command, read_problem
from scripts.dev.driver import run

SCRIPT = """\
joinServer 0
joinClient 5 0
put 5 k a b
get 5 k
joinServer 0
joinServer 5
joinClient 0 0
killServer 5
get 0 k
get 6 k
breakConnection 0 7
killServer 0
printStore 0
get 5 k
nonsense
"""

CAUSES = [
    (5, "joinServer", Cause("already_running", 0)),
    (6, "joinServer", Cause("is_client", 5)),
    (7, "joinClient", Cause("is_server", 0)),
    (8, "killServer", Cause("is_client", 5)),
    (9, "get", Cause("is_server", 0)),
    (10, "get", Cause("not_running", 6)),
    (11, "breakConnection", Cause("unknown_id", 7)),
    (13, "printStore", Cause("not_running", 0)),
    (14, "get", Cause("no_usable_server", 5)),
    (15, "", OTHER),
]


def test_fields_of_a_run(tmp_path: Path) -> None:
    run(PADDING + SCRIPT, "--trace", str(tmp_path))
    events = list(tracing.read(tmp_path / "master.trace"))
    problems = [read_problem(event.details | {"text": "", "reason": ""}) for event in events if event.name == "error"]
    assert [(problem.line - len(PADDING), problem.command_name, problem.cause) for problem in problems] == CAUSES
    (batch,) = [read_batch(event.details) for event in events if event.name == "group"]
    assert batch == [
        ("line 203", 203, Command("put", (5,), b"k", b"a b")),
        ("line 204", 204, Command("get", (5,), b"k")),
    ]


def test_old_commands() -> None:
    assert read_command({"where": "a b: line 7", "text": b"joinClient 5 0"})[1:] == (7, Command("joinClient", (5, 0)))
    (traced,) = read_batch({"commands": [["line 2", b'{"f": "put", "ids": [5], "key": "a b", "value": ""}']]})
    assert traced == ("line 2", 2, Command("put", (5,), b"a b", b""))


def test_old_messages() -> None:
    reason = timed_out("server 1", 2)
    problem = read_problem({"text": f"a: b.txt: line 12: get: {reason}"})
    assert problem[1:] == ("a: b.txt: line 12", 12, "get", reason, Cause("died", 1))
    problem = read_problem({"text": "put: client 5 has no connection"})  # at the prompt
    assert problem[1:] == ("", 0, "put", "client 5 has no connection", Cause("no_usable_server", 5))
    problem = read_problem({"text": "line 3: unknown command: line 4: x"})
    assert problem[1:] == ("line 3", 3, "", "unknown command: line 4: x", OTHER)
