"""The command language: parse a script line or a JSON object into a `Command`.

Lines, keys and values are bytes. Only command names and ids are interpreted as text.
"""

import difflib
import json
import re
from collections.abc import Collection, Iterable
from functools import lru_cache
from typing import Literal, NamedTuple, cast

from base.formats.causes import OTHER, Cause
from base.formats.commands import Command as Command
from base.formats.limits import MAX_KEY as MAX_KEY
from base.formats.limits import MAX_LINE as MAX_LINE
from base.formats.limits import MAX_VALUE as MAX_VALUE
from base.system.display import counted, printable
from base.system.nesting import NestingError, check_nesting
from base.system.text import WHITESPACE_PATTERN, from_text, may_have_invisible, read_word, to_text
from node.protocol.shaping import Shape

MAX_JSON_LINE = 6 * MAX_LINE
"""The longest command in JSON form. An escaped byte takes up to six characters."""

SPACE_OR_TAB = b" \t"
_SEPARATOR = re.compile(rb"[ \t]+")
_LINE_KEY = re.compile(rb"(?!" + WHITESPACE_PATTERN + rb")[^ \t\r\n]+")
_ID_DIGITS = 18

OPERATION = re.compile(
    rb"put[ \t]+0*([0-9]{1,18})[ \t]+([^ \t\v\f]+)[ \t]+(.+)"  # client, key, value
    rb"|get[ \t]+0*([0-9]{1,18})[ \t]+([^ \t\v\f]+)"  # client, key
)
"""An ordinary put or get on a stripped line, for batching. It checks neither size limits nor Unicode whitespace."""


class CommandError(Exception):
    """A command failed and left the state unchanged. Tools read its *cause*, never its *text*."""

    def __init__(self, text: str, cause: Cause = OTHER) -> None:
        super().__init__(text)
        self.cause = cause


class UncertainPutError(CommandError):
    """A put may or may not have been executed. Its value may still appear, with this *timestamp*."""

    def __init__(self, text: str, timestamp: int) -> None:
        super().__init__(text)
        self.timestamp = timestamp


class Syntax(NamedTuple):
    """The arguments of a command. *words* lists their names, and *ids* counts the leading ones that are ids."""

    ids: int
    words: tuple[str, ...]
    optional: int = 0
    """How many trailing arguments may be omitted."""


COMMANDS: dict[str, Syntax] = {
    "joinServer": Syntax(1, ("id",)),
    "killServer": Syntax(1, ("id",)),
    "joinClient": Syntax(2, ("clientId", "serverId")),
    "breakConnection": Syntax(2, ("id1", "id2")),
    "createConnection": Syntax(2, ("id1", "id2")),
    "stabilize": Syntax(0, ()),
    "printStore": Syntax(1, ("id",)),
    "put": Syntax(1, ("clientId", "key", "value")),
    "get": Syntax(1, ("clientId", "key")),
    "shapeConnection": Syntax(2, ("id1", "id2", "delay", "[jitter]", "[loss]"), optional=2),
    "gossip": Syntax(2, ("from", "to")),
}
"""The commands of the store. This table drives parsing, usage errors, completion and the JSON form."""

SCRIPT_COMMANDS = (*COMMANDS, "versions")
"""The commands that a script may have."""

InspectionName = Literal[
    "status", "versions", "printStore", "snapshot", "pauseGossip", "resumeGossip", "replayGossip", "repeatPull"
]

QUERIES = "status", "versions", "printStore"
"""They are lines of the script, unless they are sent as JSON objects with `"line": false`."""


class Inspection(NamedTuple):
    """A request that observes the cluster or controls its gossip. No history records it.

    A script may have `versions`. The others need `--json`.
    """

    name: InspectionName
    ids: tuple[int, ...] = ()
    key: bytes | None = None
    """The one key that `versions` is asked for, if any."""
    is_line: bool = False
    """Whether it counts as a line. Programs such as play send the others between the lines of a script."""

    def to_command(self) -> Command:
        """Return the name and the arguments as a `Command`, which is how a report lists a line."""
        return Command(self.name, self.ids, self.key or b"")


