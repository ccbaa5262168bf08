"""What results look like: the text in the terminal, JSON, CSV, JUnit XML, TAP, and Markdown for GitHub.

May live here: the names, rows and lines of each format, how a wrong answer is laid out, and writing them. May not: what
is wrong, and what it costs (tools/grading/scoring.py); Gradescope's results.json (tools/grading/gradescope/autograder.py).

docs/grading.md lists the fields of the JSON. TAP is described by testanything.org (version 14).
"""

from __future__ import annotations

import csv
import html
import io
import json
import os
import re
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from tools.grading.case import Case
from tools.grading.marking import NOTHING, Difference
from tools.grading.scoring import CaseResult, SubmissionResult, points_of

FORMATS = {
    "json": "all results, for programs",
    "csv": "a row for each submission",
    "junit": "JUnit XML",
    "tap": "Test Anything Protocol",
    "summary": "Markdown, for GitHub: --summary $GITHUB_STEP_SUMMARY; added to the file's end",
}
"""The formats that `write` knows, with their help. Each is an option of `grade`."""


def write(
    form: str, path: str, results: Sequence[SubmissionResult], cases: Sequence[Case], problems: Sequence[str]
) -> None:
    """Write the results in one of `FORMATS`; the path - is standard output. Raises OSError."""
    makers: dict[str, Callable[[], str]] = {
        "json": lambda: json.dumps(plain(results, problems), indent=1) + "\n",
        "csv": lambda: table(results, cases),
        "junit": lambda: junit(results),
        "tap": lambda: "\n".join(tap(results)) + "\n",
        "summary": lambda: github(results, os.path.getsize(path) if os.path.isfile(path) else 0),
    }
    made = makers[form]()
    if path == "-":
        print(made, end="", flush=True)
        return
    with open(path, "a" if form == "summary" else "w", encoding="utf-8") as file:
        file.write(made)


# -- text ---------------------------------------------------------------------------------------------------


_MOST_DIFFERENCES = 5
"""How many are told at length."""


def text(result: SubmissionResult) -> Iterator[str]:
    """The lines about one submission."""
    yield f"{printable(result.name)}: {result.score:g} of {result.most:g} points"
    yield from (f"  {printable(said)}" for said in (*result.notes, result.problem) if said)
    if not result.cases:
        return
    width = max(len(printable(one.case.name)) for one in result.cases)
    for one in result.cases:
        yield f"  {_word(one):4}  {printable(one.case.name):{width}}  {_points(one)}  {summary(one)}"
        if not one.passed:
            yield from (f"          {line}".rstrip() for line in mistakes(one))
        else:
            yield from (f"          {printable(note)}" for note in one.shown.notes)


def _word(result: CaseResult) -> str:
    return "ok" if result.passed else "part" if result.share > 0 else "no"


def _points(result: CaseResult) -> str:
    return f"{round(result.score, 2):g}/{result.case.settings.points:g}"


def summary(result: CaseResult) -> str:
    """In a few words: how many answers, or runs, were right."""
    if len(result.marks) > 1:
        return f"right in {result.right} of {len(result.marks)} runs"
    mark = result.marks[0]
    if result.passed:
        return "right"
    if not result.case.questions:
        return "nothing was asked, but not all is as it should be"
    answers = f"{mark.gained} of {mark.total} lines right"
    return answers if mark.differences or not mark.notes else f"{answers}, but not all as it should be"


def mistakes(result: CaseResult) -> Iterator[str]:
    """What is to be said about what was wrong, line by line."""
    mark = result.shown
    for note in mark.notes:
        yield printable(note)
    wrong = [one for one in mark.differences if one.came != NOTHING]
    silent = [one for one in mark.differences if one.came == NOTHING]
    for difference in sorted(wrong[:_MOST_DIFFERENCES] + silent[:1]):
        yield from _told(difference)
    for more, what in ((len(wrong) - _MOST_DIFFERENCES, "answered wrongly"), (len(silent) - 1, "not answered")):
        if more > 0:
            yield f"{more} more line{'s were' if more > 1 else ' was'} {what}"


def _told(difference: Difference) -> Iterator[str]:
    yield printable(f"line {difference.line}: {difference.text}")
    for place, text in enumerate(difference.expected):
        yield from _labelled("or" if place else "expected", text)
    yield from _labelled("came", difference.came)
    yield from _labelled("why", "\n".join(difference.why))


