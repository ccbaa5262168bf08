#!/usr/bin/env python3
"""The master: reads commands, has the cluster carry them out, prints what they answer.

May live here: how a run begins and ends, carrying out scripts, and who is told of what came of each command.
May not: what a command means (control/grammar.py) or does (control/cluster.py); the prompt (console/prompt.py).

Each command goes one way: `Script` reads its line and has it parsed (control/script_reader.py), `Cluster.execute`
carries it out (control/cluster.py), and `TextOutput` prints what it answers (console/text_output.py). Puts and gets
that are waiting already are carried out together, as a `Batch` (protocol/batch.py); what they print is the same.
"""

from __future__ import annotations

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.realpath(__file__)))  # not there by itself after python -P

from console import environment

environment.enter(__name__)

import gc

if __name__ == "__main__":
    gc.disable()  # what is imported is no garbage; `_run` enables it again

import signal
from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

from console.signals import SIGNALS, Stop, ignore_signals, install_signals, restore_signals, stop, unraisable
from console.text_output import (
    OutputClosedError,
    TextOutput,
    fill_closed_streams,
    hidden_when_writing,
    internal,
    interrupted_or_internal,
    output_gone,
    say,
    write_all,
)
from control import grammar
from control.script_reader import Lines, Script, Step, step_of
from control.settings import (
    Arguments,
    Settings,
    StartupError,
    begin_trace,
    check_files,
    enable_trace,
    settings_of,
)
from formats.messages import Command, Outcome
from protocol.batch import BATCH_BYTES, BATCH_STEPS, Batch, Undone
from rpc import tracing

if TYPE_CHECKING:
    from console.progress import Progress
    from console.prompt import Prompt
    from control.cluster import Cluster
    from control.history import History

__version__ = "0.1.0"

NO_MEMORY = "could not be started: no memory is left"


class PendingBatch(NamedTuple):
    """Puts and gets that can be under way at once, and the lines that they come from."""

    group: Batch
    lines: Lines


NOTHING = PendingBatch(Batch(), Lines(0, []))


