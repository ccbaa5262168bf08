"""Parse and validate the master's command line. The defaults are in control/settings.py."""

import argparse
import os
import re
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, NoReturn

from base.formats.limits import (
    SAFE_HOST_TIMEOUT_SECONDS,
    SHORTEST_HOST_TIMEOUT_SECONDS,
    SHORTEST_TIMEOUT_SECONDS,
    STABILIZE_TIMEOUT_SECONDS,
)
from base.system.user_errors import ArgumentParser
from control.console.output.streams import OutputClosedError, report_closed_output, say, write_to_stream
from control.language import grammar
from control.language.examples import script_path
from control.settings import ENGINE, Arguments
from node.protocol.shaping import Shape, loss_of, time_of

LONG_DASHES = tuple("‐‑‒–—―−")

COMMAND_VARIABLE = "DAADKVS_COMMAND"
"""The environment variable in which the launcher passes its own name, for --help."""

API_VARIABLE = "DAADKVS_FOR_API"
"""The private environment variable that daadkvs.py sets for the programs that it starts."""


def seconds(text: str) -> float:
    """Parse a number of seconds, as an argparse type."""
    try:
        value = float(text)
    except ValueError:
        value = -1.0
    if not 0 <= value <= 86400:
        raise argparse.ArgumentTypeError(f"not a number of seconds from 0 to 86400: {text!r}")
    return value


def _engine(text: str) -> str:
    if not re.fullmatch(re.escape(ENGINE) + r"(tls|tcp)://[^/\s]+:[0-9]{1,5}", text):
        raise argparse.ArgumentTypeError(f"not of the form {ENGINE}tls://HOST:PORT: {text!r}")
    if int(text.rpartition(":")[2]) > 65535:
        raise argparse.ArgumentTypeError(f"the port must be at most 65535: {text!r}")
    return text


def _number(text: str) -> int:
    if not re.fullmatch("[0-9]{1,18}", text):
        raise argparse.ArgumentTypeError(f"not a number of 1 to 18 digits: {text!r}")
    return int(text)


def argument_type[Value](convert: Callable[[str], Value]) -> Callable[[str], Value]:
    """Turn a function into an argparse type that reports the message of its ValueError."""

    def checked(text: str) -> Value:
        try:
            return convert(text)
        except ValueError as error:
            raise argparse.ArgumentTypeError(str(error)) from error

    return checked


def _path(kind: str) -> Callable[[str], Path]:
    """Return an argparse type for a path. It expands `~`, which shells leave alone in `--option=~/path`."""

    def path(text: str) -> Path:
        if not text:
            raise argparse.ArgumentTypeError(f"the {kind} name is empty")
        if text.startswith("~") and os.path.lexists(text):
            say(f"warning: using the existing ./{text}, not {os.path.expanduser(text)}")
            return Path(text)
        return Path(os.path.expanduser(text))

    return path


_folder, _file = _path("folder"), _path("file")


class _PrintAndExit(argparse.Action):
    """An option that prints a text and exits. Unlike argparse's own actions, it reports write errors."""

    def __init__(self, option_strings: list[str], dest: str, text: Callable[[], str], help: str) -> None:
        super().__init__(option_strings, argparse.SUPPRESS, nargs=0, default=argparse.SUPPRESS, help=help)
        self._text = text

    def __call__(self, parser: argparse.ArgumentParser, *_: Any) -> NoReturn:
        if API_VARIABLE in os.environ:
            parser.exit(2, f"error: {self.option_strings[-1]} would only print a text, and start no cluster\n")
        try:
            write_to_stream(1, self._text().encode())
        except OutputClosedError as error:
            sys.exit(report_closed_output(error))
        sys.exit(0)


def parse(version: str) -> Arguments:
    """Parse `sys.argv`. Exit with status 2 if it is invalid."""
    parser = _parser(version)
    for word in sys.argv[1:]:
        if word[:1] in LONG_DASHES and not os.path.lexists(word):
            parser.error(f"{word} begins with a long dash; options begin with -- or -")
    arguments = parser.parse_intermixed_args(namespace=Arguments())
    if os.environ.pop(API_VARIABLE, None):  # the run's other processes must not inherit it
        _refuse_script_files(parser, arguments.scripts)
    if arguments.timeout < SHORTEST_TIMEOUT_SECONDS:
        parser.error(f"argument --timeout: must be at least {SHORTEST_TIMEOUT_SECONDS:g}")
    try:
        Shape.checked(arguments.delay, arguments.jitter, arguments.loss)
    except ValueError as error:
        parser.error(f"argument --jitter: {error}")
    if arguments.json and arguments.show:
        parser.error("argument --show: not allowed with argument --json")
    if arguments.record and not arguments.json:
        parser.error("argument --record: only with --json, which reports the paths of the recording")
    _check_engine(parser, arguments)
    return arguments


