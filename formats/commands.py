"""The commands of a script, as types.

Code that treats commands differently matches on `Command.name` and ends with `assert_never`. After a name is added to
`CommandName`, mypy therefore lists every place that must handle it.

This module uses only the standard library, because the Gradescope autograder includes it.
"""

from __future__ import annotations

from typing import Literal, NamedTuple, TypeGuard, assert_never, get_args

CommandName = Literal[
    "joinServer",
    "killServer",
    "joinClient",
    "breakConnection",
    "createConnection",
    "stabilize",
    "printStore",
    "put",
    "get",
    "shapeConnection",
]

COMMAND_NAMES: tuple[CommandName, ...] = get_args(CommandName)


def is_command_name(name: object) -> TypeGuard[CommandName]:
    """Check whether a value, for example one read from a file, is the name of a command."""
    return name in COMMAND_NAMES


def data_field_names(name: CommandName) -> tuple[str, ...]:
    """Return the JSON names of the arguments that follow a command's ids."""
    match name:
        case "put":
            return "key", "value"
        case "get":
            return ("key",)
        case "shapeConnection":
            return ("shape",)
        case (
            "joinServer"
            | "killServer"
            | "joinClient"
            | "breakConnection"
            | "createConnection"
            | "stabilize"
            | "printStore"
        ):
            return ()
        case _:
            assert_never(name)


class Command(NamedTuple):
    """One parsed command. *ids* are in the order given; *key* and *value* are empty if the command takes none.

    For shapeConnection, *key* holds the shape.
    """

    name: CommandName
    ids: tuple[int, ...] = ()
    key: bytes = b""
    value: bytes = b""

    @property
    def line(self) -> bytes:
        """The command as a script line, for display. Not every key and value can be parsed back from it."""
        words = [self.name.encode(), *(b"%d" % node_id for node_id in self.ids), self.key, self.value]
        return b" ".join(word for word in words if word)
