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
from operator import attrgetter

from base.formats.omissions import abridged
from base.system.display import listed, printable
from tools.grading.judging.case import Case
from tools.grading.judging.checkpoint import Answer
from tools.grading.judging.crashes import failure_lines, has_crashed
from tools.grading.judging.divisions import Divisions
from tools.grading.judging.excerpts import is_long
from tools.grading.judging.format_faults import name_line
from tools.grading.judging.guarantees import Kind, RunViolation
from tools.grading.judging.marking import RERUN, Mark, failed_mark, is_correct
from tools.grading.judging.output import ParsedOutput
from tools.grading.judging.output_faults import check_output, is_valid, with_right_answers
from tools.grading.judging.witness import all_reads, find_witness
from tools.grading.running.program import RunResult

type Rerunning[Result] = Generator[Case, RunResult, Result]

_REPETITIONS = 3
_MAX_QUOTED = 3
_NOT_GUESSED = Kind.CRASH, Kind.FORMAT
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
        has_died = has_crashed(run, answers_missing=True)
        if run.stdout or not has_died:
            yield from self._locate_wrong_output()
        if has_died:
            yield from self._locate_crash()

    def _locate_crash(self) -> Rerunning[None]:
        ending = _ending(self._original)
        length = yield from self._bisect(lambda _, run: _ending(run) == ending, guesses=[0])
        if not (line := self._last_command(length)) or self._runs[length].stdout != self._original.stdout:
            return
        if (yield from self._repeat([line], _ending)):
            self._add(Kind.CRASH, line, "it crashed. Without that line, it didn't.")

    def _locate_wrong_output(self) -> Rerunning[None]:
        """Measure the last answer of a failing prefix, and the earlier ones that it seems to contradict."""
        case = self._case
        guesses = [case.numbers.index(one.line) + offset for one in self.mark.differences[:2] for offset in (1, 0)]
        if ParsedOutput(case, self._original.stdout.partition(b"\n")[0]).noise:
            guesses.insert(0, 0)  # The first line may be a banner, which even the empty script shows.
        length = yield from self._bisect(self._differs_or_fails, guesses)
        if not (last := self._last_command(length)):
            return
        verdict = check_output(case.start(length), ParsedOutput(case, self._runs[length].stdout))
        answers: dict[int, Answer] = {}
        for line in sorted({last, *(verdict.violation.at_fault if verdict.violation else ())}, reverse=True):
            if (added := (yield from self._measure(line))) is None:
                return
            if (answer := _as_answer(case, line, added)) is None:
                if (yield from self._repeat([line], attrgetter("stdout"))):
                    self._add(Kind.FORMAT, line, _describe_added(case, line, added))
                return
            answers[line] = answer
        if self._checks_guarantees and not any(b"" in answer for answer in answers.values()):
            yield from self._check_measured(answers, verdict.answers)

    def _check_measured(self, measured: dict[int, Answer], agreed: dict[int, Answer]) -> Rerunning[None]:
        """Correct the mark's finding about the guarantees, unless the *measured* answers confirm it."""
        case = self._case
        if witness := find_witness(case, all_reads(case, measured)):
            earlier = ParsedOutput(case, self._runs[case.numbers.index(witness.line)].stdout).answers
            witness = with_right_answers(case, witness, earlier)
            is_confirmed = _quoted(failed_mark(case, [witness], measured)) == _quoted(self.mark)
            if not is_confirmed and (yield from self._repeat(measured, attrgetter("stdout"))):
                self._replace_finding([witness], agreed | measured)
        elif self.mark.violations[0].line:
            self._add(Kind.UNCLEAR, max(measured), "its output became wrong. An earlier command may be the cause.")

    def _last_command(self, length: int) -> int:
        """Return the number of a prefix's last line, or 0 if it is empty or that line is no valid command."""
        return next((line for line in self._case.numbers[:length][-1:] if line in self._case.commands), 0)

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
        output = ParsedOutput(case, run.stdout)
        if not self._checks_guarantees:
            return not is_correct(case, output)
        return bool(output.noise) or not is_valid(case, output.answers)

    def _measure(self, line: int) -> Rerunning[ParsedOutput | None]:
        """Return what one line of the script printed in the original run, or None if the reruns don't show that."""
        index = self._case.numbers.index(line)
        before, after = (yield from self._run(index)), (yield from self._run(index + 1))
        for run in (before, after):
            if run.ending != "ended" or run.status < 0:
                return None
            if run.status and _ending(run) != _ending((yield from self._run(0))):  # Many fail at the end of any input.
                return None
        is_same = self._original.stdout.startswith(after.stdout) and after.stdout.startswith(before.stdout)
        return ParsedOutput(self._case, after.stdout[len(before.stdout) :]) if is_same else None

    def _repeat(self, lines: Iterable[int], outcome: Callable[[RunResult], object]) -> Rerunning[bool]:
        """Check that the prefixes with and without each of these last lines always have the same outcome."""
        lengths = {self._case.numbers.index(line) + offset for line in lines for offset in (0, 1)}
        for length in sorted(lengths) * _REPETITIONS:
            if outcome((yield self._case.start(length))) != outcome(self._runs[length]):
                return False
        return True

    # -- reporting -------------------------------------------------------------------------------------------

    def _replace_finding(self, found: list[RunViolation], answers: dict[int, Answer]) -> None:
        """Replace the mark's finding about the guarantees, which assumed that each command printed what it should."""
        old = self.mark
        new = failed_mark(self._case, found + [one for one in old.violations if one.kind in _NOT_GUESSED], answers)
        notes = (*new.notes, *(note for note in old.notes if all(note != one.message for one in old.violations)))
        shown = {name: getattr(new, name) for name in ("differences", "violations", "answers", "excerpt")}
        self.mark = old._replace(notes=notes, **shown)

    def _add(self, kind: Kind, line: int, result: str) -> None:
        """Add a sentence about the last command of a prefix to the mark, and to its violation of this kind."""
        if self._checks_guarantees and kind is not Kind.CRASH:
            self._replace_finding([], {})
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


def _describe_added(case: Case, line: int, added: ParsedOutput) -> str:
    quoted = abridged([f"'{printable(text)}'" for text in added.raw], _MAX_QUOTED, "line", mark="{}")
    printed = f"also printed {listed(quoted)}" if quoted else "printed nothing more"
    return f"it {printed}. That command must print {_DUE.get(case.commands[line].name, 'nothing')}."


def _ending(run: RunResult) -> tuple[str, int, str]:
    """Return how a run ended. Its error is without numbers, which may be process ids, ports or addresses."""
    has_error = run.status > 0 or run.status == -signal.SIGABRT
    return run.ending, run.status, re.sub(r"0x\w+|\d+", "", " ".join(failure_lines(run.stderr))) if has_error else ""
