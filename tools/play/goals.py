"""Decide whether an exercise is solved, and which part of it is still missing.

Theory of operation
-------------------
A goal looks at what happened in the cluster (see attempt.py), so it accepts any ids, keys, values and routes that its
task allows. It searches for one *scenario*: steps that do all parts of the task, in its order, and with nothing between
them that the task forbids. Each part is looked for only among the steps that continue the previous part.

Steps outside the scenario don't count. A student may take detours, or fail and start again, and a solved exercise
stays solved. The exception is a task about the script itself, such as "add one command": there every line counts.

A goal returns None if it finds a complete scenario, and otherwise a sentence that says what is missing.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import lru_cache, partial
from itertools import chain, combinations, takewhile
from typing import NamedTuple

from base.system.display import listed, printable
from checking.outcomes.analysis import Outcomes, outcomes
from tools.play.attempt import Attempt, ClusterState, Step
from tools.play.entries import Entry
from tools.play.lessons import Exercise
from tools.play.live_cluster import MAX_VALUE_LENGTH

MAX_SEARCH_STEPS = 5_000
"""Bounds the search for a script's possible outputs, which runs while the page waits."""

NO_REFUSAL = "No get has returned ERR_DEP."


def _judge(scenarios: Iterable[str | None], if_none: str) -> str | None:
    """Return None if one of the scenarios is complete, and otherwise what the latest one is missing."""
    latest = if_none
    for missing in scenarios:
        if missing is None:
            return None
        latest = missing
    return latest


def _with_obstacle(missing: str, state: ClusterState, servers: set[int]) -> str:
    """Add to a sentence what must be done before *servers* can exchange writes, if anything."""
    if dead := [f"server {server}" for server in sorted(servers - state.running)]:
        return f"{missing} Restart {listed(dead)}."
    if any(state.separates(one, other) for one, other in combinations(servers, 2)):
        return f"{missing} Restore the link between the servers."
    return missing


# -- partitions --------------------------------------------------------------------------------------------


def _is_relay(state: ClusterState) -> bool:
    """Return whether servers 1 and 2 can reach each other, but not without server 0."""
    others = ClusterState({server: neighbours - {0} for server, neighbours in state.links.items() if server != 0})
    return state.can_reach(1, 2) and others.separates(1, 2)


def _relay_then_partition(attempt: Attempt) -> str | None:
    puts = [put for put in attempt.puts if put.server == 1]
    relayed = {put.version for put in puts if (step := attempt.arrival(put, 2)) and _is_relay(step.state)}
    if reads := [read for read in attempt.reads if read.server == 2 and read.version in relayed]:
        return _stays_without_relay(attempt, reads[0])
    if not _is_relay(attempt.now):
        return "Link servers 1 and 2 only through server 0, with all three running, before the value reaches server 2."
    if not puts:
        return "No value has been written at server 1."
    latest = puts[-1]
    if attempt.arrival(latest, 2) and latest.version not in relayed:
        return f"The value of line {latest.line} reached server 2 while the links were different. Write a new one."
    return f"No get at server 2 has read the value of line {latest.line}."


def _stays_without_relay(attempt: Attempt, read: Step) -> str | None:
    kills = [kill for kill in attempt.after(read, "killServer") if kill.ids == [0]]
    if not kills:
        return f"Server 0 has not been killed since the get in line {read.line}."
    puts = [put for put in attempt.after(kills[0], "put") if put.server in (1, 2) and 0 not in put.state.running]
    if not puts:
        return f"Since line {kills[0].line}, no value has been written at server 1 or 2 while server 0 was dead."
    for put, step in attempt.stabilized(puts):
        if step.state.running & {0, 1, 2} == {1, 2} and attempt.reached(put, step) == {put.server}:
            return None
    return "With server 0 dead and servers 1 and 2 running, no new value has stayed on one server after stabilize."


def _star_without_hub(attempt: Attempt) -> str | None:
    leaves = {1, 2, 3, 4}

    def is_star(state: ClusterState) -> bool:
        return all(state.links.get(leaf) == {0} for leaf in leaves)

    if is_star(attempt.now):
        start = "The star is complete. Now kill the one server that links server 1 to the others."
    else:
        start = "All five servers must run, with servers 1 to 4 each linked to server 0 and to no other. Then kill one."

    def has_lost_only_hub(step: Step) -> bool:
        return step.state.running & {0, *leaves} == leaves

    def isolates(kill: Step) -> str | None:
        steps = set(takewhile(has_lost_only_hub, attempt.after(kill)))
        for put, step in attempt.stabilized(put for put in attempt.puts if put.server == 1):
            if step in steps and attempt.reached(put, step) == {1}:
                return None
        if len(steps) < len(attempt.after(kill)):  # server 0 came back, or another one died
            return start
        return f"Since the kill in line {kill.line}, no write has stayed on server 1 alone after stabilize."

    kills = [kill for kill in attempt.named("killServer") if kill.ids == [0] and is_star(attempt.before(kill)[0].state)]
    return _judge(map(isolates, kills), start)


