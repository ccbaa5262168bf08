"""The stabilize command: make the stores within each partition identical.

This module does no I/O. It runs against real servers in the master (control/stabilize.py), and against a simulated
cluster in the simulator.

Theory of operation
-------------------
Two replicas with equal contexts hold the same store (see vector_clock.py). In each partition whose contexts differ,
updates are *gathered* up a spanning tree to its root and then *scattered* back down. The pulls of one tree level run in
parallel, in one step or, if the level is wide, in several. A server reports its context after it has pulled, and a
pull is skipped if the contexts show that it would bring nothing. If a server fails, or the contexts still differ
because something new has arrived, the pass is repeated with the current links.

Correct code always converges, but changed code may not. Stabilize therefore fails after two consecutive *idle* passes,
in which no server failed and no context changed. One proves nothing: it may only have finished the outdated pulls
of a pass that was interrupted.
"""

from collections.abc import Iterable
from functools import cache
from itertools import batched
from typing import Protocol

from base.formats.messages import unpack_context
from base.system.display import listed
from router import Graph, centre, find_partitions, spanning_tree

MAX_PARALLEL_PULLS = 32
"""How many servers pull in one step. If hundreds pulled from one server, it could not answer them all in time."""

MAX_IDLE_PASSES = 2

Contexts = dict[int, bytes]
"""Each server's packed context. Equal contexts give equal bytes."""


class NotConvergingError(Exception):
    """Replication is broken: pulls end, but the servers of some partitions still differ."""

    def __init__(self, partitions: Iterable[set[int]]) -> None:
        names = ", and also ".join(f"servers {listed(map(str, sorted(partition)))}" for partition in partitions)
        super().__init__(f"{names} still differ, but their pulls change nothing; replication has a bug")


class Servers(Protocol):
    """What stabilize needs from the running servers."""

    def graph(self) -> Graph:
        """Return the links between the running servers."""

    def contexts(self) -> Contexts | None:
        """Return all contexts, or None if a server failed.

        This also updates every membership table, so that each server can pull from any neighbour.
        """

    def pull(self, step: dict[int, list[int]]) -> Contexts | None:
        """Make each server in *step* pull from the listed neighbours. Return their contexts, or None if one failed."""


def stabilize(servers: Servers) -> Contexts:
    """Exchange updates until the contexts within each partition are equal, and return them.

    Raises NotConvergingError. Exceptions from *servers* propagate.
    """
    idle_passes, before = 0, None  # the contexts before the last pass, if no server failed in it
    while True:
        contexts = servers.contexts()
        if contexts is None:
            continue
        graph = servers.graph()
        differing = _differing(find_partitions(graph), contexts)
        if not differing:
            return contexts
        idle_passes = idle_passes + 1 if contexts == before else 0
        if idle_passes == MAX_IDLE_PASSES:
            raise NotConvergingError(differing)
        after = _run_pass(servers, gather_and_scatter(graph, differing), contexts)
        if after is not None and not _differing(differing, after):
            return after
        before = None if after is None else contexts


def _differing(partitions: Iterable[set[int]], contexts: Contexts) -> list[set[int]]:
    return [partition for partition in partitions if len({contexts[server] for server in partition}) > 1]


def _run_pass(servers: Servers, steps: list[dict[int, list[int]]], contexts: Contexts) -> Contexts | None:
    """Run the pulls that can bring something. Return the contexts after them, or None if a server failed."""
    contexts, unpack = dict(contexts), cache(unpack_context)

    def has_updates(neighbour: int, server: int) -> bool:
        return not unpack(contexts[server]).includes(unpack(contexts[neighbour]))

    for step in steps:
        needed = {server: [one for one in step[server] if has_updates(one, server)] for server in step}
        reported = servers.pull({server: neighbours for server, neighbours in needed.items() if neighbours})
        if reported is None:
            return None
        contexts |= reported
    return contexts


def gather_and_scatter(graph: Graph, partitions: Iterable[set[int]]) -> list[dict[int, list[int]]]:
    """Plan the pulls that make the stores within each of these partitions identical.

    Each step maps servers to the neighbours that they pull from. Updates move from the leaves of a spanning tree to the
    root and back. The pulls of one step may run in parallel, but must all finish before the next step starts.
    """
    trees = [spanning_tree(graph, centre(graph, min(partition))) for partition in partitions]
    depth = max((len(tree.levels) for tree in trees), default=0)
    steps: list[dict[int, list[int]]] = []
    for level in range(depth - 2, -1, -1):  # gather: parents pull from their children, the deepest level first
        step: dict[int, list[int]] = {}
        for tree in trees:
            children = tree.children()
            step |= {server: children[server] for server in tree.level(level) if server in children}
        steps.append(step)
    for level in range(1, depth):  # scatter: children pull from their parents
        steps.append({server: [tree.parents[server]] for tree in trees for server in tree.level(level)})
    return [part for step in steps for part in split_step(step)]


def split_step(step: dict[int, list[int]]) -> list[dict[int, list[int]]]:
    """Divide a step into steps of at most `MAX_PARALLEL_PULLS` servers."""
    return [dict(pulls) for pulls in batched(step.items(), MAX_PARALLEL_PULLS, strict=False)]
