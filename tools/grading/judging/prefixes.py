"""Locating the fault of a failed run, by running the program again on prefixes of the script.

Theory of operation
-------------------
Bisection finds a prefix that fails, although it passes without its last command. The two outputs differ by exactly what
that command printed. Any other answer is measured in the same way, so no division of the output has to be guessed.

Programs have races, and may crash at random. A rerun therefore counts only if its output begins the original's, and a
finding only if the runs behind it can be repeated. A hang is not located, because each rerun would take the timeout.

This module starts no process: its generators yield the case to run, and are sent the result. Points never change.
"""

import re
import signal
from collections.abc import Callable, Generator, Iterable
from dataclasses import replace

from base.formats.omissions import abridged
from base.system.display import listed, printable
from tools.grading.judging.case import Case
from tools.grading.judging.checkpoint import Answer
from tools.grading.judging.crashes import failure_lines
from tools.grading.judging.divisions import Divisions
from tools.grading.judging.excerpts import is_long
from tools.grading.judging.format_faults import name_line
from tools.grading.judging.guarantees import Kind, RunViolation
from tools.grading.judging.marking import RERUN, Mark, compare_output, failed_mark
from tools.grading.judging.output import ParsedOutput
from tools.grading.judging.output_faults import check_output, with_right_answers
from tools.grading.judging.readings import valid_reading
from tools.grading.judging.witness import all_reads, find_witness
from tools.grading.running.program import RunResult

type Rerunning[Result] = Generator[Case, RunResult, Result]

_REPETITIONS = 3
_MAX_QUOTED = 3
_CERTAIN = Kind.CRASH, Kind.FORMAT, Kind.UNEXPECTED
"""The findings that don't assume that each command printed a well-formed answer."""

_DUE = {"get": "one line, with its key and a value or an error", "printStore": "one line for each key that has a value"}