INTERACTIVE_COMMANDS = (
    *("help", "status", "why", "run", "step"),
    *("pauseGossip", "resumeGossip", "report", "reset", "exit", "quit"),
)
"""The interactive commands. They are unknown in a script."""

PROMPT_ARGUMENTS = {
    "help": "[WORD]",
    "why": "[LINE]",
    "run": "[FILE]",
    "step": "[FILE]",
    "report": "[FILE]",
}

_PROGRAM_COMMANDS: dict[str, Syntax] = {
    **COMMANDS,
    "status": Syntax(0, ()),
    "versions": Syntax(1, ("id", "[key]"), optional=1),
    "snapshot": Syntax(1, ("number",)),
    "pauseGossip": Syntax(0, ()),
    "resumeGossip": Syntax(0, ()),
    "replayGossip": Syntax(0, ()),
    "repeatPull": COMMANDS["gossip"],
}
"""The commands that `--json` accepts."""

ALL_COMMANDS = (*SCRIPT_COMMANDS, *INTERACTIVE_COMMANDS)

_MAX_TYPO_BYTES = 24
"""The longest unknown word for which similar commands are suggested."""

_WAITING = re.compile(rb"(time\.)?(sleep|wait)(?![a-z])", re.IGNORECASE)
"""How people try to wait for replication."""

_NAMES = {name.lower().encode(): name for name in _PROGRAM_COMMANDS}


def argument_names(name: str) -> tuple[str, ...]:
    """Return the names of a command's arguments, the optional ones in brackets."""
    return _PROGRAM_COMMANDS[name].words if name in _PROGRAM_COMMANDS else (*PROMPT_ARGUMENTS.get(name, "").split(),)


def usage(name: str) -> str:
    """Return the usage of a command, for example `put clientId key value` or `why [LINE]`."""
    return " ".join((name, *argument_names(name)))


def data_field_names(name: str) -> tuple[str, ...]:
    """Return the JSON names of the arguments that follow a command's ids."""
    syntax = COMMANDS[name]
    return ("shape",) if name == "shapeConnection" else syntax.words[syntax.ids :]


# -- script lines ------------------------------------------------------------------------------------------


def leading_command(line: bytes) -> str | None:
    """Return the name of the command that a line starts with, in any letter case, or None."""
    word, _ = read_word(line)
    name = _NAMES.get(word.lower())
    return name if name in SCRIPT_COMMANDS else None


def parse_script_line(line: bytes) -> Command | Inspection | None:
    """Parse a line without its line ending. Return None for a blank line or a comment. Raises CommandError."""
    return _parse_words(line, SCRIPT_COMMANDS)


def parse(line: bytes) -> Command | None:
    """Like `parse_script_line`, but for a tool that can't run `versions`, which is therefore a CommandError."""
    command = parse_script_line(line)
    if isinstance(command, Inspection):
        raise CommandError(f"{command.name}: this tool can't run it as a line of a script, but `daadkvs run` can")
    return command


def parse_for_programs(line: bytes) -> Command | Inspection | None:
    """Like `parse_script_line`, but also allow the extras of `--json`: inspections, and commands as JSON objects."""
    return _parse_json(line.strip(SPACE_OR_TAB)) if is_json(line) else _parse_words(line, _PROGRAM_COMMANDS)


def _parse_words(line: bytes, allowed: Collection[str]) -> Command | Inspection | None:
    line = line.strip(SPACE_OR_TAB)
    size = len(line)
    if may_have_invisible(line):
        line = normalize_whitespace(line)
    if not line or line.startswith(b"#"):
        return None
    if size > MAX_LINE:
        raise CommandError(f"the line is longer than {MAX_LINE} bytes")
    word, *arguments = _SEPARATOR.split(line, maxsplit=3)  # a third argument is the rest of the line
    name = _command_name(word, allowed)
    syntax = _PROGRAM_COMMANDS[name]
    if len(syntax.words) > 3 and name in COMMANDS:  # an added command, whose last argument is the rest of the line
        word, *arguments = _SEPARATOR.split(line, maxsplit=syntax.ids + len(data_field_names(name)))
    if not len(syntax.words) - syntax.optional <= len(arguments) <= len(syntax.words):
        raise CommandError(f"{name}: wrong number of arguments; usage: {usage(name)}")
    return _build(name, arguments[: syntax.ids], *arguments[syntax.ids :])


