"""Withdrawing the findings that may attribute a line of output to the wrong command.

A finding about the guarantees assumes that each command printed its own answer. A program that omits or adds answers in
one test may do so in any other, even where the output happens to be well-formed.
"""

from tools.grading.judging.guarantees import Kind, RunViolation
from tools.grading.judging.marking import Alignment, Mark

_REFUTED = (
    "The output is wrong, and a rerun has shown that its lines don't belong to the commands that they seem to answer."
)
_REFUTED_HINT = "Are answers missing, extra or late?"


def checks_guarantees(mark: Mark) -> bool:
    """Tell a failed check of the guarantees from a failed comparison with the correct outputs."""
    return any(violation.kind is not Kind.UNEXPECTED for violation in mark.violations)


def withdraw_if_unconfirmed(mark: Mark, misaligned_test: str = "") -> Mark:
    """Return a mark that says of no answer that a certain command printed it, unless reruns have confirmed that.

    The cause is the mark's own run if that is misaligned, and otherwise the *misaligned_test*, as in "the test NAME".
    """
    if mark.correct or mark.alignment is Alignment.CONFIRMED:
        return mark
    if mark.alignment is Alignment.MISALIGNED:
        return withdraw(mark, RunViolation(Kind.UNCLEAR, 0, _REFUTED, hint=_REFUTED_HINT))
    cause = f"in {misaligned_test}, answers are missing, extra, late or malformed"
    message = f"The output is wrong, but no command is named, because {cause}."
    advice = "So the lines here may belong to other commands than they seem to. Fix that failure first."
    return withdraw(mark, RunViolation(Kind.UNCLEAR, 0, message).with_details(advice))


def withdraw(mark: Mark, *instead: RunViolation) -> Mark:
    """Replace a mark's finding about the guarantees. In a comparison of outputs, turn answers into closest matches."""
    mark = mark._replace(alignment=max(mark.alignment, Alignment.AMBIGUOUS))
    if not checks_guarantees(mark):
        return mark
    first, *others = mark.violations
    if not first.line and first.kind is not Kind.UNCLEAR:  # It holds however the output is divided into answers.
        return mark._replace(excerpt=tuple((line, "") for line, _ in mark.excerpt))
    notes = [note for violation in instead for note in (violation.message, violation.hint) if note]
    notes += [note for note in mark.notes if note not in (first.message, first.hint)]
    still_cited = {line for violation in others for line in violation.lines}
    excerpt = tuple((line, "") for line, _ in mark.excerpt if line in still_cited)
    return mark._replace(
        violations=(*instead, *others), notes=tuple(notes), differences=(), answers=(), excerpt=excerpt
    )
