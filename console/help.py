"""What the prompt says about its commands: the pages of `help`, the words that Tab offers, and the grey hint.

May live here: texts about words and topics; what may come next in a line, given its beginning, the keys that were put
and the state of the cluster. May not: the grammar (control/grammar.py); terminals, calls.
"""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from console.status import wrapped
from control import grammar

if TYPE_CHECKING:  # this needs RPyC, and --help does not
    from control.membership import Overview

# -- pages -------------------------------------------------------------------------------------------------


SUMMARIES = {
    "joinServer": "start or revive server ID, linked to all others",
    "killServer": "kill server ID at once; its disk stays",
    "joinClient": "start client CLIENTID, connected to SERVERID",
    "breakConnection": "cut two servers, or a client and a server",
    "createConnection": "connect two servers, or a client and a server",
    "stabilize": "wait until servers that reach each other agree",
    "printStore": "print server ID's store, sorted by key",
    "put": "have the client store VALUE, the rest of the line",
    "get": "print key:value, key:ERR_KEY or key:ERR_DEP",
    "shapeConnection": "make a link slow and lossy; an extra command",
    "help": "explain a word, or guarantees, or links",
    "status": "show servers, links, clients, and who lacks what",
    "why": "say why the last get, or that in LINE, was ERR_DEP",
    "run": "run a script, and show each line as it runs",
    "step": "run it line by line: Enter goes on, Esc ends",
    "report": "show the session so far, as a page in the browser",
    "reset": "end all servers and clients, and begin anew",
    "exit": "end everything, like quit or Ctrl-D",
    "quit": "end everything, like exit or Ctrl-D",
}
"""One line for each command and each word of the prompt, in `help`, in `--help` and beside what Tab offers."""


class Page(NamedTuple):
    """What is said of a command beside its usage and its summary."""

    example: tuple[str, ...]
    """Lines to type, each followed by what it prints, if it prints something: that is indented."""
    errors: tuple[str, ...] = ()
    also: tuple[str, ...] = ()
    more: str = ""
    """What the summary has no room for."""


