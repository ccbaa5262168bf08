"""Run a script, batching the puts, gets and changes of connections that are already waiting in its input.

Collecting a batch never waits for input, so a harness that writes one line and waits for the answer gets it. The next
batch is collected while the cluster executes the current one, unless that changes connections. node/protocol/batches/
explains why batches don't change the output. The lines of a discarded batch are put back into the script, and collected
again.

If control/batches/guard.py rules batches out, the script runs as with --no-pipeline: no line is taken early, not even
a join.
"""

import os
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from base.diagnostics import tracing
from base.formats.messages import Done
from base.system.text import first_invisible, is_blank_or_comment
from control.batches import guard
from control.batches.draft import CONNECTION_COMMANDS, BatchDraft
from control.console.output.progress import ProgressBar, progress_bar_for
from control.console.output.streams import hidden_when_writing, say, write_to_stream
from control.console.output.text_output import line_formatter
from control.console.runners.command_runner import CommandRunner
from control.console.runners.gossip_hold import GossipHold
from control.language import grammar
from control.language.script_reader import RawLines, Script, ScriptStep, parse_step
from control.output_paths import is_own_output
from node.protocol.batches.master_side import Batch, Committed, Discarded
from node.protocol.batches.messages import BATCH_BYTES
from node.protocol.batches.planner import BatchPlanner, may_form_batch

MAX_BATCHED_LINE = grammar.MAX_KEY
"""Longer lines run alone. Shorter ones can't exceed the limit for a key or a value."""

JOINS = ("joinServer", "joinClient")

MAX_EARLY_JOINS = 16
"""How many joins may start their processes together (control/launcher.py)."""


class PendingBatch(NamedTuple):
    """A batch that has not started yet, and the lines that it came from."""

    draft: BatchDraft
    source: RawLines

    @property
    def lines(self) -> range:
        """The line numbers."""
        return range(self.source.first_number, self.source.first_number + len(self.source.lines))

    def lines_at(self, positions: list[int]) -> list[int]:
        """Return the line numbers of the puts and gets at these positions in the batch."""
        numbered = zip(self.lines, self.source.lines, strict=True)
        numbers = [number for number, line in numbered if grammar.OPERATION.fullmatch(line.strip(grammar.SPACE_OR_TAB))]
        return [numbers[position] for position in positions]


def find_own_outputs(names: Iterable[str]) -> dict[str, int]:
    """Return the size of each script that is also stdout or stderr. Call this before anything is printed."""
    files = {name: 0 if name == "-" else name for name in names}
    return {name: os.stat(file).st_size for name, file in files.items() if is_own_output(file)}


def _is_batch_waiting(script: Script) -> bool:
    """Return whether the waiting lines look like the start of a batch, without taking or parsing any."""
    operations, first = 0, script.number + 1
    for number, line in enumerate(script.reader.lines, first):
        if not isinstance(line, bytes):
            break
        name = grammar.leading_command(line)
        if name in ("put", "get"):
            operations += 1
            if operations == 2:
                return may_form_batch(operations, range(first, number + 1))
        elif not (is_blank_or_comment(line) or (operations and name in CONNECTION_COMMANDS)):
            break
    return False


