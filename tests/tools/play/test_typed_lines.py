"""Which commands stay typed after an edit. Each word stands for a line, and a star marks a typed one."""

import pytest

from tools.play import typed_lines
from tools.play.lessons import catalogue


def parse(text: str) -> tuple[list[str], set[int]]:
    words = text.split()
    lines = [word.strip("*").replace("#A", "# Answer:") for word in words]
    return lines, {index for index, word in enumerate(words) if word.endswith("*")}


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("join #Q put* get #A", "join #Q put* get #A #R print #A2"),
        ("join #Q put* kill* get #A", "join #Q kill* get #A"),
        ("join #Q put* get #A", "join #Q put* get #Areworded"),
        ("join #Q put* get #A", "join #Q changed* get #A"),
        ("join #Q put* get #A", "join #Q put* new get #A"),
        ("join #Q put* get #A #R print #A2", "join #Q get #A #R put* print #A2"),
        ("join join2 #Q get* get #A", "join join2 #Q get #A"),
        ("join #Q get* put* get #A", "join #reworded get* put* get #A"),
        ("join #Q get #A put*", "join #Q get #A put* #R print #A2"),
        ("join #Q get #A put* print*", "join #Q get #A #R put print #A2"),
        ("join #Q put* get #A", "join #Q get #A #R put #A2"),
        ("join put*", "join #Q put get #A"),
    ],
)
def test_after_edit(old: str, new: str) -> None:
    new_lines, expected = parse(new)
    assert typed_lines.after_edit(*parse(old), new_lines) == expected


def test_file_with_a_bundled_lesson() -> None:
    lines = catalogue()["1-partition"].lines
    at = lines.index("put 10 menu soup")
    assert typed_lines.in_file([*lines[:at], "put 10 menu fish", *lines[at:]]) == {at}
    assert typed_lines.in_file([*lines[:at], "put 10 menu fish", *lines[at + 1 :]]) == set()  # an edit, not an addition
