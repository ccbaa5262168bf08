"""The supervisor notices a closed connection, whichever side closed it."""

import os
import socket
from contextlib import closing

import pytest

from base.rpc import transport
from base.rpc.connection import Connection
from control.membership import ClientEntry, Membership
from control.supervisor import Supervisor


@pytest.fixture
def deaths():
    return []


@pytest.fixture
def supervisor(deaths):
    with closing(Supervisor(Membership(), 10, False, lambda node_id, _: deaths.append(node_id))) as instance:
        yield instance


def connected(supervisor, node_id):
    """Return both ends of a watched connection to a client that has no process."""
    ours, theirs = socket.socketpair()
    client = supervisor._members.clients[node_id] = ClientEntry(node_id)
    client.remote = transport.Remote(ours, 0)
    supervisor.watch(client.remote, client)
    return client.remote, theirs


def test_deaths_are_reported_once_in_order(supervisor, deaths):
    peer = {node_id: connected(supervisor, node_id)[1] for node_id in (7, 5, 6)}
    peer[7].close()
    peer[5].close()
    with peer[6]:
        peer[6].send(b"\0\0")  # the beginning of an answer
        supervisor.report_deaths()
        supervisor.report_deaths()
    assert deaths == [5, 7]


def test_ignored_answers_are_read(supervisor, deaths):
    """Otherwise every later check would find the connection readable, and examine it again."""
    remote, peer = connected(supervisor, 5)
    remote.notify(("ping",))
    with closing(Connection(peer, transport.Service())) as connection:
        assert connection.receive(0) and remote.has_input
        supervisor.report_deaths()
        assert not remote.has_input and deaths == []


def test_stalled_call_closes_connection(supervisor, deaths):
    remote, peer = connected(supervisor, 5)
    with peer, pytest.raises(transport.UnresponsiveError):
        remote.send(("ping", bytes(4 << 20)))
    _, other = connected(supervisor, 6)
    with other:
        supervisor.report_deaths()
        assert deaths == [5]
    supervisor.report_deaths()
    assert deaths == [5, 6]


def test_membership_holds_no_descriptor():
    """Grading creates one for each script."""
    before = len(os.listdir("/dev/fd"))
    kept = [Membership() for _ in range(100)]
    assert len(os.listdir("/dev/fd")) < before + len(kept)
