"""Render the state of a cluster as text tables, for the interactive command `status`."""

import textwrap
from collections.abc import Collection, Iterable, Iterator
from typing import TYPE_CHECKING, NamedTuple

from base.system.display import counted
from vector_clock import Context

if TYPE_CHECKING:  # importing this needs RPyC, and --help must work without it
    from control.membership import ClientOverview, Overview

MAX_MATRIX_SERVERS = 10
"""Links are drawn as a matrix for up to this many running servers, if it fits. Otherwise they are listed."""

MAX_CLIENT_ROWS = 10
"""Up to this many clients get a row each. With more, identical rows are merged."""

MAX_INLINE_IDS_WIDTH = 12
"""The width of the longest list of ids in a sentence. A longer list is replaced by a count."""

MAX_IDS_WIDTH = 16
"""The width of the id column. A longer list of ids takes several rows."""

MIN_TEXT_WIDTH = 20
"""The narrowest column in which text is wrapped. With less space, the text goes below its row."""

CHANGED = "* has changed since the last status"


class _StatusRow(NamedTuple):
    """The row of a server or client. *cells* are the columns after the process."""

    id: int
    process: str
    state: str
    cells: tuple[str, ...]
    changed: bool


def draw(overview: Overview, width: int, height: int | None = None, before: Overview | None = None) -> list[str]:
    """Return the lines of the status display for a terminal that is *width* columns wide.

    If they would exceed *height*, each server's links are counted instead of listed. Rows that differ from *before*,
    the previously displayed state, are marked.
    """
    if not overview.servers:
        how = "joinServer 0 starts a server, and then joinClient 5 0 a client"
        return wrapped("", f"nothing has been started yet; {how}", width)
    lines = _draw(overview, width, before, counts_links=False)
    if height is not None and len(lines) > height and len(overview.links) > MAX_MATRIX_SERVERS:
        lines = _draw(overview, width, before, counts_links=True)
    return lines


def _draw(overview: Overview, width: int, before: Overview | None, counts_links: bool) -> list[str]:
    partitions = overview.partitions()
    servers = [*_servers(overview, partitions, width, before, counts_links)]
    lines = _table(servers, width)
    if len(partitions) > 1:
        lines += wrapped("partitions: ", " | ".join(_ranges(partition) for partition in partitions), width)
    shapes = _shapes(overview)
    if shapes:
        lines += wrapped("delay, jitter and loss: ", shapes, width)
    clients = [*_clients(overview, before)] if overview.clients else []
    if clients:
        lines += ["", *_table(clients, width)]
    if any(cells[0].startswith("*") for cells in servers + clients):
        lines += wrapped("", CHANGED, width)
    return lines


def _merge_rows(rows: Iterable[_StatusRow], merge: bool) -> Iterator[tuple[str, ...]]:
    """Yield the cells of each row. With *merge*, rows that differ only in id and process become one."""
    groups: dict[tuple[object, ...], list[_StatusRow]] = {}
    for row in rows:
        groups.setdefault((row.state, row.cells, row.changed, None if merge else row.id), []).append(row)
    for first, *others in groups.values():
        for ids in _chunks([first.id, *(row.id for row in others)]):
            yield "*" * first.changed + ids, first.state, "" if others else first.process, *first.cells


def _chunks(ids: list[int]) -> Iterator[str]:
    """Yield ids as ranges, in chunks of at most `MAX_IDS_WIDTH` characters."""
    chunk = ""
    for span in _ranges(ids).split(", "):
        if chunk and len(chunk) + len(span) + 2 > MAX_IDS_WIDTH:
            yield chunk
            chunk = ""
        chunk += ", " * bool(chunk) + span
    yield chunk


# -- servers -----------------------------------------------------------------------------------------------


