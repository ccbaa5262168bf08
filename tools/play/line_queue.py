"""The lines of a script on their way through a cluster. `LiveScript` changes them, and `ScriptWorker` executes them.

Theory of operation
-------------------
An *entry* is a line and its result, in the form that the page receives (see entries.py). The first entries are
*released*, and run in order. The others wait, as the later steps of a lesson do.

A command can't be taken back. Changing a line that has run, or switching gossip, therefore starts a new *generation*:
a new cluster, which replays the script from the start. Without gossip a script is deterministic, so the unchanged
entries stay DONE and keep their recorded changes. With gossip, or after an event such as an external kill, they are
queued again.

Each line has a *memory*, which outlasts the cluster: its output, and the pulls that background gossip made after it
(see pull_log.py).
"""

import threading
from collections.abc import Sequence
from typing import NamedTuple, cast

from tools.play import lessons, line_memory
from tools.play.entries import DONE, QUEUED, RUNNING, WAITING, Entry, LineMemory, LineResult, Pulls
from tools.play.gossip_mode import GossipMode
from tools.play.live_cluster import PlayRun


class ScriptLine(NamedTuple):
    """A line without its result, which a replay computes again. `Entry` describes the fields."""

    text: str
    memory: LineMemory | None = None
    in_lesson: bool = False

    @classmethod
    def of(cls, entry: Entry) -> ScriptLine:
        """Return the line of an entry. They share the memory, since a queued entry gets its own only later."""
        return cls(entry["text"], entry["memory"], entry["in_lesson"])

    def new_entry(self) -> Entry:
        """Return an entry that has yet to run, with a copy of the memory."""
        return {
            "text": self.text,
            "plain": lessons.plain(self.text),
            "in_lesson": self.in_lesson,
            "state": QUEUED,
            "changes": [],
            "memory": self.memory.copy() if self.memory else {},
            "revision": 0,
            "gossip": GossipMode.OFF,
        }


