"""Explain the answer to a get in plain sentences.

`explain` turns a `GetFacts` record into sentences. A running master fills that record with `SessionTracker`
(tracker.py), and a report fills it from the traces of all processes (tools/report/explanations.py).

A student may have changed the store, so a rule is given as a reason only if the facts agree with it.
"""

import codecs
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import cache
from typing import NamedTuple

from base.diagnostics import debuggers
from base.formats.commands import Command
from base.formats.omissions import abridged
from base.system.display import capital, listed, shown, visible
from control.why import whereabouts
from control.why.whereabouts import Cite, HeldWrite, Wanted, Whereabouts, in_line, line_of, list_servers, locate
from vector_clock import VectorClock, Version, rank

CHUNK_BYTES = 1 << 16
"""How much of a value `format_whole_value` escapes at a time."""

MAX_LOSERS = 5
"""The number of an answer's siblings that are listed."""

ALLOWED = "The guarantees allow this answer: they forbid only a value older than one that the client has seen."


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
    asked: list[tuple[int, HeldWrite | None]]
    """The servers that the client tried, in order, and the write that each held."""
    not_asked: Sequence[int] = ()
    """The client's servers after the one whose answer it accepted."""
    gossiped_from: int | None = None
    """The server that accepted the put of the answer, if only background gossip can have brought it from there."""
    cite: Cite = line_of
    interrupted: Sequence[tuple[Command, str]] = ()
    """The client's later puts and gets of the key whose outcome is unknown, each with its location."""
    losers: Sequence[HeldWrite] = ()
    """The other siblings of the answer."""
    maybe_updated: set[int] = field(default_factory=set)
    """The servers in `asked` whose write may have arrived only after the client had rejected their answer."""
    is_err_dep: bool = False
    missed: HeldWrite | None = None
    """The key's last acknowledged put, if the get returned an earlier write or ERR_KEY."""
    whereabouts: Whereabouts | None = None
    """Where that put was or, for ERR_DEP, the required write. None if unknown."""


def explain(facts: GetFacts) -> Iterator[str]:
    """Yield what the session required, what each server held, and where the write was that the get has missed."""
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
        yield f"Server {server} {_describe_held(server, write, facts, facts.is_err_dep or server != asked[-1])}."
    if facts.gossiped_from is not None:
        yield (
            f"That write could not have come from server {facts.gossiped_from} without background gossip, "
            "so the answer depends on timing."
        )
    if facts.losers and (winner := facts.asked[-1][1]):
        losers = abridged([write.with_author(facts.cite) for write in facts.losers], MAX_LOSERS, mark="{}")
        yield f"The key is in conflict: server {asked[-1]} also holds {listed(losers)}."
        is_latest = _is_last_writer_wins() and all(loser.timestamp < winner.timestamp for loser in facts.losers)
        reason = "because it has the latest timestamp" if is_latest else "under a changed rule"
        yield (
            f"These writes are concurrent, so none has replaced another. {winner.value} wins {reason}, "
            "and the next put there replaces them all."
        )
    if facts.missed:
        yield from _explain_stale_read(facts, facts.missed)
    elif (found := facts.whereabouts) and facts.dependency:
        if found.was_delivered or found.running.keys() & asked:  # nothing had kept it from those servers
            return
        if _is_last_writer_wins():
            yield from whereabouts.locate_dependency(found, facts.key, facts.dependency.timestamp, asked, facts.cite)
        else:
            yield from locate(found, Wanted(facts.dependency.timestamp), asked, facts.cite)


def _explain_stale_read(facts: GetFacts, missed: HeldWrite) -> Iterator[str]:
    (server, answer), found = facts.asked[-1], facts.whereabouts
    last_put = f"last acknowledged put to {facts.key} was {missed.with_author(facts.cite)}"
    if (found and found.was_delivered) or any(loser.timestamp == missed.timestamp for loser in facts.losers):
        yield f"The {last_put}. It had reached server {server}, so under the original rules it would have won."
        return
    yield f"This is a stale read: the {last_put}."
    if found and server in found.running:
        yield f"Server {server} has since caught up by gossip."
    elif found:
        yield from locate(found, Wanted(missed.timestamp, "that put"), [server], facts.cite)
        if holders := found.running.keys() & facts.not_asked:
            yield (
                f"The client was also connected to {list_servers(holders)}, "
                f"but it asked server {server} first and accepted that answer."
            )
    if facts.dependency is None or (answer and answer.timestamp >= facts.dependency.timestamp):
        yield ALLOWED


@cache
def _is_last_writer_wins() -> bool:
    """Return whether the conflict rule in vector_clock.py still compares timestamps first."""
    sample = Version(timestamp=10**18, server=0, incarnation=1, counter=1, past=VectorClock().pack())
    try:
        return bool(rank(sample)[0] == sample.timestamp)
    except Exception as error:  # the original rule raises nothing
        if debuggers.is_quit(error):
            raise
        return False


def describe_unconstrained(client: str, key: str) -> str:
    """Say that no session guarantee constrains a get."""
    return f"{capital(client)} had not read or written {key} before, so its session accepts any answer."


def _describe_held(server: int, write: HeldWrite | None, facts: GetFacts, is_rejected: bool) -> str:
    required = facts.dependency
    changed_rules = f"The client {'rejected' if is_rejected else 'accepted'} that answer under changed rules"
    if write is None:
        if is_rejected:
            return "had no value for the key, which counts as older than any value"
        return "had no value for the key: ERR_KEY" + (f". {changed_rules}" if required else "")
    held = f"had {write.value}"
    if write.author is not None:
        held += f", written by client {write.author}{in_line(write.where, facts.cite)}"
    if required is None or facts.interrupted:
        return held
    is_same, is_earlier = write.timestamp == required.timestamp, write.timestamp < required.timestamp
    if is_same and not is_rejected:
        return f"{held}. That is the write that the client had already seen"
    if not (is_same or _is_last_writer_wins()):
        return f"{held}. {changed_rules}"
    if is_earlier and is_rejected:
        return f"{held}. That write has an earlier timestamp, so the client must not read it"
    if not is_earlier and not is_rejected:
        return f"{held}. That write has a later timestamp, so the client may read it"
    if is_rejected and server in facts.maybe_updated:
        return f"was out of date at the time, but has since received {write.value} by gossip"
    return f"{held}. {changed_rules}"


def format_value(value: bytes) -> str:
    """Format the start of a value on one line, quoted if it is empty, has a newline or outer whitespace."""
    return shown(value) if _is_plain(value) else _quote(value)


def format_whole_value(value: bytes) -> Iterator[str]:
    """Format a value like `format_value`, but all of it. Escaping takes much memory, so yield the text in chunks."""
    quote = "" if _is_plain(value) else '"'
    chunks = (value[start : start + CHUNK_BYTES] for start in range(0, len(value), CHUNK_BYTES))
    yield quote
    for text in codecs.iterdecode(chunks, "utf-8", "backslashreplace"):
        yield visible(text).replace("\n", r"\n").replace("\t", r"\t") if quote else visible(text)
    yield quote


def _is_plain(value: bytes) -> bool:
    return bool(value) and b"\n" not in value and value[0] not in b" \t" and value[-1] not in b" \t"


def format_key(key: bytes) -> str:
    """Format a key on one line, in quotes unless it is a single word."""
    return _quote(key) if b" " in key or b"\t" in key else format_value(key)


def _quote(data: bytes) -> str:
    return '"' + shown(data).replace("\t", r"\t") + '"'
