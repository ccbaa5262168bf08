"""With `check = "outputs"`: what the table of wrong answers doesn't show.

Everything here describes the division of the output that was marked, so that no note contradicts the table.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Iterator, Sequence
from dataclasses import replace

from tools.grading.judging.blame import assign_blame, check_answers
from tools.grading.judging.case import Case
from tools.grading.judging.fewest_faults import tie_of
from tools.grading.judging.format_faults import FormatFaults
from tools.grading.judging.guarantees import Kind, RunViolation
from tools.grading.judging.matching import Matched, Span, restore_keys
from tools.grading.judging.output import ParsedOutput, with_keys

_MAX_BUGS = 3
_MAX_SCRIPT_LINES = 2_000
_MAX_ANSWERS = 5_000


def find_bugs(case: Case, matched: Matched, wrong: Container[int], unsure: Container[int]) -> list[RunViolation]:
    """Name the leaks and the divergence behind the *wrong* answers. Nothing is concluded from the *unsure* ones."""
    if len(case.script) > _MAX_SCRIPT_LINES or sum(end - start for start, end in matched.spans) > _MAX_ANSWERS:
        return []
    case = replace(case, settings=replace(case.settings, client_cache=False))
    answers = {
        question.line: {key: line[len(key) + 1 :] for key, line in with_keys(lines, case.keys)[0]}
        for question, lines in zip(case.questions, matched.answers, strict=True)
        if lines is not None and question.line not in unsure
    }
    bugs = {
        bug.message: bug
        for bug in assign_blame(case, answers, check_answers(case, answers))
        if (bug.kind is Kind.ISOLATION and bug.line in wrong)
        or (bug.kind is Kind.CONVERGENCE and bug.contradicts and (bug.line in wrong or bug.contradicts in wrong))
    }
    return [*bugs.values()][:_MAX_BUGS]


def describe_extra_lines(case: Case, output: ParsedOutput, matched: Matched, noise: Sequence[bytes]) -> Iterator[str]:
    """Describe the first extra answer and the first of the *noise*, and count the others."""
    describe, printed = FormatFaults(case, output), output.answers
    spans = dict(zip((question.line for question in case.questions), matched.spans, strict=True))
    if matched.extra:
        owners = {position: line for line, span in spans.items() for position in range(*span)}
        first = last = position = next(position for position in range(len(printed)) if position not in owners)
        while first and printed[first - 1] == printed[position]:
            first -= 1
        while printed[last + 1 : last + 2] == [printed[position]]:
            last += 1
        repeats = [describe.repeated(owners[at], position) for at in range(first, last + 1) if at in owners]
        fault = tie_of(repeats) if len(repeats) > 1 else (repeats or [describe.extra(spans, position, 1)])[0]
        yield fault.message + _in_all(len(matched.extra), "extra answers")
    if noise:
        yield describe.noise(spans, output.raw.index(noise[0])).message + _in_all(len(noise), "such lines")


def _in_all(count: int, things: str) -> str:
    return f" There are {count:,} {things} in all." if count > 1 else ""


def rivals_of(
    case: Case, output: ParsedOutput, matched: Matched, number: int, is_as_good: Callable[[list[Span]], bool]
) -> Iterator[int]:
    """Yield the script lines whose answers could be one line short instead of the answer to this question.

    The gap moves from one answer to the next for as long as the line that fills it may be correct. *is_as_good* checks
    whether other spans earn the same mark.
    """
    for direction in (-1, 1):
        spans, short = [*matched.spans], number
        for other in range(number + direction, len(spans) if direction > 0 else -1, direction):
            (start, end), (first, last) = spans[short], spans[other]
            if first == last:
                continue
            edge = end + 1 if direction > 0 else start - 1
            if (end != first) if direction > 0 else (start != last):
                break
            spans[short] = (start, edge) if direction > 0 else (edge, end)
            spans[other] = (edge, last) if direction > 0 else (first, edge)
            for empty in range(short + direction, other, direction):
                spans[empty] = edge, edge
            if not _may_be_correct(case, output, short, spans[short]):
                break
            if is_as_good(spans):
                yield case.questions[other].line
            short = other


def repeating_neighbours(
    case: Case, output: ParsedOutput, matched: Matched, number: int, correct: Collection[bytes]
) -> list[int]:
    """Return the script lines whose answers may have been repeated, if an answer has one line too many."""
    (start, end), printed = matched.spans[number], output.answers
    lines = [line for _, line in printed[start:end]]
    edges = [start - 1] * (start > 0 and printed[start - 1] == printed[start] and {*lines[1:]} == {*correct})
    edges += [end] * (printed[end : end + 1] == [printed[end - 1]] and {*lines[:-1]} == {*correct})
    spans = zip(case.questions, matched.spans, strict=True)
    return [question.line for question, (first, last) in spans if any(first <= at < last for at in edges)]


def _may_be_correct(case: Case, output: ParsedOutput, number: int, span: Span) -> bool:
    correct = case.allowed.lines[number]
    lines, unknown = with_keys(restore_keys(case.questions[number], output.answers[slice(*span)], correct), case.keys)
    return not unknown and len(dict(lines)) == len(lines) and all(line in correct.get(key, ()) for key, line in lines)
