"""A parsed command, and the names of the commands that the tools know.

The store's own table is `COMMANDS` in control/language/grammar.py, and a student may add to it without touching any
tool. A tool calls `check_known` on its input. It then matches on `Command.known_name` and ends with `assert_never`, so
that after a name is added to `CommandName`, mypy lists every tool that must handle it. The grader refuses extensions,
and so matches on `Command.standard_name`.

This module uses only the standard library, because the Gradescope autograder includes it.
"""

from typing import Literal, NamedTuple, TypeGuard, get_args

StandardName = Literal[
    "joinServer",
    "killServer",
    "joinClient",
    "breakConnection",
    "createConnection",
    "stabilize",
    "printStore",
    "put",
    "get",
]
"""The nine commands that every implementation supports."""

CommandName = Literal[StandardName, "shapeConnection", "gossip"]

STANDARD_NAMES: tuple[StandardName, ...] = get_args(StandardName)

COMMAND_NAMES: tuple[CommandName, ...] = get_args(CommandName)


def is_command_name(name: object) -> TypeGuard[CommandName]:
    """Check whether a value, for example one read from a file, is the name of a command that the tools know."""
    return name in COMMAND_NAMES


class UnsupportedCommandError(Exception):
    """A tool has been given a command that it can't use, such as one that someone has added to the store alone."""

    REASON = "the store has this command, but this tool doesn't know it"

    def __init__(self, name: str, where: str = "") -> None:
        super().__init__(f"{where}{where and ': '}{name}: {self.REASON}")


class Command(NamedTuple):
    """One parsed command. *ids* are in the order given; *key* and *value* are empty if the command takes none.

    For shapeConnection, *key* holds the shape. An added command may have further arguments, in *rest*.
    """

    name: str
    ids: tuple[int, ...] = ()
    key: bytes = b""
    value: bytes = b""
    rest: tuple[bytes, ...] = ()

    @property
    def data(self) -> tuple[bytes, ...]:
        """The arguments after the ids, padded to at least two."""
        return self.key, self.value, *self.rest

    @property
    def known_name(self) -> CommandName:
        """The name, for a tool's exhaustive match. Raises UnsupportedCommandError."""
        if not is_command_name(self.name):
            raise UnsupportedCommandError(self.name)
        return self.name

    @property
    def standard_name(self) -> StandardName:
        """The name, for an exhaustive match on the nine commands. Raises UnsupportedCommandError."""
        if self.name not in STANDARD_NAMES:
            raise UnsupportedCommandError(self.name)
        return self.name

    def check_known(self, where: str) -> None:
        """Raise UnsupportedCommandError, with a location such as "line 12", unless the tools know this command."""
        if not is_command_name(self.name):
            raise UnsupportedCommandError(self.name, where)

    @property
    def line(self) -> bytes:
        """The command as a script line, for display. Not every key and value can be parsed back from it."""
        words = [self.name.encode(), *(b"%d" % node_id for node_id in self.ids), *self.data]
        return b" ".join(word for word in words if word)
