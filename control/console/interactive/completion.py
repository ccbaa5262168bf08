"""Tab completion and inline hints for the prompt."""

import os
import re
import shlex
from collections.abc import Iterable
from typing import NamedTuple

from base.system.text import from_text, read_word, to_text
from control.console.output.help import SUMMARIES, TOPICS
from control.language import grammar
from control.membership import Overview

QUOTED_KEY_HINT = "(quotes are part of the key, which is one word)"

MAX_KEYS = 1000
MAX_KEY_LENGTH = 100
"""Limits on the keys that are remembered for completion."""

MAX_FILES = 200
"""The maximum number of file names to suggest."""

ID_ARGUMENTS = ("id", "id1", "id2", "clientId", "serverId", "from", "to")

FILE_COMMANDS = ("run", "step", "report")
"""The rest of their line is one file name, which may contain spaces."""


class Suggestion(NamedTuple):
    """A completion and its description. *has_more* means that further arguments follow."""

    word: str
    note: str = ""
    has_more: bool = False


class Hint(NamedTuple):
    """A part of the hint after the cursor. *current* marks the argument to type next."""

    text: str
    current: bool = False


def is_quoted(key: str) -> bool:
    """Check whether a key starts with a quote, which suggests that the user expects shell-style quoting."""
    return key.startswith(('"', "'"))


def split(text: str) -> tuple[list[str], str]:
    """Split a partial line into its complete words and the word being typed, which may be empty."""
    line = grammar.normalize_whitespace(from_text(text) + b"_")[:-1]  # the mark keeps whitespace at the end
    is_file_command = to_text(read_word(line)[0]).lower() in FILE_COMMANDS
    *complete, typed = re.split("[ \t]+", to_text(line), maxsplit=1 if is_file_command else 0)
    return complete, typed


def unquote_file_name(typed: str) -> str:
    """Remove the shell quoting that a terminal adds to a dropped file, unless the name exists as it was typed."""
    try:
        words = shlex.split(typed)
    except ValueError:  # a quote is missing
        return typed
    return typed if len(words) != 1 or os.path.lexists(os.path.expanduser(typed)) else words[0]


def matching_files(typed: str) -> list[str]:
    """List the paths that start with the typed text. Directories end with a slash."""
    folder, _, prefix = typed.rpartition("/")
    try:
        directory = os.path.expanduser(folder + "/" if "/" in typed else ".")
        with os.scandir(directory) as entries:
            names = [entry.name + "/" * entry.is_dir() for entry in entries if entry.name.startswith(prefix)]
    except OSError, ValueError:  # ValueError is for a null character
        return []
    visible = [name for name in names if prefix or not name.startswith(".")]
    return [typed[: len(typed) - len(prefix)] + name for name in sorted(visible)[:MAX_FILES]]


def remember_key(keys: dict[str, None], key: str) -> None:
    """Add a written key to those offered for completion, evicting the oldest if there are too many."""
    if len(key) > MAX_KEY_LENGTH:
        return
    keys.pop(key, None)
    keys[key] = None
    if len(keys) > MAX_KEYS:
        del keys[next(iter(keys))]


def suggestions(complete: list[str], overview: Overview, keys: Iterable[str]) -> list[Suggestion]:
    """Suggest the next word after the *complete* ones. *keys* are the keys written so far."""
    if not complete:
        return [Suggestion(name, SUMMARIES[name], bool(grammar.argument_names(name))) for name in grammar.ALL_COMMANDS]
    name, given = _canonical_name(complete[0]), complete[1:]
    if name == "help" and not given:
        commands = [Suggestion(word, SUMMARIES[word]) for word in grammar.ALL_COMMANDS]
        return commands + [Suggestion(word, topic.summary) for word, topic in TOPICS.items()]
    words = grammar.argument_names(name) if name in grammar.SCRIPT_COMMANDS else ()
    if len(given) >= len(words):
        return []
    has_more = len(given) + 1 < len(words)
    wanted = words[len(given)]
    if wanted in ID_ARGUMENTS:
        candidates = _candidate_ids(name, wanted, given, overview)
        return [Suggestion(str(node_id), _kind(node_id, overview), has_more) for node_id in candidates]
    return [Suggestion(key, "", has_more) for key in keys] if wanted in ("key", "[key]") else []


