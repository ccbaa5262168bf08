"""With `check = "outputs"`: describing the lines that the table of wrong answers doesn't show."""

from collections.abc import Iterator, Sequence

from base.system.display import capital
from tools.grading.judging.case import Case
from tools.grading.judging.format_faults import describe_noise
from tools.grading.judging.matching import Matched
from tools.grading.judging.output import ParsedOutput


def describe_extra_lines(case: Case, output: ParsedOutput, matched: Matched, noise: Sequence[bytes]) -> Iterator[str]:
    """Describe the first extra answer and the first of the *noise*, and count the others."""
    if matched.extra:
        used = {position for span in matched.spans for position in range(*span)}
        position = next(position for position in range(len(output.answers)) if position not in used)
        message = f"{capital(output.name_line(output.positions[position]))} counts as an extra answer."
        yield message + _in_all(len(matched.extra), "extra answers")
    if noise:
        yield describe_noise(case, output, noise).message + _in_all(len(noise), "such lines")


def _in_all(count: int, things: str) -> str:
    return f" There are {count:,} {things} in all." if count > 1 else ""
