"""Tests for the list of outcomes, against real runs, a brute-force search and worked examples.

For more, `-k real_runs --seeds 668` makes 10,020 real runs, and `-k matches_brute_force --seeds 200` compares 5,000
scripts.
"""

import cProfile
import re
import signal
from collections.abc import Iterator
from itertools import combinations
from random import Random

import pytest
from support.brute_force_outcomes import TooManyStatesError, every_output, shift_ids, tiny_script

from checking.outcomes.analysis import Outcomes, outcomes
from checking.outcomes.render import schedule_of, text
from checking.outcomes.schedules import play
from scripts.dev.driver import ROOT, MasterProcess, run
from tools.workload import TOPOLOGIES, Sizes, Workload, WorkloadPlan

RUNS_PER_SEED = 5


TINY_SCRIPTS_PER_SEED = 25


PAIR = "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\n"


def medium_script(rng: Random) -> str:
    """Generate a random script of about 50 lines."""
    plan = WorkloadPlan(
        operations=30,
        servers=rng.randint(2, 5),
        clients=rng.randint(1, 5),
        topology=rng.choice(TOPOLOGIES),
        reads=0.6,
        keys=rng.randint(1, 5),
        distribution="uniform",
        value_size=Sizes("8"),
        stabilize_every=rng.choice((0, 8, 15)),
        partition_every=rng.choice((0, 8)),
        kill_every=rng.choice((0, 12)),
        move_every=rng.choice((0, 6)),
        seed=rng.randrange(1 << 30),
    )
    return "".join(f"{line}\n" for line in Workload(plan).lines())


def chunks(script: str, rng: Random) -> Iterator[str]:
    """Split a script into chunks, to be sent one after another."""
    lines = script.splitlines(keepends=True)
    at_once = rng.choice((1, 1, 3, len(lines)))
    for start in range(0, len(lines), at_once):
        yield "".join(lines[start : start + at_once])


@pytest.mark.long
def test_real_runs_are_allowed(pytestconfig: pytest.Config) -> None:
    differing = runs = undecided = 0
    for seed in range(max(1, pytestconfig.getoption("--seeds") // 3)):
        interval = ("0.002", "0.01", "0.0005")[seed % 3]
        rng = Random(f"{interval} {seed}")
        with MasterProcess("--gossip-interval", interval) as master:
            for number in range(RUNS_PER_SEED):
                script = shift_ids((tiny_script if number % 3 else medium_script)(rng), 2000 * number)
                stdout, errors, numbers, sent = b"", [], [], 0
                for chunk in chunks(script, rng):
                    output = master.do(chunk)
                    stdout += output.stdout
                    errors += output.errors
                    numbers += [sent + line for line in master.numbers]
                    sent += chunk.count("\n")
                for server in set(re.findall("^joinServer ([0-9]+)$", script, re.MULTILINE)):
                    master.do(f"killServer {server}")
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


@pytest.mark.parametrize("limit", [1, 1000])
def test_allows(limit: int) -> None:
    found = outcomes(f"{PAIR}put 5 k v\nget 6 k\nget 6 k\n".encode(), limit=limit)
    assert found.allows(b"k:v\nk:ERR_KEY\n") is False
    assert found.allows(b"k:v\nk:v\nk:v\n") is False
    assert found.allows(b"k:ERR_KEY\nk:v\n") is True


@pytest.mark.long
@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.search) for seed in range(1, 4))])
def test_one_output_without_gossip(seed: int) -> None:
    script = medium_script(Random(seed)).encode()
    (outcome,) = outcomes(script, gossip=False).outcomes
    assert run(script, "--gossip-interval", "0").stdout == outcome.stdout


@pytest.mark.long
def test_real_crashes_are_allowed() -> None:
    script = f"{PAIR}createConnection 5 1\nput 5 k v\nget 6 k\nget 5 k\nput 5 k w\nget 6 k\n"
    lines = script.splitlines()
    found = outcomes(script.encode(), deaths=1)
    assert found.is_complete
    for line in range(6, len(lines) + 1):
        for server in (0, 1):
            with MasterProcess("--gossip-interval", "0.002") as master:
                printed = master.do("\n".join(lines[: line - 1])).stdout
                master.signal(f"server {server}", signal.SIGKILL)
                printed += master.do("\n".join(lines[line - 1 :])).stdout
            assert printed in found.stdouts, (line, server)


def compare(seed: object, deaths: int, gossip_rate: float = 0) -> bool:
    """Compare a tiny script's outcomes with brute force. Return whether that was feasible and there are several."""
    script = tiny_script(Random(str(seed)), gossip_rate)
    try:
        expected = every_output(script, deaths)
    except TooManyStatesError:
        return False
    found = outcomes(script.encode(), deaths=deaths)
    assert found.is_complete
    assert found.stdouts == expected, f"seed {seed}:\n{script}"
    return len(expected) > 1


