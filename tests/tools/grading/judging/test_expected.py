"""The correct outputs of a script: by Daadkvs's semantics, with any winner of a conflict, or from a given output."""

from dataclasses import replace
from random import Random
from typing import Any

import pytest
from support.brute_force_outcomes import every_output_of_any_order
from support.cases import CORRECT, case, marked, small_script, wrong_lines

from checking.outcomes.analysis import outcomes
from scripts.dev.driver import ROOT
from tools.grading.judging import expected
from tools.grading.judging.allowed import Allowed
from tools.grading.judging.case import Case
from tools.grading.judging.expected import ExpectationError, allowed_by_output
from tools.grading.judging.marking import Mark, mark
from tools.grading.judging.settings import CONFLICTS
from tools.grading.running.program import RunResult

PEERS = ROOT / "tests" / "support" / "peers"

CONCURRENT = b"""\
joinServer 0
joinServer 1
joinClient 5 0
joinClient 6 1
breakConnection 0 1
put 5 k one
put 6 k two
put 5 k three
createConnection 0 1
stabilize
get 5 k
get 6 k
printStore 0"""


ANY = "any, but everywhere the same"


@pytest.mark.long
@pytest.mark.parametrize("conflicts", CONFLICTS)
def test_daadkvs_outputs_are_allowed(conflicts: str) -> None:
    several = 0
    for seed in range(100):
        script = small_script(Random(seed), 3, (b"a", b"b"))
        found = outcomes(script, limit=100).stdouts
        test = case(script, conflicts=conflicts)
        assert all(mark(test, RunResult(stdout, b"", "ended")).correct for stdout in found), script
        several += len(found) > 1
    assert several > 10


def all_outputs(test: Case) -> set[bytes]:
    """Enumerate the correct outputs of a script with one key."""
    found = {(b"", 0)}
    for (step,) in (steps.values() for steps in test.allowed.steps):
        found = {
            (printed + (line + b"\n" if line else b""), after)
            for printed, state in found
            for line, after in step[state].items()
        }
    return {printed for printed, _ in found}


@pytest.mark.long
def test_exact_for_one_key_and_two_servers() -> None:
    """With more keys or servers, slightly more is allowed."""
    several = 0
    for seed in range(200):
        script = b"joinClient 7 0\nput 7 a first\n" + small_script(Random(seed), 2, (b"a",))
        script = b"joinServer 0\n" + script.replace(b"joinServer 0\n", b"", 1)
        found = outcomes(script, limit=1000)
        assert found.is_complete
        assert all_outputs(case(script)) == found.stdouts, script
        several += len(found.stdouts) > 1
    assert several > 20


def test_any_winner_must_win_everywhere() -> None:
    """Client 5's earlier write can't win, and all answers must agree."""
    any_of_them: dict[str, Any] = {"conflicts": ANY, "script": CONCURRENT}
    assert marked(b"k:three\n" * 3, **any_of_them).correct
    assert marked(b"k:two\n" * 3, **any_of_them).correct
    assert not marked(b"k:two\n" * 3, script=CONCURRENT).correct
    assert not marked(b"k:one\n" * 3, **any_of_them).correct
    mixed = marked(b"k:two\nk:three\nk:two\n", **any_of_them)
    assert (mixed.correct, mixed.gained) == (False, 2)


def test_many_concurrent_puts() -> None:
    """A server that shows one write after another fixes their order."""
    script = b"\n".join(
        [b"joinServer %d" % server for server in range(5)]
        + [b"joinClient %d %d" % (client, client - 5) for client in range(5, 10)]
        + [b"put %d k v%d" % (5 + number % 5, number) for number in range(40)]
        + [b"get 5 k", b"get 6 k", b"stabilize", b"printStore 3", b"get 9 k"]
    )
    test = case(script, conflicts=ANY)
    for output, gained in (
        ("35 36 38 38", 4),
        ("36 36 36 36", 4),
        ("36 36 35 35", 3),  # server 0 had 35, and showed 36, which is therefore later
        ("35 36 34 34", 2),  # 39 is later than 34, since the same client put it
        ("35 36 38 37", 3),
    ):
        printed = b"".join(b"k:v%s\n" % number.encode() for number in output.split())
        assert mark(test, RunResult(printed, b"", "ended")).gained == gained, output


def test_put_supersedes_its_servers_value() -> None:
    """Even if the client has not read that value."""
    script = b"joinServer 0\njoinClient 5 0\njoinClient 6 0\nput 5 k old\nput 6 k new\nget 5 k"
    assert marked(b"k:new", script=script, conflicts=ANY).correct
    assert not marked(b"k:old", script=script, conflicts=ANY).correct


