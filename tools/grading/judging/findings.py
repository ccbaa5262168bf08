"""Wording what the guarantee checker has found.

The grader sees only a script and an output, and programs with different bugs can print the same. So a sentence says
what the script did, what the program printed, or what a correct store must print and why. It never says what the
program did inside. A hint about that is a question, and names each usual cause.
"""

import re
from collections.abc import Collection
from typing import NamedTuple

from base.system.display import capital, listed, printable
from tools.grading.judging.case import ERRORS, Case
from tools.grading.judging.connections import cuts_around, links_of_client, restored_links
from tools.grading.judging.guarantees import ERR_KEY, Access, Breach, Kind, RunViolation

UNKNOWN_DATA_HINT = "Does the program alter what was put? Is a server or a data file left over from an earlier run?"

NO_VALUE_HINT = (
    "Does a get of a missing key print this instead of ERR_KEY? Does it add the key to the store, as map[key] does in "
    "C++? Does a put lose its value?"
)

ADDED_KEY_HINT = "Does a get of a missing key add the key to the store?"

STABILIZE_HINT = "Does stabilize return too early, or miss a server or a link?"

_NO_VALUE = re.compile(
    rb"(?i)|0|none|null|nil|undefined|nothing|empty|unset|no(such)?(key|value)"
    rb"|(key)?(err.*|notfound|missing|absent|unknown)(key)?"
)
"""What programs print by mistake for a key without a value, apart from any punctuation."""

_WRONG_SERVER = "Does a command go to the wrong server, as when a client ignores a change of its connections?"
_LOST_WRITE = "Does a server lose a write, or order two writes wrongly?"
_WEAK_SESSION = "Does the client skip its check for ERR_DEP, compare versions wrongly, or forget what it has seen?"

_USUAL_CAUSES = {
    Kind.VALIDITY: ["Does the program mix up its keys, or print an answer for another command?"],
    Kind.ISOLATION: ["Do servers use a broken link or a killed server, or share their data?", _WRONG_SERVER],
    Kind.READ_YOUR_WRITES: [_WEAK_SESSION, _LOST_WRITE],
    Kind.MONOTONIC_READS: [_WEAK_SESSION, _LOST_WRITE],
    Kind.MISSING_ERR_DEP: ["Does a missing key always give ERR_KEY?", _WEAK_SESSION],
    Kind.CONVERGENCE: [STABILIZE_HINT, _LOST_WRITE, _WRONG_SERVER],
    Kind.RETENTION: [_LOST_WRITE, _WRONG_SERVER],
    Kind.DURABILITY: [
        "Is a write saved too late or not at all, or not loaded at a restart?",
        _LOST_WRITE,
        _WRONG_SERVER,
    ],
    Kind.AVAILABILITY: ["Does the client compare versions wrongly?", STABILIZE_HINT, _LOST_WRITE, _WRONG_SERVER],
}


class Argument(NamedTuple):
    """Why no correct store gives some answer."""

    text: str
    """It continues a sentence, and so has neither a capital nor a final stop."""
    lines: set[int]
    """The script lines that it rests on."""


def describe_breach(case: Case, breach: Breach) -> RunViolation:
    """Say what the program printed, and why a correct store can't print that."""
    read, earlier, argument = breach.read, breach.other, argue(case, breach)
    contradicts, gist = 0, ""
    if earlier and breach.kind in (Kind.READ_YOUR_WRITES, Kind.MONOTONIC_READS):
        verb = "read " if earlier.command == "put" else ""
        result = "got ERR_KEY" if read.value == ERR_KEY else f"{verb}the older {printable(read.value)}"
        text = f"{describe_access(earlier)}, then {result} in line {read.line}{_why_newer(breach)}{_other_puts(breach)}"
    elif earlier and _is_disagreement(breach):
        text, contradicts = (
            f"{describe_access(earlier)}, and {describe_access(read)}, but {argument.text}",
            earlier.line,
        )
    else:
        text, gist = f"{describe_access(read)}, but {argument.text}", f"{capital(describe_access(read))}."
    is_conditional = any(one.supersession for one in (breach, *breach.alternatives))
    return RunViolation(
        breach.kind,
        read.line,
        f"{capital(text)}.",
        contradicts,
        evidence=tuple(sorted(argument.lines)),
        is_conditional=is_conditional,
        hint=hint_for(case, breach),
        gist=gist,
    )