def _servers(
    overview: Overview, partitions: list[list[int]], width: int, before: Overview | None, counts_links: bool
) -> Iterator[tuple[str, ...]]:
    """Yield the rows of the server table, ordered by partition, with killed servers last."""
    running = [server for partition in partitions for server in partition]
    digits = max(len(str(server)) for server in overview.servers)
    head = _matrix_row("links", [str(server) for server in running], digits)
    as_matrix = len(running) <= MAX_MATRIX_SERVERS and len(head) + len("server  killed  process  ") <= width
    merge = len(overview.servers) > MAX_MATRIX_SERVERS
    yield "server", "state", "process", head if as_matrix else "links", "reaches", "store"
    summary = _summarize(overview)
    previous = _summarize(before) if before is not None else summary
    rows: list[_StatusRow] = []
    for partition in partitions:
        for server in partition:
            links = overview.links[server]
            if as_matrix:
                shown = _matrix_row("", [_mark(server, other, links) for other in running], digits)
            elif counts_links:
                shown = f"{len(links)}"
            else:
                shown = "all others" if links == {*partition} - {server} != set() else _ranges(links) or "none"
            changed = summary[server] != previous.get(server)
            cells = (shown, _describe_reach(server, partition, overview), _describe_store(server, partition, overview))
            rows.append(_StatusRow(server, _process(overview, server, overview.servers[server]), "up", cells, changed))
    yield from _merge_rows(rows, merge)
    killed = [server for server, pid in sorted(overview.servers.items()) if pid is None]
    rows = [
        _StatusRow(server, "", "killed", ("", "", ""), summary[server] != previous.get(server)) for server in killed
    ]
    yield from _merge_rows(rows, merge)


def _summarize(overview: Overview) -> dict[int, tuple[object, ...]]:
    """Return the displayed facts about each server, for detecting changes."""
    summary: dict[int, tuple[object, ...]] = dict.fromkeys(overview.servers, ())
    for partition in overview.partitions():
        for server in partition:
            facts = _describe_reach(server, partition, overview), _describe_store(server, partition, overview)
            summary[server] = overview.servers[server], overview.links[server], *facts
    return summary


def _process(overview: Overview, node_id: int, pid: int | None) -> str:
    """Format a pid, preceded by its host in a multi-host run."""
    return " ".join([overview.hosts[node_id], str(pid)] if node_id in overview.hosts else [str(pid)])


def _matrix_row(head: str, cells: list[str], digits: int) -> str:
    """Format one line of the link matrix: the header of ids, or a row of marks."""
    return f"{head:5}  " + " ".join(f"{cell:>{digits}}" for cell in cells)


def _mark(server: int, other: int, links: frozenset[int]) -> str:
    if server == other:
        return "\\"
    return "+" if other in links else "."


def _describe_store(server: int, partition: Iterable[int], overview: Overview) -> str:
    """Describe how many writes a server is missing, and which servers could not be compared with it."""
    counts = count_missing(overview, server, partition)
    if counts is None:
        return "unknown: unresponsive"
    unresponsive = overview.links.keys() - overview.contexts.keys()
    missing = _describe_missing(*counts)
    if not unresponsive:
        return missing or "up to date"
    caveat = f"{_ranges_or_count(unresponsive)} {'is' if len(unresponsive) == 1 else 'are'} unresponsive"
    if missing:
        return f"{missing}, perhaps more; {caveat}"
    others = overview.contexts.keys() - {server}
    return f"up to date with {_ranges_or_count(others)}; {caveat}" if others else f"unknown: {caveat}"


def _describe_reach(server: int, partition: Iterable[int], overview: Overview) -> str:
    """Describe which servers a server believes it can reach, including itself."""
    believed = overview.reachable.get(server)
    if believed is None:
        return "unknown"
    return _ranges_or_count(believed) + " (outdated)" * (believed != set(partition))


def _describe_missing(here: int, elsewhere: int) -> str:
    """Describe the counts of missing writes, or return "" if both are zero."""
    if here and elsewhere:
        return f"missing {counted(here, 'write')} from its partition, {elsewhere} from others"
    if here:
        return f"missing {counted(here, 'write')}"
    return f"missing {counted(elsewhere, 'write')} from other partitions" if elsewhere else ""


def _shapes(overview: Overview) -> str:
    """Describe the delay, jitter and loss of links, or return "" if no link is shaped."""
    shapes = [f"{one} and {other}: {shape}" for (one, other), shape in overview.shapes.items()]
    if overview.default_shape:
        others = "all others between servers" if shapes else "all links between servers"
        shapes.append(f"{others}: {overview.default_shape}")
    return "; ".join(shapes)


