"""A script that is executed while it is being written.

Every action in the page is a line of the script. This module applies the user's changes, and keeps them for Undo.
line_queue.py decides which lines must run again after a change, and script_worker.py executes them. From the changes
in the entries, the page rebuilds the state of the cluster after any line.

Any thread may call the public methods. Only `updates`, `save` and `close` wait for the worker.
"""

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from itertools import count
from uuid import uuid4

from daadkvs import DaadkvsError
from node.protocol.gossip_timer import INTERVAL_SECONDS
from tools.play import deviations, lesson_file, lessons, line_memory, saved_script
from tools.play.answers import LessonVersion
from tools.play.entries import DONE, Entry, Pulls, Rewriting, SaveReply, ScriptUpdate
from tools.play.gossip_mode import GossipMode
from tools.play.lessons import HEADER
from tools.play.line_queue import LineQueue, ScriptLine, has_events
from tools.play.outline import Outline, read_outline
from tools.play.place import is_same_lesson, stop_after_edit, stop_at_answer
from tools.play.scratch_clusters import ScratchClusters
from tools.play.script_worker import ScriptWorker
from tools.play.undo_stack import ScriptSource, ScriptVersion, UndoStack

SAVE_GRACE_SECONDS = 3.0
"""How long Save waits for commands that run for the first time. On a slow link, one may take minutes."""