def normalize_whitespace(line: bytes) -> bytes:
    """Replace Unicode whitespace around the command name and its ids with spaces. Leave key and value unchanged."""
    word, position = read_word(line)
    words = [word]
    name = _NAMES.get(word.lower())
    for _ in range(_PROGRAM_COMMANDS[name].ids if name else 0):
        word, position = read_word(line, position)
        words.append(word)
    return b" ".join([*words, memoryview(line)[position:]]).strip(SPACE_OR_TAB)


# -- validation --------------------------------------------------------------------------------------------


def _command_name(word: bytes, allowed: Collection[str]) -> str:
    name = _NAMES.get(word.lower())
    if name is None or name not in allowed:
        raise CommandError(unknown(word, allowed))
    return name


def _build(name: str, id_words: list[bytes], *data: bytes) -> Command | Inspection:
    """Validate the arguments of a command. *data* are those that follow the ids."""
    key, value = (*data, b"", b"")[:2]
    ids = tuple([_parse_id(name, word) for word in id_words])
    if len(key) > MAX_KEY:
        raise CommandError(f"{name}: the key has {len(key)} bytes; at most {MAX_KEY} are allowed")
    if name not in COMMANDS:
        return Inspection(cast(InspectionName, name), ids, key if data else None, is_line=name in QUERIES)
    if len(value) > MAX_VALUE:
        raise CommandError(f"{name}: the value has {len(value)} bytes; at most {MAX_VALUE} are allowed")
    if name == "shapeConnection":
        key = _normalize_shape(name, key)
    return Command(name, ids, key, value, data[2:])


def _parse_id(name: str, word: bytes) -> int:
    digits = word.lstrip(b"0") or b"0"
    if not word.isdigit() or len(digits) > _ID_DIGITS:
        raise CommandError(f"{name}: not an id: {printable(word)} (an id is a number of 1 to {_ID_DIGITS} digits)")
    return int(digits)


def _normalize_shape(name: str, text: bytes) -> bytes:
    try:
        return str(Shape.parse(printable(_SEPARATOR.sub(b" ", text)))).encode()
    except ValueError as error:
        raise CommandError(f"{name}: {error}") from error


def unknown(word: bytes, names: Iterable[str]) -> str:
    """Build the error message for an unknown command, with suggestions from *names*."""
    if _WAITING.match(word):
        return f"unknown command: {printable(word)}; to replicate writes, use stabilize, or gossip FROM TO for one link"
    return f"unknown command: {printable(word)}{did_you_mean(word, names)}"


def did_you_mean(word: bytes, names: Iterable[str]) -> str:
    """Return the end of a message that suggests the *names* similar to *word*, or "" if there are none."""
    similar = _similar(word.decode("ascii", "replace"), tuple(names)) if len(word) <= _MAX_TYPO_BYTES else ()
    return f"; did you mean {' or '.join(similar)}?" if similar else ""


@lru_cache
def _similar(word: str, names: tuple[str, ...]) -> tuple[str, ...]:
    """Return the names that contain *word* (unless there are more than three), or else the closest match."""
    by_lowercase = {name.lower(): name for name in names}
    word = word.lower()
    if word in by_lowercase:
        return (by_lowercase[word],)
    if word == "set" and "reset" in names:  # other stores' name for put; reset would discard the cluster
        return ("put",)
    containing = [name for lowercase, name in by_lowercase.items() if word in lowercase] if len(word) > 2 else []
    if containing:
        return tuple(containing) if len(containing) <= 3 else ()
    candidates = [lowercase for lowercase, name in by_lowercase.items() if _has_similar_verb(word, name)]
    return tuple(by_lowercase[lowercase] for lowercase in difflib.get_close_matches(word, candidates, n=1, cutoff=0.7))


