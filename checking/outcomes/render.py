"""Render a script's outcomes as text, JSON or an HTML page."""

import html
import json
import re
from collections.abc import Iterator
from operator import itemgetter
from pathlib import Path
from typing import Any, Literal, NamedTuple

from base.formats.omissions import more
from base.system.display import printable
from base.system.text import clean, to_text
from checking.outcomes.analysis import Outcome, Outcomes
from checking.outcomes.forcing import UnforceableError, added_lines, original_lines
from checking.outcomes.knowledge import Chain, ScheduledExchange
from checking.outcomes.plan import GAP, Plan
from checking.outcomes.scenario import LineAnswers

PAGE = Path(__file__).resolve().parent / "page.html"

MAX_VALUE_LENGTH = 60
"""How many characters of a value are shown."""

_INEXACT = "With this much data, exchanges are split into chunks, so some of these outputs may be impossible."


def heading(found: Outcomes) -> str:
    """Say how many outputs there are."""
    died = " and which server dies by itself" if found.deaths else ""
    if found.is_always_the_same and not found.gossip:
        return "Gossip was off. For its effect, try daadkvs outcomes."
    if found.is_always_the_same:
        return f"It prints the same, however gossip runs{died}."
    if found.is_complete:
        return f"It can print {len(found.outcomes)} different outputs, depending on how gossip runs{died}."
    if found.at_least > 1:
        outputs = "1 output" if found.at_least == 2 else f"{found.at_least - 1} different outputs"
        return f"It can print more than {outputs}, depending on how gossip runs{died}."
    return "The search could not decide whether the output can vary: there are too many possible gossip schedules."


def qualified_heading(found: Outcomes) -> str:
    """Return the heading of a page, with a warning if it may count impossible outputs."""
    return heading(found) if found.is_exact or found.is_always_the_same else f"{heading(found)} {_INEXACT}"


def text(found: Outcomes, shown: int) -> Iterator[str]:
    """Yield the lines of the text report, with the first *shown* outputs and their schedules."""
    yield heading(found)
    depending = [answers for answers in found.lines if answers.may_depend]
    if depending:
        yield ""
        yield "What depends on timing:"
        yield from (f"  {one}" for one in map(line_text, depending))
    if found.errors:
        yield ""
        yield "Lines that fail:"
        yield from (f"  line {line}: {error}" for line, error in found.errors.items())
    if not found.is_exact:
        yield ""
        yield _INEXACT
    if found.is_always_the_same:
        return
    for number, outcome in enumerate(found.outcomes[:shown], 1):
        yield ""
        yield f"Output {number}: {'; '.join(schedule_of(outcome)) or 'no gossip'}"
        lines = outcome.stdout.decode("utf-8", "backslashreplace").split("\n")[:-1]
        yield from (f"    {_short(line, 2 * MAX_VALUE_LENGTH)}" for line in lines or ["(nothing)"])
    if rest := _other_outputs(found, shown):
        yield ""
        yield rest


def _other_outputs(found: Outcomes, shown: int) -> str:
    """Count the outputs after the first *shown*, including unlisted ones, and name the options that show them."""
    listed = len(found.outcomes)
    rest = found.at_least - min(shown, listed)
    advice = (
        f" To see all {listed} listed outputs, add --schedules {listed}; --script N prints the script for output N."
    )
    if listed <= shown:
        advice = ""
    if found.is_complete:
        return f"… and {more(rest)}.{advice}" if rest else ""
    count = f"at least {more(rest)}" if rest else "maybe others"
    return f"… and {count}.{advice} A higher --limit may list more."


def line_text(answers: LineAnswers) -> str:
    """Format a line with its possible answers: `line 12: get 5 colour: red | blue | ERR_DEP`."""
    return f"line {answers.line}: {_short(answers.command)}: {answers_text(answers)}"


def answers_text(answers: LineAnswers) -> str:
    """Format possible answers: `red | ERR_DEP` for a get, `colour: red | blue; size: 7 | 8` for a printStore."""
    others = "" if answers.is_complete else " | maybe others"
    several = [(key, values) for key, values in answers.keys if len(values) > 1 or not answers.is_complete]
    if answers.is_get:
        return f"{' | '.join(_value(v) for _, vs in several for v in vs)}{others}"
    parts = [f"{_short(key)}: {' | '.join(map(_value, values))}{others}" for key, values in several]
    return "; ".join(parts)


def schedule_of(outcome: Outcome) -> list[str]:
    """Describe the crashes and exchanges that produce an output, in the order in which they happen."""
    return [event.text for event in _events(outcome, outcome.schedule().exchanges)]


class _Event(NamedTuple):
    """A crash, or the arrival of an exchange."""

    kind: Literal["death", "gossip"]
    before_line: int
    """The line that follows the event or is running then, or 0 after the last one."""
    text: str


