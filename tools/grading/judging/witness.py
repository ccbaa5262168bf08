"""Finding the first violation of a guarantee in a run, and the answers that prove it.

The checker believes every answer that is possible, so after one wrong answer it may reject correct ones. Only its first
violation proves anything, and even then the wrong answer may be an earlier one. A run therefore has one finding: a
*witness*, which is a minimal set of answers that can't all be right. Of those, it blames only the ones that another
answer would improve. The others are its evidence.
"""

import math
from bisect import bisect_left
from collections.abc import Callable, Collection, Container, Iterable, Mapping
from itertools import takewhile
from operator import attrgetter
from typing import NamedTuple

from base.system.display import capital, listed, printable
from tools.grading.judging.case import ERRORS, Case
from tools.grading.judging.checkpoint import Answer, Checkpoint
from tools.grading.judging.findings import STABILIZE_HINT, describe_access, describe_breach
from tools.grading.judging.guarantees import ERR_KEY, Access, Breach, Kind, RunViolation

_OF_STORED_WRITES = Kind.CONVERGENCE, Kind.RETENTION, Kind.DURABILITY


class _Correction(NamedTuple):
    """A read with another value."""

    next_violation: float
    """The line of the first violation that is left, or infinity."""
    read: Access


def reads_of(case: Case, line: int, answer: Answer) -> list[Access]:
    """Split a complete answer by key. A key that a store leaves out has the value ERR_KEY."""
    command = case.commands[line]
    keys = [command.key] if command.key else sorted(case.keys)
    return [Access(line, command.standard_name, command.ids[0], key, answer.get(key, ERR_KEY)) for key in keys]


def all_reads(case: Case, answers: Mapping[int, Answer]) -> list[Access]:
    """Split complete answers, which are given by script line."""
    return [read for line, answer in answers.items() for read in reads_of(case, line, answer)]


def first_violation(case: Case, reads: Iterable[Access], skipped: Container[int] = ()) -> Breach | None:
    """Return the first breach that the checker finds if it knows only these reads, and ignores the *skipped* lines."""
    by_line = _by_line(reads)
    checker, last = Checkpoint(case).checker, max(by_line, default=0)
    for line, command in case.commands.items():
        if line > last:
            break
        if line in by_line:
            for read in by_line[line]:
                if breach := checker.check_read(read):
                    return breach
            checker.apply_reads(command, by_line[line])
        elif line not in skipped:
            checker.apply(line, command)
    return None


def find_witness(case: Case, reads: list[Access], blames_all: bool = False) -> RunViolation | None:
    """Return the first violation, if there is one. Unless it *blames_all* of its witness, say how to correct that."""
    found = first_violation(case, reads)
    if not found:
        return None
    witness = _minimal_witness(case, reads, found.read.line)
    found = first_violation(case, witness)
    assert found
    violation = describe_breach(case, found)
    lines = sorted({read.line for read in witness})
    evidence = {*violation.evidence, *_supporting_commands(case, witness)}
    # What a server had is only inferred from a get, since the client may be at fault.
    is_inferred = violation.kind in _OF_STORED_WRITES and any(read.command == "get" for read in witness[:-1])
    is_conditional = violation.is_conditional or (is_inferred and not violation.contradicts)
    message = violation.message
    if is_conditional:
        condition = f"{_answers_to(lines[:-1])} {'are' if len(lines) > 2 else 'is'} right"
        message = f"{violation.kind.value} is violated if {condition}: {message[0].lower()}{message[1:]}"
    violation = violation._replace(lines=tuple(lines), evidence=tuple(sorted(evidence)), is_conditional=is_conditional)
    if len(lines) == 1:
        return violation._replace(message=message)
    if STABILIZE_HINT not in violation.hint and _involves_stabilize(case, violation):
        violation = violation._replace(hint=f"{STABILIZE_HINT} {violation.hint}")
    facts = [describe_access(read) for read in sorted(witness) if read.line < violation.line]
    unquoted = [f"{capital(fact)}." for fact in facts if fact.lower() not in message.lower()]
    violation = violation._replace(message=describe_conflict(lines), gist="").with_details(*unquoted, message)
    return violation if blames_all else _blame_correctable(case, reads, witness, violation)


def witness_lines(case: Case, violation: RunViolation) -> list[int]:
    """Return the lines of all answers that a violation rests on, whether or not it blames them."""
    cited = {*violation.at_fault, *violation.evidence}
    return [question.line for question in case.questions if question.line in cited]


def accepted_values(case: Case, reads: Iterable[Access], line: int, key: bytes) -> list[bytes]:
    """Return the values and errors that a line may show for a key after the earlier *reads*, the latest put first."""
    checker, by_line, puts = Checkpoint(case).checker, _by_line(reads), []
    for number, command in takewhile(lambda item: item[0] < line, case.commands.items()):
        if number in by_line:
            checker.apply_reads(command, by_line[number])
        else:
            checker.apply(number, command)
        if command.name == "put" and command.key == key:
            puts.append(command.value)
    question = case.commands[line]
    values = dict.fromkeys([*reversed(puts), *(ERRORS if question.key else [ERR_KEY])])
    return [value for value in values if not checker.is_wrong(line, question, key, value)]