@pytest.mark.long
def test_every_put_order_is_allowed() -> None:
    """This includes an earlier put that arrives late and wins."""
    for seed in range(150):
        script = b"joinClient 7 0\nput 7 k first\n" + small_script(Random(seed), 2, (b"k",))
        script = b"joinServer 0\n" + script.replace(b"joinServer 0\n", b"", 1)
        if script.count(b"put") < 6:
            assert every_output_of_any_order(script.decode()) <= all_outputs(case(script, conflicts=ANY)), script


@pytest.mark.long
def test_pruning_old_writes_changes_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    """The result is the same as when every write is tracked to the end."""
    samples = []
    for seed in range(300):
        script = b"joinServer 9\njoinClient 7 9\nput 7 k first\n" + small_script(Random(seed), 2 + seed % 3, (b"k",))
        samples.append((script, CONFLICTS[seed % 2], all_outputs(case(script, conflicts=CONFLICTS[seed % 2]))))
    everything = frozenset([frozenset([-1])])  # a server that has nothing, for which no write is too old
    monkeypatch.setattr(expected, "_observed_later", lambda events: [everything] * len(events))
    for script, conflicts, outputs in samples:
        assert all_outputs(case(script, conflicts=conflicts)) == outputs, script


def test_unobserved_writes_do_not_accumulate() -> None:
    """Server 2 may have any of them for a while, but it isn't asked before stabilize."""
    script = b"joinServer 0\njoinServer 1\njoinServer 2\njoinClient 5 0\njoinClient 6 1\n"
    script += b"".join(b"put 5 k a%d\nput 6 k b%d\nget 5 k\nget 6 k\n" % (number, number) for number in range(10))
    test = case(script + b"stabilize\nprintStore 2", conflicts=ANY)
    lines = [line for number in range(10) for line in (b"k:a%d" % number, b"k:b%d" % number)]
    for last, gained in ((b"k:a9", 21), (b"k:b9", 21), (b"k:a8", 20), (b"k:b8", 20)):
        assert mark(test, RunResult(b"\n".join([*lines, last]), b"", "ended")).gained == gained, last


@pytest.mark.long
def test_tie_break_by_server_id_is_allowed(
    monkeypatch: pytest.MonkeyPatch, capfdbinary: pytest.CaptureFixture[bytes]
) -> None:
    monkeypatch.syspath_prepend(str(PEERS))
    from by_id import ById  # type: ignore[import-not-found]

    differing = 0
    for seed in range(300):
        script = (
            small_script(Random(seed), 2, (b"k",)) + b"\ncreateConnection 0 1\nstabilize\nprintStore 0\nprintStore 1"
        )
        peer = ById()
        for line in script.split(b"\n"):
            peer.do(line)
        printed = capfdbinary.readouterr().out
        assert marked(printed, script=script, conflicts=ANY).correct, script
        differing += not marked(printed, script=script).correct
    assert differing > 10


# -- many correct outputs -----------------------------------------------------------------------------------

ROUNDS = (
    b"joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\n%s\nstabilize\nget 6 k\nget 6 other"
    % b"\n".join(b"put 5 k v%d\nget 6 k" % number for number in range(1, 7))
)
"""Client 6 may read any value that isn't older than its previous one, which gives 429 outputs."""


@pytest.mark.parametrize(
    ("output", "wrong", "expected"),
    [
        ("v1 v2 v2 v4 v4 v5 v6 ERR_KEY", [], []),
        ("v1 v2 v9 v4 v4 v5 v6 ERR_KEY", [10], ["k:v2", "k:v3"]),
        ("v1 v2 v1 v4 v4 v5 v6 ERR_KEY", [10], ["k:v2", "k:v3"]),
        ("v1 v2 v2 v4 v4 v5 v6 value", [19], ["other:ERR_KEY"]),
        ("v1 v2 v2 v4 v4 v5 v5 ERR_KEY", [18], ["k:v6"]),
    ],
)
def test_wrong_line_among_many_outputs(output: str, wrong: list[int], expected: list[str]) -> None:
    *values, other = output.split()
    lines = [*(f"k:{value}" for value in values), f"other:{other}"]
    found = marked("\n".join(lines).encode(), script=ROUNDS)
    assert (found.correct, found.gained, found.total) == (not wrong, 8 - len(wrong), 8)
    assert wrong_lines(found) == wrong
    assert [text for difference in found.differences for text in difference.expected] == expected