class LiveScript:
    """The script that the user edits, with the result of each line."""

    def __init__(self, gossip_interval: float, master: str = "./master") -> None:
        """Start an empty cluster. With an interval of 0, gossip is off until it is switched on.

        *master* is the command with which the user can replay a script.
        """
        self._header = f"{HEADER}. To replay it: {master} --gossip-interval 0 FILE"
        self._gossip_interval = gossip_interval or INTERVAL_SECONDS
        self._queue = LineQueue(GossipMode.ON if gossip_interval > 0 else GossipMode.OFF)
        self._source = ScriptSource("", "")
        self._lesson = LessonVersion()
        self._undo_stack = UndoStack()
        self._new_editions = count(1)
        self._watchers = 0
        # ScriptUpdate describes these.
        self._edition = 0
        self._is_unsaved = False
        self._rewritten: Rewriting | None = None
        self._inserted: int | None = None
        self._branch: int | None = None
        self._scratch_clusters = ScratchClusters()
        self._worker = ScriptWorker(self._queue, self._gossip_interval, lambda: self.is_watched)

    def close(self) -> None:
        """Stop all clusters and wait until they are gone."""
        self._scratch_clusters.close()
        self._worker.close()

    # -- reading ---------------------------------------------------------------------------------------------

    @property
    def is_watched(self) -> bool:
        """Whether a page is waiting for updates."""
        return self._watchers > 0

    @property
    def file_name(self) -> str:
        """The name of the file that the script was opened from, if any."""
        return self._source.file_name

    def updates(self, seen: int, timeout: float) -> ScriptUpdate:
        """Return what has changed since revision *seen*, waiting up to *timeout* seconds for a change."""
        queue = self._queue
        with queue.changed:
            self._watchers += 1
            queue.changed.wait_for(lambda: queue.revision > seen or queue.is_closed, timeout)
            self._watchers -= 1
            lesson, outline = self._lesson, self._outline()
            return {
                "revision": queue.revision,
                "generation": queue.generation,
                "replayed": queue.replayed,
                "failure": queue.failure,
                "token": self._source.token,
                "edition": self._edition,
                "can_undo": self._undo_stack.can_undo,
                "can_redo": self._undo_stack.can_redo,
                "unsaved": self._is_unsaved,
                "rewritten": self._rewritten,
                "inserted": self._inserted,
                "branch": self._branch,
                "deviations": deviations.of_run(lesson, queue.entries, queue.gossip),
                "outdated": deviations.outdated_steps(lesson, outline["steps"]),
                "outline": outline,
                "gossip": queue.gossip is GossipMode.ON,
                "interval": 1000 * self._gossip_interval,
                "header": saved_script.header_for(queue.entries, self._header),
                "lesson_file": saved_script.unchecked(queue.entries, lesson, self._header) if lesson.lines else None,
                "count": len(queue.entries),
                "entries": {index: {**entry} for index, entry in enumerate(queue.entries) if entry["revision"] > seen},
            }

    def lines(self) -> list[str]:
        """Return the text of the script."""
        with self._queue.changed:
            return self._queue.texts()

    def executed(self) -> list[Entry]:
        """Return the entries that are done."""
        with self._queue.changed:
            return self._queue.executed()

    def report(self, path: str, title: str) -> None:
        """Write the HTML report of the current cluster. Raises DaadkvsError."""
        run = self._queue.run
        if run is None:
            raise DaadkvsError("no cluster is running")
        run.report(path, title=title)

    def save(self, token: str) -> SaveReply | None:
        """Return the checked file of the script that *token* identifies, or None if another has been opened.

        This waits for a replay in progress. The script may be changed meanwhile, and during the check.
        """
        queue = self._queue
        with queue.changed:

            def is_replaced() -> bool:
                return self._source.token != token

            queue.changed.wait_for(lambda: is_replaced() or not queue.unfinished(), SAVE_GRACE_SECONDS)
            queue.changed.wait_for(lambda: is_replaced() or not queue.is_replaying())
            if is_replaced():
                return None
            edition, lesson = self._edition, self._lesson
            entries: list[Entry] = [{**entry, "memory": entry["memory"].copy()} for entry in queue.entries]
        saved = saved_script.compose(entries, lesson, self._header, self._scratch_clusters.execute)
        return {**saved, "edition": edition}

    # -- changing the lines ----------------------------------------------------------------------------------

    def open(self, lines: Sequence[str], file_name: str = "", is_edit: bool = False) -> None:
        """Load a script. A lesson stops after its setup. If it *is_edit*, it comes from the editor and not from a file.

        A file or a lesson keeps its line numbers, apart from the notes of lesson_file.py. Any other script gets a
        header that says how to run it. A file with that header already has its `gossip` lines, so background gossip
        waits until they have run. If an edit turns a script into a lesson, its remembered pulls become such lines.
        """
        queue = self._queue
        with queue.changed:
            has_header = lessons.comment_in(lines[0]).startswith(HEADER)
            if has_header:
                lines = [self._header, *lines[1:]]
            elif not file_name and not lessons.is_lesson(lines):
                lines = [self._header, *lines]
            free_play = queue.entries if is_edit and not self._lesson.lines else []
            lines = line_memory.with_gossip_lines(free_play, lines)
            self._begin_change()
            self._lesson = lesson_file.read_edit(lines, self._lesson) if is_edit else lesson_file.read(lines)
            lines = self._lesson.lines or lines
            self._source = ScriptSource(uuid4().hex, file_name, None if is_edit else self._lesson)
            self._is_unsaved, self._rewritten = is_edit, "open"
            memories = line_memory.after_edit(free_play, lines)
            for memory in memories:
                memory.pop("pulls", None)  # they are lines now
            if queue.entries:
                queue.clear()
            stop = lessons.first_stop(lines) if self._lesson.lines else len(lines)
            queue.replace_all(self._marked(map(ScriptLine, lines, memories)), stop)
            if has_header and queue.gossip is GossipMode.ON:
                queue.treat_as_replay()

    def edit(self, lines: Sequence[str], place: int | None = None, is_at_question: bool = False) -> None:
        """Replace the script and execute it. With *place*, a lesson stops where that many of the old lines ended.

        Unless the user *is_at_question*, the lesson also stops before a step that is new.
        """
        queue = self._queue
        with queue.changed:
            old, old_typed = queue.texts(), self._lesson.typed
            keeps_place = place is not None and lessons.is_lesson(lines)
            if keeps_place and not is_same_lesson(old, lines, queue.released):
                self.open(lines, self.file_name, is_edit=True)
                return
            if lines != old:
                self._begin_change()
            self._lesson = lesson_file.read_edit(lines, self._lesson)
            lines = self._lesson.lines or lines
            if place is None or not keeps_place:
                stop = len(lines)
            elif is_at_question:
                stop = stop_after_edit(old, lines, min(place, queue.released))
            else:
                stop = stop_at_answer(old, lines, min(place, queue.released), old_typed, self._lesson.typed)
            self._rewritten = "edit"
            memories = line_memory.after_edit(queue.entries, lines)
            queue.replace_all(self._marked(map(ScriptLine, lines, memories)), stop)
            if keeps_place:
                queue.replayed = queue.released

    def insert(self, lines: Sequence[str], after: int | None = None, shown_pulls: Pulls | None = None) -> None:
        """Execute *lines* next, ahead of any waiting ones. With *after*, first cut the script to that many lines.

        *shown_pulls* are those that the page has shown after the last remaining command, unless it has shown all.
        """
        queue = self._queue
        with queue.changed:
            lines = lessons.as_added_to(queue.texts()[:after], lines)
            if after is not None and after < queue.released:
                self._begin_change()
                self._branch = after
                self._type(lines, after, len(queue.entries))
                if shown_pulls is not None:
                    queue.keep_only_pulls(shown_pulls, after)
            else:
                if lines:
                    self._begin_change()
                self._type(lines, queue.released, queue.released)

    def insert_earlier(self, lines: Sequence[str], after: int, shown_pulls: Pulls | None = None) -> None:
        """Go back to the first command that follows *after* lines, and execute *lines* ahead of it (see `insert`)."""
        with self._queue.changed:
            lines = lessons.as_added_to(self.lines(), lines)
            self._begin_change()
            self.go_back(lessons.next_command(self.lines(), after))
            self._type(lines, self._queue.released, self._queue.released)
            if shown_pulls is not None:
                self._queue.keep_only_pulls(shown_pulls, after)

    def restore_lesson(self, place: int, answer: int = 0) -> None:
        """Return to the run that the *answer* in a line describes, at the step that follows *place* lines.

        Any other script than a lesson stays as it is.
        """
        queue = self._queue
        with queue.changed:
            old, stored = self._lesson, self._source.stored
            if not old.lines:
                return
            stops_gossip = "gossip" in deviations.of_run(old, queue.entries, queue.gossip)
            self._begin_change(stops_gossip)
            new = self._lesson = old.restored(answer)
            self._is_unsaved = not stored or (stored.lines, [*stored.outdated]) != (new.lines, [*new.outdated])
            own_place = bisect_left(old.own, min(place, queue.released))
            stop = stop_after_edit([old.lines[line] for line in old.own], new.lines, own_place)
            lines = self._marked(map(ScriptLine, new.lines))
            gossip = GossipMode.OFF if stops_gossip else None
            self._show(self._version()._replace(lines=lines, released=stop, gossip=gossip))

    def keep_changes(self) -> None:
        """Make all text of a lesson belong to the commands that it has now.

        Typed commands thereby become the lesson's own. Those of a step that has not run then wait with that step.
        """
        queue = self._queue
        with queue.changed:
            if not self._lesson.has_warning:
                return
            self._begin_change()
            self._lesson = self._lesson.accepted()
            stop = max((stop for stop in self._stops() if stop <= queue.released), default=queue.released)
            self._show(self._version()._replace(lines=self._marked(queue.lines()), released=stop))

    def undo(self) -> None:
        """Return to the script before the latest change, and to the place in it, if there was a change."""
        with self._queue.changed:
            if self._undo_stack.can_undo:
                self._restore(self._undo_stack.undo(self._version()))

    def redo(self) -> None:
        """Reverse the latest `undo`, unless the script has been changed since."""
        with self._queue.changed:
            if self._undo_stack.can_redo:
                self._restore(self._undo_stack.redo(self._version()))

    # -- actions that change no line, and can't be undone ----------------------------------------------------

    def advance(self) -> None:
        """Execute the next step of a lesson."""
        queue = self._queue
        with queue.changed:
            stop = min((stop for stop in self._stops() if stop > queue.released), default=len(queue.entries))
            queue.splice(queue.released, queue.released, [], stop)

    def go_back(self, place: int) -> None:
        """Return to the cluster after the first *place* lines. The later lines wait to be executed again."""
        queue = self._queue
        with queue.changed:
            if place < queue.released:
                queue.splice(place, len(queue.entries), queue.lines()[place:], place)

    def set_gossip(self, is_on: bool) -> None:
        """Switch gossip on or off from now on, by replaying the script in a new cluster."""
        with self._queue.changed:
            if is_on != (self._queue.gossip is GossipMode.ON):
                self._show(self._version()._replace(gossip=GossipMode.ON if is_on else GossipMode.OFF))

    def mark_saved(self, edition: int) -> None:
        """Record that the user has downloaded an edition of the script. Any later change stays unsaved."""
        with self._queue.changed:
            if edition == self._edition:
                self._source, self._is_unsaved = self._source._replace(stored=self._lesson), False
            self._queue.publish()

    def acknowledge(self) -> None:
        """Record that the user has seen which outputs a replay has changed."""
        with self._queue.changed:
            for entry in self._queue.executed():
                if entry["memory"].pop("earlier", None) is not None:
                    self._queue.update(entry, DONE, {})

    # -- the caller of these methods holds the lock ----------------------------------------------------------

    def _version(self) -> ScriptVersion:
        queue = self._queue
        return ScriptVersion(self._edition, self._source, self._lesson, queue.lines(), queue.released, self._is_unsaved)

    def _begin_change(self, stops_gossip: bool = False) -> None:
        """Keep the current version for `undo`. Every change of the lines starts with this."""
        if self._edition:  # there is no script before the first
            self._undo_stack.push(self._version()._replace(gossip=GossipMode.ON if stops_gossip else None))
        self._set_edition(next(self._new_editions))
        self._is_unsaved = True

    def _restore(self, version: ScriptVersion) -> None:
        self._set_edition(version.edition)
        self._show(version)

    def _set_edition(self, edition: int) -> None:
        self._edition = edition
        self._rewritten, self._inserted, self._branch = None, None, None

    def _show(self, version: ScriptVersion) -> None:
        """Make a version the current one, without animating it. Failures from outside are not repeated."""
        queue = self._queue
        self._source, self._lesson, self._is_unsaved = version.source, version.lesson, version.is_unsaved
        if GossipMode.ON in (queue.gossip, version.gossip) or has_events(queue.entries):
            queue.clear()
        queue.gossip = version.gossip or queue.gossip
        queue.replace_all(version.lines, version.released)
        queue.replayed = queue.released

    def _type(self, texts: Sequence[str], start: int, end: int) -> None:
        """Replace a range of lines with the user's, and execute those."""
        queue = self._queue
        self._inserted = start
        typed = [*map(ScriptLine, texts)]
        if not self._lesson.lines:
            queue.splice(start, end, typed, start + len(typed))
            return
        lines = queue.lines()
        lines[start:end] = typed
        all_typed = {index for index, line in enumerate(lines) if not line.in_lesson}
        self._lesson = self._lesson.changed_to([line.text for line in lines], all_typed)
        queue.replace_all(self._marked(lines), start + len(typed))

    def _marked(self, lines: Iterable[ScriptLine]) -> list[ScriptLine]:
        """Return the lines of the current script, with `in_lesson` set for the lesson's own."""
        is_lesson, typed = bool(self._lesson.lines), self._lesson.typed
        return [line._replace(in_lesson=is_lesson and index not in typed) for index, line in enumerate(lines)]

    def _stops(self) -> list[int]:
        """Return the numbers of lines after which a lesson waits for the user."""
        outline = self._outline()
        return [outline["opening"], *(step["commands"][0] for step in outline["steps"][1:]), len(self._queue.entries)]

    def _outline(self) -> Outline:
        return read_outline(self._lesson.plain, self._lesson.typed)
