"""Output formats for grading results: text, JSON, CSV, JUnit XML, TAP, and Markdown for GitHub.

docs/writing-tests.md lists the JSON fields.
"""

import csv
import html
import io
import json
import os
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import count
from typing import Any

from base.formats.omissions import abridged
from base.system.display import listed, printable
from tools.grading.judging.case import Case
from tools.grading.judging.guarantees import Kind
from tools.grading.judging.marking import NOTHING, Difference, Mark, RerunLimit
from tools.grading.results.scoring import CaseResult, SubmissionResult, total_points

one_line = partial(printable, limit=500, ellipsis="…")
"""Escape and shorten one line of a report."""

FORMATS = {
    "json": "write all results as JSON",
    "csv": "write a CSV table with one row per submission",
    "junit": "write JUnit XML",
    "tap": "write the results in the Test Anything Protocol",
    "summary": "append a Markdown summary, as in --summary $GITHUB_STEP_SUMMARY",
}
"""The formats of `render`. Each is an option of `grade`, with this help text."""


def render(
    format_name: str,
    path: str,
    results: Sequence[SubmissionResult],
    cases: Sequence[Case],
    problems: Sequence[str],
    suite: str,
) -> str:
    """Format the results in one of the `FORMATS`, for the file *path*. *suite* is the digest of the *cases*."""
    formatters: dict[str, Callable[[], str]] = {
        "json": lambda: json.dumps(to_dict(results, problems) | {"suite": suite}, indent=1) + "\n",
        "csv": lambda: to_csv(results, cases),
        "junit": lambda: junit(results),
        "tap": lambda: tap(results),
        "summary": lambda: github(results, os.path.getsize(path) if os.path.isfile(path) else 0),
    }
    return formatters[format_name]()


def made_unique(titles: Iterable[str], key: Callable[[str], str] = str) -> Iterator[str]:
    """Yield each title, with its position appended if an earlier one has the same *key*."""
    taken: set[str] = set()
    for number, title in enumerate(titles, 1):
        while key(title) in taken:
            title += f" ({number})"
        taken.add(key(title))
        yield title


def with_titles(results: Sequence[SubmissionResult]) -> Iterator[tuple[str, SubmissionResult]]:
    """Pair each result with a title that no other has."""
    return zip(made_unique(result.title for result in results), results, strict=True)


# -- text ---------------------------------------------------------------------------------------------------


_MAX_DIFFERENCES = 5
"""How many wrong answers of a test are shown in detail."""

_MAX_OUTPUT_LINES = 20

_MAX_SENTENCE_LENGTH = 2_000


def text(result: SubmissionResult) -> Iterator[str]:
    """Yield the terminal report for one submission."""
    yield f"{one_line(result.title)}: {result.outcome}"
    yield from (f"  {one_line(message)}" for message in (*result.notes, result.problem) if message)
    width = max((len(one_line(item.case.name)) for item in result.cases), default=0)
    for item in result.cases:
        yield f"  {_verdict(item):4}  {one_line(item.case.name):{width}}  {_points(item)}  {summary(item)}"
        yield from (f"          {line}".rstrip() for line in failure_details(item))
    yield from (f"  {sentence}" for sentence in limits_of_reruns([item.shown for item in result.cases]))


def limits_of_reruns(marks: Sequence[Mark]) -> Iterator[str]:
    """Yield a sentence for each reason why the feedback on some of these runs may lack a line."""
    if any(mark.rerun_limit is RerunLimit.SKIPPED for mark in marks):
        yield "Start with the first failed test. Only the first of each kind of failure was rerun to locate its fault."
    if any(mark.rerun_limit is RerunLimit.OUT_OF_TIME for mark in marks):
        yield "The time for reruns ran out, so the feedback may not name the failing command."


def hidden_subtotal(hidden: Sequence[CaseResult]) -> str:
    """Add up the tests that a student may not see. The total and the other tests imply this sum anyway."""
    score, points = round(sum(item.score for item in hidden), 2), total_points([item.case for item in hidden])
    subject = "1 hidden test counts" if len(hidden) == 1 else f"{len(hidden)} hidden tests count"
    return f"{subject} as well: {score:g} of {points:g} points."


def _verdict(result: CaseResult) -> str:
    if result.passed:
        return "ok"
    return "part" if result.share > 0 else "no"


def _points(result: CaseResult) -> str:
    return f"{round(result.score, 2):g}/{result.case.settings.points:g}"


