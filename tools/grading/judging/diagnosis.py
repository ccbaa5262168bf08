"""With `check = "outputs"`: what the table of wrong answers doesn't show.

Everything here describes the division of the output that was marked, so that no note contradicts the table.
"""

from collections.abc import Callable, Collection, Container, Iterator, Sequence
from dataclasses import replace

from base.system.display import capital
from tools.grading.judging.case import Case
from tools.grading.judging.format_faults import describe_noise, name_line
from tools.grading.judging.guarantees import Kind, RunViolation
from tools.grading.judging.matching import Matched, Span, restore_keys
from tools.grading.judging.output import ParsedOutput, with_keys
from tools.grading.judging.witness import all_reads, find_witness

_MAX_SCRIPT_LINES = 2_000
_MAX_ANSWERS = 5_000


def find_bug(case: Case, matched: Matched, wrong: set[int], unsure: Container[int]) -> RunViolation | None:
    """Return the first violation if it is a leak or a divergence behind a *wrong* answer. Ignore *unsure* answers."""
    if len(case.script) > _MAX_SCRIPT_LINES or sum(end - start for start, end in matched.spans) > _MAX_ANSWERS:
        return None
    case = replace(case, settings=replace(case.settings, client_cache=False))
    answers = {
        question.line: {key: line[len(key) + 1 :] for key, line in with_keys(lines, case.keys)[0]}
        for question, lines in zip(case.questions, matched.answers, strict=True)
        if lines is not None and question.line not in unsure
    }
    bug = find_witness(case, all_reads(case, answers))
    return bug if bug and (bug.kind is Kind.ISOLATION or bug.contradicts) and wrong & {*bug.lines} else None


def describe_extra_lines(case: Case, output: ParsedOutput, matched: Matched, noise: Sequence[bytes]) -> Iterator[str]:
    """Describe the first extra answer and the first of the *noise*, and count the others."""
    if matched.extra:
        used = {position for span in matched.spans for position in range(*span)}
        position = next(position for position in range(len(output.answers)) if position not in used)
        message = f"{capital(output.name_line(output.positions[position]))} counts as an extra answer."
        if repeated := _answers_with_line(case, output, matched, position):
            message += f" It may repeat the answer to {' or '.join(name_line(case, line) for line in repeated[:3])}."
        yield message + _in_all(len(matched.extra), "extra answers")
    if noise:
        yield describe_noise(case, output, noise).message + _in_all(len(noise), "such lines")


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
    start, end = matched.spans[number]
    lines = [line for _, line in output.answers[start:end]]
    edges = [start] * ({*lines[1:]} == {*correct}) + [end - 1] * ({*lines[:-1]} == {*correct})
    found = {line for edge in edges for line in _answers_with_line(case, output, matched, edge)}
    return sorted(found - {case.questions[number].line})


def _answers_with_line(case: Case, output: ParsedOutput, matched: Matched, position: int) -> list[int]:
    """Return the script lines whose answers have part of the run of equal lines around a position."""
    printed, first, stop = output.answers, position, position + 1
    while first and printed[first - 1] == printed[position]:
        first -= 1
    while stop < len(printed) and printed[stop] == printed[position]:
        stop += 1
    spans = zip(case.questions, matched.spans, strict=True)
    return [question.line for question, (start, end) in spans if max(start, first) < min(end, stop)]


def _may_be_correct(case: Case, output: ParsedOutput, number: int, span: Span) -> bool:
    correct = case.allowed.lines[number]
    lines, unknown = with_keys(restore_keys(case.questions[number], output.answers[slice(*span)], correct), case.keys)
    return not unknown and len(dict(lines)) == len(lines) and all(line in correct.get(key, ()) for key, line in lines)
