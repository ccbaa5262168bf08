"""What a student has done in an exercise: the commands, and the state of the cluster after each.

goals.py searches this record. As in entries.py, a *version* is the line of the put that wrote it.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from base.formats.commands import CommandName
from control.language import grammar
from node.protocol.shaping import Shape
from router import find_partitions
from tools.play.entries import Clock, ClusterChange, Entry
from tools.play.lessons import counts_as_change
from tools.play.live_cluster import held_versions


@dataclass(frozen=True)
class ClusterState:
    """The cluster at one moment."""

    links: dict[int, set[int]] = field(default_factory=dict)
    """The neighbours of each running server."""
    connections: dict[int, list[int]] = field(default_factory=dict)
    """The servers of each client, running or not."""
    stores: dict[int, dict[str, list[int]]] = field(default_factory=dict)
    """The siblings of each key, the winner first. A dead server keeps its store."""
    losses: dict[frozenset[int], float] = field(default_factory=dict)
    """The loss rate of each shaped link."""

    @property
    def running(self) -> set[int]:
        """The servers that are running."""
        return set(self.links)

    @cached_property
    def partitions(self) -> list[set[int]]:
        """The groups of running servers that can reach each other."""
        return find_partitions(self.links)

    def can_reach(self, one: int, other: int) -> bool:
        """Return whether two servers are in the same partition."""
        return any(one in partition and other in partition for partition in self.partitions)

    def separates(self, one: int, other: int) -> bool:
        """Return whether two servers are running, but in different partitions."""
        return one in self.links and other in self.links and not self.can_reach(one, other)

    def siblings(self, server: int, key: str) -> list[int]:
        """Return the versions of a key that a server holds, the winner first."""
        return self.stores.get(server, {}).get(key, [])

    def holders(self, write: Step) -> set[int]:
        """Return the servers, running or not, that hold the version that a put wrote or a get read."""
        return {server for server in self.stores if write.version in self.siblings(server, write.key)}

    def shows(self, server: int, write: Step) -> bool:
        """Return whether a server is running, and that version is the winner of its key there."""
        return server in self.links and self.siblings(server, write.key)[:1] == [write.version]

    def changed_by(self, change: ClusterChange) -> ClusterState:
        """Return the state after a change."""
        links = self.links | change.get("servers", {})
        held = held_versions(change)
        stores = {**self.stores, **{server: {} for server in change.get("whole", ())}}
        stores |= {server: {**stores.get(server, {})} for server in {server for server, _ in held}}  # copy on write
        for (server, key), versions in held.items():
            stores[server][key] = versions
        shapes = {frozenset(map(int, ends.split())): shape for ends, shape in change.get("shapes", {}).items()}
        return ClusterState(
            {server: set(neighbours) for server, neighbours in links.items() if neighbours is not None},
            self.connections | {client: servers or [] for client, servers in change.get("clients", {}).items()},
            stores,
            self.losses | {link: Shape.parse(shape).loss for link, shape in shapes.items()},
        )


@dataclass(frozen=True, eq=False)
class Step:
    """A successful command and its effect. Whatever else happens, such as gossip, is a step without a name."""

    index: int
    """The position among the steps."""
    line: int
    state: ClusterState
    """The cluster after this step."""
    used_links: list[frozenset[int]]
    """The links that carried writes."""
    name: CommandName | None = None
    text: str = ""
    ids: list[int] = field(default_factory=list)
    key: str = ""
    server: int = -1
    """The server that accepted a put or answered a get."""
    version: int = 0
    """The version that a put wrote or a get read."""
    is_refused: bool = False
    """Whether a get returned ERR_DEP."""

    @property
    def client(self) -> int:
        """The client of a put or get."""
        return self.ids[0]

    @property
    def available_servers(self) -> set[int]:
        """The running servers of that client. A refused get has asked all of them."""
        return self.state.running.intersection(self.state.connections[self.client])

    @cached_property
    def value(self) -> str:
        """The whole value of a put. The entry has only its start."""
        command = grammar.parse(self.text.encode())
        return command.value.decode() if command else ""


class Attempt:
    """The steps so far, in order. The first is the empty cluster."""

    def __init__(self, entries: Sequence[Entry]) -> None:
        """Follow the executed entries of a script."""
        self.commands = {line: entry for line, entry in enumerate(entries, 1) if counts_as_change(entry["plain"])}
        """The entry of each line that has a command other than `versions`, successful or not."""
        self.steps = [Step(0, 0, ClusterState(), [])]
        self._clocks: dict[int, Clock] = {}
        self._arrivals: dict[int, dict[int, Step]] = defaultdict(dict)
        for line, entry in enumerate(entries, 1):
            for position, change in enumerate(entry["changes"]):
                links = [frozenset((one["from"], one["to"])) for one in change.get("messages", ()) if one.get("writes")]
                step = Step(len(self.steps), line, self.now.changed_by(change), links)
                self._add(_with_command(step, entry) if position == 0 and entry["type"] == "ok" else step, change)
        self.puts = self.named("put")
        self.reads = [get for get in self.named("get") if get.version]
        self.refusals = [get for get in self.named("get") if get.is_refused]
        self.writes = {put.version: put for put in self.puts}
        """The put of each version, unless that put was uncertain."""

    def _add(self, step: Step, change: ClusterChange) -> None:
        self.steps.append(step)
        self._clocks |= change.get("clocks", {})
        for (server, _), versions in held_versions(change).items():
            for version in versions:
                self._arrivals[version].setdefault(server, step)

    @property
    def now(self) -> ClusterState:
        """The cluster after the latest step."""
        return self.steps[-1].state

    def named(self, name: CommandName) -> list[Step]:
        """Return the steps that ran this command."""
        return [step for step in self.steps if step.name == name]

    def before(self, step: Step) -> list[Step]:
        """Return the earlier steps, the latest first."""
        return self.steps[: step.index][::-1]

    def after(self, step: Step, name: CommandName | None = None) -> list[Step]:
        """Return the later steps, or only those that ran the command *name*."""
        return [later for later in self.steps[step.index + 1 :] if name in (None, later.name)]

    def arrival(self, write: Step, server: int) -> Step | None:
        """Return the step in which a server first held a version, if it ever has."""
        return self._arrivals[write.version].get(server)

    def reached(self, write: Step, until: Step) -> set[int]:
        """Return the servers that have held a version at any time up to a step."""
        return {server for server, step in self._arrivals[write.version].items() if step.index <= until.index}

    def rivals(self, put: Step, servers: set[int]) -> list[int]:
        """Return the versions of a put's key that these servers hold now, and that its clock does not cover."""
        held = {version for server in servers for version in self.now.siblings(server, put.key)}
        own = Counter(self._clocks.get(put.version))
        return sorted(version for version in held if not Counter(self._clocks.get(version)) <= own)

    def stabilized(self, puts: Iterable[Step]) -> Iterator[tuple[Step, Step]]:
        """Pair each put with each later stabilize that could move it: its server is running, and still holds it."""
        stabilizes = self.named("stabilize")
        for put in puts:
            for step in stabilizes:
                if put.server in step.state.links and put.version in step.state.siblings(put.server, put.key):
                    yield put, step


def _with_command(step: Step, entry: Entry) -> Step:
    if entry["f"] == "versions":
        return step
    return replace(
        step,
        name=entry["f"],
        text=entry["text"],
        ids=entry.get("ids", []),
        key=entry.get("key", ""),
        server=entry.get("server", -1),
        version=entry.get("version", 0),
        is_refused=entry.get("answer") == "ERR_DEP" and "version" not in entry,  # a value may be spelled the same
    )
