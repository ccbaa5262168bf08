"""scripts/generate.py: scripts that run without errors, and whose histories are valid."""

import argparse
import re
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from functools import cache
from itertools import combinations
from pathlib import Path
from random import Random

import pytest
from support import forking, tiers
from support.scripts import FAULTS
from support.stalls import run_file, run_stalling
from support.topology import topology

from checking.history.verdict import check
from scripts.dev.driver import ROOT, run
from scripts.generate import add_options
from tools.workload import WorkloadPlan

GENERATE = (sys.executable, str(ROOT / "scripts" / "generate.py"))


@cache
def generate(*options: str) -> subprocess.CompletedProcess[str]:
    """Run the program, once for each command line."""
    return forking.run([*GENERATE, *options], capture_output=True, text=True)


@pytest.mark.long
@pytest.mark.parametrize(
    ("interval", "options"),
    [
        pytest.param("0.005", (), marks=pytest.mark.search),
        ("0.005", ("--topology", "chain", *FAULTS)),
        pytest.param(
            "0", ("--topology", "ring", "--servers", "4", "--distribution", "zipf", *FAULTS), marks=pytest.mark.search
        ),
        pytest.param(
            "0.005", ("--topology", "star", "--clients", "9", "--reads", "0.9", *FAULTS), marks=pytest.mark.search
        ),
        pytest.param(
            "0",
            ("--topology", "tree", "--servers", "8", "--keys", "3", "--value-size", "1-300", *FAULTS),
            marks=pytest.mark.search,
        ),
        ("0", ("--servers", "1", "--clients", "1", "--stabilize-every", "0", *FAULTS[:6])),
        ("0.005", ("--servers", "2", "--kill-every", "3", "--partition-every", "4", "--move-every", "2")),
    ],
    ids=["defaults", "chain", "ring", "star", "tree", "one server", "frequent faults"],
)
def test_scripts_are_valid(interval: str, options: tuple[str, ...], tmp_path: Path) -> None:
    script = generate("--operations", "300", *options)
    assert (script.returncode, script.stderr) == (0, "")
    history = tmp_path / "history"
    result = run(script.stdout, "--gossip-interval", interval, "--history", str(history))
    assert (result.stderr, result.status) == ("", 0)
    assert_valid(history, script.stdout)


def assert_valid(history: Path, script: str) -> None:
    """Check a history, and keep it for inspection if it is invalid."""
    verdict = check(history)
    if verdict.verdict != "valid":
        kept = Path(tempfile.mkdtemp(prefix="daadkvs-invalid-"))
        shutil.copy(history, kept / "history")
        (kept / "script").write_text(script)
        raise AssertionError(f"{verdict.verdict}: {verdict.why}\nhistory and script are kept in {kept}")
    assert verdict.operations == len(script.splitlines())


@pytest.mark.search
@pytest.mark.parametrize(("seed", "interval"), [(0, "0"), (1, "0.005")])
def test_stalled_client(seed: int, interval: str, tmp_path: Path) -> None:
    """The client is paused repeatedly for more than half the timeout, so its server aborts batches."""
    options = "--topology tree --servers 4 --clients 12 --keys 3 --value-size 1-300 --operations 600"
    faults = "--stabilize-every 50 --partition-every 200 --move-every 300"
    script, history = tmp_path / "script", tmp_path / "history"
    script.write_text(generate("--seed", str(seed), *options.split(), *faults.split()).stdout)
    arguments = ("--gossip-interval", interval, "--history", str(history))
    result = run_stalling(script, *arguments, random=Random(seed), stops=6)
    assert (result.stderr, result.status) == ("", 0)
    assert_valid(history, script.read_text())


@pytest.mark.search
def test_large_answers(tmp_path: Path) -> None:
    """Several clients of a server ask for more data than one batch may return."""
    options = "--servers 2 --clients 3 --reads 0.98 --value-size 400 --operations 2000 --keys 2"
    script, history = tmp_path / "script", tmp_path / "history"
    script.write_text(generate(*options.split(), "--stabilize-every", "1000", "--seed", "1").stdout)
    batched = run_file(script, "--gossip-interval", "0", "--batch-limit", "160000", "--history", str(history))
    is_same = batched == run_file(script, "--gossip-interval", "0", "--no-pipeline")
    assert is_same  # pytest would take very long to diff them
    assert_valid(history, script.read_text())


