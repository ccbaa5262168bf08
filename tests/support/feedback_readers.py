"""Reads what a student is told about each failed test: on a page, in the terminal, in JSON and on Gradescope."""

import re
from collections.abc import Iterator
from typing import Any, NamedTuple
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

_SVG = "{http://www.w3.org/2000/svg}"


class Quote(NamedTuple):
    """A script line with an answer."""

    line: int
    answer: list[str]
    is_claimed: bool = True
    """Whether the command is said to have printed this. Otherwise it is only the closest match."""
    is_blamed: bool = False


class Output(NamedTuple):
    """The whole of stdout."""

    lines: list[str]


class CorrectRun(NamedTuple):
    """Sentences that are said to be about a correct run, and not about the student's."""

    text: str


type Statement = str | Quote | Output | CorrectRun
type Feedback = dict[str, list[Statement]]
"""By the name of the test."""


def _lines(answer: str) -> list[str]:
    return [] if answer in ("(nothing)", "(no matching line)") else answer.splitlines()


def _row(line: int, command: str, cells: dict[str, str]) -> Iterator[Statement]:
    """Read one wrong answer, given its cells by label."""
    (label,) = cells.keys() & {"yours", "got", "closest", "closest match"}
    yield f"line {line} ({command})"
    yield Quote(line, _lines(cells[label]), not label.startswith("closest"), is_blamed=True)
    why, _, correct_run = cells.get("why", "").partition("in a correct run:")
    yield why
    yield CorrectRun(cells.get("in a correct run", correct_run))


# -- pages --------------------------------------------------------------------------------------------------


def read_page(page: str) -> Feedback:
    """Read a page of `grade`, or of `daadkvs test`. The latter's title counts as a statement about its script."""
    main = ElementTree.fromstring(page).find("body/main")
    sections: dict[str, list[Element]] = {}
    for element in main.iter():
        if element.tag == "h2":
            section = sections[_text(element)] = []
        elif sections:
            section.append(element)
    feedback = {name: [*_read_section(elements)] for name, elements in sections.items()}
    names = {f"#{heading.get('id')}": _text(heading) for heading in main.iter("h2")}
    rows = main.findall("table[@class='tests']/tr/td/a/../..")
    for name_cell, _, result in rows:
        name, target = _text(name_cell), names[name_cell.find("a").get("href")]
        feedback.setdefault(name, []).append(_text(result) if name == target else f"the same error as in {target}")
    if not rows and len(feedback) == 1:
        next(iter(feedback.values())).append(_text(main.find("h1")))
    return feedback


def _text(element: Element) -> str:
    return "".join(element.itertext())


def _read_section(elements: list[Element]) -> Iterator[Statement]:
    heading = caption = ""
    for element in elements:
        text = _text(element)
        if element.tag == "h3":
            heading = text
        elif element.tag in ("li", "p"):
            caption = " ".join(text.split())
            yield caption
        elif element.tag == "table":
            line, command = re.fullmatch(r".*ine (\d+): (.*)", heading).groups()
            yield from _row(int(line), command, {_text(label): _text(cell) for label, cell in element})
        elif element.tag == "figure":
            yield from _read_diagram(element)
        elif element.tag == "pre" and heading == "Your program's output":
            yield Output(_lines(text.replace("\n…", "…")))  # A long one is cut in the middle of a line.
        elif element.tag == "pre":
            yield from _read_listing(text, r"  → ", ", ", is_claimed="closest match" not in caption)


def _read_listing(text: str, before_answer: str, separator: str, is_claimed: bool) -> Iterator[Statement]:
    """Read numbered script lines, some of which have an answer, or the mark ">"."""
    for mark, line, rest in re.findall(r"(?m)^([> ]) *(\d+)  (\w.*)", text):
        command, *answer = re.split(before_answer, rest, maxsplit=1)
        yield f"line {line} ({command})"
        if answer and not re.fullmatch(r"\([\d,]+ characters\)", answer[0]):
            lines = [] if answer == ["(empty)"] else answer[0].split(separator)
            yield Quote(int(line), lines, is_claimed, is_blamed=mark == ">")


