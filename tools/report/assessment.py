"""Link the history checker's verdict and a script's possible outcomes to the events of a timeline.

The checkers are imported when they are used, since they take as long to load as a short report takes to build.
"""

from collections import defaultdict, deque
from pathlib import Path
from typing import Any, get_args

from base.system.display import shown
from base.system.nesting import load_json
from base.system.text import clean, is_blank_or_comment, lines_of, read_file, stripped
from control.language import grammar
from control.language.directions import parse_direction
from tools.report.timeline import OperationName, RunTimeline, ScriptLine

MAX_COMMANDS = 400
"""Outcomes are not listed for longer scripts: the search could be slow, and the list too long to be useful."""

COUNTING_STEPS = 40_000
"""The search budget for counting outputs, about one second. If it runs out, the report gives a lower bound."""


class MismatchError(Exception):
    """A history or script belongs to a different run than the trace."""


def assess_history(timeline: RunTimeline, history: Path) -> dict[str, Any]:
    """Check a run's history and return the verdict for the report. Raises OSError or MismatchError."""
    from checking.history.verdict import check

    verdict = check(history)
    entries = _entries(history)
    issued = {operation.timestamp for operation in timeline.operations if operation.is_write}
    for entry in entries.values():
        if entry["f"] == "put" and entry["type"] == "ok" and entry.get("timestamp") not in issued:
            raise MismatchError(f"{history}: this is the history of another run")
    matched = _match_lines(timeline, entries)
    lines = [
        {
            "event": found.event if found else None,
            "line": found.line if found else 0,
            "text": _summarize(entries[line]),
        }
        for line, found in ((line, matched.get(line)) for line in verdict.lines if line in entries)
    ]
    return {"verdict": verdict.verdict, "why": verdict.why, "operations": verdict.operations, "lines": lines}


def _entries(history: Path) -> dict[int, dict[str, Any]]:
    """Return the well-formed entries of a history, by line number."""
    entries = {}
    with history.open("rb") as file:
        for line, raw in enumerate(lines_of(file), 1):
            try:
                entry = load_json(raw)
            except ValueError:
                continue
            if isinstance(entry, dict) and {"f", "type", "process", "value"} <= entry.keys():
                entries[line] = entry
    return entries


def _match_lines(timeline: RunTimeline, entries: dict[int, dict[str, Any]]) -> dict[int, ScriptLine]:
    """Map line numbers of the history to script lines. Both are in script order."""
    matched: dict[int, ScriptLine] = {}
    remaining = iter(timeline.lines)
    pending: dict[tuple[Any, str], deque[ScriptLine]] = defaultdict(deque)
    for line, entry in entries.items():
        session = entry["process"], entry["f"]
        if entry["type"] == "invoke":
            command = entry["f"], _ids(entry)
            found = next((one for one in remaining if one.command and one.command[:2] == command), None)
            if found is None:
                break
            matched[line] = found
            pending[session].append(found)
        elif pending[session]:
            matched[line] = pending[session].popleft()
    return matched


def _ids(entry: dict[str, Any]) -> tuple[int, ...]:
    """Return the ids in the command of a history entry."""
    value = entry["value"] if isinstance(entry["value"], list) else []
    ids = [entry["process"]] if entry["f"] in get_args(OperationName) else value
    return tuple(node_id for node_id in ids if isinstance(node_id, int))


def _summarize(entry: dict[str, Any]) -> str:
    """Summarize a history entry for display."""
    text = " ".join(map(str, (entry["f"], *_ids(entry))))
    if entry["f"] in get_args(OperationName):
        text += "".join(f" {part}" for part in entry["value"] if part is not None)
    answer = entry.get("answer") or ("" if entry["type"] == "ok" else entry["type"])
    return shown(f"{text}{f' → {answer}' if answer else ''}".encode("utf-8", "surrogateescape"))


# -- the script --------------------------------------------------------------------------------------------------


def assess_script(timeline: RunTimeline, script: Path) -> dict[str, Any]:
    """Add a script's comments to the timeline, and return its possible outcomes, or why they are not listed.

    Raises OSError, NotTextError, or MismatchError if the run executed a different script.
    """
    from checking.outcomes.analysis import outcomes
    from checking.outcomes.plan import UnpredictableLineError, check_line_count
    from checking.outcomes.render import answers_text, qualified_heading

    source = read_file(script)
    check_line_count(source, str(script))
    source = clean(source)
    raw = source.split(b"\n")[:-1]
    ran = {line.line: line for line in timeline.lines if line.where}
    for number, line in ran.items():
        if not 0 < number <= len(raw) or not _is_source_of(raw[number - 1], line):
            raise MismatchError(f"{script}: this is not the script of that run")
    timeline.lines = _with_comments(timeline.lines, raw, ran)
    if len(ran) > MAX_COMMANDS:
        reason = f"the script has {len(ran):,} commands, and the limit is {MAX_COMMANDS}"
        return {"heading": f"Other possible outputs are not listed: {reason}. Try daadkvs outcomes.", "lines": []}
    try:
        found = outcomes(source, gossip=timeline.has_gossip, steps=COUNTING_STEPS)
    except UnpredictableLineError as error:
        return {"heading": f"Other possible outputs are not listed: {error}.", "lines": []}
    lines = [
        {"event": ran[answers.line].event, "line": answers.line, "text": answers_text(answers)}
        for answers in found.lines
        if answers.may_depend and answers.line in ran
    ]
    return {"heading": qualified_heading(found), "lines": lines}


def _is_source_of(source: bytes, line: ScriptLine) -> bool:
    """Check whether a line of a script has the command that ran, however it is spelled.

    An earlier release may have read the same line differently: as a syntax error, or with whitespace in front of a key.
    """
    if line.command is None or line.command.line == stripped(source):
        return True
    try:
        parsed = grammar.parse_for_programs(source)
    except grammar.CommandError:
        return False
    return (parsed.to_command() if isinstance(parsed, grammar.Inspection) else parsed) == line.command


def _with_comments(lines: list[ScriptLine], raw: list[bytes], ran: dict[int, ScriptLine]) -> list[ScriptLine]:
    """Add each paragraph of comments that the run reached as one line, without the directions for play."""
    merged: list[ScriptLine] = []
    following = deque(lines)
    paragraph: ScriptLine | None = None
    for number, text in enumerate(map(stripped, raw), 1):
        while following and not following[0].where:  # a problem that belongs to no line
            merged.append(following.popleft())
        if parse_direction(text):
            continue
        words = stripped(text.lstrip(b"#"))
        if number in ran:
            merged.append(following.popleft())
            paragraph = None
        elif not following and (not lines or not is_blank_or_comment(text)):
            break  # the run ended before this line
        elif not words or not text.startswith(b"#"):
            paragraph = None
        elif paragraph:
            paragraph.text += f" {shown(words)}"
        else:
            event = (following[0] if following else lines[-1]).event
            paragraph = ScriptLine(event, f"line {number}", number, shown(b"# " + words))
            merged.append(paragraph)
    return [*merged, *following]
