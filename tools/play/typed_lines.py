"""Finds the lines that the user has typed into a lesson again, after an edit or in a saved file.

Edit changes a lesson itself, but the editor also shows the typed commands. They must not become part of the lesson,
whose answers were written without them. The exception is a step of typed commands for which an edit writes an answer.

Lines are given by their indexes.
"""

from collections.abc import Collection, Sequence
from difflib import SequenceMatcher

from tools.play import lessons
from tools.play.lessons import SAVE_NOTE, is_command
from tools.play.original_lesson import OriginalLesson

TYPED_NOTE = f"{SAVE_NOTE}is not part of the lesson"


def in_file(lines: Sequence[str]) -> set[int]:
    """Return the typed lines of a script that is being opened, including the notes of Save."""
    if not lessons.is_lesson(lines):
        return set()
    plain = [*map(lessons.plain, lines)]
    typed = {index for index, line in enumerate(plain) if line.startswith(SAVE_NOTE)}
    typed |= {lessons.next_command(lines, index) for index in typed if plain[index] == TYPED_NOTE}
    # A bundled lesson needs no notes. If none of its lines is missing, the others were added to it.
    lesson = OriginalLesson(lines, typed)
    origins = lesson.origins(lines, typed)
    own_commands = {index for index, line in enumerate(lesson.lines) if is_command(line)}
    if own_commands <= {*origins}:
        typed |= {index for index, origin in enumerate(origins) if origin is None and is_command(lines[index])}
    return typed


def after_edit(old: Sequence[str], typed: Collection[int], new: Sequence[str]) -> set[int]:
    """Return the typed lines of the lesson *new*, given those of *old*. A changed or moved one is still typed."""
    if not typed or not lessons.is_lesson(old) or not lessons.is_lesson(new):
        return set()
    old, new = [*map(lessons.plain, old)], [*map(lessons.plain, new)]
    sources: dict[int, int] = {}  # the old index of each line that is kept
    found: set[int] = set()
    for tag, old_start, old_end, start, end in SequenceMatcher(None, old, new, autojunk=False).get_opcodes():
        old_commands = [index for index in range(old_start, old_end) if is_command(old[index])]
        if tag == "equal":
            sources.update(zip(range(start, end), range(old_start, old_end), strict=True))
        elif old_commands and all(index in typed for index in old_commands):
            found.update(index for index in range(start, end) if is_command(new[index]))
    _prefer_own_commands(old, typed, sources)
    found.update(index for index, source in sources.items() if source in typed)

    removed = {old[index] for index in {*typed} - {*sources.values()}}
    found.update(index for index, line in enumerate(new) if index not in sources and line in removed)

    own = {index for index, source in sources.items() if source not in typed}
    for index, line in enumerate(new):
        if index not in sources and lessons.has_answer([line]):
            step = _commands_before(new, index)
            if own.isdisjoint(step):
                found.difference_update(step)
    return found


def _prefer_own_commands(old: Sequence[str], typed: Collection[int], sources: dict[int, int]) -> None:
    """Correct *sources* where the user has removed one of two equal commands of a step: it was the typed one."""
    targets = {source: index for index, source in sources.items()}
    removed = [index for index in range(len(old)) if index not in targets and index not in typed]
    for own in removed:
        for earlier in _commands_before(old, own):
            if earlier in typed and earlier in targets and old[earlier] == old[own]:
                sources[targets.pop(earlier)] = own
                break


def _commands_before(lines: Sequence[str], end: int) -> list[int]:
    """Return the commands between a line and the text that precedes it, the nearest first."""
    commands = []
    for index in reversed(range(end)):
        if lessons.text_in(lines[index]):
            break
        if is_command(lines[index]):
            commands.append(index)
    return commands