def _lossy_and_broken(attempt: Attempt) -> str | None:
    """The task leaves the order of its two halves open."""
    stabilizes = attempt.named("stabilize")
    if not any(step.state.losses.get(link, 0) >= 0.5 for step in stabilizes for link in step.used_links):
        if any(loss >= 0.5 and link <= attempt.now.stores.keys() for link, loss in attempt.now.losses.items()):
            return (
                "No stabilize has carried a write over the link with 50% loss. "
                "Write a new value, and stabilize while that link is up."
            )
        return (
            "No stabilize has carried a write over a link with 50% loss. "
            "To make such a link, type `shapeConnection 0 1 20ms 5ms 50%`."
        )
    if not any(step.state.running - attempt.reached(put, step) for put, step in attempt.stabilized(attempt.puts)):
        return "No write has stayed on one side of a broken link after stabilize, with both sides running."
    return None


def _stays_in_pair(attempt: Attempt) -> str | None:
    def is_split(state: ClusterState) -> bool:
        return [len(partition) for partition in state.partitions] == [2, 2]

    puts = [put for put in attempt.puts if is_split(put.state)]
    for put, step in attempt.stabilized(puts):
        if step.state.partitions == put.state.partitions and attempt.reached(put, step) in step.state.partitions:
            return None
    if not is_split(attempt.now):
        return "Four running servers must be split into two pairs."
    if not any(put.state.partitions == attempt.now.partitions for put in puts):
        return "No value has been written while the servers were split into these pairs."
    return "No value that was written during the split has stayed within its pair after stabilize."


# -- concurrent writes -------------------------------------------------------------------------------------


class _Contest(NamedTuple):
    """The puts to one key on the two sides of a partition. Each side has its latest put first."""

    near: list[Step]
    """The side that wrote last."""
    far: list[Step]

    @property
    def servers(self) -> set[int]:
        """The servers that accepted the puts."""
        return {put.server for put in self.near + self.far}

    def single_write(self) -> Step | None:
        """Return the put of one client, if another client wrote twice on the other side, and nobody else wrote."""
        match sorted(self, key=len):
            case [[single], [second, first]] if first.client == second.client != single.client:
                return single
        return None


def _contests(attempt: Attempt, last: Step) -> Iterator[_Contest]:
    """Yield the contests that end with a put, the shortest first.

    A contest begins when the two sides are cut apart. It may continue over a time in which they were linked again,
    as after a restart, unless they came to agree on the key.
    """
    for other in sorted(server for server in last.state.links if last.state.separates(last.server, server)):
        contest, is_new = _Contest([last], []), False
        for step in attempt.before(last):
            state = step.state
            agree = state.siblings(last.server, last.key) == state.siblings(other, last.key)
            if agree or state.can_reach(last.server, other):
                if is_new and contest.far:
                    yield _Contest([*contest.near], [*contest.far])
                if agree:
                    break
                is_new = False
            elif step.name == "put" and step.key == last.key and state.separates(last.server, other):
                (contest.near if state.can_reach(last.server, step.server) else contest.far).append(step)
                is_new = True


def _wins(attempt: Attempt, put: Step, servers: set[int], name: str) -> str | None:
    """Check that a put, which the task calls *name*, becomes the winner on all *servers* at once."""
    if any(all(step.state.shows(server, put) for server in servers) for step in attempt.after(put)):
        return None
    for later in attempt.after(put, "put"):
        if later.key == put.key:
            return f"{name} (line {put.line}) loses to the later write in line {later.line}. Try again."
    if not servers <= attempt.now.running:
        return _with_obstacle(f"{name} (line {put.line}) must win on running servers.", attempt.now, servers)
    lacking = [f"server {server}" for server in sorted(servers) if not attempt.now.shows(server, put)]
    return _with_obstacle(f"{name} (line {put.line}) has not won on {listed(lacking)} yet.", attempt.now, servers)


def _no_contest(attempt: Attempt, writes: str) -> str:
    if len(attempt.now.partitions) < 2:
        return "The servers are not partitioned. Cut them apart, and then write."
    return f"No key has been written {writes} during the same partition."


