"""List all outputs that a script can have. Programs call `outcomes`.

The analysis first finds the possible answers of each line separately, and then searches for the combinations that can
occur in one run. For example:

    from checking.outcomes.analysis import outcomes
    found = outcomes(b"joinServer 0\\n…", limit=1000, deaths=0)
    found.is_always_the_same, found.stdouts, found.lines, found.allows(b"colour:red\\n")
"""

from typing import NamedTuple

from checking.outcomes.knowledge import Chain
from checking.outcomes.plan import Death, Plan, possible_deaths
from checking.outcomes.scenario import LineAnswers, Scenario
from checking.outcomes.schedules import Schedule, shorten
from checking.outcomes.search import STEPS, BudgetExhaustedError
from checking.outcomes.walk import find_any_schedule, find_outputs

LIMIT = 1000
"""The default maximum number of outputs to list."""


class Outcome(NamedTuple):
    """One output, with crashes and exchanges that produce it."""

    stdout: bytes
    scenario: Scenario
    deaths: tuple[Death, ...]
    exchanges: Chain
    """Not necessarily minimal; see `schedule`."""
    is_example: bool = False
    """Whether it belongs to an incomplete list."""

    @property
    def plan(self) -> Plan:
        """What the script does, given the crashes."""
        return self.scenario.plan

    def schedule(self) -> Schedule:
        """Return a short schedule of exchanges for this output. Less effort is spent on an example."""
        return shorten(self.scenario, self.stdout, self.exchanges, is_example=self.is_example)


class Outcomes(NamedTuple):
    """Everything that a script can print."""

    outcomes: list[Outcome]
    """The distinct outputs, starting with those that need no crash."""
    is_complete: bool
    """Whether these are all outputs."""
    at_least: int
    """A lower bound on the number of outputs, which is exact if `is_complete`."""
    lines: list[LineAnswers]
    """The possible answers of each get and printStore, in the runs in which it doesn't fail."""
    errors: dict[int, str]
    """Line number -> error message, if no server crashes."""
    is_exact: bool
    """Whether every listed output can occur. False if there is so much data that exchanges are split into chunks."""
    script: bytes
    deaths: int
    gossip: bool

    @property
    def stdouts(self) -> set[bytes]:
        """The outputs."""
        return {outcome.stdout for outcome in self.outcomes}

    @property
    def is_always_the_same(self) -> bool:
        """Whether there is one output, whatever happens."""
        return self.is_complete and len(self.outcomes) == 1

    def allows(self, stdout: bytes) -> bool | None:
        """Return whether the script can print *stdout*, even if not all outputs are listed. None means undecided."""
        if stdout in self.stdouts:
            return True
        return False if self.is_complete else search_for_output(self.script, stdout, self.deaths, self.gossip)


def search_for_output(script: bytes, stdout: bytes, deaths: int = 0, gossip: bool = True) -> bool | None:
    """Return whether the script can print *stdout*, or None if the search runs out of steps."""
    undecided = False
    for dead in possible_deaths(script, deaths):
        try:
            if find_any_schedule(Scenario(script, dead, gossip), stdout, STEPS) is not None:
                return True
        except BudgetExhaustedError:
            undecided = True
    return None if undecided else False


def outcomes(
    script: bytes, *, limit: int = LIMIT, deaths: int = 0, gossip: bool = True, steps: int = STEPS
) -> Outcomes:
    """List up to *limit* outputs of a script.

    Up to *deaths* servers may crash between any two commands. *gossip=False* corresponds to --gossip-interval 0. After
    *steps* search steps, only some outputs are listed. As in a real run, a line with an error prints nothing.
    Raises NotTextError if the script is not text.
    """
    found: dict[bytes, Outcome] = {}
    first = Scenario(script, (), gossip)
    lines = first.lines()
    is_complete = True
    at_least = 2 if any(answers.depends for answers in lines) else 1
    untried = possible_deaths(script, deaths)
    for dead in untried:
        scenario = first
        if dead:
            scenario = Scenario(script, dead, gossip)
            lines = _merge_lines(lines, scenario.lines())
        result = find_outputs(scenario, limit, steps)
        for stdout, state in result.outputs.items():
            found.setdefault(stdout, Outcome(stdout, scenario, dead, state.schedule))
        is_complete = is_complete and result.is_complete and len(found) <= limit
        at_least = max(at_least, result.at_least, len(found))
        if not is_complete and at_least > 1:
            break
    if next(untried, None):
        lines = [answers._replace(is_complete=False) for answers in lines]
    return Outcomes(
        [outcome._replace(is_example=not is_complete) for outcome in found.values()][:limit],
        is_complete,
        at_least,
        lines,
        first.plan.errors,
        not first.is_chunked,
        script,
        deaths,
        gossip,
    )


def _merge_lines(known: list[LineAnswers], new: list[LineAnswers]) -> list[LineAnswers]:
    """Combine the answers of two scenarios. A line that fails in one has only the answers of the other."""
    merged = {answers.line: answers for answers in known}
    for answers in new:
        merged[answers.line] = merged.get(answers.line, answers).union(answers)
    return [merged[line] for line in sorted(merged)]
