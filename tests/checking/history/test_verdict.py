"""Tests of the verdict on malformed and incomplete histories."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from support.histories import HEADER, SETUP, HistoryWriter, get, history, put, put_and_get, to_jsonl, verdict_of


def torn(text: str) -> str:
    return text[:-20]


def dropped(text: str) -> str:
    lines = text.splitlines(keepends=True)
    return "".join(lines[:3] + lines[4:])


@pytest.mark.parametrize(
    ("change", "why"),
    [
        (torn, "line 9 is truncated"),
        (lambda text: "", "not the header"),
        (lambda text: "nonsense\n" + text, "not the header"),
        (lambda text: "".join(text.splitlines(keepends=True)[1:]), "not the header"),
        (lambda text: text.replace('"history": 1', '"history": 2'), "the history's format is 2"),
        (lambda text: text + "nonsense\n", "line 10 is not JSON"),
        (lambda text: text + "[" * 101 + "]" * 101 + "\n", "line 10 is nested more than 100 levels deep"),
        (lambda text: text.replace('"timestamp": 1', f'"timestamp": {1 << 70}'), "invalid server or timestamp"),
        (lambda text: "[" * 100_000 + "\n", "not the header"),
        (lambda text: text + "{}\n", "line 10: malformed entry"),
        (
            lambda text: text.replace('"process": 10', '"process": "10"'),
            "line 6: malformed entry: put cannot have the process",
        ),
        (
            lambda text: text.replace('"process": "master"', '"process": 1'),
            "line 2: malformed entry: joinServer",
        ),
        (
            lambda text: text.replace('"joinClient", "value": [10, 0]', '"joinClient", "value": [10, "0"]'),
            "line 4: malformed",
        ),
        (lambda text: text.replace("joinServer", "frobnicate"), 'unknown command "frobnicate"'),
        (
            lambda text: text.replace('"timestamp": 1', '"timestamp": NaN'),
            "line 7: malformed entry: invalid server",
        ),
        (
            lambda text: text.replace('"timestamp": 1', '"answer": "ERR_KEY"'),
            "line 7: malformed entry: put cannot have the answer",
        ),
        (
            lambda text: text[:-20] + text[-20:].replace('"timestamp": 1', '"answer": "ERR_KEY"'),
            'get cannot have the value ["k", "red"] with the answer ERR_KEY',
        ),
        (
            lambda text: text[:-20] + text[-20:].replace('"timestamp": 1', '"answer": "ERR_DEP"'),
            'get cannot have the value ["k", "red"] with the answer ERR_DEP',
        ),
        (lambda text: text.replace('"server": 0', '"server": "0"'), "invalid server or timestamp"),
        (
            lambda text: text.replace('"ok", "process": "master"', '"fail", "process": "master"'),
            "line 3: malformed entry: the error is missing",
        ),
        (lambda text: text.replace('"time": 0', '"time": 5', 1), "line 3: its time is earlier"),
        (lambda text: text.replace('"time": 0', '"time": -1'), "invalid index or time"),
        (lambda text: text + "[1, 2]\n", "line 10: malformed entry"),
        (dropped, "line 4: its index is 3, not 2"),
        (
            lambda text: text.replace(
                '"invoke", "process": 10, "f": "get"', '"fail", "error": "", "process": 10, "f": "get"'
            ),
            "line 8: this command has no invoke line",
        ),
        (
            lambda text: text.replace('"value": ["k", null]', '"value": ["l", null]'),
            "line 9: it does not match its invoke line (8)",
        ),
    ],
    ids=lambda part: part if isinstance(part, str) else "",
)
def test_malformed_history(change: Callable[[str], str], why: str, tmp_path: Path) -> None:
    text = to_jsonl(HEADER, put_and_get())
    assert verdict_of(text, tmp_path).verdict == "valid"
    verdict = verdict_of(change(text), tmp_path)
    assert verdict.verdict == "unknown"
    assert why in verdict.why


def test_blank_lines_at_the_end(tmp_path: Path) -> None:
    assert verdict_of(to_jsonl(HEADER, put_and_get()) + "\n \r\n", tmp_path).verdict == "valid"


@pytest.mark.parametrize("field", ["index", "type", "process", "f", "value", "time", "server", "timestamp"])
def test_every_field_is_required_and_has_a_type(field, tmp_path: Path) -> None:
    store = ("printStore", [["k", "red"]], "master", {"server": 0, "timestamp": [1]})
    lines = history(*SETUP, get(5, 0, "red", 1), store)
    lines[-2]["value"] = [0]
    assert verdict_of(to_jsonl(HEADER, lines), tmp_path).verdict == "valid"
    for position, entry in [(position, entry) for position, entry in enumerate(lines) if field in entry]:
        without = {name: value for name, value in entry.items() if name != field}
        wrong = [None, True, 0.5, "x", {}, [None], [["k"]], [["k", 1]], [1, 2, 3]]
        for changed in (without, *(entry | {field: value} for value in wrong)):
            verdict = verdict_of(to_jsonl(HEADER, [*lines[:position], changed, *lines[position + 1 :]]), tmp_path)
            assert verdict.verdict == "unknown", changed
            problem = "unknown command" if changed.get("f") == "x" else "malformed entry"
            assert verdict.why.startswith(f"line {position + 2}: {problem}"), changed


def test_invalid_surrogate(tmp_path: Path) -> None:
    lines = history(*SETUP, ("printStore", [["\ud800", "v"]], "master", {"server": 0, "timestamp": [1]}))
    lines[-2]["value"] = [0]
    verdict = verdict_of(to_jsonl(HEADER, lines), tmp_path)
    assert (verdict.verdict, verdict.why[:8]) == ("unknown", "line 15:")


def test_violation_before_truncation(tmp_path: Path) -> None:
    text = to_jsonl(HEADER, [*put_and_get()[:-1], put_and_get()[-1] | {"value": ["k", "blue"]}])
    assert verdict_of(text + '{"index"', tmp_path).verdict == "invalid"


@pytest.mark.parametrize(
    "gap",
    [
        {"type": "info", "process": "master", "f": "warning", "value": [], "error": "corruption"},
        {"type": "info", "process": "master", "f": "stabilize", "value": [], "error": "gave up waiting"},
    ],
    ids=["corruption", "an interrupted command"],
)
def test_violation_after_gap_is_unknown(gap: dict[str, Any], tmp_path: Path) -> None:
    writer = HistoryWriter()
    writer.lines = put_and_get()
    if gap["f"] != "warning":
        writer.begin(gap["f"], [])
    writer.lines.append(gap | {"index": len(writer.lines), "time": 0})
    good = to_jsonl(HEADER, writer.lines)
    writer.begin("printStore", [0])
    writer.end("printStore", [], server=0, timestamp=[])
    bad = to_jsonl(HEADER, writer.lines)
    assert verdict_of(good, tmp_path).verdict == "valid"
    verdict = verdict_of(bad, tmp_path)
    assert verdict.verdict == "unknown"
    assert gap["error"] in verdict.why or "may or may not" in verdict.why


def _with(lines: list[dict[str, Any]], trouble: str) -> str:
    """Add a get that fails, or one that is interrupted, or the note about malformed lines."""
    writer = HistoryWriter()
    writer.lines = lines
    if trouble == "malformed":
        writer.add("info", "malformed", [], error="unknown command: putt")
    elif trouble:
        writer.begin("get", ["k", None], 99)
        writer.add(trouble, "get", ["k", None], 99, error="it went wrong", cause="other")
    return to_jsonl(HEADER, writer.lines)


@pytest.mark.parametrize("trouble", ["fail", "info", "malformed"])
def test_failures_without_a_put_or_get_are_unknown(trouble: str, tmp_path: Path) -> None:
    joins = (("joinServer", [0]), ("joinClient", [10, 0]), ("stabilize", []))
    verdict = verdict_of(_with(history(*joins), trouble), tmp_path)
    assert verdict.verdict == "unknown" and "no put or get succeeded" in verdict.why
    assert verdict_of(_with(history(*joins), ""), tmp_path).verdict == "valid"
    for success in (put(10, 0, "red", 1), get(10, 0, None)):
        assert verdict_of(_with(history(*joins, success), trouble), tmp_path).verdict == "valid"
    assert verdict_of(_with(history(*joins, ("killServer", [7])), trouble), tmp_path).verdict == "invalid"
