"""What it costs to replicate writes that conflict."""

from collections.abc import Iterator
from functools import partial

from scripts.dev.measure import Row, TimedMaster, cluster, compare_times, cpu_seconds, puts, timed_master

SIBLING_PUTS = 4000
"""How many puts each stabilize of `siblings` replicates, whatever the number of servers."""

WRITES_PER_ANSWER = 11_000
"""This many writes of 16 bytes just fit in one answer to a pull."""


def siblings() -> Iterator[Row]:
    """Compare the servers' CPU time per replicated write when all of them write the same keys, and when none do."""
    for servers in (10, 36, 80):
        name = f"a replicated write that conflicts, against one that doesn't; {servers} servers whose clocks all differ"
        yield compare_times(name, partial(_replicate, servers, True), partial(_replicate, servers, False), 1.5, 3)


def _replicate(servers: int, conflicts: bool) -> float:
    """Return the CPU seconds per copy of a write in one stabilize."""
    keys = SIBLING_PUTS // servers
    with timed_master("--gossip-interval=0") as master:
        _start_with_different_clocks(master, servers)
        prefixes = {100 + server: "k" if conflicts else f"{server}/" for server in range(servers)}
        master.do("".join(puts(keys, keys, 16, 1, prefix, client) for client, prefix in prefixes.items()), 100)
        return _stabilize_seconds(master) / (keys * servers * (servers - 1))


def _start_with_different_clocks(master: TimedMaster, servers: int) -> None:
    """Give each server a full clock, and a client that has just written on the previous server."""
    greetings = puts(servers, servers, 16, servers, "hello")
    moves = [f"createConnection {100 + n} {(n + 1) % servers}\nbreakConnection {100 + n} {n}" for n in range(servers)]
    master.do(f"{cluster(servers, servers)}{greetings}stabilize\n{greetings}" + "\n".join(moves), 100)


def long_pull() -> Iterator[Row]:
    """Compare the servers' CPU time per copied write, with and without conflicts, in pulls of one and ten answers."""
    for answers in (1, 10):
        copy = partial(_copy_to_new_server, answers * WRITES_PER_ANSWER)
        name = f"a copied write with 10 siblings, against one without a conflict, in a pull of {answers} MiB"
        yield compare_times(name, partial(copy, True), partial(copy, False), 1.5, 7)


def _copy_to_new_server(writes: int, conflicts: bool) -> float:
    """Return the CPU seconds per write that a new server pulls from a cluster of 10."""
    keys = writes // 10
    work = "".join(puts(keys, keys, 16, 1, "k/" if conflicts else f"{n}/", 100 + n) for n in range(10))
    with timed_master("--gossip-interval=0") as master:
        master.do(f"{cluster(10, 10)}{work}stabilize\njoinServer 10", 100)
        return _stabilize_seconds(master) / writes


def _stabilize_seconds(master: TimedMaster) -> float:
    """Return the CPU time of all servers for a stabilize."""
    pids = master.pids("server ")
    before = cpu_seconds(pids)
    master.do("stabilize", 100)
    return cpu_seconds(pids) - before
