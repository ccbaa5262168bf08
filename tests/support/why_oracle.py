"""An oracle for the explanations of puts and gets. It shares no code with the store or with `why`.

`World` is a model of a cluster, which knows the writes that each server has received.
`check_get` reads each sentence of an explanation as a claim about that model. It fails on a false claim, on a sentence
that it doesn't know, and on an obstacle that no sentence names.
"""

import random
import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from copy import deepcopy
from dataclasses import dataclass, field
from typing import NamedTuple

SERVERS, CLIENTS, KEYS = range(5), range(10, 14), ("k", "m")

WIPE = "# the disk of this server is lost:"
"""A comment that tells whoever runs the script to delete the folder of a stopped server."""

SPREAD = "# background gossip runs until each partition agrees"
"""A comment that tells whoever runs the script to resume gossip, and then pause it again."""


class Put(NamedTuple):
    line: int
    key: str
    value: str
    client: int
    server: int
    past: frozenset[int]
    """The lines of the puts that happened before it."""


class World:
    """The state of a cluster after some lines."""

    def __init__(self) -> None:
        self.line = 0
        self.puts: dict[int, Put] = {}  # by line
        self.links: dict[int, set[int]] = {}  # of the running servers
        self.killed: dict[int, int] = {}  # server -> line
        self.connections: dict[int, list[int]] = defaultdict(list)
        self.stores: dict[int, set[Put]] = defaultdict(set)
        self.heard: dict[int, frozenset[int]] = defaultdict(frozenset)  # server or client -> lines of puts
        self.seen: dict[tuple[int, str], tuple[Put, int]] = {}  # (client, key) -> the write, and where it was seen
        self.wiped: set[int] = set()
        self.losses: list[tuple[int, int, set[Put]]] = []  # server, line of the restart, what it had held
        self.holders: dict[int, set[int]] = defaultdict(set)  # line of a put -> servers that have ever held it
        self.hearers: dict[int, set[int]] = defaultdict(set)  # ... that have held it, or could have passed it on
        self.carried: dict[int, set[int]] = defaultdict(set)  # ... that commands alone could have taken it to
        self.last_spread = 0

    def siblings(self, server: int, key: str) -> list[Put]:
        """Return a server's writes to a key, the winner first."""
        return sorted((put for put in self.stores[server] if put.key == key), reverse=True)

    def winner(self, server: int, key: str) -> Put | None:
        return next(iter(self.siblings(server, key)), None)

    def partition(self, server: int) -> set[int]:
        found = {server}
        while more := {other for one in found for other in self.links[one]} - found:
            found |= more
        return found

    def usable(self, client: int) -> list[int]:
        return [server for server in self.connections[client] if server in self.links]

    def satisfies(self, server: int, client: int, key: str) -> bool:
        seen, held = self.seen.get((client, key)), self.winner(server, key)
        return seen is None or (held is not None and held >= seen[0])

    def asked(self, client: int, key: str) -> list[int]:
        """Return the servers that a get asks."""
        usable = self.usable(client)
        last = next((at for at, server in enumerate(usable) if self.satisfies(server, client, key)), len(usable))
        return usable[: last + 1]

    def answer(self, client: int, key: str) -> str | None:
        """Return what a get returns, or None if it fails."""
        if not (asked := self.asked(client, key)):
            return None
        if not self.satisfies(asked[-1], client, key):
            return "ERR_DEP"
        return held.value if (held := self.winner(asked[-1], key)) else "ERR_KEY"

    def run(self, text: str) -> None:
        """Execute a line. Only `get` and `gossip` may fail."""
        self.line += 1
        if text == SPREAD:
            self.last_spread = self.line
            for server in self.links:
                self._pull(self.partition(server), server)
        elif text.startswith(WIPE):
            self.wiped.add(int(text.removeprefix(WIPE)))
        elif not text.startswith("#"):
            self._execute(text)

    def _execute(self, text: str) -> None:
        match [int(word) if word.isdigit() else word for word in text.split()]:
            case ["joinServer", int(server)]:
                self._join(server)
            case ["killServer", int(server)]:
                self.killed[server] = self.line
                for other in self.links.pop(server):
                    self.links[other].remove(server)
            case ["joinClient" | "createConnection", int(client), int(server)] if client in CLIENTS:
                self.connections[client] += [server] * (server not in self.connections[client])
            case ["breakConnection", int(client), int(server)] if client in CLIENTS:
                self.connections[client].remove(server)
            case ["createConnection" | "breakConnection" as name, int(one), int(other)]:
                change = set.add if name == "createConnection" else set.discard
                change(self.links[one], other)
                change(self.links[other], one)
            case ["stabilize"]:
                for server in self.links:
                    self._carry(self.partition(server), server)
            case ["gossip", int(source), int(target)]:
                if source in self.links.get(target, ()):
                    self._carry({source}, target)
            case ["put", int(client), str(key), str(value)]:
                self._put(client, key, value)
            case ["get", int(client), str(key)]:
                self._get(client, key)
            case _:
                raise ValueError(text)

    def _join(self, server: int) -> None:
        if server in self.wiped:
            self.wiped.remove(server)
            self.losses.append((server, self.line, self.stores.pop(server, set())))
            self.heard.pop(server, None)
        self.killed.pop(server, None)
        for others in self.links.values():
            others.add(server)
        self.links[server] = set(self.links)

    def _carry(self, sources: set[int], target: int) -> None:
        self._pull(sources, target)
        for servers in self.carried.values():
            servers.update([target] if servers & sources else [])

    def _pull(self, sources: set[int], target: int) -> None:
        self.heard[target] = self.heard[target].union(*(self.heard[source] for source in sources))
        self._receive(target, {put for source in sources for put in self.stores[source]})

    def _receive(self, server: int, puts: set[Put]) -> None:
        both = self.stores[server] | puts
        self.stores[server] = {
            put for put in both if not any(put.key == other.key and put.line in other.past for other in both)
        }
        for put in self.stores[server]:
            self.holders[put.line].add(server)
        for line in self.heard[server]:
            self.hearers[line].add(server)

    def _put(self, client: int, key: str, value: str) -> None:
        server = self.usable(client)[0]
        put = self.puts[self.line] = Put(self.line, key, value, client, server, self.heard[client] | self.heard[server])
        self.heard[client] = self.heard[server] = put.past | {put.line}
        self.seen[client, key] = put, self.line
        self.carried[put.line] = {server}
        self._receive(server, {put})

    def _get(self, client: int, key: str) -> None:
        for server in self.asked(client, key):
            self.heard[client] |= self.heard[server]
            held = self.winner(server, key)
            if held and ((client, key) not in self.seen or held > self.seen[client, key][0]):
                self.seen[client, key] = held, self.line