@pytest.mark.long
def test_matches_brute_force(pytestconfig: pytest.Config) -> None:
    count = TINY_SCRIPTS_PER_SEED * pytestconfig.getoption("--seeds")
    several = sum(compare(seed, deaths=0, gossip_rate=seed % 2 / 3) for seed in range(count))
    assert several > count // 4


@pytest.mark.long
def test_brute_force_with_a_crash(pytestconfig: pytest.Config, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each possible crash is a search of its own, so one large script would take as long as a thousand others."""
    monkeypatch.setattr("support.brute_force_outcomes.MAX_STATES", 500)
    count = 4 * pytestconfig.getoption("--seeds")
    several = sum(compare(f"death {seed}", deaths=1, gossip_rate=seed % 2 / 3) for seed in range(count))
    assert several > count // 4


CRITICAL = {
    "stabilize": "stabilize\nget 6 k\n",
    "source of gossip": "gossip 0 1\nget 6 k\n",
    "target of gossip": "gossip 0 1\njoinServer 1\nget 6 k\nget 5 k\n",
    "printStore": "printStore 0\n",
    "put": "put 5 k w\njoinServer 0\nget 5 k\n",
    "second server of a get": "put 6 j w\nbreakConnection 6 1\njoinClient 6 0\njoinClient 6 1\nget 6 j\nget 6 j\n",
}
"""Each has an output that needs a crash just before that command. Few random scripts do."""


@pytest.mark.parametrize("name", CRITICAL)
def test_crash_just_before_a_command(name: str) -> None:
    script = f"{PAIR}put 5 k v\nget 5 k\n{CRITICAL[name]}"
    assert outcomes(script.encode(), deaths=1).stdouts == every_output(script, deaths=1)


@pytest.mark.parametrize("limit", [1, 1000])
def test_answers_of_lines_include_crashes(limit: int) -> None:
    """Complete answers are those of all outputs. Incomplete ones include those of the listed outputs."""
    for seed in range(20):
        script = tiny_script(Random(seed), seed % 2 / 3).encode()
        found = outcomes(script, limit=limit, deaths=1)
        everything = found if found.is_complete else outcomes(script, deaths=1)
        listed, possible = printed_by_line(found), printed_by_line(everything)
        for line in found.lines:
            assert line.is_complete or not found.is_complete
            for key, values in line.keys:
                assert {printed.get(key) for printed in listed.get(line.line, [])} <= {*values}, (seed, line)
                if line.is_complete:
                    assert {printed.get(key) for printed in possible[line.line]} == {*values}, (seed, line)


def printed_by_line(found: Outcomes) -> dict[int, list[dict[bytes, bytes]]]:
    """Return the keys and values that each line prints, in the run of each listed output."""
    printed: dict[int, list[dict[bytes, bytes]]] = {}
    for outcome in found.outcomes:
        for line, rows in outcome.scenario.run(outcome.exchanges):
            printed.setdefault(line, []).append(dict(row.rstrip().split(b":", 1) for row in rows))
    return printed


def test_crash_just_before_stabilize() -> None:
    script = f"{PAIR}put 5 k v\nprintStore 0\nstabilize\nget 6 k\n"
    expected = every_output(script, deaths=1)
    assert b"k:v\nk:ERR_KEY\n" in expected
    assert outcomes(script.encode(), deaths=1).stdouts == expected


@pytest.mark.parametrize(
    "commands",
    [
        "breakConnection 0 1\nstabilize\n",
        "killServer 1\nstabilize\njoinServer 1\nbreakConnection 0 1\n",
        "killServer 0\nstabilize\n",
    ],
    ids=["partition", "reader down", "writer gone"],
)
def test_partial_stabilize_keeps_earlier_gossip(commands: str) -> None:
    script = f"{PAIR}put 5 k v\nprintStore 1\n{commands}get 6 k\n"
    assert outcomes(script.encode()).stdouts == {b"k:ERR_KEY\n", b"k:v\n", b"k:v\nk:v\n"}


def test_relay_forwards_immediately() -> None:
    """Server 2 relays the first put to server 1, and receives the second just before server 0 is killed."""
    script = "joinServer 0\njoinServer 1\njoinServer 2\nbreakConnection 0 1\njoinClient 10 0\njoinClient 12 2\n"
    script += "put 10 a 3\nput 10 a 4\nkillServer 0\nprintStore 1\nget 12 a\n"
    expected = every_output(script)
    assert b"a:3\na:4\n" in expected
    assert outcomes(script.encode()).stdouts == expected


def star(servers: int, *more_links: tuple[int, int]) -> str:
    """Start servers, each with a client, of which 0, 2 and 3 are linked to server 1."""
    links = {(0, 1), (1, 2), (1, 3), *more_links}
    script = "".join(f"joinServer {server}\njoinClient {10 + server} {server}\n" for server in range(servers))
    return script + "".join(f"breakConnection {a} {b}\n" for a, b in set(combinations(range(servers), 2)) - links)


@pytest.mark.parametrize(
    ("script", "stdout"),
    [
        (
            f"{star(4)}put 10 a 1\nput 13 b 2\nbreakConnection 3 1\nprintStore 2\nprintStore 1\n",
            b"a:1\na:1\nb:2\n",
        ),
        (
            f"{star(5, (3, 4))}put 10 a 1\nput 10 b 2\nput 13 c 3\nget 12 a\nget 12 b\nget 14 b\nget 14 c\n",
            b"a:1\nb:ERR_KEY\nb:2\nc:ERR_KEY\n",
        ),
    ],
    ids=["before a link breaks", "before the next relay's put"],
)
def test_relay_forwards_before_a_later_answer_needs_it(script: str, stdout: bytes) -> None:
    """Server 1 passes a on to server 2 before it receives b, which it can't receive late."""
    found = outcomes(script.encode())
    (outcome,) = (one for one in found.outcomes if one.stdout == stdout)
    assert b"".join(play(outcome.plan, outcome.exchanges).values()) == stdout


def test_relay_forwards_before_a_gossip_command() -> None:
    """Server 1 passes a on to server 2 before the command brings it b, which server 0 must have by then."""
    script = star(5, (0, 3), (0, 4)) + "breakConnection 1 3\nput 14 a 1\nput 13 b 2\nbreakConnection 0 3\n"
    found = outcomes(f"{script}gossip 0 1\nprintStore 2\nprintStore 0\n".encode())
    assert b"a:1\na:1\nb:2\n" in found.stdouts


def test_late_reply_needs_the_link() -> None:
    late = f"{PAIR}put 5 k red\nput 5 k blue\nget 6 k\nget 6 k\n"
    broken = late.replace("get 6 k\n", "breakConnection 0 1\nget 6 k\n", 1)
    assert b"k:ERR_KEY\nk:red\n" in outcomes(late.encode()).stdouts
    assert b"k:ERR_KEY\nk:red\n" not in outcomes(broken.encode()).stdouts
    assert schedule_of(next(o for o in outcomes(late.encode()).outcomes if o.stdout == b"k:ERR_KEY\nk:red\n")) == [
        "gossip 0→1, requested between line 5 and line 6, arrives between line 7 and line 8"
    ]


def test_deaths_and_exchanges_are_listed_in_order() -> None:
    found = outcomes(f"{PAIR}put 5 j blue\nput 5 k red\nprintStore 0\nget 6 k\n".encode(), deaths=1)
    saved = next(outcome for outcome in found.outcomes if outcome.deaths and outcome.exchanges)
    assert schedule_of(saved) == ["gossip 0→1 between line 6 and line 7", "server 0 dies just before line 7"]
    found = outcomes(
        f"{PAIR}joinServer 2\njoinClient 7 2\nprintStore 0\nput 7 k v\nget 6 k\nget 5 k\n".encode(), deaths=1
    )
    (later,) = (outcome for outcome in found.outcomes if outcome.stdout == b"k:v\n")
    assert [text.split()[0] for text in schedule_of(later)] == ["server", "gossip"]


def test_exchange_carries_all_keys() -> None:
    stdouts = outcomes(f"{PAIR}put 5 a 1\nput 5 b 2\nget 6 b\nget 6 a\n".encode()).stdouts
    assert stdouts == {b"b:ERR_KEY\na:ERR_KEY\n", b"b:ERR_KEY\na:1\n", b"b:2\na:1\n"}


def test_shortest_multi_hop_schedule() -> None:
    chain = "joinServer 0\njoinServer 1\njoinServer 2\nbreakConnection 0 2\njoinClient 5 0\njoinClient 6 2\n"
    found = outcomes(f"{chain}put 5 k v\nput 5 l w\nget 6 k\nget 6 l\n".encode())
    (both,) = (outcome for outcome in found.outcomes if outcome.stdout == b"k:v\nl:w\n")
    assert schedule_of(both) == ["gossip 0→1 between line 8 and line 9", "gossip 1→2 between line 8 and line 9"]


def test_get_fails_over() -> None:
    script = f"{PAIR}put 5 k v\ncreateConnection 6 0\nget 6 k\nbreakConnection 0 1\nput 5 k w\nget 6 k\n"
    stdouts = outcomes(script.encode()).stdouts
    assert stdouts == {b"k:ERR_KEY\nk:ERR_KEY\n", b"k:ERR_KEY\nk:v\n", b"k:v\nk:v\n"}
    moved = f"{PAIR}put 5 k v\ncreateConnection 5 1\nbreakConnection 5 0\ncreateConnection 5 0\nget 5 k\n"
    assert outcomes(moved.encode()).stdouts == {b"k:v\n"}
    alone = f"{PAIR}put 5 k v\ncreateConnection 5 1\nbreakConnection 5 0\nget 5 k\n"
    assert outcomes(alone.encode()).stdouts == {b"k:v\n", b"k:ERR_DEP\n"}


def test_large_values_are_inexact() -> None:
    large = "x" * 700_000
    found = outcomes(f"{PAIR}put 5 a {large}\nput 5 b {large}\nget 6 b\nget 6 a\n".encode())
    assert not found.is_exact
    assert b"b:ERR_KEY\na:ERR_KEY\n" in found.stdouts
    assert "some of these outputs may be impossible" in "\n".join(text(found, 0))


@pytest.mark.long
@pytest.mark.parametrize(
    ("repeated", "ending"),
    [
        ("put 5 k{0} v\n", "stabilize\nget 6 k0\n"),
        ("put 5 k{0} v\n", "stabilize\nprintStore 1\n"),
        ("put 5 k{0} v\nstabilize\nget 6 k{0}\n", ""),
        ("put 5 k v{0}\nstabilize\nget 6 k\n", ""),
        ("put 5 k v{0}\nget 5 k\n", ""),
        ("breakConnection 0 1\nput 5 k v{0}\nget 6 k\ncreateConnection 0 1\nstabilize\n", ""),
        ("put 5 k v{0}\ngossip 0 1\nget 6 k\n", ""),
    ],
    ids=["puts", "printStore", "stabilizes", "one key", "one key without stabilize", "partitions", "gossip"],
)
def test_work_grows_linearly(repeated: str, ending: str) -> None:
    def calls(count: int) -> int:
        script = PAIR + "".join(map(repeated.format, range(count))) + ending
        with cProfile.Profile() as profile:
            assert outcomes(script.encode()).is_always_the_same
        return sum(entry.callcount for entry in profile.getstats())

    assert calls(500) <= 12 * calls(50)


def hundred_lines(stabilize_every: int) -> bytes:
    plan = WorkloadPlan(85, 5, 5, "full", 0.5, 20, "uniform", Sizes("16"), stabilize_every, 0, 0, 0, 1)
    return "\n".join(Workload(plan).lines()).encode()


def test_hundred_lines() -> None:
    found = outcomes(hundred_lines(10))
    assert found.is_complete
    assert 1 < len(found.outcomes) < 1000
    assert all(answers.is_complete for answers in found.lines)


@pytest.mark.long
def test_too_many_outputs() -> None:
    found = outcomes(hundred_lines(0), limit=100)
    assert not found.is_complete
    assert found.at_least > 100
    assert len(found.outcomes) <= 100
    assert re.match("It can print more than [0-9]+ different outputs", next(text(found, 0)))
    assert all(answers.is_complete for answers in found.lines)
    assert any(answers.depends for answers in found.lines)


@pytest.mark.parametrize("steps", [1, 10])
def test_small_budget_stays_sound(steps):
    script = (ROOT / "examples" / "9-outcomes.txt").read_bytes()
    whole, part = outcomes(script), outcomes(script, steps=steps)
    assert whole.is_complete and not part.is_complete and not part.is_always_the_same
    assert {one.stdout for one in part.outcomes} < {one.stdout for one in whole.outcomes}
    assert part.at_least <= len(whole.outcomes)
    assert part.lines == whole.lines


@pytest.mark.parametrize("budget", [0, 2, 5, 20])
def test_undecided_lines_list_only_possible_answers(budget, monkeypatch):
    """Client 6 has read the key before it moves, so it can get ERR_DEP but never ERR_KEY."""
    moved = "joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 0\nput 5 k v\nget 6 k\n"
    moved += "createConnection 6 1\nbreakConnection 6 0\nget 6 k\nprintStore 1\n"
    scripts = [script.encode() for script in (moved, *(medium_script(Random(seed)) for seed in range(5)))]
    exact = [answers for script in scripts for answers in outcomes(script, steps=1).lines]
    monkeypatch.setattr("checking.outcomes.scenario.STEPS_PER_LINE", budget)
    found = [answers for script in scripts for answers in outcomes(script, steps=1).lines]
    assert all(answers.is_complete for answers in exact) and not all(answers.is_complete for answers in found)
    for part, whole in zip(found, exact, strict=True):
        assert part == whole or not part.is_complete
        for (_, some), (_, every) in zip(part.keys, whole.keys, strict=True):
            assert {*some} <= {*every}, part
            assert some or not part.is_get, part