@pytest.mark.parametrize(
    ("answer", "why"),
    [
        ("v0", "client 5 wrote k = v1 in line 6, so it must not get an older value or ERR_KEY."),
        ("v9", "no earlier put wrote that value to that key."),
        ("ERR_KEY", "client 5 wrote k = v1 in line 6, so it must not get an older value or ERR_KEY."),
        ("ERR_DEP", "after the put in line 6, when client 5 was connected only to server 0 (line 3), server 0 must"),
    ],
)
def test_explanation_with_several_correct_answers(answer: str, why: str) -> None:
    script = (
        b"joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 k v0\nput 5 k v1\nstabilize\nput 6 k v2"
    )
    (difference,) = marked(f"k:{answer}\n".encode(), script=script + b"\nget 5 k").differences
    assert difference.expected == ("k:v1", "k:v2")
    assert difference.why[0].startswith(f"A correct store can't print k:{answer} here: {why}")


@pytest.mark.long
def test_one_error_costs_one_answer() -> None:
    for seed in range(200):
        rng = Random(seed)
        script = small_script(rng, 3, (b"a", b"b"))
        correct = rng.choice(sorted(outcomes(script, limit=100).stdouts)).splitlines()
        if len(correct) > 1:
            test, index = case(script, conflicts=rng.choice(CONFLICTS)), rng.randrange(len(correct))
            for instead in ([], [correct[index][:2] + b"wrong"], [correct[index], b"b:extra"]):
                found = mark(
                    test, RunResult(b"\n".join([*correct[:index], *instead, *correct[index + 1 :]]), b"", "ended")
                )
                assert found.gained >= found.total - 1, (script, correct, index, instead)


@pytest.mark.long
def test_stores_with_many_keys() -> None:
    """An empty store doesn't hide where the next one begins."""
    script = b"joinServer 0\njoinClient 5 0\nprintStore 0\nput 5 k0000 v\nget 5 k0000\nprintStore 0\n"
    script += b"\n".join(b"put 5 k%04d v" % number for number in range(2000)) + b"\nprintStore 0" * 5
    lines = [b"k0000:v"] * 2 + [b"k%04d:v" % number for number in range(2000)] * 5
    assert marked(b"\n".join(lines), script=script) == Mark(True, 10_003, 10_003)
    del lines[5000]
    assert marked(b"\n".join(lines), script=script).gained == 10_002


@pytest.mark.long
def test_too_many_outputs_are_refused() -> None:
    script = [
        *(b"joinServer %d" % server for server in range(5)),
        *(b"joinClient %d %d" % (n + 5, n) for n in range(5)),
    ]
    script += [line for n in range(12) for line in (b"put %d k v%d" % (5 + n % 5, n), b"get %d k" % (5 + (n + 1) % 5))]
    with pytest.raises(ExpectationError, match="too many different outputs"):
        case(b"\n".join(script), conflicts=ANY)


# -- expected outputs ---------------------------------------------------------------------------------------


def given_output(output: bytes) -> Allowed:
    test = case()
    return allowed_by_output(test, output)


def test_expected_output_takes_precedence() -> None:
    """It overrides what Daadkvs prints, including the order of a store."""
    output = CORRECT.replace(b"a:red\nb:big\nc:ERR_KEY", b"b:big\na:red\nc:ERR_DEP")
    test = replace(case(), allowed=given_output(output))
    assert mark(test, RunResult(output, b"", "ended")) == Mark(True, 6, 6)
    assert mark(test, RunResult(CORRECT, b"", "ended")).gained == 4


@pytest.mark.parametrize(
    ("output", "why"),
    [
        (b"a:red\n", "the answer to line 9 is missing: get 6 b"),
        (CORRECT + b"d:4\n", "no command prints 'd:4' at that point"),
        (b"a:red\n" + CORRECT, "no command prints 'a:red' at that point"),
        (CORRECT.replace(b"big\nc", b"big\nb:big\nc"), "line 10 can't print several values of one key: printStore 1"),
        (CORRECT.replace(b"big", b"bgi", 1), "line 9 can't print 'b:bgi': no earlier put writes it"),
        (
            CORRECT.replace(b"a:red\nb:big\nc", b"a:big\nb:big\nc"),
            "line 10 can't print 'a:big': no earlier put writes it",
        ),
    ],
)
def test_impossible_expected_output_is_refused(output: bytes, why: str) -> None:
    with pytest.raises(ExpectationError) as refused:
        given_output(output)
    assert str(refused.value) == why
