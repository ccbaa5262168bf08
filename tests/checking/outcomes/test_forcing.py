"""Tests for `outcomes --script`: each script prints its output on real processes, and none is missing.

For more, pass `--seeds`.
"""

import re
import sys
from contextlib import suppress
from random import Random

import pytest
from support import forking
from support.brute_force_outcomes import TooManyStatesError, every_forceable_output, shift_ids, tiny_script

from checking.outcomes.analysis import Outcomes, outcomes
from checking.outcomes.forcing import UnforceableError, forcing_script
from scripts.dev.driver import ROOT, MasterProcess, run

PAIR = "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\n"

OLD_VALUE_LATE = "put 5 k red\nput 5 k blue\nget 6 k\nget 6 k\n", b"k:ERR_KEY\nk:red\n"


def scripts_by_output(found: Outcomes) -> dict[bytes, bytes]:
    scripts = {}
    for outcome in found.outcomes:
        with suppress(UnforceableError):
            scripts[outcome.stdout] = forcing_script(found, outcome)
    return scripts


@pytest.mark.long
def test_scripts_print_their_outputs(pytestconfig: pytest.Config) -> None:
    """One master runs many scripts, each with ids of its own."""
    runs, seeds = 0, max(1, pytestconfig.getoption("--seeds") // 3)
    for seed in range(seeds):
        rng = Random(f"forcing {seed}")
        with MasterProcess("--gossip-interval", "0") as master:
            for deaths in (0, 1):
                scripts = scripts_by_output(outcomes(tiny_script(rng, seed % 2 / 4).encode(), deaths=deaths))
                for stdout in rng.sample(sorted(scripts), min(3, len(scripts))):
                    runs += 1
                    script = shift_ids(scripts[stdout].decode(), 100 * runs)
                    assert master.do(script).stdout == stdout, script
                    master.do("".join(f"killServer {one}\n" for one in re.findall("joinServer ([0-9]+)", script)))
    assert runs > 2 * seeds


@pytest.mark.long
def test_exactly_the_forceable_outputs_have_a_script(pytestconfig: pytest.Config) -> None:
    unforceable = 0
    for seed in range(10 * pytestconfig.getoption("--seeds")):
        script = tiny_script(Random(f"forceable {seed}"), seed % 2 / 4)
        with suppress(TooManyStatesError):
            expected, found = every_forceable_output(script), outcomes(script.encode())
            scripts = scripts_by_output(found)
            assert scripts.keys() == expected, script
            assert all(outcomes(forced, gossip=False).stdouts == {stdout} for stdout, forced in scripts.items()), script
            unforceable += len(found.stdouts - expected)
    assert unforceable


def test_relay_replaces_a_delay() -> None:
    commands, stdout = OLD_VALUE_LATE
    assert stdout not in scripts_by_output(outcomes(f"{PAIR}{commands}".encode()))
    forced = scripts_by_output(outcomes(f"joinServer 2\n{PAIR}{commands}".encode()))[stdout]
    assert forced.endswith(b"put 5 k red\ngossip 0 2\nput 5 k blue\nget 6 k\ngossip 2 1\nget 6 k\n")


@pytest.mark.long
def test_script_as_saved_and_with_a_shaped_link(tmp_path) -> None:
    script = f"\ufeff# two servers\n{PAIR}ShapeConnection 0 1 1ms\nput 5 k v\n\nget 6 k".replace("\n", "\r\n").encode()
    forced = scripts_by_output(outcomes(script))[b"k:v\n"]
    assert forced.decode() == f"# two servers\n{PAIR}# ShapeConnection 0 1 1ms\nput 5 k v\n\ngossip 0 1\nget 6 k\n"
    assert run(forced) == (b"k:v\n", "", 0)


@pytest.mark.long
@pytest.mark.parametrize(
    ("number", "status", "error"),
    [
        (None, 1, "it needs an exchange that is delayed or happens during a get, which no script can force"),
        (7, 2, "there is no output 7; the list ends with output 6"),
    ],
)
def test_errors(number: int | None, status: int, error: str) -> None:
    script = f"{PAIR}{OLD_VALUE_LATE[0]}".encode()
    number = number or 1 + [outcome.stdout for outcome in outcomes(script).outcomes].index(OLD_VALUE_LATE[1])
    command = [sys.executable, str(ROOT / "scripts" / "outcomes.py"), f"--script={number}", "-"]
    done = forking.run(command, input=script, capture_output=True, check=False)
    assert (done.returncode, done.stdout, done.stderr.decode().endswith(f"{error}\n")) == (status, b"", True)