class Master:
    """One run: commands in, answers out, errors counted."""

    def __init__(self, pipeline: bool, quiet: bool = False, show: bool = False) -> None:
        """*pipeline*: whether several puts and gets may be under way at once. *quiet*: never show progress.

        *show*: show each line of a script as it runs; then one at a time is under way.
        """
        self.pipeline = pipeline and not show
        self.quiet = quiet or show
        self._shown: Callable[[bytes], bytes] | None = None
        if show:
            from console.player import dressed_for  # not at the top: few runs show their scripts

            self._shown = dressed_for(1)
        self.output = TextOutput()
        self.for_programs = False
        """Whether a program reads the output, as JSON."""
        self.cluster: Cluster
        self.history: History | None = None
        self.failed = False
        """Whether there was any error."""
        self._where = ""
        self._command = ""
        self.advice = grammar.Advice()

    # -- scripts -------------------------------------------------------------------------------------------

    def run_script(self, name: str, begun: Script | None = None) -> None:
        """Carry out the commands in a file, or those from standard input for "-", where *begun* may have read some."""
        file = None if name == "-" else name
        try:
            fd = 0 if file is None else os.open(file, os.O_RDONLY | os.O_CLOEXEC)
        except OSError as error:  # it could be read before
            self.error(f"{name}: {error.strerror}")
            return
        script = begun or Script(fd, f"{file}: line" if file else "line", self._show, self.for_programs)
        self.output.begin_file(file)
        progress = None
        if not self.quiet and os.isatty(2):
            from console.progress import progress_of

            progress = progress_of(fd)
        with hidden_when_writing(progress):
            self._run_to_end(script, progress)
        if file is not None:
            os.close(fd)
        self._where = ""
        self.output.begin_file(file)
        if script.failure:
            self.error(f"{file or 'standard input'}: {script.failure}")
            self._flush()

    def _show(self, line: bytes) -> None:
        """With --show, write a line of a script to stdout, where its answer is to follow."""
        if self._shown is not None:
            write_all(1, self._shown(line))

    def _run_to_end(self, script: Script, progress: Progress | None) -> None:
        batch = NOTHING
        while True:
            if not batch.lines.taken:
                script.wait()
                batch = self._gather(script)
            count = batch.group.size or 1
            if batch.group.size > 1:
                batch = self._run_batch(batch, script)
            elif batch.lines.taken:
                self._run_steps(script, batch.lines)
                batch = NOTHING
            elif (step := script.next()) is not None:
                self.run_step(step)
            else:
                return
            if progress is not None:
                progress.done(count, script.position)

    def _run_steps(self, script: Script, lines: Lines) -> None:
        for step in script.steps(lines):
            self.run_step(step)

    # -- one command ---------------------------------------------------------------------------------------

    def run_line(self, line: bytes, where: str) -> bool:
        """Carry out a line of the prompt, which stands at *where*; returns whether there was no error."""
        failed, self.failed = self.failed, False
        self.run_step(step_of(line, where), is_typed=True)
        succeeded = not self.failed
        self.failed = failed or not succeeded
        return succeeded

    def run_step(self, step: Step, timestamp: int | None = None, is_typed: bool = False) -> None:
        """Carry out one line alone, and show its answer or error.

        *timestamp*: as in `Cluster.execute`. *is_typed*: errors name no place.
        """
        self._go_on_with(step, timestamp is None, is_typed)
        if step.error:
            self.error(self.advice.added_to(step.error, step.text))
        elif step.command is None:
            self.output.skip(step)
        elif step.command.name in (grammar.STATUS, grammar.SNAPSHOT):
            self._tell_state(step, step.command)
        else:
            self._carry_out(step, step.command, timestamp)
        self._flush()

    def _go_on_with(self, step: Step, begins: bool = True, is_typed: bool = False) -> None:
        """Errors are about this step from now on. *begins*: as in `TextOutput.under_way`."""
        self._where = "" if is_typed else f"{step.where}: "
        self._command = step.command.name if step.command else ""
        self.output.under_way(step, begins)

    def _carry_out(self, step: Step, command: Command, timestamp: int | None) -> None:
        if warning := self.advice.about_key(command.key):
            self.warning(warning)
        if tracing.on:
            tracing.event("command", where=step.where, text=command.line)
        if self.history is not None and not self.history.under_way:
            self.history.invoke([command])
        try:
            outcome = self.cluster.execute(command, timestamp)
        except Exception as error:
            self._tell_failure(command, error)
        else:
            self._answer(step, command, outcome)

    def _answer(self, step: Step, command: Command, outcome: Outcome) -> None:
        if self.history is not None:
            self.history.complete(command, outcome)
        self.output.answer(step, command, outcome)

    def _tell_failure(self, command: Command, error: Exception) -> None:
        is_known = isinstance(error, grammar.CommandError)
        text = str(error) if is_known else interrupted_or_internal(command.name, error)
        uncertain = None if is_known and not isinstance(error, grammar.UncertainPutError) else error
        if self.history is not None:
            self.history.fail(command, text, uncertain)
        self._fail(text, f"{self._where}{command.name}: {text}", uncertain)

    def _tell_state(self, step: Step, command: Command) -> None:
        try:
            if command.name == grammar.STATUS:
                self.output.status(step, self.cluster.status())
            else:
                self.executing("")  # no line has noticed what is found dead now
                self.output.snapshot(self.cluster, *command.ids)
        except Exception as error:  # a mistake of ours: that is no reason to end somebody's run
            self.internal_error(command.name, error)

    def _flush(self) -> None:
        """Show what has been answered; what is shown stands in the history before."""
        if self.history is not None:
            self.history.flush()
        self.output.flush()

    # -- several puts and gets at once ---------------------------------------------------------------------

    def _gather(self, script: Script) -> PendingBatch:
        """Take the puts and gets that are waiting already, and can be under way at once; never blocks."""
        if not self.pipeline:
            return NOTHING
        group = Batch()
        clients: dict[bytes, int] = {}  # those that may take part, by their ids as the script has them

        def accept(line: bytes) -> bool:
            match = grammar.OPERATION.fullmatch(line.strip(grammar.BLANKS))
            if match is None:
                return not self.for_programs and grammar.is_idle(line)
            ident, key, value, reader, read = match.groups()
            if ident is None:
                ident, key = reader, read
            if ident not in clients:
                if not self.cluster.can_batch(int(ident)):
                    return False
                clients[ident] = int(ident)
            if group.size >= BATCH_STEPS or group.bytes >= BATCH_BYTES or len(line) > grammar.MAX_KEY:
                return False
            if self.for_programs and not self.output.may_batch(clients[ident], key, value):
                return False
            group.add(clients[ident], key, value)
            return True

        return PendingBatch(group, script.take(accept))

    def _run_batch(self, batch: PendingBatch, script: Script) -> PendingBatch:
        """Carry out puts and gets at once; returns the next ones, which were gathered meanwhile."""
        group, lines = batch
        self._go_on_with(next(script.steps(lines)))
        self.cluster.notice_deaths()
        # A put that has succeeded prints nothing: its line is parsed only if somebody has to hear of it all the same.
        hears_all = self.output.hears_all or self.history is not None or tracing.on
        steps = list(script.steps(lines)) if hears_all else []
        if self.history is not None:
            self.history.invoke([step.command for step in steps if step.command])
        if tracing.on:
            tracing.event("group", commands=[[step.where, step.command.line] for step in steps if step.command])
        if not self.cluster.start_batch(group):
            self._run_steps(script, lines)
            return NOTHING
        following = self._gather(script)
        try:
            answered = self.cluster.finish_batch(group)
            if not steps and len(answered) == len(group.parts):
                self.output.show(group.printed(answered))
            else:
                for step, outcome in zip(steps or script.steps(lines), group.outcomes(answered), strict=True):
                    if isinstance(outcome, Undone):
                        self._flush()
                        self.run_step(step, outcome.timestamp)
                    else:
                        assert step.command is not None
                        self._answer(step, step.command, outcome)
        finally:
            self.cluster.release_batch(group)
        self._flush()
        return following

    # -- errors --------------------------------------------------------------------------------------------

    def error(self, text: str) -> None:
        """Report an error, in the line of the script that is under way, if there is one."""
        self._fail(text, f"{self._where}{text}")

    def internal_error(self, name: str, error: Exception) -> None:
        """Report a mistake of ours in what *name* says; the run goes on."""
        self.error(f"{name}: {internal(error)}")

    def _fail(self, text: str, placed: str, uncertain: Exception | None = None) -> None:
        self.failed = True
        tracing.event("error", text=placed)
        self.output.fail(text, placed, uncertain)

    def death(self, ident: int, text: str) -> None:
        """A process has died: an error of the command that has noticed it."""
        if self.history is not None:
            self.history.notice("died", [ident], text)
        self.failed = True
        placed = f"{self._where}{self._command}: {text}" if self._command else text
        tracing.event("error", text=placed)
        self.output.died(ident, text, placed)

    def warning(self, text: str) -> None:
        """Report what is no error; it is about the command that is being carried out, if there is one."""
        if self.history is not None:
            self.history.notice("warning", [], text)
        placed = f"{self._where}{self._command}: {text}" if self._command else text
        tracing.event("warning", text=placed)
        self.output.warn(text, placed)

    def remark(self, text: str) -> None:
        """Warn of what is about no command, and stands in no history."""
        self.output.warn(text, text)

    def executing(self, name: str) -> None:
        """Errors are about this command of the prompt from now on."""
        self._where, self._command = "", name


