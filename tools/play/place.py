"""Finds the user's place in a lesson again after an edit. A *place* is the number of lines before it."""

from collections.abc import Container, Sequence

from tools.play import lessons


def is_same_lesson(old: Sequence[str], new: Sequence[str], place: int) -> bool:
    """Return whether *old* is a lesson, and *new* has kept any of its prose before *place*, if there was some."""
    prose = {*map(lessons.text_in, old[:place])} - {""}
    return lessons.is_lesson(old) and (not prose or not prose.isdisjoint(map(lessons.text_in, new)))


def stop_after_edit(old: Sequence[str], new: Sequence[str], place: int) -> int:
    """Return how many lines of the lesson *new* may run, for a user who was at *place* in *old*."""
    moved = _move(old, new, place)
    is_over = lessons.next_command(old, place) == len(old) and not any(map(lessons.text_in, new[moved:]))
    return len(new) if is_over else lessons.next_command(new, moved)


def stop_at_answer(
    old: Sequence[str], new: Sequence[str], place: int, old_typed: Container[int], new_typed: Container[int]
) -> int:
    """Like `stop_after_edit`, for a user who is reading the answer of the latest step that has run.

    The place may lie well after that step: after closing comments, or after the next question and the typed lines,
    whose indexes are given. A step that is added in between must wait, or the page would show its answer.
    """
    stop = stop_after_edit(old, new, place)
    executed = _own_commands(old, range(place), old_typed)
    if not executed:
        return stop
    step_end = lessons.next_stop(new, _move(old, new, executed[-1] + 1))
    has_new_commands = bool(_own_commands(new, range(step_end, stop), new_typed))
    is_followed_by_text = any(map(lessons.text_in, new[step_end:stop]))
    return step_end if has_new_commands and is_followed_by_text else stop


def _own_commands(lines: Sequence[str], indexes: range, typed: Container[int]) -> list[int]:
    return [index for index in indexes if lessons.is_command(lines[index]) and index not in typed]


def _move(old: Sequence[str], new: Sequence[str], place: int) -> int:
    """Return the place in *new* that corresponds to one in *old*.

    The new place splits the lesson so that its two parts need the fewest edits, as in Hirschberg's algorithm. Of
    several such places it is the first, so a line that may belong to either part waits. difflib can't guarantee that,
    and would run a step's get in place of an equal one that the user has typed and removed again.
    """
    before = _edit_distances(old[:place], new)
    after = _edit_distances(old[place:][::-1], new[::-1])[::-1]
    return min(range(len(new) + 1), key=lambda split: before[split] + after[split])


def _edit_distances(old: Sequence[str], new: Sequence[str]) -> list[int]:
    """Return the Levenshtein distance, in lines, from *old* to each prefix of *new*."""
    row = [*range(len(new) + 1)]
    for line in old:
        above, row = row, [row[0] + 1]
        for index, other in enumerate(new):
            row.append(min(above[index] + (line != other), above[index + 1] + 1, row[index] + 1))
    return row
