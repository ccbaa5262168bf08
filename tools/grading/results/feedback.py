"""The HTML feedback page for a student.

The page shows the marks and, for each failed test, the wrong answers with explanations, a diagram with the student's
answers, and the program's raw output. It is one file without JavaScript, so it can be mailed, read on a phone, or
printed. Of a long test, it shows the first fault and folds the rest away. Of hidden tests, it shows only the subtotal.
It has no advice for the teacher.
"""

import re
import sys
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from html import escape

from base.formats.omissions import abridged_text, excerpts, more
from base.system.display import printable
from base.system.text import from_text
from tools.grading.judging.case import ERRORS, Case
from tools.grading.judging.excerpts import is_long
from tools.grading.judging.marking import NOTHING, Difference, Mark
from tools.grading.judging.network import ScriptNetwork
from tools.grading.judging.withdrawal import checks_guarantees
from tools.grading.judging.witness import witness_lines
from tools.grading.results.explain import reference_timeline
from tools.grading.results.reporters import hidden_subtotal, limits_of_reruns, one_line, summary
from tools.grading.results.scoring import CaseResult, SubmissionResult
from tools.grading.running.grader_failures import concerning
from tools.report.svg import draw
from tools.report.timeline import RunTimeline

_MAX_DIFFERENCES = 20
"""Per test."""

_MAX_MESSAGE_LENGTH = 5_000

_MAX_LINE_LENGTH = 500
"""In characters. The program's output and its unmatched lines come shortened, and are shown as they are."""

_STYLE = """
:root { color-scheme: light }
body { margin: 0 auto; max-width: 60rem; padding: 1rem; font: 1rem/1.5 system-ui, sans-serif; color: #1d2430 }
h1, h2, h3 { line-height: 1.2; overflow-wrap: anywhere }
h2 { margin-top: 2.5rem; border-top: 1px solid #8a93a0; padding-top: 1rem }
table { border-collapse: collapse; width: 100% }
th, td { text-align: left; vertical-align: top; padding: .25rem .75rem .25rem 0; overflow-wrap: anywhere }
.tests th, .tests td:nth-child(2) { white-space: nowrap }
.tests td:first-child { width: 35% }
.wrong th { width: 6rem; font-weight: normal; color: #5c6573 }
.no { color: #c81e3a }
.ok { color: #15803d }
code, pre { font-family: ui-monospace, monospace; font-size: .9rem; white-space: pre-wrap; overflow-wrap: anywhere }
summary { cursor: pointer; padding: .5rem 0 }
figure { margin: 1rem 0; overflow-x: auto }
.narrow { font-weight: bold }
@media print, (min-width: 50rem) { svg { max-width: 100%; height: auto } .narrow { display: none } }
@media print {
  body { max-width: none; padding: 0 }
  h2, h3, tr { break-after: avoid; break-inside: avoid }
  figure { overflow: visible }
}
"""


def render_pages(results: Iterable[SubmissionResult]) -> Iterator[str]:
    """Yield the page of each result. Blocks while a master runs a script for a diagram."""
    timelines: dict[tuple[str, tuple[int, ...]], RunTimeline | None] = {}

    def timeline(case: Case) -> RunTimeline | None:
        key = case.name, case.numbers  # A result of an earlier run keeps the line numbers that the script had then.
        if key not in timelines:
            timelines[key] = reference_timeline(case)
        return timelines[key]

    for result in results:
        with concerning(result.title):
            outcome = f"{_points(result.score, result.max_score)} points" if result.has_mark else result.outcome
            yield _document(f"{result.name}: {outcome}", _submission(result, timeline))


def failure_page(title: str, case: Case, mark: Mark, replay_command: str = "") -> str:
    """Render a page about one failed run. Blocks while a master runs the script for the diagram."""
    body = [f"<h2>{_text(case.name)}</h2>", *_limits_of_reruns([mark]), *_test(case, mark, reference_timeline)]
    if replay_command:
        body.insert(0, f"<p>To run this script again: <code>{_text(replay_command, sys.maxsize)}</code></p>")
    return _document(title, body)


def outdated_page(page: str, title: str, remark: str) -> str:
    """Replace the title of a `failure_page`, and any earlier remark, by ones that tell what has happened since."""
    body = page.partition("</h1>\n")[2].rpartition("\n</main>")[0]
    body = re.sub(r'\A<p id="outdated">.*\n', "", body)
    return _document(title, [f'<p id="outdated"><strong>{_text(remark)}</strong></p>', body])


