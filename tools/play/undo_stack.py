"""The earlier and the undone versions of the script, for Undo and Redo."""

from collections import deque
from collections.abc import MutableSequence
from typing import NamedTuple

from tools.play.answers import LessonVersion
from tools.play.gossip_mode import GossipMode
from tools.play.line_queue import ScriptLine

MAX_UNDO = 200


class ScriptSource(NamedTuple):
    """Where a script came from."""

    token: str
    file_name: str
    stored: LessonVersion | None = None
    """The lesson as it was last opened from a file or saved."""


class ScriptVersion(NamedTuple):
    """A script without its results, which a replay computes again."""

    edition: int
    source: ScriptSource
    lesson: LessonVersion
    lines: list[ScriptLine]
    released: int
    """How many of the lines run. The others wait."""
    is_unsaved: bool
    gossip: GossipMode | None = None
    """ON or OFF, if returning to this version also switches gossip."""


class UndoStack:
    """Keeps the latest `MAX_UNDO` versions. The caller holds the current one."""

    def __init__(self) -> None:
        self._earlier: deque[ScriptVersion] = deque(maxlen=MAX_UNDO)
        self._undone: list[ScriptVersion] = []

    @property
    def can_undo(self) -> bool:
        """Whether there is an earlier version."""
        return bool(self._earlier)

    @property
    def can_redo(self) -> bool:
        """Whether a version has been undone since the last change."""
        return bool(self._undone)

    def push(self, replaced: ScriptVersion) -> None:
        """Keep the version that a change replaces, and forget those that were undone."""
        self._earlier.append(replaced)
        self._undone.clear()

    def undo(self, current: ScriptVersion) -> ScriptVersion:
        """Exchange the current version for the one before it. Requires `can_undo`."""
        return _exchange(current, self._earlier, self._undone)

    def redo(self, current: ScriptVersion) -> ScriptVersion:
        """Exchange the current version for the one that was undone last. Requires `can_redo`."""
        return _exchange(current, self._undone, self._earlier)


def _exchange(
    current: ScriptVersion, source: MutableSequence[ScriptVersion], target: MutableSequence[ScriptVersion]
) -> ScriptVersion:
    restored = source.pop()
    opposite = GossipMode.OFF if restored.gossip is GossipMode.ON else GossipMode.ON
    target.append(current._replace(gossip=restored.gossip and opposite))
    return restored