def argue(case: Case, breach: Breach) -> Argument:
    """Say why a correct store can't give an answer, without claiming that the program gave it."""
    text, lines = _state_rule(case, breach)
    text += _why_newer(breach) + _other_puts(breach)
    for one in (breach, *breach.alternatives):
        lines.update(one.supersession.lines if one.supersession else ())
    for one in breach.alternatives:
        lines.update(_state_rule(case, one).lines)
    reads = [breach.other, breach.read] if breach.other and _is_disagreement(breach) else [breach.read]
    for read in reads:
        if breach.servers and read.command == "get":
            links = _describe_links(case, read.line)
            text += f". In line {read.line}, {links.text}"
            lines.update(links.lines)
    return Argument(text, lines)


def hint_for(case: Case, breach: Breach) -> str:
    """Ask about the usual causes of a breach."""
    read = breach.read
    if breach.kind is Kind.VALIDITY:
        earlier_values = (command.value for line, command in case.commands.items() if line < read.line)
        if not read.value or read.value not in earlier_values:
            return hint_for_unknown_value(read.value) or UNKNOWN_DATA_HINT
    questions = [*_USUAL_CAUSES[breach.kind]]
    if breach.is_cached:
        questions.append("Does the client answer from a cache, which this test doesn't allow?")
    elif breach.kind is Kind.ISOLATION and not breach.clients_carry:
        questions.append("Does a client carry writes between servers, which this test doesn't allow?")
    elif read.command == "printStore" and read.value == ERR_KEY:
        questions.append("Does printStore leave out entries?")
    return " ".join(questions)


def hint_for_unknown_value(value: bytes) -> str:
    """Ask about the usual causes of a value that no put wrote. Return "" if it may just be decorated."""
    if means_no_value(value):
        return NO_VALUE_HINT
    return UNKNOWN_DATA_HINT if value.isalnum() else ""


def means_no_value(value: bytes) -> bool:
    """Check whether programs print this by mistake for a key without a value."""
    return _NO_VALUE.fullmatch(re.sub(rb"[^A-Za-z0-9]", b"", value) if value.isascii() else value) is not None


def _state_rule(case: Case, breach: Breach) -> Argument:
    read, other = breach.read, breach.other
    if breach.kind is Kind.AVAILABILITY:
        if not breach.since:
            return Argument(f"client {read.node} had not written or read any value", set())
        rule = f"{_name(breach.servers)} must have every write that the client could depend on"
        since = _describe_since(case, breach)
        return Argument(f"after {since.text}, {rule}", since.lines)
    if other is None:
        return Argument("no earlier put wrote that value to that key", set())
    if breach.kind is Kind.MISSING_ERR_DEP:
        return Argument(f"{describe_access(other)}, so it must get a value or ERR_DEP", {other.line})
    if breach.kind in (Kind.READ_YOUR_WRITES, Kind.MONOTONIC_READS):
        return Argument(f"{describe_access(other)}, so it must not get an older value or ERR_KEY", {other.line})
    if breach.kind is Kind.ISOLATION:
        return _state_isolation(case, breach, other)
    if _is_disagreement(breach):
        stabilize = _describe_since(case, breach)
        return Argument(f"{stabilize.text} had to make those answers agree", stabilize.lines)
    return _state_retention(case, breach, other)


def _state_isolation(case: Case, breach: Breach, put: Access) -> Argument:
    origin = _describe_put(case, put)
    cuts = cuts_around(case, put.line, breach.read.line, breach.clients_carry)
    link = "link" if breach.clients_carry else "link between servers"
    rule = f"no {link} has led from there to {_name(breach.servers)} since{_cite(cuts)}"
    return Argument(f"{origin.text}, and {rule}", origin.lines | cuts)