def summary(result: CaseResult) -> str:
    """Summarize a test's result in a few words."""
    if len(result.marks) > 1:
        return f"correct in {result.correct_runs} of {len(result.marks)} runs"
    mark = result.marks[0]
    if result.passed:
        return "correct"
    if mark.violations:
        return listed(dict.fromkeys(violation.headline for violation in mark.violations))
    if not result.case.questions:
        return "no output was expected, but the run failed"
    answers = f"{mark.gained} of {mark.total} lines correct"
    if mark.notes and not mark.differences:
        return f"{answers}, but the run has other problems"
    return answers


def failure_details(result: CaseResult) -> Iterator[str]:
    """Yield the lines that describe why a test failed. A test that passed may have notes too."""
    mark = result.shown
    wrong = [item for item in mark.differences if item.got or not item.expected]
    unanswered = [item for item in mark.differences if item.expected and not item.got]
    leading = mark.leading[:_MAX_DIFFERENCES]
    answer_label = "closest" if mark.is_closest_match else "got"
    for difference in leading:
        yield from _describe(difference, answer_label)
    for note in mark.notes:
        yield one_line(note, limit=_MAX_SENTENCE_LENGTH)
    if any(violation.kind is Kind.UNCLEAR for violation in mark.violations):  # It quotes no answer.
        yield "its output:"
        lines = abridged((mark.output.rstrip("\n") or NOTHING).split("\n"), _MAX_OUTPUT_LINES, "line", "… and {}")
        yield from (f"    {one_line(line)}" for line in lines)
    for difference in sorted(wrong[len(leading) : _MAX_DIFFERENCES] + unanswered[:1]):
        yield from _describe(difference, answer_label)
    if len(wrong) > _MAX_DIFFERENCES:
        yield f"{_more_lines_have(len(wrong) - _MAX_DIFFERENCES)} a wrong answer"
    if len(unanswered) > 1:
        yield f"{_more_lines_have(len(unanswered) - 1)} no matching answer"


def _more_lines_have(number: int) -> str:
    return "1 more line has" if number == 1 else f"{number} more lines have"


def _describe(difference: Difference, answer_label: str) -> Iterator[str]:
    yield one_line(f"line {difference.line}: {difference.text}")
    for index, text in enumerate(difference.expected_texts):
        yield from _labelled("or" if index else "expected", text)
    yield from _labelled(answer_label, difference.got_text)
    yield from _labelled("unmatched", "\n".join(difference.unmatched))
    yield from _labelled("why", "\n".join(_explanation(difference)), _MAX_SENTENCE_LENGTH)


def _explanation(difference: Difference) -> list[str]:
    """Return the sentences about the wrong answer, and then those about the expected one."""
    lead = ["The expected answer comes about like this, in a correct run:"] if difference.reasons else []
    return [*difference.why, *lead, *difference.reasons]


def _labelled(label: str, text: str, limit: int = 500) -> Iterator[str]:
    """Yield the lines of a text, with a label before the first. Yield nothing for an empty text."""
    if not text:
        return
    for line in text.split("\n"):
        yield f"    {label:10}{one_line(line, limit=limit)}"
        label = ""


# -- JSON ---------------------------------------------------------------------------------------------------


def to_dict(results: Sequence[SubmissionResult], problems: Sequence[str]) -> dict[str, Any]:
    """Convert the results to JSON values."""
    return {"submissions": [_submission(*item) for item in with_titles(results)], "problems": list(problems)}


def _submission(title: str, result: SubmissionResult) -> dict[str, Any]:
    return {
        "name": result.name,
        "title": title,
        "id": result.id or None,
        "login": result.login or None,
        "score": result.score if result.has_mark else None,
        "max_score": result.max_score,
        "by_hand": result.hand_mark is not None,
        "kept": result.is_kept,
        "seconds": result.seconds,
        "problem": result.problem or None,
        "notes": list(result.notes),
        "build": result.built or None,
        "tests": [_test(item) for item in result.cases],
    }


def _test(result: CaseResult) -> dict[str, Any]:
    shown, settings = result.shown, result.case.settings
    return {
        "name": result.case.name,
        "number": result.number,
        "score": result.score,
        "max_score": settings.points,
        "passed": result.passed,
        "runs": len(result.marks),
        "right_runs": result.correct_runs,
        "right_lines": shown.gained,
        "lines": shown.total,
        "seconds": result.seconds,
        "tags": list(settings.tags),
        "visibility": settings.visibility,
        "notes": list(shown.notes),
        "suggested_pattern": shown.suggested_pattern or None,
        "differences": [
            {
                "line": item.line,
                "command": item.text,
                "expected": item.expected_texts,
                "came": item.got or NOTHING,
                "closest_match": shown.is_closest_match,
                "unmatched": list(item.unmatched),
                "why": _explanation(item),
            }
            for item in shown.differences
        ],
    }


