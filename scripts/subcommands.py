"""The `daadkvs` command: dispatch to a subcommand, or to the master if there is none."""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))

from base import environment

environment.enter(__name__, () if sys.argv[1:2] == ["cleanup"] else environment.PACKAGES)

import gc
from difflib import get_close_matches
from importlib import import_module
from typing import NoReturn

from tools.cli.shared import called, fail, make_parser, run_main

PROGRAMS = {
    "run": "run scripts or the interactive prompt (the default)",
    "play": "explore a live cluster in the browser",
    "lesson": "run a script, check its history and write an HTML report",
    "report": "turn a trace into an HTML report or a diagram",
    "check": "check a recorded history against the consistency guarantees",
    "outcomes": "list every output that a script can produce",
    "generate": "write a random script",
    "many": "run many scripts in parallel",
    "test": "find bugs in your implementation, and show each in a short script",
    "assignment": "write a handout and a test suite for a course",
    "grade": "grade implementations of the nine commands",
    "autograder": "package tests for Gradescope",
    "cleanup": "stop leftover processes and remove their temporary files",
}
"""The subcommands. `run` is master.py; each of the others is the module of that name in scripts/."""


def main() -> int:
    """Run the command line and return the exit status.

    The store's modules are imported late, because `cleanup` must work without their dependencies.
    """
    first = sys.argv[1] if len(sys.argv) > 1 else "run"
    if first in PROGRAMS and first != "run":
        _run_program(first)
    if first in ("-h", "--help"):
        _help()
    if first.isalpha() and first not in PROGRAMS and not _script_exists(first):
        return fail(_unknown_command(first))
    if sys.argv[1:2] == ["run"]:
        del sys.argv[1]
    os.environ.setdefault("DAADKVS_COMMAND", called())  # for the master's --help
    if not environment.is_hosted():
        gc.disable()  # as master.py does when it is the program
    import master

    return master.main()


def _script_exists(name: str) -> bool:
    from control.language.examples import script_path

    return os.path.lexists(script_path(name))


def _run_program(name: str) -> NoReturn:
    program = import_module(f"scripts.{name}")
    run_main(lambda: program.main(sys.argv[2:], f"{called()} {name}"))


def _help() -> NoReturn:
    parser = make_parser(
        called(),
        "Daadkvs is an eventually consistent key-value store that you can take apart on one machine. It reads commands "
        "from each FILE, from standard input, or at an interactive prompt.",
        "daadkvs --show tour",
        "daadkvs lesson 2-sessions",
        more="tour and 2-sessions are built-in example scripts. `daadkvs run --help` lists the options "
        "and commands. If a script has the same name as a subcommand, use `daadkvs run FILE`.",
        usage="%(prog)s [-h] [OPTIONS] [FILE ...]\n       %(prog)s SUBCOMMAND [-h] ...",
    )
    listed = parser.add_argument_group("subcommands")
    for name, summary in PROGRAMS.items():
        listed.add_argument(name, help=summary)

    def show() -> int:
        parser.print_help()
        return 0

    run_main(show)


def _unknown_command(word: str) -> str:
    """Return the error message for a word that is neither a subcommand nor a script."""
    close = get_close_matches(word.lower(), [*PROGRAMS, "--help", "--version"], 1)
    advice = f"did you mean `{called()} {close[0]}`?" if close else f"`{called()} --help` lists the subcommands"
    return f"{word}: no such file or subcommand; {advice}"


if __name__ == "__main__":
    sys.exit(main())
