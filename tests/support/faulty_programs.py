"""Programs with planted faults, which know what each command really printed, and an oracle for their feedback."""

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from random import Random

from support.ready_made import Answers
from tools.grading.judging.case import Case
from tools.grading.judging.guarantees import Kind
from tools.grading.judging.marking import Mark, mark
from tools.grading.judging.prefixes import PrefixSearch
from tools.grading.judging.witness import all_reads, first_violation
from tools.grading.running.program import RunResult

TRACEBACK = b'Traceback (most recent call last):\n  File "master.py", line 9\n%s\n'


def explained(case: Case, program: Callable[[Case], RunResult], given: Mark | None = None) -> tuple[Mark, int]:
    """Mark a program's run, unless a mark is *given*, and do all reruns. Return the mark and their number."""
    run, count = program(case), 0
    search = PrefixSearch(case, run, given or mark(case, run))
    prefixes = search.reruns()
    with suppress(StopIteration):
        prefix = next(prefixes)
        for count in range(1, 200):  # noqa: B007
            prefix = prefixes.send(program(prefix))
        raise AssertionError("the reruns don't end")
    return search.mark, count


@dataclass
class FaultyProgram:
    """Prints fixed lines for each command, and may crash."""

    due: Answers
    changed: Answers = field(default_factory=dict)
    """What some commands print instead."""
    crash: int = 0
    """The script line in which it dies."""
    status: int = -11
    buffer: int = 1
    """In bytes."""
    fails_at_exit: bool = False

    def printed(self, line: int) -> list[str]:
        return self.changed.get(line, self.due.get(line, []))

    def __call__(self, case: Case) -> RunResult:
        dies = self.crash in case.numbers
        lines = [line for line in case.numbers if not dies or line < self.crash]
        stdout = "".join(f"{text}\n" for line in lines for text in self.printed(line)).encode()
        if dies:
            flushed = stdout[: len(stdout) - len(stdout) % self.buffer]
            return RunResult(flushed, TRACEBACK % b"KeyError: 5" * (self.status > 0), "ended", self.status)
        return RunResult(stdout, TRACEBACK % b"EOFError" * self.fails_at_exit, "ended", int(self.fails_at_exit))

    def plant(self, case: Case, how: str, rng: Random) -> None:
        """Omit, repeat or add one line, in a command that has no fault yet."""
        lines = [line for line in case.commands if line not in self.changed]
        if how in ("omit", "repeat"):
            lines = [line for line in lines if self.printed(line)]
        if not lines:
            return
        line = rng.choice(lines)
        answer = self.changed[line] = [*self.printed(line)]
        index = rng.randrange(len(answer) + (how not in ("omit", "repeat")))
        puts = [command for command in case.commands.values() if command.name == "put"]
        if how == "omit":
            del answer[index]
        elif how == "repeat":
            answer.insert(index, answer[index])
        elif how == "debug" and puts:  # It looks like an answer.
            answer.insert(index, ":".join(word.decode() for word in rng.choice(puts).line.split()[2:]))
        else:
            answer.insert(index, "server is up")

    def false_statements(self, case: Case, result: Mark) -> Iterator[str]:
        """Yield what a mark says about this program's run that isn't true."""
        stdout = self(case).stdout.decode()
        faults, lost, size = [], [], 0  # script lines
        for line in case.commands:
            size += sum(len(text) + 1 for text in self.printed(line))
            if size > len(stdout) or 0 < self.crash <= line:
                lost += [line] * len(self.due.get(line, ()))
            faults += [line] * (line in self.changed)
        short = [line for line in faults if len(self.changed[line]) < len(self.due.get(line, ()))]
        text = " ".join([*result.notes, *(why for row in result.differences for why in row.why)])
        for number, quoted in re.findall(r"[Oo]utput line (\d+) \('(.*?)(?:\.\.\.)?'\)", text):
            if not stdout.split("\n")[int(number) - 1].startswith(quoted):
                yield f"output line {number} is misquoted"
        for count in re.findall(r"At least (\d+) lines", text):
            if int(count) > len(faults + lost):
                yield "the count is too high"
        for line in re.findall(r"the first is at or before line (\d+)", text):
            if min(faults + lost) > int(line):
                yield "the first fault is later"
        for line in re.findall(r"first missing answer is at or before line (\d+)", text):
            if min(short + lost, default=10**9) > int(line):
                yield "the first missing answer is later"
        for choices in re.findall(r"If only one line is wrong, it is (.*?\))\.(?: |$)", text):
            if len(faults + lost) == 1 and faults and not self._is_among(faults[0], choices):
                yield "the only wrong line is another"
        yield from self._false_about_reruns(text)
        if not self.crash and not self.fails_at_exit and any(one.kind is Kind.CRASH for one in result.violations):
            yield "it didn't crash"
        if self.crash and self.status < 0 and lost and "may have got further" not in text:
            yield "lost output isn't mentioned"
        yield from self._false_about_guarantees(case, result) if result.violations else ()

    def _false_about_reruns(self, text: str) -> Iterator[str]:
        for line, outcome in re.findall(r"With line (\d+) \(.*?\) added as the last command, it (.*?)\. [TW]", text):
            quoted = re.findall(r"'(.*?)(?:\.\.\.)?'", outcome)
            printed = [*zip(self.printed(int(line))[:3], quoted, strict=False)]
            is_quoted = len(quoted) == len(self.printed(int(line))[:3]) and all(a.startswith(b) for a, b in printed)
            if not (int(line) == self.crash if outcome == "crashed" else int(line) in self.changed and is_quoted):
                yield f"line {line} is innocent"

    def _is_among(self, line: int, choices: str) -> bool:
        quoted = re.findall(r"'(.*?)(?:\.\.\.)?'", choices)
        is_quoted = any(text.startswith(start) for text in self.printed(line) for start in quoted)
        return is_quoted or f"answer to line {line} " in choices

    def _false_about_guarantees(self, case: Case, result: Mark) -> Iterator[str]:
        for line, got in ((row.line, row.got) for row in result.differences):
            if got != ("\n".join(self.printed(line)) or "(nothing)"):
                yield f"the answer to line {line} is misquoted"
        for witness in (one for one in result.violations if one.line):
            pairs = {
                line: [text.encode().partition(b":")[::2] for text in self.printed(line)] for line in witness.lines
            }
            is_answered = all(pairs[line] or not case.commands[line].key for line in pairs)
            if not (is_answered and first_violation(case, all_reads(case, {n: dict(pairs[n]) for n in pairs}))):
                yield f"{witness.kind.value} is not violated"
