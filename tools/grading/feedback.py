"""What students are told: why a script has to be answered as it has to be, and a page for each student.

May live here: a run of our own master with a trace, what its story says about each answer, and how the page looks. May
not: what is right; what is wrong in a test (tools/grading/scoring.py), and how a run is drawn (tools/report/svg.py).

The reasons for a get are those of the report page (tools/report/explanations.py). Those for a printStore say of each key
who put what stands there and how it came to that server, and which newer write had not reached it. They are true of a
run without gossip where the last put stands; so there are none where other lines may be right as well.

The page has the marks, what was wrong and why, and a picture of each run that went wrong: that of a right run, in which
the student's own answers stand where they differ. It needs no other file and no script, so it can be sent by mail, read
on a phone, and printed. Hidden tests are counted, but not shown.
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from html import escape
from pathlib import Path

from control.explain import unbound
from formats.text import shown
from rpc.tracing import TraceError, read_run
from tools.grading.case import Case, from_text
from tools.grading.reporters import printable, summary
from tools.grading.scoring import NOTHING, CaseResult, Difference, SubmissionResult
from tools.report.builder import PRINTED_BYTES, tell
from tools.report.story import MASTER, Story, StoryWrite
from tools.report.svg import draw

MASTER_PROGRAM = Path(__file__).resolve().parents[2] / "master.py"

_LIMIT_SECONDS = 60.0


def explain(case: Case) -> Case:
    """The case, with the reasons for its answers if they can be told. Blocks while a master runs it."""
    story = story_of(case)
    return case if story is None else replace(case, reasons=_reasons(case, story))


def story_of(case: Case) -> Story | None:
    """The story of a right run, if there is one. Blocks while a master runs the script."""
    lines = [b""] * max(case.numbers, default=0)
    for number, line in zip(case.numbers, case.script, strict=True):
        lines[number - 1] = line
    with tempfile.TemporaryDirectory(prefix="daadkvs-grade-") as folder:
        trace = Path(folder, "trace")
        try:
            subprocess.run(
                [sys.executable, str(MASTER_PROGRAM), "--no-pipeline", "--gossip-interval", "0", "--trace", str(trace)],
                input=b"".join(line + b"\n" for line in lines),
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                timeout=_LIMIT_SECONDS,
                check=False,
            )
            return tell(read_run(trace))
        except (TraceError, OSError, subprocess.TimeoutExpired):
            return None


def _reasons(case: Case, story: Story) -> dict[int, dict[bytes, tuple[str, ...]]]:
    """The reasons by line and key, wherever one line alone is right, and this run has printed it."""
    commands = {event.where: number for number, event in enumerate(story.events) if event.kind == "command"}
    changes: dict[str, list[tuple[int, int, int | None]]] = {}
    for event, server, name, write in story.changes:
        changes.setdefault(name, []).append((event, server, write))
    found: dict[int, dict[bytes, tuple[str, ...]]] = {}
    for question, possible in zip(case.questions, case.allowed.lines, strict=True):
        event = commands.get(f"line {question.line}", -1)
        found[question.line] = {}
        for key, lines in possible.items():
            if event < 0 or len(lines) > 1:
                continue
            (line,) = lines
            name, value = shown(key), None if line is None else shown(line[len(key) + 1 :])
            if question.key is not None:
                why = tuple(_of_get(story, event, value))
            else:
                why = tuple(_of_store(story, event, changes.get(name, ()), value))
            if why:
                found[question.line][key] = why
    return found


def _of_get(story: Story, event: int, value: str | None) -> Iterator[str]:
    """Why a get has found this value or error; nothing if it has found another."""
    operation = story.events[event].operation
    done = story.operations[operation] if operation is not None else None
    if done is not None and value == (done.value if done.outcome == "value" else done.outcome):
        free = unbound(story.processes[done.client], done.key)  # that any value would be right explains none
        yield from (sentence for sentence in done.why if sentence != free)


def _of_store(
    story: Story, event: int, changes: Iterable[tuple[int, int, int | None]], value: str | None
) -> Iterator[str]:
    """Why a server has this value of a key, or none, when it prints its store; nothing if it has another.

    *changes*: (event, server, write) for this key.
    """
    name = f"server {int(story.events[event].text.split()[1])}"
    before = [(story.processes[server], write) for changed, server, write in changes if changed <= event]
    written = [story.writes[write] for _, write in before if write is not None]
    here = [write for server, write in before if server == name]
    standing = story.writes[here[-1]] if here and here[-1] is not None else None
    if not written or value != (standing.value if standing else None):
        return
    if standing:
        yield f"{_put(story, standing)}; {_way(story, standing, name)}."
    latest = max(written, key=lambda write: write.timestamp)
    if standing is None or standing.timestamp < latest.timestamp:
        yield f"{_put(story, latest)}, but nothing had brought that to {name}{_apart(story, event, name, latest)}."


def _put(story: Story, write: StoryWrite) -> str:
    if write.operation is None:
        return f"{write.key} = {write.value} was there from the beginning"
    done = story.operations[write.operation]
    return f"{story.processes[done.client].capitalize()} had put {write.key} = {write.value} in {done.where}"


def _way(story: Story, write: StoryWrite, name: str) -> str:
    """How a write has come to the server of this name."""
    arrival = next((one for one in write.arrivals if story.processes[one.server] == name), None)
    if arrival is None or arrival.source is None:
        return f"{name} took it"
    before = (story.events[number] for number in range(arrival.event, -1, -1))
    command = next((one for one in before if one.kind == "command" and story.processes[one.process] == MASTER), None)
    by = f" with {command.text} in {command.where}" if command is not None else ""
    return f"it came to {name} from {story.processes[arrival.source]}{by}"


def _apart(story: Story, event: int, name: str, write: StoryWrite) -> str:
    """The end of a sentence: the servers that had a write were cut off, or stabilize had not run."""
    having = {one.server for one in write.arrivals if one.event <= event}
    components = next((parts for at, parts in reversed(story.partitions) if at <= event), [])
    if any(name in {story.processes[one] for one in part} and having & {*part} for part in components):
        return ": stabilize had not run since"
    return ", from which those who had it were cut off" if having else ""


# -- the page ----------------------------------------------------------------------------------------------

_MOST_SHOWN = 20
"""How many differences of a test are shown."""

_MOST_DRAWN = 60
"""Longer scripts have no picture: nobody could find anything in it."""

_STYLE = """
:root { color-scheme: light }
body { margin: 0 auto; max-width: 60rem; padding: 1rem; font: 1rem/1.5 system-ui, sans-serif; color: #1d2430 }
h1, h2, h3 { line-height: 1.2; overflow-wrap: anywhere }
h2 { margin-top: 2.5rem; border-top: 1px solid #8a93a0; padding-top: 1rem }
table { border-collapse: collapse; width: 100% }
th, td { text-align: left; vertical-align: top; padding: .25rem .75rem .25rem 0; overflow-wrap: anywhere }
.wrong th { width: 6rem; font-weight: normal; color: #5c6573 }
.no { color: #c81e3a }
.ok { color: #15803d }
code, pre { font-family: ui-monospace, monospace; font-size: .9rem; white-space: pre-wrap }
figure { margin: 1rem 0; overflow-x: auto }
@media (min-width: 50rem) { svg { max-width: 100%; height: auto } }
@media print {
  body { max-width: none; padding: 0 }
  h2, h3, tr { break-after: avoid; break-inside: avoid }
  figure { overflow: visible }
  svg { max-width: 100%; height: auto }
}
"""


def write_pages(folder: Path, results: Sequence[SubmissionResult], progress: Callable[[str], None]) -> None:
    """Write a page for each submission, named after it. *progress* is told how far that is. Raises OSError."""
    stories: dict[str, Story | None] = {}

    def story(case: Case) -> Story | None:
        if case.name not in stories:
            stories[case.name] = story_of(case)
        return stories[case.name]

    folder.mkdir(parents=True, exist_ok=True)
    written: set[str] = set()
    for number, result in enumerate(results, 1):
        progress(f"writing page {number} of {len(results)}")
        name = result.name.replace("/", "-")
        name = f"{name} ({number})" if name in written else name  # two students may have one name
        written.add(name)
        (folder / f"{name}.html").write_text(page(result, story), "utf-8")
    progress("")


def page(result: SubmissionResult, story_of: Callable[[Case], Story | None]) -> str:
    """The whole page. *story_of*: the story of a right run of a test, if there is one."""
    return "\n".join(_page(result, story_of)) + "\n"


def _page(result: SubmissionResult, story_of: Callable[[Case], Story | None]) -> Iterator[str]:
    title = f"{_text(result.name)}: {result.score:g} of {result.most:g} points"
    yield '<!DOCTYPE html>\n<html lang="en">\n<head>\n<meta charset="utf-8"/>'
    yield '<meta name="viewport" content="width=device-width, initial-scale=1"/>'
    yield f"<title>{title}</title>\n<style>{_STYLE}</style>\n</head>\n<body>\n<main>\n<h1>{title}</h1>"
    yield from (f"<p>{_text(said)}</p>" for said in (*result.notes, result.problem) if said)
    if result.problem and result.built:
        yield "<h2>What the build printed</h2>"
        yield f"<pre>{_lines(result.built)}</pre>"
    shown = [one for one in result.cases if one.case.settings.visibility != "hidden"]
    if shown:
        yield "<table>\n<tr><th>test</th><th>points</th><th>result</th></tr>"
        for one in shown:
            name = _text(one.case.name)
            name = name if one.passed else f'<a href="#test-{one.number}">{name}</a>'
            points = f"{round(one.score, 2):g} of {one.case.settings.points:g}"
            mark = '<span class="ok">✓</span>' if one.passed else '<span class="no">✗</span>'
            yield f"<tr><td>{name}</td><td>{points}</td><td>{mark} {_text(summary(one))}</td></tr>"
        yield "</table>"
    if len(shown) < len(result.cases):
        hidden = len(result.cases) - len(shown)
        yield f"<p>{hidden} hidden test{'s count' if hidden > 1 else ' counts'} as well.</p>"
    for one in shown:
        if not one.passed:
            yield from _test(one, story_of)
    yield "</main>\n</body>\n</html>"


def _test(result: CaseResult, story_of: Callable[[Case], Story | None]) -> Iterator[str]:
    """What was wrong in one test."""
    name, wrong = _text(result.case.name), result.shown.differences
    yield f'<h2 id="test-{result.number}">{name}</h2>'
    if result.shown.notes:
        yield f"<ul>{''.join(f'<li>{_text(note)}</li>' for note in result.shown.notes)}</ul>"
    for difference in wrong[:_MOST_SHOWN]:
        yield from _difference(difference)
    if len(wrong) > _MOST_SHOWN:
        yield f"<p>{len(wrong) - _MOST_SHOWN} more answers were wrong or missing.</p>"
    story = story_of(result.case) if wrong and len(result.case.script) <= _MOST_DRAWN else None
    if story is not None and (answers := _answers(story, wrong)):
        yield "<h3>The run</h3>"
        yield "<p>This is a right run. ✗ marks the places where your program answered otherwise.</p>"
        yield f'<figure role="img" aria-label="The run of {name} as a diagram" tabindex="0">'
        yield draw(story, instead=answers)
        yield "</figure>"
    yield "<h3>The script</h3>"
    lines = zip(result.case.numbers, result.case.script, strict=True)
    script = "\n".join(f"{number:4}  {line.decode('utf-8', 'backslashreplace')}" for number, line in lines)
    yield f"<pre>{_lines(script)}</pre>"


def _difference(difference: Difference) -> Iterator[str]:
    yield f"<h3>Line {difference.line}: <code>{_text(difference.text)}</code></h3>"
    yield '<table class="wrong">'
    yield f'<tr><th>yours</th><td class="no"><code>{_lines(difference.came)}</code></td></tr>'
    for place, expected in enumerate(difference.expected):
        yield f"<tr><th>{'or' if place else 'right'}</th><td><code>{_lines(expected)}</code></td></tr>"
    if difference.why:
        yield f"<tr><th>why</th><td>{_text(' '.join(difference.why), 5_000)}</td></tr>"
    yield "</table>"


def _answers(story: Story, differences: tuple[Difference, ...]) -> dict[int, str]:
    """What stands in the picture beside answers that were wrong, by event; empty if this run isn't right, either."""
    ran = {line.where: line for line in story.lines}
    found = {}
    for difference in differences:
        line = ran.get(f"line {difference.line}")
        right = [shown(from_text(text), PRINTED_BYTES) for text in difference.expected]
        if line is None or (line.answer.rstrip("\n") or NOTHING) not in right:
            return {}
        operation = story.events[line.event].operation
        if operation is None:
            found[line.event] = f"✗ {difference.text}"
            continue
        done = story.operations[operation]
        came = "no answer" if difference.came == NOTHING else difference.came.removeprefix(f"{done.key}:")
        found[line.event if done.event is None else done.event] = f"✗ {came}, not {done.text.rpartition(' → ')[2]}"
    return found


def _text(text: str, most: int = 500) -> str:
    return escape(printable(text, most))


def _lines(text: str) -> str:
    return "\n".join(_text(line) for line in text.split("\n"))