def _server_0_wins(attempt: Attempt) -> str | None:
    def scenarios() -> Iterator[str | None]:
        for last in attempt.puts:
            for contest in _contests(attempt, last):
                if own := [put for put in contest.near + contest.far if put.server == 0]:
                    yield _wins(attempt, own[0], contest.servers, "The value written at server 0")
                    break

    return _judge(scenarios(), _no_contest(attempt, "at server 0 and on the other side"))


def _count_writes(puts: list[Step]) -> str:
    """Return a phrase such as "twice by client 10"."""
    words = {1: "once", 2: "twice"}
    counts = sorted(Counter(put.client for put in puts).items())
    return listed(f"{words.get(count, f'{count} times')} by client {client}" for client, count in counts)


def _single_write_wins(attempt: Attempt) -> str | None:
    def scenarios() -> Iterator[str | None]:
        for last in attempt.puts:
            contests = list(_contests(attempt, last))
            fitting = [(single, contest.servers) for contest in contests if (single := contest.single_write())]
            if fitting:
                yield _wins(attempt, *fitting[0], "The single write")
            elif contests:
                near, far = map(_count_writes, contests[0])
                yield (
                    f"Up to line {last.line}, that key was written {far} on one side, and {near} on the other. "
                    "One client must write it twice, and the other once. Try again with a new key."
                )

    return _judge(scenarios(), _no_contest(attempt, "twice on one side and once on the other"))


def _overwrite_elsewhere(attempt: Attempt) -> str | None:
    def scenarios(read: Step) -> Iterator[str | None]:
        yield (
            f"Since its get in line {read.line}, client {read.client} has not overwritten that value at a server "
            "that never had it."
        )
        puts = [put for put in attempt.after(attempt.writes[read.version], "put") if put.key == read.key]
        # At a server that has received one of these, a put overwrites the replacement, not the value that was read.
        replacements = [put for put in puts if put.server in attempt.reached(read, put)]
        for put in puts:
            is_reader = put.client == read.client and put.index > read.index
            if is_reader and not any(put.server in attempt.reached(write, put) for write in (read, *replacements)):
                yield _wins(attempt, put, {read.server, *put.state.running}, "The new value")

    reads = [read for read in attempt.reads if attempt.writes.get(read.version, read).client != read.client]
    return _judge(chain.from_iterable(map(scenarios, reads)), "No client has read a value that the other one wrote.")


# -- the shopping cart -------------------------------------------------------------------------------------


class _Conflict(NamedTuple):
    """Sibling carts, and the step in which a server first held them."""

    step: Step
    key: str
    carts: list[set[str]]
    servers: set[int]
    """The servers at which the carts were written."""


def _items(put: Step) -> set[str]:
    """Return what is between the plus signs of a cart."""
    cart = put.value.replace("\N{VARIATION SELECTOR-16}", "")  # only some keyboards add it to an emoji
    return {" ".join(item.split()) for item in cart.split("+")} - {""}


def _quoted(items: set[str]) -> str:
    return listed(f"“{item[:MAX_VALUE_LENGTH]}”" for item in sorted(items))


def _conflicts(attempt: Attempt) -> Iterator[_Conflict]:
    known = set()
    for step in attempt.steps:
        for store in step.state.stores.values():
            for key, versions in store.items():
                if len(versions) > 1 and tuple(versions) not in known:
                    known.add(tuple(versions))
                    puts = [attempt.writes[version] for version in versions if version in attempt.writes]
                    yield _Conflict(step, key, [*map(_items, puts)], {put.server for put in puts})


def _merges(attempt: Attempt, put: Step, items: set[str], servers: set[int]) -> str | None:
    """Check that a put has all *items*, and becomes the only version on all *servers*."""
    if lost := items - _items(put):
        new = _items(put) - items
        difference = f"has {_quoted(new)} instead of {_quoted(lost)}" if new else f"has lost {_quoted(lost)}"
        return f"The cart in line {put.line} {difference}. Keep every item, with + between them."
    for step in attempt.after(put):
        if all(step.state.siblings(server, put.key) == [put.version] for server in servers):
            return None
    if rivals := attempt.rivals(put, servers):
        missing = f"The carts in lines {rivals[0]} and {put.line} are concurrent."
        return f"{_with_obstacle(missing, attempt.now, servers)} Merge them at a server that holds both."
    missing = f"The cart in line {put.line} has all the items, but is not yet the only version on both servers."
    return _with_obstacle(missing, attempt.now, servers)


