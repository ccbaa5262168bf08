#!/usr/bin/env python3
"""Shows a live cluster in a page of the browser, where links are cut and servers killed by hand.

scripts/play.py                 a new script
scripts/play.py 2-sessions      a script of examples/, or one of yours
"""

from __future__ import annotations

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from console import environment

environment.enter(__name__)

import argparse
from collections.abc import Sequence

from console.command_line import seconds
from scripts.shared import open_in_browser, parser_of, run_main
from tools.play.web_server import play


def main(words: Sequence[str] | None = None, program: str | None = None) -> int:
    """Returns the exit status."""
    parser = parser_of(
        program,
        "Shows a live cluster in a page of the browser. Servers are killed and links cut by hand, and everything that "
        "is done becomes a line of a script.",
        "daadkvs play",
        "daadkvs play 2-sessions",
        more="The page is on this machine only, at the address that is printed, and only this address opens it. Ctrl-C "
        "ends the cluster.",
    )
    add = parser.add_argument
    add("script", metavar="SCRIPT", nargs="?", help="a script to begin with")
    add("--port", type=_port, default=0, help="where the page is (default: any free port)")
    add("--no-browser", action="store_true", help="only print the address")
    add(
        "--gossip-interval",
        type=seconds,
        default=0.0,
        metavar="SECONDS",
        help="have servers gossip by themselves; then another run of the script may answer otherwise (default: 0, off)",
    )
    options = parser.parse_args(words)
    show = _ignore if options.no_browser else lambda address: open_in_browser(address, "the page")
    return play(options.script, options.port, options.gossip_interval, show)


def _ignore(_: str) -> None:
    """Show nothing: the address is printed."""


def _port(text: str) -> int:
    if not text.isdecimal() or int(text) > 65535:
        raise argparse.ArgumentTypeError(f"not a port: {text!r}")
    return int(text)


if __name__ == "__main__":
    run_main(main)
