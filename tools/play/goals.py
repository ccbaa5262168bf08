"""Decide whether an exercise is solved, and which part of it is still missing.

A goal looks at what happened in the cluster, not at the text of the script, so it accepts any keys, values and detours
that the task allows. Each goal is a generator that checks the parts of its task in order, and yields a sentence for
each part that is not done. Only the first is shown.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import product

from checking.outcomes.analysis import outcomes
from formats.commands import CommandName
from formats.text import capital, listed
from protocol.shaping import Shape
from router import find_partitions
from tools.play.lessons import Exercise
from tools.play.live_cluster import Json, held_versions

MAX_SEARCH_STEPS = 5_000
"""Bounds the search for a script's possible outputs, which runs while the page waits."""

NO_REFUSAL = "No get has returned ERR_DEP."

WORD = re.compile(r"\w+")
_FLAG = r"[\U0001f1e6-\U0001f1ff]{2}"
_PICTOGRAPH = r"[\u2300-\u2bff\U0001f000-\U0001faff][\U0001f3fb-\U0001f3ff]?"  # with its skin tone
WORD_OR_EMOJI = re.compile(rf"\w+|{_FLAG}|{_PICTOGRAPH}(?:\ufe0f?\u200d{_PICTOGRAPH})*")


@dataclass
class GoalStep:
    """A successful command, and the state of the running servers after it. A version is the line of its put."""

    line: int
    text: str
    name: CommandName
    ids: list[int]
    key: str
    value: str
    server: int | None
    version: int | None
    connections: list[int]
    """The servers of the client that ran the command."""
    links: dict[int, set[int]]
    stores: dict[int, dict[str, int]]
    siblings: dict[tuple[int, str], list[int]]
    """All versions that a server holds, for each server and key."""
    has_used_lossy_link: bool
    """Whether writes crossed a link that loses half of its messages or more."""

    @property
    def is_partitioned(self) -> bool:
        """Whether some running servers cannot reach each other."""
        return len(find_partitions(self.links)) > 1

    def holders(self, write: GoalStep) -> set[int]:
        """Return the running servers that hold the version that a put wrote or a get read."""
        return {server for server in self.links if self.stores.get(server, {}).get(write.key, 0) == write.version}

    def agrees_on(self, key: str, servers: set[int | None]) -> bool:
        """Return whether these servers all show the same version of a key."""
        return len({self.stores.get(server, {}).get(key) for server in servers if server is not None}) == 1


class Attempt:
    """The commands that a student has run so far."""

    def __init__(self, entries: Sequence[Json]) -> None:
        self.steps = list(_steps(entries))
        self.puts = self.named("put")
        self.reads = [get for get in self.named("get") if get.version]
        self.refusals = [
            get for get in self.named("get") if not get.version and entries[get.line - 1]["answer"] == "ERR_DEP"
        ]

    def named(self, name: CommandName) -> list[GoalStep]:
        """Return the steps that ran this command."""
        return [step for step in self.steps if step.name == name]

    def has_won(self, put: GoalStep) -> bool:
        """Return whether a write has been on all running servers at once, and on at least two."""
        return any(len(step.holders(put)) == len(step.links) > 1 for step in self.steps)

    def with_earlier_puts(self, name: CommandName) -> Iterator[tuple[GoalStep, GoalStep]]:
        """Yield each step that ran this command, paired with each earlier put."""
        return ((step, put) for step, put in product(self.named(name), self.puts) if put.line < step.line)


def _steps(entries: Sequence[Json]) -> Iterator[GoalStep]:
    servers: dict[int, list[int] | None] = {}
    clients: dict[int, list[int] | None] = {}
    stores: dict[int, dict[str, int]] = {}
    siblings: dict[tuple[int, str], list[int]] = {}
    losses: dict[frozenset[int], float] = {}
    for line, entry in enumerate(entries, 1):
        used_links = []
        for change in entry["changes"]:
            servers |= change.get("servers", {})
            clients |= change.get("clients", {})
            stores = stores | {server: stores.get(server, {}) | new for server, new in change.get("stores", {}).items()}
            siblings = siblings | held_versions(change)
            for ends, shape in change.get("shapes", {}).items():
                losses[frozenset(map(int, ends.split()))] = Shape.parse(shape).loss
            used_links += [frozenset((sender, receiver)) for sender, receiver, _ in change.get("told", ())]
        if entry["type"] == "ok":
            yield GoalStep(
                line=line,
                text=entry["text"],
                name=entry["f"],
                ids=entry["ids"],
                key=entry.get("key", ""),
                value=entry.get("value", ""),
                server=entry.get("server"),
                version=entry.get("version"),
                connections=(clients.get(entry["ids"][0]) or []) if entry["ids"] else [],
                links={server: set(links) for server, links in servers.items() if links is not None},
                stores=stores,
                siblings=siblings,
                has_used_lossy_link=any(losses.get(link, 0) >= 0.5 for link in used_links),
            )


