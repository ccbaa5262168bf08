"""`daadkvs assignment`: the suite catches typical bugs, and gives every correct design full marks."""

import os
import re
import subprocess
import sys
from collections.abc import Iterable, Sequence
from itertools import pairwise, product
from pathlib import Path

import pytest
from submissions import variants
from support.cases import run_variant
from support.grades import CORRECT, SCRIPT, grade, hand_in, marks
from support.gradescope import gradescope

from base.formats.commands import Command
from scripts.assignment import main
from scripts.dev.driver import LIMIT_SECONDS, ROOT, run
from tools.grading.bug_search.portable import MARKER
from tools.grading.hidden_tests import hidden_scripts
from tools.grading.judging.case import Case
from tools.grading.judging.marking import mark
from tools.grading.judging.script_rules import MAX_KEY_LENGTH, MAX_VALUE_LENGTH, ScriptRules, first_problem
from tools.grading.judging.suite import ASSIGNMENT, read_suite
from tools.grading.results.scoring import CaseResult, total_points

SLIPS = (variants.ClientMustComeFirst, variants.SmallerIdMustComeFirst, variants.ShortMessages)


def assignment(folder: Path, *options: str) -> Sequence[Case]:
    assert main([str(folder), *options]) == 0
    suite = read_suite(folder / "tests")
    assert suite.problems == ()
    return suite.cases


def score(variant: type[variants.Plain], cases: Sequence[Case], seed: int = 0) -> float:
    return sum(CaseResult(case, 1, (mark(case, run_variant(variant(seed), case)),), 0).score for case in cases)


@pytest.mark.long
def test_gross_bugs_and_slips_in_parsing_lose_points(tmp_path: Path) -> None:
    """The stores of tests/scripts/dev/test_suite_strength.py cover the other bugs. They neither parse nor send."""
    cases = assignment(tmp_path)
    assert [slip for slip in (*SLIPS, variants.KeysIgnoreCase) if score(slip, cases) == 100] == []
    assert score(variants.SingleDict, cases) < 50


@pytest.mark.long
def test_correct_designs_get_full_marks(tmp_path: Path) -> None:
    cases = assignment(tmp_path)
    for variant in (variants.Plain, *variants.FREEDOMS, type("AllFreedoms", variants.FREEDOMS, {})):
        assert {score(variant, cases, seed) for seed in range(3)} == {100}, variant


@pytest.mark.long
def test_suite_keeps_the_rules_of_the_handout(tmp_path: Path) -> None:
    cases = assignment(tmp_path, "--durable")
    assert {first_problem(case.commands) for case in cases} == {""}
    handout = " ".join((tmp_path / "handout.md").read_text().split())
    assert f"1 to {MAX_KEY_LENGTH} ASCII letters and digits, and values 1 to {MAX_VALUE_LENGTH:,}" in handout


@pytest.mark.long
def test_slow_program_has_time(tmp_path: Path) -> None:
    """It needs 5 s for a stabilize, 10 ms for any other command, and 2 s to start its processes."""
    assignment(tmp_path, "--durable", "--hidden", "50", "--seed", "0")
    for case in read_suite(tmp_path / "private-tests").cases:
        seconds = 2 + sum(5 if command.name == "stabilize" else 0.01 for command in case.commands.values())
        assert seconds < case.settings.timeout, case.name


@pytest.mark.long
def test_allow_err_key(tmp_path: Path) -> None:
    cases = assignment(tmp_path, "--allow-err-key")
    assert score(variants.NoReadYourWrites, cases) < score(variants.ErrKeyForErrDep, cases) == 100
    assert "--allow-err-key" in (tmp_path / "handout.md").read_text()


