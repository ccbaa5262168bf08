#!/usr/bin/env python3
"""Run a script, check its answers, and write an HTML report.

    scripts/lesson.py                                       a short random script with every kind of fault
    scripts/lesson.py --operations 100 --kill-every 20      a random script, with the options of generate.py
    scripts/lesson.py 2-sessions                            a script from examples/
    scripts/lesson.py script -o folder                      your own script, with the results in folder/

The output directory receives the script, its output, its history, its trace and report.html.
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__)

import argparse
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path

from base.environment import ROOT
from base.system.stop_signals import deferred_signals
from base.system.text import NotTextError, clean, read_file, read_stream
from checking.outcomes.plan import check_line_count
from control.language.examples import example_names, script_path
from control.output_paths import OutputError, check_outputs
from control.own_outputs import capturing, check_replaceable, write_own
from control.settings import check_trace_folder
from scripts import check, report
from scripts.generate import add_options
from tools.cli.shared import fail, make_parser, run_main
from tools.cli.stopping import SignalRelay
from tools.report.paths import short_names
from tools.workload import Workload, WorkloadPlan

DEFAULT_WORKLOAD = (
    "--operations=200 --keys=10 --clients=4 --servers=4 "
    "--partition-every=30 --kill-every=60 --move-every=20 --stabilize-every=60"
)
"""The workload that is generated if no workload option is given."""


def main(argv: Sequence[str] | None = None, program: str | None = None) -> int:
    """Run the lesson and return the checker's exit status, or 2 if the script could not be run."""
    options = _options(argv, program)
    folder: Path = options.output
    try:
        copy = folder / "script"
        is_copied = copy.is_file() and copy.read_bytes() == options.script  # as in `daadkvs lesson lesson/script`
        _check_folder(folder, [] if is_copied else [copy], options.name)
        folder.mkdir(parents=True, exist_ok=True)
        if not is_copied:
            write_own(copy, options.script)
        return _teach(folder, options.name)
    except OutputError as error:
        return fail(str(error))
    except OSError as error:
        return fail(f"{error.filename or 'standard input'}: {error.strerror}")


def _teach(folder: Path, name: str | None) -> int:
    """Run the script in *folder*, write its report and check its history. Raises OSError."""
    page, history = folder / "report.html", folder / "history"
    with capturing(folder / "printed") as printed_fd, capturing(history) as history_fd:
        status = _run(folder, ["--no-pipeline"] if name else [], printed_fd, history_fd)
        if status not in (0, 1):
            sys.exit(status)  # without replacing the earlier results
    title = "standard input" if name == "-" else short_names([name])[name] if name else "a random script"
    report_options = [f"--title={title}", f"--history={history}", f"--script={folder / 'script'}"]
    if failed := report.main([f"--output={page}", *report_options, "--", str(folder / "trace")]):
        return failed
    print(f"Report: {page}\nOutput: {folder / 'printed'}\nHistory: {history}", flush=True)
    return check.main(["--", str(history)])


def _options(argv: Sequence[str] | None, program: str | None) -> argparse.Namespace:
    """Parse the command line, and read or generate the script into the attribute `script`."""
    parser = make_parser(
        program,
        "Run a script, check its answers, and write an HTML report.",
        "daadkvs lesson",
        "daadkvs lesson --operations 100 --kill-every 20",
        "daadkvs lesson 2-sessions",
        more=f"Bundled scripts: {', '.join(example_names())}. Without a script or workload options, a short random "
        "script with every kind of fault is used. If you give any workload option, the others take the defaults "
        "shown by `daadkvs generate --help`.",
    )
    add = parser.add_argument
    add("name", metavar="SCRIPT", nargs="?", help="the script, or - for standard input (default: a random script)")
    add("-o", "--output", metavar="DIR", type=Path, default=Path("lesson"), help="output directory (default: lesson)")
    add_options(parser)
    parser.set_defaults(**dict.fromkeys(WorkloadPlan._fields))
    options = parser.parse_args(argv)
    given = {name: value for name, value in vars(options).items() if name in WorkloadPlan._fields and value is not None}
    if options.name and given:
        parser.error("workload options cannot be combined with a script")
    if options.name:
        options.script = _read(options.name)
    else:
        defaults = argparse.ArgumentParser()
        add_options(defaults)
        plan = {**vars(defaults.parse_args([] if given else DEFAULT_WORKLOAD.split())), **given}
        options.script = "".join(f"{line}\n" for line in Workload(WorkloadPlan(**plan)).lines()).encode()
    return options


def _read(name: str) -> bytes:
    """Read a script, or exit with status 2 if it is unreadable, too large or not text."""
    try:
        script = read_stream(sys.stdin.buffer) if name == "-" else read_file(Path(script_path(name)))
        check_line_count(script, name)
        clean(script)  # raises NotTextError
    except OSError as error:
        sys.exit(fail(f"{name}: {error.strerror}"))
    except NotTextError as error:
        sys.exit(fail(f"{name}: {error}"))
    return script


def _check_folder(folder: Path, scripts: list[Path], name: str | None) -> None:
    """Raise OutputError unless *scripts* and the results of the script called *name* may be written."""
    results = [folder / "history", folder / "printed", folder / "report.html"]
    source = 0 if name == "-" else name and script_path(name)
    check_outputs(results, scripts=scripts, folders=[folder, folder / "trace"], inputs=[source])
    check_trace_folder(folder / "trace")
    check_replaceable(results + scripts, "name another folder with -o")


def _run(folder: Path, options: list[str], printed_fd: int, history_fd: int) -> int:
    """Run the script in *folder* and return the master's exit status. Raises OSError."""
    recorded = [f"--history=/dev/fd/{history_fd}", f"--trace={folder / 'trace'}"]
    command = [*environment.python_command(), f"{ROOT}/master.py", *options, *recorded, "--", str(folder / "script")]

    def prepare_master() -> None:
        relay.prepare_child()
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])  # until Python has started, as the launcher does

    with SignalRelay() as relay:
        with deferred_signals():
            master = subprocess.Popen(command, stdout=printed_fd, pass_fds=[history_fd], preexec_fn=prepare_master)
            relay.children.add(master.pid)
        status = master.wait()
        relay.children.remove(master.pid)
    return status


if __name__ == "__main__":
    run_main(main)