# -- random scripts ----------------------------------------------------------------------------------------


def random_script(seed: int, length: int, comments: tuple[str, ...] = ()) -> list[str]:
    """Return a script with partitions, moves, kills, and several writers for each key. Some values are repeated.

    *comments* may have `WIPE` and `SPREAD`.
    """
    rng, world, lines = random.Random(seed), World(), []
    start = [f"joinServer {server}" for server in SERVERS]
    start += [f"joinClient {client} {server}" for client, server in zip(CLIENTS, SERVERS, strict=False)]
    while len(lines) < length:
        for line in _random_lines(rng, world, comments) if lines else start:
            world.run(line)
            lines.append(line)
    return lines


def _random_lines(rng: random.Random, world: World, comments: tuple[str, ...]) -> list[str]:
    client, key, server = rng.choice(CLIENTS), rng.choice(KEYS), rng.choice(sorted(world.links))
    other, neighbours = rng.choice(sorted(world.links)), sorted(world.links[server])
    down = rng.choice(sorted(world.killed) or [None])
    if recent := [owner for owner, (_, line) in world.seen.items() if line > world.line - 25]:
        client, key = rng.choice([(client, key), rng.choice(recent)])  # their writes may not have spread yet
    leave = [f"breakConnection {client} {one}" for one in world.connections[client]]
    get = f"get {client} {key}"
    rival = rng.choice(CLIENTS)
    ends = [one for writer in (client, rival) for one in world.usable(writer)[:1]]
    race = [f"put {client} {key} mine", f"put {rival} {key} theirs", f"gossip {' '.join(map(str, ends))}"]
    choices = [
        (3 * (len(set(ends)) == 2), [*race, *leave, f"createConnection {client} {server}", get]),
        (8 * bool(world.usable(client)), [f"put {client} {key} v{rng.randrange(30)}"]),
        (5, [get]),
        (9, [*leave, f"createConnection {client} {server}", get]),
        (3, [f"createConnection {client} {server}", get]),
        (3, [f"breakConnection {server} {one}" for one in neighbours]),
        (2, [f"breakConnection {server} {one}" for one in neighbours[:1]]),
        (3 * (server != other), [f"createConnection {server} {other}"]),
        (2, ["stabilize"]),
        (5, [f"gossip {server} {other}"]),
        (3 * (len(world.links) > 2), [f"killServer {server}"]),
        (2 * (down is not None), [f"joinServer {down}"]),
        (1 * (down is not None and WIPE in comments), [f"{WIPE} {down}", f"joinServer {down}"]),
        (1 * (WIPE in comments), [f"killServer {server}", f"{WIPE} {server}", f"joinServer {server}"]),
        (2 * (SPREAD in comments), [SPREAD]),
    ]
    weights, lines = zip(*choices, strict=True)
    return list(rng.choices(lines, weights)[0])