def _has_similar_verb(word: str, name: str) -> bool:
    """Check whether *word* starts roughly like *name*. A shared noun isn't enough: killClient is not a joinClient."""
    verb = re.split("[A-Z]", name)[0]
    return difflib.SequenceMatcher(None, word[: len(verb)], verb).ratio() >= 0.6


# -- commands as JSON objects ------------------------------------------------------------------------------

_JSON_START = re.compile(rb"(?:\xef\xbb\xbf)?[ \t]*\{")


def is_json(line: bytes | bytearray) -> bool:
    """Check whether a line starts like a JSON object."""
    return _JSON_START.match(line) is not None


def _parse_json(line: bytes) -> Command | Inspection:
    try:
        check_nesting(text := to_text(line))
        fields = json.loads(text)
    except json.JSONDecodeError as error:
        raise CommandError(f"invalid JSON: {error.msg}: column {error.colno}") from None
    except NestingError as error:
        raise CommandError(f"invalid JSON: {error}") from None
    except ValueError, MemoryError:
        raise CommandError("invalid JSON: too large") from None
    if not isinstance(fields.get("f"), str):
        raise CommandError('a JSON command needs the name of the command in "f"')
    name = _command_name(fields["f"].encode("utf-8", "replace"), _PROGRAM_COMMANDS)
    required = data_field_names(name) if name in COMMANDS else ()
    if name == "versions" and "key" in fields:
        required = ("key",)
    is_aside = name in QUERIES and fields.get("line") is False
    for field in fields:
        if field not in ("f", "ids", *required) and not (field == "line" and is_aside):
            raise CommandError(f'{name}: unknown field "{printable(field)}"')
    ids, count = fields.get("ids", []), _PROGRAM_COMMANDS[name].ids
    if not isinstance(ids, list) or len(ids) != count or any(type(node_id) is not int for node_id in ids):
        raise CommandError(f'{name}: "ids" must be a list of {counted(count, "integer")}')
    words = [b"%d" % node_id for node_id in ids]
    parsed = _build(name, words, *(_json_bytes(name, field, fields.get(field)) for field in required))
    return Inspection(cast(InspectionName, name), parsed.ids, parsed.key if required else None) if is_aside else parsed


def _json_bytes(name: str, field: str, text: object) -> bytes:
    if not isinstance(text, str):
        raise CommandError(f'{name}: "{field}" must be a string')
    try:
        return from_text(text)
    except UnicodeEncodeError:
        raise CommandError(f'{name}: "{field}" has a lone surrogate outside \\udc80 to \\udcff') from None


def format_command(command: Command) -> bytes:
    """Return a line that parses to exactly this command: a script line if possible, and a JSON object otherwise."""
    names = data_field_names(command.name)
    data = command.data[: len(names)]
    if "key" not in names or _fits_on_line(data[:-1] or data, data[-1]):
        return command.line
    fields = dict(zip(names, map(to_text, data), strict=False))
    return from_text(json.dumps({"f": command.name, "ids": command.ids, **fields}, ensure_ascii=False))


def format_inspection(inspection: Inspection) -> bytes:
    """Like `format_command`, for an inspection that counts as a line."""
    name, ids, key, _ = inspection
    if key is None or _fits_on_line([key], key):
        return inspection.to_command().line
    return from_text(json.dumps({"f": name, "ids": ids, "key": to_text(key)}, ensure_ascii=False))


def _fits_on_line(words: Iterable[bytes], last: bytes) -> bool:
    """Check whether a line would preserve the arguments that must be single *words*, and the *last* argument."""
    if last.splitlines() != [last] or not all(map(_LINE_KEY.fullmatch, words)):
        return False
    return last[0] not in SPACE_OR_TAB and last[-1] not in b" \t\x1a"
