"""Random schedules, and the minimal schedules that expose each mutant."""

import fcntl
import os
import sys
from pathlib import Path

import pytest
from support import forking

from checking.simulator.ghost_state import InvariantError
from checking.simulator.random_schedules import (
    SCHEDULES_PER_SEED,
    WEIGHTS,
    check_seed,
    check_seeds,
    decode,
    spread_over_seeds,
)
from checking.simulator.simulation import ScheduleStep, Simulation, small_limits
from scripts.dev.driver import ROOT
from scripts.simulate import replay

SCHEDULES = sorted((ROOT / "tests" / "schedules").glob("[!.]*.txt"))


def test_random_schedules(request: pytest.FixtureRequest) -> None:
    schedules = request.config.getoption("--schedules") if request.config.option.all else SCHEDULES_PER_SEED
    failure = check_seeds(spread_over_seeds(schedules), os.process_cpu_count() or 1)
    assert failure is None, failure


def test_last_seed_runs_the_rest() -> None:
    assert (spread_over_seeds(20), spread_over_seeds(200)) == ({0: 20}, {0: 100, 1: 100})
    assert spread_over_seeds(201) == {0: 100, 1: 100, 2: 1}


@pytest.mark.parametrize("path", SCHEDULES, ids=lambda path: path.stem)
def test_saved_schedules(path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """They pass on the real code. tests/mutants checks that each fails with the mutant that it is named after."""
    assert replay(path) == 0, capsys.readouterr().out


def test_syncs_are_seen_on_macos(monkeypatch: pytest.MonkeyPatch) -> None:
    """They use F_FULLFSYNC there. If the simulator missed one, it would report a discarded batch that came back."""
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", lambda *_: 0)
    assert replay(ROOT / "tests" / "schedules" / "the-truncation-of-a-discarded-batch-is-not-synced.txt") == 0
    assert fcntl.F_FULLFSYNC == 51


def test_schedules_are_deterministic(tmp_path: Path) -> None:
    """Two runs of a schedule send the same messages, and end with the same stores."""
    schedule = decode(bytes((7 * n + n // 11) % 251 for n in range(600)))
    assert len({step.word for step in schedule}) > len(WEIGHTS) / 2
    ends = []
    for run in ("one", "other"):
        (tmp_path / run).mkdir()
        with small_limits():
            simulation = Simulation(tmp_path / run)
            for step in schedule:
                simulation.step(step)
            simulation.finish()
            simulation.close()
        ends.append({path.name: path.read_bytes() for path in sorted((tmp_path / run).rglob("log.*"))})
    assert ends[0] == ends[1]


def test_step_round_trip() -> None:
    for step in decode(bytes(range(1, 256)) + bytes(3)):
        assert ScheduleStep.parse(str(step)) == step


@pytest.mark.long
@pytest.mark.parametrize("text", ["jump 1 2", "put 1", "put one 2", "put 1 2 3"])
def test_invalid_step(tmp_path: Path, text: str) -> None:
    (tmp_path / "schedule").write_text(f"# nonsense\n\nput 1 2\n{text}\n")
    command = [sys.executable, str(ROOT / "scripts" / "simulate.py"), "--replay", str(tmp_path / "schedule")]
    done = forking.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.startswith(f"error: {tmp_path}/schedule: line 4: ")
    assert ("a word and two whole numbers" in done.stderr) != ("unknown step 'jump'; there are join, " in done.stderr)


def test_missing_schedule(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert replay(tmp_path / "none") == 2
    assert capsys.readouterr().err == f"error: {tmp_path}/none: No such file or directory\n"


@pytest.mark.long
def test_failure_is_shrunk(monkeypatch: pytest.MonkeyPatch) -> None:
    def forgets(simulation: Simulation, client: int, key: int) -> None:
        if simulation.clients[101].session.versions([b"b"]):
            raise InvariantError("an injected failure")

    monkeypatch.setattr(Simulation, "_step_disconnect", forgets)
    failure = check_seed(3)
    assert failure is not None
    assert len(failure.schedule) == 2
    assert [step.word for step in failure.schedule][-1] == "disconnect"
    assert "injected failure" in str(failure)
    assert "--seed 3" in str(failure)
