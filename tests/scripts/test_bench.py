"""scripts/bench.py: calibration and comparison with other programs. No test asserts a speed."""

import subprocess
import sys
from pathlib import Path

import pytest
from support import forking, tiers

from scripts.bench import Calibration, calibrate, warning
from scripts.dev.baselines import bare_cpu_seconds, bare_put_seconds, floor_seconds
from scripts.dev.comparison import compare
from scripts.dev.driver import ROOT
from scripts.dev.measure import cpu_seconds
from scripts.dev.tool_benchmarks import SHAPES, Shape, measure_shape

pytestmark = pytest.mark.long

PEERS = ROOT / "tests" / "support" / "peers"


def test_idle_machine_gets_no_warning() -> None:
    idle = Calibration(0.010, 0.020, 0.01)
    assert warning(idle, idle._replace(compute=0.0105)) is None


def test_busy_machine_gets_a_warning() -> None:
    idle = Calibration(0.010, 0.020, 0.01)
    for slower in (idle._replace(compute=0.012), idle._replace(wake=0.023)):
        for pair in ((idle, slower), (slower, idle)):
            assert "please try again when it is idle" in (warning(*pair) or "")
    busy = idle._replace(others=0.5)
    assert "other programs were busy" in (warning(busy, busy) or "")


def test_calibration_and_baselines() -> None:
    found = calibrate()
    assert found.compute > 0
    assert found.wake > 0
    assert found.others >= 0
    assert floor_seconds() > 0
    assert bare_put_seconds(16, 2000) > 0
    assert bare_cpu_seconds(b"put 5 key%d value", 20_000) > 0


def test_cpu_time_of_new_process() -> None:
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as new:
        assert new.stdin is not None
        assert new.stdout is not None
        new.stdin.write(b"\n")
        new.stdin.flush()
        new.stdout.readline()
        assert cpu_seconds([new.pid]) > 0


@tiers.parametrize("tool", ci=["check"], search=SHAPES)
def test_tools_accept_their_shapes(tool) -> None:
    for shape in SHAPES[tool]:
        assert all(row.ratio > 0 for row in measure_shape(tool, shape._replace(size=5), times=1))


def test_failing_tool_is_not_measured() -> None:
    with pytest.raises(RuntimeError, match="the exit status is 1, not 0"):
        measure_shape("false", Shape("nothing", lambda *_: ["false"], size=0, yardsticks=1))


@pytest.mark.search
def test_comparison() -> None:
    compared = list(compare(f"{sys.executable} {PEERS / 'right.py'}", runs=1))
    assert len(compared) == 4
    for one in compared:
        assert one.ours and one.theirs, one
        assert one.note == ""


def test_comparison_notes_failures(tmp_path: Path) -> None:
    silent = tmp_path / "silent"
    silent.write_text("#!/bin/sh\ncat > /dev/null\n")
    silent.chmod(0o755)
    assert next(compare(str(silent), runs=1)).note == "different output"
    missing = next(compare(str(tmp_path / "none"), runs=1))
    assert missing.theirs is None and "No such file" in missing.note
    first, *_, gets = compare("false", runs=1)
    assert (first.theirs, first.note, gets.theirs) == (None, "exit status 1", None)


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        (["speed"], "no such benchmark: speed"),
        (["--release", str(PEERS)], "is not a checkout: it has no master.py"),
        (["--release", str(ROOT), "puts-16"], "no such benchmark: puts-16; choose from distinct-keys, overwrites"),
        (["--large"], "--large needs --release"),
    ],
)
def test_usage_errors(arguments, error) -> None:
    command = [sys.executable, str(ROOT / "scripts" / "bench.py"), *arguments]
    done = forking.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 2
    assert error in done.stderr
