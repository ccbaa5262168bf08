"""Locating the fault of a failed run, by running the program again on prefixes of the script.

Theory of operation
-------------------
Bisection finds a prefix that fails, although it passes without its last command. The two outputs differ by what that
command printed, unless the program is late: it may exit before its last command is done, or show the effect of one
command only when the next arrives. A control run rules that out.

| claim about a command | control run | what it must show |
|---|---|---|
| it printed nothing | the whole script without that command | the original output |
| it printed these lines | the prefix with another last command | the same ending, and not the first of those lines |
| it crashed | the prefix with another last command | not that crash |

The answers that a mark quotes are measured in the same way. A rerun may locate a line, confirm a finding or withdraw
it. It never makes or rewrites a finding about the guarantees.

Programs have races, and may crash at random. A rerun therefore is used only if its output is a prefix of the
original's, and a line is named only if its runs can be repeated. A hang is not located: each rerun would time out.

This module starts no process: its generators yield the case to run, and are sent the result. Points never change.
"""

import re
import signal
from collections.abc import Callable, Generator, Iterable
from dataclasses import replace
from operator import attrgetter

from base.formats.omissions import abridged
from base.system.display import listed, printable
from base.system.text import from_text
from tools.grading.judging.case import Case
from tools.grading.judging.crashes import failure_lines, has_crashed
from tools.grading.judging.divisions import Divisions
from tools.grading.judging.excerpts import is_long
from tools.grading.judging.format_faults import name_line
from tools.grading.judging.guarantees import Kind, RunViolation
from tools.grading.judging.marking import Alignment, Difference, Mark, is_correct
from tools.grading.judging.output import ParsedOutput
from tools.grading.judging.output_faults import check_output, is_valid
from tools.grading.judging.withdrawal import checks_guarantees, withdraw, withdraw_if_unconfirmed
from tools.grading.running.program import RunResult

type Rerunning[Result] = Generator[Case, RunResult, Result]

RERUN = "It was run again on the start of the script. "
"""The start of each message about a rerun."""

_REPETITIONS = 3
_MAX_QUOTED = 3
_DUE = {"get": "one line, with its key and a value or an error", "printStore": "one line for each key that has a value"}


