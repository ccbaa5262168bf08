"""Withdrawing the findings that may attribute a line of output to the wrong command.

A finding about the guarantees assumes that each command printed its own answer. A program that omits or adds answers in
one test may do so in any other, even where the output happens to be well-formed.
"""

from tools.grading.judging.guarantees import Kind, RunViolation
from tools.grading.judging.marking import Alignment, Mark

_WITHOUT_QUOTES = Kind.CRASH, Kind.HANG, Kind.FORMAT
"""These findings hold however the output is divided into answers."""

_UNCLEAR = RunViolation(
    Kind.UNCLEAR,
    0,
    "The output is wrong, but it doesn't show which command is at fault. Look for missing, extra or late answers.",
)


def checks_guarantees(mark: Mark) -> bool:
    """Tell a failed check of the guarantees from a failed comparison with the correct outputs."""
    return any(violation.kind is not Kind.UNEXPECTED for violation in mark.violations)


def withdraw_if_unconfirmed(mark: Mark) -> Mark:
    """Return a mark that says of no answer that a certain command printed it, unless reruns have confirmed that."""
    if mark.correct or mark.alignment is Alignment.CONFIRMED:
        return mark
    return withdraw(mark, instead=(_UNCLEAR,))


def withdraw(mark: Mark, instead: tuple[RunViolation, ...] = ()) -> Mark:
    """Replace a mark's finding about the guarantees. In a comparison of outputs, turn answers into closest matches."""
    mark = mark._replace(alignment=max(mark.alignment, Alignment.AMBIGUOUS))
    if not checks_guarantees(mark):
        return mark
    first, *others = mark.violations
    if first.kind in _WITHOUT_QUOTES:
        return mark._replace(excerpt=tuple((line, "") for line, _ in mark.excerpt))
    notes = [violation.message for violation in instead]
    notes += [note for note in mark.notes if note != first.message]
    still_cited = {line for violation in others for line in violation.lines}
    excerpt = tuple((line, "") for line, _ in mark.excerpt if line in still_cited)
    return mark._replace(
        violations=(*instead, *others), notes=tuple(notes), differences=(), answers=(), excerpt=excerpt
    )
