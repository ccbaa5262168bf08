"""The mark of one run."""

from __future__ import annotations

import unicodedata
from collections.abc import Iterator, Sequence
from itertools import islice, zip_longest
from typing import NamedTuple

from tools.grading.allowed import Answer
from tools.grading.case import Case, to_text
from tools.grading.crashes import crash_of, notes_of_ending, notes_of_stderr
from tools.grading.matching import lines_lost, match, read_lines, with_keys
from tools.grading.sandbox import RunResult

_MOST_SHOWN = 3

_MOST_SENTENCES = 6

NOTHING = "(nothing)"
"""How an answer without lines is shown."""


class Difference(NamedTuple):
    """A question that was not answered as it should have been."""

    line: int
    text: str
    expected: tuple[str, ...]
    """What would have been right; several are alternatives, and one may have several lines."""
    came: str
    why: tuple[str, ...] = ()
    """Why it had to be so, in sentences."""


class Mark(NamedTuple):
    """What one run of a program is worth."""

    right: bool
    """Whether it printed what it should, all of it, and nothing else."""
    gained: int
    """How many lines of answers are right, less those that nobody had asked for."""
    total: int
    """How many there are; 1 if nothing is asked, which silence answers."""
    differences: tuple[Difference, ...] = ()
    notes: tuple[str, ...] = ()
    """What else is to be said about this run, a sentence each."""

    @property
    def share(self) -> float:
        """From 0 to 1."""
        return self.gained / self.total


def mark(case: Case, ran: RunResult) -> Mark:
    """Judge what came of a run."""
    crash = crash_of(case, ran)
    lines = read_lines(ran.stdout, case.settings.pattern)
    in_order = ran.ending == "ended" and not crash and (bool(ran.stdout.strip()) or not case.awaited)
    said, chatter = with_keys(lines, case.keys, case.values if case.settings.pattern else frozenset())
    free = case.settings.order == "free"
    matched = match(case.questions, said, case.allowed, free, in_order)
    whole = case.allowed.nearest([_about(case, *answer) for answer in enumerate(matched.answers)])
    total = sum(max(1, len(right)) for right in whole) or 1
    gained = int(in_order and not case.questions) - len(matched.extra)
    differences = []
    for number, (came, right) in enumerate(zip(matched.answers, whole, strict=True)):
        worth = _worth(came, right, free)
        gained += worth
        if worth < max(1, len(right)):
            question = case.questions[number]
            expected = tuple(_shown([*one.values()]) for one in case.allowed.instead(whole, number)[:_MOST_SHOWN])
            why = tuple(islice(_why(case, number, came, right, in_order), _MOST_SENTENCES))
            differences.append(Difference(question.line, to_text(question.text), expected, _shown(came), why))
    is_right = not differences and not matched.extra and not chatter and in_order
    errors = [] if is_right else notes_of_stderr(ran)
    if not crash and ran.ending == "ended" and ran.status and any(one.came == NOTHING for one in differences):
        errors.insert(0, f"It ended with exit status {ran.status}.")
    notes = [*notes_of_ending(ran, crash), *_notes_of_output(ran.stdout, matched.extra, chatter), *errors]
    return Mark(is_right, max(0, gained), total, tuple(differences), tuple(notes))


def _about(case: Case, number: int, came: Sequence[bytes] | None) -> Answer:
    """The lines that have come for a question, by their keys. Of several about one key, one that may be right."""
    found: Answer = {}
    right = case.allowed.lines[number]
    for key, line in with_keys(came or (), case.keys)[0]:
        if key not in found or line in right.get(key, ()):
            found[key] = line
    return found


def _worth(came: Sequence[bytes] | None, right: Answer, free: bool) -> int:
    """What an answer counts where this one is right."""
    if not came:
        return int(came is not None and not right)
    places = {line: place for place, line in enumerate(right.values())}
    found = [places[line] for line in dict.fromkeys(came) if line in places]
    unsorted = not free and found != sorted(found)
    return max(1, len(right)) - lines_lost(len(right), len(came), len(found), unsorted)


def _why(case: Case, number: int, came: Sequence[bytes] | None, right: Answer, in_order: bool) -> Iterator[str]:
    """Why a question had to be answered otherwise, as far as that explains the difference.

    *in_order*: whether the program has ended in order.
    """
    if came is None and not right:
        yield "Silence is right here, but nothing that was printed later shows that the program got so far."
    elif came and sorted(came) == sorted(right.values()):
        yield "These lines are right, but a store has to be printed in the order of its keys."
    elif came or in_order:
        lines = _about(case, number, came)
        alike = (_unseen(to_text(right[key]), to_text(line)) for key, line in lines.items() if key in right)
        unseen = next(filter(None, alike), "")
        if unseen:
            yield unseen
            return
        for key, possible in case.allowed.lines[number].items():
            line = lines.get(key)
            if line != right.get(key):
                if line in possible:
                    yield f"This could be right about {to_text(key)}, but not together with other answers about it."
                elif line == key + b":ERR_DEP":
                    yield "ERR_DEP is right only if the client has put or read a newer value than its servers have."
                elif line and case.questions[number].key and len(possible) > 1:  # so there are no other reasons
                    yield _impossible(line[len(key) + 1 :])
                yield from case.reasons.get(case.questions[number].line, {}).get(key, ())


def _impossible(value: bytes) -> str:
    """Why a get can't have this answer, although several others would be right."""
    if value == b"ERR_KEY":
        return "ERR_KEY is right only if the client has neither put nor read this key, and its server lacks it."
    return "No server that the client may ask had this value then, or the client had put or read a newer one."


def _unseen(right: str, came: str) -> str:
    """Which character is the first that is different in two lines that look alike; empty if they don't."""
    pairs = enumerate(zip_longest(right, came))
    place = next((place for place, (one, other) in pairs if one != other), len(right))
    one, other = right[place : place + 1], came[place : place + 1]
    is_one_letter = right[place + 1 :] == came[place + 1 :] and not (one + other).isascii()  # Latin or Cyrillic?
    if right == came or not (is_one_letter or _seen(right) == _seen(came)):
        return ""
    return f"The first difference is {_named(other)} instead of {_named(one)}."


def _seen(text: str) -> str:
    """What people see of a text."""
    return "".join(c for c in unicodedata.normalize("NFKC", text) if c.isprintable() and not c.isspace())


def _named(character: str) -> str:
    if not character:
        return "the end of the line"
    return f"U+{ord(character):04X} ({unicodedata.name(character, 'a control character').lower()})"


def _shown(answer: Sequence[bytes] | None) -> str:
    return "\n".join(map(to_text, answer)) if answer else NOTHING


def _is_text(data: bytes) -> bool:
    try:
        data.decode()
    except UnicodeDecodeError:
        return False
    return b"\0" not in data


def _notes_of_output(stdout: bytes, extra: list[bytes], chatter: list[bytes]) -> list[str]:
    notes = [] if _is_text(stdout) else ["It printed bytes that are no text."]
    for lines, one, many in (
        (extra, "that nobody had asked for", "that nobody had asked for"),
        (chatter, "that answers nothing", "that answer nothing"),
    ):
        if lines:
            first = to_text(lines[0])
            first = repr(first if len(first) <= 60 else f"{first[:60]}…")
            printed = f"{len(lines)} lines {many}, such as {first}" if len(lines) > 1 else f"a line {one}: {first}"
            notes.append(f"It printed {printed}.")
    return notes
