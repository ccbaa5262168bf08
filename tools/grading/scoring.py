"""Grading: each submission is run with every case, each run gets a mark, and the marks add up to a score.

May live here: who is run with what, credit and scores, and what is wrong with an answer. May not: which line answers
which command (tools/grading/matching.py), how a submission is started (tools/grading/submissions.py) and run
(tools/grading/workers.py), what counts as a crash (tools/grading/crashes.py), and what is printed (tools/grading/reporters.py).
"""

from __future__ import annotations

import unicodedata
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice, zip_longest
from typing import NamedTuple

from tools.grading.case import Answer, Case, to_text
from tools.grading.crashes import crash_of, notes_of_ending, notes_of_stderr
from tools.grading.matching import lines_lost, match, read_lines, with_keys
from tools.grading.sandbox import Input, Limits, RunResult
from tools.grading.submissions import Submission
from tools.grading.workers import Job, Workers

# -- the mark of one run ---------------------------------------------------------------------------------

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


# -- results ------------------------------------------------------------------------------------------------


@dataclass(frozen=True)
class CaseResult:
    """One test of one submission."""

    case: Case
    number: int
    """From 1, in the order of the tests."""
    marks: tuple[Mark, ...]
    """What each run was worth."""
    seconds: float
    """The time of all runs together, in seconds."""

    @property
    def right(self) -> int:
        """In how many runs everything was right."""
        return sum(mark.right for mark in self.marks)

    @property
    def share(self) -> float:
        """From 0 to 1: the mean of all runs."""
        if self.case.settings.credit == "script":
            return self.right / len(self.marks)
        return sum(mark.share for mark in self.marks) / len(self.marks)

    @property
    def score(self) -> float:
        """Points."""
        return round(self.share * self.case.settings.points, 4)

    @property
    def passed(self) -> bool:
        """Whether every run was right."""
        return self.right == len(self.marks)

    @property
    def shown(self) -> Mark:
        """The run that is told about: the worst."""
        return min(self.marks, key=lambda mark: (mark.right, mark.share))


@dataclass(frozen=True)
class SubmissionResult:
    """All tests of one submission."""

    name: str
    cases: tuple[CaseResult, ...]
    problem: str = ""
    """Why it could not be graded at all; empty if it could."""
    notes: tuple[str, ...] = ()
    """What was put right so that it could be."""
    built: str = ""
    """What building it has printed."""
    possible: float = 0.0
    """How many points there are, where no test was run."""

    @property
    def score(self) -> float:
        """Points."""
        return round(sum(case.score for case in self.cases), 4)

    @property
    def most(self) -> float:
        """How many points there are for the tests that were run."""
        return points_of([one.case for one in self.cases]) if self.cases else self.possible

    @property
    def seconds(self) -> float:
        """The time of all runs together, in seconds."""
        return round(sum(case.seconds for case in self.cases), 3)


def points_of(cases: Sequence[Case]) -> float:
    """How many points there are."""
    return round(sum(case.settings.points for case in cases), 4)


# -- grading ------------------------------------------------------------------------------------------------


class _Token(NamedTuple):
    """Whose run it is, by the positions of the submission and the case."""

    submission: int
    case: int


class Grader:
    """Grades any number of submissions by the same cases."""

    def __init__(
        self,
        cases: Sequence[Case],
        workers: Workers,
        limits: Limits,
        explain: Callable[[Case], Case] | None = None,
    ) -> None:
        """*limits*: those of each run, but for the case's time limit. *explain*: adds reasons, once they are needed."""
        self._cases = list(cases)
        self._workers = workers
        self._limits = limits
        self._explain = explain
        self._explained: set[int] = set()

    def grade(self, submissions: Sequence[Submission]) -> Iterator[tuple[int, CaseResult]]:
        """Run everything; yields the tests of submissions, by position, as they are done."""
        runs: dict[_Token, list[tuple[Mark, float]]] = {}
        for job, ran in self._workers.run(self._jobs(submissions)):
            token: _Token = job.token
            done = runs.setdefault(token, [])
            pattern = submissions[token.submission].rules.pattern
            done.append((self._mark(token.case, ran, pattern), ran.seconds))
            if len(done) == self._cases[token.case].settings.runs:
                marks, seconds = zip(*runs.pop(token), strict=True)
                case = self._cases[token.case]
                yield token.submission, CaseResult(case, token.case + 1, marks, round(sum(seconds), 3))

    def _jobs(self, submissions: Sequence[Submission]) -> Iterator[Job]:
        for place, submission in enumerate(submissions):
            if submission.problem:
                continue
            for number, case in enumerate(self._cases):
                given = Input(case.script, case.settings.per_line or None, case.awaited)
                limits = self._limits._replace(seconds=case.settings.timeout)
                token = _Token(place, number)
                whole = submission.command, submission.folder, submission.origin and submission.origin.resolve()
                job = Job(token, *whole, given, limits, submission.warm)
                yield from [job] * case.settings.runs

    def _mark(self, number: int, ran: RunResult, pattern: str) -> Mark:
        """*pattern*: what is used in place of the case's own, if it isn't empty."""
        case = self._cases[number]
        found = mark(_with_pattern(case, pattern), ran)
        if found.differences and self._explain is not None and number not in self._explained:
            self._explained.add(number)
            self._cases[number] = self._explain(case)
            found = mark(_with_pattern(self._cases[number], pattern), ran)
        return found


def _with_pattern(case: Case, pattern: str) -> Case:
    return replace(case, settings=replace(case.settings, pattern=pattern)) if pattern else case


def collect(
    submissions: Sequence[Submission], results: Iterator[tuple[int, CaseResult]], cases: Sequence[Case]
) -> Iterator[SubmissionResult]:
    """Each submission's result as soon as it and all before it are complete, in their order."""
    found: dict[int, list[CaseResult]] = {}
    for place, submission in enumerate(submissions):
        done = found.setdefault(place, [])
        while not submission.problem and len(done) < len(cases):
            owner, result = next(results)
            found.setdefault(owner, []).append(result)
        done.sort(key=lambda one: one.number)
        said = submission.problem, submission.notes, submission.built
        yield SubmissionResult(submission.name, tuple(done), *said, points_of(cases))