class Get(NamedTuple):
    """A get, and the world just before it."""

    line: int
    client: int
    key: str
    world: World

    @property
    def answer(self) -> str | None:
        return self.world.answer(self.client, self.key)


def gets_of(lines: list[str]) -> Iterator[Get]:
    world = World()
    for number, line in enumerate(lines, 1):
        if line.startswith("get "):
            _, client, key = line.split()
            yield Get(number, int(client), key, deepcopy(world))
        world.run(line)


# -- sentences ---------------------------------------------------------------------------------------------

_PARTS = {
    "SERVERS": r"([Ss]erver \d+(?:(?:,| and) server \d+)*)",
    "WRITE": r"(\w+ \(by client \d+ in line \d+\))",
    "WANTED": r"(the write|that put)",
    "N": r"(\d+)",
    "WORD": r"(\w+)",
}

SENTENCES: dict[str, Callable[..., None]] = {}
"""For the pattern of each known sentence, the function that checks it."""


def sentence(template: str) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """Register the check of a sentence. It is called with the groups of the match."""
    pattern = re.sub(r"\b(SERVERS|WRITE|WANTED|N|WORD)\b", lambda part: _PARTS[part[0]], template.replace(".", r"\."))
    return lambda check: SENTENCES.setdefault(pattern, check)


