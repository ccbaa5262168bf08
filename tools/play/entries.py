"""What play sends to its page. The page uses each field under the name that it has here.

Timestamps and incarnation numbers differ from run to run, so the page gets names that depend only on the script. A
*version* is the number of the line that wrote it; a larger number means a later timestamp. A *replica* is
"SERVER.RESTARTS", such as "1.0" for the first incarnation of server 1. Times are in milliseconds.
"""

from typing import Literal, TypedDict

from base.formats.commands import CommandName
from tools.play.gossip_mode import GossipMode
from tools.play.outline import Outline

WAITING, QUEUED, RUNNING, DONE = range(4)
"""The states of an entry. A lesson's lines are WAITING until the user continues."""

Clock = dict[str, int]
"""A counter for each replica."""

Pulls = list[tuple[int, int]]
"""The source and the target of each of some background pulls."""

Rewriting = Literal["open", "edit"]
"""An edit that brings another lesson counts as opening it."""

DeviationCause = Literal["gossip", "failure", "disk"]
"""Why a run differs from that of its lesson, apart from its commands."""

Ends = TypedDict("Ends", {"from": int, "to": int})
"""The sender and the receiver."""


class Message(Ends, total=False):
    """An exchange between two servers, or any message that was lost."""

    lost: bool
    vector: Clock
    """The receiver's version vector, which it sent with its pull."""
    writes: list[int]
    keys: list[str]
    """The key of each write."""
    clock: Clock
    """The sender's clock."""
    merged: Clock
    """The receiver's clock afterwards."""
    time: int
    """While gossip runs, when the message arrived or was lost."""
    due: float | None
    """While gossip runs, when the receiver's timer then runs out (see gossip_timers.py)."""
    elapsed: int
    """In a lesson's step of gossip, the time since that began."""


class Seen(TypedDict):
    """The newest write to a key that a client has written or read."""

    version: int
    clock: Clock


class ClusterChange(TypedDict, total=False):
    """How the cluster has changed. Empty fields are left out, except `whole` if there are `stores`."""

    servers: dict[int, list[int] | None]
    """The neighbours of each server, or None if it is dead."""
    clients: dict[int, list[int] | None]
    """The servers of each client in order, or None if it is dead."""
    shapes: dict[str, str]
    """The delay, jitter and loss of each link, which is named "ID ID"."""
    stores: dict[int, dict[str, int]]
    """The winning version of each key on each server."""
    whole: list[int]
    """The servers for which `stores` has the entire store."""
    siblings: dict[int, dict[str, list[int]]]
    """All versions of each key on each server, the winner first. A key that is only in `stores` has no others."""
    seen: dict[int, dict[str, Seen]]
    clocks: dict[int, Clock]
    """The clock of each version."""
    node_clocks: dict[int, Clock]
    """The own clock of each server and client."""
    messages: list[Message]
    why: list[str]
    """The explanation of a get that returned a value or ERR_KEY. That of an ERR_DEP is in its result."""
    events: list[str]
    """The texts of deaths and warnings."""
    timers: dict[int, float | None]
    """While gossip runs, when each timer that a put or a link change has restarted runs out."""
    time: int
    """When those timers were restarted."""


class LineResult(TypedDict, total=False):
    """The outcome of a line. The fields up to `error` are those of the master's JSON mode."""

    type: str
    f: CommandName | Literal["versions"]
    ids: list[int]
    key: str
    server: int
    why: list[str]
    error: str
    value: str
    """The start of a put's value."""
    answer: str
    """The start of the value that a get read, or ERR_KEY or ERR_DEP."""
    length: int
    """The true length of `value` or `answer`, if that is only its start."""
    store: list[list[str]]
    """What a printStore or `versions` listed, as pairs of a key and the start of a value."""
    lengths: dict[int, int]
    """The true length of each value that is cut short, by its position in `store`."""
    digest: str
    """A checksum of the whole answer or store, if the page gets only the start of a value."""
    version: int
    """The version that a put wrote or a get read."""


class LineMemory(TypedDict, total=False):
    """What a line keeps when the script is replayed in a new cluster."""

    pulls: Pulls
    """Those before the next command."""
    gossip: GossipMode
    """The mode in which the line first ran."""
    output: LineResult
    """The answer, store or error of its latest run."""
    earlier: LineResult
    """The output that a replay has changed, until the user has acknowledged that."""


class Entry(LineResult):
    """A line of the script, and its result once it is DONE."""

    text: str
    """The line as it was written."""
    plain: str
    """Its usual spelling, by which the page recognizes it."""
    in_lesson: bool
    """Whether it is one of a lesson's own lines (see answers.py). The page steps through those."""
    state: int
    changes: list[ClusterChange]
    """The first happened while the line ran, and any others before the next line began."""
    memory: LineMemory
    revision: int
    """The revision in which the entry last changed."""
    gossip: GossipMode
    """The mode in which the line runs."""


class OutdatedAnswer(TypedDict):
    """An answer that was written for other commands, or the start of such an ending (see answers.py)."""

    line: int
    can_restore: bool


class ScriptUpdate(TypedDict):
    """The state of the script, with the entries that the page has yet to see."""

    revision: int
    """Increases with every change."""
    generation: int
    """How many clusters have been started."""
    replayed: int
    """How many lines the current cluster executes only to catch up. The page doesn't animate them."""
    failure: str
    """Why the cluster has stopped; empty while it runs."""
    token: str
    """Identifies one opening of a script, also among different runs of play."""
    edition: int
    """Identifies the lines. Each change gets a new number, and Undo and Redo return to an earlier one."""
    can_undo: bool
    can_redo: bool
    unsaved: bool
    rewritten: Rewriting | None
    """How the latest change has replaced the script, if it has."""
    inserted: int | None
    """If the latest change was a command, the index of its first line."""
    branch: int | None
    """If that command has removed the later lines, how many lines it has kept."""
    deviations: dict[DeviationCause, int]
    """Why the run differs from its lesson's, with the index of the first line that each cause affects."""
    outdated: dict[int, OutdatedAnswer]
    """By the index of each step that needs a warning for it."""
    outline: Outline
    gossip: bool
    interval: float
    header: str
    """The comment that Save must add to say how to run the file; empty if none is needed."""
    lesson_file: str | None
    """A lesson's file with its notes, unchecked, for a Save that can't reach the server."""
    count: int
    """The number of entries."""
    entries: dict[int, Entry]


class SavedDifference(TypedDict):
    """A command whose output in a saved file is not the one on the page."""

    line: int
    """Its number on the page."""
    file_line: int
    shown: str
    """The output on the page, quoted for a sentence."""
    printed: str
    """The output of the file, quoted likewise."""


class SavedScript(TypedDict):
    """A file to download, and the result of its check."""

    text: str
    differences: list[SavedDifference]
    failure: str
    """Why the file could not be checked; empty if it was."""
    unfinished: int | None
    """The number of the first command that had been started or queued, but had no output to compare yet."""
    warned: list[int]
    """The indexes of the steps that have a warning when a lesson's file is opened."""


class SaveReply(SavedScript):
    """The reply to `/save`."""

    edition: int


class ExerciseProgress(TypedDict):
    """How far an exercise is solved."""

    task: str
    missing: str | None
    """What is left to do, or None if the exercise is solved."""
    is_sample: bool


class Update(ScriptUpdate):
    """The reply to `/news`."""

    title: str
    name: str | None
    """The bundled lesson that the script is, or is an exercise of."""
    clocks: bool
    """Whether the script opens with the clocks shown."""
    disks: bool
    lesson: bool
    exercise: ExerciseProgress | None
