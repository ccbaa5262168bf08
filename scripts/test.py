#!/usr/bin/env python3
"""Find bugs in an implementation of the nine commands, one at a time, each in a short script.

    scripts/test.py --master "java Master" --build "javac *.java"
    scripts/test.py --master "java Master" failures/crash.txt      replay a saved script

docs/testing.md describes the search and the guarantees that are checked.
"""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.realpath(__file__))))  # the checkout

from base import environment

environment.enter(__name__)

import argparse
import random
import shlex
import signal
from collections.abc import Iterator, Sequence
from dataclasses import replace
from importlib.util import find_spec
from itertools import islice
from pathlib import Path
from typing import Any, NamedTuple

from base.system.display import listed, printable
from control.console import signals
from control.output_paths import OutputError
from tools.cli.shared import add_requirement_options, at_least, between, fail, make_parser, run_main
from tools.grading.bug_search.report import SearchReport, hide_progress
from tools.grading.bug_search.runner import TrialRunner
from tools.grading.bug_search.saving import check_folder
from tools.grading.bug_search.search import BugSearch, CannotRunError
from tools.grading.intake.submissions import Submission, SubmissionError, choose_python, prepare
from tools.grading.judging.case import Case
from tools.grading.judging.patterns import as_setting
from tools.grading.judging.settings import CaseSettings, SettingError, SubmissionSettings
from tools.grading.judging.suite import ASSIGNMENT, SuiteError, read_case, read_settings, read_suite
from tools.grading.random_scripts import random_scripts
from tools.grading.running import cmake
from tools.grading.running.grader_failures import exit_message
from tools.grading.running.program import Limits
from tools.grading.running.workers import Workers

_STRICT = {
    "check": "outputs",
    "order": "sorted",
    "conflicts": "last put",
    "durable": True,
    "client_cache": False,
    "allow_err_key": False,
}

_OUTPUT = Path("failures")

_RANDOM_SECONDS = 60

_BUILD_LINES = 20
"""How much of a failed build's output is shown."""


class _Setup(NamedTuple):
    cases: list[Case]
    """The suite, or the scripts to replay."""
    settings: CaseSettings
    rules: SubmissionSettings


def main(argv: Sequence[str] | None = None, prog: str | None = None) -> int:
    """Run the search. Return 0 if nothing was found, 1 for a violation, or 2 for an error."""
    options = _parser(prog).parse_intermixed_args(argv)
    options.replay_command = _replay_command(options, prog or shlex.join([sys.executable, sys.argv[0]]))
    if sys.platform == "linux" and find_spec("setproctitle"):
        from setproctitle import setproctitle

        setproctitle("daadkvs test")  # Our arguments would match a Makefile's `pkill -f ./master`.
    sys.unraisablehook = signals.unraisable
    signals.install(signal.SIG_IGN if signal.getsignal(signal.SIGINT) == signal.SIG_IGN else signals.stop)
    try:
        return _run(options)
    except signals.Stop as stop:  # before or after the search
        return 128 + stop.signum
    except (SuiteError, SettingError, SubmissionError, OutputError) as error:
        return fail(*error.args)
    except CannotRunError as error:
        summary, *output = error.args
        status = fail(f"the program can't be run: {summary}")
        for line in output:
            print(line, file=sys.stderr)
        return status
    except Exception as error:
        return fail(exit_message(error))


def _run(options: argparse.Namespace) -> int:
    setup = _read_setup(options)
    # A correct program needs no output folder, so the default may be in a read-only one.
    if not options.replay and (options.output != _OUTPUT or _OUTPUT.exists()):
        check_folder(options.output)
    options.python = options.python and choose_python(options.python)  # before the workers inherit PATH
    report = SearchReport(options.output, options.replay_command)
    stopped_by, early_end = 0, ""
    with Workers(options.jobs, not options.no_namespaces, inherit=True) as workers:
        runner = TrialRunner(_prepare(options, setup.rules, workers), workers)
        try:
            if not _search(options, setup, runner, report):
                early_end = "Stopped early, because this problem would hide all others."
        except signals.Stop as stop:
            stopped_by, early_end = stop.signum, "Interrupted."
        finally:
            hide_progress()
    if report.failures:
        print()
    for line in (*_notes(runner), *workers.notes, early_end, *report.summary(options.seed)):
        if line:
            print(line)
    if report.save_error:
        return fail(report.save_error)
    if report.failures and stopped_by in (0, signal.SIGINT):
        return 1
    return 128 + stopped_by if stopped_by else 0


