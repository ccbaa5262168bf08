"""With `check = "outputs"`: saying why an answer is wrong, and describing the lines that answer nothing.

An answer may be only the closest match for its command, so no sentence here says that the command printed it.
"""

import unicodedata
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from functools import cached_property

from base.formats.omissions import first_difference
from base.system.display import capital, printable
from base.system.text import to_text
from tools.grading.judging.allowed import AnswerLines
from tools.grading.judging.case import Case, Question
from tools.grading.judging.findings import ADDED_KEY_HINT, NO_VALUE_HINT, argue, hint_for, means_no_value
from tools.grading.judging.format_faults import describe_noise, has_extra_err_key
from tools.grading.judging.guarantees import ERR_DEP, ERR_KEY, Access, Breach, GuaranteeChecker
from tools.grading.judging.matching import Matched
from tools.grading.judging.output import ParsedOutput

_MAX_ARGUED = 5
"""How many wrong lines of a run are checked against the guarantees. Each takes several passes over the script."""

_MAX_ARGUED_SCRIPT = 2_000
"""How many lines of a script the guarantee checker follows for that."""


class Diagnosis:
    """Says why the wrong answers of one run are wrong. They must be given in the order of the script."""

    def __init__(self, case: Case) -> None:
        self.evidence: dict[int, set[int]] = {}  # by the line of a wrong answer: the script lines that are cited
        self._case = case
        settings = case.settings
        if case.expected_output is None:  # The correct outputs are those of Daadkvs.
            self._checker = GuaranteeChecker(durable=True, client_cache=False)
        else:
            self._checker = GuaranteeChecker(settings.durable, settings.client_cache, settings.allow_err_key)
        self._next_line = 1
        self._argued = 0
        self._has_hint = False

    def explain(self, number: int, got: AnswerLines, correct: AnswerLines) -> Iterator[str]:
        """Yield a sentence for each wrong line in the answer to the question with this *number*.

        The first line that breaks a guarantee gets the full argument. The first such answer also gets a hint.
        """
        question, hint = self._case.questions[number], ""
        possible = self._case.allowed.lines[number]
        for key in [question.key] if question.key else {**possible, **got}:
            line = got.get(key)
            if line == correct.get(key) or (line is None and question.key):
                continue
            if line in possible.get(key, ()):
                yield f"This value of {to_text(key)} is possible, but it contradicts other answers for that key."
            elif not hint and (breach := self._find_breach(question, key, line)):
                argument = argue(self._case, breach)
                self.evidence.setdefault(question.line, set()).update(argument.lines)
                hint = hint_for(self._case, breach)
                yield f"A correct store can't {_action(key, line)} here: {argument.text}."
            elif self._case.expected_output is None:
                rule = self._state_rule(question, key, line, correct.get(key))
                yield f"A correct store can't {_action(key, line)} here{rule}."
            else:
                yield f"The test's expected output doesn't allow a store to {_action(key, line)} here."
        if hint and not self._has_hint:
            self._has_hint = True
            yield hint

    def _find_breach(self, question: Question, key: bytes, line: bytes | None) -> Breach | None:
        """Return the guarantee that forbids a line whatever else was printed, if there is one."""
        if self._argued == _MAX_ARGUED or question.index > _MAX_ARGUED_SCRIPT:
            return None
        value = ERR_KEY if line is None else line[len(key) + 1 :]
        if line and question.key is None and value in (ERR_KEY, ERR_DEP):  # The checker takes these for no value.
            return None
        self._argued += 1
        for number in range(self._next_line, question.line):
            if number in self._case.commands:
                self._checker.apply(number, self._case.commands[number])
        self._next_line = question.line
        command = self._case.commands[question.line]
        return self._checker.check_read(Access(question.line, command.standard_name, command.ids[0], key, value))

    def _state_rule(self, question: Question, key: bytes, line: bytes | None, correct: bytes | None) -> str:
        """Continue a sentence with the rule that forbids a line, as far as that is known without the checker."""
        if question.key and line == key + b":" + ERR_DEP:
            return ": ERR_DEP requires that the client has written or read a newer value than its servers have"
        if question.key and line == key + b":" + ERR_KEY:
            return ": ERR_KEY requires that the client has never written or read the key, and its server has no value"
        earlier, later = (self._puts_before(question, one) for one in (line, correct))
        if self._case.settings.conflicts == "last put" and len(earlier) == len(later) == 1 and earlier < later:
            self.evidence.setdefault(question.line, set()).update(earlier + later)
            return f": that value was put in line {earlier[0]}, and the later put in line {later[0]} wins"
        if question.key and earlier:
            return ": a get returns what one of the client's servers holds, and never an older value than it has seen"
        return ""

    def _puts_before(self, question: Question, line: bytes | None) -> list[int]:
        """Return the script lines of up to two puts that a line of output may show."""
        puts = self._puts.get(line or b"", [])
        return puts[: min(2, bisect_left(puts, question.line))]

    @cached_property
    def _puts(self) -> dict[bytes, list[int]]:
        puts: dict[bytes, list[int]] = {}
        for number, command in self._case.commands.items():
            if command.name == "put":
                puts.setdefault(command.key + b":" + command.value, []).append(number)
        return puts


def _action(key: bytes, line: bytes | None) -> str:
    return f"print {printable(line)}" if line else f"leave out {printable(key)}"


def describe_invisible_difference(got: AnswerLines, correct: AnswerLines) -> str:
    """Name the first difference between a line and a correct one that looks alike. Return "" if there is none."""
    pairs = ((to_text(correct[key]), to_text(line)) for key, line in got.items() if key in correct)
    return next(filter(None, (_invisible_difference(*pair) for pair in pairs)), "")


def _invisible_difference(correct: str, got: str) -> str:
    index = first_difference(correct, got)
    one, other = correct[index : index + 1], got[index : index + 1]
    is_one_letter = correct[index + 1 :] == got[index + 1 :] and not (one + other).isascii()  # Latin or Cyrillic?
    if correct == got or not (is_one_letter or _visible(correct) == _visible(got)):
        return ""
    return f"The first difference is {_character_name(other)} instead of {_character_name(one)}."


def _visible(text: str) -> str:
    """Reduce a text to its visible characters."""
    return "".join(c for c in unicodedata.normalize("NFKC", text) if c.isprintable() and not c.isspace())


def _character_name(character: str) -> str:
    if not character:
        return "the end of the line"
    return f"U+{ord(character):04X} ({unicodedata.name(character, 'a control character').lower()})"


def describe_extra_lines(case: Case, output: ParsedOutput, matched: Matched, noise: Sequence[bytes]) -> Iterator[str]:
    """Describe the first extra answer and the first of the *noise*, and count the others. Ask about causes."""
    if matched.extra:
        used = {position for span in matched.spans for position in range(*span)}
        position = next(position for position in range(len(output.answers)) if position not in used)
        message = f"{capital(output.name_line(output.positions[position]))} counts as an extra answer."
        yield message + _in_all(len(matched.extra), "extra answers")
        key, line = output.answers[position]
        value = line[len(key) + 1 :]
        if key and value not in case.values and means_no_value(value):
            yield NO_VALUE_HINT
    if has_extra_err_key(case, output):
        yield ADDED_KEY_HINT
    if noise:
        fault = describe_noise(case, output, noise)
        yield from filter(None, [fault.message + _in_all(len(noise), "such lines"), fault.hint])


def _in_all(count: int, things: str) -> str:
    return f" There are {count:,} {things} in all." if count > 1 else ""
