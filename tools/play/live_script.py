"""A script that is executed while it is being written.

Theory of operation
-------------------
Every action in the page is a line of the script. Editing an executed line, continuing from an earlier one, or switching
gossip starts a new cluster, which replays the script from the start. Without gossip a script is deterministic, so the
unchanged lines are replayed in one batch and keep their recorded changes. With gossip, or after an event such as an
external kill, each line is observed again.

Each line has a *memory*, which outlasts the cluster: its output, and the pulls that background gossip made after it
(see pull_log.py). A replay pauses gossip and repeats those pulls, and notes any output that changes all the same.

An *entry* is a line and its result, in the form that the page receives (see entries.py). From the changes in the
entries, the page rebuilds the state of the cluster after any line.

A lesson may leave the work of a `stabilize` to gossip (the entry is `by_gossip`). Its cluster starts with gossip
paused, and that line first lets gossip run until the servers agree. The `stabilize` itself then has no write left to
move, but guarantees the same state as in any other run, so a replay needs no gossip.

One worker thread executes the lines. Other threads call the public methods, of which only `updates` and `close` wait
for the worker.
"""

import threading
import time
from collections.abc import Sequence
from functools import partial
from itertools import count
from typing import cast
from uuid import uuid4

from daadkvs import DaadkvsError
from node.protocol.gossip_timer import INTERVAL_SECONDS
from tools.play import lessons, line_memory
from tools.play.entries import (
    DONE,
    QUEUED,
    RUNNING,
    WAITING,
    ClusterChange,
    Entry,
    LineMemory,
    LineResult,
    ScriptUpdate,
)
from tools.play.lessons import HEADER
from tools.play.live_cluster import LiveCluster, PlayRun
from tools.play.original_lesson import OriginalLesson
from tools.play.place import is_same_lesson, stop_after_edit
from tools.play.pull_log import PullLog
from tools.play.undo_stack import ScriptSource, ScriptVersion, UndoStack

POLL_SECONDS = 0.5
"""How often an idle cluster is checked for deaths and gossip."""