def _refuse_script_files(parser: argparse.ArgumentParser, scripts: list[str]) -> None:
    """Exit unless all commands come from stdin. The API would take the replies to a file's lines for its own."""
    for name in scripts:
        if name != "-" and os.path.realpath(name) != os.path.realpath("/dev/stdin"):
            parser.exit(2, f"error: {name!r} is not an option; to run a script, pass its text to Run.script\n")


def _check_engine(parser: argparse.ArgumentParser, arguments: Arguments) -> None:
    """Exit with an error if the options for several machines are inconsistent."""
    files = {"--tls-ca": arguments.tls_ca, "--tls-cert": arguments.tls_cert, "--tls-key": arguments.tls_key}
    given = [option for option, path in files.items() if path is not None]
    if arguments.engine is None:
        for option in (*given, *(["--insecure-engine"] if arguments.insecure_engine else [])):
            parser.error(f"argument {option}: only with --engine")
        if arguments.place is not None and arguments.hosts is None:
            parser.error("argument --place: only with --hosts or --engine")
    elif arguments.hosts is not None:
        parser.error("argument --hosts: not allowed with argument --engine")
    elif arguments.engine.startswith(f"{ENGINE}tls://"):
        for option in [option for option in files if option not in given]:
            parser.error(f"argument {option}: required for a tls:// scheduler")
    elif not arguments.insecure_engine:
        parser.error(
            "argument --engine: without TLS, anyone on the network can run code on the cluster's machines; "
            "use --insecure-engine to accept that"
        )
    elif given:
        parser.error(f"argument {given[0]}: not allowed with a tcp:// scheduler")
    if arguments.host_python is not None and arguments.hosts is None:
        parser.error("argument --host-python: only with --hosts")
    if arguments.host_timeout < SHORTEST_HOST_TIMEOUT_SECONDS:
        parser.error(f"argument --host-timeout: must be at least {SHORTEST_HOST_TIMEOUT_SECONDS:g}")


def _parser(version: str) -> argparse.ArgumentParser:
    parser = ArgumentParser(
        prog=os.environ.get(COMMAND_VARIABLE),  # by default, the name of the file that was started
        description="Daadkvs, an eventually consistent, distributed key-value store.\n"
        "Reads commands, one per line, from the given files or from standard input;\n"
        "at a terminal it shows a prompt. Answers go to stdout, errors to stderr.",
        formatter_class=argparse.RawDescriptionHelpFormatter,
        add_help=False,
    )
    parser.add_argument(
        "-h", "--help", action=_PrintAndExit, text=lambda: _help(parser), help="show this help and exit"
    )
    parser.add_argument(
        "scripts",
        metavar="FILE",
        nargs="*",
        type=script_path,
        help="scripts to run, in this order; - is standard input",
    )
    _add_server_options(parser)
    _add_link_options(parser)
    _add_master_options(parser)
    _add_engine_options(parser)
    parser.add_argument(
        "--version", action=_PrintAndExit, text=lambda: f"Daadkvs {version}\n", help="show the version and exit"
    )
    return parser


def _help(parser: argparse.ArgumentParser) -> str:
    """Build the text of --help: the options, followed by the commands."""
    from control.console.output.help import SUMMARIES  # scripts start faster without it

    entries = {name: f"  {grammar.usage(name)}\n      {SUMMARIES[name]}" for name in grammar.ALL_COMMANDS}
    commands = "\n".join(entries[name] for name in grammar.SCRIPT_COMMANDS)
    interactive = "\n".join(entries[name] for name in grammar.INTERACTIVE_COMMANDS)
    parser.epilog = (
        f"example:\n  %(prog)s --show tour\n\n"
        f"commands:\n{commands}\n\ninteractive commands (at the prompt only; Tab completes):\n{interactive}\n\n"
        "The exit status is 0 on success, 1 after any error, 2 for invalid options,\n"
        "and 128 + n after signal n."
    )
    return parser.format_help()


