r"""The network topology: which servers are linked, and which neighbours each one gossips with.

This module does no I/O. node/protocol/gossip_timer.py decides when to gossip.

The membership table
--------------------
The links between servers form an undirected graph, which only the master changes. Servers that can reach each other
over any number of links form a *partition*.

Two servers are linked unless their link has been cut since the later one joined. So the master's *membership table*
needs just one entry per server: when it joined, its address, and the earlier servers that it is cut from. Every change
increments the table's *epoch*, and each entry records the epoch of its last change:

    command               epoch   changed entry
    joinServer 0            1     server 0: joined at 1
    joinServer 1            2     server 1: joined at 2
    joinServer 2            3     server 2: joined at 3
    breakConnection 0 2     4     server 2: joined at 3, cut from 0   (recorded for the later server)

Every server has a copy of the table. A copy at epoch n is exactly the master's table after change n. It catches up by
fetching the entries with later epochs, from the master or from any other copy.

The master sends a change only to the servers that need it immediately:

- a joining server gets the whole table;
- both ends of a link are notified when it is cut or restored;
- the neighbours of a killed server are notified.

So both ends know about a cut before breakConnection returns, and no older copy can undo it. Everything else spreads
with gossip. In particular, a new server introduces itself, so a join takes the master the same few calls in a cluster
of any size.

Gossip partners
---------------
A server forwards updates to its *partners*. One with at most `FEW_NEIGHBOURS` neighbours takes them all, so a small
partition uses every link, and gossip finds a healthy path if there is one.

In a full mesh of n servers that would cost n * n messages. A server with more neighbours therefore takes only those in
the *overlay*, which it derives from its copy of the table. Equal copies give equal overlays. An overlay has fewer than
2n links, of two kinds:

- a spanning tree of the partition;
- for each server, *bypass links* that reconnect the pieces into which the tree falls without that server.

For example, in a full mesh of five servers, if a server could have only two children:

        0          the tree:         0-1  0-2  1-3  1-4
       / \         bypassing 0:      1-2
      1   2        bypassing 1:      3-0  3-4
     / \
    3   4

So if any one server or link fails, the overlay still connects all servers that the remaining links connect.

Copies may be stale, and their overlays may disagree. node/protocol/gossip.py has the rules that make gossip converge
anyway.
"""

from collections.abc import Iterable, Iterator, Mapping, Set
from itertools import takewhile
from typing import NamedTuple

MAX_CHILDREN = 64
"""The fan-out limit of a spanning tree, while other parents are available. Each child costs a socket and a thread."""

FEW_NEIGHBOURS = 9
"""A server with at most this many neighbours gossips with all of them, as in any partition of up to 10 servers."""


# -- graphs ------------------------------------------------------------------------------------------------

Graph = Mapping[int, Set[int]]
"""Server id -> ids of its neighbours. The graph is symmetric: each end of a link has the other as a neighbour."""


class SpanningTree(NamedTuple):
    """A spanning tree of one partition."""

    root: int
    parents: dict[int, int]
    """Every server except the root -> the neighbour that is one hop nearer to the root."""
    levels: list[list[int]]
    """The servers by depth, each level sorted by id; the first level contains only the root."""

    def level(self, depth: int) -> list[int]:
        """Return the servers that are *depth* hops from the root, or none if the tree is not that deep."""
        return self.levels[depth] if depth < len(self.levels) else []

    def children(self) -> dict[int, list[int]]:
        """Return the sorted children of each server that has any."""
        children: dict[int, list[int]] = {}
        for child, parent in sorted(self.parents.items()):
            children.setdefault(parent, []).append(child)
        return children


def spanning_tree(graph: Graph, root: int) -> SpanningTree:
    """Build the breadth-first spanning tree from *root*.

    A server adopts at most `MAX_CHILDREN` children at first, and its remaining neighbours only if the next level has
    not adopted them. This at most doubles a server's distance from the root.

    Ties go to the parent with the lowest id, so equal graphs give equal trees.
    """
    parents: dict[int, int] = {}
    depths = {root: 0}
    unvisited = {*graph} - {root}
    level, full = [root], list[int]()
    while unvisited and (level or full):
        children: list[int] = []
        left: list[int] = []
        for parent in (*level, *full):
            free = sorted(graph[parent] & unvisited) if unvisited else []
            if len(free) > MAX_CHILDREN and parent not in full:
                left.append(parent)
                del free[MAX_CHILDREN:]
            for child in free:
                parents[child], depths[child] = parent, depths[parent] + 1
            unvisited.difference_update(free)
            children += free
        level, full = sorted(children), left
    levels: list[list[int]] = [[] for _ in range(max(depths.values()) + 1)]
    for server, depth in sorted(depths.items()):
        levels[depth].append(server)
    return SpanningTree(root, parents, levels)