def _labelled(label: str, text: str) -> Iterator[str]:
    for place, line in enumerate(text.split("\n") if text else ()):
        yield f"    {'' if place else label:10}{printable(line)}"


def printable(text: str, most: int = 500) -> str:
    """A line as every terminal and every parser takes it: what can't be printed is escaped, what is long is cut."""
    text = text[:most] + "…" if len(text) > most else text
    return "".join(c if c.isprintable() else c.encode("unicode_escape").decode("ascii") for c in text)


# -- JSON ---------------------------------------------------------------------------------------------------


def plain(results: Sequence[SubmissionResult], problems: Sequence[str]) -> dict[str, Any]:
    """All results as values for JSON."""
    return {"submissions": [_submission(one) for one in results], "problems": list(problems)}


def _submission(result: SubmissionResult) -> dict[str, Any]:
    return {
        "name": result.name,
        "score": result.score,
        "max_score": result.most,
        "seconds": result.seconds,
        "problem": result.problem or None,
        "notes": list(result.notes),
        "build": result.built or None,
        "tests": [_test(one) for one in result.cases],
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
        "right_runs": result.right,
        "right_lines": shown.gained,
        "lines": shown.total,
        "seconds": result.seconds,
        "tags": list(settings.tags),
        "visibility": settings.visibility,
        "notes": list(shown.notes),
        "differences": [
            {
                "line": one.line,
                "command": one.text,
                "expected": list(one.expected),
                "came": one.came,
                "why": list(one.why),
            }
            for one in shown.differences
        ],
    }


# -- CSV ----------------------------------------------------------------------------------------------------


def table(results: Sequence[SubmissionResult], cases: Sequence[Case]) -> str:
    """The results of a class: a row for each submission, and before them one with the points that there are."""
    written = io.StringIO()
    rows = csv.writer(written, lineterminator="\n")
    rows.writerow(["submission", "score", *(_no_formula(case.name) for case in cases), "problem"])
    rows.writerow(["(points)", points_of(cases), *(case.settings.points for case in cases), ""])
    for result in results:
        scores = [one.score for one in result.cases] or [0] * len(cases)
        said = result.problem or " ".join(result.notes)
        name = f"'{result.name}" if _is_converted(result.name) else _no_formula(result.name)
        rows.writerow([name, result.score, *scores, _no_formula(said)])
    text = written.getvalue()
    return text if text.isascii() else f"\ufeff{text}"  # the mark tells Excel that this is UTF-8


def _no_formula(text: str) -> str:
    """Text that no spreadsheet takes for a formula."""
    text = printable(text)
    return f"'{text}" if text[:1] in ("=", "+", "-", "@") else text


_DATE_OR_NUMBER = re.compile(
    r"(?=.*\d)[\d\s.,:/+-]*(e|jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t(ember)?)?"
    r"|oct(ober)?|nov(ember)?|dec(ember)?)?[\d\s.,:/+-]*",
    re.IGNORECASE,
)


def _is_converted(name: str) -> bool:
    """Whether a spreadsheet would make something else of a name, as 7 of 007, and a date of 3-4."""
    return _DATE_OR_NUMBER.fullmatch(name) is not None and not re.fullmatch(r"[1-9]\d{0,10}", name)


# -- JUnit XML, which most systems of continuous integration read -------------------------------------------


def junit(results: Sequence[SubmissionResult]) -> str:
    """A test suite for each submission."""
    # Not at the top: this format alone needs the package.
    from junitparser import Failure, JUnitXml, Properties, Property, TestCase, TestSuite

    def failed(case: TestCase, message: str, details: str) -> TestCase:
        failure = Failure(printable(message))
        failure.text = details
        case.result = [failure]
        return case

    def tested(submission: str, result: CaseResult) -> TestCase:
        case = TestCase(printable(result.case.name), printable(submission), result.seconds)
        properties = Properties()  # type: ignore[no-untyped-call]
        properties.add_property(Property("score", f"{result.score:g}/{result.case.settings.points:g}"))
        case.append(properties)  # type: ignore[no-untyped-call]
        return case if result.passed else failed(case, summary(result), "\n".join(mistakes(result)))

    document = JUnitXml("grading")
    for result in results:
        suite = TestSuite(printable(result.name))
        if result.problem:
            suite.add_testcase(failed(TestCase("submission", printable(result.name)), result.problem, ""))
        for one in result.cases:
            suite.add_testcase(tested(result.name, one))
        document.add_testsuite(suite)
    written = io.BytesIO()
    document.write(written)
    return written.getvalue().decode("utf-8")


