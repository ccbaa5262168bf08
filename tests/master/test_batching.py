"""Batched commands give the same results as commands that run one at a time.

The same scripts run both ways, and stdout, errors and exit status must match exactly. If a process dies during a batch,
the output and the stores must be consistent with its death at some point in the script.
"""

import os
import resource
import select
import shutil
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from random import Random

import pytest
from support import tiers
from support.batches import PADDING, batching_master, run_batched
from support.errors import died, timed_out
from support.faults import wait_until_idle
from support.scripts import FAULTS, generated

from base.diagnostics.tracing import count_batches
from checking.history.verdict import check
from scripts.dev.driver import LIMIT_SECONDS, MasterProcess, run, wait_until


def dense_script(rng: Random) -> bytes:
    """Generate mostly puts and gets of a few keys, by clients that move between servers."""
    size = f"--servers {rng.randint(1, 4)} --clients {rng.randint(1, 5)} --keys {rng.choice((1, 2, 5))}"
    return generated(*size.split(), "--operations", "500", "--seed", str(rng.randrange(1000)), *FAULTS).encode()


@pytest.mark.long
def test_dense_scripts_match_serial(pytestconfig: pytest.Config) -> None:
    def compare(seed: int) -> int | None:
        script = PADDING.encode() + dense_script(Random(seed))
        batched = (run if seed else run_batched)(script, "--gossip-interval", "0")  # a traced run takes another path
        one_by_one = run(script, "--gossip-interval", "0", "--no-pipeline")
        return None if batched == one_by_one else seed

    with ThreadPoolExecutor(2) as pool:
        assert [seed for seed in pool.map(compare, tiers.seeds(pytestconfig)) if seed is not None] == []


@pytest.mark.parametrize(
    ("first", "commands", "batches"), [(3, 99, 0), (3, 100, 1), (198, 2, 1), (201, 2, 1), (201, 1, 0)]
)
def test_batch_ends_after_line_200(first: int, commands: int, batches: int, tmp_path: Path) -> None:
    """The commands start in the line *first*, and a comment follows each, which counts as a line only."""
    script = "\n" * (first - 3) + "joinServer 0\njoinClient 5 0\n" + "put 5 k v\n# next\n" * commands
    assert run(script, f"--trace={tmp_path}") == (b"", "", 0)
    assert count_batches(tmp_path) == batches


def test_clients_interleave_in_script_order() -> None:
    lines = ["joinServer 0", "joinClient 1 0", "joinClient 2 0"]
    expected = b""
    for number in range(500):
        lines += [f"put 1 key before-{number}", "get 2 key", f"put 1 key after-{number}"]
        expected += b"key:before-%d\n" % number
    assert run("\n".join(lines)).stdout == expected


@pytest.mark.long
def test_get_never_sees_later_put() -> None:
    """Client 11 reads a key on server 0, and then client 12 writes it on server 1, many times in each batch.

    Server 1 may finish before server 0 starts, and gossips every 2 ms. On a fast machine, a round of the script can
    pass without an exchange, so rounds follow until the reader has seen a put of the current one.
    """
    with MasterProcess("--gossip-interval", "0.002") as master:
        master.do("joinServer 0\njoinServer 1\njoinClient 11 0\njoinClient 12 1")
        newest, size = 0, 6000
        for first in range(1, 50 * size, size):
            numbers, lines = range(first, first + size), []
            for number in numbers:
                lines += ["get 11 key"] + [f"get 11 other{number % 50}"] * (number % 3) + [f"put 12 key {number}"]
            seen = [line.partition(":")[2] for line in master.do("\n".join(lines)).lines if line.startswith("key:")]
            for number, value in zip(numbers, seen, strict=True):
                if value != "ERR_KEY":
                    assert newest <= int(value) < number
                    newest = int(value)
            if newest >= first:
                break
        assert newest >= first, "gossip never ran in between"


