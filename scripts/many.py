#!/usr/bin/env python3
"""Run many scripts in parallel, each in its own cluster.

    scripts/many.py FOLDER                           run every *.txt, and print its status and time
    scripts/many.py -o answers A.txt B.txt           save the output as answers/A.out and answers/A.err
    scripts/many.py FOLDER -- --gossip-interval 0    pass options to every master

Masters are forked to save start-up time (tools/cli/forked_masters.py). Each prints what `./master < SCRIPT` would.
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__)

import argparse
import json
from collections.abc import Iterator, Sequence
from pathlib import Path

import master
from control.console.command_line import parse
from control.language.examples import script_path
from control.output_paths import OutputError, check_outputs
from control.own_outputs import check_replaceable
from tools.cli.forked_masters import JobResult, ScriptJob, preload, run_all
from tools.cli.shared import at_least, fail, make_parser, run_main
from tools.cli.stopping import SignalRelay


def main(argv: Sequence[str] | None = None, program: str | None = None) -> int:
    """Return the exit status: 1 if any run failed, 2 for invalid options."""
    own, options = _split(sys.argv[1:] if argv is None else argv)
    parser = make_parser(
        program,
        "Run many scripts in parallel, each in its own cluster.",
        "daadkvs many -o answers tour 2-sessions -- --gossip-interval 0",
        usage="%(prog)s [options] SCRIPT [SCRIPT ...] [-- MASTER OPTIONS]",
        more="Exit status: 0 if every run succeeded, 1 if any failed, 2 for invalid options.",
    )
    parser.add_argument("scripts", metavar="SCRIPT", nargs="+", type=_script, help="a script, or a folder of *.txt")
    parser.add_argument("-o", "--output", metavar="DIR", type=Path, help="write NAME.out and NAME.err to DIR")
    parser.add_argument(
        "-j",
        "--jobs",
        metavar="N",
        type=at_least(1),
        default=os.process_cpu_count() or 1,
        help="number of parallel runs (default: one per core)",
    )
    parser.add_argument(
        "--time-limit", metavar="SECONDS", type=at_least(1), default=60, help="timeout per run (default: %(default)s)"
    )
    parser.add_argument("--json", action="store_true", help="print a JSON object for each run")
    arguments = parser.parse_args(own)
    _check(options, parser)
    try:
        jobs = list(_jobs(arguments.scripts, arguments.output))
        if arguments.output is not None:
            _prepare(arguments.output, jobs)
    except OSError as error:
        parser.error(f"{error.filename}: {error.strerror}")
    except (OutputError, ValueError) as error:
        parser.error(str(error))
    failed = False
    preload()
    try:
        with SignalRelay() as relay:
            for result in run_all(jobs, arguments.jobs, arguments.time_limit, options, relay):
                print(_as_json(result) if arguments.json else _as_line(result), flush=True)
                failed = failed or result.status != 0
    except OSError as error:
        if not error.filename:  # standard output
            raise
        return fail(f"{error.filename}: {error.strerror}")
    return 1 if failed else 0


def _script(name: str) -> Path:
    return Path(name if os.path.isdir(name) else script_path(name))


def _split(argv: Sequence[str]) -> tuple[list[str], list[str]]:
    """Split the command line at `--` into our arguments and the master's."""
    end = argv.index("--") if "--" in argv else len(argv)
    return [*argv[:end]], [*argv[end + 1 :]]


def _check(options: list[str], parser: argparse.ArgumentParser) -> None:
    """Exit if the master's options are invalid or can't be shared by several runs."""
    sys.argv = ["master.py", *options]
    parsed = parse(master.__version__)
    if parsed.scripts or parsed.data_dir or parsed.history or parsed.trace:
        parser.error("scripts, --data-dir, --history and --trace can't be shared by several runs")


def _jobs(scripts: list[Path], output: Path | None) -> Iterator[ScriptJob]:
    """Yield a job for each script. Raises OSError or ValueError."""
    names: dict[str, Path] = {}
    for given in scripts:
        found = sorted(path for path in given.iterdir() if path.suffix == ".txt") if given.is_dir() else [given]
        if not found:
            raise ValueError(f"{given}: contains no *.txt files")
        for script in found:
            script.open("rb").close()
            if output is not None and names.setdefault(script.stem, script) != script:
                raise ValueError(f"{script}: its output would overwrite the output of {names[script.stem]}")
            outputs = [(output / script.name).with_suffix(suffix) for suffix in (".out", ".err")] if output else []
            yield ScriptJob(script, outputs)


def _prepare(folder: Path, jobs: list[ScriptJob]) -> None:
    """Check the output files of all jobs, and create their *folder*. Raises OutputError or OSError."""
    files = [path for job in jobs for path in job.outputs]
    check_outputs(files, folders=[folder], inputs=[job.script for job in jobs])
    check_replaceable(files, "name another folder with -o")
    folder.mkdir(parents=True, exist_ok=True)


def _as_line(result: JobResult) -> str:
    outcome = "timed out" if result.timed_out else f"status {result.status}"
    return f"{result.script}: {outcome}, {result.seconds:.2f} s"


def _as_json(result: JobResult) -> str:
    return json.dumps({**result._asdict(), "script": str(result.script)})


if __name__ == "__main__":
    run_main(main)
