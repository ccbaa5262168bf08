"""Values are validated against type hints."""

from typing import Any, Literal

import pytest

from base.formats import validation
from vector_clock import Replica


@pytest.mark.parametrize(
    ("hint", "good", "bad"),
    [
        (int, [0, 1, (1 << 63) - 1], [-1, 1 << 63, 1.0, True, "1", None]),
        (float, [0, 1, 0.5, 1e6], [-0.1, float("nan"), float("inf"), 1e7, True, "1", None]),
        (bytes | None, [b"", b"x", None], ["", 0, (), bytearray()]),
        (tuple[int, ...], [(), (1,), [1, 2]], [(None,), 5, {1: 2}, {1}, b"ab"]),
        (tuple[int, str], [(1, "a"), [1, "a"]], [(1,), (1, "a", 2), ("a", 1), "ab"]),
        (list[tuple[int, list[int]]], [[], [(1, [])], [[1, [2]]]], [[1], [[1, 2]], [[1, ["x"]]]]),
        (dict[int, tuple[int, int]], [{}, {1: (2, 3)}], [{"a": (1, 2)}, {1: 2}, [], None]),
        (tuple[()], [(), []], [(1,), None]),
        (Literal["a", "b"], ["a", "b"], ["c", "", b"a", None, ["a"]]),
        (list[Replica], [[(1, 2)], [[1, 2]]], [[(1,)], [(1, "a")], (1, 2)]),
        (Replica | None, [None, (1, 2)], [(), (1, -1)]),
        (None, [None], [0, "", ()]),
    ],
    ids=str,
)
def test_type_hints(hint: Any, good: list[Any], bad: list[Any]) -> None:
    check = validation.checker(hint)
    assert [value for value in good if not check(value)] == []
    assert [value for value in bad if check(value)] == []


def test_unsupported_hint() -> None:
    with pytest.raises(TypeError):
        validation.checker(set[int])