def _events(outcome: Outcome, exchanges: Chain) -> list[_Event]:
    plan, timed = outcome.plan, []
    for line, server in outcome.deaths:
        time = plan.event_lines.index(line) * GAP  # a crash is the first event of its line
        timed.append((time, _Event("death", line, f"server {server} dies just before line {line}")))
    for exchange in exchanges:
        _, line = _lines_around(plan, exchange.received)
        timed.append((exchange.received, _Event("gossip", line, _exchange(plan, exchange))))
    return [event for _, event in sorted(timed, key=itemgetter(0))]


def _exchange(plan: Plan, exchange: ScheduledExchange) -> str:
    sent, received = _when(plan, exchange.sent), _when(plan, exchange.received)
    ends = f"{exchange.source}→{exchange.target}"
    if sent == received:
        return f"gossip {ends} {sent}"
    return f"gossip {ends}, requested {sent}, arrives {received}"


def _when(plan: Plan, time: int) -> str:
    before, after = _lines_around(plan, time)
    if before == after:
        return f"during line {before}"
    return f"between line {before} and line {after}" if after else f"after line {before}"


def _lines_around(plan: Plan, time: int) -> tuple[int, int]:
    """Return the line numbers of the events just before and after a time, with 0 for none."""
    return plan.event_lines[time // GAP], plan.event_lines[time // GAP + 1]


def _decoded(raw: bytes) -> str:
    return raw.decode("utf-8", "backslashreplace")


def _value(value: bytes | None) -> str:
    return "(not there)" if value is None else _short(value)


def _short(data: str | bytes, limit: int = MAX_VALUE_LENGTH) -> str:
    return printable(data, limit, "…")


# -- for programs -------------------------------------------------------------------------------------------


def to_dict(found: Outcomes, shown: int) -> dict[str, Any]:
    """Return the object for --json. As in histories, invalid UTF-8 is escaped with lone surrogates.

    Only the first *shown* outputs have a schedule; for the others it is null.
    """
    return {
        "same": found.is_always_the_same,
        "complete": found.is_complete,
        "exact": found.is_exact,
        "at_least": found.at_least,
        "summary": heading(found),
        "lines": [_line_to_dict(answers) for answers in found.lines],
        "errors": _errors_to_list(found.errors),
        "outputs": [_outcome_to_dict(outcome, number < shown) for number, outcome in enumerate(found.outcomes)],
    }


def _errors_to_list(errors: dict[int, str]) -> list[dict[str, Any]]:
    return [{"line": line, "error": error} for line, error in errors.items()]


def _line_to_dict(answers: LineAnswers) -> dict[str, Any]:
    return {
        "line": answers.line,
        "command": to_text(answers.command),
        "depends": answers.depends,
        "complete": answers.is_complete,
        "answers": [
            {"key": to_text(key), "values": [None if value is None else to_text(value) for value in values]}
            for key, values in answers.keys
        ],
    }


def _outcome_to_dict(outcome: Outcome, is_shown: bool) -> dict[str, Any]:
    fields: dict[str, Any] = {
        "stdout": to_text(outcome.stdout),
        "deaths": [{"server": death.server, "before_line": death.line} for death in outcome.deaths],
        "schedule": None,
    }
    if is_shown:
        schedule = outcome.schedule()
        fields["schedule"] = [_exchange_to_dict(outcome.plan, exchange) for exchange in schedule.exchanges]
        fields["events"] = [event._asdict() for event in _events(outcome, schedule.exchanges)]
        try:
            added = sorted(added_lines(outcome, schedule).items())
            fields["added"] = [{"before_line": line, "text": text} for line, text in added]
        except UnforceableError as error:
            fields["unforceable"] = str(error)
        printed = outcome.scenario.run(schedule.exchanges)
        fields["printed"] = [{"line": line, "text": to_text(b"".join(lines))} for line, lines in printed]
        fields["errors"] = _errors_to_list(outcome.plan.errors)
    return fields


def _exchange_to_dict(plan: Plan, exchange: ScheduledExchange) -> dict[str, Any]:
    return {
        "from": exchange.source,
        "to": exchange.target,
        "asked": list(_lines_around(plan, exchange.sent)),
        "arrives": list(_lines_around(plan, exchange.received)),
        "text": _exchange(plan, exchange),
    }


# -- the page -----------------------------------------------------------------------------------------------


def page(found: Outcomes, shown: int, title: str) -> str:
    """Render a self-contained HTML page with the script, each line's possible answers, and the schedules."""
    script = [_decoded(line) for line in clean(found.script).split(b"\n")[:-1]]
    fields = to_dict(found, shown) | {"script": script, "rest": _other_outputs(found, shown)}
    fields["bytes"] = [line.decode("latin-1") for line in original_lines(found)]
    data = json.dumps(fields, ensure_ascii=True, separators=(",", ":")).replace("<", "\\u003c")
    summary = html.escape(qualified_heading(found))
    substitutions = {"{{title}}": html.escape(title), "{{summary}}": summary, "{{data}}": data}
    return re.sub(r"{{[a-z]+}}", lambda match: substitutions[match[0]], PAGE.read_text("utf-8"))