def reachable(graph: Graph, start: int) -> set[int]:
    """Return all servers that *start* can reach over any number of hops, including itself."""
    unvisited, frontier = {*graph} - {start}, [start]
    while unvisited and frontier:
        found = graph[frontier.pop()] & unvisited
        unvisited -= found
        frontier += found
    return {*graph} - unvisited


def find_partitions(graph: Graph) -> list[set[int]]:
    """Return the connected components of the graph, ordered by their lowest server id."""
    found: list[set[int]] = []
    unvisited = set(graph)
    while unvisited:
        partition = reachable(graph, min(unvisited))
        found.append(partition)
        unvisited -= partition
    return found


def centre(graph: Graph, start: int) -> int:
    """Find a server near the centre of *start*'s partition, to be the root of a shallow tree.

    This is the midpoint of a long path found by two breadth-first searches: exact for trees, and approximate for other
    graphs. If *start* is linked to all other servers, it is the result.
    """
    if len(graph[start]) == len(graph) - 1:
        return start
    end = spanning_tree(graph, start).levels[-1][0]
    tree = spanning_tree(graph, end)
    middle = tree.levels[-1][0]
    for _ in range((len(tree.levels) - 1) // 2):
        middle = tree.parents[middle]
    return middle


def gossip_overlay(graph: Graph, server: int) -> Graph:
    """Return the overlay of a server's partition: a shallow spanning tree, and the links that bypass each server."""
    tree = spanning_tree(graph, centre(graph, min(reachable(graph, server))))
    overlay: dict[int, set[int]] = {member: set() for member in (tree.root, *tree.parents)}
    for one, other in (*tree.parents.items(), *_bypass_links(graph, tree)):
        overlay[one].add(other)
        overlay[other].add(one)
    return overlay


def _bypass_links(graph: Graph, tree: SpanningTree) -> Iterator[tuple[int, int]]:
    """For each server, yield the fewest links that reconnect the tree without it, as far as the graph allows.

    Without a server, the tree falls into pieces: one subtree per child, and the rest. Any link between two pieces has
    an end in a subtree, so only those are searched. Servers near the root are tried first, which keeps detours short.
    """
    top_down = [server for level in tree.levels for server in level]
    rank = {server: position for position, server in enumerate(top_down)}
    subtrees = {server: {server} for server in top_down}
    for server in reversed(top_down[1:]):
        subtrees[tree.parents[server]] |= subtrees[server]

    for failed, children in tree.children().items():
        pieces = [subtrees[tree.root] - subtrees[failed], *(subtrees[child].copy() for child in children)]
        piece_of = {server: piece for piece in pieces for server in piece}
        for server in sorted(subtrees[failed] - {failed}, key=rank.__getitem__):
            piece = piece_of[server]
            if len(piece) == len(piece_of):
                break  # the tree is whole again
            for other in sorted(graph[server] - piece - {failed}, key=rank.__getitem__):
                if other not in piece:
                    yield server, other
                    piece |= piece_of[other]
                    piece_of.update(dict.fromkeys(piece_of[other], piece))


# -- the membership table ----------------------------------------------------------------------------------


class TableEntry(NamedTuple):
    """One server's row in the membership table."""

    server: int
    epoch: int
    """The epoch at which this entry last changed."""
    joined_at: int
    """The epoch at which the server joined, or 0 if it has since been killed."""
    address: str
    cuts: tuple[int, ...]
    """The earlier servers that it is cut from. One that has rejoined since is no longer earlier, and is ignored."""


class MembershipTable(Mapping[int, Set[int]]):
    """The master's membership table, or a server's copy of it. Also a `Graph` of the running servers."""

    def __init__(self) -> None:
        self.epoch = 0
        """The number of changes so far."""
        self._entries: dict[int, TableEntry] = {}  # by server; the latest change comes last
        self._running: set[int] = set()
        self._cut: dict[int, set[int]] | None = None  # cache: server -> the servers that it is cut from
        self._overlay: dict[int, Set[int]] = {}  # cache: server -> its neighbours in the overlay

    def _write(self, entry: TableEntry) -> None:
        self._entries.pop(entry.server, None)
        self._entries[entry.server] = entry
        self.epoch = entry.epoch
        (self._running.add if entry.joined_at else self._running.discard)(entry.server)
        self._cut = None
        self._overlay.clear()

    # -- changes, which only the master makes --------------------------------------------------------------

    def start(self, server: int, address: str, cuts: Iterable[int] = ()) -> None:
        """Add a server and link it to all running servers except those in *cuts*."""
        self._write(TableEntry(server, self.epoch + 1, self.epoch + 1, address, tuple(cuts)))

    def kill(self, server: int) -> None:
        """Remove a running server and its links."""
        self._write(TableEntry(server, self.epoch + 1, 0, "", ()))

    def cut(self, one: int, other: int) -> None:
        """Remove the link between two servers."""
        earlier, later = self._in_order(one, other)
        self._write(later._replace(epoch=self.epoch + 1, cuts=(*later.cuts, earlier.server)))

    def restore(self, one: int, other: int) -> None:
        """Restore the link between two running servers."""
        earlier, later = self._in_order(one, other)
        cuts = tuple(server for server in later.cuts if server != earlier.server)
        self._write(later._replace(epoch=self.epoch + 1, cuts=cuts))

    # -- copies --------------------------------------------------------------------------------------------

    def since(self, epoch: int) -> list[TableEntry]:
        """Return the entries that changed after *epoch*, oldest change first."""
        return [*takewhile(lambda entry: entry.epoch > epoch, reversed(self._entries.values()))][::-1]

    def update(self, entries: Iterable[TableEntry]) -> bool:
        """Apply the result of another copy's `since`. Return whether anything was new."""
        before = self.epoch
        for entry in entries:
            if entry.epoch > self.epoch:
                self._write(entry)
        return self.epoch > before

    # -- queries -------------------------------------------------------------------------------------------

    def joined_at(self, server: int) -> int:
        """Return the epoch at which a server joined, or 0 if it is not running."""
        return self._entries[server].joined_at if server in self._running else 0

    def address(self, server: int) -> str:
        """Return the address of a running server."""
        return self._entries[server].address

    def are_linked(self, one: int, other: int) -> bool:
        """Return whether two servers have a direct link."""
        if one == other or one not in self._running or other not in self._running:
            return False
        earlier, later = self._in_order(one, other)
        return earlier.server not in later.cuts

    def _in_order(self, one: int, other: int) -> tuple[TableEntry, TableEntry]:
        """Return the entries of two servers in the order in which they joined."""
        first, second = self._entries[one], self._entries[other]
        return (first, second) if first.joined_at < second.joined_at else (second, first)

    def __getitem__(self, server: int) -> Set[int]:
        """Return the neighbours of a running server."""
        if server not in self._running:
            raise KeyError(server)
        if self._cut is None:
            self._cut = self._all_cuts()
        return self._running.difference(self._cut.get(server, ()), (server,))

    def _all_cuts(self) -> dict[int, set[int]]:
        found: dict[int, set[int]] = {}
        for later in self._entries.values():
            for server in later.cuts:
                if 0 < self.joined_at(server) < later.joined_at:
                    found.setdefault(later.server, set()).add(server)
                    found.setdefault(server, set()).add(later.server)
        return found

    def __iter__(self) -> Iterator[int]:
        return iter(self._running)

    def __len__(self) -> int:
        return len(self._running)

    def __contains__(self, server: object) -> bool:
        return server in self._running

    def overlay_neighbours(self, server: int) -> Set[int]:
        """Return a running server's neighbours in the overlay of its partition."""
        if server not in self._overlay:
            self._overlay.update(gossip_overlay(self, server))
        return self._overlay[server]


class Router:
    """One server's view of the topology."""

    def __init__(self, server: int) -> None:
        self.server = server
        self.table = MembershipTable()
        """This server's copy of the membership table, which may be stale."""

    @property
    def neighbours(self) -> Set[int]:
        """The servers linked to this one, except newer ones that it has not heard of yet."""
        return self.table.get(self.server, frozenset())

    def reachable(self) -> set[int]:
        """Return the servers that this one believes it can reach, including itself."""
        return reachable(self.table, self.server) if self.server in self.table else {self.server}

    @property
    def has_few_neighbours(self) -> bool:
        """Whether this server gossips with all its neighbours."""
        return len(self.neighbours) <= FEW_NEIGHBOURS

    def partners(self) -> Set[int]:
        """Return the neighbours to which this server forwards updates."""
        return self.neighbours if self.has_few_neighbours else self.table.overlay_neighbours(self.server)
