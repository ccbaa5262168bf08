"""A finding: one kind of failure, with a run that shows it."""

from typing import NamedTuple

from tools.grading.bug_search.runner import Trial
from tools.grading.judging.guarantees import Kind, RunViolation


class Finding(NamedTuple):
    """A kind of failure, a run that shows it, and how often it recurred when the script was repeated."""

    kind: Kind
    trial: Trial
    reproduced: int = 0
    repetitions: int = 0
    out_of_time: bool = False
    """Whether the time for shrinking ran out, so that a shorter script may exist."""
    header: tuple[bytes, ...] = ()
    """The lines with settings that precede the script in its file."""
    path: str = ""
    """That file, if there is one."""

    @property
    def violation(self) -> RunViolation:
        """The run's violation of this kind."""
        return next(violation for violation in self.trial.mark.violations if violation.kind is self.kind)
