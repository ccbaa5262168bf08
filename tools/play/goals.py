"""Decide whether an exercise is solved.

A goal looks at what happened in the cluster, not at the text of the script, so it accepts any keys, values and detours
that the task allows.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import product

from checking.outcomes.analysis import outcomes
from protocol.shaping import Shape
from router import find_partitions
from tools.play.lessons import Exercise
from tools.play.live_cluster import Json

MAX_SEARCH_STEPS = 5_000
"""Bounds the search for a script's possible outputs, which runs while the page waits."""


@dataclass
class GoalStep:
    """A successful command, and the state of the running servers after it. A version is the line of its put."""

    line: int
    text: str
    name: str
    ids: list[int]
    key: str
    server: int | None
    version: int | None
    connections: list[int]
    """The servers of the client that ran the command."""
    links: dict[int, set[int]]
    stores: dict[int, dict[str, int]]
    has_used_lossy_link: bool
    """Whether writes crossed a link that loses half of its messages or more."""

    @property
    def is_partitioned(self) -> bool:
        """Whether some running servers cannot reach each other."""
        return len(find_partitions(self.links)) > 1

    def holders(self, write: GoalStep) -> set[int]:
        """Return the running servers that hold the version that a put wrote or a get read."""
        return {server for server in self.links if self.stores.get(server, {}).get(write.key, 0) == write.version}


class Attempt:
    """The commands that a student has run so far."""

    def __init__(self, entries: Sequence[Json]) -> None:
        self.steps = list(_steps(entries))
        self.puts = self.named("put")
        self.reads = [get for get in self.named("get") if get.version]
        self.refusals = [
            get for get in self.named("get") if not get.version and entries[get.line - 1]["answer"] == "ERR_DEP"
        ]

    def named(self, name: str) -> list[GoalStep]:
        """Return the steps that ran this command."""
        return [step for step in self.steps if step.name == name]

    def has_won(self, put: GoalStep) -> bool:
        """Return whether a write has been on all running servers at once, and on at least two."""
        return any(len(step.holders(put)) == len(step.links) > 1 for step in self.steps)

    def with_earlier_puts(self, name: str) -> Iterator[tuple[GoalStep, GoalStep]]:
        """Yield each step that ran this command, paired with each earlier put."""
        return ((step, put) for step, put in product(self.named(name), self.puts) if put.line < step.line)


def _steps(entries: Sequence[Json]) -> Iterator[GoalStep]:
    servers: dict[int, list[int] | None] = {}
    clients: dict[int, list[int] | None] = {}
    stores: dict[int, dict[str, int]] = {}
    losses: dict[frozenset[int], float] = {}
    for line, entry in enumerate(entries, 1):
        used_links = []
        for change in entry["changes"]:
            servers |= change.get("servers", {})
            clients |= change.get("clients", {})
            stores = stores | {server: stores.get(server, {}) | new for server, new in change.get("stores", {}).items()}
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
                server=entry.get("server"),
                version=entry.get("version"),
                connections=(clients.get(entry["ids"][0]) or []) if entry["ids"] else [],
                links={server: set(links) for server, links in servers.items() if links is not None},
                stores=stores,
                has_used_lossy_link=any(losses.get(link, 0) >= 0.5 for link in used_links),
            )


def _relay_then_partition(attempt: Attempt) -> bool:
    is_relayed = any(
        (put.server, get.server, get.version) == (1, 2, put.version) and 1 not in get.links.get(2, ())
        for get, put in attempt.with_earlier_puts("get")
    )
    return is_relayed and any(
        0 not in step.links and {1, 2} <= step.links.keys() and len(step.holders(put) & {1, 2}) == 1
        for step, put in attempt.with_earlier_puts("stabilize")
    )


def _rivals(attempt: Attempt, put: GoalStep) -> list[GoalStep]:
    """Return the earlier writes to the same key that another server accepted during a partition."""
    earlier = [other for other in attempt.puts if other.line < put.line and other.key == put.key]
    return [other for other in earlier if other.server != put.server and other.is_partitioned and put.is_partitioned]


def _server_0_wins(attempt: Attempt) -> bool:
    return any(put.server == 0 and _rivals(attempt, put) and attempt.has_won(put) for put in attempt.puts)


