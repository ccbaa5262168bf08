"""Command-line support for the scripts: help, argument types, optional packages, progress and exit handling.

Uses only the standard library, because cleanup.py must work without any dependencies.
"""

import argparse
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import textwrap
import threading
import webbrowser
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from importlib.util import find_spec
from typing import Any, NoReturn

from base.environment import IS_CHECKOUT, ROOT
from base.system.foreground import is_in_foreground
from base.system.user_errors import ArgumentParser, escape_message

_WITHOUT_MAKE = "python3 -m daadkvs"

_SLOW_SECONDS = 2.0


def called() -> str:
    """Return the `daadkvs` command as the user would type it here."""
    if command := os.environ.get("DAADKVS_COMMAND"):
        return shlex.quote(command)
    if not IS_CHECKOUT:
        return "daadkvs"
    return "./daadkvs" if os.path.exists(os.path.join(ROOT, "daadkvs")) else _WITHOUT_MAKE


def make_parser(
    program: str | None,
    description: str,
    *examples: str,
    more: str = "",
    usage: str | None = None,
    formatter: type[argparse.HelpFormatter] = argparse.RawDescriptionHelpFormatter,
) -> argparse.ArgumentParser:
    """Create a parser whose help ends with runnable *examples* and the paragraph *more*.

    *program* overrides the name in the usage line. `daadkvs` in the texts becomes the command that the user typed.
    """

    def filled(text: str) -> str:
        width = max(20, shutil.get_terminal_size().columns - 2)
        return textwrap.fill(text.replace("`daadkvs ", f"`{called()} "), width, break_on_hyphens=False)

    if called() == _WITHOUT_MAKE:  # that works only in the checkout, and programs are tested elsewhere
        examples = tuple(example.replace("--master daadkvs", "--master ./master.py") for example in examples)
    lines = [re.sub(r"\bdaadkvs\b", lambda _: called(), example) for example in examples]
    shown = "\n".join([f"example{'s'[: len(lines) > 1]}:", *(f"  {line}" for line in lines)])
    return ArgumentParser(
        prog=program,
        usage=usage,
        description=filled(description),
        epilog=f"{shown}\n\n{filled(more)}".rstrip(),
        formatter_class=formatter,
    )


def run_main(main: Callable[[], int]) -> NoReturn:
    """Exit with the status that *main* returns: 130 after Ctrl-C, or 2 if stdout can't be written."""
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
        except OSError as error:  # the flush fails again if stdout caused the error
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
    """Reserve the descriptors of closed standard streams. Using stdin or stdout then raises OSError."""
    for fd, name, mode in ((0, "stdin", os.O_WRONLY), (1, "stdout", os.O_RDONLY), (2, "stderr", os.O_RDWR)):
        if getattr(sys, name) is None:
            os.dup2(os.open(os.devnull, mode), fd)
            setattr(sys, name, open(fd, "w" if fd else "r", closefd=False))  # noqa: SIM115 - it stays open


def output_gone(error: OSError) -> int:
    """Report a write error on stdout, unless it is a broken pipe, and return the exit status 2."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), 1)  # keep Python from reporting it again at exit
    if not isinstance(error, BrokenPipeError):
        fail(f"standard output: {error.strerror}")
    return 2


def print_messages(severity: str, messages: Iterable[str]) -> None:
    """Print each message as one line on stderr, escaped and shortened, after a *severity* such as "warning"."""
    for message in messages:
        print(f"{severity}: {escape_message(message)}", file=sys.stderr)


def fail(*messages: str) -> int:
    """Print each message as an error, and return the exit status 2. For a `MultilineError`, pass its `args`."""
    print_messages("error", messages)
    return 2


def add_requirement_options(parser: argparse.ArgumentParser) -> argparse._ArgumentGroup:
    """Add the options that change the guarantees, and return their group. An option that isn't given is None."""
    group = parser.add_argument_group("what is required")
    for option, setting, value, description in (
        ("--durable", "durable", True, "a killed server must keep its data"),
        ("--no-client-cache", "client_cache", False, "a client must not answer from its own cache"),
        ("--allow-err-key", "allow_err_key", True, "accept ERR_KEY for ERR_DEP if the server has no value for the key"),
    ):
        group.add_argument(option, dest=setting, action="store_const", const=value, help=description)
    return group


def at_least(smallest: int) -> Callable[[str], int]:
    """Return an argparse type for integers of at least *smallest*."""

    def number(text: str) -> int:
        if not re.fullmatch("[0-9]{1,18}", text) or int(text) < smallest:
            raise argparse.ArgumentTypeError(f"not a whole number from {smallest} up: {text!r}")
        return int(text)

    return number


def between(minimum: float, maximum: float = 1e6, kind: str = "number") -> Callable[[str], float]:
    """Return an argparse type for numbers in a closed range. Error messages call the value a *kind*."""

    def number(text: str) -> float:
        try:
            found = float(text)
        except ValueError:
            found = float("nan")
        if not minimum <= found <= maximum:
            raise argparse.ArgumentTypeError(f"not a {kind} from {minimum:g} to {maximum:g}: {text!r}")
        return found

    return number


def minutes(text: str) -> float:
    """Parse a number of minutes for argparse, and return seconds."""
    try:
        seconds = 60 * float(text)
    except ValueError:
        seconds = 0.0
    if not 0 < seconds < float("inf"):
        raise argparse.ArgumentTypeError(f"not a number of minutes above 0: {text!r}")
    return seconds


def need(package: str, requirements: str) -> None:
    """Exit with installation advice if *package* is missing. *requirements* names a file in scripts/."""
    if find_spec(package) is None:
        python = ".venv/bin/python" if os.path.isdir(os.path.join(ROOT, ".venv")) else sys.executable
        how = f"{shlex.quote(python)} -m pip install -r scripts/{requirements}"
        if not IS_CHECKOUT:
            how = f"{shlex.quote(sys.executable)} -m pip install {package}"
        sys.exit(fail(f"the package {package} is missing: {how}"))


_OPEN = "import sys, webbrowser; webbrowser.open(sys.argv[1])"


def open_in_browser(address: str, name: str) -> None:
    """Open a page in a graphical browser without waiting for it. Error messages call the page *name*."""
    os.environ.pop("TERM", None)  # exclude text-mode browsers
    try:
        webbrowser.get()
    except webbrowser.Error:
        print(escape_message(f"{name} can't be opened here: there is no browser"), file=sys.stderr)
        return
    nowhere = subprocess.DEVNULL
    command = [sys.executable, "-I", "-c", _OPEN, address]
    subprocess.Popen(command, stdin=nowhere, stdout=nowhere, stderr=nowhere, start_new_session=True)


def show_progress(text: str) -> None:
    """Replace the progress line on stderr, if that is a terminal and we are in its foreground. "" clears it."""
    if sys.stderr.isatty() and is_in_foreground(2):
        print(f"\r\033[K{text}", end="", file=sys.stderr, flush=True)


@contextmanager
def progress_if_slow(text: str) -> Iterator[None]:
    """Show a progress line if this block takes more than a moment, and clear it at the end."""
    is_shown = False

    def show() -> None:
        nonlocal is_shown
        is_shown = True
        show_progress(text)

    timer = threading.Timer(_SLOW_SECONDS, show)
    if sys.stderr.isatty():
        with suppress(RuntimeError):  # at a limit on threads, the work goes on without the line
            timer.start()
    try:
        yield
    finally:
        timer.cancel()
        if timer.is_alive():
            timer.join()
        if is_shown:
            show_progress("")
