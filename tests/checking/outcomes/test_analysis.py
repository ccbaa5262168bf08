"""scripts/outcomes.py: agrees with real runs, with a search that tries everything, and with the real rooms.

Longer: `-k real_runs --seeds 668` makes 10,020 real runs, `-k tiny_scripts_have --seeds 200` compares 5,000 scripts.
"""

from __future__ import annotations

import gzip
import json
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import Any

import pytest
from support.every import TooMany, every_output, tiny_script

from checking.outcomes.analysis import outcomes
from checking.outcomes.render import page, schedule_of, text
from checking.outcomes.schedules import play
from scripts.workload import TOPOLOGIES, Plan, Sizes, Workload
from tools.dev.browser import opened
from tools.dev.driver import ROOT, MasterProcess, run

RUNS_OF_A_SEED = 5
TINY_OF_A_SEED = 25

PAIR = "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\n"


def only_shifted(script: str, by: int) -> str:
    """The same with other ids."""

    def shifted(line: str) -> str:
        ids = 1 if line.startswith(("put", "get")) else 2
        word, *words = line.split()
        return " ".join([word, *(str(int(one) + by) for one in words[:ids]), *words[ids:]])

    return "".join(f"{shifted(line)}\n" for line in script.splitlines())


def middling_script(random: Random) -> str:
    """Some 50 lines, as scripts/generate.py writes them."""
    plan = Plan(
        operations=30,
        servers=random.randint(2, 5),
        clients=random.randint(1, 5),
        topology=random.choice(TOPOLOGIES),
        reads=0.6,
        keys=random.randint(1, 5),
        distribution="uniform",
        value_size=Sizes("8"),
        stabilize_every=random.choice((0, 8, 15)),
        partition_every=random.choice((0, 8)),
        kill_every=random.choice((0, 12)),
        move_every=random.choice((0, 6)),
        seed=random.randrange(1 << 30),
    )
    return "".join(f"{line}\n" for line in Workload(plan).lines())


# -- real runs -------------------------------------------------------------------------------------------------


def pieces(script: str, random: Random) -> Iterator[str]:
    """A script in some pieces, each of which is sent when the one before is done."""
    lines = script.splitlines(keepends=True)
    at_once = random.choice((1, 1, 3, len(lines)))
    for place in range(0, len(lines), at_once):
        yield "".join(lines[place : place + at_once])


@pytest.mark.long
@pytest.mark.parametrize("interval", ["0.0005", "0.002", "0.01"])
def test_real_runs_print_what_is_among_the_outcomes(interval: str, pytestconfig: pytest.Config) -> None:
    differing = runs = undecided = 0
    for seed in range(pytestconfig.getoption("--seeds")):
        random = Random(f"{interval} {seed}")
        with MasterProcess("--gossip-interval", interval) as conversation:
            for number in range(RUNS_OF_A_SEED):
                script = only_shifted((tiny_script if number % 3 else middling_script)(random), 2000 * number)
                stdout, errors, numbers, sent = b"", [], [], 0
                for piece in pieces(script, random):
                    output = conversation.do(piece)
                    stdout += output.stdout
                    errors += output.errors
                    numbers += [sent + line for line in conversation.numbers]
                    sent += piece.count("\n")
                for server in set(re.findall("^joinServer ([0-9]+)$", script, re.MULTILINE)):
                    conversation.do(f"killServer {server}")
                found = outcomes(script.encode(), limit=200)
                is_allowed = found.allows(stdout)
                assert is_allowed is not False, f"seed {seed}, interval {interval}:\n{script}\nprinted {stdout!r}"
                assert found.errors == dict(zip(numbers, errors, strict=True))
                runs += 1
                differing += not found.is_always_the_same
                undecided += is_allowed is None
    print(f"{runs} runs, {differing} of scripts that depend on timing, {undecided} undecided")
    assert differing > runs // 4
    assert undecided <= runs // 50


def test_an_output_that_cannot_be_is_not_among_them() -> None:
    found = outcomes(f"{PAIR}put 5 k v\nget 6 k\nget 6 k\n".encode())
    assert found.allows(b"k:v\nk:ERR_KEY\n") is False
    assert found.allows(b"k:ERR_KEY\nk:v\n") is True