PAGES = {
    "joinServer": Page(
        ("joinServer 0", "joinServer 1"),
        ("server 0 is already running", "id 5 is taken by a client"),
        ("killServer", "links"),
        "A server that was killed comes back with everything that it had acknowledged.",
    ),
    "killServer": Page(
        ("joinServer 0", "killServer 0"),
        ("server 0 is not running",),
        ("joinServer", "status"),
        "The process gets SIGKILL, and its links are gone. Its clients keep their place for it, and pass it over.",
    ),
    "joinClient": Page(
        ("joinServer 0", "joinClient 5 0"),
        ("server 1 is not running", "id 0 is taken by a server"),
        ("createConnection", "guarantees"),
        "A client that runs already keeps its session, and gets one more connection.",
    ),
    "breakConnection": Page(
        ("joinServer 0", "joinServer 1", "breakConnection 0 1"),
        (
            "id 7 is unknown: neither a server nor a client of this run",
            "client 5 and client 6 are both clients; one end must be a server",
            "server 0 has no connection to itself",
        ),
        ("createConnection", "links", "status"),
        "When it returns, nothing more crosses. The ids may come in either order.",
    ),
    "createConnection": Page(
        ("joinServer 0", "joinServer 1", "breakConnection 0 1", "createConnection 0 1"),
        (
            "server 1 is not running",
            "client 5 and client 6 are both clients; one end must be a server",
        ),
        ("breakConnection", "links"),
    ),
    "shapeConnection": Page(
        ("joinServer 0", "joinServer 1", "shapeConnection 0 1 200ms 50ms 10%", "shapeConnection 0 1 0ms"),
        ("server 0 has no connection to itself",),
        ("links", "status"),
        "Each message takes the delay, more or less by up to the jitter, and so many of them are lost, and sent again. "
        "It works for two servers, or a client and a server; 0ms ends it. No promise changes.",
    ),
    "stabilize": Page(
        ("joinServer 0", "joinServer 1", "joinClient 5 0", "put 5 colour red", "stabilize", "printStore 1"),
        (),
        ("printStore", "guarantees", "links"),
        "It returns when all servers that can reach each other, over any number of hops, hold the same store.",
    ),
    "printStore": Page(
        ("joinServer 0", "joinClient 5 0", "put 5 colour red", "printStore 0", "  colour:red"),
        ("server 1 is not running",),
        ("get", "stabilize"),
        "Each line is key:value. An empty store prints nothing.",
    ),
    "put": Page(
        ("joinServer 0", "joinClient 5 0", "put 5 colour dark red", "get 5 colour", "  colour:dark red"),
        (
            "client 5 is not running",
            "client 5 has no connection",
            "client 5 has only server 0, which is not running",
            "uncertain: the server was lost before it answered; the value may stand later",
        ),
        ("get", "guarantees"),
        "The key is one word; the value may have blanks. It prints nothing.",
    ),
    "get": Page(
        ("joinServer 0", "joinClient 5 0", "get 5 colour", "  colour:ERR_KEY"),
        ("client 5 is not running", "client 5 has only server 0, which is not running"),
        ("why", "put", "guarantees"),
        "ERR_KEY: the server has no value. ERR_DEP: no server of this client is up to what it has written or read.",
    ),
    "status": Page(
        ("joinServer 0", "status"),
        (),
        ("links", "printStore"),
        "It changes nothing. x is a link; reaches is what the server itself believes; what a silent server has is "
        "unknown; * has changed since the last status.",
    ),
    "why": Page(
        ("why", "why 9"),
        (),
        ("get", "guarantees"),
        "Lines are counted as they are typed, and those of a script as in the script.",
    ),
    "run": Page(
        ("run 2-sessions", "why 21"),
        (),
        ("step", "why", "reset"),
        "Only answers go to stdout. Ctrl-C pauses it after the line that runs; run without FILE goes on.",
    ),
    "step": Page(
        ("step 2-sessions",),
        (),
        ("run", "why", "reset"),
        "Between two lines, s shows the status and w says why. After Esc, anything can be typed, and step without FILE "
        "goes on.",
    ),
    "report": Page(
        ("report", "report page.html"),
        (),
        ("why", "status"),
        "Without FILE, the page is report.html in the folder of --trace, or else in the current one.",
    ),
    "reset": Page(
        ("reset",),
        (),
        ("run", "exit"),
        "It is as if you left and came back with the same options: stores stay only with --data-dir, and a new record "
        "takes the place of the old one.",
    ),
}

USAGE_COLUMNS = 30
"""A longer usage has a line of its own in the list of all words."""

TOPICS = {
    "guarantees": (
        "what a client may read, and what it may not",
        (
            "Read Your Writes: a client that has written a key never reads an older value of it.",
            "Monotonic Reads: a client that has read a key never reads an older value of it.",
            "A server that would break one answers ERR_DEP, and the client asks its next server. Both hold for each "
            "key by itself, and for each client by itself. ERR_KEY only means that the server has no value.",
            "Of two writes to a key, the one that its author made knowing of the other is later. If neither knew of "
            "the other, they are concurrent, and the one with the larger timestamp stands, on every server. So after "
            "stabilize the last put stands.",
            "Nobody promises that another client sees a put before gossip or stabilize has moved it.",
        ),
        ("links", "get", "stabilize"),
    ),
    "links": (
        "how writes get from one server to another",
        (
            "joinServer links a server to every running one; breakConnection and createConnection cut and make single "
            "links. Servers that reach each other, over any number of hops, are one partition: status shows them.",
            "A server that has learnt something tells its neighbours once nothing new has reached it for one second "
            "(--gossip-interval; 0 turns gossip off). stabilize does it at once, within each partition.",
            "Nothing ever crosses a broken link. A client is no link: servers learn nothing over it. shapeConnection "
            "makes a link slow and lossy.",
            "A client's connections have an order. Each command asks the first server, and goes on to the next one "
            "where it is killed, or can't answer without breaking a guarantee.",
        ),
        ("breakConnection", "createConnection", "shapeConnection", "stabilize", "guarantees"),
    ),
}


EXPLAINED_IN = {"ERR_DEP": "guarantees", "ERR_KEY": "guarantees", "gossip": "links", "partition": "links"}
"""Further words that people look up, each with the topic that explains it."""


def _usages() -> dict[str, str]:
    """All words of the prompt as they are used, each with its summary."""
    usages = {grammar.usage(name): SUMMARIES[name] for name in grammar.COMMANDS}
    return usages | {grammar.prompt_usage(name): SUMMARIES[name] for name in grammar.PROMPT_WORDS}


