"""Each rule that places a pull among the commands, on constructed traces.

Command number N runs from the time 100 N to 100 N + 50. A write is named by the server that accepted it and a counter.
"""

from collections import defaultdict
from pathlib import Path
from typing import Any

import pytest

from base.diagnostics import tracing
from base.formats.delta import pack_delta
from tools.play.pull_log import Place, PullLog
from vector_clock import Context, Replica, VectorClock


class Session:
    """Writes the traces of the servers, and feeds a `PullLog` as the worker does."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.log = PullLog(folder)
        self.events: dict[int, list[tracing.TraceEvent]] = defaultdict(list)
        self.commands: list[str] = []

    def trace(self, server: int, time: int, kind: str, **details: Any) -> None:
        self.events[server].append(tracing.TraceEvent(time, len(self.events[server]) + 1, kind, details))
        tracing.write(self.folder / f"server-{server}.trace", self.events[server])

    def arrive(self, time: int, source: int, target: int, writes: dict[int, int]) -> None:
        """Trace a pull whose source knew this many writes of each server."""
        context = Context()
        for server, count in writes.items():
            context.add_range(Replica(server, 1), 1, count + 1)
        self.trace(target, time, "learnt", neighbour=source, delta=pack_delta([], context), context=Context().to_wire())

    def run(self, command: str, result: str = "ok") -> None:
        """Finish the next command. Trace the events until its end first."""
        self.commands.append(command)
        name, *ids = command.split()
        fields: Any = {"type": result, "f": name, "ids": [*map(int, ids)]}
        start = 100 * len(self.commands)
        self.log.add_command(len(self.commands) - 1, fields, start, start + 50)
        self.log.pulls()

    def put(self, server: int, counter: int) -> None:
        """Run a put that its server executes in the middle of the command."""
        clock = VectorClock({Replica(server, 1): counter}).to_wire()
        self.trace(server, 100 * len(self.commands) + 125, "executed", clock=clock)
        self.run(f"put {server}")

    def script(self) -> str:
        """Return the commands, with each pull as SOURCE>TARGET."""
        words = []
        for line, pulls in self.log.pulls().items():
            words += [self.commands[line], *(f"{source}>{target}" for source, target in pulls)]
        return ", ".join(words)


@pytest.fixture
def session(tmp_path: Path) -> Session:
    """Return a session whose first command was a put on server 0."""
    session = Session(tmp_path)
    session.put(0, 1)
    return session


def test_places_leave_room() -> None:
    place = Place(5)
    before, after = place.just_before(), place.just_after()
    ordered = [Place(4).just_after(), before, before.just_after(), place, after.just_before(), after, Place(6)]
    assert sorted({*ordered}) == ordered


def test_pulls_follow_their_arrival(session: Session) -> None:
    session.arrive(160, 0, 2, {0: 1})
    session.arrive(170, 2, 1, {0: 1})
    session.put(3, 1)
    session.arrive(260, 0, 3, {0: 1})
    assert session.script() == "put 0, 0>2, 2>1, put 3, 0>3"


def test_pull_without_news_is_dropped(session: Session) -> None:
    session.arrive(160, 0, 1, {0: 1})
    session.arrive(170, 2, 1, {0: 1})
    assert session.script() == "put 0, 0>1"


def test_pull_precedes_the_first_write_that_it_missed(session: Session) -> None:
    for counter in (2, 3, 4):
        session.put(0, counter)
    session.arrive(460, 0, 1, {0: 2})
    assert session.script() == "put 0, put 0, 0>1, put 0, put 0"


@pytest.mark.parametrize(("kind", "name"), [("executed", "get"), ("called", "printStore")])
def test_read_takes_effect_at_its_server(kind: str, name: str, session: Session) -> None:
    session.arrive(210, 0, 1, {0: 1})
    session.trace(1, 220, kind, clock=(), name="print_store")
    session.arrive(230, 0, 2, {0: 1})
    session.run(name)
    assert session.script() == f"put 0, 0>1, {name}, 0>2"


def test_new_link_takes_effect_at_its_start(session: Session) -> None:
    session.arrive(210, 0, 1, {0: 1})
    session.run("createConnection 0 1")
    assert session.script() == "put 0, createConnection 0 1, 0>1"


@pytest.mark.parametrize("command", ["breakConnection 0 1", "killServer 1"])
def test_cut_or_kill_takes_effect_at_its_end(command: str, session: Session) -> None:
    session.arrive(240, 0, 1, {0: 1})
    session.run(command)
    assert session.script() == f"put 0, 0>1, {command}"


def test_pull_precedes_the_kill_of_its_source(session: Session) -> None:
    session.run("killServer 0")
    session.arrive(260, 0, 1, {0: 1})
    assert session.script() == "put 0, 0>1, killServer 0"


def test_kill_limits_no_pull_after_a_restart(session: Session) -> None:
    session.run("killServer 0")
    session.trace(0, 310, "started")
    session.run("joinServer 0")
    session.arrive(360, 0, 1, {0: 1})
    assert session.script() == "put 0, killServer 0, joinServer 0, 0>1"


def test_failed_kill_limits_no_pull(session: Session) -> None:
    session.run("killServer 0", "error")
    session.arrive(260, 0, 1, {0: 1})
    assert session.script() == "put 0, killServer 0, 0>1"


def test_pull_precedes_a_pull_that_it_missed(session: Session) -> None:
    session.put(1, 1)
    session.arrive(260, 0, 1, {0: 1})
    session.arrive(270, 1, 2, {1: 1})
    assert session.script() == "put 0, put 1, 1>2, 0>1"


def test_early_pull_takes_no_other_before_its_link(session: Session) -> None:
    """0>1 moves before the second put. 1>2 has missed it, but needs the link."""
    session.put(1, 1)
    session.put(0, 2)
    session.run("createConnection 1 2")
    session.arrive(460, 0, 1, {0: 1})
    session.arrive(470, 1, 2, {1: 1})
    assert session.script() == "put 0, put 1, 0>1, put 0, createConnection 1 2, 1>2"


def test_early_pull_takes_no_other_before_its_writes(session: Session) -> None:
    """0>1 moves before the last put. 1>2 has missed it, but carries what 3>1 has brought."""
    session.put(3, 1)
    session.put(0, 2)
    session.arrive(360, 3, 1, {3: 1})
    session.arrive(370, 0, 1, {0: 1})
    session.arrive(380, 1, 2, {3: 1})
    assert session.script() == "put 0, put 3, 0>1, put 0, 3>1, 1>2"


def test_gossip_command_is_its_own_pull(session: Session) -> None:
    session.arrive(210, 0, 2, {0: 1})
    session.arrive(220, 0, 1, {0: 1})
    session.arrive(230, 1, 3, {0: 1})
    session.run("gossip 0 1")
    assert session.script() == "put 0, 0>2, gossip 0 1, 1>3"


def test_stabilize_repeats_its_own_pulls(session: Session) -> None:
    session.arrive(190, 0, 1, {0: 1})
    session.arrive(210, 0, 2, {0: 1})
    session.run("stabilize")
    assert session.script() == "put 0, 0>1, stabilize"