@pytest.mark.long
@tiers.parametrize("interval", ci=["0.005"], search=["0"])
def test_slow_and_lossy_links(interval: str, tmp_path: Path) -> None:
    faults = ("--partition-every", "40", "--kill-every", "60", "--move-every", "30", "--stabilize-every", "50")
    script = generate("--operations", "200", "--delay", "10ms", "--loss", "20%", *faults)
    assert script.stdout.count("shapeConnection") == 10
    history = tmp_path / "history"
    result = run(script.stdout, "--gossip-interval", interval, "--history", str(history))
    assert (result.stderr, result.status) == ("", 0)
    assert_valid(history, script.stdout)


def test_seed_determines_the_script() -> None:
    """Each run is a new interpreter, with a hash seed of its own."""
    command = [*GENERATE, "--operations", "300", *FAULTS, "--seed"]
    first, again, other = (subprocess.check_output([*command, seed]) for seed in "112")
    assert first == again != other


def test_value_size_distribution() -> None:
    script = generate("--operations", "4000", "--reads", "0", "--value-size", "16:70,100-200:20,1000:10").stdout
    sizes = [len(line.split(" ", 3)[3]) for line in script.splitlines() if line.startswith("put")]
    assert set(sizes) == {16, 1000, *range(100, 201)}
    assert 2700 < sizes.count(16) < 2900
    assert 350 < sizes.count(1000) < 450


def test_clients_are_spread_evenly() -> None:
    script = generate("--operations", "0", "--servers", "3", "--clients", "12").stdout
    joined = [line.split()[2] for line in script.splitlines() if line.startswith("joinClient")]
    assert Counter(joined) == {"0": 4, "1": 4, "2": 4}


@pytest.mark.parametrize("words", ["put", "get", "killServer", "createConnection", "breakConnection", "stabilize"])
def test_script_has_faults(words: str) -> None:
    assert f"\n{words}" in generate("--operations", "600", *FAULTS).stdout


@pytest.mark.parametrize("seed", "0123")
def test_script_ends_with_a_healed_cluster(seed: str) -> None:
    options = ("--servers", "4", "--operations", "60", "--partition-every", "5", "--kill-every", "9", "--seed", seed)
    lines = generate(*options).stdout.splitlines()
    running, links = topology(lines[:-5])
    assert running == set("0123")
    assert links >= {*map(frozenset, combinations(running, 2))}
    assert (lines[-5], sorted(lines[-4:])) == ("stabilize", [f"printStore {server}" for server in range(4)])


@pytest.mark.parametrize(
    "options",
    [
        ("--servers", "0"),
        ("--operations", "-1"),
        ("--reads", "2"),
        ("--value-size", "0"),
        ("--value-size", "9-3"),
        ("--value-size", ""),
        ("--value-size", "16:"),
        ("--value-size", "16:0"),
        ("--value-size", "16:-1"),
        ("--value-size", "16:1.5"),
        ("--value-size", "16,"),
        ("--value-size", "16:90,x:9"),
        ("--value-size", "16 : 90"),
        ("--value-size", "67108865"),
        ("--topology", "circle"),
    ],
    ids=" ".join,
)
def test_invalid_options(options: tuple[str, ...]) -> None:
    result = generate(*options)
    assert (result.returncode, result.stdout) == (2, "")
    assert "error" in result.stderr


def test_help_explains_every_option() -> None:
    parser = argparse.ArgumentParser(add_help=False)
    add_options(parser)
    shown = "".join(generate("--help").stdout.split())
    assert {action.dest for action in parser._actions} == set(WorkloadPlan._fields)
    for action in parser._actions:
        assert action.help and action.option_strings[0] in shown
        assert "".join(f"{action.help} (default: {action.default})".split()) in shown


def test_documented_operation_count() -> None:
    page = (ROOT / "docs" / "history.md").read_text("utf-8")
    (options,) = re.findall(r"generate(?:\.py)? (.*) > script", page)
    assert f"valid: {len(generate(*options.split()).stdout.splitlines())} operations" in page