def main() -> int:
    """Run; returns the exit status."""
    restore_signals()
    sys.unraisablehook = unraisable
    fill_closed_streams()
    os.umask(0o077)  # whatever the user's is: what a run makes is for this user alone, and can be opened again
    arguments = _arguments()
    try:
        check_files(arguments.scripts)
        return _run(arguments)
    except StartupError as error:
        say(f"error: {error}")
    except ImportError as error:
        say(f"error: {environment.culprit(error)}")
    return 2


def _arguments() -> Arguments:
    """What the command line says. Ends the program where it is wrong."""
    if len(sys.argv) == 1:
        return Arguments()
    from console.command_line import parse  # not at the top: it takes long to import, and most runs have no options

    return parse(__version__)


def _run(arguments: Arguments) -> int:
    """One run, from its start to its end; returns the exit status. Raises StartupError."""
    script = _begun_script()
    if script is not None and script.is_over:
        return 0  # nothing has to be started for this
    settings = settings_of(arguments)
    master = Master(not arguments.no_pipeline, arguments.quiet, arguments.show)
    prompt = _prompt(arguments, master)
    if prompt:
        settings = settings._replace(record=True)  # so that its `report` always works
    # From here on there is something to clean up; a signal waits until it is known what.
    signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
    install_signals(prompt.interrupt if prompt else stop)
    master.cluster = _start_cluster(arguments, settings, master)
    gc.freeze()
    gc.enable()
    try:
        status = _run_commands(arguments, master, script, prompt)
        while prompt is not None and prompt.begins_anew:
            signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
            master.cluster.close()
            tracing.disable()
            master.cluster = _start_cluster(arguments, settings, master)
            status = _run_commands(arguments, master, None, prompt)
    finally:
        ignore_signals()
        master.cluster.close()
    if tracing.failure:
        master.remark(f"{tracing.folder()}: {tracing.failure}; the trace ends before the run")
    return status


