"""Running the guarantee checker through a script, up to a given line."""

from collections.abc import Mapping

from tools.grading.judging.case import Case
from tools.grading.judging.guarantees import GuaranteeChecker

Answer = dict[bytes, bytes]
"""Values by key."""


class Checkpoint:
    """A checker that has followed the script up to some line."""

    def __init__(self, case: Case) -> None:
        settings = case.settings
        self.checker = GuaranteeChecker(settings.durable, settings.client_cache, settings.allow_err_key)
        self.next_line = 1

    def advance(self, case: Case, answers: Mapping[int, Answer], stop: int) -> GuaranteeChecker:
        """Apply the commands before line *stop*, with their answers if those are known. Return the checker."""
        for line in range(self.next_line, stop):
            if line in case.commands:
                self.checker.apply(line, case.commands[line], answers.get(line))
        self.next_line = stop
        return self.checker