@pytest.mark.parametrize("seed", range(4))
def test_without_gossip_there_is_one_output_and_a_real_run_prints_it(seed: int) -> None:
    script = middling_script(Random(seed)).encode()
    (outcome,) = outcomes(script, gossip=False).outcomes
    assert run(script, "--gossip-interval", "0").stdout == outcome.stdout


@pytest.mark.long
def test_a_server_that_really_dies_prints_what_is_among_the_outcomes() -> None:
    script = f"{PAIR}createConnection 5 1\nput 5 k v\nget 6 k\nget 5 k\nput 5 k w\nget 6 k\n"
    lines = script.splitlines()
    found = outcomes(script.encode(), deaths=1)
    assert found.is_complete
    for line in range(6, len(lines) + 1):
        for server in (0, 1):
            with MasterProcess("--gossip-interval", "0.002") as conversation:
                printed = conversation.do("\n".join(lines[: line - 1])).stdout
                conversation.signal(f"server {server}", signal.SIGKILL)
                printed += conversation.do("\n".join(lines[line - 1 :])).stdout
            assert printed in found.stdouts, (line, server)


# -- the real rooms --------------------------------------------------------------------------------------------


@pytest.mark.long
@pytest.mark.parametrize("seed", range(12))
def test_each_outcome_comes_about_in_the_real_rooms(seed: int) -> None:
    played = 0
    for number in range(10):
        script = tiny_script(Random(f"rooms {seed} {number}"))
        for deaths in (0, 1):
            for outcome in outcomes(script.encode(), deaths=deaths).outcomes:
                assert b"".join(play(outcome.plan, outcome.exchanges).values()) == outcome.stdout, script
                schedule = outcome.schedule()
                assert b"".join(play(outcome.plan, schedule).values()) == outcome.stdout, script
                assert len(schedule) <= len(outcome.exchanges)
                played += 1
    assert played > 10


# -- brute force -----------------------------------------------------------------------------------------------


def compare(seed: object, deaths: int) -> bool:
    """Whether a tiny script was compared, and has several outputs."""
    script = tiny_script(Random(str(seed)))
    try:
        expected = every_output(script, deaths)
    except TooMany:
        return False
    found = outcomes(script.encode(), deaths=deaths)
    assert found.is_complete
    assert found.stdouts == expected, f"seed {seed}:\n{script}"
    return len(expected) > 1


def test_tiny_scripts_have_the_outcomes_that_brute_force_finds(pytestconfig: pytest.Config) -> None:
    count = TINY_OF_A_SEED * pytestconfig.getoption("--seeds")
    several = sum(compare(seed, deaths=0) for seed in range(count))
    assert several > count // 4


def test_tiny_scripts_with_a_death_have_the_outcomes_that_brute_force_finds(pytestconfig: pytest.Config) -> None:
    count = 2 * pytestconfig.getoption("--seeds")
    several = sum(compare(f"death {seed}", deaths=1) for seed in range(count))
    assert several > count // 4


def test_a_death_just_before_stabilize_matters() -> None:
    script = f"{PAIR}put 5 k v\nprintStore 0\nstabilize\nget 6 k\n"
    expected = every_output(script, deaths=1)
    assert b"k:v\nk:ERR_KEY\n" in expected
    assert outcomes(script.encode(), deaths=1).stdouts == expected


def test_what_is_handed_on_is_shown_at_once() -> None:
    """Server 1 has the first put by way of 2, and not what 2 takes next from 0, just before 0 is killed."""
    script = "joinServer 0\njoinServer 1\njoinServer 2\nbreakConnection 0 1\njoinClient 10 0\njoinClient 12 2\n"
    script += "put 10 a 3\nput 10 a 4\nkillServer 0\nprintStore 1\nget 12 a\n"
    expected = every_output(script)
    assert b"a:3\na:4\n" in expected
    assert outcomes(script.encode()).stdouts == expected


# -- what stands in the contract -------------------------------------------------------------------------------


