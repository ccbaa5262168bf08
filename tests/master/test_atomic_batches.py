"""A batch takes effect on all its servers or on none, and a discarded one leaves no sign in what the user sees."""

import json
import signal
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from support import tiers
from support.batches import PADDING, batching_master
from support.errors import died, not_running, timed_out

from base.diagnostics import tracing
from base.diagnostics.tracing import count_batches
from checking.history.verdict import check
from scripts.dev.driver import LIMIT_SECONDS, MasterProcess, Result, run, wait_until

# -- gets that fail over, and large answers ----------------------------------------------------------------

STALE = "joinServer 0\njoinServer 1\njoinClient 5 1\nput 5 stale v\njoinClient 5 0\nbreakConnection 5 1\n"
"""Client 5 is connected to server 0, which is missing its put of the key `stale`."""

FAILS_OVER = STALE + "createConnection 5 1\n"


def run_traced(folder: Path, script: str, *options: str) -> tuple[Result, Counter[str]]:
    """Run a script from a file, and count the master's events, with discards by their cause."""
    (folder / "script").write_text(PADDING + script)
    result = run("", "--gossip-interval", "0", "--trace", str(folder / "trace"), *options, str(folder / "script"))
    assert (result.stderr, result.status) == ("", 0)
    assert count_batches(folder / "trace")
    events = tracing.read(folder / "trace" / "master.trace")
    return result, Counter(event.details["cause"] if event.name == "discarded" else event.name for event in events)


def test_gets_with_two_connections_are_batched(tmp_path: Path) -> None:
    result, events = run_traced(tmp_path, FAILS_OVER + "".join(f"put 5 k {n}\nget 5 k\n" for n in range(100)))
    assert result.stdout == b"".join(b"k:%d\n" % n for n in range(100))
    assert (events["group"], events["command"]) == (1, FAILS_OVER.count("\n"))


@pytest.mark.long
def test_only_gets_that_fail_over_run_alone(tmp_path: Path) -> None:
    """The batch is discarded once. The history has each command once, and no put is stored twice."""
    script = FAILS_OVER + "".join(f"get 5 k\n# next\n\nput 5 k {n}\nget 5 k\nget 5 stale\n" for n in range(5))
    history = tmp_path / "history"
    result, events = run_traced(tmp_path, script, "--history", str(history))
    assert result == run(script, "--gossip-interval", "0", "--no-pipeline")
    assert (events["failover"], events["group"], events["command"]) == (1, 1 + 5, FAILS_OVER.count("\n") + 5)
    commands = FAILS_OVER.count("\n") + 5 * 4
    entries = [json.loads(line) for line in history.read_text().splitlines()[1:]]
    assert Counter(entry["type"] for entry in entries) == {"invoke": commands, "ok": commands}
    assert check(history).verdict == "valid"


@pytest.mark.long
def test_client_that_keeps_failing_over_causes_one_discard(tmp_path: Path) -> None:
    result, events = run_traced(tmp_path, FAILS_OVER + ("put 5 k v\n" * 999 + "get 5 stale\n") * 12)
    assert (result.stdout, events["failover"]) == (b"stale:v\n" * 12, 1)


@pytest.mark.long
def test_err_dep_without_another_server_is_batched(tmp_path: Path) -> None:
    result, events = run_traced(tmp_path, STALE + "get 5 stale\n" * 3)
    assert (result.stdout, events["group"], events["failover"]) == (b"stale:ERR_DEP\n" * 3, 1, 0)


@pytest.mark.long
def test_json_explains_err_dep_before_later_puts(tmp_path: Path) -> None:
    result, _ = run_traced(tmp_path, STALE + "get 5 k\nget 5 stale\nput 5 stale new\n", "--json")
    (why,) = [reply["why"] for reply in map(json.loads, result.stdout.splitlines()) if "why" in reply]
    assert why[1].startswith("Server 0 had no value")


@pytest.mark.long
def test_large_answers_shrink_batches(tmp_path: Path) -> None:
    script = "joinServer 0\njoinClient 5 0\nput 5 k 0123456789\n" + "get 5 k\n" * 1000
    result, events = run_traced(tmp_path, script, "--batch-limit", "3000")
    assert result.stdout == b"k:0123456789\n" * 1000
    assert 1 <= events["aborted"] <= 3
    assert events["command"] == 2


# -- failures ----------------------------------------------------------------------------------------------


