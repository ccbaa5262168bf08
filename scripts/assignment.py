#!/usr/bin/env python3
"""Write a ready-made assignment: a handout, and a test suite for `grade` and `autograder`."""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__)

import argparse
import secrets
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from string import Template
from tempfile import TemporaryDirectory

from base.system.output_file import naming, write_file
from base.system.stop_signals import deferred_signals
from control.output_paths import OutputError, check_outputs
from tools.cli.shared import add_requirement_options, at_least, called, fail, make_parser, run_main
from tools.grading.hidden_tests import MAX_HIDDEN_TESTS, private_tests
from tools.grading.judging.case import Case
from tools.grading.judging.suite import ASSIGNMENT, FILE, read_suite
from tools.grading.results.scoring import total_points

_GRADESCOPE_MINUTES = (10, 20, 40)
"""Timeouts that an assignment on Gradescope can have."""

_SPARE_MINUTES = 4
"""For a build, and for the autograder itself."""


def main(argv: Sequence[str] | None = None, prog: str | None = None) -> int:
    """Write the assignment. Return 0, or 2 if it can't be written."""
    parser = _parser(prog)
    options = parser.parse_args(argv)
    if options.seed is not None and not options.hidden:
        parser.error("--seed needs --hidden")
    if options.hidden > MAX_HIDDEN_TESTS:
        parser.error(f"--hidden can be at most {MAX_HIDDEN_TESTS}")
    handout, tests, private = (options.folder / name for name in ("handout.md", "tests", "private-tests"))
    for path in (handout, tests, private) if options.hidden else (handout, tests):
        if os.path.lexists(path):
            return fail(f"{path} already exists")
    try:
        check_outputs(folders=[options.folder])
        folders = {tests: _public_tests(options), options.folder: {handout.name: _handout(options).encode()}}
        if options.hidden:
            seed = secrets.randbits(56) if options.seed is None else options.seed
            folders[private] = private_tests(folders[tests], options.hidden, seed)
        _write(options.folder, folders)
    except OutputError as error:
        return fail(str(error))
    except OSError as error:
        return fail(f"{error.filename or options.folder}: {error.strerror}")
    cases = read_suite(tests).cases
    print(f"Handout: {handout}\nTests: {tests} ({_size(cases)})")
    if options.hidden:
        cases = read_suite(private).cases
        print(f"Private tests: {private} ({_size(cases)}; {options.hidden} hidden, worth half of the points)")
        print(f"Hand out only {handout} and {tests}.")
    graded = shlex.quote(str(private if options.hidden else tests))
    print(f"To grade: {called()} grade {graded} --submissions PATH ...")
    print(f"For Gradescope: {called()} autograder {graded} --total-time {_gradescope_minutes(cases)}")
    return 0


def _parser(prog: str | None) -> argparse.ArgumentParser:
    parser = make_parser(
        prog,
        "Write an assignment in which students implement the nine commands: DIR/handout.md, and a test suite in "
        "DIR/tests for `daadkvs grade` and `daadkvs autograder`. Existing files are never overwritten.",
        "daadkvs assignment homework --hidden 10",
        "daadkvs autograder homework/private-tests --total-time 40",
    )
    parser.add_argument("folder", type=Path, metavar="DIR", help="where to write the assignment")
    add_requirement_options(parser)
    parser.set_defaults(client_cache=True)

    add = parser.add_argument_group("hidden tests").add_argument
    add(
        "--hidden",
        type=at_least(0),
        default=0,
        metavar="N",
        help="also write DIR/private-tests, to grade with and not to hand out: the public tests, and N random scripts "
        "that detect typical bugs and are worth half of the points",
    )
    add("--seed", type=at_least(0), metavar="S", help="seed of the hidden tests (default: one that can't be guessed)")
    return parser


def _write(root: Path, folders: Mapping[Path, Mapping[str, bytes]]) -> None:
    """Create files, given by folder and name. They appear in *root* only when all are complete. Raises OSError."""
    root.mkdir(parents=True, exist_ok=True)
    with naming(root), deferred_signals(), TemporaryDirectory(prefix=".daadkvs-", dir=root) as staging:
        for folder, files in folders.items():
            (draft := staging / folder.relative_to(root)).mkdir(exist_ok=True)
            for name, content in files.items():
                write_file(draft / name, content)
        for path in [*Path(staging).iterdir()]:
            path.rename(root / path.name)


def _public_tests(options: argparse.Namespace) -> dict[str, bytes]:
    """Return the files of the suite, by name."""
    parts = ["tests", "durability"] if options.durable else ["tests"]
    files = {path.name: path.read_bytes() for part in parts for path in (ASSIGNMENT / part).iterdir()}
    if options.durable:
        files[FILE] = files[FILE].replace(b"durable = false", b"durable = true")
    if not options.client_cache:
        files[FILE] = files[FILE].replace(b"client_cache = true", b"client_cache = false")
    if options.allow_err_key:
        files[FILE] = files[FILE].replace(b"allow_err_key = false", b"allow_err_key = true")
    return files


def _handout(options: argparse.Namespace) -> str:
    required = free = flags = hidden = ""
    if options.durable:
        required += "- **Durability.** A killed server that is restarted still has every write that it had.\n"
        flags += " --durable"
    else:
        free += "- Whether a killed server still has its data when it is restarted.\n"
    if options.client_cache:
        free += "- Whether a client answers with the value that it last wrote or read, instead of printing `ERR_DEP`.\n"
        free += "- Whether writes also travel through clients, from one of a client's servers to another.\n"
    else:
        required += "- **No client cache.** A client never answers with a remembered value or copies one to a server.\n"
        flags += " --no-client-cache"
    if options.allow_err_key:
        free += "- Whether a client prints `ERR_KEY` instead of `ERR_DEP` if its server has no value for the key.\n"
        free += "  This doesn't count as reading an older value.\n"
        flags += " --allow-err-key"
    else:
        required += "- **No false `ERR_KEY`.** A client that has written or read a key never gets `ERR_KEY` for it.\n"
    if options.hidden:
        hidden = "Half of the points are for hidden tests, which are random scripts like those of `daadkvs test`.\n"
    template = Template((ASSIGNMENT / "handout.md").read_text("utf-8"))
    return template.substitute(required=required, free=free, options=flags, hidden=hidden)


def _size(cases: Sequence[Case]) -> str:
    return f"{len(cases)} tests, {total_points(cases):g} points"


def _gradescope_minutes(cases: Sequence[Case]) -> int:
    """Return the shortest timeout in which every test can have its full time, or else the longest."""
    needed = sum(case.settings.timeout for case in cases) / 60 + _SPARE_MINUTES
    return next((minutes for minutes in _GRADESCOPE_MINUTES if minutes >= needed), _GRADESCOPE_MINUTES[-1])


if __name__ == "__main__":
    run_main(main)
