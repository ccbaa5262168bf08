"""Conflicts as programs see them: `Run.versions`, the command `versions`, and snapshots."""

from collections.abc import Iterator

import pytest
from support import tiers

from daadkvs import DaadkvsError, Run
from scripts.dev import driver

CONFLICT = """
joinServer 0
joinServer 1
joinClient 10 0
joinClient 11 1
breakConnection 0 1
put 10 cart milk
put 11 cart eggs
createConnection 0 1
"""


@pytest.fixture
def run() -> Iterator[Run]:
    """Two carts that were written on two sides of a partition, and have not met yet."""
    with Run(gossip_interval=0) as started:
        started.script(CONFLICT)
        yield started


def counters(clock: list[list[int]]) -> dict[int, int]:
    return {server: counter for server, _, counter in clock}


def test_cart_is_merged_without_losing_an_item(run: Run) -> None:
    run.stabilize()
    eggs, milk = run.versions(0, "cart")
    assert (eggs.value, counters(eggs.clock), milk.value, counters(milk.clock)) == ("eggs", {1: 1}, "milk", {0: 1})
    assert (eggs.value, eggs.timestamp) == (run.get(10, "cart").value, run.get(10, "cart").timestamp)
    assert run.versions(1, "cart") == [eggs, milk]
    run.put(10, "cart", f"{eggs.value} {milk.value}")
    run.stabilize()
    for server in (0, 1):
        (both,) = run.versions(server, "cart")
        assert (both.value, counters(both.clock)) == ("eggs milk", {0: 2, 1: 1})


def test_client_remembers_the_version_and_not_its_own_clock(run: Run) -> None:
    run.stabilize()
    answer = run.get(10, "cart")
    reply = run.command("versions 10").json
    (version,) = reply["versions"]
    assert (version["key"], version["timestamp"], counters(version["clock"])) == ("cart", answer.timestamp, {1: 1})
    assert counters(reply["clock"]) == {0: 1, 1: 1}


def test_versions_of_unusual_keys_and_ids(run: Run) -> None:
    run.put(10, b"a \xff\n", b"\xfe" * 200)
    assert [version.value for version in run.versions(0, b"a \xff\n")] == [b"\xfe" * 200]
    assert run.versions(0, "unknown") == run.versions(0, "") == []
    run.kill_server(1)
    for node, key, reason in ((1, "cart", "not running"), (7, "cart", "no server"), (10, "cart", "a client")):
        with pytest.raises(DaadkvsError, match=reason):
            run.versions(node, key)


def test_snapshot_shows_a_loser_only_as_a_sibling(run: Run) -> None:
    number = run.snapshot()["number"]
    run.stabilize()
    met = run.snapshot(number)
    assert [(store["id"], store["entries"][0][:2]) for store in met["stores"]] == [(0, ["cart", "eggs"])]
    assert [clocks["id"] for clocks in met["clocks"]] == [0]
    assert sorted((told["to"], told["keys"]) for told in met["told"]) == [(0, ["cart"]), (1, ["cart"])]
    siblings = [(one["id"], [version["value"] for version in one["versions"]]) for one in met["siblings"]]
    assert siblings == [(0, ["eggs", "milk"]), (1, ["eggs", "milk"])]
    run.put(11, "cart", "both")
    resolved = run.snapshot(met["number"])
    assert ([store["id"] for store in resolved["stores"]], "siblings" in resolved) == ([1], False)


@pytest.mark.long
@tiers.parametrize(("keys", "size"), ci=[(3, 600_000)], search=[(8000, 3)])
def test_revived_server_sends_several_chunks_of_conflicts(keys: int, size: int) -> None:
    losers = "".join(f"put 13 k{number} {'x' * size}\n" for number in range(keys))
    winners = "".join(f"put 11 k{number} new\n" for number in range(keys))
    result = driver.run(
        f"joinServer 3\njoinClient 13 3\n{losers}killServer 3\n"
        f"joinServer 1\njoinServer 2\njoinClient 11 1\njoinClient 12 2\n{winners}stabilize\n"
        "put 12 other x\njoinServer 0\nstabilize\n"  # server 0 gets the winners from both, and logs them twice
        "killServer 0\njoinServer 0\n"
        "joinServer 3\nstabilize\n"  # it gets the losers
        f"joinServer 4\nstabilize\njoinClient 14 4\nget 14 k{keys - 1}\n",
        "--gossip-interval=0",
    )
    assert (result.stdout.decode(), result.stderr, result.status) == (f"k{keys - 1}:new\n", "", 0)