def test_an_answer_may_come_late_but_not_over_a_link_that_was_broken() -> None:
    late = f"{PAIR}put 5 k red\nput 5 k blue\nget 6 k\nget 6 k\n"
    broken = late.replace("get 6 k\n", "breakConnection 0 1\nget 6 k\n", 1)
    assert b"k:ERR_KEY\nk:red\n" in outcomes(late.encode()).stdouts
    assert b"k:ERR_KEY\nk:red\n" not in outcomes(broken.encode()).stdouts
    assert schedule_of(next(o for o in outcomes(late.encode()).outcomes if o.stdout == b"k:ERR_KEY\nk:red\n")) == [
        "gossip 0→1, asked for between line 5 and line 6, arrives between line 7 and line 8"
    ]


def test_an_exchange_brings_all_keys() -> None:
    stdouts = outcomes(f"{PAIR}put 5 a 1\nput 5 b 2\nget 6 b\nget 6 a\n".encode()).stdouts
    assert stdouts == {b"b:ERR_KEY\na:ERR_KEY\n", b"b:ERR_KEY\na:1\n", b"b:2\na:1\n"}


def test_gossip_goes_over_hops_with_the_fewest_exchanges() -> None:
    chain = "joinServer 0\njoinServer 1\njoinServer 2\nbreakConnection 0 2\njoinClient 5 0\njoinClient 6 2\n"
    found = outcomes(f"{chain}put 5 k v\nput 5 l w\nget 6 k\nget 6 l\n".encode())
    (both,) = (outcome for outcome in found.outcomes if outcome.stdout == b"k:v\nl:w\n")
    assert schedule_of(both) == ["gossip 0→1 between line 8 and line 9", "gossip 1→2 between line 8 and line 9"]


def test_a_get_goes_on_to_the_next_server_where_the_first_is_behind() -> None:
    script = f"{PAIR}put 5 k v\ncreateConnection 6 0\nget 6 k\nbreakConnection 0 1\nput 5 k w\nget 6 k\n"
    stdouts = outcomes(script.encode()).stdouts
    assert stdouts == {b"k:ERR_KEY\nk:ERR_KEY\n", b"k:ERR_KEY\nk:v\n", b"k:v\nk:v\n"}
    moved = f"{PAIR}put 5 k v\ncreateConnection 5 1\nbreakConnection 5 0\ncreateConnection 5 0\nget 5 k\n"
    assert outcomes(moved.encode()).stdouts == {b"k:v\n"}
    alone = f"{PAIR}put 5 k v\ncreateConnection 5 1\nbreakConnection 5 0\nget 5 k\n"
    assert outcomes(alone.encode()).stdouts == {b"k:v\n", b"k:ERR_DEP\n"}


def test_large_values_come_in_parts_and_that_is_said() -> None:
    large = "x" * 700_000
    found = outcomes(f"{PAIR}put 5 a {large}\nput 5 b {large}\nget 6 b\nget 6 a\n".encode())
    assert not found.is_exact
    assert b"b:ERR_KEY\na:ERR_KEY\n" in found.stdouts
    assert "so some of these may never come about" in "\n".join(text(found, 0))


# -- sizes -----------------------------------------------------------------------------------------------------


def hundred_lines(stabilize_every: int) -> bytes:
    plan = Plan(85, 5, 5, "full", 0.5, 20, "uniform", Sizes("16"), stabilize_every, 0, 0, 0, 1)
    return "\n".join(Workload(plan).lines()).encode()


def test_a_script_of_a_hundred_lines_is_answered() -> None:
    found = outcomes(hundred_lines(10))
    assert found.is_complete
    assert 1 < len(found.outcomes) < 1000
    assert all(answers.is_complete for answers in found.lines)


def test_too_many_outputs_are_more_than_the_limit_and_lines_are_known_all_the_same() -> None:
    found = outcomes(hundred_lines(0), limit=100)
    assert not found.is_complete
    assert found.at_least > 100
    assert len(found.outcomes) <= 100
    assert re.match("It can print more than [0-9]+ different outputs", next(text(found, 0)))
    assert all(answers.is_complete for answers in found.lines)
    assert any(answers.depends for answers in found.lines)


# -- the program -----------------------------------------------------------------------------------------------


def call(*words: str, script: str | bytes = "") -> subprocess.CompletedProcess[bytes]:
    data = script.encode() if isinstance(script, str) else script
    command = [sys.executable, str(ROOT / "scripts" / "outcomes.py"), *words]
    return subprocess.run(command, input=data, capture_output=True, check=False)