def _relay_then_partition(attempt: Attempt) -> Iterator[str]:
    def is_relay(step: GoalStep) -> bool:
        return step.links.get(1) == step.links.get(2) == {0}

    relayed = [
        get
        for get, put in attempt.with_earlier_puts("get")
        if (put.server, get.server, get.version) == (1, 2, put.version) and 1 not in get.links[2]
    ]
    if not relayed and not any(map(is_relay, attempt.steps)):
        yield "Servers 1 and 2 must be linked to server 0, but not to each other."
    if not any(put.server == 1 for put in attempt.puts):
        yield "No value has been written at server 1."
    if not relayed:
        yield "No get at server 2 has read the value from server 1 while their direct link was cut."
    alone = [step for step in attempt.steps if 0 not in step.links and {1, 2} <= step.links.keys()]
    if not alone:
        yield "Server 0 has not been killed while servers 1 and 2 are running."
    if not any(
        step in alone and len(step.holders(put) & {1, 2}) == 1 for step, put in attempt.with_earlier_puts("stabilize")
    ):
        yield "With server 0 dead, no new value has stayed on one server after stabilize."


def _rivals(attempt: Attempt, put: GoalStep) -> list[GoalStep]:
    """Return the writes to the same key that other servers accepted during the same partition.

    A partition counts as healed once the two servers agree on the key, not when a link is up but carries nothing.
    """
    others = [other for other in attempt.puts if other.key == put.key and other.server != put.server]
    healed = {
        server: [step.line for step in attempt.steps if step.agrees_on(put.key, {server, put.server})]
        for server in {other.server for other in others}
    }
    return [
        other
        for other in others
        if bisect_left(healed[other.server], other.line) == bisect_left(healed[other.server], put.line)
        and other.is_partitioned
        and put.is_partitioned
    ]


def _wins_across_partition(attempt: Attempt, puts: list[GoalStep], count: int, name: str) -> Iterator[str]:
    """Check that one of *puts*, which the task calls *name*, has won against *count* rivals."""
    if not any(step.is_partitioned for step in attempt.steps):
        yield "The servers have not been partitioned."
    if not any(len(_rivals(attempt, put)) >= count for put in puts):
        times = "once on each side" if count == 1 else "twice on one side and once on the other"
        yield f"No key has been written {times} during the same partition."
    later = [put for put in puts if sum(rival.line < put.line for rival in _rivals(attempt, put)) >= count]
    if any(map(attempt.has_won, later)):
        return
    if any(_rivals(attempt, put)[-1].line < put.line for put in later):
        yield f"{capital(name)} is not on both servers."
    else:
        yield f"{capital(name)} loses: the other side wrote later."


def _server_0_wins(attempt: Attempt) -> Iterator[str]:
    puts = [put for put in attempt.puts if put.server == 0]
    return _wins_across_partition(attempt, puts, 1, "the value written at server 0")


def _single_write_wins(attempt: Attempt) -> Iterator[str]:
    return _wins_across_partition(attempt, attempt.puts, 2, "the single write")


def _refused_then_answered(attempt: Attempt) -> Iterator[str]:
    if not attempt.refusals:
        yield NO_REFUSAL
    reads = [
        read
        for refusal, read in product(attempt.refusals, attempt.reads)
        if (refusal.ids, refusal.key) == (read.ids, read.key)
        and refusal.line < read.line
        and read.server in refusal.connections
    ]
    if not reads:
        yield "The server that was behind has not given the same client a value for that key."
    if not any(put.server == read.server and put.version == read.version for put, read in product(attempt.puts, reads)):
        yield "The value that the client read was copied from another server. Find a way without stabilize or gossip."