@pytest.mark.long
def test_prepared_put_is_not_gossiped(tmp_path: Path) -> None:
    """Client 11's get is held up until server 1 has prepared a later put, which must not reach server 0 yet."""
    with batching_master("--gossip-interval", "0.002", "--data-dir", str(tmp_path)) as master:
        master.do("joinServer 0\njoinServer 1\njoinClient 11 0\njoinClient 12 1")
        master.signal("client 11", signal.SIGSTOP)
        master.send("get 11 key\nput 12 key value")
        logs = [tmp_path / f"server-{server_id}" / "log.0" for server_id in (0, 1)]
        wait_until(lambda: b"value" in logs[1].read_bytes(), "the put at server 1")
        deadline = time.monotonic() + 1
        while b"value" not in logs[0].read_bytes() and time.monotonic() < deadline:
            time.sleep(0.002)
        master.signal("client 11", signal.SIGCONT)
        assert master.do("stabilize\nget 11 key") == (b"key:ERR_KEY\nkey:value\n", [])


@contextmanager
def killed_during_script(
    script: list[str], name: str, after: int, *options: str
) -> Iterator[tuple[MasterProcess, list[str], list[str]]]:
    """Run a script and kill a process after *after* bytes of output. Yield the master, the output and the errors."""
    with MasterProcess("--gossip-interval", "0", *options) as master:
        master.do("\n".join(script[:10]))
        pid = master.pids()[name]
        with ThreadPoolExecutor(1) as pool:
            fed = pool.submit(master.send, "\n".join(script[10:]))
            assert master.process.stdout is not None
            read = b""
            while len(read) < after:
                read += os.read(master.process.stdout.fileno(), 1 << 16)
            os.kill(pid, signal.SIGKILL)
            drained = pool.submit(master.do)  # runs after `fed`, on the same thread
            output = drained.result(LIMIT_SECONDS)
            fed.result(LIMIT_SECONDS)
        yield master, (read + output.stdout).decode().splitlines(), output.errors


def batch_script(puts: int = 3000) -> list[str]:
    """Return a script in which clients 10 and 11 (server 0) and 12 (server 1) write and read their own keys."""
    lines = ["joinServer 0", "joinServer 1", "joinClient 10 0", "joinClient 11 0", "joinClient 12 1", *["# start"] * 5]
    for number in range(puts):
        client = 10 + number % 3
        lines += [f"put {client} k{number} v{number}", f"get {client} k{number}"]
    return lines


@pytest.mark.long
@tiers.parametrize(("after", "puts"), ci=[(6000, 3000)], search=[(0, 600), (15_000, 3000)])
def test_server_killed_in_batch(after: int, puts: int) -> None:
    """From some command on, all commands at server 0 fail, and all others work. What was printed before is valid."""
    script = batch_script(puts)
    with killed_during_script(script, "server 0", after) as (master, printed, errors):
        got = {int(line.partition(":v")[2]) for line in printed}
        assert {number for number in range(puts) if number % 3 == 2} <= got
        mine = sorted(number for number in got if number % 3 != 2)
        everything = [number for number in range(puts) if number % 3 != 2]
        assert mine == everything[: len(mine)]
        uncertain = sum("uncertain" in error for error in errors)
        assert uncertain <= 1
        if len(mine) < len(everything):
            assert sum(error.endswith(died("server 0")) for error in errors) == 1
        wait_until(lambda: master.do("printStore 0").errors, "the death, which may have come after the script")
        stored = master.do("joinServer 0\nprintStore 0\nput 10 again x\nget 10 again").lines
        assert stored.pop() == "again:x"
        kept = {int(line.partition(":v")[2]) for line in stored}
        assert set(mine) <= kept
        assert len(kept - set(mine)) <= 1 + uncertain  # a put whose get found the server gone, and an uncertain one


@pytest.mark.long
@tiers.parametrize(("after", "puts"), ci=[(8000, 3000)], search=[(0, 600), (16_000, 3000)])
def test_client_killed_in_batch(after: int, puts: int) -> None:
    with killed_during_script(batch_script(puts), "client 10", after, "--timeout", "2") as (master, printed, errors):
        got = {int(line.partition(":v")[2]) for line in printed}
        assert {number for number in range(puts) if number % 3} <= got
        mine = sorted(number for number in got if number % 3 == 0)
        assert mine == list(range(0, puts, 3))[: len(mine)]
        if len(mine) < puts // 3:
            assert sum(error.endswith(died("client 10")) for error in errors) == 1
        kept = {int(line.partition(":v")[2]) for line in master.do("printStore 0").lines}
        assert got - {number for number in got if number % 3 == 2} <= kept
        assert len({number for number in kept if number % 3 == 0} - set(mine)) <= 2


