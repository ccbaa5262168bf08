"""The command language: what a line of a script means.

May live here: the grammar, and what is said of mistakes. May not: anything that carries out a command; the texts of
help (console/help.py).

A line consists of bytes, and so do keys and values. Only the names of commands and the ids are read as text.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import lru_cache
from typing import NamedTuple

from formats.limits import MAX_KEY as MAX_KEY
from formats.limits import MAX_LINE as MAX_LINE
from formats.limits import MAX_VALUE as MAX_VALUE
from formats.messages import Command as Command
from formats.text import BLANK, may_hide, unseen
from protocol.shaping import Shape

BLANKS = b" \t"
_WORD_END = re.compile(rb"[ \t]+")
_ANY_BLANKS = re.compile(BLANK + rb"+")
_FIRST_WORD = re.compile(BLANK + rb"*([A-Za-z]+)(?=" + BLANK + rb"|$)")
_ID_DIGITS = 18


OPERATION = re.compile(rb"put[ \t]+0*([0-9]{1,18})[ \t]+([^ \t]+)[ \t]+(.+)|get[ \t]+0*([0-9]{1,18})[ \t]+([^ \t]+)")
"""A valid put (client, key and value) or get (client and key), without the blanks around it. `parse` explains what is
wrong with others, and knows the limits of keys and values."""


class CommandError(Exception):
    """A command can't be carried out. The text says why, and the state is the same as before."""


class UncertainPutError(CommandError):
    """A put may have been carried out, and its value, which has this *timestamp*, may appear later."""

    def __init__(self, text: str, timestamp: int) -> None:
        super().__init__(text)
        self.timestamp = timestamp


class Form(NamedTuple):
    """The form of a command: the names of its *words*, of which the first *ids* are ids."""

    ids: int
    words: tuple[str, ...]
    optional: int = 0
    """How many of the words, the last ones, may be missing."""


COMMANDS: dict[str, Form] = {
    "joinServer": Form(1, ("id",)),
    "killServer": Form(1, ("id",)),
    "joinClient": Form(2, ("clientId", "serverId")),
    "breakConnection": Form(2, ("id1", "id2")),
    "createConnection": Form(2, ("id1", "id2")),
    "stabilize": Form(0, ()),
    "printStore": Form(1, ("id",)),
    "put": Form(1, ("clientId", "key", "value")),
    "get": Form(1, ("clientId", "key")),
    "shapeConnection": Form(2, ("id1", "id2", "delay", "[jitter]", "[loss]"), optional=2),
}

STATUS, SNAPSHOT = "status", "snapshot"

PROMPT_WORDS = ("help", STATUS, "why", "run", "step", "report", "reset", "exit", "quit")
"""Further commands of the prompt. In a script they are unknown."""

_PROMPT_ARGUMENTS = {"help": "[WORD]", "why": "[LINE]", "run": "[FILE]", "step": "[FILE]", "report": "[FILE]"}

_FOR_PROGRAMS = {
    **COMMANDS,
    STATUS: Form(0, ()),
    SNAPSHOT: Form(1, ("number",)),
}
"""The commands of a script whose answers are read by a program: two more have an answer there."""

ALL_WORDS = (*COMMANDS, *PROMPT_WORDS)

LONGEST_MISTAKE = 24
"""The longest unknown word that is compared with the names of commands, in bytes."""

_NAMES = {name.lower().encode(): name for name in _FOR_PROGRAMS}


def usage(name: str) -> str:
    """The usage of the command *name*, for example `put clientId key value`."""
    return " ".join((name, *_FOR_PROGRAMS[name].words))


def prompt_usage(name: str) -> str:
    """The usage of a word of the prompt, for example `why [LINE]`."""
    return f"{name} {_PROMPT_ARGUMENTS.get(name, '')}".rstrip()


def is_idle(line: bytes) -> bool:
    """Whether a line is empty, or a comment."""
    line = line.strip(BLANKS)
    return not line or line.startswith(b"#")


def name_in(line: bytes) -> str | None:
    """The name of the command that a line begins with, in whatever letter case; None if it begins with none."""
    match = _FIRST_WORD.match(line)
    name = _NAMES.get(match[1].lower()) if match else None
    return name if name in COMMANDS else None


def parse(line: bytes, for_programs: bool = False) -> Command | None:
    """The command in a line (without its line end); None for an empty line or a comment.

    *for_programs*: `status` is a command as well. Raises CommandError if the line is not a valid command.
    """
    line = line.strip(BLANKS)
    size = len(line)
    if may_hide(line):
        line = _with_plain_blanks(line)
    if not line or line.startswith(b"#"):
        return None
    if size > MAX_LINE:
        raise CommandError(f"the line is longer than {MAX_LINE} bytes")
    # At most three words follow a name. A third word is the rest of the line, including its blanks.
    word, *words = _WORD_END.split(line, maxsplit=3)
    name, known = _NAMES.get(word.lower()), _FOR_PROGRAMS if for_programs else COMMANDS
    if name not in known:
        raise CommandError(unknown(word, known))
    form = known[name]
    if len(words) != len(form.words) - form.optional:
        raise CommandError(f"{name}: wrong number of words; usage: {usage(name)}")
    ids = tuple([_id(name, word) for word in words[: form.ids]])
    key, value = (*words[form.ids :], b"", b"")[:2]
    if len(key) > MAX_KEY:
        raise CommandError(f"{name}: the key has {len(key)} bytes; at most {MAX_KEY} are allowed")
    if len(value) > MAX_VALUE:
        raise CommandError(f"{name}: the value has {len(value)} bytes; at most {MAX_VALUE} are allowed")
    if name == "shapeConnection":
        key = _shape(name, key)
    return Command(name, ids, key, value)


