"""Explain the answer to a get in plain sentences.

`explain` turns a `GetFacts` record into sentences. A running master fills that record with `SessionTracker`
(tracker.py), and a report fills it from the traces of all processes (tools/report/explanations.py).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from base.formats.commands import Command
from base.formats.omissions import abridged
from base.system.display import SHOWN_BYTES, capital, listed, shown
from control.why.whereabouts import Cite, HeldWrite, Whereabouts, in_line, line_of, locate

MAX_LOSERS = 5
"""The number of an answer's siblings that are listed."""


class Dependency(NamedTuple):
    """The newest write to a key that a session has seen, and the line in which it first wrote or read it."""

    value: str
    timestamp: int
    is_own: bool
    where: str


@dataclass(slots=True)
class GetFacts:
    """What is known about one get. Servers and clients are given by id."""

    client: int
    key: str
    dependency: Dependency | None
    asked: Sequence[tuple[int, HeldWrite | None]]
    """The servers that the client tried, in order, and the write that each held."""
    gossiped_from: int | None = None
    """The server that accepted the put of the answer, if only background gossip can have brought it from there."""
    cite: Cite = line_of
    interrupted: Sequence[tuple[Command, str]] = ()
    """The client's later puts and gets of the key whose outcome is unknown, each with its location."""
    losers: Sequence[HeldWrite] = ()
    """The other siblings of the answer."""
    is_err_dep: bool = False
    whereabouts: Whereabouts | None = None
    """For ERR_DEP, the servers that could have answered, if known."""


def explain(facts: GetFacts) -> Iterator[str]:
    """Yield what the session required, what each server held and, for ERR_DEP, where the required write was."""
    if facts.dependency is not None:
        verb, guarantee = ("wrote", "Read Your Writes") if facts.dependency.is_own else ("read", "Monotonic Reads")
        where = in_line(facts.dependency.where, facts.cite)
        yield (
            f"Client {facts.client} {verb} {facts.key} = {facts.dependency.value}{where}. "
            f"It must never read an older value ({guarantee})."
        )
    elif not facts.interrupted:
        yield describe_unconstrained(f"client {facts.client}", facts.key)
    for command, where in facts.interrupted:
        yield (
            f"Ctrl-C interrupted {shown(command.line)}{in_line(where, facts.cite)}. "
            "If that took effect, the client must never read an older value than it wrote or read there."
        )
    asked = [server for server, _ in facts.asked]
    for server, write in facts.asked:
        yield f"Server {server} {_describe_held(write, facts, is_rejected=facts.is_err_dep or server != asked[-1])}."
    if facts.gossiped_from is not None:
        yield (
            f"That write could not have come from server {facts.gossiped_from} without background gossip, "
            "so the answer depends on timing."
        )
    if facts.losers and (winner := facts.asked[-1][1]):
        losers = abridged([write.with_author(facts.cite) for write in facts.losers], MAX_LOSERS, mark="{}")
        yield f"The key is in conflict: server {asked[-1]} also holds {listed(losers)}."
        yield (
            f"These writes are concurrent, so none has replaced another. {winner.value} wins because it "
            "has the latest timestamp, and the next put there replaces them all."
        )
    if facts.whereabouts and facts.dependency:
        yield from locate(facts.whereabouts, facts.key, facts.dependency.timestamp, asked, facts.cite)


def describe_unconstrained(client: str, key: str) -> str:
    """Say that no session guarantee constrains a get."""
    return f"{capital(client)} had not read or written {key} before, so its session accepts any answer."


def _describe_held(write: HeldWrite | None, facts: GetFacts, is_rejected: bool) -> str:
    required = facts.dependency
    if write is None:
        return "had no value for the key" + (", which counts as older than any value" if is_rejected else ": ERR_KEY")
    held = f"had {write.value}"
    if write.author is not None:
        held += f", written by client {write.author}{in_line(write.where, facts.cite)}"
    if required is None or facts.interrupted:
        return held
    if write.timestamp < required.timestamp:
        return f"{held}. That write has an earlier timestamp, so the client must not read it"
    if is_rejected:
        return f"was out of date at the time, but has since received {write.value} by gossip"
    if write.timestamp == required.timestamp:
        return f"{held}. That is the write that the client had already seen"
    return f"{held}. That write has a later timestamp, so the client may read it"


def format_value(value: bytes, limit: int = SHOWN_BYTES) -> str:
    """Format up to *limit* bytes of a value on one line, quoted if it is empty, has a newline or outer whitespace."""
    is_plain = value and b"\n" not in value and value[0] not in b" \t" and value[-1] not in b" \t"
    return shown(value, limit) if is_plain else _quote(value, limit)


def format_key(key: bytes) -> str:
    """Format a key on one line, in quotes unless it is a single word."""
    return _quote(key) if b" " in key or b"\t" in key else format_value(key)


def _quote(data: bytes, limit: int = SHOWN_BYTES) -> str:
    return '"' + shown(data, limit).replace("\t", r"\t") + '"'
