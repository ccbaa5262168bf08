"""A short chaos run passes, and its checker detects falsified output."""

from collections.abc import Callable
from math import inf

import pytest

from scripts.dev.chaos import Round, run_rounds
from scripts.dev.chaos_checker import ChaosChecker, Freeze, InjectedFaults, ViolationError
from scripts.dev.driver import MasterProcess, Output

pytestmark = pytest.mark.long


def test_many_kills_lose_nothing() -> None:
    """One round has gossip, a trace and full batches, and the other a data directory and delay."""
    first, second = (Round(seed).plan for seed in (1, 2))
    assert first.gossip != "0" and first.traced and first.pipeline and first.limit is None
    assert second.keep and second.delay != "0ms"
    kills, counts, _ = run_rounds(seed=1, rounds=2, kills=inf, seconds=inf)
    assert kills["server"] > 10
    assert counts["acknowledged puts"] > 40
    assert counts["batches in traced rounds"] > 0


SCRIPT = b"""joinServer 0
joinServer 1
joinClient 10 0
put 10 a v1
put 10 b v2
get 10 a
breakConnection 0 1
put 10 a v3
get 10 b
joinClient 11 1
get 11 a
createConnection 11 0
put 11 a v4
get 10 a
killServer 1
put 11 b v5
get 11 b
joinServer 1
createConnection 0 1
joinServer 1
stabilize
"""


Recorded = tuple[Output, list[int], dict[int, list[bytes]]]


@pytest.fixture(scope="module")
def recorded() -> Recorded:
    """Return a real master's output, the numbers of its failed lines, and its final stores."""
    with MasterProcess("--gossip-interval", "0") as master:
        output = master.do(SCRIPT)
        return (
            output,
            master.numbers,
            {server: master.do(b"printStore %d" % server).stdout.splitlines() for server in (0, 1)},
        )


def check(output: Output, numbers: list[int], stores: dict[int, list[bytes]]) -> None:
    """Check the output. Raises ViolationError."""
    current = Round(0)
    for line in SCRIPT.splitlines():
        if line.startswith(b"put"):
            current.checker.put(*line.split()[2:])
    current._check(SCRIPT.splitlines(), output, numbers)
    current.checker.stores(stores)


def test_accepts_real_output(recorded: Recorded) -> None:
    check(*recorded)


def replaced(right: bytes, wrong: bytes) -> Callable[[bytes], bytes]:
    def tamper(stdout: bytes) -> bytes:
        assert right in stdout
        return stdout.replace(right, wrong, 1)

    return tamper


@pytest.mark.parametrize(
    "tamper",
    [
        replaced(b"a:v3", b"a:v1"),  # read back in time: the session had written v3
        replaced(b"a:v3", b"a:v9"),  # nobody has put it
        replaced(b"a:v3", b"a:v5"),  # put under another key
        replaced(b"a:v1\n", b""),  # a line is missing
        replaced(b"b:v2\n", b"b:v2\nb:v2\n"),  # a line too many
        replaced(b"b:v2\n", b"a:v1\n"),  # an answer to another question
        replaced(b"b:v2", b"b:ERR_KEY"),  # the session's own write is gone
        replaced(b"a:ERR_KEY", b"a:ERR_DEP"),  # out of nowhere: that session had seen nothing of the key
        replaced(b"b:v5", b"b:"),
    ],
)
def test_detects_falsified_answer(recorded: Recorded, tamper: Callable[[bytes], bytes]) -> None:
    output, numbers, stores = recorded
    with pytest.raises(ViolationError):
        check(output._replace(stdout=tamper(output.stdout)), numbers, stores)


@pytest.mark.parametrize(
    ("number", "error"),
    [
        (4, "put: internal error: KeyError: 7"),
        (4, "put: client 10 is not running"),  # then its value may not be read
        (6, "put: client 10 has no connection"),  # not what this line is about
        (9, "get: something new"),
        (9, "get: server 1 died (SIGKILL)"),  # nobody has killed it
        (9, "get: server 1 made no progress for 1 s, and was killed"),  # nobody has frozen it
        (21, "stabilize: server 0 is not running"),
        (99, "get: client 10 has no connection"),
    ],
)
def test_detects_impossible_error(recorded: Recorded, number: int, error: str) -> None:
    output, numbers, stores = recorded
    with pytest.raises(ViolationError):
        check(output._replace(errors=[*output.errors, error]), [*numbers, number], stores)


@pytest.mark.parametrize(
    "stores",
    [
        {0: [b"a:v4", b"b:v5"], 1: [b"a:v4", b"b:v2"]},  # they differ
        {0: [b"a:v4"], 1: [b"a:v4"]},  # an acknowledged put is gone
        {0: [b"a:v3", b"b:v5"], 1: [b"a:v3", b"b:v5"]},  # an older write won
        {0: [b"a:v4", b"b:v5", b"c:v1"], 1: [b"a:v4", b"b:v5", b"c:v1"]},  # out of nowhere
        {0: [b"b:v5", b"a:v4"], 1: [b"b:v5", b"a:v4"]},  # not sorted
    ],
)
def test_detects_falsified_store(recorded: Recorded, stores: dict[int, list[bytes]]) -> None:
    with pytest.raises(ViolationError):
        check(recorded[0], recorded[1], stores)


def test_each_fault_explains_only_its_own_kind_of_death() -> None:
    faults = InjectedFaults()
    faults.kills += ["watchdog 0", "client 10"]
    faults.freezes += [Freeze("server 1", 0.0, 1.6), Freeze("server 2", 0.0, 0.05)]
    assert [faults.explain(f"server {server}", is_timeout=True) for server in range(3)] == [False, True, False]
    assert [faults.explain(f"server {server}", is_timeout=False) for server in (1, 0, 0)] == [False, True, False]


def test_healthy_process_may_only_time_out() -> None:
    checker = ChaosChecker(None)
    checker.healthy = {"server 0"}
    for notice in ("server 1 died", "server 0 made no progress for 1 s, and was killed"):
        checker.outcome(b"stabilize", [f"stabilize: {notice}"], [])
    with pytest.raises(ViolationError):
        checker.outcome(b"stabilize", ["stabilize: server 0 died"], [])


def test_uncertain_put_may_win_or_be_lost(recorded: Recorded) -> None:
    output, numbers, _ = recorded
    error = "put: uncertain: the server was lost before it answered; the value may still appear later"
    unsure = output._replace(
        stdout=output.stdout.replace(b"b:v5\n", b"b:v2\n"),
        errors=[*output.errors, error],
    )
    for last in (b"b:v2", b"b:v5"):
        check(unsure, [*numbers, 16], {0: [b"a:v4", last], 1: [b"a:v4", last]})
