#!/usr/bin/env python3
"""Turn the trace of a run into an HTML report, an SVG diagram or a ShiViz log.

./master --trace DIR script
scripts/report.py DIR -o report.html            a report that opens offline in any browser
scripts/report.py DIR DIR2 -o report.html       two runs side by side, with their first difference
scripts/report.py DIR --svg diagram.svg         the space-time diagram
scripts/report.py DIR --shiviz out.log          a log for ShiViz
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__)

import argparse
import gc
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TypeVar

from base.diagnostics.tracing import TraceError, Traces, stream_run
from base.formats.commands import UnsupportedCommandError
from base.system.output_file import write_file
from base.system.text import NotTextError
from control.language.examples import script_path
from control.language.grammar import CommandError
from control.output_paths import OutputError, check_outputs
from control.own_outputs import check_replaceable, write_own
from tools.cli.shared import make_parser, open_in_browser, print_messages, progress_if_slow, run_main
from tools.report.assessment import MismatchError, assess_history, assess_script
from tools.report.builder import build_timeline
from tools.report.html_page import comparison, page
from tools.report.paths import short_names
from tools.report.shiviz import shiviz
from tools.report.svg import draw
from tools.report.timeline import RunTimeline

T = TypeVar("T")

_OUTPUT = Path("report.html")


def _write(path: Path, text: str) -> None:
    data = text.encode("utf-8", "backslashreplace")
    try:
        if path == Path("-"):
            sys.stdout.buffer.write(data)
        elif path.name == _OUTPUT.name:  # a later run may choose this name by itself
            write_own(path, data)
        else:
            write_file(path, data)
    except OSError as error:
        raise TraceError(f"{path}: {error.strerror}") from error


def _options(argv: Sequence[str] | None, program: str | None) -> argparse.Namespace:
    parser = make_parser(
        program,
        "Turn the trace of a run into an interactive HTML report.",
        "daadkvs --trace trace tour",
        "daadkvs report trace",
        more="The report is a single file that works offline.",
    )
    add = parser.add_argument
    add(
        "folders",
        type=Path,
        nargs="+",
        metavar="DIR",
        help="the directory written by --trace; give two to compare runs",
    )
    add(
        "-o",
        "--output",
        type=Path,
        metavar="FILE",
        help="write the report to FILE (default: report.html, unless --shiviz or --svg is given)",
    )
    add("--title", help="the title of the report (default: the names of the scripts)")
    add("--history", type=Path, metavar="FILE", help="check the run's history and show the verdict")
    add(
        "--script",
        type=lambda name: Path(script_path(name)),
        metavar="FILE",
        help="show the comments of the run's script, and its other possible outputs",
    )
    add("--open", action="store_true", help="open the report in a browser")
    add("--shiviz", type=Path, metavar="FILE", help="write a log for ShiViz")
    add("--svg", type=Path, metavar="FILE", help="write the space-time diagram as SVG (- for standard output)")
    options = parser.parse_args(argv)
    if len(options.folders) > 2:
        parser.error("at most two runs can be shown side by side")
    if len(options.folders) == 2:
        for name in ("history", "script", "shiviz", "svg"):
            if getattr(options, name):
                parser.error(f"--{name} cannot be used with two runs")
    return options


def _shiviz_log(traces: Traces) -> str:
    return "\n".join(shiviz(traces)) + "\n"


def _convert(folder: Path, converter: Callable[[Traces], T]) -> T:
    """Apply *converter* to the traces in *folder*. Raises TraceError, also for events with malformed details."""
    try:
        return converter(stream_run(folder))
    except (AttributeError, CommandError, LookupError, TypeError, ValueError) as error:
        raise TraceError(f"{folder}: the traces are corrupt or in an unknown format: {error!r}") from error


def _page(timeline: RunTimeline, options: argparse.Namespace) -> str:
    try:
        verdict = assess_history(timeline, options.history) if options.history else None
        with progress_if_slow("searching for other possible outputs …"):
            outcomes = assess_script(timeline, options.script) if options.script else None
    except OSError as error:
        raise TraceError(f"{error.filename}: {error.strerror}") from error
    except (NotTextError, UnsupportedCommandError) as error:
        raise TraceError(f"{options.script}: {error}") from error
    return page(timeline, options.title or ", ".join(timeline.scripts) or "a run", verdict=verdict, outcomes=outcomes)


def main(argv: Sequence[str] | None = None, program: str | None = None) -> int:
    """Write the requested files and return the exit status."""
    options = _options(argv, program)
    environment.require_versions("msgpack")
    gc.disable()  # the timeline lives until exit, and scanning it for garbage would take a quarter of the time
    folder, *others = options.folders
    output = options.output or (None if options.shiviz or options.svg else _OUTPUT)
    traces = (path for folder in options.folders for path in folder.glob("*.trace"))
    try:
        files = [path for path in (output, options.shiviz, options.svg) if path != Path("-")]
        check_outputs(files, inputs=[options.history, options.script, *traces])
        if output and not options.output:
            check_replaceable([output], "name an output")
        if options.shiviz:
            _write(options.shiviz, _convert(folder, _shiviz_log))
        if others:
            short = short_names(map(str, options.folders))
            names = (short[str(folder)], short[str(others[0])])
            title = options.title or " and ".join(names)
            first, second = (_convert(path, build_timeline) for path in options.folders)
            _write(output or _OUTPUT, comparison(first, second, title, names))
        elif output or options.svg:
            timeline = _convert(folder, build_timeline)
            if options.svg:
                _write(options.svg, draw(timeline))
            if output:
                _write(output, _page(timeline, options))
    except (MismatchError, OutputError, TraceError, UnsupportedCommandError) as error:
        print_messages("error", [str(error)])
        return 1
    if output and not options.output:
        print(f"Report: {output}", file=sys.stderr)
    if output and options.open and output != Path("-"):
        open_in_browser(output.resolve().as_uri(), str(output))
    return 0


if __name__ == "__main__":
    run_main(main)