class PrefixSearch:
    """Checks the `mark` of one failed run, and adds the lines that it locates. It may be abandoned at any point."""

    def __init__(self, case: Case, run: RunResult, mark: Mark) -> None:
        self.mark = mark
        self._case = case
        self._original = run
        self._runs = {len(case.script): run}  # by the length of the prefix
        self._checks_guarantees = checks_guarantees(mark)
        self._measured: dict[int, bytes | None] = {}  # by script line
        self._is_repeatable: dict[int, bool] = {}  # by script line, for what it printed

    def reruns(self) -> Rerunning[None]:
        """Yield each script to run."""
        if self._original.ending == "time":
            return
        has_died = has_crashed(self._original, answers_missing=True)
        if self._original.stdout or not has_died:
            is_as_quoted = yield from self._check_quotes()
            if not is_as_quoted:
                yield from self._locate_wrong_format()
        if has_died:
            yield from self._locate_crash()

    def _check_quotes(self) -> Rerunning[bool]:
        """Measure the answers that the first finding quotes. Return whether the commands have printed exactly those."""
        if self.mark.is_closest_match or not self.mark.differences:
            return False
        quotes = self.mark.differences if self._checks_guarantees else self.mark.differences[:1]
        for quote in quotes:
            printed = yield from self._measure(quote.line)
            if printed is None:
                return False
            if not _is_as_quoted(printed, quote):
                yield from self._refute(quote.line)
                return False
        # A store at the very end of the output confirms nothing, since some or all of its lines may have been lost.
        last = quotes[-1].line
        ends_output = self._runs[self._case.numbers.index(last) + 1].stdout == self._original.stdout
        may_be_incomplete = ends_output and self._case.commands[last].name == "printStore"
        if self._checks_guarantees and not may_be_incomplete:
            self.mark = self.mark._replace(alignment=Alignment.CONFIRMED)
        return True

    def _refute(self, line: int) -> Rerunning[None]:
        """Withdraw a finding that misquotes this line, unless further runs show that the program's output varies."""
        before = self.mark
        self.mark = withdraw_if_unconfirmed(before._replace(alignment=Alignment.MISALIGNED))  # if the time runs out
        if not (yield from self._always_prints_the_same(line)):
            self.mark = before

    def _locate_wrong_format(self) -> Rerunning[None]:
        """Look for a malformed answer at the end of a failing prefix, and among those that it seems to contradict."""
        case = self._case
        guesses = [case.numbers.index(one.line) + offset for one in self.mark.differences[:2] for offset in (1, 0)]
        if ParsedOutput(case, self._original.stdout.partition(b"\n")[0]).noise:
            guesses.insert(0, 0)  # The first line may be a banner, which even the empty script shows.
        length = yield from self._bisect(self._differs_or_fails, guesses)
        if not (last := self._last_command(length)):
            return
        suspects = {last}
        if violation := check_output(case.start(length), ParsedOutput(case, self._runs[length].stdout)).violation:
            suspects.update(violation.at_fault)
        for line in sorted(suspects, reverse=True):
            printed = yield from self._measure(line)
            if printed is None:
                return
            if fault := _describe_wrong_format(case, line, printed):
                may_come_from_exit = printed.raw and not (yield from self._fits_next_answer(line))
                if not may_come_from_exit and (yield from self._always_prints_the_same(line)):
                    self._report_wrong_format(line, printed, fault)
                return

    def _locate_crash(self) -> Rerunning[None]:
        ending = ending_of(self._original)
        length = yield from self._bisect(lambda _, run: ending_of(run) == ending, guesses=[0])
        line = self._last_command(length)
        if not line or self._runs[length].stdout != self._original.stdout:
            return
        control = yield from self._run_instead_of(line)
        if ending_of(control) != ending and (yield from self._repeat(line, ending_of)):
            self._add(Kind.CRASH, line, "it crashed.", "Without that line, it didn't.")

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
        if line not in self._measured:
            self._measured[line] = yield from self._run_with_and_without(line)
        printed = self._measured[line]
        return None if printed is None else ParsedOutput(self._case, printed)

    def _run_with_and_without(self, line: int) -> Rerunning[bytes | None]:
        """Return what a line adds to the output of a prefix, if that fits the original and the control run agrees."""
        index = self._case.numbers.index(line)
        before, after = (yield from self._run(index)), (yield from self._run(index + 1))
        for run in (before, after):
            if run.ending != "ended" or run.status < 0:
                return None
            if run.status and ending_of(run) != ending_of((yield from self._run(0))):  # Many fail at any input's end.
                return None
        if not (self._original.stdout.startswith(after.stdout) and after.stdout.startswith(before.stdout)):
            return None
        added = after.stdout.removeprefix(before.stdout)
        if added:
            control = yield from self._run_instead_of(line)
            if ending_of(control) != ending_of(after):  # It may have died before a late line could show.
                return None
            first_line = added.splitlines(keepends=True)[0]
            is_late = control.stdout.startswith(before.stdout + first_line)
        else:
            control = yield self._case.without(line)
            is_late = control.stdout != self._original.stdout
        return None if is_late else added

    def _run_instead_of(self, line: int) -> Rerunning[RunResult]:
        """Run the prefix that ends in a line, with another last command. A late effect of an earlier one shows too."""
        case, index = self._case, self._case.numbers.index(line)
        if index == 0:  # There is no earlier command.
            return (yield from self._run(0))
        prefix = case.start(index)
        script, numbers = (*prefix.script, _other_command(case, line)), (*prefix.numbers, case.numbers[-1] + 1)
        return (yield replace(prefix, script=script, numbers=numbers))

    def _fits_next_answer(self, line: int) -> Rerunning[bool]:
        """Check that the prefix up to the next answer agrees with the original too, if there is such an answer.

        What a program prints at its exit ends every prefix, and may equal the original's next line by chance.
        """
        following = next((question for question in self._case.questions if question.line > line), None)
        if following is None:
            return True
        longer, original = (yield from self._run(following.index + 1)).stdout, self._original.stdout
        return original.startswith(longer) or longer.startswith(original)

    def _always_prints_the_same(self, line: int) -> Rerunning[bool]:
        if line not in self._is_repeatable:
            self._is_repeatable[line] = yield from self._repeat(line, attrgetter("stdout"))
        return self._is_repeatable[line]

    def _repeat(self, line: int, outcome: Callable[[RunResult], object]) -> Rerunning[bool]:
        """Check that the prefixes with and without this last line always have the same outcome."""
        index = self._case.numbers.index(line)
        for length in (index, index + 1) * _REPETITIONS:
            if outcome((yield self._case.start(length))) != outcome(self._runs[length]):
                return False
        return True

    # -- reporting -------------------------------------------------------------------------------------------

    def _report_wrong_format(self, line: int, printed: ParsedOutput, fault: str) -> None:
        """Name the line that *printed* a malformed answer. A finding about the guarantees assumed that none did."""
        if not _as_answer(self._case, line, printed).is_well_formed:
            self.mark = self.mark._replace(alignment=Alignment.MISALIGNED)
        if self._checks_guarantees:
            self.mark = withdraw(self.mark)
        self._add(Kind.FORMAT, line, _describe_printed(printed), fault)

    def _add(self, kind: Kind, line: int, result: str, detail: str) -> None:
        """Add a sentence about the last command of a prefix to the mark, and to its violation of this kind."""
        mark = self.mark
        gist = f"With {name_line(self._case, line)} added as the last command, {result}"
        sentence = f"{RERUN}{gist} {detail}"
        if self._checks_guarantees:
            old = next((one for one in mark.violations if one.kind is kind), RunViolation(kind, 0, ""))
            found = old._replace(message=f"{sentence} {old.message}".strip(), gist=gist, lines=(line,))
            others = [one for one in mark.violations if one is not old]
            mark = mark._replace(violations=(*others, found) if kind is Kind.CRASH else (found, *others))
        if is_long(self._case):
            excerpt = {line: ""} | dict(mark.excerpt)
            mark = mark._replace(excerpt=tuple(sorted(excerpt.items())))
        notes = [*mark.notes]
        notes.insert(1 if mark.sole_fault else 0, sentence)  # Its first note announces the others.
        self.mark = mark._replace(notes=tuple(notes))


