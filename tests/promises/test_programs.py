"""Programs written against the documentation of earlier releases keep working.

Each file in programs/ uses only documented interfaces. NAME.out is its output with its own release, without anything
that varies between runs. Wording meant for people may be updated there, in a separate commit; nothing else may.

These were recorded with commit cfd5edc:

| program        | what it was written by                                                                              |
|----------------|-----------------------------------------------------------------------------------------------------|
| make.sh        | README.md: Two commands, See what happened; scripts/cleanup.sh                                      |
| options.sh     | README.md: The commands, Options; docs/semantics.md: Answers and errors, Durability                 |
| prompt.py      | README.md: A first session, The prompt                                                              |
| semantics.sh   | docs/semantics.md: Lines, Servers, Which server a client asks, Consistency, Links with delay        |
| python.py      | docs/python.md; README.md: From Python and in notebooks                                             |
| notebook.py    | examples/notebook.ipynb; docs/python.md: In a notebook                                              |
| fixture.sh     | docs/python.md: In your own tests, next to a checkout                                               |
| json_lines.py  | docs/json.md, docs/json.schema.json                                                                 |
| history.sh     | docs/history.md                                                                                     |
| trace.sh       | docs/trace.md; docs/grading.md: the picture                                                         |
| outcomes.sh    | docs/outcomes.md                                                                                    |
| grading.sh     | docs/grading.md                                                                                     |
| tools.sh       | README.md: Where things are; docs/performance.md, docs/reliability.md                               |
| installed.sh   | README.md: pip install, and the command daadkvs; docs/python.md: In your own tests                  |

These cover what 0.2.0 added, and were recorded with commit 4b365c3:

| program        | what it was written by                                                                              |
|----------------|-----------------------------------------------------------------------------------------------------|
| subcommands.sh | docs/reference.md: Programs, Running scripts; each subcommand's --help                              |
| snapshot.py    | docs/json.md: Snapshots; docs/python.md                                                             |
| hosts.sh       | docs/cluster.md: --hosts, with a stand-in for ssh                                                   |
| submissions.sh | docs/grading.md                                                                                     |
| play_http.py   | docs/play.md, and the requests that its page makes                                                  |
| analysis.sh    | docs/outcomes.md: For programs                                                                      |

These cover what 0.3.0 added, and were recorded with commit 4a4d5ae:

| program            | what it was written by                                                                          |
|--------------------|-------------------------------------------------------------------------------------------------|
| bug_search.sh      | docs/testing.md; docs/grading.md: the ready-made assignment                                     |
| gradebooks.sh      | docs/grading.md: Class lists, Canvas and Moodle, Settings, Result formats                       |
| any_bytes.py       | docs/json.md: Commands as objects; docs/python.md: Arguments, Listing outcomes                  |
| snapshot_clocks.py | docs/json.md: Snapshots                                                                         |

These cover what 0.4.0 added, and were recorded with commit 914c0bb:

| program               | what it was written by                                                                       |
|-----------------------|----------------------------------------------------------------------------------------------|
| node_clocks.py        | docs/json.md: Snapshots; docs/protocol.md: Vector clocks                                     |
| causes.sh             | docs/history.md: File format, The verdicts                                                   |
| first_steps.py        | README.md: tests/commands/; docs/reference.md: The prompt; docs/play.md                      |
| assignment_options.sh | docs/grading.md: Hidden tests, Class lists; docs/writing-tests.md; docs/testing.md           |

These cover what 0.5.0 added, and were recorded with commit 11997ae:

| program            | what it was written by                                                                          |
|--------------------|-------------------------------------------------------------------------------------------------|
| siblings.py        | docs/json.md: Versions, Snapshots, Pausing gossip; docs/python.md: Resolving a conflict         |
| complete_script.sh | docs/reference.md: Gossip in scripts, Output files                                              |

This covers what 0.6.0 added, and was recorded with commit fb9a8d8:

| program         | what it was written by                                                                             |
|-----------------|----------------------------------------------------------------------------------------------------|
| changed_code.sh | docs/change-the-store.md: See what the code does; docs/reference.md: Gossip in scripts             |

The last requests of play_http.py cover what 0.7.18 and 0.7.19 added, and were recorded with a675c28 and 2da0232.

The rest of docs/cluster.md needs a cluster, and tests/control/remote/test_recipe.py carries out its commands.
docs/architecture.md and docs/protocol.md describe the inside, on which no program can rely.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest
from support.grades import require_namespaces

pytestmark = pytest.mark.long

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]

PROGRAMS = sorted(path for path in HERE.glob("programs/*") if path.suffix in (".py", ".sh"))

LIMIT_SECONDS = 300
NO_COPY = shutil.ignore_patterns(".*", "*.pyc.*", "promises", "master", "lesson", "book")


@pytest.fixture(scope="module")
def checkout(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Copy this checkout, sharing its .venv, so that programs can run make."""
    for file, made in (("requirements.txt", "ready"), ("requirements-dev.txt", "dev")):
        if not (made_from := ROOT / ".venv" / made).exists() or made_from.read_bytes() != (ROOT / file).read_bytes():
            pytest.skip("needs .venv: make test")
    copy = tmp_path_factory.mktemp("copy") / "daadkvs"
    shutil.copytree(ROOT, copy, ignore=NO_COPY)
    (copy / ".venv").symlink_to(ROOT / ".venv")
    return copy


@pytest.mark.parametrize("program", PROGRAMS, ids=lambda path: path.name)
def test_output_is_unchanged(program: Path, checkout: Path, tmp_path: Path) -> None:
    """Each program runs in its own directory, which is also its HOME."""
    if program.name == "hosts.sh":
        pytest.importorskip("cryptography", reason="needs the packages of the extra `cluster`")
    if "--submissions" in program.read_text("utf-8"):
        require_namespaces()
    environment = {
        "DAADKVS": str(checkout),
        "HOME": str(tmp_path),
        "PATH": f"{checkout}/.venv/bin:/usr/local/bin:/usr/bin:/bin",
    }
    if program.suffix == ".py":  # "have that folder on sys.path"
        environment["PYTHONPATH"] = str(checkout)
    with subprocess.Popen(
        [sys.executable if program.suffix == ".py" else "sh", str(program)],
        cwd=tmp_path,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        start_new_session=True,
    ) as run:
        try:
            stdout, _ = run.communicate(timeout=LIMIT_SECONDS)
        finally:
            with suppress(ProcessLookupError):  # nothing is left, as it should be
                os.killpg(run.pid, signal.SIGKILL)
    printed = stdout.decode("utf-8", "backslashreplace")
    assert printed == program.with_suffix(".out").read_text("utf-8")