# -- CSV ----------------------------------------------------------------------------------------------------


def csv_rows(results: Sequence[SubmissionResult], cases: Sequence[Case]) -> list[tuple[str, ...]]:
    """Return the cells of the CSV file: a header, a row with the available points, and one row per submission."""
    rows: list[list[object]] = [
        ["submission", "score", *(_escape_formula(case.name) for case in cases), "problem"],
        ["(points)", total_points(cases), *(case.settings.points for case in cases), ""],
    ]
    for title, result in with_titles(results):
        name = f"'{title}" if _is_converted(title) else _escape_formula(title)
        score = result.score if result.has_mark else ""
        rows.append([name, score, *_test_scores(result, len(cases)), _escape_formula(_csv_message(result))])
    return [tuple(map(str, row)) for row in rows]


def _test_scores(result: SubmissionResult, number_of_tests: int) -> list[object]:
    if result.cases:
        return [item.score for item in result.cases]
    return [0 if result.is_empty else ""] * number_of_tests


def _csv_message(result: SubmissionResult) -> str:
    if not result.problem:
        return " ".join(result.notes)
    if result.remark:
        return f"{result.remark} Problem: {result.problem}"
    return result.problem


def to_csv(results: Sequence[SubmissionResult], cases: Sequence[Case]) -> str:
    """Format a class as CSV."""
    buffer = io.StringIO()
    csv.writer(buffer, lineterminator="\n").writerows(csv_rows(results, cases))
    text = buffer.getvalue()
    return text if text.isascii() else f"\ufeff{text}"  # the byte-order mark tells Excel that this is UTF-8


_BEFORE_FORMULA = re.compile(r'(^|; *)(?=[ "]*[=+@-])')
"""In many locales, spreadsheets split at semicolons, and so begin a cell in the middle of ours, even a quoted one."""


def _escape_formula(text: str) -> str:
    """Put an apostrophe before text that a spreadsheet would treat as a formula."""
    return _BEFORE_FORMULA.sub(r"\1'", one_line(text))


_DATE_OR_NUMBER = re.compile(
    r"(?=.*\d)[\d\s.,:/+-]*(e|jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t(ember)?)?"
    r"|oct(ober)?|nov(ember)?|dec(ember)?)?[\d\s.,:/+-]*",
    re.IGNORECASE,
)


def _is_converted(name: str) -> bool:
    """Check whether a spreadsheet would convert a name, such as 007 to 7, or 3-4 to a date."""
    return _DATE_OR_NUMBER.fullmatch(name) is not None and not re.fullmatch(r"[1-9]\d{0,10}", name)


# -- JUnit XML ----------------------------------------------------------------------------------------------


def junit(results: Sequence[SubmissionResult]) -> str:
    """Format the results as JUnit XML, with one test suite per submission."""
    # An optional dependency.
    from junitparser import Error, Failure, JUnitXml, Properties, Property, TestCase, TestSuite

    def failed(case: TestCase, message: str, details: str, has_mark: bool = True) -> TestCase:
        failure = (Failure if has_mark else Error)(one_line(message))
        failure.text = details
        case.result = [failure]
        return case

    def tested(submission: str, result: CaseResult) -> TestCase:
        case = TestCase(one_line(result.case.name), one_line(submission), result.seconds)
        properties = Properties()  # type: ignore[no-untyped-call]
        properties.add_property(Property("score", f"{result.score:g}/{result.case.settings.points:g}"))
        case.append(properties)  # type: ignore[no-untyped-call]
        return case if result.passed else failed(case, summary(result), "\n".join(failure_details(result)))

    document = JUnitXml("grading")
    for title, result in with_titles(results):
        suite = TestSuite(one_line(title))
        if result.remark:
            suite.add_property("score", f"{result.score:g}/{result.max_score:g}")
            suite.add_property("remark", result.remark)
        if result.problem:
            suite.add_testcase(failed(TestCase("submission", one_line(title)), result.problem, "", result.has_mark))
        for item in result.cases:
            suite.add_testcase(tested(title, item))
        document.add_testsuite(suite)
    buffer = io.BytesIO()
    document.write(buffer)
    return buffer.getvalue().decode("utf-8")


