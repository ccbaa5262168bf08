"""Composes the file that Save downloads, and checks it by running it.

The file has the lines of the script, and a `gossip` line for each pull that background gossip made. No order of lines
can repeat a pull that a command has overtaken, or a kill from outside. So the file runs in a scratch cluster, and
each command that prints something else there than on the page gets a comment.
A lesson also gets those of lesson_file.py.

These comments are notes (see lessons.py), so they are no part of a lesson's text. They cite no line number, and every
Save replaces those of the previous one.
"""

from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import NamedTuple

from base.system.display import printable
from daadkvs import DaadkvsError
from tools.play import deviations, lesson_file, lessons
from tools.play.answers import LessonVersion
from tools.play.entries import DONE, QUEUED, RUNNING, WAITING, Entry, LineResult, SavedDifference, SavedScript
from tools.play.lessons import HEADER, SAVE_NOTE
from tools.play.line_memory import gossip_lines, has_run_with_gossip, output_of
from tools.play.outline import read_outline

MAX_OUTPUT_LENGTH = 80
"""How many characters of an output a comment or the page's notice quotes."""

Execute = Callable[[Sequence[str]], list[LineResult]]
"""Returns the result of each line of a script. Raises DaadkvsError."""


class _FileLine(NamedTuple):
    """A line of the script, or one of the remembered pulls after it."""

    text: str
    entry: Entry
    number: int
    """The entry's line number on the page."""
    is_pull: bool = False
    difference: tuple[str, str] | None = None
    """The outputs on the page and in the file, if they differ."""


def compose(entries: Sequence[Entry], lesson: LessonVersion, header: str, execute: Execute) -> SavedScript:
    """Return the file for a script, and where its output differs from the page's. A failed check is only reported."""
    candidates = _with_pulls(entries)
    results, failure = _check(candidates, execute)
    lines = []
    for line, result in zip(candidates, results, strict=True):
        if line.is_pull and "error" in result:  # a replay skips it too
            continue
        differs = result and not line.is_pull and output_of(result) != output_of(line.entry)
        lines.append(line._replace(difference=_describe_both(line.entry, result)) if differs else line)
    text, differences = _write(lines, lesson, header_for(entries, header))
    return {
        "text": text,
        "differences": differences,
        "failure": failure,
        "unfinished": _first_unfinished(entries),
        "warned": _steps_with_warning(text),
    }


def unchecked(entries: Sequence[Entry], lesson: LessonVersion, header: str) -> str:
    """Return the file without running it."""
    text, _ = _write(_with_pulls(entries), lesson, header_for(entries, header))
    return text


def header_for(entries: Sequence[Entry], header: str) -> str:
    """Return *header* if the file must say to run it without gossip and doesn't yet, or else "".

    That is so if gossip has run on the page, or would run in the file: the master starts it when a link is shaped.
    """
    if not entries or entries[0]["plain"].startswith(HEADER):
        return ""
    is_needed = any(
        has_run_with_gossip(one["memory"]) or one["plain"].startswith("shapeConnection ") for one in entries
    )
    return header if is_needed else ""


def _write(lines: Sequence[_FileLine], lesson: LessonVersion, header: str) -> tuple[str, list[SavedDifference]]:
    typed = frozenset(index for index, line in enumerate(lines) if line.is_pull or not line.entry["in_lesson"])
    notes = _lesson_notes(lesson, tuple(line.text for line in lines), typed) if lesson.lines else {}
    texts = [header] if header else []
    differences: list[SavedDifference] = []
    for index, line in enumerate(lines):
        texts += notes.get(index, ())
        if line.difference:
            shown, printed = line.difference
            texts.append(f"{SAVE_NOTE}gave {shown} on the page, but gives {printed} in this file")
            differences.append({"line": line.number, "file_line": len(texts) + 1, "shown": shown, "printed": printed})
        texts.append(line.text)
    texts += notes.get(len(lines), ())
    return "".join(f"{text}\n" for text in texts), differences


@lru_cache(maxsize=1)  # every update of the page needs them
def _lesson_notes(lesson: LessonVersion, lines: tuple[str, ...], typed: frozenset[int]) -> dict[int, list[str]]:
    return lesson_file.notes(lesson.changed_to(lines, typed))


def _steps_with_warning(text: str) -> list[int]:
    lesson = lesson_file.read(text.split("\n"))
    return sorted(deviations.outdated_steps(lesson, read_outline(lesson.plain, lesson.typed)["steps"]))


def _check(lines: Sequence[_FileLine], execute: Execute) -> tuple[list[LineResult], str]:
    """Return each line's result, which is empty if it was not executed, and the reason if the check has failed.

    Only the lines that are done on the page are executed. They come first, so the others can't affect them.
    """
    results: list[LineResult] = [{} for _ in lines]
    done = [line.text for line in lines if line.entry["state"] == DONE]
    try:
        results[: len(done)] = execute(done)
    except DaadkvsError as error:
        return results, str(error)
    return results, ""


def _with_pulls(entries: Sequence[Entry]) -> list[_FileLine]:
    """Return the script without an earlier Save's notes, and with the pulls of the run that the page shows."""
    lines = []
    for number, entry in enumerate(entries, 1):
        if not entry["plain"].startswith(SAVE_NOTE):
            lines.append(_FileLine(entry["text"], entry, number))
        if entry["state"] != WAITING:
            lines += (_FileLine(text, entry, number, is_pull=True) for text in gossip_lines(entry["memory"]))
    return lines


def _first_unfinished(entries: Sequence[Entry]) -> int | None:
    for number, entry in enumerate(entries, 1):
        if entry["state"] in (QUEUED, RUNNING) and lessons.is_command(entry["text"]):
            return number
    return None


def _describe_both(one: LineResult, other: LineResult) -> tuple[str, str]:
    """Quote two outputs on one line each. Long stores start at their first difference."""
    rows, other_rows = _rows(one), _rows(other)
    if max(len(", ".join(rows)), len(", ".join(other_rows))) > MAX_OUTPUT_LENGTH:
        equal = 0
        while equal < min(len(rows), len(other_rows)) and rows[equal] == other_rows[equal]:
            equal += 1
        if 0 < equal < max(len(rows), len(other_rows)):
            rows, other_rows = ["…", *rows[equal:]], ["…", *other_rows[equal:]]
    return _quote(rows), _quote(other_rows)


def _rows(result: LineResult) -> list[str]:
    if "error" in result:
        return [f"error: {result['error']}"]
    pairs = [[result["key"], result["answer"]]] if "answer" in result else result.get("store", [])
    return [f"{printable(key, MAX_OUTPUT_LENGTH // 2, '…')}:{value}" for key, value in pairs]


def _quote(rows: Sequence[str]) -> str:
    if not rows:
        return "no output"
    return f"“{printable(', '.join(rows), MAX_OUTPUT_LENGTH, '…')}”"