def _no_conflict(state: ClusterState) -> str:
    missing = "No server has held siblings."
    if len(state.running) < 2:
        return _with_obstacle(missing, state, set(state.stores))
    if len(state.partitions) > 1:
        return f"{missing} Write the same key at both servers, then restore the link between them, and stabilize."
    return f"{missing} Write the same key at both servers, and only then stabilize."


def _conflict_resolved(attempt: Attempt) -> str | None:
    conflicts = list(_conflicts(attempt))
    if not conflicts:
        return _no_conflict(attempt.now)

    def scenarios(conflict: _Conflict) -> Iterator[str | None]:
        yield f"No put has replaced the siblings that met in line {conflict.step.line}."
        # If a merge causes another conflict, the items of that one must be kept too.
        since = [other for other in conflicts if other.key == conflict.key and other.step.index >= conflict.step.index]
        for put in attempt.after(conflict.step, "put"):
            if put.key == conflict.key:
                carts = [cart for other in since if other.step.index < put.index for cart in other.carts]
                yield _merges(attempt, put, set[str]().union(*carts), conflict.servers)

    fitting = [one for one in conflicts if any(a - b and b - a for a, b in combinations(one.carts, 2))]
    no_own_item = "One sibling has all the items of the other. Each cart needs an item of its own."
    return _judge(chain.from_iterable(map(scenarios, fitting)), no_own_item)


# -- sessions ----------------------------------------------------------------------------------------------


def _refused_then_answered(attempt: Attempt) -> str | None:
    def is_answered(refusal: Step) -> str | None:
        for step in (refusal, *attempt.after(refusal)):
            if step.name == "stabilize" or step.used_links:
                causes = {"stabilize": "A stabilize ran in", "gossip": "Gossip copied writes in"}
                cause = causes.get(step.name or "", "Gossip copied writes after")
                return f"{cause} line {step.line}, which the task forbids after the ERR_DEP. Get a new ERR_DEP first."
            if step.name == "get" and step.version and (step.client, step.server, step.key) == (10, 1, refusal.key):
                return None
        return f"Since the ERR_DEP in line {refusal.line}, server 1 has not given client 10 a value for that key."

    refusals = [get for get in attempt.refusals if get.client == 10 and 1 in get.available_servers]
    return _judge(map(is_answered, refusals), "Client 10 has not got ERR_DEP at server 1.")


def _two_sessions_differ(attempt: Attempt) -> str | None:
    def is_read_by_other(refusal: Step) -> str | None:
        servers = refusal.available_servers
        reads = [
            read
            for read in attempt.reads
            if read.client != refusal.client and read.key == refusal.key and read.server in servers
        ]
        if not reads:
            return f"No other client has read a value of that key from the server that refused line {refusal.line}."
        if not any(refusal.state.shows(read.server, read) for read in reads):
            first, second = sorted((refusal.line, reads[-1].line))
            return (
                f"The server's version of the key changed between the gets in lines {first} and {second}. "
                "It must be the same for both clients."
            )
        return None

    return _judge(map(is_read_by_other, attempt.refusals), NO_REFUSAL)


def _refused_without_cut(attempt: Attempt) -> str | None:
    """The scenario begins with the put of the version that the refused client has seen."""
    cuts = [cut for cut in attempt.named("breakConnection") if set(cut.ids) <= cut.state.stores.keys()]

    def cut_at(step: Step) -> Step | None:
        """Return the latest breakConnection that is this step, or whose link is down during it."""
        for cut in reversed(cuts):
            one, other = cut.ids
            is_down = {one, other} <= step.state.running and other not in step.state.links[one]
            if cut is step or (cut.index < step.index and is_down):
                return cut
        return None

    def needs_no_cut(refusal: Step) -> str | None:
        earlier = attempt.before(refusal)
        seen = next((step.version for step in earlier if step.version and _same_use(step, refusal)), 0)
        for step in takewhile(lambda step: step.line >= seen, earlier):
            if cut := cut_at(step):
                return (
                    f"The ERR_DEP in line {refusal.line} doesn't count, since line {cut.line} cut a link between two "
                    "servers. Start again with a new write, while all links are up."
                )
        return None

    missing = _judge(map(needs_no_cut, attempt.refusals), NO_REFUSAL)
    if missing and (cut := cut_at(attempt.steps[-1])):
        return f"Line {cut.line} cuts a link between two servers. Restore the link, and start again with a new write."
    return missing


def _same_use(one: Step, other: Step) -> bool:
    """Return whether two puts or gets have the same client and key."""
    return (one.client, one.key) == (other.client, other.key)


# -- restarts ----------------------------------------------------------------------------------------------


