#!/usr/bin/env python3
"""Show a live cluster in the browser, where you can cut links and kill servers.

scripts/play.py                 start a new script
scripts/play.py 2-sessions      open a lesson, or your own script
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__)

import argparse
import signal
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

from base.environment import ROOT
from base.formats.commands import UnsupportedCommandError
from base.system.text import NotTextError, read_file
from control.console import signals
from control.console.command_line import seconds
from control.console.output.help import SUMMARIES
from control.language.examples import script_path
from tools.cli.shared import called, fail, make_parser, open_in_browser, run_main
from tools.play.api import NEW_SCRIPT, PlayApi
from tools.play.live_script import LiveScript
from tools.play.web_server import MAX_REQUEST_BYTES, WebServer


def main(argv: Sequence[str] | None = None, program: str | None = None) -> int:
    """Serve the page until a signal arrives or it is no longer used, and return the exit status."""
    options = _parse_options(argv, program)
    try:
        signals.install(signal.getsignal(signal.SIGINT))
        master = "./master" if Path(ROOT, "master").exists() else called()
        with closing(LiveScript(options.gossip_interval, master)) as script:
            return _serve(PlayApi(script, SUMMARIES), options)
    except KeyboardInterrupt:
        print(file=sys.stderr)  # end the line with the terminal's ^C
        return 0
    except signals.Stop as stop:  # the cluster is gone, so the signal may have its usual effect
        signal.signal(stop.signum, signal.SIG_DFL)
        signal.raise_signal(stop.signum)
        return 128 + stop.signum  # a container's first process survives it


def _serve(api: PlayApi, options: argparse.Namespace) -> int:
    try:
        if options.script is None:
            api.open(NEW_SCRIPT)
        else:
            path = Path(script_path(options.script))
            api.open(read_file(path, MAX_REQUEST_BYTES), path.name)
    except OSError as error:
        return fail(f"{options.script}: {error.strerror}")
    except (NotTextError, UnsupportedCommandError) as error:
        return fail(f"{options.script}: {error}")
    try:
        server = WebServer(api, options.port)
    except OSError as error:
        return fail(f"port {options.port}: {error.strerror}")
    print(f"{server.url}\nOpen this address in a browser on this machine. Ctrl-C stops the cluster.", flush=True)
    if not options.no_browser:
        open_in_browser(server.ticket_url, "the page")
    server.serve_until_idle()
    print("Stopping the cluster: no page has been open for ten minutes.", flush=True)
    return 0


def _parse_options(argv: Sequence[str] | None, program: str | None) -> argparse.Namespace:
    parser = make_parser(
        program,
        "Show a live cluster in the browser. Cut links, kill servers, and watch gossip and vector clocks. Every action "
        "becomes a line of a script that you can save.",
        "daadkvs play",
        "daadkvs play 2-sessions",
        more="The page is served on 127.0.0.1 only, and requires the secret in the printed address. Ctrl-C stops the "
        "cluster.",
    )
    add = parser.add_argument
    add("script", metavar="SCRIPT", nargs="?", help="a script file or the name of a lesson")
    add("--port", type=_port, default=0, help="the port to listen on (default: any free port)")
    add("--no-browser", action="store_true", help="print the address without opening a browser")
    add(
        "--gossip-interval",
        type=seconds,
        default=0.0,
        metavar="SECONDS",
        help="start with gossip on, at this interval; answers may then vary between runs (default: 0, off)",
    )
    return parser.parse_args(argv)


def _port(text: str) -> int:
    if not text.isdecimal() or int(text) > 65535:
        raise argparse.ArgumentTypeError(f"not a port: {text!r}")
    return int(text)


if __name__ == "__main__":
    run_main(main)
