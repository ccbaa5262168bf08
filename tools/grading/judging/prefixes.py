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

The answers that a mark quotes are measured in the same way, which confirms its finding or withdraws it. A later fault
may keep a mark from naming the first wrong answer. The shortest prefix that fails then supplies that finding, once its
answers are measured too.

Programs have races, and may crash at random. A rerun therefore is used only if its output is a prefix of the
original's, and a crash or a malformed answer is located only if its runs can be repeated. If a crash has lost output,
the run that ends just before the crash takes the original's place. A hang is not located: each rerun would time out.

This module starts no process: its generators yield the case to run, and are sent the result. Points never change.
"""

import re
import signal
from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
from dataclasses import replace
from operator import attrgetter

from base.formats.omissions import abridged
from base.system.display import capital, listed, printable
from base.system.text import from_text
from tools.grading.judging.case import Case
from tools.grading.judging.checkpoint import Answer
from tools.grading.judging.crashes import failure_lines, has_crashed
from tools.grading.judging.divisions import Divisions
from tools.grading.judging.excerpts import is_long, relevant_lines
from tools.grading.judging.format_faults import name_line
from tools.grading.judging.guarantees import Kind, RunViolation
from tools.grading.judging.marking import ALL_CORRECT, Alignment, Mark, explain_answer, is_correct
from tools.grading.judging.output import ParsedOutput
from tools.grading.judging.output_faults import OutputVerdict, check_output, is_valid
from tools.grading.judging.verdict import check_run
from tools.grading.judging.withdrawal import checks_guarantees, withdraw, withdraw_if_unconfirmed
from tools.grading.judging.witness import witness_lines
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
        self._test = case
        self._case = case  # the script of the original run
        self._original = run
        self._runs = {len(case.script): run}  # by the length of the prefix
        self._checks_guarantees = checks_guarantees(mark)
        self._measured: dict[int, bytes | None] = {}  # by script line
        self._is_repeatable: dict[int, bool] = {}  # by script line, for what it printed
        self._first_notes = 0  # how many notes the reruns have added about the first fault

    def reruns(self) -> Rerunning[None]:
        """Yield each script to run."""
        if self._original.ending == "time":
            return
        has_died = has_crashed(self._original, answers_missing=True)
        is_named = False
        if self._original.stdout or not has_died:
            is_named = (yield from self._check_quotes()) or (yield from self._locate_first_fault(self._guesses()))
        if has_died and (line := (yield from self._locate_crash())) and not is_named:
            yield from self._check_lost_output(line)

    def _check_quotes(self) -> Rerunning[bool]:
        """Measure the answers that the first finding quotes. Return whether the commands have printed exactly those."""
        if self.mark.is_closest_match or not self.mark.differences:
            return False
        quotes = self._first_quotes()
        for line, quote in quotes.items():
            printed = yield from self._measure(line)
            if printed is None:
                return False
            if not _is_as_quoted(printed, quote):
                yield from self._refute(line)
                return False
        if self._checks_guarantees and not self._is_store_at_the_end(max(quotes)):
            self.mark = self.mark._replace(alignment=Alignment.CONFIRMED)
        return True

    def _first_quotes(self) -> dict[int, list[bytes]]:
        """Return the answers that the mark's first finding rests on, by script line."""
        first = self.mark.differences[0]
        if self._checks_guarantees and len(lines := witness_lines(self._case, self.mark.violations[0])) > 1:
            answers = check_run(self._case, self._original).answers
            return {line: [b":".join(pair) for pair in answers[line].items()] for line in lines}
        return {first.line: from_text(first.got).split(b"\n") if first.got else []}

    def _is_store_at_the_end(self, line: int) -> bool:
        """Check for a store at the very end of the output. It proves nothing, since lines may have been lost."""
        ends_output = self._runs[self._case.numbers.index(line) + 1].stdout == self._original.stdout
        return ends_output and self._case.commands[line].name == "printStore"

    def _refute(self, line: int) -> Rerunning[None]:
        """Withdraw a finding that misquotes this line, unless further runs show that the program's output varies."""
        before = self.mark
        self.mark = withdraw_if_unconfirmed(before._replace(alignment=Alignment.MISALIGNED))  # if the time runs out
        if not (yield from self._always_prints_the_same(line)):
            self.mark = before

    def _guesses(self) -> list[int]:
        """Return the lengths of the prefixes around the faults that the mark suspects."""
        case, mark = self._case, self.mark
        lines = [difference.line for difference in mark.differences]
        if lines and self._checks_guarantees:
            lines = witness_lines(case, mark.violations[0])
        guesses = [case.numbers.index(line) + offset for line in lines[:2] for offset in (1, 0)]
        if ParsedOutput(case, self._original.stdout.partition(b"\n")[0]).noise:
            guesses.insert(0, 0)  # The first line may be a banner, which even the empty script shows.
        return guesses

    def _locate_first_fault(self, guesses: Iterable[int] = ()) -> Rerunning[bool]:
        """Report what is wrong in the shortest prefix that fails. Return whether the reruns have shown that.

        It is a malformed answer, at the end or among those that the last one seems to contradict, or else a wrong one.
        """
        case = self._case
        length = yield from self._bisect(self._differs_or_fails, guesses)
        if not (last := self._last_command(length)):
            return False
        verdict = self._check_prefix(length, may_repair=True)
        suspects = {last, *(witness_lines(case, verdict.violation) if verdict.violation else ())}
        measured = {}
        for line in sorted(suspects, reverse=True):
            printed = yield from self._measure(line)
            if printed is None:
                return False
            if fault := _describe_wrong_format(case, line, printed):
                return (yield from self._report_wrong_format(line, printed, fault))
            measured[line] = printed
        if self._is_store_at_the_end(last) or self._may_continue(last, measured[last]):
            return False
        if not self._checks_guarantees:
            is_wrong = not self._passes(length, self._runs[length].stdout)  # The whole script may only have crashed.
            return is_wrong and self._report_wrong_answer(last, measured[last])
        if verdict.violation and verdict.violation.kind is Kind.UNCLEAR:  # The reruns have ruled out the repairs.
            verdict = self._check_prefix(length, may_repair=False)
        return self._report_violation(verdict, measured)

    def _check_prefix(self, length: int, may_repair: bool) -> OutputVerdict:
        """Check a prefix's run against the guarantees. The value of a later put is a wrong answer, but well-formed."""
        start = replace(self._case, questions=self._case.start(length).questions)
        return check_output(start, ParsedOutput(start, self._runs[length].stdout), may_repair)

    def _may_continue(self, line: int, printed: ParsedOutput) -> bool:
        """Check whether the original's next line would fit into the store that a line *printed*. It may be late."""
        stdout = self._runs[self._case.numbers.index(line) + 1].stdout
        following = self._original.stdout.removeprefix(stdout).lstrip().partition(b"\n")[0]
        longer = ParsedOutput(self._case, b"\n".join([*printed.raw, following]))
        return len(longer.answers) > len(printed.answers) and _as_answer(self._case, line, longer).is_well_formed

    def _locate_crash(self) -> Rerunning[int]:
        """Report and return the line in which the program crashes. Return 0 if the reruns don't show it."""
        ending = ending_of(self._original)
        length = yield from self._bisect(lambda _, run: ending_of(run) == ending, guesses=[0])
        line = self._last_command(length)
        if not line or self._runs[length].stdout != self._original.stdout:
            return 0
        control = yield from self._run_instead_of(line)
        if ending_of(control) == ending or not (yield from self._repeat(line, ending_of)):
            return 0
        self._add_last_command(Kind.CRASH, line, "it crashed.", "Without that line, it didn't.")
        return line

    def _check_lost_output(self, crash: int) -> Rerunning[None]:
        """Look for a fault in the output that was still buffered when the program crashed in this line."""
        length = self._case.numbers.index(crash)
        run, flushed = self._runs[length], self._original.stdout
        if run.stdout != flushed and run.stdout.startswith(flushed) and not self._passes(length, run.stdout):
            self._case, self._original = self._case.start(length), run
            self._measured.clear()
            yield from self._locate_first_fault()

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
        return not (self._original.stdout.startswith(run.stdout) and self._passes(length, run.stdout))

    def _passes(self, length: int, stdout: bytes) -> bool:
        """Check whether an output is correct for a prefix."""
        case = self._case.start(length)
        output = ParsedOutput(case, stdout)
        if not self._checks_guarantees:
            return is_correct(case, output)
        return not output.noise and is_valid(case, output.answers)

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
        case, index = self._test, self._test.numbers.index(line)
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

    def _report_wrong_format(self, line: int, printed: ParsedOutput, fault: str) -> Rerunning[bool]:
        """Name the line that *printed* a malformed answer, if it always does. Return whether it does."""
        may_come_from_exit = printed.raw and not (yield from self._fits_next_answer(line))
        if may_come_from_exit or not (yield from self._always_prints_the_same(line)):
            return False
        if not _as_answer(self._case, line, printed).is_well_formed:
            self.mark = self.mark._replace(alignment=Alignment.MISALIGNED)
        if self._checks_guarantees:  # A finding about them has assumed that no answer is malformed.
            self.mark = withdraw(self.mark)
        result = f"it also printed {_quote(printed)}." if printed.raw else "it printed nothing more."
        self._add_last_command(Kind.FORMAT, line, result, fault)
        return True

    def _report_violation(self, verdict: OutputVerdict, measured: Mapping[int, ParsedOutput]) -> bool:
        """Lead with a prefix's violation, if its commands printed what it quotes. Return whether they did."""
        found = verdict.violation
        if self.mark.differences or not (found and found.line):  # Differences mean that the mark has its own finding.
            return False
        answers = {line: self._answer_in(line, printed) for line, printed in measured.items()}
        confirmed = {line for line in answers if answers[line] == verdict.answers.get(line)}
        if not confirmed.issuperset(witness_lines(self._case, found)):
            return False
        if self.mark.alignment is not Alignment.MISALIGNED:  # This settles which of several possible faults it is.
            self.mark = withdraw(self.mark)
        gist = self._describe_answer(found.lines[0], measured[found.lines[0]])
        found = found._replace(line=0, message=f"{RERUN}There, {gist} {found.message}", gist=capital(gist))
        self.mark = self.mark._replace(violations=(found, *self.mark.violations))
        self._add_wrong_answer([found.message, found.hint], relevant_lines(self._test, found))
        return True

    def _report_wrong_answer(self, line: int, printed: ParsedOutput) -> bool:
        """Lead with the answer that makes a prefix differ from the correct outputs. Return whether it can be read."""
        answer = self._answer_in(line, printed)
        if b"" in answer:  # a bare value that could belong to several keys
            return False
        why = explain_answer(self._case, line, answer)
        self._add_wrong_answer([" ".join([f"{RERUN}There, {self._describe_answer(line, printed)}", *why])], [line])
        return True

    def _answer_in(self, line: int, printed: ParsedOutput) -> Answer:
        return _as_answer(self._case, line, printed).answer(line, 0, len(printed.answers))

    def _describe_answer(self, line: int, printed: ParsedOutput) -> str:
        return f"{name_line(self._case, line)} printed {_quote(printed) or 'nothing'}."

    def _add_wrong_answer(self, notes: Sequence[str], lines: Iterable[int]) -> None:
        """Lead with a wrong answer. The whole output may have had a division in which all answers seemed correct."""
        others = tuple(note for note in self.mark.notes if note != ALL_CORRECT)
        self.mark = self.mark._replace(notes=others, sole_fault="")
        self._add_notes(notes, lines)

    def _add_last_command(self, kind: Kind, line: int, result: str, detail: str) -> None:
        """Add a sentence about the last command of a prefix to the mark, and to its violation of this kind."""
        mark = self.mark
        gist = f"With {name_line(self._case, line)} added as the last command, {result}"
        sentence = f"{RERUN}{gist} {detail}"
        if self._checks_guarantees:
            old = next((one for one in mark.violations if one.kind is kind), RunViolation(kind, 0, ""))
            found = old._replace(message=f"{sentence} {old.message}".strip(), gist=gist, lines=(line,))
            others = [one for one in mark.violations if one is not old]
            self.mark = mark._replace(violations=(*others, found) if kind is Kind.CRASH else (found, *others))
        self._add_notes([sentence], [line], after=self._first_notes if kind is Kind.CRASH else 0)

    def _add_notes(self, new: Sequence[str], lines: Iterable[int], after: int = 0) -> None:
        """Insert notes *after* that many of the mark's, and add the *lines* that they cite to a long test's excerpt."""
        mark = self.mark
        at = after + bool(mark.sole_fault)  # Its first note announces the others.
        excerpt = dict.fromkeys(lines if is_long(self._test) else (), "") | dict(mark.excerpt)
        notes = *mark.notes[:at], *new, *mark.notes[at:]
        self.mark = mark._replace(notes=notes, excerpt=tuple(sorted(excerpt.items())))
        self._first_notes = len(new)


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


def _is_as_quoted(printed: ParsedOutput, quoted: Sequence[bytes]) -> bool:
    """Compare what a command printed with a quote. The quote also has the keys that a program has left out."""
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


def _quote(printed: ParsedOutput) -> str:
    return listed(abridged([f"'{printable(text)}'" for text in printed.raw], _MAX_QUOTED, "line", mark="{}"))
