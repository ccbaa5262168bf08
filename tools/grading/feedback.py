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

from collections.abc import Callable, Iterator, Sequence
from html import escape
from pathlib import Path

from formats.text import shown
from tools.grading.case import Case, from_text
from tools.grading.explain import (
    story_of,
)
from tools.grading.marking import NOTHING, Difference
from tools.grading.reporters import printable, summary
from tools.grading.scoring import CaseResult, SubmissionResult
from tools.report.builder import PRINTED_BYTES
from tools.report.story import Story
from tools.report.svg import draw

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