class LiveScript:
    """The script, the result of each line, and the cluster that executes it."""

    def __init__(self, gossip_interval: float, master: str = "./master") -> None:
        """Start an empty cluster. With an interval of 0, gossip is off until it is switched on.

        *master* is the command with which the user can replay a script.
        """
        self._header = f"{HEADER}. To replay it: {master} --gossip-interval 0 FILE"
        self._gossips = gossip_interval > 0
        self._gossip_interval = gossip_interval or INTERVAL_SECONDS
        self._has_gossip_steps = False
        self._has_pulls = False
        """Whether the cluster replays gossip although the switch is off."""
        self._changed = threading.Condition()
        self._entries: list[Entry] = []
        self._source = ScriptSource("", "", OriginalLesson([]))
        self._undo_stack = UndoStack()
        self._new_editions = count(1)
        self._released = 0
        """How many entries may be executed; the rest are WAITING."""
        # ScriptUpdate describes these.
        self._revision = 1
        self._generation = 1
        self._replayed = 0
        self._edition = 0
        self._is_unsaved = False
        self._is_rewritten = False
        self._inserted: int | None = None
        self._branch: int | None = None
        self._failure = ""
        self._is_overtaken = False
        self._watchers = 0
        self._run: PlayRun | None = None
        self._is_closed = False
        self._worker = threading.Thread(target=self._work, daemon=True)
        self._worker.start()

    def close(self) -> None:
        """Stop the cluster and wait until it is gone."""
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()
            if self._run:
                self._run.close()
        self._worker.join()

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
        with self._changed:
            self._watchers += 1
            self._changed.wait_for(lambda: self._revision > seen or self._is_closed, timeout)
            self._watchers -= 1
            return {
                "revision": self._revision,
                "generation": self._generation,
                "replayed": self._replayed,
                "failure": self._failure,
                "token": self._source.token,
                "edition": self._edition,
                "can_undo": self._undo_stack.can_undo,
                "can_redo": self._undo_stack.can_redo,
                "unsaved": self._is_unsaved,
                "rewritten": self._is_rewritten,
                "inserted": self._inserted,
                "branch": self._branch,
                "deviations": self._source.lesson.deviations(self._entries, self._gossips),
                "outline": self._source.lesson.outline(self._entries),
                "gossip": self._gossips,
                "interval": 1000 * self._gossip_interval,
                "header": self._header,
                "overtaken": self._is_overtaken,
                "count": len(self._entries),
                "entries": {index: {**entry} for index, entry in enumerate(self._entries) if entry["revision"] > seen},
            }

    def lines(self) -> list[str]:
        """Return the text of the script."""
        with self._changed:
            return [entry["text"] for entry in self._entries]

    def executed(self) -> list[Entry]:
        """Return the entries that are done."""
        with self._changed:
            return [entry for entry in self._entries if entry["state"] == DONE]

    def report(self, path: str, title: str) -> None:
        """Write the HTML report of the current cluster. Raises DaadkvsError."""
        run = self._run
        if run is None:
            raise DaadkvsError("no cluster is running")
        run.report(path, title=title)

    # -- editing ---------------------------------------------------------------------------------------------

    def open(self, lines: Sequence[str], file_name: str = "") -> None:
        """Load a script. A lesson stops after its setup.

        A file or a lesson keeps its line numbers. Any other script gets a header that says how to run it. A file with
        that header already has its `gossip` lines, so background gossip waits until they have run.
        """
        with self._changed:
            is_saved = lessons.comment_in(lines[0]).startswith(HEADER)
            if is_saved or not (file_name or lessons.is_lesson(lines)):
                lines = [self._header, *lines[is_saved:]]
            self._begin_change()
            self._source = ScriptSource(uuid4().hex, file_name, OriginalLesson(lines))
            self._is_unsaved = False
            if self._entries:
                self._start_afresh()
            self._rewrite(lines, lessons.first_stop(lines) if lessons.is_lesson(lines) else len(lines))
            for entry in self._entries if is_saved and self._gossips else ():
                entry["memory"]["pulls"] = []

    def edit(self, lines: Sequence[str], place: int | None = None) -> None:
        """Replace the script and execute it. With *place*, a lesson stops where that many of the old lines ended."""
        with self._changed:
            old = self.lines()
            if place is not None and lessons.is_lesson(lines) and not is_same_lesson(old, lines, self._released):
                self.open(lines, self.file_name)
                self._is_unsaved = True
                return
            if lines != old:
                self._begin_change()
                self._source = self._source._replace(lesson=OriginalLesson(lines))
            if place is not None and lessons.is_lesson(lines):
                self._rewrite(lines, stop_after_edit(old, lines, min(place, self._released)))
                self._replayed = self._released
            else:
                self._rewrite(lines, len(lines))

    def insert(self, lines: Sequence[str], after: int | None = None) -> None:
        """Execute *lines* next, ahead of any waiting ones. With *after*, first cut the script to that many lines."""
        with self._changed:
            lines = lessons.as_added_to(self.lines()[:after], lines)
            if after is not None and after < self._released:
                self._begin_change()
                self._inserted = self._branch = after
                self._splice(after, len(self._entries), [*map(_new_entry, lines)], after + len(lines))
            else:
                if lines:
                    self._begin_change()
                self._run_next(lines)

    def insert_earlier(self, lines: Sequence[str], after: int) -> None:
        """Go back to the first command that follows *after* lines, and execute *lines* ahead of it."""
        with self._changed:
            lines = lessons.as_added_to(self.lines(), lines)
            self._begin_change()
            self.go_back(lessons.next_command(self.lines(), after))
            self._run_next(lines)

    def restore_lesson(self, place: int) -> None:
        """Return to the lesson's own run, at the step that follows *place* lines. Any other script stays as it is."""
        with self._changed:
            lesson = self._source.lesson
            if not lesson.lines:
                return
            stop = lesson.stop_after(self._entries[: min(place, self._released)])
            stops_gossip = self._gossips and not lesson.allows_gossip
            self._begin_change(stops_gossip)
            origins: list[int | None] = [*range(len(lesson.lines))]
            gossips = False if stops_gossip else None
            lines, memories = [*lesson.lines], line_memory.after_edit(self._entries, lesson.lines)
            self._show(ScriptVersion(self._edition, self._source, lines, origins, memories, stop, False, gossips))

    def undo(self) -> None:
        """Return to the script before the latest change, and to the place in it, if there was a change."""
        with self._changed:
            if self._undo_stack.can_undo:
                self._restore(self._undo_stack.undo(self._version()))

    def redo(self) -> None:
        """Reverse the latest `undo`, unless the script has been changed since."""
        with self._changed:
            if self._undo_stack.can_redo:
                self._restore(self._undo_stack.redo(self._version()))

    def advance(self) -> None:
        """Execute the next step of a lesson."""
        with self._changed:
            self._splice(self._released, self._released, [], lessons.next_stop(self.lines(), self._released))

    def go_back(self, place: int) -> None:
        """Return to the cluster after the first *place* lines. The later lines wait to be executed again."""
        with self._changed:
            if place < self._released:
                self._splice(place, len(self._entries), _reset(self._entries[place:]), place)

    def set_gossip(self, gossips: bool) -> None:
        """Switch gossip on or off from now on, by replaying the script in a new cluster."""
        with self._changed:
            if gossips != self._gossips:
                self._show(self._version()._replace(gossips=gossips))

    def mark_saved(self) -> None:
        """Record that the user has downloaded the script."""
        with self._changed:
            self._is_unsaved = False
            self._publish()

    def acknowledge(self) -> None:
        """Record that the user has seen which outputs a replay has changed."""
        with self._changed:
            for entry in self._entries:
                if entry["state"] == DONE and entry["memory"].pop("earlier", None) is not None:
                    self._update(entry, DONE, {})

    # The caller of the following methods holds the lock.

    def _version(self) -> ScriptVersion:
        origins = [entry["origin"] for entry in self._entries]
        lines, memories = self.lines(), [entry["memory"] for entry in self._entries]
        return ScriptVersion(self._edition, self._source, lines, origins, memories, self._released, self._is_unsaved)

    def _begin_change(self, stops_gossip: bool = False) -> None:
        """Keep the current version for `undo`. Every change of the lines starts with this."""
        if self._edition:  # there is no script before the first
            self._undo_stack.push(self._version()._replace(gossips=stops_gossip or None))
        self._set_edition(next(self._new_editions))
        self._is_unsaved = True

    def _restore(self, version: ScriptVersion) -> None:
        self._set_edition(version.edition)
        self._show(version)

    def _set_edition(self, edition: int) -> None:
        self._edition = edition
        self._is_rewritten, self._inserted, self._branch = False, None, None

    def _show(self, version: ScriptVersion) -> None:
        """Make a version the current one, without animating it. Failures from outside are not repeated."""
        self._source, self._is_unsaved = version.source, version.is_unsaved
        switches_gossip = version.gossips not in (None, self._gossips)
        self._gossips ^= switches_gossip
        if switches_gossip or self._gossips or _has_events(self._entries):
            self._start_afresh()
        self._replace_entries([*map(_new_entry, version.lines, version.origins, version.memories)], version.released)
        self._replayed = self._released

    def _run_next(self, lines: Sequence[str]) -> None:
        self._inserted = self._released
        self._splice(self._released, self._released, [*map(_new_entry, lines)], self._released + len(lines))

    def _rewrite(self, lines: Sequence[str], released: int) -> None:
        self._is_rewritten = True
        memories = line_memory.after_edit(self._entries, lines)
        self._replace_entries([*map(_new_entry, lines, self._source.lesson.origins(lines), memories)], released)

    def _replace_entries(self, new: Sequence[Entry], released: int) -> None:
        """Replace all entries, but keep the results of those at the start that are unchanged."""
        if not self._gossips and lessons.assumes_no_gossip([entry["text"] for entry in new]):
            for entry in new:
                entry["memory"].pop("pulls", None)
        old, shared = self._entries, 0
        while shared < min(released, len(old)) and _runs_alike(new[shared], old[shared]):
            shared += 1
        self._splice(shared, len(old), new[shared:], released)

    def _splice(self, start: int, end: int, entries: Sequence[Entry], released: int) -> None:
        """Replace a range of lines, in a new cluster if any of them has been executed."""
        had_gossip = self._has_gossip_steps, self._has_pulls
        script = (*self._entries[:start], *entries, *self._entries[end:])
        self._has_gossip_steps = any(entry["plain"] == lessons.LET_GOSSIP for entry in script)
        self._has_pulls = not self._gossips and any(line_memory.needs_gossip(entry) for entry in script)
        is_outdated = any(entry["state"] >= RUNNING for entry in self._entries[start:end])
        if self._failure or is_outdated or (self._has_gossip_steps, self._has_pulls) != had_gossip:
            self._restart(start)
        self._entries[start:end] = entries
        self._released = released
        self._replayed = min(self._replayed, released)  # the script may be cut while it is being replayed
        self._publish()
        for index, entry in enumerate(self._entries):
            if entry["state"] < RUNNING:
                entry.update({"state": QUEUED if index < released else WAITING, "revision": self._revision})
                entry.pop("by_gossip", None)
                if self._is_by_gossip(index):
                    entry["by_gossip"] = True

    def _start_afresh(self) -> None:
        self._restart(0)
        self._entries = []

    def _restart(self, replayed: int) -> None:
        self._generation += 1
        self._replayed, self._failure, self._is_overtaken = replayed, "", False
        shared = self._entries[:replayed]
        if self._gossips or self._has_pulls or _has_events(shared):
            self._entries[:replayed] = _reset(shared)
        if self._run:  # it may be busy with a slow command
            threading.Thread(target=self._run.close, daemon=True).start()

    def _publish(self) -> None:
        self._revision += 1
        self._changed.notify_all()

    def _update(self, entry: Entry, state: int, result: LineResult) -> None:
        self._publish()
        cast("LineResult", entry).update(result)
        entry.update({"state": state, "revision": self._revision})

    def _is_replaced(self, generation: int) -> bool:
        return self._is_closed or self._generation != generation

    def _has_work(self, generation: int, done: int) -> bool:
        return self._is_replaced(generation) or done < self._released

    def _is_replayed(self, index: int) -> bool:
        """Return whether a released line runs with remembered pulls. An edit's new lines wait for the old ones."""
        if self._gossips:
            return any(entry["memory"] for entry in self._entries[index : self._released])
        return self._has_pulls and "pulls" in self._entries[index]["memory"]

    def _is_by_gossip(self, index: int) -> bool:
        if self._gossips or not self._has_gossip_steps or self._entries[index]["origin"] is None:
            return False
        return lessons.is_left_to_gossip(self.lines()[: index + 1])

    # -- the worker thread -----------------------------------------------------------------------------------

    def _work(self) -> None:
        """Execute the script in one cluster after another."""
        while not self._is_closed:
            with self._changed:
                generation, failure, remembers = self._generation, "", self._gossips or self._has_pulls
                is_paused = (self._has_gossip_steps or self._has_pulls) and not self._gossips
            interval = self._gossip_interval if remembers or is_paused else 0
            try:
                self._run = run = PlayRun(gossip_interval=interval)
                try:
                    log = PullLog(run.trace) if remembers else None
                    self._execute(LiveCluster(run, interval, is_paused), log, generation)
                finally:
                    threading.Thread(target=run.close).start()  # the next cluster need not wait
            except DaadkvsError as error:
                failure = str(error)
            with self._changed:
                self._run = None
                if not self._is_replaced(generation):
                    self._failure = failure
                    self._publish()
                self._changed.wait_for(partial(self._is_replaced, generation))

    def _execute(self, cluster: LiveCluster, log: PullLog | None, generation: int) -> None:
        """Execute lines as they are released, until the cluster is replaced. Raises DaadkvsError."""
        done = self._replay(cluster, generation)
        while True:
            with self._changed:
                self._changed.wait_for(
                    partial(self._has_work, generation, done), 0 if cluster.is_replaying else POLL_SECONDS
                )
                if self._is_replaced(generation):
                    return
                entry = self._entries[done] if done < self._released else None
                is_replayed = entry is not None and self._is_replayed(done)
                had_gossip = entry is None or entry["memory"].get("had_gossip", True)
                if entry:
                    self._update(entry, RUNNING, {})
            if resumed := cluster.set_replaying(is_replayed, had_gossip):
                self._record(generation, done - 1, {}, resumed)
            # Gossip that came before a line must not be attributed to it.
            should_observe = self._gossips if entry else self.is_watched
            if done and should_observe and (change := cluster.observe_round()):
                self._record(generation, done - 1, {}, change, log=log)
            if entry:
                changes = cluster.let_gossip() if "by_gossip" in entry else []
                start = time.monotonic_ns()
                (result,) = cluster.execute(done + 1, [entry["text"]])
                if log and result["type"] != "skipped":
                    log.add_command(done, result, start)
                changes.append(cluster.observe())
                if pulls := entry["memory"].get("pulls"):
                    changes.append(cluster.repeat(pulls))
                self._record(generation, done, result, *changes, log=log)
                done += 1

    def _record(
        self, generation: int, index: int, result: LineResult, *changes: ClusterChange, log: PullLog | None = None
    ) -> None:
        """Add to an entry, and remember the pulls so far. One that has just arrived may belong to an earlier line."""
        found = log.pulls() if log else {}
        with self._changed:
            if self._is_replaced(generation):
                return
            entry = self._entries[index]
            entry["changes"] = [*entry["changes"], *changes]
            self._update(entry, DONE, result)
            if result:
                line_memory.note_output(entry["memory"], result)
                entry["memory"].setdefault("had_gossip", self._gossips or self._is_replayed(index))
            self._is_overtaken |= log is not None and log.is_overtaken
            for line, pulls in found.items():
                memory = self._entries[line]["memory"]
                if memory.get("pulls") != pulls and (self._gossips or "pulls" in memory):
                    memory["pulls"] = pulls
                    self._update(self._entries[line], DONE, {})

    def _replay(self, cluster: LiveCluster, generation: int) -> int:
        """Execute the lines whose changes are known from the previous cluster, and return their number."""
        known = self.executed()
        if not known or self._is_replaced(generation):
            return 0
        results = cluster.execute(1, [entry["text"] for entry in known])
        change = cluster.observe()
        with self._changed:
            for entry, result in zip(known, results, strict=True):
                if not result.items() <= entry.items():
                    self._update(entry, DONE, result)
        if "events" in change:
            self._record(generation, len(known) - 1, {}, {**change, "messages": []})  # those have been shown
        return len(known)


def _has_events(entries: Sequence[Entry]) -> bool:
    return any("events" in change for entry in entries for change in entry["changes"])


def _new_entry(line: str, origin: int | None = None, memory: LineMemory | None = None) -> Entry:
    return {
        "text": line,
        "plain": lessons.plain(line),
        "origin": origin,
        "state": QUEUED,
        "changes": [],
        "memory": memory.copy() if memory else {},
        "revision": 0,
    }


def _runs_alike(one: Entry, other: Entry) -> bool:
    is_same_line = (one["text"], one["origin"]) == (other["text"], other["origin"])
    return is_same_line and one["memory"].get("pulls", []) == other["memory"].get("pulls", [])


def _reset(entries: Sequence[Entry]) -> list[Entry]:
    """Return new entries for the same lines, without their results."""
    return [_new_entry(entry["text"], entry["origin"], entry["memory"]) for entry in entries]
