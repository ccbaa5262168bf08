"""What a script may print: all that Daadkvs may, where any of several puts may stand, and outputs that are given."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from random import Random
from typing import Any

import pytest
from support.cases import RIGHT, case, marked, small_script, wrong_lines
from support.every import every_output_of_any_order

from checking.outcomes.analysis import outcomes
from tools.grading import expected
from tools.grading.allowed import Allowed
from tools.grading.case import Case
from tools.grading.expected import ExpectationError, allowed, allowed_by_output
from tools.grading.marking import Mark, mark
from tools.grading.sandbox import RunResult
from tools.grading.settings import CONFLICTS

PEERS = Path(__file__).resolve().parents[2] / "support" / "peers"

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


@pytest.mark.parametrize("conflicts", CONFLICTS)
def test_all_that_daadkvs_may_print_is_right(conflicts: str) -> None:
    several = 0
    for seed in range(100):
        script = small_script(Random(seed), 3, (b"a", b"b"))
        found = outcomes(script, limit=100).stdouts
        one = case(script, conflicts=conflicts)
        assert all(mark(one, RunResult(stdout, b"", "ended")).right for stdout in found), script
        several += len(found) > 1
    assert several > 10


def all_outputs(one: Case) -> set[bytes]:
    """All right outputs of a script with one key."""
    found = {(b"", 0)}
    for (step,) in (steps.values() for steps in one.allowed.steps):
        found = {
            (printed + (line + b"\n" if line else b""), after)
            for printed, state in found
            for line, after in step[state].items()
        }
    return {printed for printed, _ in found}


def test_nothing_else_is_right() -> None:
    """With one key and two servers; otherwise a little more is, which no program can be blamed for."""
    several = 0
    for seed in range(200):
        script = b"joinClient 7 0\nput 7 a first\n" + small_script(Random(seed), 2, (b"a",))
        script = b"joinServer 0\n" + script.replace(b"joinServer 0\n", b"", 1)
        found = outcomes(script, limit=1000)
        assert found.is_complete
        assert all_outputs(case(script)) == found.stdouts, script
        several += len(found.stdouts) > 1
    assert several > 20


def test_any_but_everywhere_the_same() -> None:
    """Client 5's own older value may not stand, and nobody may see another than the others."""
    any_of_them: dict[str, Any] = {"conflicts": ANY, "script": CONCURRENT}
    assert marked(b"k:three\n" * 3, **any_of_them).right
    assert marked(b"k:two\n" * 3, **any_of_them).right
    assert not marked(b"k:two\n" * 3, script=CONCURRENT).right
    assert not marked(b"k:one\n" * 3, **any_of_them).right
    mixed = marked(b"k:two\nk:three\nk:two\n", **any_of_them)
    assert (mixed.right, mixed.gained) == (False, 2)


def test_many_concurrent_puts_may_stand() -> None:
    """Whoever shows one after another has decided which is the later one."""
    script = b"\n".join(
        [b"joinServer %d" % server for server in range(5)]
        + [b"joinClient %d %d" % (client, client - 5) for client in range(5, 10)]
        + [b"put %d k v%d" % (5 + number % 5, number) for number in range(40)]
        + [b"get 5 k", b"get 6 k", b"stabilize", b"printStore 3", b"get 9 k"]
    )
    one = case(script, conflicts=ANY)
    for output, gained in (
        ("35 36 38 38", 4),
        ("36 36 36 36", 4),
        ("36 36 35 35", 3),  # server 0 had 35, and showed 36, which is therefore later
        ("35 36 34 34", 2),  # 39 is later than 34, since the same client put it
        ("35 36 38 37", 3),
    ):
        printed = b"".join(b"k:v%s\n" % number.encode() for number in output.split())
        assert mark(one, RunResult(printed, b"", "ended")).gained == gained, output


def test_a_put_is_later_than_what_its_server_has() -> None:
    """Although its client doesn't know that."""
    script = b"joinServer 0\njoinClient 5 0\njoinClient 6 0\nput 5 k old\nput 6 k new\nget 5 k"
    assert marked(b"k:new", script=script, conflicts=ANY).right
    assert not marked(b"k:old", script=script, conflicts=ANY).right