# -- the Test Anything Protocol -----------------------------------------------------------------------------


def tap(results: Sequence[SubmissionResult]) -> Iterator[str]:
    """The lines; each test of each submission is a test point."""
    yield "TAP version 14"
    yield f"1..{sum(max(1, len(result.cases)) for result in results)}"
    number = 0
    for result in results:
        if not result.cases:
            number += 1
            yield f"not ok {number} - {_escaped(result.name)}: {_escaped(result.problem)}"
        for one in result.cases:
            number += 1
            yield f"{'ok' if one.passed else 'not ok'} {number} - {_escaped(result.name)}: {_escaped(one.case.name)}"
            yield from _diagnosis(one)


def _diagnosis(result: CaseResult) -> Iterator[str]:
    """A block of YAML. Strings of JSON are strings of YAML, if no character is written as two halves."""
    yield "  ---"
    yield f"  score: {result.score:g}"
    yield f"  max_score: {result.case.settings.points:g}"
    yield f"  message: {json.dumps(summary(result), ensure_ascii=False)}"
    if not result.passed:
        yield "  details:"
        yield from (f"    - {json.dumps(line, ensure_ascii=False)}" for line in mistakes(result))
    yield "  ..."


def _escaped(text: str) -> str:
    return printable(text).replace("\\", "\\\\").replace("#", "\\#")


# -- Markdown -----------------------------------------------------------------------------------------------


_MOST_BYTES = 1024 << 10
"""GitHub drops the whole summary of a step if it is larger."""


def github(results: Sequence[SubmissionResult], used: int = 0) -> str:
    """A summary as GitHub shows it beside a workflow's run. Hidden tests are counted, but not shown.

    *used*: how many bytes the summary has already. Explanations are left out where there is no room for all.
    """
    heads = ["\n".join(_head(result)) + "\n" for result in results]
    room = _MOST_BYTES - used - 200 - sum(len(head.encode()) for head in heads)
    parts, left_out = [], 0
    for head, result in zip(heads, results, strict=True):
        parts.append(head)
        for one in result.cases:
            if one.passed or one.case.settings.visibility != "visible":
                continue
            details = "\n".join(_details(one)) + "\n"
            size = len(details.encode())
            if size > room:
                left_out += 1
            else:
                parts.append(details)
                room -= size
    if left_out:
        parts.append(f"{left_out} explanation{'s are' if left_out > 1 else ' is'} left out: GitHub shows 1,024 KB.\n")
    return "".join(parts)


def _head(result: SubmissionResult) -> Iterator[str]:
    yield f"## {_no_markup(result.name)}: {result.score:g} of {result.most:g} points"
    yield ""
    for said in (*result.notes, result.problem):
        yield from (_no_markup(said), "") if said else ()
    if not result.cases:
        return
    yield "| | test | points | |"
    yield "|---|---|---|---|"
    shown = [one for one in result.cases if one.case.settings.visibility == "visible"]
    for one in shown:
        cells = "✅" if one.passed else "❌", _no_markup(one.case.name), _points(one), _no_markup(summary(one))
        yield f"| {' | '.join(cells)} |"
    yield ""
    hidden = len(result.cases) - len(shown)
    if hidden:
        yield f"{hidden} hidden test{'s' if hidden > 1 else ''} counted as well."
        yield ""


def _details(result: CaseResult) -> Iterator[str]:
    yield f"<details><summary>{html.escape(printable(result.case.name))}</summary>"
    yield ""
    yield "<pre>"
    yield from (html.escape(line) for line in mistakes(result))
    yield "</pre>"
    yield "</details>"
    yield ""


def _no_markup(text: str) -> str:
    """Text that Markdown doesn't take for anything else."""
    escaped = html.escape(printable(text), quote=False)
    return "".join(f"\\{c}" if c in "\\`*_|[]#" else c for c in escaped)