def _search(options: argparse.Namespace, setup: _Setup, runner: TrialRunner, report: SearchReport) -> bool:
    """Search or replay. Return False if the trivial script has shown that a search is pointless."""
    search = BugSearch(runner, setup.settings, options.shrink_time, report)
    if options.replay:
        search.replay(setup.cases)
        return True
    if not search.run_trivial_script():
        return False
    search.run_suite(setup.cases)
    if not report.failures or _given(options, "time", "scripts"):
        seconds = _RANDOM_SECONDS if options.time is None else options.time
        search.run_random(islice(random_scripts(options.seed), options.scripts), seconds)
    report.finish_search()
    return True


def _notes(runner: TrialRunner) -> Iterator[str]:
    if runner.pattern:
        yield "Print only key:value lines on stdout, or accept the program's format, as this run did:"
        yield f"  as an option:   --pattern {shlex.quote(runner.pattern)}"
        yield f"  in tests.toml:  {as_setting(runner.pattern)}"
    if runner.exceeded_timeout:
        yield f"note: a script took more than {runner.exceeded_timeout:g} s; check your course's time limit for tests"
    if runner.left_processes:
        yield "note: the program left processes running, which were killed; in a shell, they would keep running"


def _parser(prog: str | None) -> argparse.ArgumentParser:
    parser = make_parser(
        prog,
        "Find bugs in your implementation of the nine commands. This runs a test suite and, if that passes, random "
        "scripts, with your environment and a copy of the current folder. It explains the first failure at once and "
        "shrinks it to a short script, and lists the others.",
        "daadkvs test --master daadkvs --time 5",
        more="Settings are also read from a tests.toml in the current folder, or in the --tests folder. The exit "
        "status is 0 if nothing was found, 1 for a violation, and 2 if the program can't be run or tested. "
        "`daadkvs assignment DIR` writes a handout that explains the guarantees.",
    )
    parser.add_argument(
        "replay", type=Path, nargs="*", metavar="SCRIPT", help="replay these scripts instead of searching"
    )

    add = parser.add_argument_group("the program").add_argument
    add("--master", metavar="COMMAND", help="the shell command that starts it (default: ./master, or else master.py)")
    add("--build", metavar="COMMAND", help="a shell command that builds it first")
    add("--python", metavar="PYTHON", help="the interpreter for master.py (default: python3)")
    add("--pattern", metavar="REGEX", help="read answers with this expression, which has the groups key and value")
    add(
        "--per-line",
        type=between(0.001),
        nargs="?",
        const=0.05,
        metavar="SECONDS",
        help="send one line at a time, with this pause (default: 0.05)",
    )
    add("--timeout", type=between(0.001), metavar="SECONDS", help="time limit for one script (default: 10)")

    add = add_requirement_options(parser).add_argument
    add("--strict", action="store_true", help="require Daadkvs's own semantics, not only the guarantees")

    add = parser.add_argument_group("the search").add_argument
    add("--tests", type=Path, metavar="DIR", help="use this suite instead of the built-in one")
    add(
        "--time",
        type=between(0),
        metavar="SECONDS",
        help=f"run random scripts for this long, even if a test fails (default: {_RANDOM_SECONDS}, if all tests pass)",
    )
    add("--scripts", type=at_least(0), metavar="N", help="run at most N random scripts, even if a test fails")
    add(
        "--shrink-time",
        type=between(0),
        default=30,
        metavar="SECONDS",
        help="time limit for shrinking one script, and for repeating it (default: 30)",
    )
    add(
        "--seed",
        type=at_least(0),
        default=random.randrange(10**6),
        metavar="N",
        help="seed of the random scripts (default: a new one each time)",
    )
    add(
        "--jobs",
        type=at_least(1),
        metavar="N",
        help="scripts to run in parallel (default: one per core, or 1 without namespaces)",
    )
    add("--no-namespaces", action="store_true", help="run without Linux namespaces, even if they are available")
    add(
        "--output",
        type=Path,
        default=_OUTPUT,
        metavar="DIR",
        help="where to save failing scripts, their output and their pages (default: failures)",
    )
    return parser