def test_whatever_any_order_of_the_puts_gives_is_right() -> None:
    """Also where an older value of a server comes late, behind a put that it stands over."""
    for seed in range(150):
        script = b"joinClient 7 0\nput 7 k first\n" + small_script(Random(seed), 2, (b"k",))
        script = b"joinServer 0\n" + script.replace(b"joinServer 0\n", b"", 1)
        if script.count(b"put") < 6:
            assert every_output_of_any_order(script.decode()) <= all_outputs(case(script, conflicts=ANY)), script


@pytest.mark.long
def test_what_is_too_old_to_be_seen_makes_no_difference(monkeypatch: pytest.MonkeyPatch) -> None:
    """As many outputs are right as if every write were followed to the end."""
    ones = []
    for seed in range(300):
        script = b"joinServer 9\njoinClient 7 9\nput 7 k first\n" + small_script(Random(seed), 2 + seed % 3, (b"k",))
        ones.append((script, CONFLICTS[seed % 2], all_outputs(case(script, conflicts=CONFLICTS[seed % 2]))))
    everything = frozenset([frozenset([-1])])  # a server that has nothing, for which no write is too old
    monkeypatch.setattr(expected, "_showing_later", lambda events: [everything] * len(events))
    for script, conflicts, outputs in ones:
        assert all_outputs(case(script, conflicts=conflicts)) == outputs, script


def test_writes_that_nobody_sees_any_more_do_not_add_up() -> None:
    """Server 2 may have any of them for a while, but it isn't asked before stabilize."""
    script = b"joinServer 0\njoinServer 1\njoinServer 2\njoinClient 5 0\njoinClient 6 1\n"
    script += b"".join(b"put 5 k a%d\nput 6 k b%d\nget 5 k\nget 6 k\n" % (number, number) for number in range(10))
    one = case(script + b"stabilize\nprintStore 2", conflicts=ANY)
    lines = [line for number in range(10) for line in (b"k:a%d" % number, b"k:b%d" % number)]
    for last, gained in ((b"k:a9", 21), (b"k:b9", 21), (b"k:a8", 20), (b"k:b8", 20)):
        assert mark(one, RunResult(b"\n".join([*lines, last]), b"", "ended")).gained == gained, last


@pytest.mark.long
def test_an_order_by_server_ids_is_one_of_the_orders(
    monkeypatch: pytest.MonkeyPatch, capfdbinary: pytest.CaptureFixture[bytes]
) -> None:
    """Which another implementation has, that keeps everything but the last put."""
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
        assert marked(printed, script=script, conflicts=ANY).right, script
        differing += not marked(printed, script=script).right
    assert differing > 10


# -- many right outputs -------------------------------------------------------------------------------------

ROUNDS = (
    b"joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\n%s\nstabilize\nget 6 k\nget 6 other"
    % b"\n".join(b"put 5 k v%d\nget 6 k" % number for number in range(1, 7))
)
"""Client 6 may read any value that isn't older than the one before: there are 429 ways."""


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
def test_a_wrong_line_costs_one_answer_however_many_outputs_are_right(
    output: str, wrong: list[int], expected: list[str]
) -> None:
    *values, other = output.split()
    lines = [*(f"k:{value}" for value in values), f"other:{other}"]
    found = marked("\n".join(lines).encode(), script=ROUNDS)
    assert (found.right, found.gained, found.total) == (not wrong, 8 - len(wrong), 8)
    assert wrong_lines(found) == wrong
    assert [text for difference in found.differences for text in difference.expected] == expected