def _ids(servers: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", servers)]


def _named(put: Put | None) -> str | None:
    return put and f"{put.value} (by client {put.client} in line {put.line})"


@dataclass
class ExplanationChecker:
    """Checks the sentences of one explanation in order, and notes what they have said."""

    get: Get
    is_live: bool
    """Whether the explanation comes from a running master, which doesn't see background gossip."""
    has_gossip: bool
    """Whether background gossip is on, even if a script holds it back."""
    said: set[tuple[object, ...]] = field(default_factory=set)
    replies: list[int] = field(default_factory=list)
    subjects: list[int] = field(default_factory=list)
    """The servers that "that server" or "those servers" refers to."""

    def __post_init__(self) -> None:
        _, self.client, self.key, self.world = self.get
        self.required, self.seen_in = self.world.seen.get((self.client, self.key), (None, 0))
        self.asked = self.world.asked(self.client, self.key)
        self.wanted, self.name = self.required, "the write"
        if self.get.answer != "ERR_DEP":
            last = max((put for put in self.world.puts.values() if put.key == self.key), default=None)
            self.wanted, self.name = last if last != self.world.winner(self.asked[-1], self.key) else None, "that put"
        self.is_partial = self.is_live and self.wanted is not None and self.wanted.line < self.world.last_spread
        winners = {server: self.world.winner(server, self.key) for server in SERVERS}
        self.able = [server for server, put in winners.items() if put and self.wanted and put >= self.wanted]

    def loss(self, server: int) -> tuple[int, Put] | None:
        """Return the line and the winner of a server's last loss of a write that would do, unless it has one again."""
        found = [
            (line, put)
            for one, line, store in self.world.losses
            for put in store
            if one == server and put.key == self.key and self.wanted and put >= self.wanted
        ]
        return max(found) if found and server not in self.able else None

    def needs_gossip(self) -> Put | None:
        """Return the write that the get reads, unless commands alone could have taken it to the server."""
        held = self.world.winner(self.asked[-1], self.key) if self.get.answer != "ERR_DEP" else None
        return held if held and self.asked[-1] not in self.world.carried[held.line] else None

    def omissions(self) -> set[tuple[object, ...]]:
        """Return what the explanation should have said, and hasn't."""
        due: set[tuple[object, ...]] = {("session",)}
        is_err_dep = self.get.answer == "ERR_DEP"
        if self.wanted:
            behind, holders = self.asked if is_err_dep else self.asked[-1:], self.world.links.keys() & self.able
            due |= {("who could",)} if is_err_dep else {("stale",), ("allowed",)}
            due |= {("holds", server) for server in self.able}
            due |= {("obstacle", one, server) for one in behind for server in holders}
            due |= {("lost", server) for server in SERVERS if self.loss(server) and not self.is_partial}
            due |= {("not asked", server) for server in holders & set(self.world.connections[self.client])}
        if not is_err_dep and len(self.world.siblings(self.asked[-1], self.key)) > 1:
            due.add(("conflict",))
        if self.needs_gossip():
            due.add(("gossip",))
        return due - self.said

    @sentence(r"Client N (wrote|read) WORD = WORD in line N. It must never read an older value \(([\w ]+)\).")
    def session(self, client: str, verb: str, key: str, value: str, line: str, guarantee: str) -> None:
        assert self.required
        assert (int(client), key, value, int(line)) == (self.client, self.key, self.required.value, self.seen_in)
        is_own = self.required.line == self.seen_in
        assert (verb, guarantee) == (("wrote", "Read Your Writes") if is_own else ("read", "Monotonic Reads"))
        self.said.add(("session",))

    @sentence("Client N had not read or written WORD before, so its session accepts any answer.")
    def no_session(self, client: str, key: str) -> None:
        assert (int(client), key, self.required) == (self.client, self.key, None)
        self.said.add(("session",))

    @sentence("Server N had no value for the key(: ERR_KEY|, which counts as older than any value).")
    def no_value(self, server: str, verdict: str) -> None:
        assert self.world.winner(int(server), self.key) is None
        assert (verdict == ": ERR_KEY") == (self.required is None)
        self.replies.append(int(server))

    @sentence("Server N had WORD, written by client N in line N.(?: (That [^\n]*).)?")
    def value(self, server: str, value: str, client: str, line: str, verdict: str | None) -> None:
        held = self.world.winner(int(server), self.key)
        assert held and (held.value, held.client, held.line) == (value, int(client), int(line))
        if self.required is None:
            assert verdict is None
        elif held < self.required:
            assert verdict == "That write has an earlier timestamp, so the client must not read it"
        elif held > self.required:
            assert verdict == "That write has a later timestamp, so the client may read it"
        else:
            assert verdict == "That is the write that the client had already seen"
        self.replies.append(int(server))

    @sentence(
        "That write could not have come from server N without background gossip, so the answer depends on timing."
    )
    def gossiped(self, server: str) -> None:
        assert (put := self.needs_gossip()) and put.server == int(server)
        self.said.add(("gossip",))

    @sentence("The key is in conflict: server N also holds ([^\n]*).")
    def conflict(self, server: str, losers: str) -> None:
        assert int(server) == self.asked[-1]
        names = [_named(put) for put in self.world.siblings(int(server), self.key)[1:]]
        listed = re.split(", | and ", losers)
        assert listed in (names, [*names[: len(listed) - 1], f"{len(names) - len(listed) + 1} more"])
        self.said.add(("conflict",))

    @sentence(
        "These writes are concurrent, so none has replaced another. WORD wins because it has the latest timestamp, "
        "and the next put there replaces them all."
    )
    def concurrent(self, value: str) -> None:
        assert ("conflict",) in self.said and value == self.get.answer

    @sentence("This is a stale read: the last acknowledged put to WORD was WRITE.")
    def stale(self, key: str, put: str) -> None:
        assert self.get.answer != "ERR_DEP" and (key, put) == (self.key, _named(self.wanted))
        self.said.add(("stale",))

    @sentence("The guarantees allow this answer: they forbid only a value older than one that the client has seen.")
    def allowed(self) -> None:
        assert ("stale",) in self.said and self.world.satisfies(self.asked[-1], self.client, self.key)
        self.said.add(("allowed",))

    @sentence("At that moment, no running server could have answered.")
    def nobody_could(self) -> None:
        assert self.get.answer == "ERR_DEP" and not self.world.links.keys() & self.able
        self.said.add(("who could",))

    @sentence("At that moment, SERVERS could have answered, but the client was not connected to (?:it|them).")
    def could(self, servers: str) -> None:
        assert self.get.answer == "ERR_DEP"
        assert _ids(servers) == [server for server in self.able if server in self.world.links]
        assert not set(_ids(servers)) & set(self.world.connections[self.client])
        self.said.add(("who could",))

    def holds(self, servers: str, later: str | None) -> None:
        """Check that the winner of some servers is the wanted write, or else the one that is called *later*."""
        self.subjects = _ids(servers)
        for server in self.subjects:
            held = self.world.winner(server, self.key)
            assert server in self.able and _named(held) == (later or _named(self.wanted))
            assert (held == self.wanted) == (later is None)
            self.said.add(("holds", server))

    @sentence("SERVERS had (?:WANTED|a later write that would also do: WRITE).")
    def running_holder(self, servers: str, name: str | None, later: str | None) -> None:
        assert name in (None, self.name)
        self.holds(servers, later)
        for server in self.subjects:
            assert server in self.world.links
            assert (self.wanted in self.world.stores[server]) == (later is None)

    @sentence("SERVERS had the write, as a sibling of a later one that would also do: WRITE.")
    def sibling_holder(self, servers: str, later: str) -> None:
        self.holds(servers, later)
        assert all(
            server in self.world.links and self.required in self.world.stores[server] for server in self.subjects
        )

    def had(self, server: int, what: str, winner: Put | None) -> None:
        """Check what a server had when it stopped. Unseen gossip may have replaced a write that it had received."""
        if what == "the write or a later one":
            assert self.is_partial and winner and self.required and winner >= self.required
            return
        named = {f"a later write that would also do, {_named(put)}": put for put in self.world.puts.values()}
        put = self.wanted if what == self.name else named[what]
        assert put and self.wanted and put.key == self.key and (what == self.name or put > self.wanted)
        assert put == winner or (self.is_partial and server in self.world.holders[put.line])

    @sentence(r"Server N had ([^\n]*), but had been killed \(line N\).")
    def killed_holder(self, server: str, what: str, line: str) -> None:
        assert self.world.killed.get(int(server)) == int(line) and int(server) in self.able
        self.had(int(server), what, self.world.winner(int(server), self.key))
        self.said.add(("holds", int(server)))

    @sentence(r"Server N had ([^\n]*), but restarted without it \(line N\): data on its disk was lost.")
    def lost(self, server: str, what: str, line: str) -> None:
        (store,) = [store for one, at, store in self.world.losses if (one, at) == (int(server), int(line))]
        self.had(int(server), what, max((put for put in store if put.key == self.key), default=None))
        assert self.is_partial or ((loss := self.loss(int(server))) and loss[0] == int(line))
        self.said.add(("lost", int(server)))

    @sentence("SERVERS (?:was|were) down, and may or may not have had WANTED.")
    def unknown(self, servers: str, name: str) -> None:
        assert name == self.name and self.is_partial and self.world.killed.keys() >= set(_ids(servers))
        self.said |= {("holds", server) for server in _ids(servers)}

    def obstacle(self, servers: str, holders: str, can_reach: bool) -> None:
        assert holders == ("that server" if len(self.subjects) == 1 else "those servers")
        for server in _ids(servers):
            assert server in self.asked
            for holder in self.subjects:
                assert (holder in self.world.partition(server)) == can_reach
                self.said.add(("obstacle", server, holder))

    @sentence("A network partition separated SERVERS from (that server|those servers).")
    def separated(self, servers: str, holders: str) -> None:
        self.obstacle(servers, holders, can_reach=False)

    @sentence("SERVERS could reach (that server|those servers), but had not yet caught up by gossip or stabilize.")
    def behind(self, servers: str, holders: str) -> None:
        assert self.has_gossip
        self.obstacle(servers, holders, can_reach=True)

    @sentence(
        "SERVERS could reach (that server|those servers), but gossip was off, "
        "so only a command such as stabilize could copy writes."
    )
    def behind_without_gossip(self, servers: str, holders: str) -> None:
        assert not self.has_gossip
        self.obstacle(servers, holders, can_reach=True)

    @sentence("The client was also connected to SERVERS, but it asked server N first and accepted that answer.")
    def not_asked(self, servers: str, asked: str) -> None:
        order = self.world.usable(self.client)
        assert self.get.answer != "ERR_DEP" and int(asked) == self.asked[-1]
        for server in _ids(servers):
            assert ("holds", server) in self.said and order.index(server) > order.index(int(asked))
            self.said.add(("not asked", server))

    @sentence("No running server had the write itself.")
    def superseded(self) -> None:
        assert not any(self.required in self.world.stores[server] for server in self.world.links)

    @sentence("No server has the write any more, so this client gets ERR_DEP until WORD is written again.")
    def gone(self, key: str) -> None:
        assert self.get.answer == "ERR_DEP" and key == self.key and not self.able


def check_get(get: Get, explanation: list[str], has_gossip: bool, is_live: bool = False) -> set[str]:
    """Check the explanation of a get that has an answer. Return the patterns of its sentences."""
    checker, patterns = ExplanationChecker(get, is_live, has_gossip), set()
    context = f"line {get.line}: " + "\n".join(explanation)
    for text in (one for reason in explanation for one in re.split(r"(?<=\.) (?=A network|Server \d)", reason)):
        known = [(pattern, match) for pattern in SENTENCES if (match := re.fullmatch(pattern, text))]
        assert len(known) == 1, f"unknown sentence: {text}\n{context}"
        ((pattern, match),) = known
        try:
            SENTENCES[pattern](checker, *match.groups())
        except (AssertionError, KeyError, ValueError) as error:
            raise AssertionError(f"false sentence: {text}\n{context}") from error
        patterns.add(pattern)
    assert checker.replies == checker.asked, f"servers {checker.asked} were asked\n{context}"
    assert not checker.omissions(), f"left out: {checker.omissions()}\n{context}"
    return patterns


def check_failed_get(get: Get, explanation: list[str]) -> None:
    """Check the explanation of a get whose client had no running server. A report adds where each was killed."""
    (text,) = explanation
    error, *kills = text.removeprefix("The error was: ").removesuffix(".").lower().split("; ")
    servers, killed = get.world.connections[get.client], get.world.killed
    if len(servers) == 1:
        assert error == f"client {get.client} has only server {servers[0]}, which is not running"
        assert kills in ([], [f"it had been killed in line {killed[servers[0]]}"])
    else:
        assert error == f"none of the servers of client {get.client} is running: {', '.join(map(str, servers))}"
        assert kills in ([], [f"server {one} had been killed in line {killed[one]}" for one in sorted(servers)])


def check_put(world: World, line: int, explanation: list[str]) -> None:
    """Check a report's explanation of a put, given the world at the end. An obsolete write may or may not travel."""
    stored, reached = explanation
    assert stored == f"Server {world.puts[line].server} stored it."
    match = re.fullmatch(rf"In this run it reached (\d+) of {len(SERVERS)} servers\.", reached)
    assert match and len(world.holders[line]) <= int(match[1]) <= len(world.hearers[line])
