"""Errors for the user, whose messages may quote any file name or argument.

This module uses only the standard library, because `cleanup` and the Gradescope autograder include it.
"""

import argparse
from typing import NoReturn

from base.system.display import printable

MAX_MESSAGE_LENGTH = 1000


def escape_message(message: str) -> str:
    """Escape a message's newlines and other control characters, and shorten it to `MAX_MESSAGE_LENGTH`."""
    return printable(message, MAX_MESSAGE_LENGTH)


class MultilineError(Exception):
    """An error with one argument for each line of its message. A newline within an argument is part of a name."""

    def __str__(self) -> str:
        return "\n".join(self.args)


class ArgumentParser(argparse.ArgumentParser):
    """A parser whose error messages are escaped. Some of argparse's own quote the arguments as they are."""

    def error(self, message: str) -> NoReturn:
        super().error(escape_message(message))