@pytest.mark.parametrize(
    ("answer", "why"),
    [
        ("v0", "No server that the client may ask had this value then, or the client had put or read a newer one."),
        ("v9", "No server that the client may ask had this value then, or the client had put or read a newer one."),
        ("ERR_KEY", "ERR_KEY is right only if the client has neither put nor read this key, and its server lacks it."),
        ("ERR_DEP", "ERR_DEP is right only if the client has put or read a newer value than its servers have."),
    ],
)
def test_it_says_why_an_answer_is_wrong_although_several_are_right(answer: str, why: str) -> None:
    script = (
        b"joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 k v0\nput 5 k v1\nstabilize\nput 6 k v2"
    )
    (difference,) = marked(f"k:{answer}\n".encode(), script=script + b"\nget 5 k").differences
    assert (difference.expected, difference.why) == (("k:v1", "k:v2"), (why,))


def test_one_mistake_costs_one_answer_whatever_gossip_does() -> None:
    for seed in range(200):
        random = Random(seed)
        script = small_script(random, 3, (b"a", b"b"))
        right = random.choice(sorted(outcomes(script, limit=100).stdouts)).splitlines()
        if len(right) > 1:
            one, place = case(script, conflicts=random.choice(CONFLICTS)), random.randrange(len(right))
            for instead in ([], [right[place][:2] + b"wrong"], [right[place], b"b:extra"]):
                found = mark(one, RunResult(b"\n".join([*right[:place], *instead, *right[place + 1 :]]), b"", "ended"))
                assert found.gained >= found.total - 1, (script, right, place, instead)


@pytest.mark.long
def test_stores_with_many_keys() -> None:
    """One of them is empty, and doesn't hide where the next one begins."""
    script = b"joinServer 0\njoinClient 5 0\nprintStore 0\nput 5 k0000 v\nget 5 k0000\nprintStore 0\n"
    script += b"\n".join(b"put 5 k%04d v" % number for number in range(2000)) + b"\nprintStore 0" * 5
    lines = [b"k0000:v"] * 2 + [b"k%04d:v" % number for number in range(2000)] * 5
    assert marked(b"\n".join(lines), script=script) == Mark(True, 10_003, 10_003)
    del lines[5000]
    assert marked(b"\n".join(lines), script=script).gained == 10_002


@pytest.mark.long
def test_a_script_that_can_print_far_too_much_is_refused() -> None:
    script = [
        *(b"joinServer %d" % server for server in range(5)),
        *(b"joinClient %d %d" % (n + 5, n) for n in range(5)),
    ]
    script += [line for n in range(12) for line in (b"put %d k v%d" % (5 + n % 5, n), b"get %d k" % (5 + (n + 1) % 5))]
    with pytest.raises(ExpectationError, match="too many different outputs"):
        allowed(script, ANY)


# -- expected outputs ---------------------------------------------------------------------------------------


def given_output(output: bytes) -> Allowed:
    one = case()
    return allowed_by_output(output, one.script, one.questions, one.keys, one.allowed)


def test_a_given_output_is_what_is_right() -> None:
    """Whatever Daadkvs prints. The order of its stores counts, too."""
    output = RIGHT.replace(b"a:red\nb:big\nc:ERR_KEY", b"b:big\na:red\nc:ERR_DEP")
    one = replace(case(), allowed=given_output(output))
    assert mark(one, RunResult(output, b"", "ended")) == Mark(True, 6, 6)
    assert mark(one, RunResult(RIGHT, b"", "ended")).gained == 4


@pytest.mark.parametrize(
    ("output", "why"),
    [
        (b"a:red\n", "the answer to line 9 is missing: get 6 b"),
        (RIGHT + b"d:4\n", "no command of the script prints 'd:4', or not at this place"),
        (b"a:red\n" + RIGHT, "no command of the script prints 'a:red', or not at this place"),
        (RIGHT.replace(b"big\nc", b"big\nb:big\nc"), "line 10 can't print several values of one key: printStore 1"),
        (RIGHT.replace(b"big", b"bgi", 1), "line 9 can't print 'b:bgi': nobody has put that by then"),
        (
            RIGHT.replace(b"a:red\nb:big\nc", b"a:big\nb:big\nc"),
            "line 10 can't print 'a:big': nobody has put that by then",
        ),
    ],
)
def test_a_given_output_that_does_not_fit_is_refused(output: bytes, why: str) -> None:
    with pytest.raises(ExpectationError) as refused:
        given_output(output)
    assert str(refused.value) == why
