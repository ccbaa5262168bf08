"""How a saved lesson keeps its outdated answers (see answers.py).

Save writes notes, and Open takes them out again. Those about commands give the lesson as it was. One above each
outdated answer has the checksum of its commands. Release 0.12.0 wrote only `ADDED`, and no note in a bundled lesson.
"""

from collections.abc import Container, Sequence
from typing import NamedTuple

from tools.play import lessons
from tools.play.answers import LessonVersion
from tools.play.lessons import NOTE, SAVE_NOTE, comment_in, is_command

ADDED = f"{SAVE_NOTE}is not part of the lesson"
REMOVED = f"{NOTE}Save: here the lesson had "
OUTDATED = f"{NOTE}Save: the next answer was written for other commands, with the checksum "
KEPT = f"{NOTE}Save: the changes to the bundled lesson are part of this one"


class LessonFile(NamedTuple):
    """A script that has been opened or edited."""

    lines: list[str]
    """Without the notes."""
    lesson: LessonVersion
    added: set[int]
    """The indexes of the commands that the file marks as not part of the lesson."""


def read(text: Sequence[str], previous: LessonVersion | None = None) -> LessonFile:
    """Read any script. If it is an edit of a *previous* version, the answers of that keep their commands."""
    if not lessons.is_lesson(text):
        return LessonFile([*text], LessonVersion(), set())
    lines, original, marks = _without_notes(text)
    is_edit = previous is not None and bool(previous.lines)
    if len(lines) == len(text) and not is_edit:
        original = _bundled_original(lines) or lines
    current = LessonVersion(lines).bases
    checksums = [mark or basis.checksum for mark, basis in zip(marks, current.values(), strict=True)]
    before = LessonVersion(original, checksums=checksums if any(marks) else ())
    bases = LessonVersion(lines, dict(zip(current, before.bases.values(), strict=False))).outdated
    lesson = LessonVersion(lines, previous.changed_to(lines).outdated | bases if previous else bases)
    kept = before.kept_in(lesson)
    added = {index for index, line in enumerate(lines) if is_command(line) and index not in kept}
    return LessonFile(lines, lesson, added)


def notes(lesson: LessonVersion, added: Container[int] = ()) -> dict[int, list[str]]:
    """Return the notes that belong above each line. Of the *added* commands, those after all text get one too."""
    found: dict[int, list[str]] = {line: [] for line in range(len(lesson.lines))}
    original = lesson.restored()
    kept = original.kept_in(lesson)
    last_text = max((line for line in found if lessons.text_in(lesson.lines[line])), default=0)
    expected = 0
    for line, text in enumerate(lesson.lines):
        if line in kept:
            removed = filter(is_command, original.plain[expected : kept[line]])
            found[line] += (REMOVED + command for command in removed)
            expected = kept[line] + 1
        if is_command(text) and (line not in kept or (line in added and line > last_text)):
            found[line].append(ADDED)
        if line in lesson.outdated:
            found[line].append(OUTDATED + lesson.outdated[line].checksum)
    if not any(found.values()) and read(lesson.lines).lesson.outdated:
        found[lessons.next_command(lesson.lines, 0)].append(KEPT)
    return found


def _without_notes(text: Sequence[str]) -> tuple[list[str], list[str], list[str]]:
    """Return a file's other lines, the lesson as it was, and the checksum of each answer, or ""."""
    lines: list[str] = []
    original: list[str] = []
    checksums: list[str] = []
    checksum, is_added = "", False
    for line in text:
        note = comment_in(line)
        if note == ADDED:
            is_added = True
        elif note.startswith(REMOVED):
            original.append(note.removeprefix(REMOVED))
        elif note.startswith(OUTDATED):
            checksum = note.removeprefix(OUTDATED)
        elif note != KEPT:
            lines.append(line)
            if lessons.has_answer([line]):
                checksums.append(checksum)
                checksum = ""
            if is_added and is_command(line):
                is_added = False
            else:
                original.append(line)
    return lines, original, checksums


def _bundled_original(lines: Sequence[str]) -> list[str] | None:
    """Return the bundled lesson that has exactly the answers of a script, if any."""

    def answers(script: Sequence[str]) -> list[str]:
        return [lessons.text_in(line) for line in script if lessons.has_answer([line])]

    bundled = lessons.find_lesson(lines)
    return bundled.lines if bundled and answers(bundled.lines) == answers(lines) else None
