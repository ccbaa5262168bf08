"""Converts between JSON values and dataclasses or named tuples, by their type annotations.

An object may lack the fields that have defaults, and its unknown fields are ignored. So stored data still opens after a
field was added or removed. An enum is stored by name, and a path relative to a folder, which may then be moved.
Invalid UTF-8 becomes lone surrogates (PEP 383). A mapping whose keys aren't strings is a list of pairs.
"""

import os
from collections.abc import Mapping
from dataclasses import is_dataclass
from enum import Enum
from functools import cache
from pathlib import Path
from typing import Any, Union, get_args, get_origin, get_type_hints

from base.system.text import from_text, to_text

_fields = cache(get_type_hints)


def to_json(value: Any, folder: Path) -> Any:
    """Convert a value for a file in *folder*."""
    if value is None or type(value) in (str, int, float, bool):
        return value
    if _has_fields(value):
        return _fields_to_json(value, folder)
    if isinstance(value, Enum):
        return value.name
    if isinstance(value, Path):
        return os.path.relpath(value, folder)
    if isinstance(value, bytes):
        return to_text(value)
    if isinstance(value, dict):
        pairs = [[to_json(key, folder), to_json(item, folder)] for key, item in value.items()]
        return dict(pairs) if all(type(key) is str for key in value) else pairs
    if isinstance(value, frozenset):
        value = sorted(value)
    return [to_json(item, folder) for item in value]


def _has_fields(value: Any) -> bool:
    """Check for a dataclass or a named tuple, or an instance of one."""
    return is_dataclass(value) or hasattr(value, "_fields")


def _fields_to_json(value: Any, folder: Path) -> dict[str, Any]:
    """Convert the fields of a value. To save space, a named tuple leaves out those that are empty by default."""
    defaults = getattr(value, "_field_defaults", {})
    data = {}
    for name in _fields(value.__class__):
        item = getattr(value, name)
        is_empty_default = not item and name in defaults and item == defaults[name]
        if not is_empty_default:
            data[name] = to_json(item, folder)
    return data


def from_json(kind: Any, data: Any, folder: Path) -> Any:
    """Reverse `to_json` for this type. Raises TypeError, ValueError, LookupError or AttributeError for another."""
    if type(data) is kind or (kind is float and type(data) is int):
        return data
    origin, arguments = get_origin(kind), get_args(kind)
    if origin is Union:  # only `X | None`
        return None if data is None else from_json(arguments[0], data, folder)
    if origin is tuple and type(data) is list:
        has_any_length = arguments[-1] is ...
        kinds = [arguments[0]] * len(data) if has_any_length else arguments
        return tuple(from_json(one, item, folder) for one, item in zip(kinds, data, strict=True))
    if origin is frozenset:
        return frozenset(from_json(arguments[0], item, folder) for item in data)
    if origin in (dict, Mapping):
        pairs = data.items() if arguments[0] is str else data
        return {from_json(arguments[0], key, folder): from_json(arguments[1], item, folder) for key, item in pairs}
    if _has_fields(kind):
        fields = _fields(kind)
        return kind(**{name: from_json(fields[name], item, folder) for name, item in data.items() if name in fields})
    if kind is Path:
        return Path(os.path.normpath(folder / data))
    if kind is bytes:
        return from_text(data)
    if issubclass(kind, Enum):
        return kind[data]
    raise TypeError(kind)