def listed(width: int) -> Iterator[str]:
    """All words and topics, for a terminal of *width* columns. Summaries stand below usages if there is no room."""
    texts = _usages() | {f"help {name}": summary for name, (summary, _, _) in TOPICS.items()}
    column = max(len(usage) for usage in texts if len(usage) <= USAGE_COLUMNS) + 2
    if column > width // 2:
        column = 2
    for usage, summary in texts.items():
        if len(usage) + 2 > column:
            yield from wrapped("", usage, width)
            usage = ""
        yield from wrapped(f"{usage:{column}}", summary, width)


def about(word: str, width: int) -> Iterator[str]:
    """The page of a word or a topic, for a terminal of *width* columns."""
    word = EXPLAINED_IN.get(word, word)
    if word in TOPICS:
        summary, texts, also = TOPICS[word]
        yield from wrapped("", f"{word}: {summary}", width)
        for text in texts:
            yield from wrapped("  ", text, width)
        yield from _also(also, width)
        return
    usage, summary = next((usage, text) for usage, text in _usages().items() if usage.split()[0] == word)
    yield from wrapped("", usage, width)
    yield from wrapped("  ", summary, width)
    page = PAGES.get(word)
    if page is None:
        return
    yield from wrapped("  ", page.more, width) if page.more else ()
    yield from _under("example", page.example)
    if page.errors:
        yield "errors, such as:"
        for error in page.errors:
            yield from wrapped("  ", f"{word}: {error}", width)
    yield from _also(page.also, width)


def _under(head: str, lines: Iterable[str]) -> Iterator[str]:
    yield f"{head}:"
    for line in lines:
        yield f"  {line}"


def _also(words: Iterable[str], width: int) -> list[str]:
    return wrapped("see also: ", ", ".join(words), width) if words else []


# -- completion ------------------------------------------------------------------------------------------

QUOTED = "(quotes are part of the key, which is one word)"
"""What is said of a key that `is_quoted`."""

KEYS = 1000
KEY_CHARACTERS = 100
"""How many keys are remembered for completion, and how long they may be."""

FILES = 200
"""How many files are suggested at most."""

NUMBERS = ("id", "id1", "id2", "clientId", "serverId")


class Suggestion(NamedTuple):
    """A word that fits, a note about it, and whether *more* words follow it."""

    word: str
    note: str = ""
    more: bool = False


class Hint(NamedTuple):
    """A part of the hint after the cursor. *current*: whether it is the word that is to be typed next."""

    text: str
    current: bool = False


def is_quoted(key: str) -> bool:
    """Whether a key looks as if its author thought that quotes hold words together."""
    return key.startswith(('"', "'"))


def split(text: str) -> tuple[list[str], str]:
    """The complete words of a line's beginning, and the word that is being typed, which may be empty."""
    *whole, typed = re.split("[ \t]+", text.lstrip(" \t"))
    return whole, typed


def file_named(typed: str) -> str:
    """The name of a file, which may have blanks; or, if there is none, as a terminal writes a file dropped on it."""
    try:
        words = shlex.split(typed)
    except ValueError:  # a quote is missing
        return typed
    return typed if len(words) != 1 or os.path.lexists(os.path.expanduser(typed)) else words[0]


def files(typed: str) -> list[str]:
    """The files and folders whose names begin with what has been typed; folders end with a slash."""
    folder, _, begin = typed.rpartition("/")
    place = Path(folder + "/" if "/" in typed else ".").expanduser()
    try:
        with os.scandir(place) as entries:
            found = [entry.name + "/" * entry.is_dir() for entry in entries if entry.name.startswith(begin)]
    except OSError:
        return []
    shown = [name for name in found if begin or not name.startswith(".")]
    return [typed[: len(typed) - len(begin)] + name for name in sorted(shown)[:FILES]]


def remember_key(keys: dict[str, None], key: str) -> None:
    """Add a key that has been put to those that Tab offers, of which the newest comes last."""
    if len(key) > KEY_CHARACTERS:
        return
    keys.pop(key, None)
    keys[key] = None
    if len(keys) > KEYS:
        del keys[next(iter(keys))]


