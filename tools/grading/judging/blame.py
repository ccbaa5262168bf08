"""Deciding which of several answers that contradict each other are marked wrong.

The checker believes each answer that fits the earlier ones, so it blames whichever answer comes later. That is right
for a client or server that goes back on its own answer. Between different ones, the order proves nothing.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Container, Iterator, Mapping

from base.formats.omissions import abridged
from base.system.display import listed
from tools.grading.judging.case import Case
from tools.grading.judging.checkpoint import Answer, Checkpoint
from tools.grading.judging.excerpts import is_long
from tools.grading.judging.guarantees import ERR_KEY, Access, GuaranteeChecker, Kind, RunViolation, disagreement
from tools.grading.judging.spread import Agreement

Violations = dict[tuple[int, bytes], RunViolation]
"""By script line and key."""

_MAX_REPEATS = 8
_MAX_CAUSES = 100


def check_answers(case: Case, answers: Mapping[int, Answer]) -> Violations:
    """Return the violations in answers whose script lines are known."""
    checkpoint = Checkpoint(case)
    return {
        (line, key): violation
        for line, answer in answers.items()
        for key, violation in checkpoint.advance(case, answers, line).check(line, case.commands[line], answer).items()
    }


def assign_blame(case: Case, answers: Mapping[int, Answer], found: Violations) -> list[RunViolation]:
    """Revise the violations that a checker *found* in these answers, so that none is blamed for another's fault."""
    groups: dict[tuple[Agreement, bytes], list[Access]] = {}
    for read, checker in _follow_keys(case, answers, {key for _, key in found}, ()):
        if agreement := checker.agreement_on(read):
            groups.setdefault((agreement, read.key), []).append(read)
    disputes = {subject: reads for subject, reads in groups.items() if len({read.value for read in reads}) > 1}
    keys = {key for _, key in disputes}
    again = _follow_keys(case, answers, keys, {read for reads in disputes.values() for read in reads})
    revised = {(line, key): violation for (line, key), violation in found.items() if key not in keys}
    revised |= {(read.line, read.key): violation for read, checker in again if (violation := checker.check_read(read))}
    shared = dict(_share_blame(case, answers, revised))
    for (agreement, key), reads in disputes.items():
        for read, other in _outvoted([read for read in reads if (read.line, key) not in revised]):
            (revised if other.line < read.line else shared)[read.line, key] = disagreement(agreement, read, other)
    # The violations that a prefix of the script shows come first.
    blamed = [violation for part in (revised, shared) for _, violation in sorted(_join_repeats(answers, part).items())]
    if len(blamed) > 1 and is_long(case) and len({key for _, key in found}) == 1:
        return _with_single_cause(case, answers, found) or blamed
    return blamed


def _with_single_cause(case: Case, answers: Mapping[int, Answer], found: Violations) -> list[RunViolation]:
    """Report the violations of one key as one fault, if a single wrong answer would explain them all.

    In a long script, an answer that is possible in itself can mislead the checker about many later ones.
    """
    line, key = min(found)

    def is_explained_by(doubtful: Collection[Access]) -> bool:
        reads = _follow_keys(case, answers, [key], doubtful)
        return not any(read not in doubtful and checker.check_read(read) for read, checker in reads)

    def causes_among(reads: list[Access]) -> list[int]:
        if not reads or not is_explained_by({*reads}):
            return []
        half = len(reads) // 2
        return causes_among(reads[:half]) + causes_among(reads[half:]) if half else [reads[0].line]

    causes = causes_among(
        [read for read, _ in _follow_keys(case, answers, [key], ()) if read.line <= line][-_MAX_CAUSES:]
    )
    if not causes:
        return []
    first, lines = found[line, key], " or ".join(f"line {cause}" for cause in causes)
    sentence = f"One wrong answer, to {lines}, would explain this and every other conflict about that key."
    return [first._replace(message=f"{first.message} {sentence}", evidence=(*first.evidence, *causes))]