def _read_diagram(figure: Element) -> Iterator[Statement]:
    """Read the labels with answers. A label belongs to the last line number above it."""
    line = 0
    for label in sorted(figure.iter(f"{_SVG}text"), key=lambda label: (float(label.get("y")), float(label.get("x")))):
        text = _text(label)
        if number := re.fullmatch(r"line (\d+)", text):
            line = int(number[1])
        elif store := re.fullmatch(r"✗ printStore \d+|(?:✗ )?printStore \d+: (.*)", text):
            yield Quote(line, store[1].split(", ") if store[1] else [])
        elif re.fullmatch(r"✗ get \d+ \S+", text):
            yield f"line {line} ({text.removeprefix('✗ ')})"
        elif get := re.fullmatch(r"(?:get \S+ → |✗ )(.*?)(, not .*)?", text):
            yield f"line {line} shows {get[1]}"


# -- text and JSON ------------------------------------------------------------------------------------------


def read_terminal(text: str) -> dict[str, Feedback]:
    """Read the stdout of `grade`, by submission."""
    submissions = {}
    for name, report in re.findall(r"(?m)^(\S+): .*\n((?:  .*\n)+)", text):
        tests = re.findall(r"(?m)^  (?:no|part) +(\S+) +\S+  (.*\n(?:   .*\n)*)", report)
        submissions[name] = {test: [*_read_details(re.sub(r"(?m)^ {10}", "", body))] for test, body in tests}
    return submissions


def read_gradescope(results: dict[str, Any]) -> Feedback:
    failed = [test for test in results["tests"] if test["status"] == "failed"]
    return {test["name"]: [*_read_details(test["output"] + "\n")] for test in failed}


def _read_details(text: str) -> Iterator[Statement]:
    for head, body in re.findall(r"(?m)^(\S.*)\n((?: .*\n)*)", text):
        if not body:
            yield head
            continue
        if head == "its output:":
            yield Output(_lines(re.sub(r"(?m)^ +", "", body).strip().replace("\n…", "…")))
            continue
        line, command = re.fullmatch(r"line (\d+): (.*)", head).groups()
        cells = re.findall(r"(?m)^    (\w+(?: match)?) +(.*\n(?:     .*\n)*)", body)
        yield from _row(int(line), command, {label: re.sub(r"(?m)^ +", "", cell).strip() for label, cell in cells})


def read_json(submission: dict[str, Any]) -> Feedback:
    feedback = {}
    for test in submission["tests"]:
        if test["passed"]:
            continue
        statements = feedback[test["name"]] = [*test["notes"]]
        for row in test["differences"]:
            label = "closest" if row.get("closest_match") else "got"
            statements += _row(row["line"], row["command"], {label: row["came"], "why": " ".join(row["why"])})
    return feedback


def read_search(text: str) -> Feedback:
    """Read the stdout of `daadkvs test`, by the name of the saved script."""
    text, _, others = text.partition("\nOther failures:\n")
    feedback: Feedback = {}
    _, *parts = re.split(r"(?m)^(.*), saved as failures/(\S+)\n", text)
    for headline, name, report in zip(parts[::3], parts[1::3], parts[2::3], strict=True):
        explanation, _, rest = report.partition("\n\n")
        listing = rest.partition("\n\n")[0]
        is_claimed = "closest match" not in explanation
        feedback[name] = [headline, *explanation.splitlines(), *_read_listing(listing, "   +", "  ", is_claimed)]
    for name, summary in re.findall(r"(?m)^  failures/(\S+?)(?: \(after shrinking\))?: (.*)", others):
        feedback.setdefault(name, []).append(summary)
    return feedback