def _document(title: str, body: Iterable[str]) -> str:
    title = _text(title)
    head = [
        '<!DOCTYPE html>\n<html lang="en">\n<head>\n<meta charset="utf-8"/>',
        '<meta name="viewport" content="width=device-width, initial-scale=1"/>',
        f"<title>{title}</title>\n<style>{_STYLE}</style>\n</head>\n<body>\n<main>\n<h1>{title}</h1>",
    ]
    return "\n".join([*head, *body, "</main>\n</body>\n</html>\n"])


def _submission(result: SubmissionResult, timeline_of: Callable[[Case], RunTimeline | None]) -> Iterator[str]:
    yield from _introduction(result)
    shown = [test for test in result.cases if not test.is_hidden]
    if shown:
        yield from _table_of_tests(shown)
    if hidden := [test for test in result.cases if test.is_hidden]:
        yield f"<p>{hidden_subtotal(hidden)}</p>"
    yield from _limits_of_reruns([test.shown for test in shown])
    for test in shown:
        if not test.passed:
            yield f'<h2 id="test-{test.number}">{_text(test.case.name)}</h2>'
            yield from _test(test.case, test.shown.for_student(), timeline_of)


def _introduction(result: SubmissionResult) -> Iterator[str]:
    """Say whose work this is, what was adjusted to run it, and why it has no mark, if so."""
    identity = ", ".join(f"{label}: {value}" for label, value in (("ID", result.id), ("Login", result.login)) if value)
    for message in (identity or result.qualifier, *result.notes):
        if message and message not in result.advice:
            yield f"<p>{_text(message)}</p>"
    if result.problem in result.advice:
        yield "<p>Your work could not be graded automatically. Your teacher has the details.</p>"
    elif result.problem:
        yield f"<p>Problem: {_text(result.problem)}</p>"
    if result.problem and result.built:
        yield "<h2>Build output</h2>"
        yield f"<pre>{_lines(result.built)}</pre>"


def _table_of_tests(tests: Sequence[CaseResult]) -> Iterator[str]:
    yield '<table class="tests">\n<tr><th>test</th><th>points</th><th>result</th></tr>'
    for test in tests:
        name, symbol = _text(test.case.name), '<span class="ok">✓</span>'
        if not test.passed:
            name, symbol = f'<a href="#test-{test.number}">{name}</a>', '<span class="no">✗</span>'
        points = _points(test.score, test.case.settings.points)
        yield f"<tr><td>{name}</td><td>{points}</td><td>{symbol} {_text(summary(test))}</td></tr>"
    yield "</table>"


def _points(score: float, possible: float) -> str:
    """Show a score with two decimals, unless it would then look like full marks or more."""
    rounded = round(score, 2)
    return f"{rounded if max(score, rounded) < possible else score:g} of {possible:g}"


def _limits_of_reruns(marks: Sequence[Mark]) -> Iterator[str]:
    return (f"<p>{sentence}</p>" for sentence in limits_of_reruns(marks))


def _test(case: Case, mark: Mark, timeline_of: Callable[[Case], RunTimeline | None]) -> Iterator[str]:
    """Describe one failed test."""
    if is_long(case):
        yield from _long_test(case, mark)
        return
    yield from _faults(mark.differences, mark)
    has_certain_answers = bool(mark.differences) and not mark.is_closest_match
    if has_certain_answers and (timeline := timeline_of(case)) is not None:
        yield from _diagram(case, mark, timeline)
    yield from _script_and_output(case, mark)


def _diagram(case: Case, mark: Mark, timeline: RunTimeline) -> Iterator[str]:
    """Draw the program's answers into a run of Daadkvs. Yield nothing if that run fails the test."""
    labels = _labels(timeline, mark.differences)
    if not labels:
        return
    yield "<h3>The run</h3>"
    yield f"<p>The diagram shows your program's answers. {_explain_crosses(case, mark)}"
    yield "The messages and writes are those of one correct run; yours may differ."
    yield "A client with several servers may ask any of them, so its requests are left out.</p>"
    yield '<p class="narrow">Scroll the diagram sideways to see the servers and clients →</p>'
    yield f'<figure role="img" aria-label="The run of {_text(case.name)} as a diagram" tabindex="0">'
    yield draw(_with_answers(_without_choices(timeline, case), dict(mark.answers)), instead=labels)
    yield "</figure>"


def _explain_crosses(case: Case, mark: Mark) -> str:
    if not checks_guarantees(mark):
        return "✗ marks the wrong ones."
    is_contradiction = len(witness_lines(case, mark.violations[0])) > 1
    marked = "where the first contradiction may be corrected" if is_contradiction else "the first wrong one"
    return f"✗ marks {marked}. Later answers are not judged, and may be wrong too."