def _two_sessions_differ(attempt: Attempt) -> Iterator[str]:
    if not attempt.refusals:
        yield NO_REFUSAL
    pairs = [
        (refusal, read)
        for refusal, read in product(attempt.refusals, attempt.reads)
        if refusal.ids != read.ids and refusal.key == read.key and read.server in refusal.connections
    ]
    if not pairs:
        yield "No other client has read a value of that key from the server that was behind."
    if not any(read.server in refusal.holders(read) for refusal, read in pairs):
        yield "The server's value changed between the two gets. It must hold the same value for both."


def _overwrite_elsewhere(attempt: Attempt) -> Iterator[str]:
    authors = {put.version: put.ids for put in attempt.puts}
    reads = [read for read in attempt.reads if authors.get(read.version) != read.ids]
    if not reads:
        yield "No client has read a value that the other one wrote."
    overwrites = [
        put
        for read, put in product(reads, attempt.puts)
        if (read.ids, read.key) == (put.ids, put.key)
        and read.line < put.line
        and not any(put.server in step.holders(read) for step in attempt.steps)
    ]
    if not overwrites:
        yield "The reader has not overwritten that value at a server that never had it."
    if not any(map(attempt.has_won, overwrites)):
        yield "The new value is not on both servers."


def _possible_items(cart: str) -> set[str]:
    """Return the words and emoji of a cart."""
    return set(WORD_OR_EMOJI.findall(cart))


def _certain_items(cart: str) -> set[str]:
    """Return the items without the emoji that are next to words, which may only separate or decorate them."""
    return {item for part in cart.split("+") for item in WORD.findall(part) or _possible_items(part)}


def _items_to_keep(carts: list[str]) -> set[str]:
    """Return the items of conflicting carts, or none if one cart has them all."""
    for read_items in (_certain_items, _possible_items):
        items = [read_items(cart) for cart in carts]
        if (union := set[str]().union(*items)) not in items:
            return union
    return set()


def _conflict_resolved(attempt: Attempt) -> Iterator[str]:
    carts = {put.line: put.value for put in attempt.puts}
    items = {line: _possible_items(cart) for line, cart in carts.items()}
    conflicts = {(key, tuple(many)) for step in attempt.steps for (_, key), many in step.siblings.items() if many[1:]}
    if not conflicts:
        yield "No server has held siblings. Write the same key at both servers, and only then stabilize."
    unions = []
    for key, versions in sorted(conflicts):
        if union := _items_to_keep([carts.get(version, "") for version in versions]):
            unions.append((key, max(versions), union))
    if not unions:
        yield "One sibling has all the items of the other. Each cart needs an item of its own: a word or an emoji."
    later = [(put, union) for key, last, union in unions for put in attempt.puts if put.key == key and put.line > last]
    if not later:
        yield "No put has replaced the siblings."
    complete = [put for put, union in later if union <= items[put.line]]
    if not complete:
        put, union = later[-1]
        yield f"The cart in line {put.line} has lost {listed(sorted(union - items[put.line]))}."
    if not any(
        len(step.links) > 1 and all(step.siblings.get((server, put.key)) == [put.line] for server in step.links)
        for step, put in product(attempt.steps, complete)
    ):
        yield "The cart with all the items is not yet the only version on both servers."


def _read_after_restart(attempt: Attempt) -> Iterator[str]:
    if not attempt.puts:
        yield "No value has been written."
    kills = [(kill, put) for kill, put in attempt.with_earlier_puts("killServer") if kill.ids == [put.server]]
    if not kills:
        yield "The server that stored the value has not been killed."
    reads = [
        (kill, read)
        for (kill, put), read in product(kills, attempt.reads)
        if read.version == put.version and kill.line < read.line
    ]
    if not reads:
        yield "The value has not been read back since the kill."
    if not any(read.connections == kill.ids for kill, read in reads):
        yield "The client that read the value must be connected only to the server that was killed."