# -- missing writes --------------------------------------------------------------------------------------


class MissingWrites(NamedTuple):
    """The number of writes that a server is missing: those known in its own partition, and those known only elsewhere.

    Superseded writes count too. Writes known only to unresponsive or killed servers do not.
    """

    here: int
    elsewhere: int


def count_missing(overview: Overview, server: int, partition: Iterable[int]) -> MissingWrites | None:
    """Count the writes that a running server in *partition* is missing, or return None if it is unresponsive."""
    own = overview.contexts.get(server)
    if own is None:
        return None
    reachable = _joined(overview.contexts[other] for other in partition if other in overview.contexts)
    everything = _joined(overview.contexts.values())
    return MissingWrites(reachable.count() - own.count(), everything.count() - reachable.count())


def _joined(contexts: Iterable[Context]) -> Context:
    joined = Context()
    for context in contexts:
        joined.join(context)
    return joined


# -- clients -----------------------------------------------------------------------------------------------


def _clients(overview: Overview, before: Overview | None) -> Iterator[tuple[str, ...]]:
    yield "client", "state", "process", "connections, in order"
    rows: list[_StatusRow] = []
    for client_id, client in sorted(overview.clients.items()):
        changed = before is not None and before.clients.get(client_id) != client
        if client.pid is None:
            rows.append(_StatusRow(client_id, "", "died", ("",), changed))
        else:
            process = _process(overview, client_id, client.pid)
            rows.append(_StatusRow(client_id, process, "up", (_connections(client, overview),), changed))
    yield from _merge_rows(rows, merge=len(rows) > MAX_CLIENT_ROWS)


def _connections(client: ClientOverview, overview: Overview) -> str:
    shown = [
        str(server) if overview.servers[server] is not None else f"{server} (killed)" for server in client.connections
    ]
    return ", ".join(shown) or "none"


# -- text --------------------------------------------------------------------------------------------------


def wrapped(prefix: str, text: str, width: int) -> list[str]:
    """Wrap *text* at spaces, with *prefix* on the first line and a hanging indent of the same width."""
    return textwrap.wrap(
        text,
        width,
        initial_indent=prefix,
        subsequent_indent=" " * len(prefix),
        break_long_words=False,
        break_on_hyphens=False,
    ) or [prefix.rstrip()]


def _table(rows: list[tuple[str, ...]], width: int) -> list[str]:
    """Align rows in columns, with numbers on the right and text on the left.

    Columns that do not fit go below their row, each labelled with its heading.
    """
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    fitting = len(widths)
    while fitting > 3 and sum(widths[:fitting]) + 2 * (fitting - 1) > width:
        needed = sum(widths[: fitting - 1]) + 2 * (fitting - 1)  # the last column may be wrapped
        if fitting == len(widths) and needed + MIN_TEXT_WIDTH <= width:
            break
        fitting -= 1
    lines = []
    for row in rows:
        cells = [
            f"{cell:>{columns}}" if index in (0, 2) else f"{cell:{columns}}"
            for index, (cell, columns) in enumerate(zip(row, widths, strict=True))
        ]
        if fitting == len(cells):
            lines += wrapped("".join(cell + "  " for cell in cells[:-1]), row[-1], width)
            continue
        lines.append("  ".join(cells[:fitting]).rstrip())
        for head, cell in zip(rows[0][fitting:], row[fitting:], strict=True):
            if cell and row is not rows[0]:
                lines += wrapped(" " * (widths[0] + 2), f"{head}: {cell}", width)
    return lines


def _ranges_or_count(ids: Collection[int]) -> str:
    """Format server ids as ranges, or as a count if that would be too long."""
    ranges = _ranges(ids)
    return ranges if len(ranges) <= MAX_INLINE_IDS_WIDTH or len(ids) == 1 else f"{len(ids)} servers"


def _ranges(ids: Iterable[int]) -> str:
    """Format ids as ranges, such as `0-3, 7`."""
    spans: list[list[int]] = []
    for node_id in sorted(ids):
        if spans and node_id == spans[-1][1] + 1:
            spans[-1][1] = node_id
        else:
            spans.append([node_id, node_id])
    return ", ".join(f"{low}" if low == high else f"{low}-{high}" for low, high in spans)
