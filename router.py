"""The router: which servers can reach each other, over which links, and to whom a server passes on its news.

May live here: links, what servers know of each other's links, and what follows from that (components, reachable
servers, spanning trees). May not: when it is time to gossip (protocol/gossip_timer.py); sockets, threads or files.

Links
-----
The links between servers form an undirected graph, which only the master changes. Two servers are linked unless they
were cut from each other since the later of them was started. So the master keeps a *book* (`Links`) with an entry for
each server: when it was started, where it answers, and from which earlier servers it was cut. Changes are numbered, and
an entry has the number of its latest change:

    joinServer 0            1   server 0: started at 1
    joinServer 1            2   server 1: started at 2
    joinServer 2            3   server 2: started at 3
    breakConnection 0 2     4   server 2: started at 3, cut from 0     (2 is the later one, so its entry says it)

Each server has a copy of the book. A copy that has number n is exactly what the book was after change n. To bring it
up to date, it takes the entries with larger numbers, from the master or from any other copy.

The master tells a server of a change only if it must know of it at once:

- a server that is started gets the whole book;
- both ends learn when their link is cut, or made again;
- its neighbours learn when a server is killed.

Nobody else is told that a server was started. It knows all earlier ones, and when it first exchanges updates with one
of them, it brings the entries that the other one lacks, its own among them. So starting a server takes the same few
calls in a cluster of any size. Other changes spread in the same way, with every exchange.

These rules make two things certain. First, both ends of a link that is cut know it before breakConnection returns, and
no older copy can make them forget it. Second, take all servers that can reach each other: whichever of them has the
largest number sees their links exactly as they are, since each change of these links was told to one of them.

Gossip: with whom
-----------------
From its copy each server derives a spanning tree, along which it passes on its news. The idea is that of epidemic
broadcast trees (Leitão et al., 2007), which find their tree by trying. Equal copies give equal trees, so in a full mesh
of n servers news takes n - 1 exchanges each way, and not one for every link. A tree that is out of date does no harm.
Let a server have the largest number, and let its neighbours in its tree know as much as it does. Then they have the
same copy, so they have the same tree, and so on, to the end of that tree, which spans the component. So as long as
somebody lacks something, somebody has a neighbour in its tree to tell. It does tell it, since every change of a copy is
news to a server that holds writes: they may have to go another way now.

To a server without any writes, only its own start is news. It makes itself known to its neighbours in the tree, and
these tell nobody before there is a write to pass on. So starting a server costs the others no more in a large cluster
than in a small one.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Set
from itertools import takewhile
from typing import Any, NamedTuple

MOST_CHILDREN = 64
"""How many children a server has in a spanning tree, at most, as long as others can be their parents. There is a
connection to each, with a thread of its own."""


# -- graphs ------------------------------------------------------------------------------------------------

Graph = Mapping[int, Set[int]]
"""Server id -> ids of its neighbours. The graph is symmetric: each end of a link has the other as a neighbour."""


class SpanningTree(NamedTuple):
    """A spanning tree of one component."""

    root: int
    parents: dict[int, int]
    """Every server except the root -> the neighbour that is one hop nearer to the root."""
    levels: list[list[int]]
    """The servers by depth, each level sorted by id; the first level contains only the root."""

    def level(self, depth: int) -> list[int]:
        """The servers that are *depth* hops from the root; none if the tree is not that deep."""
        return self.levels[depth] if depth < len(self.levels) else []

    def children(self) -> dict[int, list[int]]:
        """Server -> its children, sorted by id; servers without children are left out."""
        children: dict[int, list[int]] = {}
        for child, parent in sorted(self.parents.items()):
            children.setdefault(parent, []).append(child)
        return children


def spanning_tree(graph: Graph, root: int) -> SpanningTree:
    """The breadth-first tree from *root*, in which every server is as near to the root as the links allow.

    But a server with more than `MOST_CHILDREN` neighbours takes only so many at first. Once these have taken what they
    can of the others, it takes the rest. So a server is at most twice as far from the root as it has to be.

    Of several possible parents the one with the lowest id is chosen, so equal graphs give equal trees.
    """
    parents: dict[int, int] = {}
    depths = {root: 0}
    rest = {*graph} - {root}
    level, full = [root], list[int]()
    while rest and (level or full):
        children: list[int] = []
        left: list[int] = []
        for parent in (*level, *full):
            free = sorted(graph[parent] & rest) if rest else []
            if len(free) > MOST_CHILDREN and parent not in full:
                left.append(parent)
                del free[MOST_CHILDREN:]
            for child in free:
                parents[child], depths[child] = parent, depths[parent] + 1
            rest.difference_update(free)
            children += free
        level, full = sorted(children), left
    levels: list[list[int]] = [[] for _ in range(max(depths.values()) + 1)]
    for server, depth in sorted(depths.items()):
        levels[depth].append(server)
    return SpanningTree(root, parents, levels)


def reachable(graph: Graph, start: int) -> set[int]:
    """All servers that *start* can reach over any number of hops, including itself."""
    rest, frontier = {*graph} - {start}, [start]
    while rest and frontier:
        found = graph[frontier.pop()] & rest
        rest -= found
        frontier += found
    return {*graph} - rest


def components(graph: Graph) -> list[set[int]]:
    """The sets of servers that can reach each other, sorted by the lowest id in each."""
    found: list[set[int]] = []
    rest = set(graph)
    while rest:
        component = reachable(graph, min(rest))
        found.append(component)
        rest -= component
    return found


def centre(graph: Graph, start: int) -> int:
    """A server in the middle of *start*'s component, so that a breadth-first tree from there is shallow.

    It is the middle of a long path, found by two breadth-first searches. In a tree this is a longest path and the
    result is exact; in other graphs it is an approximation. Where *start* is linked to all others, it is *start*.
    """
    if len(graph[start]) == len(graph) - 1:
        return start
    end = spanning_tree(graph, start).levels[-1][0]
    tree = spanning_tree(graph, end)
    middle = tree.levels[-1][0]
    for _ in range((len(tree.levels) - 1) // 2):
        middle = tree.parents[middle]
    return middle


# -- the book of links, and its copies ---------------------------------------------------------------------


class Entry(NamedTuple):
    """What the book says of one server."""

    server: int
    number: int
    """That of the latest change of this entry."""
    started: int
    """The number of the change by which the server was started; 0 if it has been killed since."""
    address: str
    """Where it answers."""
    cuts: tuple[int, ...]
    """The servers that it was cut from, and that were started before it. (Those that have been started again since are
    later ones now, so they do not count.)"""


ENTRIES = list[tuple[int, int, int, str, list[int]]]
"""The hint for `validation.checker` by which entries are checked that another process has sent."""


class Links(Mapping[int, Set[int]]):
    """The book of links, or a copy of it. It is also a `Graph`: running server -> its neighbours."""

    def __init__(self) -> None:
        self.number = 0
        """That of the latest change."""
        self._entries: dict[int, Entry] = {}  # by server; the latest change comes last
        self._running: set[int] = set()
        self._cut: dict[int, set[int]] | None = None  # running server -> all that it is cut from; None if not known yet
        self._trees: dict[int, SpanningTree] = {}  # running server -> what `tree` has returned since the last change

    def _write(self, entry: Entry) -> None:
        self._entries.pop(entry.server, None)
        self._entries[entry.server] = entry
        self.number = entry.number
        (self._running.add if entry.started else self._running.discard)(entry.server)
        self._cut = None
        self._trees.clear()

    # -- changes, which only the master makes --------------------------------------------------------------

    def start(self, server: int, address: str, cuts: Iterable[int] = ()) -> None:
        """Add a server, which is linked to all that run, but for those in *cuts*."""
        self._write(Entry(server, self.number + 1, self.number + 1, address, tuple(cuts)))

    def kill(self, server: int) -> None:
        """Remove a running server and its links."""
        self._write(Entry(server, self.number + 1, 0, "", ()))

    def cut(self, one: int, other: int) -> None:
        """Remove the link between two servers."""
        earlier, later = self._in_order(one, other)
        self._write(later._replace(number=self.number + 1, cuts=(*later.cuts, earlier.server)))

    def restore(self, one: int, other: int) -> None:
        """Make the link between two running servers that were cut from each other."""
        earlier, later = self._in_order(one, other)
        cuts = tuple(server for server in later.cuts if server != earlier.server)
        self._write(later._replace(number=self.number + 1, cuts=cuts))

    # -- copies --------------------------------------------------------------------------------------------

    def since(self, number: int) -> list[Entry]:
        """The entries that a copy with this number lacks, in the order of their changes."""
        return [*takewhile(lambda entry: entry.number > number, reversed(self._entries.values()))][::-1]

    def learn(self, entries: Iterable[Any]) -> bool:
        """Bring this copy up to date by what `since` has returned elsewhere; returns whether it lacked any of it."""
        before = self.number
        for server, number, started, address, cuts in entries:
            if number > self.number:
                self._write(Entry(server, number, started, address, tuple(cuts)))
        return self.number > before

    # -- questions -----------------------------------------------------------------------------------------

    def started(self, server: int) -> int:
        """The number of the change by which a server was started; 0 if it does not run."""
        return self._entries[server].started if server in self._running else 0

    def address(self, server: int) -> str:
        """Where a running server answers."""
        return self._entries[server].address

    def are_linked(self, one: int, other: int) -> bool:
        """Whether there is a link between these two."""
        if one == other or one not in self._running or other not in self._running:
            return False
        earlier, later = self._in_order(one, other)
        return earlier.server not in later.cuts

    def _in_order(self, one: int, other: int) -> tuple[Entry, Entry]:
        """The entries of two servers, that of the later one last."""
        first, second = self._entries[one], self._entries[other]
        return (first, second) if first.started < second.started else (second, first)

    def __getitem__(self, server: int) -> Set[int]:
        """The neighbours of a running server."""
        if server not in self._running:
            raise KeyError(server)
        if self._cut is None:
            self._cut = self._all_cuts()
        return self._running.difference(self._cut.get(server, ()), (server,))

    def _all_cuts(self) -> dict[int, set[int]]:
        found: dict[int, set[int]] = {}
        for later in self._entries.values():
            for server in later.cuts:
                if 0 < self.started(server) < later.started:
                    found.setdefault(later.server, set()).add(server)
                    found.setdefault(server, set()).add(later.server)
        return found

    def __iter__(self) -> Iterator[int]:
        return iter(self._running)

    def __len__(self) -> int:
        return len(self._running)

    def __contains__(self, server: object) -> bool:
        return server in self._running

    def tree(self, server: int) -> SpanningTree:
        """The spanning tree of a running server's component, from a server in its middle."""
        if server not in self._trees:
            tree = spanning_tree(self, centre(self, min(reachable(self, server))))
            self._trees.update(dict.fromkeys((tree.root, *tree.parents), tree))
        return self._trees[server]


class Router:
    """What one server knows of the links, and what follows from that."""

    def __init__(self, server: int) -> None:
        self.server = server
        self.links = Links()
        """Its copy of the book."""

    @property
    def neighbours(self) -> Set[int]:
        """The servers that this one has a link to, but for those that were started later and have not told it yet."""
        return self.links.get(self.server, frozenset())

    def reachable(self) -> set[int]:
        """The servers that this one can reach, as far as it knows, including itself."""
        return reachable(self.links, self.server) if self.server in self.links else {self.server}

    def tree_neighbours(self) -> set[int]:
        """The neighbours to which news has to be passed on, so that it reaches everybody."""
        if self.server not in self.links:
            return set()
        parents = self.links.tree(self.server).parents
        children = {child for child, parent in parents.items() if parent == self.server}
        return children | {parents[self.server]} if self.server in parents else children