def _begun_script() -> Script | None:
    """The script on standard input, which may be read a little now; None unless it is all that there is."""
    return Script(0, "line") if len(sys.argv) == 1 and not os.isatty(0) else None


def _prompt(arguments: Arguments, master: Master) -> Prompt | None:
    """The prompt; None if the commands come from a file or a program."""
    if arguments.scripts or arguments.json or not os.isatty(0):
        return None
    from console.prompt import Prompt  # not at the top: its library takes as long to import as all the rest

    return Prompt(master)


def _start_cluster(arguments: Arguments, settings: Settings, master: Master) -> Cluster:
    """Raises StartupError.

    The import waits until there is a command: RPyC takes longer to import than an empty script takes.
    """
    try:
        from control.cluster import Cluster
        from control.hosts import EngineError
        from formats.wal import StorageError
    except MemoryError as error:
        raise StartupError(NO_MEMORY) from error
    if arguments.trace:
        enable_trace(arguments.trace)
    try:
        return Cluster(settings, master.death, master.warning)
    except (StorageError, EngineError) as error:
        raise StartupError(str(error)) from error
    except OSError as error:
        raise StartupError(f"{error.filename or 'could not be started'}: {error.strerror}") from error
    except MemoryError as error:
        raise StartupError(NO_MEMORY) from error


def _run_commands(arguments: Arguments, master: Master, script: Script | None, prompt: Prompt | None) -> int:
    """Carry out all commands; returns the exit status. Raises StartupError."""
    try:
        # Not before the cluster has forked, so that no other process holds these files, that a run that can't begin
        # leaves an older history as it is, and that the spawner loads its part at the same time.
        if arguments.json:
            from console.json_output import JsonOutput  # not at the top: it needs RPyC
            from control.explain import SessionTracker

            master.output, master.for_programs = JsonOutput(SessionTracker(lambda: master.cluster)), True
        history = arguments.history or (master.cluster.record / "history" if arguments.record else None)
        if history or tracing.on:
            begin_trace()
        if history:
            from control.history import begin_history  # not at the top: few runs have one

            facts = {"version": __version__, "pipeline": master.pipeline}
            master.history = begin_history(history, arguments, facts, master.remark)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)
        _run_scripts(arguments.scripts or ["-"], master, script, prompt)
        return 1 if master.failed else 0
    except Stop as end:
        return 128 + end.signum
    except OutputClosedError as gone:
        return output_gone(gone)
    except StartupError:
        raise
    except Exception as error:  # a mistake of ours between two commands: the run ends, but in good order
        master.error(internal(error))
        return 1


def _run_scripts(scripts: list[str], master: Master, script: Script | None, prompt: Prompt | None) -> None:
    """Carry out the scripts, or what is said at the prompt."""
    names = ["standard input" if name == "-" else name for name in scripts]
    sources = ["the prompt"] if prompt else names
    tracing.event("run", version=__version__, options=sys.argv[1:], scripts=sources)
    told = {"trace": tracing.folder(), "history": master.history.path if master.history else None}
    facts = {name: os.path.abspath(path) for name, path in told.items() if path is not None}
    master.output.begin_run(version=__version__, **facts)
    for text in master.cluster.found:
        master.warning(text)
    if prompt is not None:
        prompt.run(__version__)
        return
    for name in scripts:
        master.run_script(name, script)


if __name__ == "__main__":
    os._exit(main())  # all has been written and closed; Python would only take a while to forget its modules
