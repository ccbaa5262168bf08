#!/usr/bin/env python3
"""Runs a script, judges its answers, and makes a page that shows what happened.

    scripts/lesson.py                                       a random script, short and with all kinds of faults
    scripts/lesson.py --operations 100 --kill-every 20      another; the options are those of generate.py
    scripts/lesson.py 2-sessions                            a script of examples/
    scripts/lesson.py script -o folder                      one of yours; all files go to this folder, not to lesson/

The folder then has the script, what it printed, its history, its trace, and report.html.
"""

from __future__ import annotations

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from console import environment

environment.enter(__name__)

import argparse
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

from control.script_reader import example_names, script_path
from formats.text import NotTextError, clean
from scripts import check, report
from scripts.shared import ROOT, parser_of, run_main
from scripts.workload import Plan, Workload, add_options

SHORT = (
    "--operations=200 --keys=10 --clients=4 --servers=4 "
    "--partition-every=30 --kill-every=60 --move-every=20 --stabilize-every=60"
)
"""What a random script is like if no option says anything about it."""


def main(words: Sequence[str] | None = None, program: str | None = None) -> int:
    """Returns the exit status: that of check.py, or 2 if the script could not be run."""
    options = _options(words, program)
    folder: Path = options.output
    try:
        _begin(folder, options.script)
        status = _run(folder, ["--no-pipeline"] if options.name else [])
    except OSError as error:
        print(f"error: {error.filename or 'standard input'}: {error.strerror}", file=sys.stderr)
        return 2
    if status not in (0, 1):
        return status
    page, history = folder / "report.html", folder / "history"
    about = [f"--title={options.name or 'a random script'}", f"--history={history}", f"--script={folder / 'script'}"]
    if failed := report.main([f"--output={page}", *about, "--", str(folder / "trace")]):
        return failed
    print(f"{page} shows what happened, {folder / 'printed'} what was printed, and {history} is", flush=True)
    return check.main(["--", str(history)])


def _options(words: Sequence[str] | None, program: str | None) -> argparse.Namespace:
    """What the command line says, with the whole *script*."""
    parser = parser_of(
        program,
        "Runs a script, judges its answers, and makes a page that shows what happened.",
        "daadkvs lesson",
        "daadkvs lesson --operations 100 --kill-every 20",
        "daadkvs lesson 2-sessions",
        more=f"These scripts come with Daadkvs: {', '.join(example_names())}. `daadkvs generate --help` has the "
        "defaults of the options that are left out; without any of them, a random script is short and has all kinds of "
        "faults.",
    )
    add = parser.add_argument
    add("name", metavar="SCRIPT", nargs="?", help="the script (default: a random one); - is standard input")
    add("-o", "--output", metavar="DIR", type=Path, default=Path("lesson"), help="where all files go (default: lesson)")
    add_options(parser)
    parser.set_defaults(**dict.fromkeys(Plan._fields))
    options = parser.parse_args(words)
    said = {name: value for name, value in vars(options).items() if name in Plan._fields and value is not None}
    if options.name and said:
        parser.error("the options of a random script say nothing about another")
    if options.name:
        options.script = _read(options.name, parser)
    else:
        usual = argparse.ArgumentParser()
        add_options(usual)
        plan = {**vars(usual.parse_args([] if said else SHORT.split())), **said}
        options.script = "".join(f"{line}\n" for line in Workload(Plan(**plan)).lines()).encode()
    return options


def _read(name: str, parser: argparse.ArgumentParser) -> bytes:
    """A whole script. Ends the program where it can't be read."""
    try:
        script = sys.stdin.buffer.read() if name == "-" else Path(script_path(name)).read_bytes()
        clean(script)  # which says so if it is no text
    except OSError as error:
        parser.exit(2, f"error: {name}: {error.strerror}\n")
    except NotTextError as error:
        parser.exit(2, f"error: {name}: {error}\n")
    return script


def _begin(folder: Path, script: bytes) -> None:
    """Write the script, and remove what is left of an earlier one. Raises OSError."""
    folder.mkdir(parents=True, exist_ok=True)
    for name in ("history", "printed", "report.html"):
        (folder / name).unlink(missing_ok=True)
    shutil.rmtree(folder / "trace", ignore_errors=True)
    (folder / "script").write_bytes(script)


def _run(folder: Path, options: list[str]) -> int:
    """Run the script in the folder; returns the exit status of the master. Raises OSError."""
    recorded = [f"--history={folder / 'history'}", f"--trace={folder / 'trace'}"]
    command = [sys.executable, "-E", f"{ROOT}/master.py", *options, *recorded, "--", str(folder / "script")]
    with (folder / "printed").open("wb") as printed, subprocess.Popen(command, stdout=printed) as master:
        try:
            return master.wait()
        except KeyboardInterrupt:
            master.wait()  # the master has got it as well, and ends in good order
            raise


if __name__ == "__main__":
    run_main(main)