def ending_of(run: RunResult) -> tuple[str, int, str]:
    """Return how a run ended. Its error is without numbers, which may be process ids, ports or addresses."""
    has_error = run.status > 0 or run.status == -signal.SIGABRT
    return run.ending, run.status, re.sub(r"0x\w+|\d+", "", " ".join(failure_lines(run.stderr))) if has_error else ""


def _other_command(case: Case, line: int) -> bytes:
    """Choose a silent command to end a control run. `stabilize` is always valid, but can't be its own control."""
    if case.commands[line].name != "stabilize":
        return b"stabilize"
    for number, command in case.commands.items():
        if number > line and command.name not in ("stabilize", "get", "printStore"):
            return command.line
    servers = (command.ids[0] for command in case.commands.values() if command.name == "joinServer")
    return b"joinServer %d" % (max(servers, default=0) + 1)


def _is_as_quoted(printed: ParsedOutput, quote: Difference) -> bool:
    """Compare what a command printed with a quote. The quote also has the keys that a program has left out."""
    quoted = from_text(quote.got).split(b"\n") if quote.got else []
    if len(quoted) != len(printed.answers):
        return False
    pairs = zip(quoted, printed.answers, strict=True)
    return all(text == line or (not key and text.endswith(b":" + line)) for text, (key, line) in pairs)


def _as_answer(case: Case, line: int, printed: ParsedOutput) -> Divisions:
    """Read what one command printed as its answer."""
    questions = tuple(question for question in case.questions if question.line == line)
    return Divisions(replace(case, questions=questions), printed.answers, cut_off=False)


def _describe_wrong_format(case: Case, line: int, printed: ParsedOutput) -> str:
    """Say what is wrong with the format of what one command printed. Return "" if nothing is."""
    answer = _as_answer(case, line, printed)
    if printed.noise or not answer.is_well_formed:
        return f"That command must print {_DUE.get(case.commands[line].name, 'nothing')}."
    if not case.values.issuperset(value for _, value in answer.pairs):
        return "That answer has a value that is not in the script."
    return ""


def _describe_printed(printed: ParsedOutput) -> str:
    if not printed.raw:
        return "it printed nothing more."
    quoted = abridged([f"'{printable(text)}'" for text in printed.raw], _MAX_QUOTED, "line", mark="{}")
    return f"it also printed {listed(quoted)}."
