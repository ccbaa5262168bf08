"""Say where the write was that a get has missed, and what kept it from the servers that were asked.

For ERR_DEP, that is the write that the session required. A later write to the key would also satisfy the session, and
is always named as such, with its own obstacles. For a stale read, it is the key's last put.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from base.system.display import capital, listed

Cite = Callable[[str], str]
"""Formats the location of a line for a sentence."""

_NOT_CAUGHT_UP = "had not yet caught up by gossip or stabilize"
_NO_GOSSIP = "gossip was off, so only a command such as stabilize could copy writes"


def line_of(where: str) -> str:
    """Strip the file name from a location such as "FILE: line 12"."""
    return where.rpartition(": ")[2]


def cite_from(get: str, where: str, is_prompt: bool = False) -> str:
    """Format the location *where*, with its source unless that is also the source of the get at *get*."""
    source, _, line = where.rpartition(": ")
    if source == get.rpartition(": ")[0]:
        return line
    if not source and is_prompt:
        return f"{line}, typed at the prompt"
    return f"{line} of {source or 'standard input'}"


def in_line(where: str, cite: Cite = line_of) -> str:
    """Format a location as " in line 12", or as nothing if it is unknown."""
    return f" in {cite(where)}" if where else ""


class HeldWrite(NamedTuple):
    """A write that a server held for a key. *author* (a client id) and *where* may be unknown."""

    value: str
    timestamp: int
    author: int | None = None
    where: str = ""
    or_later: bool = False
    """Whether the server may have received a later write instead."""

    def with_author(self, cite: Cite) -> str:
        """Format the write as in "red (by client 5 in line 4)"."""
        if self.author is None:
            return self.value
        return f"{self.value} (by client {self.author}{in_line(self.where, cite)})"


class Outage(NamedTuple):
    """Why a server is down: it was killed by the command at *where*, or it died."""

    killed: bool = False
    where: str = ""

    def __str__(self) -> str:
        return "had been killed" if self.killed else "had died"


class DataLoss(NamedTuple):
    """A restart, by the command at *where*, after which a server no longer had its winner of a key."""

    write: HeldWrite
    where: str


@dataclass(slots=True)
class Whereabouts:
    """The servers, by id, whose winner was the required write or a later one."""

    running: dict[int, HeldWrite] = field(default_factory=dict)
    as_sibling: Collection[int] = ()
    """The running servers that kept the required write as a sibling of a later one."""
    down: dict[int, tuple[HeldWrite, Outage]] = field(default_factory=dict)
    lost: dict[int, DataLoss] = field(default_factory=dict)
    """Servers that restarted without such a write, and have not received one since."""
    partitions: Sequence[Collection[int]] = ()
    unresponsive: Collection[int] = ()
    unknown: Collection[int] = ()
    """Stopped servers that may have received such a write unnoticed."""
    is_any_down: bool = False
    has_gossip: bool = True
    """False if background gossip was off or paused."""
    was_delivered: bool = False
    """Whether such a write is known to have reached a server that was asked, before the get and after any data loss."""


class Wanted(NamedTuple):
    """The write that a get has missed, and the words for it and for a later one."""

    timestamp: int
    name: str = "the write"
    remark_on_later: str = ""


def locate_dependency(found: Whereabouts, key: str, required: int, asked: Sequence[int], cite: Cite) -> Iterator[str]:
    """Yield the sentences of `locate`, and say which servers would have satisfied a session under last-writer-wins."""
    if found.running:
        them = "it" if len(found.running) == 1 else "them"
        servers = list_servers(found.running)
        yield f"At that moment, {servers} could have answered, but the client was not connected to {them}."
        if not (found.as_sibling or found.unresponsive) and all(w.timestamp > required for w in found.running.values()):
            yield "No running server had the write itself."
    elif not found.unresponsive:
        yield "At that moment, no running server could have answered."
    yield from locate(found, Wanted(required, remark_on_later=" that would also do"), asked, cite)
    if found.lost and not (found.running or found.is_any_down or found.unresponsive):
        yield f"No server has the write any more, so this client gets ERR_DEP until {key} is written again."


def locate(found: Whereabouts, wanted: Wanted, asked: Sequence[int], cite: Cite) -> Iterator[str]:
    """Yield the sentences about the wanted write, and then those about later writes."""
    holders = [*_describe_running(found, wanted, asked, cite), *_describe_absent(found, wanted, cite)]
    yield from (sentence for _, sentence in sorted(holders, key=lambda pair: pair[0]))
    for servers, state in ((found.unresponsive, "unresponsive"), (found.unknown, "down")):
        if servers:
            verb = "was" if len(servers) == 1 else "were"
            yield f"{capital(list_servers(servers))} {verb} {state}, and may or may not have had {wanted.name}."


def _describe_running(
    found: Whereabouts, wanted: Wanted, asked: Sequence[int], cite: Cite
) -> Iterator[tuple[int, str]]:
    """Describe the running holders, each after a timestamp to sort by. Those in the same situation share a sentence."""
    reaching: dict[int, tuple[int, ...]] = {}  # server -> the servers that were asked and could reach it
    for partition in found.partitions:
        reaching |= dict.fromkeys(partition, tuple(server for server in asked if server in partition))
    groups: dict[tuple[HeldWrite, bool, tuple[int, ...]], list[int]] = defaultdict(list)
    for server, write in sorted(found.running.items()):
        groups[write, server in found.as_sibling, reaching.get(server, ())].append(server)
    for (write, has_sibling, near), servers in groups.items():
        if write.timestamp == wanted.timestamp:
            what = wanted.name
        elif has_sibling:
            what = f"{wanted.name}, as a sibling of a later one{wanted.remark_on_later}: {write.with_author(cite)}"
        else:
            what = f"a later write{wanted.remark_on_later}: {write.with_author(cite)}"
        sentences = [f"{capital(list_servers(servers))} had {what}."]
        holders = "that server" if len(servers) == 1 else "those servers"
        if separated := [server for server in asked if server not in near]:
            sentences.append(f"A network partition separated {list_servers(separated)} from {holders}.")
        if near:
            obstacle = _NOT_CAUGHT_UP if found.has_gossip else _NO_GOSSIP
            sentences.append(f"{capital(list_servers(near))} could reach {holders}, but {obstacle}.")
        yield wanted.timestamp if has_sibling else write.timestamp, " ".join(sentences)


def _describe_absent(found: Whereabouts, wanted: Wanted, cite: Cite) -> Iterator[tuple[int, str]]:
    """Describe the servers that were down or had lost their copy, each after a timestamp to sort by."""

    def describe(server: int, write: HeldWrite, fate: str, where: str, cause: str = "") -> tuple[int, str]:
        if write.or_later:
            what = f"{wanted.name} or a later one"
        elif write.timestamp == wanted.timestamp:
            what = wanted.name
        else:
            what = f"a later write{wanted.remark_on_later}, {write.with_author(cite)}"
        return write.timestamp, f"Server {server} had {what}, but {fate}{f' ({cite(where)})' if where else ''}{cause}."

    for server, (write, outage) in sorted(found.down.items()):
        yield describe(server, write, str(outage), outage.where)
    for server, (write, where) in sorted(found.lost.items()):
        yield describe(server, write, "restarted without it", where, ": data on its disk was lost")


def list_servers(servers: Iterable[int]) -> str:
    """Format ids as in "server 0 and server 2"."""
    return listed(f"server {server}" for server in sorted(servers))
