"""No amount of merging gets a server killed: the work under its lock is bounded, and a probe sees the rest advance.

Work is counted in executed lines of Python.
"""

import sys
import threading
from contextlib import closing
from pathlib import Path

import pytest
from support.lone_server import finish_pull, hosted
from support.models import UnloggedModel

import model
from base.formats.messages import Operation
from checking.simulator.measurements import TimedCluster, topology
from control.membership import Membership, ServerEntry
from control.probing import ProbeResult
from control.supervisor import Supervisor
from model import Model, PullRequest
from node.exchanges import Exchanges
from node.protocol.peer import Peer
from scripts.dev.driver import LIMIT_SECONDS
from storage import Storage
from vector_clock import Context, Replica

KEYS = [b"%d" % number for number in range(50)]


class CountingLock:
    """A lock that counts the lines that its holder executes."""

    def __init__(self) -> None:
        self.lines = 0
        self._lock = threading.Lock()
        self.acquire, self.release, self.locked = self._lock.acquire, self._lock.release, self._lock.locked

    def __enter__(self) -> None:
        self.acquire()
        self._tracer = sys.gettrace()
        sys.settrace(self._count)

    def __exit__(self, *_) -> None:
        sys.settrace(self._tracer)
        self.release()

    def _count(self, _frame, event, _argument):
        self.lines += event == "line"
        return self._count


def add_siblings(receiver: Model, servers: int, keys: list[bytes]) -> None:
    for server in range(10, 10 + servers):
        receiver.apply(Model(Replica(server, 1)).decide([Operation(key, b"v", server) for key in keys]).writes)


@pytest.mark.long
def test_merge_runs_outside_the_lock_in_counted_steps(socket_folder: Path) -> None:
    lines = []
    with hosted(socket_folder) as host:
        for server, address in ((0, "unused"), (3, host.address)):
            host.links.start(server, address)
        host.call_with_table("join_server", True)
        for key in KEYS:
            host.put(key, b"v", 100)
        for siblings in (1, 80):
            peer, lock = Peer(Replica(0, 1), 0), CountingLock()
            with closing(Storage(socket_folder / str(siblings), 1)) as storage:
                assert not list(storage.recover().deltas)
                storage.start(peer.model)
                peer.start(storage)
                peer.update_membership(host.links.since(0), 0.0)
                add_siblings(peer.model, siblings, KEYS)
                merges = peer.model.merges
                exchanges = Exchanges(peer, lock, LIMIT_SECONDS, lambda: None, lambda: None)
                finish_pull(exchanges.pull_from, [3], LIMIT_SECONDS)
                exchanges._for_master.trim(in_use=(), limit=0)
            assert (len(peer.model.siblings()), peer.model.merges - merges) == ((siblings + 1) * len(KEYS), len(KEYS))
            lines.append(lock.lines)
    assert lines[1] < 1.5 * lines[0]


@pytest.mark.parametrize("later", [0, 3], ids=["a duplicate", "mostly a duplicate"])
def test_writes_that_another_exchange_has_brought_are_not_merged(later: int) -> None:
    cluster = TimedCluster(topology("mesh", 2))
    receiver, sender = cluster.peers.values()
    receiver.execute([Operation(key, b"mine", 1) for key in KEYS], 0.0)
    exchanges, answers = [receiver.exchange(1, is_gossip=True) for _ in range(2)], []
    for exchange, keys in zip(exchanges, (KEYS[later:], KEYS[:later]), strict=True):
        sender.execute([Operation(key, b"theirs", 2) for key in keys], 0.0)
        answers.append(cluster.answer(exchange))
    for exchange, answer in zip(exchanges, answers, strict=True):
        exchange.receive(answer, 0.0, receiver.plan_merge(answer))
    assert len(answers[1].delta.writes) == len(KEYS)
    assert receiver.model.merges == len(KEYS)


@pytest.mark.parametrize("held", ["nothing", "all but the first and the last"])
def test_answer_does_not_scan_the_store(held: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The requester either awaits the winners of many losers, or has a dot cloud that covers nearly everything."""
    monkeypatch.setattr(model, "CHUNK_BYTES", 1000)
    lines = []
    for count in (2 * model.BLOCK_SIZE, 20 * model.BLOCK_SIZE):
        sender, context, lock = UnloggedModel(Replica(0, 1)), Context(), CountingLock()
        add_siblings(sender, 2, [b"%d" % number for number in range(count)])
        if held != "nothing":
            for server in (10, 11):
                context.add_range(Replica(server, 1), 2, count)
        with lock:
            sender.answer(PullRequest(context.to_wire(), None))
        lines.append(lock.lines)
    assert lines[1] < 1.5 * lines[0]


def test_server_gets_more_time_while_its_merge_advances() -> None:
    server = ServerEntry(0)
    with closing(Supervisor(Membership(), 10, False, print)) as supervisor:
        verdicts = [supervisor._judge(server, ProbeResult(None, False, steps), 1000) for steps in (5, 6, 6)]
    assert [verdict is None for verdict in verdicts] == [True, True, False]