def test_text_names_lines_errors_and_schedules() -> None:
    done = call("-", script=f"{PAIR}jump\nput 5 colour red\nget 6 colour\n")
    assert done.returncode == 1
    assert done.stdout.decode() == (
        "It can print 2 different outputs, depending on how gossip runs.\n\n"
        "What depends on timing:\n  line 7: get 6 colour: red | ERR_KEY\n\n"
        "Errors, which print nothing:\n  line 5: unknown command: jump\n\n"
        "Output 1: no gossip\n    colour:ERR_KEY\n\n"
        "Output 2: gossip 0→1 between line 6 and line 7\n    colour:red\n"
    )


def test_a_script_that_always_prints_the_same(tmp_path: Path) -> None:
    path = tmp_path / "script"
    path.write_text(f"{PAIR}put 5 k v\nstabilize\nget 6 k\n")
    done = call(str(path))
    assert (done.returncode, done.stdout) == (0, b"It prints the same, however gossip runs.\n")
    with_death = call("--deaths", "1", str(path))
    assert with_death.returncode == 1
    assert b"server 0 dies just before line 3" in with_death.stdout


def test_json_has_bytes_of_every_kind() -> None:
    done = call("--json", "--schedules", "1", "-", script=PAIR.encode() + b"put 5 \xff <b>\nget 6 \xff\nprintStore 1\n")
    said = json.loads(done.stdout)
    assert (done.returncode, said["same"], said["complete"], said["at_least"]) == (1, False, True, 3)
    assert {output["stdout"] for output in said["outputs"]} == {
        "\udcff:ERR_KEY\n",
        "\udcff:ERR_KEY\n\udcff:<b>\n",
        "\udcff:<b>\n\udcff:<b>\n",
    }
    assert [output["schedule"] is None for output in said["outputs"]] == [False, True, True]
    assert said["lines"][1]["answers"] == [{"key": "\udcff", "values": ["<b>", None]}]


@pytest.mark.parametrize("script", ["", "# nothing\n", "\0\xff\n", "get 1 k"])
def test_a_script_without_outputs_prints_nothing_in_one_way(script: str) -> None:
    done = call("-", script=script)
    assert (done.returncode, done.stderr) == (0, b"")


def test_what_cannot_be_read_or_written_is_one_line(tmp_path: Path) -> None:
    archive = tmp_path / "archive.txt"
    archive.write_bytes(gzip.compress(b"joinServer 0\n"))
    for words in ((str(tmp_path / "missing"),), (str(tmp_path),), (str(archive),), ("--report", "no/page", "-")):
        done = call(*words)
        assert (done.returncode, done.stdout) == (2, b"")
        assert re.fullmatch(rb"error: .*\n", done.stderr)


@pytest.mark.long
def test_the_page_shows_an_output_in_the_script(chromium: Any, tmp_path: Path) -> None:
    script = f"# <a> lesson\n{PAIR}put 5 colour <red>\nget 6 colour\njump\n"
    path = tmp_path / "page.html"
    path.write_text(page(outcomes(script.encode()), 20, "a <title>"), "utf-8")
    with opened(chromium, path) as shown:
        assert shown.title() == "a <title>"
        rows = "#script tr"
        assert "<red> | ERR_KEY" in shown.inner_text("#script")
        assert shown.locator(rows).count() == 8
        shown.click("button:has-text('output 2')")
        assert shown.locator(rows).count() == 9
        assert shown.inner_text("tr.gossip").strip() == "gossip 0→1 between line 6 and line 7"
        assert shown.inner_text(".printed") == "colour:<red>"
        assert "unknown command: jump" in shown.inner_text("tr.error")


@pytest.mark.parametrize("steps", [1, 10])
def test_a_search_with_few_steps_claims_only_what_is_true(steps):
    script = (ROOT / "examples" / "9-outcomes.txt").read_bytes()
    whole, part = outcomes(script), outcomes(script, steps=steps)
    assert whole.is_complete and not part.is_complete and not part.is_always_the_same
    assert {one.stdout for one in part.outcomes} < {one.stdout for one in whole.outcomes}
    assert part.at_least <= len(whole.outcomes)
    assert part.lines == whole.lines