def _add_server_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--data-dir",
        metavar="DIR",
        type=_folder,
        help="persist the servers' data in DIR for later runs (default: a temporary directory)",
    )
    parser.add_argument(
        "--gossip-interval",
        metavar="SECONDS",
        type=seconds,
        help="a server with new writes gossips after this long without further updates; 0 turns gossip off "
        f"(default: {Arguments.gossip_interval:g}, but a script sees no gossip until its input pauses or it "
        "shapes a link)",
    )
    parser.add_argument(
        "--fsync",
        choices=("always", "interval", "never"),
        help="when to fsync the write-ahead log: before each acknowledgement, once per second, or never; "
        "acknowledged writes always survive a killed server (default: always with --data-dir, otherwise never)",
    )
    parser.add_argument(
        "--timeout",
        metavar="SECONDS",
        type=seconds,
        help="kill a process that makes no progress for this long, not counting time spent waiting for a CPU "
        f"(default: {Arguments.timeout:g}); during stabilize {STABILIZE_TIMEOUT_SECONDS[0]:g} s are enough, but a "
        "value given here also applies to a server that is writing to disk",
    )


def _add_link_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--delay",
        metavar="TIME",
        type=argument_type(time_of),
        help="the delay of each message between servers, such as 20ms (default: 0ms)",
    )
    parser.add_argument(
        "--jitter",
        metavar="TIME",
        type=argument_type(time_of),
        help="the maximum random deviation from that delay, such as 5ms (default: 0ms)",
    )
    parser.add_argument(
        "--loss",
        metavar="PERCENT",
        type=argument_type(loss_of),
        help="the share of messages between servers that are dropped and resent, such as 2%% (default: 0%%)",
    )
    parser.add_argument(
        "--seed",
        metavar="N",
        type=_number,
        help="the seed for random delays and losses (default: a random number, which --history records)",
    )


def _add_master_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--json",
        action="store_true",
        help="reply to each input line with a JSON object on stdout, and also accept commands as JSON objects; "
        "only fatal errors go to stderr",
    )
    parser.add_argument(
        "--record",
        action="store_true",
        help="with --json: record a temporary history and trace; the first object gives their paths",
    )
    parser.add_argument(
        "--show",
        action="store_true",
        help="echo each line of a script to stdout as it runs, followed by its answer",
    )
    parser.add_argument(
        "--no-pipeline",
        action="store_true",
        help="run one command at a time instead of batching puts and gets; slower, with the same output",
    )
    parser.add_argument(
        "--trace",
        metavar="DIR",
        type=_folder,
        help="record the events of every process in DIR, for `daadkvs report`",
    )
    parser.add_argument(
        "--quiet",
        action="store_true",
        help="hide the progress bar that appears on a terminal when a script file runs for more than a second",
    )
    parser.add_argument(
        "--history",
        metavar="FILE",
        type=_file,
        help="record all commands and their outcomes in FILE, as JSON Lines, for `daadkvs check` (an existing FILE is "
        "overwritten, unless it is a script or an input)",
    )
    # For tests: servers abort a batch whose answers exceed this size. The output does not change.
    parser.add_argument("--batch-limit", metavar="BYTES", type=_number, help=argparse.SUPPRESS)


def _add_engine_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("several machines")
    group.add_argument(
        "--hosts",
        action="append",
        metavar="a,b,c",
        help="run servers and clients on these hosts via ssh, or on the hosts listed in this file",
    )
    group.add_argument(
        "--host-python",
        metavar="PATH",
        help="the Python interpreter to run on the hosts (default: python3 on their PATH, or else the path of the "
        "master's interpreter)",
    )
    group.add_argument(
        "--engine",
        metavar="dask:tls://HOST:PORT",
        type=_engine,
        help="run servers and clients on the workers of this Dask scheduler",
    )
    group.add_argument("--tls-ca", metavar="FILE", type=_file, help="the scheduler's CA certificate")
    group.add_argument("--tls-cert", metavar="FILE", type=_file, help="a client certificate for the scheduler")
    group.add_argument("--tls-key", metavar="FILE", type=_file, help="the private key for --tls-cert")
    group.add_argument(
        "--insecure-engine",
        action="store_true",
        help="allow dask:tcp://HOST:PORT, without TLS: anyone who can reach the scheduler can run code on its workers",
    )
    group.add_argument(
        "--place",
        metavar="FILE",
        type=_file,
        help="assign ids to hosts, with lines such as `0-4: alice` (default: round robin)",
    )
    group.add_argument(
        "--host-timeout",
        metavar="SECONDS",
        type=seconds,
        help="consider a host and its processes dead after it has been unreachable for this long, "
        f"but at least {SAFE_HOST_TIMEOUT_SECONDS:g} s (default: {Arguments.host_timeout:g})",
    )