def _by_line(reads: Iterable[Access]) -> dict[int, list[Access]]:
    by_line: dict[int, list[Access]] = {}
    for read in reads:
        by_line.setdefault(read.line, []).append(read)
    return by_line


def _blame_correctable(case: Case, reads: list[Access], witness: list[Access], violation: RunViolation) -> RunViolation:
    """Blame only those answers of a *witness* that can be corrected, the latest first. The others become evidence.

    A correction must make all *reads* right or, if none does, those up to the violation.
    """
    best = [_best_correction(case, reads, read) for read in sorted(witness, reverse=True)]
    complete = [one for one in best if one.next_violation == math.inf]
    corrections = {one.read.line: one.read for one in complete or best if one.next_violation > violation.line}
    blamed = tuple(corrections) or (violation.line,)
    sentences = [_describe_correction(read) for line, read in corrections.items() if line != violation.line]
    evidence = sorted({*violation.evidence, *violation.lines} - {*blamed})
    return violation._replace(lines=blamed, evidence=tuple(evidence)).with_details(*sentences)


def _best_correction(case: Case, reads: list[Access], read: Access) -> _Correction:
    """Find the value for one of the *reads* with which the checker gets furthest."""
    corrections = [_Correction(0, read)]
    for value in accepted_values(case, reads, read.line, read.key):
        other = read._replace(value=value)
        breach = first_violation(case, (other if one == read else one for one in reads))
        if not breach:
            return _Correction(math.inf, other)
        corrections.append(_Correction(breach.read.line, other))
    return max(corrections, key=attrgetter("next_violation"))


def _describe_correction(read: Access) -> str:
    is_left_out = read.value == ERR_KEY and read.command == "printStore"
    change = f"Without {printable(read.key)}" if is_left_out else f"With {printable(read.key + b':' + read.value)}"
    return f"{change} in line {read.line}, this contradiction would be gone."


def _involves_stabilize(case: Case, witness: RunViolation) -> bool:
    """Check for a stabilize that a witness needs, or that lies between its answers or just before them."""
    first, last = witness.lines[0], witness.lines[-1]
    changes = [line for line, command in case.commands.items() if command.name not in ("get", "printStore")]
    nearby = changes[bisect_left(changes, first) - 1 : bisect_left(changes, last)]
    return any(case.commands[line].name == "stabilize" for line in (*nearby, *witness.evidence))


def describe_conflict(lines: Collection[int]) -> str:
    """Say that the answers to several script lines contradict each other."""
    return capital(f"{_answers_to(lines)} can't {'both' if len(lines) == 2 else 'all'} be right.")


def _answers_to(lines: Collection[int]) -> str:
    return f"the {'answers to lines' if len(lines) > 1 else 'answer to line'} {listed(map(str, lines))}"


def _minimal_witness(case: Case, reads: list[Access], last: int) -> list[Access]:
    """Reduce the reads up to the *last* line, which is the first that is rejected: by whole answers, then by keys."""

    def reads_in(lines: Iterable[int]) -> list[Access]:
        wanted = {*lines, last}
        return [read for read in reads if read.line in wanted]

    earlier = sorted({read.line for read in reads if read.line < last}, reverse=True)
    answers = reads_in(_minimal(earlier, lambda lines: bool(first_violation(case, reads_in(lines)))))
    found = first_violation(case, answers)
    assert found
    rejected = found.read
    return [*_minimal(answers, lambda some: bool(first_violation(case, [*some, rejected]))), rejected]


def _supporting_commands(case: Case, witness: list[Access]) -> list[int]:
    """Return the lines of the puts whose values a witness shows, and of the stabilizes that its violation needs."""
    puts = [
        line
        for line, command in case.commands.items()
        if any(line < read.line and (command.key, command.value) == (read.key, read.value) for read in witness)
    ]
    stabilizes = [line for line, command in case.commands.items() if command.name == "stabilize"]
    return puts + _minimal(stabilizes, lambda some: bool(first_violation(case, witness, {*stabilizes} - {*some})))


def _minimal[Item](items: list[Item], suffices: Callable[[list[Item]], bool]) -> list[Item]:
    """Return a minimal subset that suffices, given that all items together do. Earlier items are preferred."""
    needed: list[Item] = []
    while not suffices(needed):
        # The shortest prefix that suffices can't do without its last item.
        index = bisect_left(range(len(items) - 1), True, key=lambda last: suffices(needed + items[: last + 1]))
        needed.append(items[index])
        items = items[:index]
    return needed
