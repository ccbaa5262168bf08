#!/usr/bin/env python3
"""The `check` subcommand: checks a recorded history against the consistency guarantees (see docs/history.md)."""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__, ())

import gc
import io
import json
from collections.abc import Sequence

from checking.history.verdict import check_stream, format_verdict
from tools.cli.shared import fail, make_parser, run_main


def main(argv: Sequence[str] | None = None, program: str | None = None) -> int:
    """Return the exit status: 0 for valid, 1 for invalid, 2 for unknown or a usage error."""
    parser = make_parser(
        program,
        "Check a recorded run against the consistency guarantees, and show the lines behind any violation.",
        "daadkvs --history history.jsonl tour",
        "daadkvs check history.jsonl",
        more="Exit status: 0 if the history is valid, 1 if it is invalid, 2 if it is incomplete, can't be decided, "
        "or has failed commands but no successful put or get.",
    )
    parser.add_argument("history", metavar="FILE", help="a history recorded with --history; - for standard input")
    parser.add_argument("--json", action="store_true", help="print the verdict as JSON")
    options = parser.parse_args(argv)
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")  # keys and values may be anything
    source = "standard input" if options.history == "-" else options.history
    gc.disable()  # the checker makes no cycles, and scanning what it keeps for each key would double the time
    try:
        with sys.stdin.buffer if options.history == "-" else open(options.history, "rb") as file:
            verdict, excerpt = check_stream(file)
    except OSError as error:
        return fail(f"{source}: {error.strerror}")
    try:
        if options.json:
            print(json.dumps(verdict._asdict()))
        else:
            print(format_verdict(source, verdict, excerpt))
        sys.stdout.flush()
    except BrokenPipeError:  # the reader has exited; the exit status still gives the verdict
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
    return {"valid": 0, "invalid": 1, "unknown": 2}[verdict.verdict]


if __name__ == "__main__":
    run_main(main)
