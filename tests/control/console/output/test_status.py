"""Tests for the tables that `status` shows."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from control.console.output.status import draw
from control.membership import ClientOverview, Overview
from vector_clock import Context, Dot, Replica


def context(**known: int) -> Context:
    """Build a context that covers the given numbers of writes from servers a, b, …"""
    found = Context()
    for name, count in known.items():
        for counter in range(1, count + 1):
            found.add(Dot(Replica(ord(name) - ord("a"), 1), counter))
    return found


def mesh(*parts: range) -> dict[int, frozenset[int]]:
    return {node_id: frozenset(set(part) - {node_id}) for part in parts for node_id in part}


def overview(
    links: dict[int, frozenset[int]], contexts: dict[int, Context] | None = None, killed: tuple[int, ...] = ()
) -> Overview:
    """Build a cluster in which every responsive server has an accurate membership table."""
    servers = {**{node_id: 1000 + node_id for node_id in links}, **dict.fromkeys(killed)}
    contexts = dict.fromkeys(links, Context()) if contexts is None else contexts
    found = Overview(servers, links, {}, contexts, {})
    reachable = {node_id: frozenset(part) for part in found.partitions() for node_id in part if node_id in contexts}
    return found._replace(reachable=reachable)


def test_link_matrix() -> None:
    links = {0: frozenset({2}), 1: frozenset({3}), 2: frozenset({0}), 3: frozenset({1})}
    contexts = {0: context(a=2), 1: context(b=1), 2: context(a=1), 3: context(b=1)}
    assert draw(overview(links, contexts, killed=(4,)), 110) == [
        "server  state   process  links  0 2 1 3  reaches  store",
        r"     0  up         1000         \ + . .  0, 2     missing 1 write from other partitions",
        r"     2  up         1002         + \ . .  0, 2     missing 1 write from its partition, 1 from others",
        r"     1  up         1001         . . \ +  1, 3     missing 2 writes from other partitions",
        r"     3  up         1003         . . + \  1, 3     missing 2 writes from other partitions",
        "     4  killed",
        "partitions: 0, 2 | 1, 3",
    ]


def test_shaped_links() -> None:
    two = overview(mesh(range(2)))
    assert not any("delay" in line for line in draw(two, 100))
    assert (
        draw(two._replace(default_shape="20ms"), 100)[-1] == "delay, jitter and loss: all links between servers: 20ms"
    )
    shaped = two._replace(default_shape="20ms", shapes={(0, 1): "200ms 10%", (0, 5): "0ms"})
    assert draw(shaped, 200)[-1] == (
        "delay, jitter and loss: 0 and 1: 200ms 10%; 0 and 5: 0ms; all others between servers: 20ms"
    )


def test_hosts() -> None:
    shown = overview({0: frozenset({1}), 1: frozenset({0})}, killed=(2,))
    lines = draw(
        shown._replace(
            clients={5: ClientOverview(1005, (0,))}, hosts={0: "alpha", 1: "beta-2", 2: "beta-2", 5: "alpha"}
        ),
        100,
    )
    assert lines[1].split()[:4] == ["0", "up", "alpha", "1000"]
    assert lines[2].split()[:4] == ["1", "up", "beta-2", "1001"]
    assert lines[-1].split() == ["5", "up", "alpha", "1005", "0"]


def test_list_replaces_wide_matrix() -> None:
    long = 10**17
    links = {long: frozenset({long + 1}), long + 1: frozenset({long}), 3: frozenset()}
    lines = draw(overview(links), 80)
    assert lines[1].split() == ["3", "up", "1003", "none", "3", "up", "to", "date"]
    assert lines[2].split()[3:5] == ["all", "others"]
    assert draw(overview(mesh(range(11))), 200)[0].split() == [
        "server",
        "state",
        "process",
        "links",
        "reaches",
        "store",
    ]


def test_identical_rows_merge() -> None:
    assert draw(overview(mesh(range(25))), 80) == [
        "server  state  process  links       reaches  store",
        "  0-24  up              all others  0-24     up to date",
    ]
    contexts = dict.fromkeys(range(25), context(a=2)) | dict.fromkeys((3, 5, 6, 24), context(a=1))
    lines = draw(overview(mesh(range(12), range(12, 25)), contexts, killed=(30, 31)), 80)
    assert [line.split("  ")[-1].strip() for line in lines if line.endswith("missing 1 write")] == [
        "missing 1 write"
    ] * 2
    assert any(re.match(r" *3, 5-6  up +all others  0-11 ", line) for line in lines)
    assert any(re.match(r" *24  up +1024  all others  12-24 ", line) for line in lines), "an unmerged row has a pid"
    assert any(line.split() == ["30-31", "killed"] for line in lines)
    clients = {node_id: ClientOverview(node_id, (0,)) for node_id in range(100, 150)}
    lines = draw(overview(mesh(range(25)))._replace(clients=clients), 80)
    assert lines[-1].split() == ["100-149", "up", "0"]


@pytest.mark.parametrize("shape", ["chain", "ring", "star", "mesh", "two halves", "every other one behind"])
def test_25_servers_fit_80_by_24(shape: str) -> None:
    chain = {node_id: frozenset({node_id - 1, node_id + 1} & set(range(25))) for node_id in range(25)}
    links = {
        "chain": chain,
        "ring": chain | {0: frozenset({1, 24}), 24: frozenset({0, 23})},
        "star": {0: frozenset(range(1, 25)), **dict.fromkeys(range(1, 25), frozenset({0}))},
        "two halves": mesh(range(12), range(12, 25)),
    }.get(shape, mesh(range(25)))
    behind = range(1, 25, 2) if shape == "every other one behind" else ()
    contexts = dict.fromkeys(range(25), context(a=1)) | dict.fromkeys(behind, Context())
    clients = {node_id: ClientOverview(node_id, (node_id - 100,)) for node_id in range(100, 105)}
    before = overview(mesh(range(25)), contexts)._replace(clients=clients)
    lines = draw(overview(links, contexts)._replace(clients=clients), 80, 23, before)
    assert len(lines) <= 23
    assert max(map(len, lines)) <= 80
    if shape == "chain":
        assert [line.split()[:3] for line in lines[1:3]] == [["*0,", "24", "up"], ["*1-23", "up", "2"]]


def test_changed_rows_are_marked() -> None:
    before = overview(mesh(range(3)), killed=(9,))._replace(clients={5: ClientOverview(50, (0,))})
    assert not any("*" in line for line in draw(before, 100, before=before))
    after = overview(mesh(range(2), range(2, 3)), killed=(9,))._replace(clients={5: ClientOverview(50, (0, 1))})
    lines = draw(after, 100, before=before)
    assert [line.split()[0] for line in lines[1:5]] == ["*0", "*1", "*2", "9"]
    assert [line.split()[0] for line in lines[-2:]] == ["*5", "*"]
    assert lines[-1] == "* has changed since the last status"
    updated = dict.fromkeys(range(3), Context()) | {1: context(b=1)}
    lines = draw(overview(mesh(range(3)), updated, killed=(9,)), 100, before=before)
    assert [line.split()[0] for line in lines[1:4]] == ["*0", "1", "*2"], (
        "1 is up to date as before; the others are now missing a write"
    )
    revived = overview(mesh(range(3)))._replace(servers={0: 1000, 1: 1001, 2: 2002})
    assert [line.split()[0] for line in draw(revived, 100, before=before)[1:4]] == ["0", "1", "*2"], "a new process"


def test_missing_writes_count_dots() -> None:
    ahead = context(a=3, b=1)
    behind = context(a=1)
    behind.add(Dot(Replica(0, 1), 3))  # not the second
    lines = draw(overview(mesh(range(2)), {0: ahead, 1: behind}), 80)
    assert lines[1].endswith("up to date")
    assert lines[2].endswith("missing 2 writes")


def test_unresponsive_server() -> None:
    lines = draw(overview(mesh(range(2)), {0: context(a=3)}), 80)
    assert lines[1].endswith("\\ +  0-1      unknown: 1 is unresponsive")
    assert lines[2].endswith("+ \\  unknown  unknown: unresponsive")
    lines = draw(overview(mesh(range(4)), {0: context(a=3), 2: context(a=3), 3: context(a=2)}), 100)
    assert lines[1].endswith("up to date with 2-3; 1 is unresponsive")
    assert lines[4].endswith("missing 1 write, perhaps more; 1 is unresponsive")
    lines = draw(overview(mesh(range(2), range(2, 4)), {0: context(a=3), 2: context(a=2)}), 104)
    assert lines[1].endswith("up to date with 2; 1, 3 are unresponsive"), "other partitions count too"
    assert lines[3].endswith("missing 1 write from other partitions, perhaps more; 1,")
    assert lines[4].strip() == "3 are unresponsive"


def test_outdated_membership() -> None:
    shown = overview(mesh(range(3), range(3, 5)))
    believed = {0: frozenset(range(3)), 1: frozenset(range(5)), 2: frozenset({2}), 4: frozenset({3, 4})}
    lines = draw(shown._replace(reachable=believed), 100)
    assert [re.split("  +", line.strip())[-2] for line in lines[1:6]] == [
        "0-2",
        "0-4 (outdated)",
        "2 (outdated)",
        "unknown",
        "3-4",
    ]


def test_many_unresponsive_servers() -> None:
    known = {node_id: context(a=1) for node_id in range(0, 40, 2)}
    text = "\n".join(draw(overview(mesh(range(40)), known), 120))
    assert "up to date with 19 servers; 20 servers are unresponsive" in text
    assert "unknown: unresponsive" in text
    assert "40 servers" not in text.replace("0-39", "")


def test_only_killed_servers() -> None:
    assert [line.split() for line in draw(overview({}, killed=(3, 2)), 80)[1:]] == [["2", "killed"], ["3", "killed"]]


@pytest.mark.long
@given(st.integers(0, 40), st.integers(10, 200), st.sets(st.integers(0, 39)))
def test_each_server_in_one_row(count: int, width: int, unresponsive: set[int]) -> None:
    contexts = {node_id: Context() for node_id in range(count) if node_id not in unresponsive}
    lines = draw(overview(mesh(range(count)), contexts, killed=(99,)), width)
    heads = [found[1] for line in lines if (found := re.match(" *([0-9][0-9, -]*?)  +(up|killed)", line))]
    ids: list[int] = []
    for span in ", ".join(heads).split(", "):
        low, _, high = span.partition("-")
        ids += range(int(low), int(high or low) + 1)
    assert sorted(ids) == [*range(count), 99]


def test_narrow_terminal() -> None:
    links = {0: frozenset({2}), 1: frozenset({3}), 2: frozenset({0}), 3: frozenset({1})}
    contexts = {0: context(a=2), 1: context(b=1), 2: context(a=1), 3: context(b=1)}
    shown = overview(links, contexts, killed=(4,))._replace(clients={5: ClientOverview(1005, (0, 1, 2, 4))})
    assert draw(shown, 71)[:4] == [
        "server  state   process  links  0 2 1 3  reaches  store",
        r"     0  up         1000         \ + . .  0, 2     missing 1 write from",
        "                                                  other partitions",
        r"     2  up         1002         + \ . .  0, 2     missing 1 write from",
    ]
    lines = draw(shown, 40)
    assert lines[:5] == [
        "server  state   process  links  0 2 1 3",
        r"     0  up         1000         \ + . .",
        "        reaches: 0, 2",
        "        store: missing 1 write from",
        "        other partitions",
    ]
    assert lines[-7:] == [
        "     4  killed",
        "partitions: 0, 2 | 1, 3",
        "",
        "client  state  process",
        "     5  up        1005",
        "        connections, in order: 0, 1, 2,",
        "        4 (killed)",
    ]


@given(st.integers(0, 14), st.integers(40, 200))
def test_lines_fit_without_breaking_words(count: int, width: int) -> None:
    shown = overview(mesh(range(count), range(20, 25)), killed=(99,))
    lines = draw(shown._replace(clients={5: ClientOverview(1005, tuple(range(count)))}), width)
    assert max(map(len, lines)) <= width
    words = {*" ".join(lines).replace(":", "").split()}
    assert words >= {"server", "state", "process", "connections,", "in", "order", "up", "date"}
