#!/usr/bin/env python3
"""Write a ready-made assignment: a handout, and a test suite for `grade` and `autograder`."""

from __future__ import annotations

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from console import environment

environment.enter(__name__)

import shlex
from collections.abc import Sequence
from pathlib import Path
from string import Template

from scripts.shared import called, make_parser, run_main
from tools.grading.scoring import total_points
from tools.grading.suite import ASSIGNMENT, FILE, read_suite


def main(argv: Sequence[str] | None = None, prog: str | None = None) -> int:
    """Write the assignment. Return 0, or 2 if it can't be written."""
    parser = make_parser(
        prog,
        "Write an assignment in which students implement the nine commands: DIR/handout.md, and a test suite in "
        "DIR/tests for `daadkvs grade` and `daadkvs autograder`. Existing files are never overwritten.",
        "daadkvs assignment homework",
        "daadkvs autograder homework/tests",
    )
    parser.add_argument("folder", type=Path, metavar="DIR", help="where to write the assignment")
    parser.add_argument("--durable", action="store_true", help="also require that a killed server keeps its data")
    parser.add_argument(
        "--no-client-cache",
        dest="client_cache",
        action="store_false",
        help="forbid clients to answer from their own cache",
    )
    options = parser.parse_args(argv)
    handout, tests = options.folder / "handout.md", options.folder / "tests"
    for path in (handout, tests):
        if os.path.lexists(path):
            parser.exit(2, f"error: {path} already exists\n")
    try:
        _write_tests(tests, options.durable, options.client_cache)
        handout.write_text(_handout(options.durable, options.client_cache), "utf-8")
    except OSError as error:
        parser.exit(2, f"error: {error.filename or options.folder}: {error.strerror}\n")
    cases = read_suite(tests).cases
    print(f"Handout: {handout}\nTests: {tests} ({len(cases)} tests, {total_points(cases):g} points)")
    print(f"To grade: {called()} grade {shlex.quote(str(tests))} --submissions PATH ...")
    return 0


def _write_tests(folder: Path, durable: bool, client_cache: bool) -> None:
    folder.mkdir(parents=True)
    for part in ["tests", "durability"] if durable else ["tests"]:
        for path in (ASSIGNMENT / part).iterdir():
            (folder / path.name).write_bytes(path.read_bytes())
    settings = (folder / FILE).read_text("utf-8")
    if durable:
        settings = settings.replace("durable = false", "durable = true")
    if not client_cache:
        settings = settings.replace("client_cache = true", "client_cache = false")
    (folder / FILE).write_text(settings, "utf-8")


def _handout(durable: bool, client_cache: bool) -> str:
    required = free = options = ""
    if durable:
        required += "- **Durability.** A killed server that is restarted still has every write that it had.\n"
        options += " --durable"
    else:
        free += "- Whether a killed server still has its data when it is restarted.\n"
    if client_cache:
        free += "- Whether a client answers with the value that it last wrote or read, instead of printing `ERR_DEP`.\n"
    else:
        required += "- **No client cache.** A client never answers with a remembered value or copies one to a server.\n"
        options += " --no-client-cache"
    template = Template((ASSIGNMENT / "handout.md").read_text("utf-8"))
    return template.substitute(required=required, free=free, options=options)


if __name__ == "__main__":
    run_main(main)