def _refused_then_answered(attempt: Attempt) -> bool:
    return any(
        (refusal.ids, refusal.key) == (read.ids, read.key)
        and refusal.line < read.line
        and read.server in refusal.connections
        and read.is_partitioned
        and not any(refusal.line < step.line < read.line for step in attempt.named("stabilize"))
        for refusal, read in product(attempt.refusals, attempt.reads)
    )


def _two_sessions_differ(attempt: Attempt) -> bool:
    return any(
        refusal.ids != read.ids
        and refusal.key == read.key
        and read.server in refusal.holders(read).intersection(refusal.connections)
        for refusal, read in product(attempt.refusals, attempt.reads)
    )


def _single_write_wins(attempt: Attempt) -> bool:
    return any(len(_rivals(attempt, put)) >= 2 and attempt.has_won(put) for put in attempt.puts)


def _overwrite_elsewhere(attempt: Attempt) -> bool:
    authors = {put.version: put.ids for put in attempt.puts}
    return any(
        (read.ids, read.key) == (put.ids, put.key)
        and read.line < put.line
        and authors.get(read.version) != put.ids
        and not any(put.server in step.holders(read) for step in attempt.steps)
        and attempt.has_won(put)
        for read, put in product(attempt.reads, attempt.puts)
    )


def _read_after_restart(attempt: Attempt) -> bool:
    return any(
        read.connections == kill.ids == [put.server] and read.version == put.version and kill.line < read.line
        for (kill, put), read in product(attempt.with_earlier_puts("killServer"), attempt.reads)
    )


def _refused_without_cut(attempt: Attempt) -> bool:
    cuts = [step for step in attempt.named("breakConnection") if set(step.ids) <= step.stores.keys()]
    return any(all(refusal.line < cut.line for cut in cuts) for refusal in attempt.refusals)


def _star_without_hub(attempt: Attempt) -> bool:
    star = {0: {1, 2, 3, 4}, 1: {0}, 2: {0}, 3: {0}, 4: {0}}
    return any(step.links == star for step in attempt.steps) and any(
        step.links.keys() == star[0] and step.holders(put) == {1}
        for step, put in attempt.with_earlier_puts("stabilize")
    )


def _only_copy_recovered(attempt: Attempt) -> bool:
    return any(step.holders(put) == set(step.ids) for step, put in attempt.with_earlier_puts("joinServer"))


def _lossy_then_broken(attempt: Attempt) -> bool:
    return any(step.has_used_lossy_link for step in attempt.steps) and any(
        0 < len(step.holders(put)) < len(step.links) for step, put in attempt.with_earlier_puts("stabilize")
    )


def _stays_in_pair(attempt: Attempt) -> bool:
    return any(
        [len(part) for part in find_partitions(step.links)] == [2, 2] and len(step.holders(put)) == 2
        for step, put in attempt.with_earlier_puts("stabilize")
    )


def _only_output(expected: bytes, attempt: Attempt) -> bool:
    """Return whether client 6's latest read after client 5's write has one possible answer, even with gossip."""
    gets = [get for get, put in attempt.with_earlier_puts("get") if (put.ids, get.ids, get.key) == ([5], [6], put.key)]
    if not gets:
        return False
    before = [step for step in attempt.steps if step.line < gets[-1].line and step.name not in ("get", "printStore")]
    script = "".join(f"{step.text}\n" for step in (*before, gets[-1]))
    possible = outcomes(script.encode(), limit=2, steps=MAX_SEARCH_STEPS)
    return possible.is_complete and possible.stdouts == {expected}


GOALS: dict[str, list[Callable[[Attempt], bool]]] = {
    "1-partition": [_relay_then_partition, _server_0_wins],
    "2-sessions": [_refused_then_answered, _two_sessions_differ],
    "3-concurrent-writes": [_single_write_wins, _overwrite_elsewhere],
    "4-revival": [_read_after_restart, _refused_without_cut],
    "5-chain": [_star_without_hub],
    "6-lost-disk": [_only_copy_recovered],
    "7-slow-links": [_lossy_then_broken],
    "8-rumours": [_stays_in_pair],
    "9-outcomes": [partial(_only_output, b"k:ERR_KEY\n"), partial(_only_output, b"k:v\n")],
}
"""The goals of each lesson's exercises, in order."""


def is_solved(exercise: Exercise, entries: Sequence[Json]) -> bool | None:
    """Return whether the executed entries of a script reach the exercise's goal, or None if it has no goal."""
    goals = GOALS.get(exercise.lesson, [])
    return goals[exercise.number](Attempt(entries)) if exercise.number < len(goals) else None