class LineQueue:
    """The state that the editing threads share with the worker. Whoever uses it must hold the lock `changed`."""

    def __init__(self, gossip: GossipMode) -> None:
        self.changed = threading.Condition()
        self.entries: list[Entry] = []
        self.released = 0
        """How many entries may be executed; the rest are WAITING."""
        self.gossip = gossip
        """The mode of the cluster. Unless it is ON, `splice` chooses the one that the lines need."""
        self.run: PlayRun | None = None
        """The worker's cluster."""
        self.is_closed = False
        # ScriptUpdate describes these.
        self.revision = 1
        self.generation = 1
        self.replayed = 0
        self.failure = ""

    def texts(self) -> list[str]:
        """Return the text of each line."""
        return [entry["text"] for entry in self.entries]

    def lines(self) -> list[ScriptLine]:
        """Return all lines without their results."""
        return [ScriptLine.of(entry) for entry in self.entries]

    def executed(self) -> list[Entry]:
        """Return the entries that are done."""
        return [entry for entry in self.entries if entry["state"] == DONE]

    def unfinished(self) -> list[Entry]:
        """Return the entries that are running or about to run. There are none if the cluster has stopped."""
        if self.failure or self.is_closed:
            return []
        return [entry for entry in self.entries if entry["state"] in (QUEUED, RUNNING)]

    def is_replaying(self) -> bool:
        """Return whether lines that have run before are running again, which may change their outputs and pulls."""
        return any("output" in entry["memory"] or entry["memory"].get("pulls") for entry in self.unfinished())

    def publish(self) -> None:
        """Start a new revision, and wake the worker and the pages."""
        self.revision += 1
        self.changed.notify_all()

    def update(self, entry: Entry, state: int, result: LineResult) -> None:
        """Give an entry a state and add to its result, in a new revision."""
        self.publish()
        cast("LineResult", entry).update(result)
        entry.update({"state": state, "revision": self.revision})

    def replace_all(self, lines: Sequence[ScriptLine], released: int) -> None:
        """Replace all lines, but keep the results of those at the start that are unchanged."""
        new = [line.new_entry() for line in lines]
        if self.gossip is not GossipMode.ON and lessons.assumes_no_gossip([line.text for line in lines]):
            for entry in new:
                entry["memory"].pop("pulls", None)
                entry["memory"].pop("gossip", None)
        old, shared = self.entries, 0
        while shared < min(released, len(old)) and _runs_alike(new[shared], old[shared]):
            shared += 1
        self.splice(shared, len(old), [ScriptLine.of(entry) for entry in new[shared:]], released)

    def splice(self, start: int, end: int, lines: Sequence[ScriptLine], released: int) -> None:
        """Replace a range of lines, in a new cluster if any of them has been executed."""
        new = [line.new_entry() for line in lines]
        script = [*self.entries[:start], *new, *self.entries[end:]]
        earlier_mode = self.gossip
        if earlier_mode is not GossipMode.ON:
            self.gossip = _mode_for(script)
        is_outdated = any(entry["state"] >= RUNNING for entry in self.entries[start:end])
        if self.failure or is_outdated or self.gossip is not earlier_mode:
            self._restart(start)
        self.entries[start:end] = new
        self._release(released)

    def keep_only_pulls(self, pulls: Pulls, count: int) -> None:
        """Replay the first *count* lines, whose last command is then followed only by those of its pulls."""
        lines = self.lines()
        for index in reversed(range(min(count, self.released))):
            if lessons.is_command(lines[index].text):
                memory = self.entries[index]["memory"].copy()  # Undo needs the old one
                memory["pulls"] = [pull for pull in memory.get("pulls", ()) if pull in pulls]
                lines[index] = lines[index]._replace(memory=memory)
                break
        self.replace_all(lines, self.released)
        self.replayed = min(count, self.released)

    def treat_as_replay(self) -> None:
        """Have gossip wait until the lines, none of which has started, are done, as if they had run with it before."""
        for entry in self.entries:
            entry["memory"]["gossip"] = GossipMode.ON
        self._release(self.released)

    def clear(self) -> None:
        """Remove all lines, and start a new cluster."""
        self._restart(0)
        self.entries = []

    def _release(self, count: int) -> None:
        self.released = count
        self.replayed = min(self.replayed, count)  # the script may be cut while it is being replayed
        self.publish()
        replay_end = max((index + 1 for index, entry in enumerate(self.entries[:count]) if entry["memory"]), default=0)
        for index, entry in enumerate(self.entries):
            if entry["state"] < RUNNING:
                entry.update({"state": QUEUED if index < count else WAITING, "revision": self.revision})
                entry["gossip"] = self._mode_of_line(index, replay_end)

    def _restart(self, replayed: int) -> None:
        """Start a new generation, which catches up by executing the first *replayed* lines."""
        self.generation += 1
        self.replayed, self.failure = replayed, ""
        shared = self.entries[:replayed]
        if self.gossip.has_pulls or has_events(shared):
            self.entries[:replayed] = [ScriptLine.of(entry).new_entry() for entry in shared]
        if self.run:  # it may be busy with a slow command
            threading.Thread(target=self.run.close, daemon=True).start()

    def _mode_of_line(self, index: int, replay_end: int) -> GossipMode:
        """Choose how a line runs. Gossip waits until *replay_end*, after the last line that has run before."""
        entry = self.entries[index]
        if self.gossip is GossipMode.ON:
            return GossipMode.REPLAY if index < replay_end else GossipMode.ON
        if self.gossip is GossipMode.OFF:
            return GossipMode.OFF
        if entry["in_lesson"] and lessons.is_left_to_gossip(self.texts()[: index + 1]):
            return GossipMode.STEP
        is_replayed = self.gossip is GossipMode.REPLAY and line_memory.has_run_with_gossip(entry["memory"])
        return GossipMode.REPLAY if is_replayed else GossipMode.OFF


def _mode_for(script: Sequence[Entry]) -> GossipMode:
    """Return the mode of a cluster that runs these lines while the switch is off."""
    if any(map(line_memory.needs_gossip, script)):
        return GossipMode.REPLAY
    return GossipMode.STEP if any(entry["plain"] == lessons.LET_GOSSIP for entry in script) else GossipMode.OFF


def has_events(entries: Sequence[Entry]) -> bool:
    """Return whether a death or a warning was noticed during any of the entries."""
    return any("events" in change for entry in entries for change in entry["changes"])


def _runs_alike(one: Entry, other: Entry) -> bool:
    is_same_line = all(one[field] == other[field] for field in ("text", "in_lesson"))
    return is_same_line and one["memory"].get("pulls", []) == other["memory"].get("pulls", [])