class ScriptRunner:
    """Feeds the lines of a run's scripts to a `CommandRunner`, or to the cluster in batches."""

    def __init__(self, runner: CommandRunner, own_outputs: Mapping[str, int]) -> None:
        """*own_outputs* comes from `find_own_outputs`. Such scripts are skipped, since they could grow for ever."""
        self._runner = runner
        self._own_outputs = own_outputs
        self._format_line = line_formatter(1)
        self._planner: BatchPlanner
        self._unreported_obstacle = guard.find_obstacle() if runner.arguments.batching else None
        """What rules out batches, until the user has been told of it."""
        self._is_batching = runner.arguments.batching and not self._unreported_obstacle
        cluster = runner.cluster
        cluster.hold_gossip()
        self._hold = GossipHold(lambda: cluster.gossip == "held", cluster.release_gossip, self._warn)

    def _warn(self, text: str) -> None:
        self._runner.attribute_errors_to("")
        self._runner.warning(text)

    def run(self, name: str) -> None:
        """Run the script in a file, or on standard input if *name* is "-"."""
        runner, arguments = self._runner, self._runner.arguments
        file = None if name == "-" else name
        runner.output.begin_file(file)
        if name in self._own_outputs:
            problem = f"{file or 'standard input'}: skipped, because this run's output goes to the same file"
            if self._own_outputs[name]:
                runner.error(problem)
            else:
                runner.warning(f"{problem}, and the shell has emptied it")
            runner.flush()
            return
        try:
            fd = 0 if file is None else self._hold.open_script(file)
        except OSError as error:  # it was still readable at start-up
            runner.error(f"{name}: {error.strerror}")
            return
        script = Script(fd, f"{file}: line" if file else "line", self._echo if arguments.show else None, arguments.json)
        self._hold.watch(script.reader)
        self._planner = BatchPlanner()
        progress = None if arguments.quiet or arguments.show else progress_bar_for(fd)
        with hidden_when_writing(progress):
            self._run_to_end(script, progress)
        if file is not None:
            os.close(fd)
        runner.attribute_errors_to("")
        runner.output.end_file()
        if script.failure:
            runner.malformed(f"{file or 'standard input'}: {script.failure}")
            runner.flush()

    def _echo(self, line: bytes) -> None:
        write_to_stream(1, self._format_line(line))

    def _run_to_end(self, script: Script, progress: ProgressBar | None) -> None:
        pending: PendingBatch | None = None
        while True:
            commands = 0
            if pending is None:
                script.reader.wait()
            if self._is_batching and (obstacle := guard.find_new_obstacle()):
                self._is_batching, self._unreported_obstacle = False, obstacle
                if pending is not None:
                    script.put_back(pending.source)
                    pending = None
            if pending is None:
                if self._unreported_obstacle and _is_batch_waiting(script):
                    self._report_obstacle()
                may_batch = self._is_batching and script.reader.has_backlog()
                if may_batch and not (commands := self._run_joins(script)):
                    pending = self._collect(script)
            if pending is not None:
                self._hold.before_step(is_command=pending.draft.batch.size > 0, lines=len(pending.lines))
                commands, pending = self._run_batch(script, pending)
            elif not commands:
                if (step := script.next()) is None:
                    return
                self._hold.before_step(is_command=step.command is not None)
                self._runner.run_step(step)
                commands = 1
            if progress is not None:
                progress.advance(commands, script.position)

    def _report_obstacle(self) -> None:
        """Say why the run is slow. A warning would change the history and the output of --json, so this is a print."""
        obstacle, self._unreported_obstacle = self._unreported_obstacle, None
        say(f"[master] {obstacle}, so commands run one at a time instead of in batches, which is slower")

    def _run_joins(self, script: Script) -> int:
        """Run the joins that are waiting, whose processes can start together. Return their number."""
        source = script.take(lambda line: grammar.leading_command(line) in JOINS, MAX_EARLY_JOINS)
        steps = list(script.steps(source))
        with self._runner.cluster.launcher.starting_early([step.command for step in steps if step.command]):
            return self._run_one_by_one(steps)

    def _run_one_by_one(self, steps: list[ScriptStep]) -> int:
        """Run the steps that were taken last from the script, and return their number."""
        for done, step in enumerate(steps):
            self._hold.before_step(is_command=step.command is not None, lines=len(steps) - done)
            self._runner.run_step(step)
        return len(steps)

    def _may_span_changes(self) -> bool:
        """Return whether nobody could tell if createConnection and breakConnection took effect after a batch.

        Gossip would cross the wrong links, a trace shows when each link changed, and a new connection may be shaped.
        """
        cluster = self._runner.cluster
        return not (cluster.gossips or tracing.on or cluster.members.shapes is not None)

    def _collect(self, script: Script) -> PendingBatch | None:
        """Take the waiting lines that can form a batch, or return None if there are none. Never blocks."""
        first, is_json = script.number + 1, self._runner.arguments.json
        draft = BatchDraft(self._runner.cluster.members, is_json, not self._planner.knows_misses(first))
        batch = draft.batch

        def accept(line: bytes) -> bool:
            if batch.bytes >= BATCH_BYTES or len(line) > MAX_BATCHED_LINE:
                return False
            match = grammar.OPERATION.fullmatch(line.strip(grammar.SPACE_OR_TAB))
            if match is None:
                return not is_json if is_blank_or_comment(line) else accept_change(line)
            put_client, put_key, value, get_client, get_key = match.groups()
            client_id, key = int(put_client or get_client), put_key or get_key
            if not key.isascii() and first_invisible(key):  # needs the full parser, and may cause a warning
                return False
            if not batch.accepts(client_id, value is None):
                return False
            batch.add(client_id, key, value)
            return True

        def accept_change(line: bytes) -> bool:
            if not (batch.size and grammar.leading_command(line) in CONNECTION_COMMANDS and self._may_span_changes()):
                return False
            command = parse_step(line, "").command
            return command is not None and draft.add_change(command)

        source = script.take(accept, self._planner.max_lines(first))
        return PendingBatch(draft, source) if source.lines else None

    def _run_batch(self, script: Script, pending: PendingBatch) -> tuple[int, PendingBatch | None]:
        """Execute a batch. Return the number of commands that are done, and the next batch, collected meanwhile."""
        runner, batches = self._runner, self._runner.cluster.batches
        draft, source = pending
        if not may_form_batch(draft.batch.size, pending.lines):
            return self._run_one_by_one(list(script.steps(source))), None
        runner.begin_step(next(script.steps(source)))
        batches.report_new_deaths()
        if draft.untried:
            batches.ping_untried(draft)
        if draft.is_outdated or (draft.change_count and not self._may_span_changes()):
            script.put_back(source)
            return 0, None
        # Plain output can be built from the batch alone, so the lines are parsed only if something records them.
        is_recorded = runner.output.needs_every_command or runner.history is not None or tracing.on
        steps = list(script.steps(source)) if is_recorded else []
        if runner.history is not None:  # the commands in flight are the first ones, from a discarded batch
            runner.history.invoke([step.command for step in steps[runner.history.in_flight :] if step.command])
        if not batches.start(draft.batch, steps):
            return self._run_one_by_one(list(script.steps(source))), None
        following = None if draft.change_count else self._collect(script)
        result = batches.finish(draft)
        if isinstance(result, Discarded):
            if following is not None:
                script.put_back(following.source)
            script.put_back(source)
            self._planner.discarded(pending.lines, pending.lines_at(result.misses))
            return 0, None
        self._planner.committed(pending.lines)
        self._print(draft.batch, result, steps)
        return draft.batch.size + draft.change_count, following

    def _print(self, batch: Batch, result: Committed, steps: list[ScriptStep]) -> None:
        """Print the answers of a batch, and record them if its *steps* have been parsed."""
        runner = self._runner
        if steps:
            outcomes = iter(batch.outcomes(result))
            for step in steps:
                assert step.command is not None
                is_change = step.command.name in CONNECTION_COMMANDS
                runner.complete(step, step.command, Done() if is_change else next(outcomes))
        else:
            runner.output.append(batch.printed(result))
        runner.flush()