def _refused_without_cut(attempt: Attempt) -> Iterator[str]:
    cuts = [step for step in attempt.named("breakConnection") if set(step.ids) <= step.stores.keys()]
    if cuts and not any(refusal.line < cuts[0].line for refusal in attempt.refusals):
        yield f"Line {cuts[0].line} cuts a link between two servers. Click the line before it, and go on from there."
    if not attempt.refusals:
        yield NO_REFUSAL


def _star_without_hub(attempt: Attempt) -> Iterator[str]:
    star = {0: {1, 2, 3, 4}, 1: {0}, 2: {0}, 3: {0}, 4: {0}}
    if not any(step.links == star for step in attempt.steps):
        yield "Servers 1 to 4 must each be linked to server 0, and to no other server."
    if not any(step.links.keys() == star[0] for step in attempt.steps):
        yield "No kill has cut server 1 off from the other three, with all four still running."
    if not any(
        step.links.keys() == star[0] and step.holders(put) == {1}
        for step, put in attempt.with_earlier_puts("stabilize")
    ):
        yield "No write has stayed on server 1 alone after stabilize."


def _only_copy_recovered(attempt: Attempt) -> Iterator[str]:
    if not any(kill.ids == [put.server] for kill, put in attempt.with_earlier_puts("killServer")):
        yield "No server has been killed after accepting a write."
    if not any(step.holders(put) == set(step.ids) for step, put in attempt.with_earlier_puts("joinServer")):
        yield "No server has restarted with a write that no other server has."


def _lossy_then_broken(attempt: Attempt) -> Iterator[str]:
    if not any(step.has_used_lossy_link for step in attempt.steps):
        yield "No write has crossed a link with 50% loss. To make one, type `shapeConnection 0 1 20ms 5ms 50%`."
    if not any(0 < len(step.holders(put)) < len(step.links) for step, put in attempt.with_earlier_puts("stabilize")):
        yield "No write has stayed on one side of a broken link after stabilize."


def _stays_in_pair(attempt: Attempt) -> Iterator[str]:
    split = [step for step in attempt.steps if [len(part) for part in find_partitions(step.links)] == [2, 2]]
    if not split:
        yield "The servers have not been split into two pairs."
    if not any(step in split and len(step.holders(put)) == 2 for step, put in attempt.with_earlier_puts("stabilize")):
        yield "No write has stayed within one pair after stabilize."


def _only_output(expected: str, attempt: Attempt) -> Iterator[str]:
    """Check that client 6's latest read after client 5's write has one possible answer, even with gossip."""
    gets = [
        get
        for get, put in attempt.with_earlier_puts("get")
        if (put.ids, put.key, get.ids, get.key) == ([5], "k", [6], "k")
    ]
    if not gets:
        yield "The script needs `put 5 k v` and, after it, `get 6 k`, and both must succeed."
        return
    before = [step for step in attempt.steps if step.line < gets[-1].line and step.name not in ("get", "printStore")]
    script = "".join(f"{step.text}\n" for step in (*before, gets[-1]))
    possible = outcomes(script.encode(), limit=2, steps=MAX_SEARCH_STEPS)
    for other in sorted(possible.stdouts - {f"{expected}\n".encode()}):
        yield f"The get in line {gets[-1].line} can print {other.decode().strip()}. Click a line to go on from there."
    if not possible.is_complete:
        yield "The script is too long to list its possible outputs. One added command is enough."


GOALS: dict[str, list[Callable[[Attempt], Iterator[str]]]] = {
    "1-partition": [_relay_then_partition, _server_0_wins],
    "2-sessions": [_refused_then_answered, _two_sessions_differ],
    "shopping-cart": [_conflict_resolved],
    "3-concurrent-writes": [_single_write_wins, _overwrite_elsewhere],
    "4-revival": [_read_after_restart, _refused_without_cut],
    "5-chain": [_star_without_hub],
    "6-lost-disk": [_only_copy_recovered],
    "7-slow-links": [_lossy_then_broken],
    "8-rumours": [_stays_in_pair],
    "9-outcomes": [partial(_only_output, "k:ERR_KEY"), partial(_only_output, "k:v")],
}
"""The goals of each lesson's exercises, in order."""


def find_missing_part(exercise: Exercise, entries: Sequence[Json]) -> str | None:
    """Describe the first part of an exercise that a script's executed entries have not done, or return None."""
    return next(GOALS[exercise.lesson][exercise.number](Attempt(entries)), None)
