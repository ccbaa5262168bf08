"""Composes the file that Save downloads, and checks it by running it.

The file has the lines of the script, and a `gossip` line for each pull that background gossip made. No order of lines
can repeat a pull that a command has overtaken, or a kill from outside. So the file runs in a scratch cluster, and
each command that prints something else there than on the page gets a comment. In a user's own lesson, so does each
command that was added to it, which then still counts as a change when the file is opened (see typed_lines.py).

These comments are notes (see lessons.py), so they are no part of a lesson's text. They cite no line number, and every
Save replaces those of the previous one.
"""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from base.system.display import printable
from daadkvs import DaadkvsError
from tools.play import lessons
from tools.play.entries import DONE, QUEUED, RUNNING, WAITING, Entry, LineResult, SavedDifference, SavedScript
from tools.play.lessons import HEADER, SAVE_NOTE
from tools.play.line_memory import has_run_with_gossip, output_of
from tools.play.original_lesson import OriginalLesson
from tools.play.typed_lines import TYPED_NOTE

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

    @property
    def is_added(self) -> bool:
        """Whether it is a command that a lesson's author has not written."""
        return self.is_pull or (self.entry["is_typed"] and lessons.is_command(self.text))


def compose(entries: Sequence[Entry], lesson: OriginalLesson, header: str, execute: Execute) -> SavedScript:
    """Return the file for a script, and where its output differs from the page's. A failed check is only reported."""
    lines = _with_pulls(entries)
    results, failure = _check(lines, execute)
    is_own_lesson = bool(lesson.lines) and not lesson.is_bundled
    texts = [header] if needs_header(entries) else []
    differences: list[SavedDifference] = []
    for line, result in zip(lines, results, strict=True):
        is_impossible_pull = line.is_pull and "error" in result
        if is_impossible_pull:  # a replay skips it too
            continue
        if is_own_lesson and line.is_added:
            texts.append(TYPED_NOTE)
        is_compared = bool(result) and not line.is_pull
        if is_compared and output_of(result) != output_of(line.entry):
            shown, printed = _describe_both(line.entry, result)
            texts.append(f"{SAVE_NOTE}gave {shown} on the page, but gives {printed} in this file")
            differences.append({"line": line.number, "file_line": len(texts) + 1, "shown": shown, "printed": printed})
        texts.append(line.text)
    return {
        "text": "".join(f"{text}\n" for text in texts),
        "differences": differences,
        "failure": failure,
        "unfinished": _first_unfinished(entries),
    }


def needs_header(entries: Sequence[Entry]) -> bool:
    """Return whether the file must say to run it without gossip, and doesn't yet.

    That is so if gossip has run on the page, or would run in the file: the master starts it when a link is shaped.
    """
    if not entries or entries[0]["plain"].startswith(HEADER):
        return False
    return any(has_run_with_gossip(one["memory"]) or one["plain"].startswith("shapeConnection ") for one in entries)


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
            for source, target in entry["memory"].get("pulls", ()):
                lines.append(_FileLine(f"gossip {source} {target}", entry, number, is_pull=True))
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
