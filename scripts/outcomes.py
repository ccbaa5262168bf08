#!/usr/bin/env python3
"""List every output that a script can have, with a gossip schedule that produces each.

scripts/outcomes.py SCRIPT                     as text; - is standard input
scripts/outcomes.py --report page.html SCRIPT  also as an HTML page that works offline
scripts/outcomes.py --deaths 1 SCRIPT          also let any one server crash between two commands
scripts/outcomes.py --script 2 SCRIPT          print the script with the lines that force output 2
scripts/outcomes.py --json SCRIPT              as JSON (see docs/outcomes.md)
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__, ("msgpack", "rpyc"))

import json
import select
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from base.formats.commands import UnsupportedCommandError
from base.system.output_file import write_file
from base.system.text import NotTextError, read_file, read_stream
from checking.outcomes.analysis import LIMIT, Outcomes, outcomes, search_for_output
from checking.outcomes.forcing import UnforceableError, forcing_script
from checking.outcomes.plan import check_line_count, make_plan
from checking.outcomes.render import page, text, to_dict
from control.console.command_line import API_VARIABLE
from control.language.examples import script_path
from control.output_paths import OutputError, check_outputs
from tools.cli.shared import at_least, fail, make_parser, print_messages, progress_if_slow, run_main
from tools.cli.stopping import try_to_die_with_parent

DEFAULT_SCHEDULES = 20

FINDING_SCHEDULES = "searching for short schedules …"


def main(argv: Sequence[str] | None = None, program: str | None = None) -> int:
    """Analyse the script and return the exit status."""
    parser = make_parser(
        program,
        "List every output that a script can have, with a gossip schedule that produces each.",
        "daadkvs outcomes 5-chain",
        more="Exit status: 0 for one output, 1 for several or undecided, 2 if a file cannot be read or written. "
        "With --script: 0 if a script was printed, and 1 if none can force that output.",
    )
    add = parser.add_argument
    add("script", type=script_path, metavar="SCRIPT", help="the script; - for standard input")
    add("--limit", type=at_least(1), default=LIMIT, metavar="N", help="list at most N outputs (default: %(default)s)")
    add("--deaths", type=int, choices=(0, 1), default=0, help="number of servers that may crash (default: 0)")
    add(
        "--schedules",
        type=at_least(0),
        default=DEFAULT_SCHEDULES,
        metavar="N",
        help="show the first N outputs with their schedules (default: %(default)s)",
    )
    printed = parser.add_mutually_exclusive_group()
    printed.add_argument("--json", action="store_true", help="print one JSON object")
    printed.add_argument(
        "--script",
        dest="forced",
        type=at_least(1),
        metavar="N",
        help="print the script with the gossip and killServer lines that make it print output N",
    )
    add("--report", type=Path, metavar="FILE", help="also write an HTML report to FILE")
    if is_for_api := API_VARIABLE in os.environ:
        _die_with_caller()
        add("--search", type=int, metavar="N", help="only search for the output in the first N bytes of standard input")
    arguments = parser.parse_args(argv)
    if is_for_api and arguments.search is not None:
        stdout = sys.stdin.buffer.read(arguments.search)
        print(json.dumps(search_for_output(read_stream(sys.stdin.buffer), stdout, arguments.deaths)))
        return 0
    try:
        check_outputs([arguments.report], inputs=[0 if arguments.script == "-" else arguments.script])
        script = read_stream(sys.stdin.buffer) if arguments.script == "-" else read_file(Path(arguments.script))
        check_line_count(script, arguments.script)
    except OutputError as error:
        return fail(str(error))
    except OSError as error:
        return fail(f"{arguments.script}: {error.strerror}")
    try:
        with progress_if_slow("searching for outputs …"):
            found = outcomes(script, limit=arguments.limit, deaths=arguments.deaths)
    except (NotTextError, UnsupportedCommandError) as error:
        return fail(f"{arguments.script}: {error}")
    if arguments.report:
        name = "standard input" if arguments.script == "-" else Path(arguments.script).name
        with progress_if_slow(FINDING_SCHEDULES):
            html = page(found, arguments.schedules, name)
        try:
            write_file(arguments.report, html.encode())
        except OSError as error:
            return fail(f"{arguments.report}: {error.strerror}")
    if arguments.forced is not None:
        return _print_script(found, arguments.forced)
    if arguments.json:
        private_fields = _describe_syntax(script) if is_for_api and found.errors else {}
        with progress_if_slow(FINDING_SCHEDULES):
            fields = to_dict(found, arguments.schedules)
        print(json.dumps(fields | private_fields))
    else:
        with progress_if_slow(FINDING_SCHEDULES):
            lines = list(text(found, arguments.schedules))
        print(*lines, sep="\n")
    return 0 if found.is_always_the_same else 1


def _print_script(found: Outcomes, number: int) -> int:
    """Print the script that forces an output, and return the exit status."""
    if number > len(found.outcomes):
        return fail(f"there is no output {number}; the list ends with output {len(found.outcomes)}")
    try:
        with progress_if_slow(FINDING_SCHEDULES):
            script = forcing_script(found, found.outcomes[number - 1])
    except UnforceableError as error:
        print_messages("error", [f"output {number}: {error}"])
        return 1
    sys.stdout.buffer.write(script)
    return 0


def _die_with_caller() -> None:
    """Make sure that the analysis doesn't outlive the call of `daadkvs.outcomes` that is reading our stdout."""
    try_to_die_with_parent()
    poller = select.poll()
    poller.register(1, select.POLLERR)
    if poller.poll(0):  # it has died already; our parent's pid can't show that, since it may be a wrapper of Python
        sys.exit(2)


def _describe_syntax(script: bytes) -> dict[str, Any]:
    """Tell `daadkvs.outcomes` which lines don't parse, if any, and whether there are commands too."""
    plan = make_plan(script)
    errors = [f"line {line}: {error}" for line, error in plan.errors.items() if line not in plan.texts]
    return {"syntax_errors": errors, "has_commands": bool(plan.texts)} if errors else {}


if __name__ == "__main__":
    run_main(main)
