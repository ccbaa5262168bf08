"""Choosing the lines of a long script that bear on one fault."""

from collections.abc import Collection, Iterator

from tools.grading.judging.case import Case
from tools.grading.judging.guarantees import Kind, RunViolation
from tools.grading.judging.network import ScriptNetwork

MAX_SHORT_SCRIPT = 60
"""A script with at most this many lines is shown whole."""


def is_long(case: Case) -> bool:
    """Check whether a script is too long to be shown whole."""
    return len(case.script) > MAX_SHORT_SCRIPT


def relevant_lines(case: Case, violation: RunViolation) -> list[int]:
    """Return the script lines to show for a violation. For a long script, these are:

    - the lines at fault, and those that its argument needs;
    - the commands that connected the clients of those lines to their servers, and moved them in between;
    - the commands that had cut or joined servers at each of those lines that is a stabilize, or during a leak.
    """
    if not is_long(case):
        return [*case.numbers]
    cited = {*violation.at_fault, *violation.evidence} & case.commands.keys()
    if not cited or violation.kind in (Kind.FORMAT, Kind.CRASH, Kind.HANG):
        return sorted(cited)
    lines = {*cited, *_client_connections(case, cited)}
    for line in cited:
        if case.commands[line].name == "stabilize":
            lines.update(_server_links(case, line, line))
    puts = [line for line in cited if case.commands[line].name == "put"]
    if puts and violation.kind in (Kind.ISOLATION, Kind.UNEXPECTED):
        lines.update(_server_links(case, max(puts), max(cited)))
    return sorted(lines)


def _client_connections(case: Case, cited: Collection[int]) -> Iterator[int]:
    """Yield the lines that gave the clients of the cited lines their servers, or took away those that they had used."""
    network = ScriptNetwork()
    changed: dict[frozenset[int], int] = {}  # the latest line about each pair of nodes, or about one server
    used: dict[int, set[int]] = {}  # by client, its servers at its previous cited line
    for line, command in case.commands.items():
        network.apply(command)
        if command.name in ("joinClient", "createConnection", "breakConnection", "killServer"):
            changed[frozenset(command.ids)] = line
        elif line in cited and command.name in ("put", "get"):
            client = command.ids[0]
            servers = network.links[client]
            yield from (changed[frozenset((client, server))] for server in servers | used.get(client, set()))
            yield from (changed[frozenset((server,))] for server in servers - network.running)
            used[client] = {*servers}


def _server_links(case: Case, first: int, last: int) -> Iterator[int]:
    """Yield the kills and breaks that are in force at line *first*, and all changes among servers until *last*."""
    servers = {command.ids[0] for command in case.commands.values() if command.name == "joinServer"}
    in_force: dict[frozenset[int], int] = {}
    for line, command in case.commands.items():
        nodes = frozenset(command.ids)
        if line > last or not nodes <= servers or command.name in ("stabilize", "printStore", "shapeConnection"):
            continue
        if line > first:
            yield line
        elif command.name == "createConnection":
            in_force.pop(nodes, None)
        elif command.name == "breakConnection":
            in_force[nodes] = line
        else:  # A server loses its links when it is killed, and gets all of them when it joins.
            in_force = {others: number for others, number in in_force.items() if not nodes <= others}
            if command.name == "killServer":
                in_force[nodes] = line
    yield from in_force.values()


def about_answer(case: Case, line: int, keys: Collection[bytes], got: Collection[bytes]) -> RunViolation:
    """Cite the lines for an answer that differs from the expected output, as if it were a violation.

    These are the last stabilize, the last put of each of the wrong *keys*, and the puts of the lines that it *got*.
    """
    latest: dict[bytes, int] = {}
    for number, command in case.commands.items():
        entry = command.key + b":" + command.value
        if number < line and command.name == "stabilize":
            latest[b""] = number
        elif number < line and command.name == "put" and command.key in keys:
            latest |= dict.fromkeys([command.key, *[entry] * (entry in got)], number)
    return RunViolation(Kind.UNEXPECTED, line, "", evidence=tuple(sorted({*latest.values()})))
