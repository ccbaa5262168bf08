"""Describing lines of output that are no answers, or have a value that is not in the script."""

import re
from collections import Counter
from collections.abc import Sequence

from base.system.display import printable
from tools.grading.judging.case import Case, Line
from tools.grading.judging.findings import hint_for_unknown_value
from tools.grading.judging.guarantees import ERR_KEY, Kind, RunViolation
from tools.grading.judging.output import ParsedOutput
from tools.grading.judging.patterns import resemble_answers

_MAX_EXAMINED_LINES = 200
"""How many lines that aren't answers are compared with the script."""

_SHOWN_LENGTH = 60
"""Messages shorten longer values, so they don't show that one is truncated."""

_UNKNOWN_KEY_HINT = (
    "Is that a log line? Does the program alter its keys? Is a server or a data file left over from an earlier run?"
)


def name_line(case: Case, line: int) -> str:
    """Name a script line with its command."""
    return f"line {line} ({printable(case.commands[line].line)})"


def describe_noise(case: Case, output: ParsedOutput, noise: Sequence[bytes]) -> RunViolation:
    """Describe the first of some lines that aren't answers, or rather the first that may be one in another format."""
    text = next((line for line in noise[:_MAX_EXAMINED_LINES] if resemble_answers(case, [line])), noise[0])
    index = output.raw.index(text)
    message = f"It printed a line that is not an answer: {output.name_line(index)}."
    fault = RunViolation(Kind.FORMAT, 0, message, output_line=index + 1)
    entry = re.fullmatch(rb"([A-Za-z0-9]+):[A-Za-z0-9]+", text)
    if entry and entry[1].lower() not in map(bytes.lower, case.keys):
        return fault.with_details(f"The script has no key {printable(entry[1])}.")._replace(hint=_UNKNOWN_KEY_HINT)
    return fault


def has_extra_err_key(case: Case, output: ParsedOutput) -> bool:
    """Check whether a store may have listed a key with ERR_KEY: there are more such lines than gets of that key."""
    gets = Counter(question.key for question in case.questions)
    errors = Counter(key for key, line in output.answers if line == key + b":" + ERR_KEY)
    return None in gets and any(0 < gets[key] < count for key, count in errors.items())


def describe_binary_data(stdout: bytes) -> list[str]:
    """Return a note if an output is not text."""
    try:
        is_text = "\0" not in stdout.decode()
    except UnicodeDecodeError:
        is_text = False
    return [] if is_text else ["It printed binary data."]


def describe_unknown_value(case: Case, output: ParsedOutput, pairs: Sequence[Line]) -> RunViolation | None:
    """Describe the first answer whose value is not in the script. *pairs* has the key and the value of each."""
    for index, (_, value) in zip(output.positions, pairs, strict=True):
        if value in case.values:
            continue
        reason = f"'{printable(value)}' is not ERR_KEY, ERR_DEP or a value from the script"
        if not value:
            reason = "the key has no value"
        commands = case.commands.values() if len(value) > _SHOWN_LENGTH else ()
        if longer := [command.value for command in commands if command.value.startswith(value)]:
            reason = f"that is only the first {len(value):,} of the value's {len(longer[0]):,} characters"
        message = f"In {output.name_line(index)}, {reason}."
        hint = "" if longer else hint_for_unknown_value(value)
        return RunViolation(Kind.FORMAT, 0, message, output_line=index + 1, hint=hint)
    return None
