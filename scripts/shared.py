"""What the scripts share: their help, numbers on their command lines, optional packages, the progress of a long run,
and how they end after Ctrl-C or when standard output takes no more.

May live here: nothing that knows what a script is about, and nothing that needs more than Python itself, since
cleanup.py works without any packages.
"""

from __future__ import annotations

import argparse
import os
import re
import shlex
import shutil
import signal
import sys
import textwrap
from collections.abc import Callable
from importlib.util import find_spec
from typing import Any, NoReturn

ROOT = os.path.dirname(os.path.dirname(os.path.realpath(__file__)))

IS_CHECKOUT = os.path.exists(os.path.join(ROOT, "daadkvs.py"))
"""Whether this is a checkout, and not an installation (see wheel.py)."""


def called() -> str:
    """What a user types here to call `daadkvs`. (./daadkvs says how it was called.)"""
    return shlex.quote(os.environ.get("DAADKVS_COMMAND") or ("./daadkvs" if IS_CHECKOUT else "daadkvs"))


def parser_of(
    program: str | None,
    description: str,
    *examples: str,
    more: str = "",
    usage: str | None = None,
    formatter: type[argparse.HelpFormatter] = argparse.RawDescriptionHelpFormatter,
) -> argparse.ArgumentParser:
    """A parser whose help ends with examples, which work as they stand, and with what *more* there is to say.

    *program*: how this program was called, if not by its file. In the texts, `daadkvs` is replaced by how it is called.
    """

    def filled(text: str) -> str:
        width = max(20, shutil.get_terminal_size().columns - 2)
        return textwrap.fill(text.replace("`daadkvs ", f"`{called()} "), width, break_on_hyphens=False)

    lines = [re.sub(r"\bdaadkvs\b", lambda _: called(), example) for example in examples]
    shown = "\n".join([f"example{'s'[: len(lines) > 1]}:", *(f"  {line}" for line in lines)])
    return argparse.ArgumentParser(
        prog=program,
        usage=usage,
        description=filled(description),
        epilog=f"{shown}\n\n{filled(more)}".rstrip(),
        formatter_class=formatter,
    )


def run_main(main: Callable[[], int]) -> NoReturn:
    """End the program with the exit status of *main*, or, after Ctrl-C, with 130 and without a traceback.

    If standard output takes no more, the program ends as `output_gone` describes.
    """
    _replace_closed_streams()
    if signal.getsignal(signal.SIGINT) == signal.SIG_DFL:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    status: Any
    try:
        status = main()
    except KeyboardInterrupt:
        show_progress("")
        status = 130
    except BrokenPipeError as error:
        status = output_gone(error)
    except OSError:
        try:
            sys.stdout.flush()
        except OSError as error:  # what could not be written is still to be written
            status = output_gone(error)
        else:
            raise
    except SystemExit as end:
        status = end.code
    try:
        sys.stdout.flush()
    except OSError as error:
        status = output_gone(error)
    sys.exit(status)


def _replace_closed_streams() -> None:
    """Give an OSError to who reads or prints where that is closed, and its descriptor to no file. Errors are lost."""
    for fd, name, mode in ((0, "stdin", os.O_WRONLY), (1, "stdout", os.O_RDONLY), (2, "stderr", os.O_RDWR)):
        if getattr(sys, name) is None:
            os.dup2(os.open(os.devnull, mode), fd)
            setattr(sys, name, open(fd, "w" if fd else "r", closefd=False))  # noqa: SIM115 - it stays open


def output_gone(error: OSError) -> int:
    """Say why standard output takes no more, unless its reader has gone away. Returns the exit status, 2."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), 1)  # or Python would report it as well, at its end
    if not isinstance(error, BrokenPipeError):
        print(f"error: standard output: {error.strerror}", file=sys.stderr)
    return 2


def at_least(smallest: int) -> Callable[[str], int]:
    """Return a type for argparse: a whole number from *smallest* up."""

    def number(text: str) -> int:
        if not re.fullmatch("[0-9]{1,18}", text) or int(text) < smallest:
            raise argparse.ArgumentTypeError(f"not a whole number from {smallest} up: {text!r}")
        return int(text)

    return number


def between(least: float, most: float = 1e6, kind: str = "number") -> Callable[[str], float]:
    """Return a type for argparse: a number within bounds. *kind*: what an error calls it."""

    def number(text: str) -> float:
        try:
            found = float(text)
        except ValueError:
            found = float("nan")
        if not least <= found <= most:
            raise argparse.ArgumentTypeError(f"not a {kind} from {least:g} to {most:g}: {text!r}")
        return found

    return number


def minutes(text: str) -> float:
    """A type for argparse: a time in minutes, which is returned in seconds."""
    try:
        seconds = 60 * float(text)
    except ValueError:
        seconds = 0.0
    if not 0 < seconds < float("inf"):
        raise argparse.ArgumentTypeError(f"not a number of minutes above 0: {text!r}")
    return seconds


def need(package: str, requirements: str) -> None:
    """End the program if a package is missing, and say how to install it. *requirements*: a file beside this one."""
    if find_spec(package) is None:
        how = f".venv/bin/python -m pip install -r scripts/{requirements}"
        if not IS_CHECKOUT:
            how = f"{sys.executable} -m pip install {package}"
        print(f"error: the package {package} is missing: {how}", file=sys.stderr)
        sys.exit(2)


_OPEN = "import sys, webbrowser; webbrowser.open(sys.argv[1])"


def open_in_browser(address: str, name: str) -> None:
    """Have a browser show a page, if there is one with a window of its own. It may take its time.

    *name*: what the page is called if it can't be opened.
    """
    import subprocess  # not at the top: few pages are opened at once
    import webbrowser

    os.environ.pop("TERM", None)  # without it, no browser counts that would use this terminal
    try:
        webbrowser.get()
    except webbrowser.Error:
        print(f"{name} can't be opened here: there is no browser", file=sys.stderr)
        return
    nowhere = subprocess.DEVNULL
    command = [sys.executable, "-E", "-c", _OPEN, address]
    subprocess.Popen(command, stdin=nowhere, stdout=nowhere, stderr=nowhere, start_new_session=True)


def show_progress(text: str) -> None:
    """Show one line on stderr, if that is a terminal, in place of the last one; an empty text removes the line."""
    if sys.stderr.isatty():
        print(f"\r\033[K{text}", end="", file=sys.stderr, flush=True)
