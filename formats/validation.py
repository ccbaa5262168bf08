"""Validation of values that arrive from another process or from disk."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import chain
from operator import call
from types import NoneType, UnionType
from typing import Any, Literal, Union, get_args, get_origin

import msgpack

LARGEST_NUMBER = (1 << 63) - 1
"""The largest id, counter or timestamp."""

LARGEST_SECONDS = 1e6

Check = Callable[[Any], bool]
"""Whether a plain value has the expected shape."""


def checker(hint: Any) -> Check:
    """A function that says whether a plain value has the shape that the type *hint* describes.

    int stands for a number from 0 to 2**63 - 1, as all ids, counters and timestamps are; float for seconds, which may
    be any number from 0 to a million. The other simple hints are bool, str, bytes, None and Literal["…"]. They may be
    combined, in any depth, by list[…], tuple[…, ...], tuple[…, …] of a fixed length, dict[…, …] and … | ….
    Lists and tuples are not distinguished: msgpack knows only lists, and RPyC passes only tuples by value.
    """
    if hint is int:
        return lambda value: type(value) is int and 0 <= value <= LARGEST_NUMBER
    if hint is float:
        return lambda value: type(value) in (int, float) and 0 <= value <= LARGEST_SECONDS
    if hint in (bool, str, bytes, NoneType):
        return lambda value: type(value) is hint
    if hint is None:
        return lambda value: value is None
    origin, parts = get_origin(hint), get_args(hint)
    if origin is Literal:
        return lambda value: type(value) is str and value in parts
    checks = [checker(part) for part in parts if part is not ...]
    if origin in (Union, UnionType):
        return lambda value: any(check(value) for check in checks)
    if origin is dict:
        key, item = checks
        return lambda value: type(value) is dict and all(map(key, value)) and all(map(item, value.values()))
    if origin is list or ... in parts:
        are_all = _column_checker(parts[0])
        return lambda value: type(value) in (list, tuple) and (not value or are_all(value))
    if origin is tuple:
        count = len(checks)
        return lambda value: type(value) in (list, tuple) and len(value) == count and all(map(call, checks, value))
    raise TypeError(f"nothing is known of {hint}")


def _column_checker(hint: Any) -> Callable[[Sequence[Any]], bool]:
    """As `checker`, for many values at once, of which there is at least one: much faster for numbers and tables."""
    if hint is int:
        return lambda column: {*map(type, column)} == {int} and min(column) >= 0 and max(column) <= LARGEST_NUMBER
    if hint in (bool, str, bytes):
        return lambda column: {*map(type, column)} == {hint}
    parts = get_args(hint)
    if get_origin(hint) is tuple and ... not in parts:
        checks, count = [*map(_column_checker, parts)], len(parts)

        def are_rows(rows: Sequence[Any]) -> bool:
            if not {*map(type, rows)} <= {list, tuple} or {*map(len, rows)} != {count}:
                return False
            return all(check(column) for check, column in zip(checks, zip(*rows, strict=True), strict=True))

        return are_rows
    each = checker(hint)
    return lambda column: all(map(each, column))


def check_bytes(column: Sequence[object], longest: int) -> None:
    """Raise ValueError unless all of these are bytes, none of them longer than *longest*."""
    if column and (set(map(type, column)) != {bytes} or max(map(len, column)) > longest):  # type: ignore[arg-type]
        raise ValueError("not keys or values")


def check_numbers(column: Sequence[Any]) -> None:
    """Raise ValueError unless all of these are what `checker(int)` accepts."""
    if column and (set(map(type, column)) != {int} or min(column) < 0 or max(column) > LARGEST_NUMBER):
        raise ValueError("not numbers")


def check_versions(versions: Sequence[Any]) -> None:
    """Raise ValueError or TypeError unless all of these are versions (vector_clock.py)."""
    if not versions:
        return
    *numbers, pasts = zip(*versions, strict=True)
    if len(numbers) != 4 or set(map(type, pasts)) != {tuple} or any(len(past) % 3 for past in filter(None, pasts)):
        raise ValueError("not versions")
    for column in (*numbers, list(chain.from_iterable(pasts))):
        check_numbers(column)


def unpack(packed: bytes, is_expected: Check, unicode_errors: str = "strict") -> Any:
    """The value that msgpack has packed into these bytes. Raises ValueError unless it is as expected."""
    try:
        value = msgpack.unpackb(packed, strict_map_key=False, unicode_errors=unicode_errors)
    except MemoryError:
        raise
    except Exception as error:  # msgpack raises half a dozen kinds
        raise ValueError(f"not a message: {error}") from error
    if not is_expected(value):
        raise ValueError("not the message that is expected here")
    return value
