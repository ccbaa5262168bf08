"""Programs with planted faults that run in this process, for testing reruns without a sandbox."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

from support.ready_made import Answers
from tools.grading.judging.case import Case
from tools.grading.judging.marking import Mark, mark
from tools.grading.judging.prefixes import PrefixSearch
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