def _kills_of_holders(attempt: Attempt) -> list[tuple[Step, Step]]:
    """Pair each killServer with each put whose value that server held."""
    return [
        (kill, put)
        for kill in attempt.named("killServer")
        for put in attempt.puts
        if put.version in kill.state.siblings(kill.ids[0], put.key)
    ]


def _read_after_restart(attempt: Attempt) -> str | None:
    def is_read_back(kill: Step, put: Step) -> str | None:
        reads = [read for read in attempt.reads if read.index > kill.index and read.version == put.version]
        if not reads:
            return "The value has not been read back since the kill."
        if not any(read.client == put.client and read.state.connections[put.client] == kill.ids for read in reads):
            return f"Client {put.client} itself must read the value, while connected only to server {kill.ids[0]}."
        return None

    if not attempt.puts:
        return "No value has been written."
    kills = [(kill, put) for kill, put in _kills_of_holders(attempt) if kill.state.connections[put.client] == kill.ids]
    no_kill = "No server has been killed while it held a client's value and was that client's only server."
    return _judge((is_read_back(kill, put) for kill, put in kills), no_kill)


def _only_copy_recovered(attempt: Attempt) -> str | None:
    def recovers(kill: Step, put: Step) -> str | None:
        (server,) = kill.ids
        joins = [join for join in attempt.after(kill, "joinServer") if join.ids == kill.ids]
        if joins and server in joins[0].state.holders(put):
            return None
        return f"Since line {kill.line}, server {server} has not restarted with the write of line {put.line}."

    kills = [(kill, put) for kill, put in _kills_of_holders(attempt) if kill.state.holders(put) == set(kill.ids)]
    no_kill = "No server has been killed while it had the only copy of a write. A copy on a dead server counts too."
    return _judge((recovers(kill, put) for kill, put in kills), no_kill)


# -- possible outputs --------------------------------------------------------------------------------------


GIVEN_COMMANDS = ("joinServer 0", "joinServer 1", "joinClient 5 0", "joinClient 6 1", "put 5 k v", "get 6 k")


@lru_cache(maxsize=256)
def _possible_outputs(script: str) -> Outcomes:
    """Cached, because the page asks again after every command."""
    return outcomes(script.encode(), limit=2, steps=MAX_SEARCH_STEPS)


def _only_output(expected: str, attempt: Attempt) -> str | None:
    """Judge the whole script, which must be the given commands and one more."""
    back = "Use Undo or Edit, or click an earlier line to go on from there."
    lacking, added = [*GIVEN_COMMANDS], []
    for line, entry in attempt.commands.items():
        if "error" in entry:
            return f"The command in line {line} has failed. {back}"
        if entry["plain"] in lacking:
            lacking.remove(entry["plain"])
        else:
            added.append(line)
    if len(added) > 1:
        return f"Lines {added[0]} and {added[1]} each add a command, but the task allows only one. {back}"
    if lacking:
        return f"The script needs {listed(f'`{command}`' for command in lacking)}."
    commands = [entry["plain"] for entry in attempt.commands.values()]
    if commands.index("get 6 k") < commands.index("put 5 k v"):
        return f"`get 6 k` must come after `put 5 k v`. {back}"
    possible = _possible_outputs("".join(f"{command}\n" for command in commands))
    if others := possible.stdouts - {f"{expected}\n".encode()}:
        printed = (printable(line, 40) for line in min(others).decode().splitlines())
        return f"The script can print {', then '.join(printed)}. {back}"
    return None if possible.is_complete else f"The possible outputs of the script could not be listed. {back}"


GOALS: dict[str, list[Callable[[Attempt], str | None]]] = {
    "1-partition": [_relay_then_partition, _server_0_wins],
    "2-sessions": [_refused_then_answered, _two_sessions_differ],
    "shopping-cart": [_conflict_resolved],
    "3-concurrent-writes": [_single_write_wins, _overwrite_elsewhere],
    "4-revival": [_read_after_restart, _refused_without_cut],
    "5-chain": [_star_without_hub],
    "6-lost-disk": [_only_copy_recovered],
    "7-slow-links": [_lossy_and_broken],
    "8-rumours": [_stays_in_pair],
    "9-outcomes": [partial(_only_output, "k:ERR_KEY"), partial(_only_output, "k:v")],
}
"""The goals of each lesson's exercises, in order."""


def find_missing_part(exercise: Exercise, entries: Sequence[Entry]) -> str | None:
    """Describe the first part of an exercise that a script's executed entries have not done, or return None."""
    return GOALS[exercise.lesson][exercise.number](Attempt(entries))