def _long_test(case: Case, mark: Mark) -> Iterator[str]:
    """Show the first fault with the script lines that bear on it, and fold everything else away."""
    shown = mark.differences if mark.violations else mark.differences[:1]
    at_fault = {line for violation in mark.violations for line in violation.at_fault}
    at_fault |= {difference.line for difference in shown}
    yield from _faults(shown, mark)
    if mark.excerpt:
        yield "<h3>The lines that bear on it</h3>"
        yield f"<p>This excerpt has {len(mark.excerpt):,} of the script's {len(case.script):,} commands."
        if any(answer for _, answer in mark.excerpt):
            yield "It shows the closest matches." if mark.is_closest_match else "It shows your answers."
        yield "A long script has no diagram.</p>"
        yield f"<pre>{_lines(_excerpt(case, mark, at_fault))}</pre>"
    if others := mark.differences[len(shown) :]:
        yield f"<details><summary>{more(len(others), 'fault')}</summary>"
        yield from (*_differences(others, mark), "</details>")
    yield "<details><summary>The whole script and output</summary>"
    yield from (*_script_and_output(case, mark), "</details>")


def _excerpt(case: Case, mark: Mark, at_fault: Container[int]) -> str:
    rows = []
    for line, answer in mark.excerpt:
        marker = ">" if line in at_fault else " "
        row = f"{marker}{line:4}  {printable(case.commands[line].line)}"
        if answer:
            row += f"  → {', '.join(answer.splitlines())}"
        rows.append(row)
    return "\n".join(rows)


def _script_and_output(case: Case, mark: Mark) -> Iterator[str]:
    yield "<h3>The script</h3>"
    lines = zip(case.numbers, case.script, strict=True)
    script = "\n".join(f"{number:4}  {line.decode('utf-8', 'backslashreplace')}" for number, line in lines)
    yield f"<pre>{_lines(script)}</pre>"
    yield "<h3>Your program's output</h3>"
    yield f"<pre>{_lines(mark.output or NOTHING, sys.maxsize)}</pre>"


def _faults(differences: Sequence[Difference], mark: Mark) -> Iterator[str]:
    """Show the first of a mark's *differences* and its notes, beginning with the first fault."""
    leading = differences[: min(len(mark.leading), _MAX_DIFFERENCES)]
    yield from _differences(leading, mark)
    if mark.notes:
        if leading:
            yield "<h3>Also in this run</h3>"
        yield f"<ul>{''.join(f'<li>{_text(note, _MAX_MESSAGE_LENGTH)}</li>' for note in mark.notes)}</ul>"
    yield from _explain_closest_match(mark)
    yield from _differences(differences[len(leading) :], mark, _MAX_DIFFERENCES - len(leading))


def _explain_closest_match(mark: Mark) -> Iterator[str]:
    if mark.differences and mark.is_closest_match:
        yield "<p>It is not certain which command printed which part of your output. So the output was divided among"
        yield "the commands in the way that earns the most points, and each one is shown with its closest match.</p>"


def _differences(differences: Sequence[Difference], mark: Mark, limit: int = _MAX_DIFFERENCES) -> Iterator[str]:
    answer_label = "closest match" if mark.is_closest_match else "yours"
    for difference in differences[:limit]:
        yield from _difference(difference, answer_label)
    if len(differences) > limit:
        yield f"<p>… and {more(len(differences) - limit, 'wrong or missing answer')}.</p>"


def _difference(difference: Difference, answer_label: str) -> Iterator[str]:
    yield f"<h3>Line {difference.line}: <code>{_text(difference.text)}</code></h3>"
    yield '<table class="wrong">'
    yield f'<tr><th>{answer_label}</th><td class="no"><code>{_lines(difference.got_text)}</code></td></tr>'
    if difference.unmatched:
        unmatched = _lines("\n".join(difference.unmatched), sys.maxsize)
        yield f"<tr><th>unmatched</th><td><code>{unmatched}</code>{_rest(difference.more_unmatched, 'line')}</td></tr>"
    for index, expected in enumerate(difference.expected_texts):
        yield f"<tr><th>{'or' if index else 'expected'}</th><td><code>{_lines(expected)}</code></td></tr>"
    if difference.more_expected:
        yield f"<tr><th>or</th><td>{more(difference.more_expected, 'correct answer')}</td></tr>"
    if contrast := _hidden_difference(difference):
        yield f"<tr><th>difference</th><td>it has <code>{_text(contrast[0])}</code>"
        yield f"instead of <code>{_text(contrast[1])}</code></td></tr>"
    for label, sentences, omitted in (
        ("why", difference.why, difference.more_why),
        ("in a correct run", difference.reasons, difference.more_reasons),
    ):
        if sentences:
            text = _text(" ".join(sentences), _MAX_MESSAGE_LENGTH)
            yield f"<tr><th>{label}</th><td>{text}{_rest(omitted, 'sentence')}</td></tr>"
    yield "</table>"


