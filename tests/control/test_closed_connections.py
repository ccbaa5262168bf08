"""The master's watch over its connections, with real sockets: each end is noticed, whichever side has closed it."""

import os
import socket
from contextlib import closing

import pytest

from control.membership import ClientEntry, Membership
from control.supervisor import Supervisor
from rpc import transport


@pytest.fixture
def deaths():
    return []


@pytest.fixture
def supervisor(deaths):
    with closing(Supervisor(Membership(), 10, lambda ident, _: deaths.append(ident))) as made:
        yield made


def connected(supervisor, ident):
    """Both ends of the connection to a client that is watched."""
    ours, theirs = socket.socketpair()
    client = ClientEntry(ident)
    client.remote = transport.Remote(ours, 10)
    supervisor.watch(client.remote, client)
    return client.remote, theirs


def test_ends_are_told_once_and_by_id(supervisor, deaths):
    far = {ident: connected(supervisor, ident)[1] for ident in (7, 5, 6)}
    far[7].close()
    far[5].close()
    with far[6]:
        far[6].send(b"the beginning of an answer")
        supervisor.notice_deaths()
        supervisor.notice_deaths()
    assert deaths == [5, 7]


def test_silence_in_the_middle_of_an_answer_ends_a_connection_and_frees_its_descriptor(supervisor, deaths):
    remote, far = connected(supervisor, 5)
    far.send(b"\0")
    with far, pytest.raises(transport.UnresponsiveError):
        remote.call("ping", timeout=0)
    _, other = connected(supervisor, 6)
    with other:
        supervisor.notice_deaths()
        assert deaths == [5]
    supervisor.notice_deaths()
    assert deaths == [5, 6]


def test_members_hold_no_descriptor():
    """Grading makes them for each of its scripts."""
    before = len(os.listdir("/dev/fd"))
    kept = [Membership() for _ in range(100)]
    assert len(os.listdir("/dev/fd")) < before + len(kept)