def _state_retention(case: Case, breach: Breach, put: Access) -> Argument:
    """Say why some servers must have the write of a put, or a newer one."""
    text, lines = _describe_put(case, put)
    if breach.read.value != ERR_KEY:
        text = f"the newer {text}"
    since, servers = _describe_since(case, breach), _name(breach.servers)
    if case.commands[breach.since].name == "stabilize":
        text += f", and {since.text} had to bring it to {servers}"
    elif breach.since == put.line:
        text += f", so {servers} must have it or a newer value"
    else:
        text += f", and after {since.text}, {servers} must have it or a newer value"
    if breach.kind is Kind.DURABILITY:
        text += f"; it must survive the kill in line {breach.killed}"
        lines.add(breach.killed)
    return Argument(text, lines | since.lines)


def _is_disagreement(breach: Breach) -> bool:
    """Check whether two answers differ after a stabilize."""
    return breach.kind is Kind.CONVERGENCE and breach.other is not None and breach.other.command != "put"


def _why_newer(breach: Breach) -> str:
    """Continue a sentence with what orders the writes of two clients, if the argument needs that."""
    if breach.supersession is None:
        return ""
    winner, lines, predecessor = breach.supersession
    newer, older = printable(winner.value), printable(breach.read.value)
    if predecessor:
        return f"; {describe_access(predecessor)} before writing {newer}"
    return f"; {_name_lines(lines)} {'imply' if len(lines) > 1 else 'implies'} that {newer} supersedes {older}"


def _other_puts(breach: Breach) -> str:
    """Continue a sentence about one of several puts of the same value."""
    return ". No other put of that value can be read here either" if breach.alternatives else ""


def describe_access(access: Access) -> str:
    """Say what a line wrote or printed for one key, as part of a sentence."""
    key, value = printable(access.key), printable(access.value) or "''"
    if access.command == "printStore":
        entry = f"no {key}" if access.value == ERR_KEY else f"{key} = {value}"
        return f"line {access.line} printed {entry} for server {access.node}"
    if access.command == "get" and access.value in ERRORS:
        return f"client {access.node} got {value} for {key} in line {access.line}"
    return (
        f"client {access.node} {'wrote' if access.command == 'put' else 'read'} {key} = {value} in line {access.line}"
    )


def _describe_put(case: Case, put: Access) -> Argument:
    links = _describe_links(case, put.line)
    text = f"{printable(put.key)} = {printable(put.value)} was put in line {put.line}, when {links.text}"
    return Argument(text, links.lines | {put.line})


def _describe_links(case: Case, line: int) -> Argument:
    """Name the servers of the client that puts or gets in this line."""
    servers, has_killed_server, lines = links_of_client(case, line)
    verb = "could reach only" if has_killed_server else "was connected only to"
    return Argument(f"client {case.commands[line].ids[0]} {verb} {_name(servers)}{_cite(lines)}", lines)


def _describe_since(case: Case, breach: Breach) -> Argument:
    """Name the command since which the servers of a breach must have a write, or must agree."""
    line, name = breach.since, case.commands[breach.since].name
    if name == "stabilize":
        restored = restored_links(case, line, breach.servers)
        remark = f" (with the links made in {_name_lines(restored)})" if restored else ""
        return Argument(f"the stabilize in line {line}{remark}", restored | {line})
    if name == "printStore":
        return Argument(f"the printStore in line {line}", {line})
    links = _describe_links(case, line)
    return Argument(f"the {name} in line {line}, when {links.text}", links.lines | {line})


def _cite(lines: Collection[int]) -> str:
    return f" ({_name_lines(lines)})" if lines else ""


def _name_lines(lines: Collection[int]) -> str:
    return _name(lines, "line")


def _name(numbers: Collection[int], noun: str = "server") -> str:
    return f"{noun}{'s' if len(numbers) > 1 else ''} {listed(map(str, sorted(numbers)))}"
