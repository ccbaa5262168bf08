"""Where a lesson stops after an edit. Each word stands for a line, and a bar for the place."""

import pytest

from tools.play.place import stop_after_edit, stop_at_answer


def parse(text: str) -> tuple[list[str], int]:
    words = [word.replace("#A", "# Answer:") for word in text.split()]
    return [word for word in words if word != "|"], words.index("|")


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("join #Q | get #A", "join join put #Q | get #A #Q get #A"),
        ("join put #Q | get #A #Q put #A", "join #Q | get #A"),
        ("join #Q | get #A", "join #reworded #longer | put get #A"),
        ("join put put #Q get | get #A", "join put put #Q | get #A"),
        ("join #Q typo | get #A", "join #Q fixed | print #A"),
        ("join #Q | get #A", "join #Q | get #A #Q get #A"),
        ("join #Q get #A | #R put #A", "join #Q get #A #new | print #A #R put #A"),
        ("join #Q get #A |", "join #Q get #A put get |"),
        ("join #Q get #A |", "join #Q get #A #mine | put get"),
        ("join #Q get #A |", "join #Q get #A #new | put #A"),
    ],
)
def test_stop_after_edit(old: str, new: str) -> None:
    (old_lines, place), (new_lines, stop) = parse(old), parse(new)
    assert stop_after_edit(old_lines, new_lines, place) == stop


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("join #Q get #A #closing |", "join #Q get #A #R | put #A2 #closing"),
        ("join #Q get #A #closing |", "join #Q get #A #Q | get #A #closing"),
        ("join #Q get #A #closing |", "join #Q get #A | put #closing"),
        ("join #Q get #A #closing typed |", "join #Q get #A #R | put #A2 #closing typed"),
        ("join #Q get #A #R typed | put #A2", "join #Q get #A #new | print #A3 #R typed put #A2"),
        ("join #Q get #A #closing typed |", "join #Q get #A #R | put #A2 #closing"),
        ("join #Q put #R | get #A", "join #Q put #new | print #A2 #R get #A"),
        # These add no step after the one on the screen.
        ("join #Q get #A #closing |", "join #new put #A2 #Q get #A #closing |"),
        ("join #Q get #A #closing |", "join #Q get put #A #reworded |"),
        ("join #Q get #A #closing typed |", "join #Q get #A #reworded typed |"),
        ("join #Q get #A |", "join #Q get #A put get |"),
    ],
)
def test_step_that_is_added_after_an_answer_waits(old: str, new: str) -> None:
    (old_lines, place), (new_lines, stop) = parse(old), parse(new)
    typed = [{index for index, line in enumerate(lines) if line == "typed"} for lines in (old_lines, new_lines)]
    assert stop_at_answer(old_lines, new_lines, place, *typed) == stop
