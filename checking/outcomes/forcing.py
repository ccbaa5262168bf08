"""Write the script that forces one output: the original, with `gossip` and `killServer` lines added."""

from base.system.text import clean
from checking.outcomes.analysis import Outcome, Outcomes
from checking.outcomes.instant_paths import is_instant
from checking.outcomes.plan import GAP
from checking.outcomes.schedules import Schedule


class UnforceableError(Exception):
    """No script is known that prints an output every time. The text says why."""


def added_lines(outcome: Outcome, schedule: Schedule) -> dict[int, str]:
    """Return the text to insert before each line number, given the output's schedule. Raises UnforceableError."""
    plan = outcome.plan
    if not all(is_instant(plan, exchange) for exchange in schedule.exchanges):
        chunked = ", is split into chunks," if outcome.scenario.is_chunked else ""
        cause = f"an exchange that is delayed{chunked} or happens during a get"
        if schedule.may_have_alternative:
            raise UnforceableError(f"the search found only schedules with {cause}, which no script can force")
        raise UnforceableError(f"it needs {cause}, which no script can force")
    added: dict[int, str] = {}
    for source, time, target, *_ in schedule.exchanges:
        line = plan.event_lines[time // GAP + 1]
        added[line] = added.get(line, "") + f"gossip {source} {target}\n"
    for line, server in outcome.deaths:
        added[line] = added.get(line, "") + f"killServer {server}\n"
    return added


def original_lines(found: Outcomes) -> list[bytes]:
    """Return the lines of the script, with a comment for each shapeConnection, which would start gossip."""
    texts = found.outcomes[0].plan.texts
    lines = clean(found.script).split(b"\n")[:-1]
    return [
        b"# " + line if texts.get(number, b"").startswith(b"shapeConnection") else line
        for number, line in enumerate(lines, 1)
    ]


def forcing_script(found: Outcomes, outcome: Outcome) -> bytes:
    """Return a script that prints this output whenever it is run from a file. Raises UnforceableError."""
    added = added_lines(outcome, outcome._replace(is_example=False).schedule())
    lines = enumerate(original_lines(found), 1)
    return b"".join(added.get(number, "").encode() + line + b"\n" for number, line in lines)
