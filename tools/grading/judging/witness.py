"""Finding the first violation of a guarantee in a run, and the answers that prove it.

The checker believes every answer that is possible, so after one wrong answer it may reject correct ones. Only its first
violation proves anything, and even then the wrong answer may be an earlier one. A run therefore has one finding: a
*witness*, which is a minimal set of answers that can't all be right.
"""

from bisect import bisect_left
from collections.abc import Callable, Collection, Container, Iterable, Mapping

from base.system.display import capital, listed
from tools.grading.judging.case import Case
from tools.grading.judging.checkpoint import Answer, Checkpoint
from tools.grading.judging.findings import describe_breach
from tools.grading.judging.guarantees import ERR_KEY, Access, Breach, Kind, RunViolation

_OF_STORED_WRITES = Kind.CONVERGENCE, Kind.RETENTION, Kind.DURABILITY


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
    by_line: dict[int, list[Access]] = {}
    for read in reads:
        by_line.setdefault(read.line, []).append(read)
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


def find_witness(case: Case, reads: list[Access]) -> RunViolation | None:
    """Return the first violation, if there is one. The lines at fault are those of its witness."""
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
    if len(lines) > 1:
        return violation._replace(message=describe_conflict(lines), gist="").with_details(message)
    return violation._replace(message=message)


def with_single_cause(case: Case, reads: list[Access], violation: RunViolation) -> RunViolation:
    """Add to a witness's message which answers alone would explain everything. The *reads* are the whole output."""
    causes = []
    for line in violation.lines if len(violation.lines) > 1 else ():
        if not first_violation(case, [read for read in reads if read.line != line]):
            causes.append(f"line {line}")
    if not causes:
        return violation
    sentence = f"If the answer to {' or '.join(causes)} is ignored, the whole output is correct."
    return violation.with_details(sentence)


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
