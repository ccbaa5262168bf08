"""Validation of values that arrive from another process or from disk."""

import inspect
from collections.abc import Callable, Sequence
from functools import reduce, wraps
from operator import call
from types import GenericAlias, NoneType
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints

import msgpack

MAX_NUMBER = (1 << 63) - 1
"""The largest id, counter or timestamp."""

MAX_SECONDS = 1e6

Check = Callable[[Any], bool]
"""A predicate that accepts decoded values of the expected type."""


_REJECTED = "The input was rejected."


def rejection(error: Exception) -> Exception:
    """Mark an error as the fault of a caller or its input, and return it. debugging.py says when it is a bug."""
    if not is_rejection(error):
        error.add_note(_REJECTED)
    return error


def decoder[**P, T](decode: Callable[P, T]) -> Callable[P, T]:
    """Make every ValueError or TypeError of a function a `rejection`."""

    @wraps(decode)
    def marked(*args: P.args, **kwargs: P.kwargs) -> T:
        try:
            return decode(*args, **kwargs)
        except (ValueError, TypeError) as error:
            rejection(error)
            raise

    return marked


def is_rejection(error: BaseException) -> bool:
    """Return whether an error is a `rejection`."""
    return _REJECTED in getattr(error, "__notes__", ())


def checker(hint: Any) -> Check:
    """Build a predicate that checks a decoded value against the type *hint*.

    `int` means 0 to 2**63 - 1, the range of ids, counters and timestamps. `float` means seconds: any number from 0 to a
    million. The other simple hints are bool, str, bytes, None, Any and string literals. They can be nested in lists,
    tuples, named tuples, dicts and unions. Lists and tuples are interchangeable, because msgpack has only lists and
    RPyC passes only tuples by value.
    """
    hint = _unnamed(hint)
    if hint is Any:
        return lambda _: True
    if hint is int:
        return lambda value: type(value) is int and 0 <= value <= MAX_NUMBER
    if hint is float:
        return lambda value: type(value) in (int, float) and 0 <= value <= MAX_SECONDS
    if hint in (bool, str, bytes, NoneType):
        return lambda value: type(value) is hint
    if hint is None:
        return lambda value: value is None
    origin, parts = get_origin(hint), get_args(hint)
    if origin is Literal:
        return lambda value: type(value) is str and value in parts
    checks = [checker(part) for part in parts if part is not ...]
    if origin is Union:
        return reduce(_either, checks)
    if origin is dict:
        key, item = checks
        return lambda value: type(value) is dict and all(map(key, value)) and all(map(item, value.values()))
    if origin is list or ... in parts:
        are_all = _column_checker(parts[0])
        return lambda value: type(value) in (list, tuple) and (not value or are_all(value))
    if origin is tuple:
        count = len(checks)
        return lambda value: type(value) in (list, tuple) and len(value) == count and all(map(call, checks, value))
    raise TypeError(f"unsupported type hint: {hint}")


def arguments_checker(method: Callable[..., Any]) -> Check:
    """Build a predicate for a bound method's positional arguments. A parameter without a hint accepts any value."""
    hints = get_type_hints(method)
    checks: list[Check] = []
    required = 0
    is_extra: Check | None = None
    for name, parameter in inspect.signature(method).parameters.items():
        if parameter.kind is parameter.VAR_POSITIONAL:
            is_extra = checker(hints.get(name, Any))
        elif parameter.kind in (parameter.POSITIONAL_ONLY, parameter.POSITIONAL_OR_KEYWORD):
            checks.append(checker(hints.get(name, Any)))
            required += parameter.default is parameter.empty

    def accepts(args: Any) -> bool:
        if type(args) is not tuple or len(args) < required or not all(map(call, checks, args)):
            return False
        return all(map(is_extra, args[len(checks) :])) if is_extra else len(args) <= len(checks)

    return accepts


def _either(first: Check, second: Check) -> Check:
    return lambda value: first(value) or second(value)


def _unnamed(hint: Any) -> Any:
    """Convert a named tuple class to the plain tuple type that it is sent as. Return other hints unchanged."""
    return GenericAlias(tuple, tuple(get_type_hints(hint).values())) if hasattr(hint, "_fields") else hint


def _column_checker(hint: Any) -> Callable[[Sequence[Any]], bool]:
    """Build a predicate for a non-empty sequence of values. For numbers and tables it is much faster than a loop."""
    if hint is int:
        return lambda column: {*map(type, column)} == {int} and min(column) >= 0 and max(column) <= MAX_NUMBER
    if hint in (bool, str, bytes):
        return lambda column: {*map(type, column)} == {hint}
    hint = _unnamed(hint)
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


def check_bytes(column: Sequence[object], max_length: int) -> None:
    """Raise ValueError unless every item is a byte string of at most *max_length* bytes."""
    if column and (set(map(type, column)) != {bytes} or max(map(len, column)) > max_length):  # type: ignore[arg-type]
        raise ValueError("not keys or values")


def check_numbers(column: Sequence[Any]) -> None:
    """Raise ValueError unless every item is an integer from 0 to `MAX_NUMBER`."""
    if column and (set(map(type, column)) != {int} or min(column) < 0 or max(column) > MAX_NUMBER):
        raise ValueError("not numbers")


@decoder
def unpack(packed: bytes, is_expected: Check, unicode_errors: str = "strict") -> Any:
    """Decode msgpack data. Raises ValueError if it is malformed or *is_expected* rejects it."""
    try:
        value = msgpack.unpackb(packed, strict_map_key=False, unicode_errors=unicode_errors)
    except MemoryError:
        raise
    except Exception as error:  # msgpack raises half a dozen kinds
        raise ValueError(f"not a message: {error}") from error
    if not is_expected(value):
        raise ValueError("unexpected message format")
    return value
