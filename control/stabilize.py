"""The stabilize command: make the stores within each partition identical.

The algorithm does no I/O of its own. It runs against `RunningServers` in the master, and against a simulated cluster in
the simulator.

Theory of operation
-------------------
Two replicas with equal contexts hold the same store (see vector_clock.py). In each partition whose contexts differ,
updates are *gathered* up a spanning tree to its root and then *scattered* back down. The pulls of one tree level run in
parallel, in one step or, if the level is wide, in several. If a server fails, or the contexts still differ because
something new has arrived, the pass is repeated with the current links.

In a large cluster, gossip is paused until stabilize ends.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Protocol

from control.grammar import CommandError
from formats.limits import PROBE_SECONDS, STABILIZE_TIMEOUT_SECONDS
from formats.messages import PullProgress
from router import Graph, centre, find_partitions, spanning_tree
from rpc.connection import UnresponsiveError

if TYPE_CHECKING:
    from control.membership import Membership
    from control.supervisor import Supervisor

MAX_PARALLEL_PULLS = 32
"""How many servers pull in one step. If hundreds pulled from one server, it could not answer them all in time."""


class Servers(Protocol):
    """What stabilize needs from the running servers."""

    def graph(self) -> Graph:
        """Return the links between the running servers."""

    def contexts(self) -> dict[int, bytes] | None:
        """Return each server's packed context, or None if a server failed. Equal contexts give equal bytes.

        This also updates every membership table, so that each server can pull from any neighbour.
        """

    def pull(self, step: dict[int, list[int]]) -> bool:
        """Make each server in *step* pull from the listed neighbours. Return False if a server failed."""


def stabilize(servers: Servers) -> dict[int, bytes]:
    """Exchange updates until the contexts within each partition are equal, and return them.

    Exceptions from *servers* propagate.
    """
    while True:
        contexts = servers.contexts()
        if contexts is None:
            continue
        graph = servers.graph()
        differing = [
            partition for partition in find_partitions(graph) if len({contexts[server] for server in partition}) > 1
        ]
        if not differing:
            return contexts
        for step in gather_and_scatter(graph, differing):
            if not servers.pull(step):
                break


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
    pulls = [*step.items()]
    return [dict(pulls[start : start + MAX_PARALLEL_PULLS]) for start in range(0, len(pulls), MAX_PARALLEL_PULLS)]


# -- the servers of a run ----------------------------------------------------------------------------------


def stabilize_cluster(members: Membership, supervisor: Supervisor, timeout: float, gossips: bool) -> None:
    """Stabilize the running servers. In a large cluster, pause gossip, which would fetch the same writes meanwhile."""
    paused = [*members.links] if gossips and len(members.links) > MAX_PARALLEL_PULLS else []
    contexts: dict[int, bytes] = {}
    try:
        supervisor.notify_servers(dict.fromkeys(paused, ("pause_gossip",)))
        servers = RunningServers(members, supervisor, timeout)
        with supervisor.shorter_timeout(servers.limits):
            contexts = stabilize(servers)
    finally:
        supervisor.notify_servers({server: ("resume_gossip", contexts.get(server)) for server in paused})


class RunningServers:
    """The implementation of `Servers` for real processes, for the duration of one stabilize."""

    def __init__(self, members: Membership, supervisor: Supervisor, timeout: float) -> None:
        self._members = members
        self._supervisor = supervisor
        self._timeout = timeout
        self._initial_count = len(members.links)
        self._busy: set[int] = set()

    def graph(self) -> Graph:
        return self._members.links

    def contexts(self) -> dict[int, bytes] | None:
        running = len(self._members.links)
        calls = {server: ("context", self._members.unsent_changes(server)) for server in self._members.links}
        contexts = self._supervisor.ask_servers(calls)
        return contexts if len(self._members.links) == running else None

    def limits(self) -> tuple[float, float]:
        """Return the timeouts for `Supervisor.shorter_timeout`. They drop as soon as a server is lost."""
        if self._busy:
            return self._timeout, self._timeout
        lost = self._initial_count - len(self._members.links)
        return STABILIZE_TIMEOUT_SECONDS[min(lost, len(STABILIZE_TIMEOUT_SECONDS) - 1)], STABILIZE_TIMEOUT_SECONDS[0]

    def pull(self, step: dict[int, list[int]]) -> bool:
        while step:
            timeout = self._supervisor.limit * 0.75
            calls = {server: ("pull_from", tuple(neighbours), timeout) for server, neighbours in step.items()}
            replies = self._supervisor.ask_servers(calls, depends_on=step)
            reports = {server: PullProgress(*reply) for server, reply in replies.items()}
            suspects = {server for report in reports.values() for server in report.unreachable}
            faulty = {server: error for report in reports.values() for server, error in report.faulty}
            self._supervisor.lose(self._supervisor.diagnose(faulty))
            if suspects:
                self._probe(suspects, timeout)
            if suspects or faulty or reports.keys() != step.keys():
                return False
            for server, report in reports.items():
                if report.refusal is not None:
                    raise CommandError(f"server {server}: {report.refusal}")
            step = {server: list(report.unfinished) for server, report in reports.items() if report.unfinished}
            if step and self._some_died():
                return False
        return True

    def _some_died(self) -> bool:
        """Check for crashed servers directly, because a neighbour on a slow link would notice them late."""
        running = len(self._members.links)
        self._supervisor.notice_deaths()
        return len(self._members.links) < running

    def _probe(self, suspects: set[int], waited: float) -> None:
        """Probe the servers that a neighbour could not reach within *waited* seconds, and kill those that fail.

        A server that passes may just have a lot to send, so later calls get the full timeout. If it is reported again,
        it is killed without another probe.
        """
        self._supervisor.notice_deaths()
        suspects = {server for server in suspects if self._members.servers[server].running}
        with_probe = min(waited + PROBE_SECONDS, self._supervisor.limit)
        failures = self._supervisor.probe(suspects - self._busy, with_probe)
        failures |= dict.fromkeys(suspects & self._busy, UnresponsiveError(waited))
        self._busy |= suspects - failures.keys()
        self._supervisor.lose(self._supervisor.diagnose({server: failures[server] for server in sorted(failures)}))