# -- the Test Anything Protocol -----------------------------------------------------------------------------


def tap(results: Sequence[SubmissionResult]) -> str:
    """Format the results as TAP, with one test point per submission and test. Old `prove`s reject version 14."""
    numbers = count(1)
    lines = [line for title, result in with_titles(results) for line in _test_points(title, result, numbers)]
    return "\n".join(["TAP version 13", f"1..{next(numbers) - 1}", *lines, ""])


def _test_points(title: str, result: SubmissionResult, numbers: Iterator[int]) -> Iterator[str]:
    title = _escape_tap(title)
    if result.remark:
        yield f"# {title}: {result.outcome}. {result.remark}"
    if result.problem:
        subject = title if result.has_mark else f"{title}: no mark"
        yield f"not ok {next(numbers)} - {subject}: {_escape_tap(result.problem)}"
    for item in result.cases:
        yield f"{'ok' if item.passed else 'not ok'} {next(numbers)} - {title}: {_escape_tap(item.case.name)}"
        yield from _diagnosis(item)


def _diagnosis(result: CaseResult) -> Iterator[str]:
    """Yield a YAML block. A JSON string is valid YAML as long as it has no escaped surrogate pairs."""
    yield "  ---"
    yield f"  score: {result.score:g}"
    yield f"  max_score: {result.case.settings.points:g}"
    yield f"  message: {json.dumps(summary(result), ensure_ascii=False)}"
    if not result.passed:
        yield "  details:"
        for line in failure_details(result):
            # `prove` takes a string whose first word ends in a colon for a mapping, and gives up.
            yield "    - " + re.sub(r"^(\S+\s*):(?=\s)", r"\1\\x3a", json.dumps(line, ensure_ascii=False))
    yield "  ..."


def _escape_tap(text: str) -> str:
    return one_line(text).replace("\\", "\\\\").replace("#", "\\#")


# -- Markdown -----------------------------------------------------------------------------------------------


_MAX_SUMMARY_BYTES = 1024 << 10
"""GitHub discards a step's whole summary if it is larger."""


def github(results: Sequence[SubmissionResult], used: int = 0) -> str:
    """Format a GitHub Actions job summary. Hidden tests are counted but not shown.

    The summary file already has *used* bytes. Explanations that don't fit are left out.
    """
    heads = ["\n".join(_head(result)) + "\n" for result in results]
    free_bytes = _MAX_SUMMARY_BYTES - used - 200 - sum(len(head.encode()) for head in heads)
    parts, left_out = [], 0
    for head, result in zip(heads, results, strict=True):
        parts.append(head)
        for item in result.cases:
            if item.passed or item.case.settings.visibility != "visible":
                continue
            details = "\n".join(_details(item)) + "\n"
            size = len(details.encode())
            if size > free_bytes:
                left_out += 1
            else:
                parts.append(details)
                free_bytes -= size
    if left_out:
        subject = "1 explanation is" if left_out == 1 else f"{left_out} explanations are"
        parts.append(f"{subject} left out: GitHub shows 1,024 KB.\n")
    return "".join(parts)


def _head(result: SubmissionResult) -> Iterator[str]:
    yield f"## {_escape_markdown(result.title)}: {result.outcome}"
    yield ""
    for message in (*result.notes, result.problem):
        if message:
            yield _escape_markdown(message)
            yield ""
    if not result.cases:
        return
    yield "| | test | points | |"
    yield "|---|---|---|---|"
    shown = [item for item in result.cases if item.case.settings.visibility == "visible"]
    for item in shown:
        cells = (
            "✅" if item.passed else "❌",
            _escape_markdown(item.case.name),
            _points(item),
            _escape_markdown(summary(item)),
        )
        yield f"| {' | '.join(cells)} |"
    yield ""
    if hidden := [item for item in result.cases if item.case.settings.visibility != "visible"]:
        yield hidden_subtotal(hidden)
        yield ""


def _details(result: CaseResult) -> Iterator[str]:
    yield f"<details><summary>{html.escape(one_line(result.case.name))}</summary>"
    yield ""
    yield "<pre>"
    yield from (html.escape(line) for line in failure_details(result))
    yield "</pre>"
    yield "</details>"
    yield ""


def _escape_markdown(text: str) -> str:
    """Escape text for Markdown."""
    escaped = html.escape(one_line(text), quote=False)
    return "".join(f"\\{c}" if c in "\\`*_|[]#" else c for c in escaped)
