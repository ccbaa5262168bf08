"""Execute single commands, and route their results and errors to the output, the history and the trace."""

import os
import sys
from typing import TYPE_CHECKING, Literal

from base.diagnostics import debuggers, debugging, tracing
from base.formats.causes import OTHER, Cause
from base.formats.commands import Command
from base.formats.messages import CommandOutcome
from base.rpc import interrupts, transport
from control import trace_events
from control.cluster import Cluster
from control.console.output.text_output import TextOutput
from control.language import grammar
from control.language.advice import Advice
from control.language.script_reader import ScriptStep
from control.settings import Arguments, begin_trace

if TYPE_CHECKING:
    from control.history import History


class CommandRunner:
    """Runs commands on the cluster, for scripts and for the prompt."""

    def __init__(self, arguments: Arguments, version: str) -> None:
        self.arguments = arguments
        self.version = version
        self.cluster: Cluster
        """Set by the master once the cluster has started, and again after each `reset`."""
        self.output = TextOutput()
        self.history: History | None = None
        self.advice = Advice()
        self.failed = False
        """Whether any error has been reported."""
        self._where = ""  # the location in error messages, such as "line 12"
        self._line = 0
        self._command_name = ""

    def begin_run(self, interactive: bool) -> None:
        """Open the output, the trace and the history, and write their headers. Raises StartupError.

        Call this after the cluster has started, so that its processes don't inherit the files, and so that a failed
        start leaves an existing history untouched. Modules that only an option needs are imported here, to save time.
        """
        arguments, version = self.arguments, self.version
        if arguments.json:
            from control.console.output.json_output import JsonOutput
            from control.why.tracker import SessionTracker

            self.output = JsonOutput(SessionTracker(lambda: self.cluster.inspector))
        header = {"version": version}
        if (trace_folder := tracing.folder()) is not None:
            begin_trace()
            header["trace"] = os.path.abspath(trace_folder)
        if arguments.history or arguments.record:
            from control.history import begin_history

            path = arguments.history or self.cluster.record / "history"
            previous, self.history = self.history, begin_history(path, arguments, version, self.recording_failed)
            if previous is not None:  # from before a `reset`; if it were closed first, the reader of a pipe would exit
                previous.close()
            header["history"] = os.path.abspath(path)
        scripts = ["standard input" if name == "-" else name for name in arguments.scripts or ["-"]]
        tracing.event("run", version=version, options=sys.argv[1:], scripts=["the prompt"] if interactive else scripts)
        self.output.begin_run(header)
        for text in self.cluster.startup_warnings:
            self.warning(text)

    def end_input(self) -> None:
        """Record that this cluster has got its last line."""
        if self.history is not None:
            self.history.end_input()

    def end_trace(self) -> None:
        """Close the trace, and warn if it is incomplete. The cluster must have stopped."""
        if tracing.failure:
            self.recording_failed(f"{tracing.folder()}: {tracing.failure}; the trace is incomplete")
        tracing.disable()

    def close(self) -> None:
        """Close the trace and the history. The cluster must have stopped, if it has started at all."""
        self.end_trace()
        if self.history is not None:
            self.history.close()

    # -- commands ------------------------------------------------------------------------------------------

    def run_typed(self, step: ScriptStep) -> bool:
        """Run a line that was typed at the prompt. Return True if it caused no error."""
        failed_before, self.failed = self.failed, False
        self.run_step(step, interactive=True)
        succeeded = not self.failed
        self.failed = failed_before or not succeeded
        return succeeded

    def run_step(self, step: ScriptStep, interactive: bool = False) -> None:
        """Run one line, and print its answer or error. *interactive* errors have no line number."""
        self.begin_step(step, interactive=interactive)
        if step.error:
            self.malformed(self.advice.annotate(step.error, step.text))
        elif step.inspection is not None:
            self._inspect(step, step.inspection)
        elif step.command is None:
            self.output.skip(step)
        else:
            self._execute(step, step.command)
        self.flush()

    def begin_step(self, step: ScriptStep, interactive: bool = False) -> None:
        """Attribute subsequent errors to this step."""
        self._where, self._line = ("", 0) if interactive else (step.where, step.number)
        request = step.command or step.inspection
        self._command_name = request.name if request else ""
        tracing.end_command()
        self.output.begin_step(step)

    def attribute_errors_to(self, command_name: str) -> None:
        """Attribute subsequent errors to an interactive command, or to no command if the name is empty."""
        self._where, self._line, self._command_name = "", 0, command_name

    def _execute(self, step: ScriptStep, command: Command) -> None:
        if tracing.on:
            trace_events.record_command(step)
        if warning := self.advice.key_warning(command.key):
            self.warning(warning)
        if self.history is not None and not self.history.in_flight:  # otherwise its batch has recorded it
            self.history.invoke([command])
        try:
            outcome = self.cluster.execute(command)
        except Exception as error:
            self._command_failed(command, error)
        else:
            self.complete(step, command, outcome)

    def _inspect(self, step: ScriptStep, inspection: grammar.Inspection) -> None:
        if not inspection.is_line:
            self.attribute_errors_to("")
        elif inspection.name == "versions" and tracing.on:
            trace_events.record_command(step)
        try:
            self.output.inspect(step, inspection, self.cluster)
        except grammar.CommandError as error:
            self.failed = True
            self.output.fail(str(error), self._trace_problem("error", self._command_name, str(error), error.cause))
        except Exception as error:
            self.internal_error(inspection.name, error)

    def complete(self, step: ScriptStep, command: Command, outcome: CommandOutcome) -> None:
        """Record a successful command. Its answer is printed by the next `flush`."""
        if self.history is not None:
            self.history.complete(command, outcome)
        self.output.answer(step, command, outcome)

    def flush(self) -> None:
        """Print the pending answers. The history is written first, so that it covers everything that was printed."""
        if self.history is not None:
            self.history.flush()
        self.output.flush()

    # -- errors and warnings -------------------------------------------------------------------------------

    def error(self, text: str) -> None:
        """Report an error at the current line, if there is one."""
        self.failed = True
        self.output.fail(text, self._trace_problem("error", "", text))

    def malformed(self, text: str) -> None:
        """Report input that isn't a command."""
        if self.history is not None:
            self.history.malformed(text)
        self.error(text)

    def internal_error(self, name: str, error: Exception) -> None:
        """Report a bug in the command or component *name*. The run continues."""
        self.error(f"{name}: {describe_internal_error(error)}")

    def process_died(self, node_id: int, text: str) -> None:
        """Report the death of a server or client, as an error of the command that noticed it."""
        text += self._missing_run_directory()
        if self.history is not None:
            self.history.notice("died", [node_id], text)
        self.failed = True
        self.output.died(node_id, text, self._trace_problem("error", self._command_name, text, Cause("died", node_id)))

    def warning(self, text: str) -> None:
        """Report a warning about the current command, if there is one."""
        if self.history is not None:
            self.history.notice("warning", [], text)
        self.output.warn(text, self._trace_problem("warning", self._command_name, text))

    def recording_failed(self, text: str) -> None:
        """Warn that the history or the trace can't be written, without trying to record the warning."""
        self.output.warn(text, text)

    def _command_failed(self, command: Command, error: Exception) -> None:
        uncertain: Exception | None = error
        cause = OTHER
        if isinstance(error, grammar.UncertainPutError):
            text = str(error)
        elif isinstance(error, grammar.CommandError):
            text, uncertain, cause = str(error), None, error.cause
        elif isinstance(error, transport.CallInterruptedError):
            interrupts.clear_interrupt()
            is_read_only = command.name in ("get", "printStore")
            text = "gave up waiting" if is_read_only else "gave up waiting; it may still take effect"
        else:
            text = describe_internal_error(error)
        if cause == OTHER:
            text += self._missing_run_directory() or self._missing_data_directory()
        if self.history is not None:
            self.history.fail(command, text, cause, uncertain)
        self.failed = True
        self.output.fail(text, self._trace_problem("error", command.name, text, cause), uncertain)

    def _missing_run_directory(self) -> str:
        """Return the end of an error message if the run directory is gone, which breaks every new connection."""
        folder = self.cluster.record.parent
        if os.path.exists(folder / "owner"):
            return ""
        return f"; the run directory {folder}, which holds the sockets, was deleted or emptied, so start a new run"

    def _missing_data_directory(self) -> str:
        """Return the end of an error message if the directory of --data-dir is gone."""
        data = self.cluster.data_directory
        if data is None or not data.is_gone():
            return ""
        return f"; the data directory {data.path} was deleted or moved, so start a new run"

    def _trace_problem(
        self, kind: Literal["error", "warning"], command_name: str, reason: str, cause: Cause = OTHER
    ) -> str:
        """Record an error or a warning in the trace, and return its whole message."""
        message = ": ".join(filter(None, (self._where, command_name, reason)))
        trace_events.record_problem(
            kind, trace_events.TracedProblem(message, self._where, self._line, command_name, reason, cause)
        )
        return message


def describe_internal_error(error: Exception) -> str:
    """Describe an unexpected exception in one line, after printing its traceback. Re-raises pdb's request to quit."""
    if debuggers.is_quit(error):
        raise error
    debugging.report_bug(error)
    if isinstance(error, MemoryError):
        return "out of memory"
    first_line = str(error).strip().partition("\n")[0]
    return f"internal error: {type(error).__name__}: {first_line}"