def _join_repeats(answers: Mapping[int, Answer], violations: Violations) -> Violations:
    """Report answers that contradict the same earlier answer in the same way as one fault: that one may be wrong."""
    groups: dict[tuple[int, bytes], tuple[set[int], list[int]]] = {}  # by the first: what all cite, and the others
    firsts: dict[object, int] = {}  # by the cited line, and the way
    for (line, key), violation in sorted(violations.items()):
        cited = {one for one in violation.evidence if one < line and one in answers and (one, key) not in violations}
        is_disagreement = violation.kind is Kind.CONVERGENCE and violation.contradicts
        way = key, violation.kind, is_disagreement and answers[line].get(key)
        candidates = (firsts.get((one, way)) for one in sorted(cited))
        if first := next((first for first in candidates if first and groups[first, key][0] & cited), None):
            groups[first, key][0].intersection_update(cited)
            groups[first, key][1].append(line)
        else:
            groups[line, key] = cited, []
            firsts |= {(one, way): line for one in cited}
    return {subject: _with_repeats(violations[subject], *group) for subject, group in groups.items()}


def _with_repeats(violation: RunViolation, cited: set[int], later: list[int]) -> RunViolation:
    if not later:
        return violation
    lines = listed(abridged([*map(str, later)], _MAX_REPEATS, mark="{}"))
    subject = f"The answers to lines {lines} have" if len(later) > 1 else f"The answer to line {lines} has"
    return violation._replace(message=f"{violation.message} {subject} the same conflict with line {max(cited)}.")


def _follow_keys(
    case: Case, answers: Mapping[int, Answer], keys: Collection[bytes], doubtful: Container[Access]
) -> Iterator[tuple[Access, GuaranteeChecker]]:
    """Yield each read of some keys with a checker that knows the earlier ones, except those that are *doubtful*."""
    checkpoint = Checkpoint(case)
    for line in sorted(answers) if keys else ():
        command, checker = case.commands[line], checkpoint.advance(case, {}, line)
        shown = [key for key in ([command.key] if command.key else keys) if key in keys]
        reads = [
            Access(line, command.standard_name, command.ids[0], key, answers[line].get(key, ERR_KEY)) for key in shown
        ]
        yield from ((read, checker) for read in reads)
        checker.apply_reads(command, [read for read in reads if read not in doubtful])
        checkpoint.next_line = line + 1


def _outvoted(reads: list[Access]) -> Iterator[tuple[Access, Access]]:
    """Yield the reads that differ from the most common value, or all if none is. Pair each with one that differs."""
    votes = Counter(read.value for read in reads).most_common(2)
    if len(votes) < 2:
        return
    first, second = (next(read for read in reads if read.value == value) for value, _ in votes)
    for read in reads:
        if read.value != first.value:
            yield read, first
        elif votes[0][1] == votes[1][1]:
            yield read, second


def _share_blame(
    case: Case, answers: Mapping[int, Answer], violations: Violations
) -> Iterator[tuple[tuple[int, bytes], RunViolation]]:
    """Also blame the answers that ordered two writes the other way, unless they are the majority."""
    rivals: dict[tuple[int, bytes], list[RunViolation]] = {}
    for (line, key), violation in violations.items():
        if violation.contradicts in answers and case.commands[violation.contradicts].ids != case.commands[line].ids:
            rivals.setdefault((violation.contradicts, key), []).append(violation)
    for (first, key), later in rivals.items():
        value = answers[first].get(key)
        lines = [line for line, answer in answers.items() if line >= first and answer.get(key) == value]
        lines = [line for line in lines if (line, key) not in violations]
        for line in lines if len(lines) <= len(later) else ():
            message = f"This answer and that to line {later[0].line} can't both be correct. {later[0].message}"
            yield (
                (line, key),
                later[0]._replace(
                    line=line, message=message, contradicts=later[0].line, evidence=(*later[0].evidence, later[0].line)
                ),
            )
