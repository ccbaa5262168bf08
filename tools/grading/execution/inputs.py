"""How a test's script is sent to a program."""

from tools.grading.judging.case import Case
from tools.grading.running.program import Input


def input_of(case: Case) -> Input:
    """Return a case's input. Its spare time is the timeout, so a run that ends within that is never hurried."""
    if not case.settings.per_line:
        return Input(case.script)
    return Input(case.script, case.settings.per_line, case.awaited, spare=case.settings.timeout)