class PrefixSearch:
    """Improves the explanation in the `mark` of one failed run. It may be abandoned at any point."""

    def __init__(self, case: Case, run: RunResult, mark: Mark) -> None:
        self.mark = mark
        self._case = case
        self._original = run
        self._runs = {len(case.script): run}  # by the length of the prefix
        self._checks_guarantees = any(one.kind is not Kind.UNEXPECTED for one in mark.violations)

    def reruns(self) -> Rerunning[None]:
        """Yield each prefix to run."""
        run = self._original
        if run.ending == "time":
            return
        if [one.kind for one in self.mark.violations] != [Kind.CRASH] or run.status > 0:
            yield from self._locate_wrong_output()
        if run.ending != "ended" or run.status:
            yield from self._locate_crash()

    def _locate_crash(self) -> Rerunning[None]:
        ending = _ending(self._original)
        if _ending((yield from self._run(0))) == ending:
            return
        length = yield from self._bisect(lambda _, run: _ending(run) == ending)
        line = self._case.numbers[length - 1]
        is_same = self._runs[length].stdout == self._original.stdout and line in self._case.commands
        if is_same and (yield from self._repeat([length - 1, length], _ending)):
            self._add(Kind.CRASH, line, "it crashed. Without that line, it didn't.")

    def _locate_wrong_output(self) -> Rerunning[None]:
        case, mark = self._case, self.mark
        suspects = mark.violations[0].at_fault[-1:] if mark.violations else [one.line for one in mark.differences[:1]]
        guesses = [case.numbers.index(line) + offset for line in suspects for offset in (1, 0)]
        length = yield from self._bisect(self._differs_or_fails, guesses)
        if not length or (line := case.numbers[length - 1]) not in case.commands:
            return
        start, lines = case.start(length), {line}
        verdict = check_output(start, ParsedOutput(start, self._runs[length].stdout))
        if self._checks_guarantees and verdict.violation:
            lines.update(verdict.violation.at_fault)
        answers: dict[int, Answer] = {}
        lengths: list[int] = []
        for measured in sorted(lines, reverse=True):
            index = case.numbers.index(measured)
            lengths += index, index + 1
            if (added := (yield from self._measure(index))) is None:
                return
            if (answer := _as_answer(case, measured, added)) is None:
                if (yield from self._repeat(lengths[-2:], _stdout)):
                    self._replace_guess([], {})
                    self._add(Kind.FORMAT, measured, self._describe_added(index, added))
                return
            answers[measured] = answer
        if self._checks_guarantees and (witness := find_witness(case, all_reads(case, answers))):
            earlier = ParsedOutput(case, self._runs[case.numbers.index(witness.line)].stdout).answers
            witness = with_right_answers(case, witness, earlier)
            is_news = _quoted(failed_mark(case, [witness], answers)) != _quoted(mark)
            if is_news and (yield from self._repeat(lengths, _stdout)):
                self._replace_guess([witness], verdict.answers | answers)

    # -- running ---------------------------------------------------------------------------------------------

    def _run(self, length: int) -> Rerunning[RunResult]:
        if length not in self._runs:
            self._runs[length] = yield self._case.start(length)
        return self._runs[length]

    def _bisect(self, fails: Callable[[int, RunResult], bool], guesses: Iterable[int] = ()) -> Rerunning[int]:
        """Return the length of a prefix that fails, while the next shorter one passes. Try the *guesses* first."""
        passing, failing, remaining = -1, len(self._case.script), iter(guesses)
        while failing - passing > 1:
            length = next((guess for guess in remaining if passing < guess < failing), (passing + failing) // 2)
            if fails(length, (yield from self._run(length))):
                failing = length
            else:
                passing = length
        return failing

    def _differs_or_fails(self, length: int, run: RunResult) -> bool:
        """Check a prefix's answers. If they differ from the original's, only a shorter prefix can be of use."""
        case = self._case.start(length)
        if not self._original.stdout.startswith(run.stdout):
            return True
        if not self._checks_guarantees:
            return not compare_output(case, RunResult(run.stdout, b"", "ended")).correct
        output = ParsedOutput(case, run.stdout)
        return bool(output.noise) or not valid_reading(case, Divisions(case, output.answers, cut_off=False))

    def _measure(self, index: int) -> Rerunning[ParsedOutput | None]:
        """Return what one line of the script printed in the original run, or None if the reruns don't show that."""
        before, after = (yield from self._run(index)), (yield from self._run(index + 1))
        for run in (before, after):  # Many programs end every input with an exception.
            if run.ending != "ended" or (run.status and _ending(run) != _ending((yield from self._run(0)))):
                return None
        is_same = self._original.stdout.startswith(after.stdout) and after.stdout.startswith(before.stdout)
        return ParsedOutput(self._case, after.stdout[len(before.stdout) :]) if is_same else None

    def _repeat(self, lengths: Iterable[int], outcome: Callable[[RunResult], object]) -> Rerunning[bool]:
        """Check that these prefixes have the same outcome whenever they run."""
        for length in sorted({*lengths}) * _REPETITIONS:
            if outcome((yield self._case.start(length))) != outcome(self._runs[length]):
                return False
        return True

    # -- reporting -------------------------------------------------------------------------------------------

    def _describe_added(self, index: int, added: ParsedOutput) -> str:
        quoted = abridged([f"'{printable(text)}'" for text in added.raw], _MAX_QUOTED, "line", mark="{}")
        due = _DUE.get(self._case.commands[self._case.numbers[index]].name, "nothing")
        printed = f"also printed {listed(quoted)}" if quoted else "printed nothing more"
        return f"it {printed}. That command must print {due}."

    def _replace_guess(self, found: list[RunViolation], answers: dict[int, Answer]) -> None:
        """Replace the mark's finding about the guarantees, if it was checked against those."""
        if self._checks_guarantees:
            old, kept = self.mark, [one for one in self.mark.violations if one.kind in _CERTAIN]
            new = failed_mark(self._case, found + kept, answers)
            others = [note for note in old.notes if all(note != one.message for one in old.violations)]
            shown = {name: getattr(new, name) for name in ("differences", "violations", "answers", "excerpt")}
            self.mark = old._replace(notes=(*new.notes, *others), **shown)

    def _add(self, kind: Kind, line: int, result: str) -> None:
        """Add a sentence about the last command of a prefix to the mark, and to its violation of this kind."""
        mark = self.mark
        sentence = f"{RERUN}With {name_line(self._case, line)} added as the last command, {result}"
        if self._checks_guarantees:
            old = next((one for one in mark.violations if one.kind is kind), RunViolation(kind, 0, ""))
            found = old._replace(message=f"{sentence} {old.message}".strip(), lines=(line,))
            others = [one for one in mark.violations if one is not old]
            mark = mark._replace(violations=(*others, found) if kind is Kind.CRASH else (found, *others))
        excerpt = sorted(({line: ""} | dict(mark.excerpt)).items()) if is_long(self._case) else []
        self.mark = mark._replace(notes=(sentence, *mark.notes), excerpt=tuple(excerpt))


def _as_answer(case: Case, line: int, added: ParsedOutput) -> Answer | None:
    """Return the answer in what one command printed, or None if that has the wrong format."""
    questions = tuple(question for question in case.questions if question.line == line)
    divisions = Divisions(replace(case, questions=questions), added.answers, cut_off=False)
    if added.noise or not divisions.is_well_formed or not case.values.issuperset(value for _, value in divisions.pairs):
        return None
    return divisions.answer(line, 0, len(added.answers))


def _quoted(mark: Mark) -> list[tuple[int, str]]:
    return [(difference.line, difference.got) for difference in mark.differences]


def _stdout(run: RunResult) -> bytes:
    return run.stdout


def _ending(run: RunResult) -> tuple[str, int, str]:
    """Return how a run ended. Its error is without numbers, which may be process ids, ports or addresses."""
    has_error = run.status > 0 or run.status == -signal.SIGABRT
    return run.ending, run.status, re.sub(r"0x\w+|\d+", "", " ".join(failure_lines(run.stderr))) if has_error else ""