@pytest.mark.long
def test_client_and_server_killed_in_batch(tmp_path: Path) -> None:
    """The batch is logged, but no client has a reply. A put that is reported as failed must never appear."""
    log = tmp_path / "server-0" / "log.0"
    filling = "z" * 900
    for _ in range(6):
        shutil.rmtree(tmp_path / "server-0", ignore_errors=True)
        with batching_master("--gossip-interval", "0", "--data-dir", str(tmp_path)) as master:
            assert master.do("joinServer 0\njoinClient 5 0").errors == []
            client, server = master.pids()["client 5"], master.pids()["server 0"]
            size = log.stat().st_size
            master.send("\n".join(f"put 5 k{number} {filling}" for number in range(900)))
            wait_until(lambda size=size: log.stat().st_size > size, "a batch to be logged", poll_seconds=0)
            for signum in (signal.SIGSTOP, signal.SIGKILL):
                for pid in (client, server):
                    os.kill(pid, signum)
            errors = master.do().errors
            failed = [error for error in errors if "died" not in error and "uncertain" not in error]
            uncertain = sum("uncertain" in error for error in errors)
            stored = len(master.do("joinServer 0\nprintStore 0").lines)
            assert 900 - len(failed) - uncertain <= stored <= 900 - len(failed), (len(failed), uncertain, stored)


@pytest.mark.long
def test_batched_puts_fail_over(tmp_path: Path) -> None:
    """Server 0 dies after server 1 has prepared a later put, which client 10's puts must still precede."""
    history, data = tmp_path / "history", tmp_path / "data"
    with batching_master("--gossip-interval", "0", "--data-dir", str(data), "--history", str(history)) as master:
        master.do("joinServer 0\njoinServer 1\njoinClient 10 0\njoinClient 10 1\njoinClient 11 1")
        master.signal("server 0", signal.SIGSTOP)
        master.send("get 11 own\nput 10 k early\nput 10 own 1\nput 11 k later\nget 11 own\nget 10 k")
        wait_until(lambda: b"later" in (data / "server-1" / "log.0").read_bytes(), "the later put")
        master.signal("server 0", signal.SIGKILL)
        assert master.do() == (b"own:ERR_KEY\nown:1\nk:later\n", ["put: " + died("server 0")])
        assert master.do("put 10 own 2\nget 10 own\nget 11 own") == (b"own:2\nown:2\n", [])
        output = master.do("killServer 1\njoinServer 1\njoinServer 0\nstabilize\nprintStore 0")
        assert output == (b"k:later\nown:2\n", [])
    assert check(history).verdict == "valid"


@pytest.mark.long
def test_discard_resets_session(tmp_path: Path) -> None:
    """The server is killed after replying to client 10, while its large reply to client 11 is stuck in the socket."""
    with batching_master("--gossip-interval", "0", "--data-dir", str(tmp_path)) as master:
        master.do("joinServer 0\njoinClient 10 0\njoinClient 11 0\nput 10 k0 old\nput 11 big " + "x" * (8 << 20))
        master.signal("client 10", signal.SIGSTOP)
        master.send("put 10 k new\nget 11 big")
        wait_until_idle(master)  # client 11 has sent its sub-batch
        master.signal("client 11", signal.SIGSTOP)
        master.signal("client 10", signal.SIGCONT)
        folder = tmp_path / "server-0"
        wait_until(lambda: b"new" in max(folder.glob("log.*")).read_bytes()[-200:], "the batch to be prepared")
        wait_until_idle(master)  # client 10 has its answer
        master.signal("server 0", signal.SIGKILL)
        master.signal("client 11", signal.SIGCONT)
        assert len(master.do().errors) == 3
        assert master.do("joinServer 0\nget 10 k") == (b"k:ERR_KEY\n", [])