def _rest(count: int, noun: str) -> str:
    return f"<br/>… and {more(count, noun)}" if count else ""


def _hidden_difference(difference: Difference) -> tuple[str, str] | None:
    """Return excerpts of the first wrong line and the expected one, if the page cuts both off before they differ."""
    expected = difference.expected[0].split("\n") if difference.expected else []
    pairs = zip(difference.got.split("\n"), expected, strict=False)
    got, correct = next(((a, b) for a, b in pairs if a != b), ("", ""))
    is_hidden = got != correct and one_line(got, limit=_MAX_LINE_LENGTH) == one_line(correct, limit=_MAX_LINE_LENGTH)
    return excerpts(from_text(got), from_text(correct)) if is_hidden else None


def _labels(timeline: RunTimeline, differences: tuple[Difference, ...]) -> dict[int, str]:
    """Label the wrong answers in the diagram, by event. Return nothing if Daadkvs's own run fails the test."""
    executed = {line.line: line for line in timeline.lines}
    labels = {}
    for difference in differences:
        line = executed.get(difference.line)
        expected = [*map(from_text, difference.expected)]
        if line is None:
            return {}
        if expected and line.output not in expected:
            return {}
        operation = timeline.events[line.event].operation
        if operation is None:
            labels[line.event] = f"✗ {_store_label(difference.text, difference.got)}"
            continue
        done = timeline.operations[operation]
        got = difference.got.removeprefix(f"{done.key}:") if difference.got else "no answer"
        label = f"✗ {one_line(got)}"
        if expected:
            right = done.value if done.outcome == "value" else done.outcome
            label += f", not {right}"
        labels[line.event] = f"✗ {one_line(difference.text)}"  # A phone shows the master's lane first.
        labels[line.event if done.event is None else done.event] = label
    return labels


def _with_answers(timeline: RunTimeline, answers: Mapping[int, str]) -> RunTimeline:
    """Return a copy that has these answers, by script line, in place of Daadkvs's answers and their reasons."""
    events, operations = [*timeline.events], [*timeline.operations]
    for line in timeline.lines:
        if line.command and line.command.name == "printStore" and line.line in answers:
            events[line.event] = replace(events[line.event], text=_store_label(line.text, answers[line.line]))
    for number, done in enumerate(timeline.operations):
        if done.is_write or done.event is None:
            continue
        got = answers.get(done.line, "").removeprefix(f"{done.key}:")
        operations[number] = replace(done, outcome=got if from_text(got) in ERRORS else "value", why=[])
        label = f"get {done.key}"
        if got:
            label += f" → {one_line(got)}"
        events[done.event] = replace(events[done.event], text=label)
        for asked in done.asked:  # What the student's servers answered is unknown.
            events[asked.event] = replace(events[asked.event], kind="called")
    return replace(timeline, events=events, operations=operations)


def _without_choices(timeline: RunTimeline, case: Case) -> RunTimeline:
    """Return a copy that doesn't show which server a client asked, if it had several."""
    network, free = ScriptNetwork(), set()
    for line, command in case.commands.items():
        network.apply(command)
        if command.name in ("put", "get") and len(network.servers_of(command.ids[0])) > 1:
            free.add(line)
    hidden = {number for number, done in enumerate(timeline.operations) if done.line in free}
    events = [*timeline.events]
    for number in hidden:
        for answer in timeline.operations[number].asked:
            events[answer.event] = replace(events[answer.event], kind="called")
    is_at_server = [timeline.processes[event.process].startswith("server") for event in events]
    messages = []
    for message in timeline.messages:
        involves_server = is_at_server[message.sent] or is_at_server[message.received]
        if hidden.isdisjoint(message.operations) or not involves_server:
            messages.append(message)
    return replace(timeline, events=events, messages=messages)


def _store_label(command: str, answer: str) -> str:
    entries = ", ".join(answer.split("\n"))
    return one_line(f"{command}: {entries}" if answer else command)


def _text(text: str, limit: int = _MAX_LINE_LENGTH) -> str:
    return escape(abridged_text(text, limit))


def _lines(text: str, limit: int = _MAX_LINE_LENGTH) -> str:
    return "\n".join(_text(line, limit) for line in text.split("\n"))