def suggestions(whole: list[str], overview: Overview, keys: Iterable[str]) -> list[Suggestion]:
    """What may follow these complete words. *keys*: the keys that have been put."""
    if not whole:
        of_all = [Suggestion(name, SUMMARIES[name], bool(form.words)) for name, form in grammar.COMMANDS.items()]
        return of_all + [
            Suggestion(name, SUMMARIES[name], grammar.prompt_usage(name) != name) for name in grammar.PROMPT_WORDS
        ]
    name, given = _name(whole[0]), whole[1:]
    if name == "help" and not given:
        of_all = [Suggestion(word, SUMMARIES[word]) for word in grammar.ALL_WORDS]
        return of_all + [Suggestion(topic, summary) for topic, (summary, _, _) in TOPICS.items()]
    words = grammar.COMMANDS[name].words if name in grammar.COMMANDS else ()
    if len(given) >= len(words):
        return []
    more = len(given) + 1 < len(words)
    wanted = words[len(given)]
    if wanted in NUMBERS:
        fitting = _ids(name, wanted, given, overview)
        return [Suggestion(str(ident), _kind(ident, overview), more) for ident in fitting]
    return [Suggestion(key, "", more) for key in keys] if wanted == "key" else []


def _name(word: str) -> str:
    """The command that a word names in any letter case; or else the word itself."""
    return next((name for name in grammar.ALL_WORDS if name.lower() == word.lower()), word)


def _ids(name: str, wanted: str, given: list[str], overview: Overview) -> list[int]:
    """The ids for which a command has an effect at this position."""
    running = sorted(overview.links)
    clients = sorted(ident for ident, client in overview.clients.items() if client.pid is not None)
    if name == "joinServer":
        return sorted(overview.servers.keys() - overview.links.keys())
    if wanted == "clientId":
        return clients
    if wanted in ("id", "serverId"):
        connected = _partners(given[0], overview) if given else set()
        return [ident for ident in running if ident not in connected]
    if name in ("breakConnection", "shapeConnection"):
        if wanted == "id2":
            return sorted(_partners(given[0], overview))
        return [ident for ident in sorted({*overview.servers, *clients}) if _partners(str(ident), overview)]
    ends = [*running, *clients]
    if wanted == "id2":
        ends = running if _number(given[0]) in overview.clients else ends
        return [end for end in ends if end not in {_number(given[0]), *_partners(given[0], overview)}]
    return ends


def _partners(word: str, overview: Overview) -> set[int]:
    """The ids that this one is connected to."""
    ident = _number(word)
    if ident in overview.clients:
        return set(overview.clients[ident].connections)
    clients = {number for number, client in overview.clients.items() if ident in client.connections}
    return clients.union(overview.links.get(ident, ()))


def _number(word: str) -> int:
    return int(word) if re.fullmatch("[0-9]{1,18}", word) else -1


def _kind(ident: int, overview: Overview) -> str:
    if ident in overview.clients:
        return "client"
    return "server" if overview.servers.get(ident) is not None else "killed server"


# -- hints -------------------------------------------------------------------------------------------------


def hint(text: str) -> list[Hint]:
    """What to show after the line that has been typed so far: the words that are missing, or what is wrong."""
    if text.lstrip(" \t").startswith(("#", "?")):
        return []
    whole, typed = split(text)
    first, *given = [*whole, typed]
    name = _name(first)
    if name in grammar.PROMPT_WORDS:
        _, _, wanted = grammar.prompt_usage(name).partition(" ")
        return [Hint(wanted, True)] if given == [""] and wanted else []
    if name not in grammar.COMMANDS:
        # As long as no blank follows the name, it may still become the name of a command.
        return [Hint("  " + grammar.unknown(name.encode("utf-8", "replace"), grammar.ALL_WORDS))] if given else []
    words = grammar.COMMANDS[name].words
    if "key" in words and len(given) > 1 and is_quoted(given[1]):
        return [Hint(f"  {QUOTED}")]
    if len(given) > len(words):
        too_many = any(given[len(words) :]) and "value" not in words
        return [Hint(f"  usage: {grammar.usage(name)}")] if too_many else []
    coming = [Hint(f" {word}") for word in words[len(given) :]]
    return [Hint(words[len(given) - 1], True), *coming] if given and not typed else coming