def _replay_command(options: argparse.Namespace, prog: str) -> str:
    """Return the command that replays a saved script. The script's header has the remaining options."""
    given = _given(options, "master", "build", "python", "tests", "jobs")
    given |= {"output": options.output} if options.output != _OUTPUT else {}
    words = [word for name, value in given.items() for word in (f"--{name}", str(value))]
    return " ".join([prog, *map(shlex.quote, words), *["--no-namespaces"] * options.no_namespaces])


def _read_setup(options: argparse.Namespace) -> _Setup:
    """Read the scripts, and combine tests.toml with the options. Raises SuiteError and SettingError."""
    folder = options.tests or Path()
    file = read_settings(folder)
    overrides = _given(options, "pattern", "per_line", "timeout", "durable", "client_cache", "allow_err_key")
    if options.strict:
        overrides |= _STRICT
    elif options.replay:  # A failure that --strict has saved sets `check` itself.
        file = replace(file, defaults=replace(file.defaults, check="guarantees"))
    else:
        overrides["check"] = "guarantees"
    settings = file.defaults.changed(overrides)

    def read(path: Path) -> Case:
        outputs = [output for output in [path.parent / f"{path.stem}.out"] if os.path.lexists(output)]
        # A saved failure may be named like a test, whose table would override its header.
        is_saved = os.path.realpath(path.parent) == os.path.realpath(options.output) != os.path.realpath(folder)
        return read_case(path, outputs, replace(file, tests={}) if is_saved else file, overrides)

    if options.replay:
        cases = [replace(read(path), name=str(path)) for path in options.replay]
    elif options.tests:
        suite = read_suite(options.tests, overrides=overrides)
        if suite.problems:
            raise SuiteError(*suite.problems)
        cases = [case.renumbered() for case in suite.cases]
    else:
        parts = ["tests", "durability"] if settings.durable else ["tests"]
        cases = [read(path).renumbered() for part in parts for path in sorted((ASSIGNMENT / part).glob("*.txt"))]
    return _Setup(cases, settings, file.rules.changed({"files": [], **_given(options, "master", "build")}))


def _given(options: argparse.Namespace, *names: str) -> dict[str, Any]:
    return {name: value for name in names if (value := getattr(options, name)) is not None}


def _prepare(options: argparse.Namespace, rules: SubmissionSettings, workers: Workers) -> Submission:
    """Copy and build the current folder. Raises CannotRunError."""
    caches = [] if workers.has_namespaces else cmake.find_caches(Path.cwd())
    for cache in caches:
        if names := cmake.external_downloads(cache, Path.cwd()):
            raise CannotRunError(
                f"without namespaces, CMake would download {listed(names)} again, over the files outside this folder. "
                "Keep downloads inside it, or make FetchContent use the present ones with "
                f"`cmake -DFETCHCONTENT_FULLY_DISCONNECTED=ON {shlex.quote(str(cache.parent))}`"
            )
    if caches and not rules.build:  # The copy's CMake files are relocated as part of a build.
        rules = replace(rules, build="true")
    (program,) = prepare([Submission("program", Path.cwd(), rules, as_is=True)], workers, Limits(), options.python)
    if program.problem:
        lines = [printable(line.expandtabs(), 200) for line in program.built.splitlines() if line.strip()]
        if program.build_failed and len(lines) > 1:
            quoted = [f"  {line}" for line in lines[-_BUILD_LINES:]]
            raise CannotRunError(f"{program.problem}. End of its output:", *quoted)
        raise CannotRunError(program.problem)
    return program


if __name__ == "__main__":
    run_main(main)
