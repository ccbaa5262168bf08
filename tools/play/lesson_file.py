"""How a saved lesson keeps its warnings (see answers.py).

Save writes notes, and Open takes them out again. Those about commands give the *original*, which is the lesson as
Restore would make it. One above each outdated answer has the checksum of its commands. Release 0.12.0 wrote only
`ADDED`, and no note in a bundled lesson.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field

from tools.play import lessons
from tools.play.answers import LessonVersion, checksum_of, unchanged_lines
from tools.play.lessons import NOTE, SAVE_NOTE, comment_in, is_command

ADDED = f"{SAVE_NOTE}is not part of the lesson"
REMOVED = f"{NOTE}Save: here the lesson had "
OUTDATED = f"{NOTE}Save: the next answer was written for other commands, with the checksum "
KEPT = f"{NOTE}Save: the changes to the bundled lesson are part of this one"


@dataclass
class _ParsedFile:
    """The lines of a lesson without Save's notes, and what those notes say."""

    lines: list[str] = field(default_factory=list)
    original: list[str] = field(default_factory=list)
    added: set[int] = field(default_factory=set)
    """The indexes of the commands that the original doesn't have."""
    checksums: list[str] = field(default_factory=list)
    """One for each answer, which is empty if the answer has no note."""


def read(text: Sequence[str]) -> LessonVersion:
    """Read the lesson in a file. The version has no lines if the script is not a lesson."""
    if not lessons.is_lesson(text):
        return LessonVersion()
    file = _parse(text)
    has_notes = len(file.lines) < len(text)
    if not has_notes and (bundled := _bundled_original(file.lines)):
        file.original, file.added = bundled.lines, _added_commands(bundled, LessonVersion(file.lines))
    return _lesson_in(file)


def read_edit(text: Sequence[str], previous: LessonVersion) -> LessonVersion:
    """Read a text from the editor. The answers of the *previous* version keep their commands, unless notes say more."""
    if not previous.lines or not lessons.is_lesson(text):
        return read(text)
    noted = _lesson_in(_parse(text))
    edited = previous.edited_to(noted.lines)
    ending = noted.ending if noted.is_ending_outdated else edited.ending
    return LessonVersion(noted.lines, edited.typed | noted.typed, edited.outdated | noted.outdated, ending)


def notes(lesson: LessonVersion) -> dict[int, list[str]]:
    """Return the notes that belong above each line. Those for the end of the file have the number of lines as index."""
    found: dict[int, list[str]] = defaultdict(list)
    original = lesson.restored()
    kept = _kept_lines(original, lesson) | {len(lesson.lines): len(original.lines)}
    expected = 0
    for line, original_line in kept.items():
        found[line] += (REMOVED + command for command in filter(is_command, original.plain[expected:original_line]))
        expected = original_line + 1
    for line in _added_commands(original, lesson):
        found[line].append(ADDED)
    for line, basis in lesson.outdated.items():
        found[line].append(OUTDATED + basis.checksum)
    if not any(found.values()) and read(lesson.lines).has_warning:
        found[lessons.next_command(lesson.lines, 0)].append(KEPT)
    return {**found}


def _parse(text: Sequence[str]) -> _ParsedFile:
    file = _ParsedFile()
    checksum, is_added = "", False
    for line in text:
        note = comment_in(line)
        if note == ADDED:
            is_added = True
        elif note.startswith(REMOVED):
            file.original.append(note.removeprefix(REMOVED))
        elif note.startswith(OUTDATED):
            checksum = note.removeprefix(OUTDATED)
        elif is_added and is_command(line):
            file.added.add(len(file.lines))
            file.lines.append(line)
            is_added = False
        elif note != KEPT:
            file.lines.append(line)
            file.original.append(line)
            if lessons.has_answer([line]):
                file.checksums.append(checksum)
                checksum = ""
    return file


def _lesson_in(file: _ParsedFile) -> LessonVersion:
    """Give each answer of a file the basis that it has in the original, where the answers are in the same order."""
    current = LessonVersion(file.lines)
    original = LessonVersion(file.original, checksums=_other_checksums(file, current))
    bases = dict(zip(current.bases, original.bases.values(), strict=True))
    return LessonVersion(file.lines, file.added, bases, original.ending)


def _other_checksums(file: _ParsedFile, current: LessonVersion) -> dict[int, str]:
    """Return the checksum of each answer that was not written for the original, by its line in the original.

    In a file that has any checksum, an answer without one was written for the *current* commands. Release 0.13.0
    included `versions` lines in a checksum.
    """
    if not any(file.checksums):
        return {}
    original = LessonVersion(file.original)
    return {
        line: noted or basis.checksum
        for line, noted, basis in zip(original.bases, file.checksums, current.bases.values(), strict=True)
        if noted != checksum_of(filter(is_command, original.plain[:line]))
    }


def _kept_lines(original: LessonVersion, lesson: LessonVersion) -> dict[int, int]:
    """Return the index in the *original* of each line that it shares with a lesson. It shares no typed command."""
    unchanged = unchanged_lines(original.plain, [lesson.plain[line] for line in lesson.own])
    return {lesson.own[position]: original_line for position, original_line in unchanged.items()}


def _added_commands(original: LessonVersion, lesson: LessonVersion) -> set[int]:
    kept = _kept_lines(original, lesson)
    return {line for line, text in enumerate(lesson.lines) if is_command(text) and line not in kept}


def _bundled_original(lines: Sequence[str]) -> LessonVersion | None:
    """Return the bundled lesson that has exactly the answers of a script, if any."""

    def answers(script: Sequence[str]) -> list[str]:
        return [lessons.text_in(line) for line in script if lessons.has_answer([line])]

    bundled = lessons.find_lesson(lines)
    return LessonVersion(bundled.lines) if bundled and answers(bundled.lines) == answers(lines) else None
