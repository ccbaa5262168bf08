"""stabilize: bring all servers that can reach each other to the same store.

May live here: in which order servers fetch updates from each other, and when this is complete. May not: how long a
server may be silent meanwhile (formats/limits.py); sockets, processes, clocks. The master hands in its
`Supervisor`, and a simulated cluster has its own `Servers` (checking/simulator/master_calls.py), so the rooms that call processes
are imported for their types only.

Theory of operation
-------------------
Two replicas with equal contexts hold the same store (vector_clock.py). In each component whose contexts differ, updates
are gathered along a spanning tree to its root, and then scattered from there. Each step consists of pulls that go on at
the same time, and the number of steps is proportional to the depth of the tree. If a server is lost meanwhile, or the
contexts still differ because something new has arrived, everything is repeated with the links as they are by then.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Protocol

from control.grammar import CommandError
from formats.limits import STABILIZE_TIMEOUT_SECONDS
from router import Graph, centre, components, spanning_tree

if TYPE_CHECKING:
    from control.membership import Membership
    from control.supervisor import Supervisor


class Servers(Protocol):
    """What stabilize needs from the running servers."""

    def graph(self) -> Graph:
        """The links between the running servers."""

    def contexts(self) -> dict[int, bytes] | None:
        """Server -> its context, as bytes that are equal for equal contexts. None if a server was lost meanwhile.

        When this returns, each of them knows all links, so that it can ask any neighbour.
        """

    def pull(self, step: dict[int, list[int]]) -> bool:
        """Have each of these servers fetch what these neighbours hold. Returns False if a server was lost meanwhile."""


def stabilize(servers: Servers) -> None:
    """Return once the contexts are equal within each component. Passes on what *servers* raises."""
    while True:
        contexts = servers.contexts()
        if contexts is None:
            continue
        graph = servers.graph()
        differing = [part for part in components(graph) if len({contexts[server] for server in part}) > 1]
        if not differing:
            return
        for step in gather_and_scatter(graph, differing):
            if not servers.pull(step):
                break


def gather_and_scatter(graph: Graph, parts: Iterable[set[int]]) -> list[dict[int, list[int]]]:
    """The steps in which the servers of each of these components come to hold the same store.

    Each step maps servers to the neighbours that they have to pull from. The updates move from the leaves of a spanning
    tree to its root, and then back. Within a step all servers of all components may work at the same time. A step may
    begin only when the preceding one has ended.
    """
    trees = [spanning_tree(graph, centre(graph, min(part))) for part in parts]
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
    return steps


# -- the servers of a run ----------------------------------------------------------------------------------


class RunningServers:
    """The servers of a run, within one stabilize (`Servers`)."""

    def __init__(self, members: Membership, supervisor: Supervisor, timeout: float) -> None:
        self._members = members
        self._supervisor = supervisor
        self._timeout = timeout
        self._running_at_first = len(members.links)
        self._busy: set[int] = set()
        self._patience = 0.0

    def graph(self) -> Graph:
        return self._members.links

    def contexts(self) -> dict[int, bytes] | None:
        running = len(self._members.links)
        lost = self._running_at_first - running
        limit = STABILIZE_TIMEOUT_SECONDS[min(lost, len(STABILIZE_TIMEOUT_SECONDS) - 1)]
        self._patience = self._timeout if self._busy else limit
        with self._supervisor.patience(self._patience):
            calls = {ident: ("context", self._members.news_of_links(ident)) for ident in self._members.links}
            contexts = self._supervisor.ask_servers(calls)
        return contexts if len(self._members.links) == running else None

    def pull(self, step: dict[int, list[int]]) -> bool:
        with self._supervisor.patience(self._patience):
            return self._pull_all(step)

    def _pull_all(self, step: dict[int, list[int]]) -> bool:
        while step:
            patience = self._supervisor.limit * 0.75
            calls = {ident: ("pull_from", tuple(neighbours), patience) for ident, neighbours in step.items()}
            pulled = self._supervisor.ask_servers(calls)
            suspects = {suspect for _, silent, *_ in pulled.values() for suspect in silent}
            faulty = {ident: how for *_, failed in pulled.values() for ident, how in failed}
            self._supervisor.lose_as_told(faulty)
            self._judge(suspects)
            if suspects or faulty or pulled.keys() != step.keys():
                return False
            for ident, (_, _, refusal, *_) in pulled.items():
                if refusal is not None:
                    raise CommandError(f"server {ident}: {refusal}")
            step = {ident: list(left) for ident, (left, *_) in pulled.items() if left}
            if step and self._some_died():
                return False
        return True

    def _some_died(self) -> bool:
        """Whether servers have died by themselves meanwhile: over a slow link, their neighbours learn of it late."""
        running = len(self._members.links)
        self._supervisor.notice_deaths()
        return len(self._members.links) < running

    def _judge(self, suspects: set[int]) -> None:
        """Probe the servers that a neighbour has found silent, and kill those that do not answer.

        A server that answers is not probed again, since it may have much to send. From then on the limit of silence is
        the whole time-out.
        """
        suspects = {ident for ident in suspects if self._members.servers[ident].running}
        alive = self._supervisor.probe(suspects - self._busy)
        self._busy |= alive
        self._supervisor.lose_as_told(dict.fromkeys(sorted(suspects - alive), "silent"))
