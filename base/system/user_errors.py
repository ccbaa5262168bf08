"""Errors for the user, whose messages may quote any file name or argument.

This module uses only the standard library, because `cleanup` and the Gradescope autograder include it.
"""

import argparse
import sys
from typing import NoReturn

from base.system.display import printable

MAX_MESSAGE_LENGTH = 1000


def escape_message(message: str) -> str:
    """Escape a message's newlines and other unprintable characters, and shorten it to `MAX_MESSAGE_LENGTH`.

    This cuts the middle, because the cause usually follows a long name.
    """
    text = printable(message, sys.maxsize)
    if len(text) <= MAX_MESSAGE_LENGTH:
        return text
    half = (MAX_MESSAGE_LENGTH - len("...")) // 2
    return f"{text[:half]}...{text[-half:]}"


class MultilineError(Exception):
    """An error with one argument for each line of its message. A newline within an argument is part of a name."""

    def __str__(self) -> str:
        return "\n".join(self.args)


class ArgumentParser(argparse.ArgumentParser):
    """A parser whose error messages are escaped. Some of argparse's own quote the arguments as they are."""

    def error(self, message: str) -> NoReturn:
        super().error(escape_message(message))