@pytest.mark.long
def test_many_large_values(tmp_path: Path) -> None:
    """The values are too large for one message together, so they must be split into several batches."""
    script, count, size = tmp_path / "script", 1_670, 60_000
    lines = [f"put 5 k{number % 7} {number:0{size}d}" for number in range(count)]
    script.write_text("\n".join(["joinServer 0", "joinClient 5 0", *lines, "get 5 k1"]))
    result = run("", "--gossip-interval", "0", str(script))
    last = max(range(1, count, 7))
    assert (result.stdout, result.stderr, result.status) == (f"k1:{last:0{size}d}\n".encode(), "", 0)


@pytest.mark.long
def test_refusal_keeps_output_order() -> None:
    with batching_master("--gossip-interval", "0") as master:
        master.do("joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 5 z end\nput 6 m middle")
        resource.prlimit(master.pids()["server 0"], resource.RLIMIT_FSIZE, (0, resource.RLIM_INFINITY))
        output = master.do("get 6 m\nput 5 b x\nget 5 z\nget 6 m")
        assert output.lines == ["m:middle", "z:end", "m:middle"]
        assert [error.rpartition(": ")[2] for error in output.errors] == ["File too large"]


@pytest.mark.long
def test_frozen_server_is_killed() -> None:
    script = batch_script()
    with batching_master("--gossip-interval", "0", "--timeout", "1") as master:
        master.do("\n".join(script[:10]))
        master.signal("server 0", signal.SIGSTOP)
        output = master.do("\n".join(script[10:70]))
        assert output.errors[0] == "put: " + timed_out("server 0", 1)
        assert len(output.errors) == 41
        assert len(output.lines) == 10
        assert master.do("joinServer 0\nprintStore 0").lines == []


@pytest.mark.long
def test_lone_line_is_answered_immediately() -> None:
    """This also holds after other lines, before an incomplete line, and before a comment."""
    with batching_master() as master:
        master.do("joinServer 0\njoinClient 1 0")
        for waiting in (b"put 1 k v\nget 1 k\n", b"put 1 k v\nget 1 k\n# and", b"\nget 1 k\n# x\n\nge"):
            master.send_raw(waiting)
            answer = bytearray()

            def answered(answer: bytearray = answer) -> bool:
                answer.extend(master._available())
                return bytes(answer) == b"k:v\n"

            wait_until(answered, f"the answer to {waiting!r}")
            master.send_raw(b"t 1 nothing\n" if waiting.endswith(b"ge") else b"\n")


@pytest.mark.long
def test_answers_too_large_for_batch() -> None:
    value = "x" * (20 << 20)
    result = run_batched(
        f"{PADDING}joinServer 0\njoinClient 5 0\nput 5 k {value}\n" + "get 5 k\n" * 5, "--gossip-interval", "0"
    )
    assert (result.stderr, result.status) == ("", 0)
    assert result.stdout == f"k:{value}\n".encode() * 5


@pytest.mark.long
def test_many_large_keys() -> None:
    keys = [f"{number:065000d}" for number in range(1500)]
    script = PADDING + "joinServer 0\njoinClient 5 0\n" + "".join(f"get 5 {key}\n" for key in keys)
    result = run(script, "--gossip-interval", "0")
    assert (result.stderr, result.status) == ("", 0)
    assert result.stdout == "".join(f"{key}:ERR_KEY\n" for key in keys).encode()


@pytest.mark.long
def test_comments_do_not_delay_answers() -> None:
    """Comments keep arriving, and the driver needs the answer to a command that precedes them."""
    with batching_master() as master:
        master.do("joinServer 0\njoinClient 1 0\nput 1 k v")
        assert master.process.stdin is not None and master.process.stdout is not None
        stdin, stdout = master.process.stdin.fileno(), master.process.stdout.fileno()
        os.write(stdin, b"get 1 k\nget 1 k\n")
        os.set_blocking(stdin, False)
        comments, written = b"# and more\n" * 6000, 0
        deadline = time.monotonic() + LIMIT_SECONDS
        while not select.select([stdout], [], [], 0)[0]:
            assert time.monotonic() < deadline, "no answer while comments come"
            if select.select([], [stdin], [], 0.01)[1]:
                written = (written + os.write(stdin, comments[written % 11 :])) % 11
        os.set_blocking(stdin, True)
        os.write(stdin, b"\n")
        assert os.read(stdout, 100).startswith(b"k:v\n")
