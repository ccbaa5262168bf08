"""Keep the absolute paths of the author's machine out of reports and exports, which teachers publish.

A trace has paths in the master's options, in the locations of commands, and in errors and warnings. Keys and values are
never changed, even if they look like paths.
"""

import re
from collections.abc import Iterable, Iterator
from itertools import count
from pathlib import PurePath
from typing import Any

from base.diagnostics.tracing import TraceEvent, Traces
from control.language.examples import EXAMPLES, SCRIPT_ENDING
from tools.report.timeline import MASTER

_FOLDERS = re.compile(r"""(?<![^\s("'=,])/(?:(?:(?!: | /)[^/\n])+/+)+(?=\S)""")
"""The folders of an absolute path in a message. Their names may contain spaces."""

_LINE = ": line "
"""What follows the file in a location."""


def short_names(paths: Iterable[str]) -> dict[str, str]:
    """Name each absolute path by its shortest end that tells it from the others. Relative paths stay as they are."""
    parsed = {path: PurePath(path) for path in set(paths)}
    distinct = set(parsed.values())
    return {path: _short_name(one, distinct - {one}) if one.is_absolute() else path for path, one in parsed.items()}


def _short_name(path: PurePath, others: set[PurePath]) -> str:
    size = next(size for size in count(1) if all(other.parts[-size:] != path.parts[-size:] for other in others))
    name = str(PurePath(*path.parts[-size:]))
    is_example = path.parent == PurePath(EXAMPLES) and PurePath(path.stem) not in others
    return name.removesuffix(SCRIPT_ENDING) if is_example else name


def hide_paths(traces: Traces) -> Traces:
    """Return the traces with short names for scripts, and with "…/" for the folders of any other absolute path."""
    if MASTER not in traces:
        return traces
    master = list(traces[MASTER])
    names = short_names(name for event in master for name in _scripts_in(event))
    return {**traces, MASTER: [_without_paths(event, names) for event in master]}


def _scripts_in(event: TraceEvent) -> Iterator[str]:
    """Yield the scripts that an event names. Those that were started at the prompt occur only in locations."""
    details = event.details
    yield from details.get("scripts", ())
    for where in (details.get("where", ""), *(where for where, _ in details.get("commands", ()))):
        if script := where.rpartition(_LINE)[0]:
            yield script


def _rename(text: str, names: dict[str, str]) -> str:
    """Shorten the script with which a text begins, if it does."""
    script, separator, rest = text.partition(_LINE)
    return names.get(script, script) + separator + rest


def _shorten(text: str, names: dict[str, str]) -> str:
    return _FOLDERS.sub("…/", _rename(text, names))


def _without_paths(event: TraceEvent, names: dict[str, str]) -> TraceEvent:
    details = event.details
    changes: dict[str, Any]
    match event.name:
        case "run":
            changes = {
                name: [_shorten(word, names) for word in details.get(name, ())] for name in ("options", "scripts")
            }
        case "command":
            changes = {"where": _rename(details["where"], names)}
        case "group":
            changes = {"commands": [[_rename(where, names), text] for where, text in details["commands"]]}
        case "error" | "warning":
            changes = {name: _shorten(details[name], names) for name in ("text", "where", "reason") if name in details}
        case _:
            return event
    return event._replace(details=details | changes)