def _canonical_name(word: str) -> str:
    """Return the command that a word names in any letter case, or else the word itself."""
    return next((name for name in grammar.ALL_COMMANDS if name.lower() == word.lower()), word)


def _candidate_ids(name: str, wanted: str, given: list[str], overview: Overview) -> list[int]:
    """List the ids for the argument *wanted* with which the command would have an effect."""
    running = sorted(overview.links)
    clients = sorted(node_id for node_id, client in overview.clients.items() if client.pid is not None)
    if name == "joinServer":
        return sorted(overview.servers.keys() - overview.links.keys())
    if name == "versions":
        return sorted([*running, *clients])
    if wanted == "from":
        return [node_id for node_id in running if overview.links[node_id]]
    if wanted == "to":
        return sorted(overview.links.get(_parse_id(given[0]), ()))
    if wanted == "clientId":
        return clients
    if wanted in ("id", "serverId"):
        connected = _connected_to(given[0], overview) if given else set()
        return [node_id for node_id in running if node_id not in connected]
    if name in ("breakConnection", "shapeConnection"):
        if wanted == "id2":
            return sorted(_connected_to(given[0], overview))
        return [node_id for node_id in sorted({*overview.servers, *clients}) if _connected_to(str(node_id), overview)]
    ends = [*running, *clients]
    if wanted == "id2":
        ends = running if _parse_id(given[0]) in overview.clients else ends
        return [end for end in ends if end not in {_parse_id(given[0]), *_connected_to(given[0], overview)}]
    return ends


def _connected_to(word: str, overview: Overview) -> set[int]:
    """Return the servers and clients that are connected to the id in *word*."""
    node_id = _parse_id(word)
    if node_id in overview.clients:
        return set(overview.clients[node_id].connections)
    clients = {client_id for client_id, client in overview.clients.items() if node_id in client.connections}
    return clients.union(overview.links.get(node_id, ()))


def _parse_id(word: str) -> int:
    return int(word) if re.fullmatch("[0-9]{1,18}", word) else -1


def _kind(node_id: int, overview: Overview) -> str:
    if node_id in overview.clients:
        return "client"
    return "server" if overview.servers.get(node_id) is not None else "killed server"


# -- hints -------------------------------------------------------------------------------------------------


def hint(text: str) -> list[Hint]:
    """Build the hint for a partial line: the missing arguments, or a note about an error."""
    complete, typed = split(text)
    first, *given = [*complete, typed]
    if first.startswith(("#", "?")):
        return []
    name = _canonical_name(first)
    if name in grammar.INTERACTIVE_COMMANDS:
        missing = grammar.argument_names(name)[len(given) - 1 :] if given and not typed else ()
        return [Hint(f" {word}") if index else Hint(word, True) for index, word in enumerate(missing)]
    if name not in grammar.SCRIPT_COMMANDS:
        # Until a space follows, the word may still become a command name.
        return [Hint("  " + grammar.unknown(name.encode("utf-8", "replace"), grammar.ALL_COMMANDS))] if given else []
    words = grammar.argument_names(name)
    if "key" in words and len(given) > 1 and is_quoted(given[1]):
        return [Hint(f"  {QUOTED_KEY_HINT}")]
    if len(given) > len(words):
        too_many = any(given[len(words) :]) and "value" not in words
        return [Hint(f"  usage: {grammar.usage(name)}")] if too_many else []
    remaining = [Hint(f" {word}") for word in words[len(given) :]]
    return [Hint(words[len(given) - 1], True), *remaining] if given and not typed else remaining