@contextmanager
def two_servers(folder: Path, timeout: str = "60") -> Iterator[MasterProcess]:
    """Start client 10 on server 0 and client 11 on server 1. The run's history must be valid in the end."""
    records = ("--data-dir", str(folder), "--history", str(folder / "history"))
    with batching_master("--gossip-interval", "0", "--timeout", timeout, *records, trace=folder / "trace") as master:
        assert master.do("joinServer 0\njoinServer 1\njoinClient 10 0\njoinClient 11 1").errors == []
        yield master
    assert check(folder / "history").verdict == "valid"


def await_answers(folder: Path, client: int) -> None:
    """Wait until a client's server has prepared its first batch and answered it."""
    path = folder / "trace" / f"client-{client}.trace"
    wait_until(lambda: any(event.name == "operated" for event in tracing.read(path)), f"answers at client {client}")


@pytest.mark.long
def test_two_deaths_leave_nothing(tmp_path: Path) -> None:
    """Server 1 has prepared the later put when both die, and the earlier one can no longer fail over to it."""
    with two_servers(tmp_path) as master:
        master.do("createConnection 10 1")
        master.signal("server 0", signal.SIGSTOP)
        master.send("put 10 earlier v\nput 11 later v")
        await_answers(tmp_path, 11)
        master.signal("server 1", signal.SIGKILL)
        master.signal("server 0", signal.SIGKILL)
        assert master.do().errors == [
            "put: " + died("server 0"),
            "put: " + died("server 1"),
            "put: none of the servers of client 10 is running: 0, 1",
            "put: client 11 has only server 1, which is not running",
        ]
        assert master.do("joinServer 0\njoinServer 1\nstabilize\nprintStore 1\nget 11 later") == (
            b"later:ERR_KEY\n",
            [],
        )


@pytest.mark.long
def test_server_that_dies_after_preparing_keeps_a_committed_batch(tmp_path: Path) -> None:
    """The first command after the batch reports the death."""
    with two_servers(tmp_path) as master:
        master.signal("server 1", signal.SIGSTOP)
        master.send("put 10 a 1\nput 11 b 2\nget 10 a")
        await_answers(tmp_path, 10)
        master.signal("server 0", signal.SIGKILL)
        master.signal("server 1", signal.SIGCONT)
        output = master.do("joinServer 0\nprintStore 0\nprintStore 1")
        assert output == (b"a:1\na:1\nb:2\n", ["joinServer: " + died("server 0")])


@pytest.mark.long
@pytest.mark.parametrize("signum", [signal.SIGINT, signal.SIGTERM])
def test_stopped_run_leaves_no_part_of_a_batch(tmp_path: Path, signum: int) -> None:
    with two_servers(tmp_path) as master:
        master.do("put 11 before v")
        master.signal("client 10", signal.SIGSTOP)
        trace = tmp_path / "trace" / "client-11.trace"
        master.send("put 10 earlier v\nput 11 later v")
        wait_until(lambda: sum(event.name == "operated" for event in tracing.read(trace)) == 2, "server 1 to prepare")
        master.process.send_signal(signum)
        assert master.process.wait(LIMIT_SECONDS) == 128 + signum
    script = "joinServer 0\njoinServer 1\nstabilize\nprintStore 0\n"
    assert run(script, "--data-dir", str(tmp_path)) == (b"before:v\n", "", 0)


@pytest.mark.long
def test_death_of_client_discards_puts_of_others_once(tmp_path: Path) -> None:
    with two_servers(tmp_path) as master:
        master.signal("client 11", signal.SIGSTOP)
        master.send("get 10 a\nput 10 a once\nput 11 b never")
        await_answers(tmp_path, 10)
        master.signal("client 11", signal.SIGKILL)
        output = master.do("stabilize\nprintStore 1")
        assert output == (b"a:ERR_KEY\na:once\n", ["put: " + died("client 11"), "put: " + not_running("client 11")])
        assert (tmp_path / "server-0" / "log.0").read_bytes().count(b"once") == 1


@pytest.mark.long
@tiers.parametrize(
    ("earlier", "frozen"), ci=[(1, "server 1"), (3, "client 11")], search=[(1, "client 11"), (3, "server 1")]
)
def test_death_is_reported_by_first_command_that_uses_the_process(tmp_path: Path, frozen: str, earlier: int) -> None:
    """The *earlier* commands run again alone, or as a batch."""
    with two_servers(tmp_path, timeout="1.5") as master:
        master.signal(frozen, signal.SIGSTOP)
        output = master.do("put 10 a 1\n" * earlier + "get 11 a\nget 10 a")
        waited = 1.5 if frozen == "server 1" else 3
        assert output.errors[0] == "get: " + timed_out(frozen, waited)
        assert (output.stdout, master.numbers) == (b"a:1\n", [earlier + 1] * 2)