def _with_plain_blanks(line: bytes) -> bytes:
    """The line with spaces for whatever looks like one, in front of the command, behind it, and behind ids.

    In a key and in a value, such characters stay.
    """
    word, *rest = _ANY_BLANKS.split(_ANY_BLANKS.sub(b"", line, 1) if _ANY_BLANKS.match(line) else line, 1)
    name = _NAMES.get(word.lower())
    if name is not None and rest:
        form = _FOR_PROGRAMS[name]
        rest = _ANY_BLANKS.split(rest[0], form.ids if form.ids < len(form.words) else 0)
    return b" ".join([word, *rest]).strip(BLANKS)


def _shape(name: str, text: bytes) -> bytes:
    """A shape as it is usually written (`Shape.parse`)."""
    try:
        return str(Shape.parse(_shown(_WORD_END.sub(b" ", text)))).encode()
    except ValueError as error:
        raise CommandError(f"{name}: {error}") from error


def unknown(word: bytes, names: Iterable[str]) -> str:
    """An error text about a *word* that is none of these names, which suggests the names that may have been meant."""
    text = f"unknown command: {_shown(word)}"
    meant = _similar(word.decode("ascii", "replace"), tuple(names)) if len(word) <= LONGEST_MISTAKE else ()
    return f"{text}; did you mean {' or '.join(meant)}?" if meant else text


@lru_cache
def _similar(word: str, names: tuple[str, ...]) -> tuple[str, ...]:
    """The names that may have been meant by *word*, three at most: it is a part of them, or nearly all of one."""
    by_letters = {name.lower(): name for name in names}
    word = word.lower()
    if word in by_letters:
        return (by_letters[word],)
    import difflib  # not at the top: few lines are mistaken

    containing = [name for letters, name in by_letters.items() if word in letters] if len(word) > 2 else []
    if containing:
        return tuple(containing) if len(containing) <= 3 else ()
    return tuple(by_letters[letters] for letters in difflib.get_close_matches(word, by_letters, n=1, cutoff=0.7))


@lru_cache  # a script has few ids, each many times
def _id(name: str, word: bytes) -> int:
    digits = word.lstrip(b"0") or b"0"
    if not word.isdigit() or len(digits) > _ID_DIGITS:
        raise CommandError(f"{name}: not an id: {_shown(word)} (an id is a number of 1 to {_ID_DIGITS} digits)")
    return int(digits)


def _shown(word: bytes) -> str:
    """A word as an error text shows it: short, and on one line whatever it contains."""
    text = word[:300].decode("utf-8", "backslashreplace")
    text = "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in text)
    return text if len(text) <= 60 else text[:57] + "..."


# -- lines that were copied from somewhere --------------------------------------------------------------------

_COMMAND = rb"(?i:" + b"|".join(name.encode() for name in COMMANDS) + rb")\b"

_CAUSES = (
    (rb"(```|~~~)", "leave out the marks around code"),
    (rb"\x1b\[", "leave out the colours, which a terminal has been told by such characters"),
    (rb"daadkvs> ?", "leave out the prompt in front of the command"),
    (rb"([>$%]|>>>)[ \t]*" + _COMMAND, "leave out the signs in front of the lines"),
    (rb"([>$%]|>>>)[ \t]*#", "leave out the signs in front of the lines"),
    (rb"[0-9]+[.:)]?[ \t]*(" + _COMMAND + rb"|#)", "leave out the line numbers"),
    (rb"([-*+]|\xe2\x80\xa2|\xe2\x80\x93|\xc2\xb7)[ \t]*" + _COMMAND, "leave out the bullet in front of the command"),
    (_COMMAND + rb"[ \t]*[(,;]", "put blanks between the words, without brackets and commas"),
    (_COMMAND + rb".*[;&][ \t]*" + _COMMAND, "each command needs a line of its own"),
    (rb"(?i:" + "|".join(PROMPT_WORDS).encode() + rb")$", "it is a word of the prompt, not of scripts"),
    (_COMMAND + BLANK + rb"*[0-9]+" + BLANK + rb"*,", "put blanks between the words, without commas"),
    (_COMMAND + rb".*[ \t]#", "a comment needs a line of its own"),
)
"""How a line may begin, without the blanks around it, and what mends it. The first that fits counts."""


def mend(line: bytes) -> str:
    """What would mend a line that is no valid command, if that can be said; or an empty text."""
    for pattern, mending in _CAUSES:
        if re.match(pattern, line):
            return mending
    words = line.decode("utf-8", "replace").split()
    if any(word.isdigit() and not word.isascii() for word in words[1:3]):
        return "write ids in the digits 0 to 9"
    hidden = unseen(b" ".join(line.split()[:3]))
    return f"it contains the character {hidden}, which nobody sees" if hidden else ""


class Advice:
    """What a run says about likely mistakes in lines: once for each kind of mistake."""

    def __init__(self) -> None:
        self._given: set[str] = set()
        self._has_warned = False

    def added_to(self, error: str, line: bytes) -> str:
        """The error of a line, followed by what mends it."""
        advice = mend(line)
        if not advice or advice in self._given:
            return error
        self._given.add(advice)
        return f"{error}{'' if error.endswith('?') else ';'} {advice}"

    def about_key(self, key: bytes) -> str:
        """A warning if a key has an invisible character; empty otherwise."""
        if self._has_warned or not (hidden := unseen(key)):
            return ""
        self._has_warned = True
        return f"the key contains {hidden}, which nobody sees; it belongs to the key"