def files(folder: Path) -> dict[Path, bytes]:
    return {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.mark.long
def test_hidden_tests_are_worth_half(tmp_path: Path) -> None:
    public = {case.name for case in assignment(tmp_path, "--hidden", "7", "--seed", "1")}
    cases = read_suite(tmp_path / "private-tests").cases
    hidden = [case for case in cases if case.name not in public]
    assert (len(cases) - len(public), len(hidden), total_points(cases), total_points(hidden)) == (7, 7, 100, 50)
    assert {(case.settings.visibility, first_problem(case.commands)) for case in hidden} == {("hidden", "")}
    for variant in (variants.Plain, type("AllFreedoms", variants.FREEDOMS, {})):
        assert score(variant, cases) == pytest.approx(100)


@pytest.mark.search
@pytest.mark.parametrize("seed", range(2))
def test_hidden_tests_cost_bugs_more_than_slips(tmp_path: Path, seed: int) -> None:
    assignment(tmp_path, "--hidden", "10", "--seed", str(seed))
    hidden = [case for case in read_suite(tmp_path / "private-tests").cases if case.settings.is_generated_hidden]
    bugs = (variants.LeakAcrossCut, variants.NoReadYourWrites, variants.NoMonotonicReads, variants.NoMultiHop)
    assert score(variants.SingleDict, hidden) <= 10
    assert max(score(bug, hidden) for bug in bugs) < min(score(slip, hidden) for slip in SLIPS) < 50


def uses_of_an_outage(script: Iterable[Command]) -> set[tuple[str, str]]:
    """Find the commands that involve a former neighbour of a server that is down, or a server that was revived."""
    rules, uses = ScriptRules(), set()
    network = rules.network
    neighbours: dict[int, set[int]] = {}  # of each killed server, including its clients
    for command in script:
        involved = {*command.ids} or network.running
        if any(involved & neighbours[server] for server in neighbours.keys() - network.running):
            uses.add((command.name, "down"))
        servers = network.servers_of(command.ids[0]) if command.key else involved
        if servers & neighbours.keys() and command.key != MARKER:
            uses.add((command.name, "revived"))
        if command.name == "killServer":
            neighbours[command.ids[0]] = {*network.links[command.ids[0]]}
        rules.apply(command)
    return uses


@pytest.mark.long
@pytest.mark.parametrize(("count", "expected"), [(1, 1), (10, 3)])
def test_hidden_tests_use_every_command_during_and_after_an_outage(count: int, expected: int) -> None:
    wanted = set(product(("put", "get", "stabilize", "printStore"), ("down", "revived")))
    scripts = hidden_scripts(count, 2)
    assert sum(uses_of_an_outage(script) >= wanted for script in scripts) >= expected


@pytest.mark.long
def test_private_suite_accepts_the_edits_of_the_public_one(tmp_path: Path) -> None:
    assignment(tmp_path, "--hidden", "1", "--seed", "0")
    for folder in (tmp_path / "tests", tmp_path / "private-tests"):
        with (folder / "tests.toml").open("a") as settings:
            settings.write('master = "java Master"\n[tests.01-put-and-get]\ntimeout = 40\n')
        first = folder / "01-put-and-get.txt"
        first.write_text(re.sub("points = .*", "points = 7", first.read_text()))
        (folder / "02-print-store.txt").unlink()
        suite = read_suite(folder)
        assert (suite.problems, suite.rules.master) == ((), "java Master")
        assert (suite.cases[0].settings.points, suite.cases[0].settings.timeout) == (7, 40)


def test_one_large_recv_loses_points(tmp_path: Path) -> None:
    class OneRecv(variants.Plain):
        def merge(self, updates: dict[str, variants.Version], store: dict[str, variants.Version]) -> None:
            if sum(len(value) for _, _, value in updates.values()) <= 65536:
                super().merge(updates, store)

    assert score(OneRecv, assignment(tmp_path)) < 100


@pytest.mark.long
def test_only_the_private_tests_depend_on_the_seed(tmp_path: Path) -> None:
    written = []
    for name, *seed in (("a", "--seed", "1"), ("b", "--seed", "1"), ("c", "--seed", "2"), ("d",), ("e",)):
        assert main([str(tmp_path / name), "--hidden", "2", *seed]) == 0
        written.append(files(tmp_path / name))
    assert written[0] == written[1]
    for one, other in pairwise(written[1:]):
        changed = {str(path) for path in {*one, *other} if one.get(path) != other.get(path)}
        assert changed == {f"private-tests/{name}" for name in ("hidden-1.txt", "hidden-2.txt", "tests.toml")}


@pytest.mark.long
@pytest.mark.parametrize(
    ("option", "variant", "points"),
    [
        ("--durable", variants.Volatile, 110),
        ("--no-client-cache", variants.ClientCache, 100),
    ],
)
def test_optional_requirement(tmp_path: Path, option: str, variant: type[variants.Plain], points: int) -> None:
    cases = assignment(tmp_path, option)
    assert score(variant, cases) < score(variants.Plain, cases) == points
    assert option in (tmp_path / "handout.md").read_text()


@pytest.mark.long
def test_handout_example(tmp_path: Path) -> None:
    assignment(tmp_path)
    (example,) = re.findall(r"```text\n(.*?)```", (tmp_path / "handout.md").read_text(), re.DOTALL)
    assert run(re.sub("  .*", "", example)).stdout.decode().split() == re.findall(r"\S+:\S+", example)


def pack_and_grade(homework: Path, program: str) -> subprocess.CompletedProcess[str]:
    """Run the last commands of the handout. A limit on file size stops an archive that reads itself."""
    *_, commands = re.findall(r"```sh\n(.*?)```", (ASSIGNMENT / "handout.md").read_text(), re.DOTALL)
    setup = 'ulimit -f 10000; python3() { "$PYTHON" "$@"; }; daadkvs() { shift; python3 "$GRADE" "$@"; }\n'
    return subprocess.run(
        ["sh", "-ec", setup + commands.replace("path/to/your-program", program)],
        cwd=homework,
        env={**os.environ, "PYTHON": sys.executable, "GRADE": str(ROOT / "scripts" / "grade.py")},
        capture_output=True,
        text=True,
        timeout=LIMIT_SECONDS,
    )


@pytest.mark.long
@pytest.mark.parametrize(
    "program", [".", pytest.param("..", marks=pytest.mark.search), pytest.param("kvs", marks=pytest.mark.search)]
)
def test_handout_packs_a_program_anywhere(tmp_path: Path, program: str) -> None:
    homework = hand_in(tmp_path / "course" / "homework", {"tests/one.txt": SCRIPT})
    folder = hand_in(homework / program, {"master.py": CORRECT, "design.pdf": os.urandom(200_000)})
    done = pack_and_grade(homework, program)
    assert "kvs: 1 of 1 points" in done.stdout, done.stderr
    assert not list(folder.rglob("*.zip"))


def test_packing_a_missing_folder_keeps_the_archive(tmp_path: Path) -> None:
    hand_in(tmp_path, {"kvs.zip": "earlier"})
    assert pack_and_grade(tmp_path, "missing").returncode != 0
    assert (tmp_path / "kvs.zip").read_text() == "earlier"


@pytest.mark.long
def test_nothing_is_overwritten(tmp_path: Path) -> None:
    (tmp_path / "handout.md").write_text("mine")
    done = grade(tmp_path, script="assignment.py")
    assert (done.returncode, done.stderr) == (2, f"error: {tmp_path}/handout.md already exists\n")
    assert [path.read_text() for path in tmp_path.iterdir()] == ["mine"]


@pytest.mark.long
def test_daadkvs_gets_full_marks(tmp_path: Path) -> None:
    assignment(tmp_path, "--durable", "--no-client-cache")
    assert marks(tmp_path / "tests", "--master", ROOT / "master.py")["master.py"]["score"] == 110


@pytest.mark.search
def test_autograder_checks_the_guarantees(public_folder: Path) -> None:
    assignment(public_folder, "--hidden", "2", "--seed", "0")
    private = public_folder / "private-tests"
    for test in private.glob("[0-9]*"):
        if test.stem not in ("01-put-and-get", "12-concurrent-writes"):
            test.unlink()
    cases = read_suite(private).cases
    master = "from variants import *\nmain(NoTieBreak())\n"
    files = {"master.py": master, "variants.py": Path(variants.__file__).read_text()}
    tests = gradescope(private, hand_in(public_folder / "ann", files), "--total-time", "20")["tests"]
    assert sum(test["score"] for test in tests) == score(variants.NoTieBreak, cases)
    assert [test["name"] for test in tests if test["visibility"] == "after_published"] == ["hidden-1", "hidden-2"]
    assert any(test["output"].startswith("Eventual Consistency violated") for test in tests)
