"""How long the master waits for a server, and what a probe's result means. test_timeouts.py has real processes."""

from contextlib import closing

import pytest

from base.formats.limits import STABILIZE_TIMEOUT_SECONDS
from base.rpc.errors import CallError, ResourceLimitError, UnresponsiveError
from base.rpc.stubs import SERVER
from control.membership import Membership, ServerEntry
from control.probing import ProbeResult
from control.stabilize import RunningServers
from control.supervisor import Supervisor, Timeouts

TIMEOUT = 10
SHORTER = Timeouts(answer=1, extend_until=2)

FROZEN = ProbeResult(None, is_writing=False, merge_steps=None)
DISK_HANGS = ProbeResult(None, is_writing=True, merge_steps=None)
RESPONSIVE = ProbeResult(None, is_writing=False, merge_steps=0)
WRITING = ProbeResult(None, is_writing=True, merge_steps=0)
OUT_OF_THREADS = ProbeResult(ResourceLimitError("can't start a thread"), is_writing=False, merge_steps=None)
DEAD = ProbeResult(CallError(), is_writing=False, merge_steps=None)


def verdict(result, waited, *, is_timeout_explicit=False):
    """Judge a probe during stabilize. Return None for more time, the seconds that a timeout reports, or the error."""
    supervisor = Supervisor(Membership(), TIMEOUT, is_timeout_explicit, print)
    with closing(supervisor), supervisor.shorter_timeout(lambda: SHORTER):
        failure = supervisor._judge(ServerEntry(0), result, waited)
    return failure.seconds if isinstance(failure, UnresponsiveError) else failure


@pytest.mark.parametrize("result", [RESPONSIVE, WRITING, OUT_OF_THREADS], ids=["idle", "writing", "out of threads"])
def test_busy_server_gets_more_time_only_at_first(result):
    assert verdict(result, SHORTER.extend_until) is None
    assert verdict(result, 3) == (result.failure or 3)


def test_server_that_fails_the_probe_gets_no_more_time():
    assert [verdict(result, 1) for result in (FROZEN, DISK_HANGS, DEAD)] == [1, 1, DEAD.failure]


def test_explicit_timeout_applies_only_to_a_disk():
    def explicit(result, waited):
        return verdict(result, waited, is_timeout_explicit=True)

    assert [explicit(result, 9) for result in (WRITING, OUT_OF_THREADS, RESPONSIVE, FROZEN)] == [None, None, 9, 9]
    assert explicit(WRITING, TIMEOUT) == TIMEOUT
    assert explicit(DISK_HANGS, 2) == TIMEOUT, "the probe itself has waited for the disk"


def test_stabilize_shortens_its_timeout_with_each_loss():
    members, limits = Membership(), []
    for server in range(5):
        members.add_server(ServerEntry(server))
    with closing(Supervisor(members, TIMEOUT, False, print)) as supervisor:
        with supervisor.shorter_timeout(RunningServers(members, supervisor, TIMEOUT, SERVER.exposed_stabilize).limits):
            for server in range(4):
                limits.append(supervisor.limit)
                members.links.kill(server)
        assert supervisor.limit == TIMEOUT
    assert limits == [*STABILIZE_TIMEOUT_SECONDS, STABILIZE_TIMEOUT_SECONDS[-1]]
