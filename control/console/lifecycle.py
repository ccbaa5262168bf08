"""A run from start to end: parse the options, start the cluster, run the prompt or the scripts, and clean up."""

import gc
import os
import sys
from collections.abc import Iterator
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING

from base import environment
from base.diagnostics import debuggers, debugging, module_output, tagged_output
from base.formats.wal import StorageError
from base.system.stop_signals import deferred_signals
from control.cluster import Cluster, Commands
from control.console import command_line, signals
from control.console.kept_recordings import keep_recordings
from control.console.output import streams
from control.console.runners.command_runner import CommandRunner, describe_internal_error
from control.console.runners.script_runner import ScriptRunner, find_own_outputs
from control.data_directory import DataDirectory
from control.hosts import EngineError
from control.settings import Settings, StartupError, check_files, check_output_paths, enable_trace, make_settings

if TYPE_CHECKING:
    from control.console.interactive.prompt import Prompt


def run(commands: Commands, version: str) -> int:
    """Run a master that has these *commands*, and return its exit status."""
    module_output.note_open_files(environment.is_hosted())
    signals.reset()
    streams.fill_closed_streams()
    os.umask(0o077)  # a run's files are private, and usable by their owner whatever the inherited umask is
    arguments = command_line.parse(version)
    environment.require_versions("rpyc", "msgpack")
    debugging.install_hooks()
    if not debuggers.is_under_pdb():
        sys.stdout = tagged_output.stream
        sys.stdin = sys.stdin if os.isatty(0) else debugging.NoInput()  # pdb must not read the script
    try:
        check_files(arguments.scripts)
        check_output_paths(arguments)
        return _run_cluster(CommandRunner(arguments, version), commands)
    except StartupError as error:
        streams.say(f"error: {error}")
    except ImportError as error:
        if not environment.is_about_dependency(error):
            raise
        streams.say(f"error: {environment.culprit(error)}")
    finally:
        module_output.flush()
    return 2


def _run_cluster(runner: CommandRunner, commands: Commands) -> int:
    """Start the cluster, run the commands and clean up. Return the exit status. Raises StartupError."""
    interactive = os.isatty(0) and not runner.arguments.scripts and not runner.arguments.json
    own_outputs = find_own_outputs(runner.arguments.scripts or ["-"])
    settings = make_settings(runner.arguments, interactive)
    prompt = _new_prompt(runner) if interactive else None

    signals.block()  # signals are handled only while commands run, so that start-up and clean-up always finish
    signals.install(prompt.interrupt if prompt else signals.stop)
    with _locked(settings.data_directory) as data, closing(runner):
        runner.cluster = _start_cluster(runner, settings, commands, data)
        gc.freeze()  # don't scan the imported modules for garbage, which takes a tenth of a short run
        gc.enable()
        try:
            status = _run_commands(runner, commands, prompt, own_outputs)
        finally:
            signals.ignore()
            runner.cluster.close()
    return status or int(runner.cluster.has_bug)


def _locked(path: Path | None) -> AbstractContextManager[DataDirectory | None]:
    """Lock the data directory, if there is one, for all clusters of this run. Raises StartupError."""
    with _as_startup_error():
        return closing(DataDirectory(path)) if path else nullcontext()


def _new_prompt(runner: CommandRunner) -> Prompt:
    from control.console.interactive.prompt import Prompt  # scripts start faster without it

    return Prompt(runner)


def _start_cluster(
    runner: CommandRunner, settings: Settings, commands: Commands, data: DataDirectory | None
) -> Cluster:
    """Start an empty cluster that reports deaths and warnings to the runner. Raises StartupError."""
    if runner.arguments.trace:
        enable_trace(runner.arguments.trace)
    with _as_startup_error():
        return Cluster(settings, commands, data, runner.process_died, runner.warning)


@contextmanager
def _as_startup_error() -> Iterator[None]:
    try:
        yield
    except (StorageError, EngineError) as error:
        raise StartupError(str(error)) from error
    except OSError as error:
        raise StartupError(f"{error.filename or 'could not be started'}: {error.strerror}") from error
    except MemoryError as error:
        raise StartupError("could not be started: out of memory") from error


def _run_commands(runner: CommandRunner, commands: Commands, prompt: Prompt | None, own_outputs: dict[str, int]) -> int:
    """Run the prompt or the scripts, and return the exit status. Raises StartupError."""
    try:
        signals.unblock()
        runner.begin_run(interactive=prompt is not None)
        if prompt is not None:
            prompt.run(runner.version)
            while prompt.reset_requested:
                _reset(runner, commands, prompt)
                prompt.run(runner.version)
        else:
            script_runner = ScriptRunner(runner, own_outputs)
            for name in runner.arguments.scripts or ["-"]:
                script_runner.run(name)
        runner.end_input()
    except signals.Stop as stop:
        return 128 + stop.signum
    except streams.OutputClosedError as error:
        return streams.report_closed_output(error)
    except StartupError:
        raise
    except Exception as error:  # a bug outside any command: shut down cleanly
        runner.error(describe_internal_error(error))
    finally:
        runner.attribute_errors_to("")  # stopping the cluster may cause warnings
    return 1 if runner.failed else 0


def _reset(runner: CommandRunner, commands: Commands, prompt: Prompt) -> None:
    """Replace the cluster with a new one. Raises StartupError.

    A signal that arrives meanwhile raises Stop as soon as the new cluster exists, before the old recording is moved.
    """
    runner.end_input()
    runner.attribute_errors_to("")  # stopping the cluster may cause warnings
    signals.block()
    runner.cluster.close()
    runner.failed |= runner.cluster.has_bug
    runner.end_trace()
    if (data := runner.cluster.data_directory) is not None:
        with _as_startup_error():
            data.reopen_if_removed()
    runner.cluster = _start_cluster(runner, runner.cluster.settings, commands, data)
    signals.unblock()
    with deferred_signals(), _as_startup_error():
        prompt.show_kept(keep_recordings(runner.arguments.history, runner.arguments.trace))
    runner.begin_run(interactive=True)
