"""What results look like: text for people, JSON, CSV, TAP, Markdown for GitHub, and Gradescope's results.json.

May live here: the names, rows and lines of each format, and writing them. May not: what is said (grading/grader.py).

docs/grading.md lists the fields of the JSON. The others are described by testanything.org (version 14), and by
gradescope-autograders.readthedocs.io ("Autograder Specifications").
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

from grading.case_settings import Case
from grading.grader import CaseResult, SubmissionResult, points_of, printable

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


def text(result: SubmissionResult) -> Iterator[str]:
    """The lines about one submission."""
    yield f"{printable(result.name)}: {result.score:g} of {result.most:g} points"
    yield from (f"  {printable(said)}" for said in (*result.notes, result.problem) if said)
    if not result.cases:
        return
    width = max(len(printable(one.case.name)) for one in result.cases)
    for one in result.cases:
        yield f"  {_word(one):4}  {printable(one.case.name):{width}}  {_points(one)}  {one.summary()}"
        if not one.passed:
            yield from (f"          {line}".rstrip() for line in one.story())
        else:
            yield from (f"          {printable(note)}" for note in one.shown.notes)


def _word(result: CaseResult) -> str:
    return "ok" if result.passed else "part" if result.share > 0 else "no"


def _points(result: CaseResult) -> str:
    return f"{round(result.score, 2):g}/{result.case.settings.points:g}"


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

    def failed(case: TestCase, summary: str, story: str) -> TestCase:
        failure = Failure(printable(summary))
        failure.text = story
        case.result = [failure]
        return case

    def tested(submission: str, result: CaseResult) -> TestCase:
        case = TestCase(printable(result.case.name), printable(submission), result.seconds)
        properties = Properties()  # type: ignore[no-untyped-call]
        properties.add_property(Property("score", f"{result.score:g}/{result.case.settings.points:g}"))
        case.append(properties)  # type: ignore[no-untyped-call]
        return case if result.passed else failed(case, result.summary(), "\n".join(result.story()))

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
    yield f"  message: {json.dumps(result.summary(), ensure_ascii=False)}"
    if not result.passed:
        yield "  details:"
        yield from (f"    - {json.dumps(line, ensure_ascii=False)}" for line in result.story())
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
        cells = "✅" if one.passed else "❌", _no_markup(one.case.name), _points(one), _no_markup(one.summary())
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
    yield from (html.escape(line) for line in result.story())
    yield "</pre>"
    yield "</details>"
    yield ""


def _no_markup(text: str) -> str:
    """Text that Markdown doesn't take for anything else."""
    escaped = html.escape(printable(text), quote=False)
    return "".join(f"\\{c}" if c in "\\`*_|[]#" else c for c in escaped)


# -- Gradescope ---------------------------------------------------------------------------------------------


def gradescope(result: SubmissionResult) -> dict[str, Any]:
    """What results.json says; the score is the sum of the tests'."""
    return {
        "execution_time": result.seconds,
        "output": "\n".join([*result.notes, result.problem]).strip(),
        "output_format": "text",
        "visibility": "visible",
        "stdout_visibility": "hidden",
        "tests": [_gradescope_test(one) for one in result.cases],
        **({} if result.cases else {"score": 0}),
    }


def _gradescope_test(result: CaseResult) -> dict[str, Any]:
    settings = result.case.settings
    return {
        "name": printable(result.case.name),
        "number": str(result.number),
        "score": result.score,
        "max_score": settings.points,
        "status": "passed" if result.passed else "failed",
        "output": "\n".join([result.summary(), *(() if result.passed else result.story())]),
        "output_format": "text",
        "tags": list(settings.tags),
        "visibility": settings.visibility,
    }
