"""Benchmarks of the workloads that are hard for batches: fail-overs, aborts, and other commands in between."""

from collections.abc import Iterable
from functools import partial
from random import Random

from scripts.dev.measure import Row, cluster, compare_times, prints, puts, run_script

CLIENTS = 5
FIRST_CLIENT = 100
STALE_KEYS = 400

INTERLEAVED = {"moves": "a client moves", "links": "a link is cut or restored", "stabilize": "a stabilize"}
"""What may follow every 10 operations of `interleaved_script`."""

Run = tuple[str, ...]
"""A script, followed by the master's options."""


def batches() -> list[Row]:
    """Compare whole runs. Gossip is off, so that a server that is out of date stays so."""
    return [_compare(*workload) for workload in workloads()]


def interleaved() -> list[Row]:
    """Compare scripts that have another command after every 10 operations with running one command at a time."""
    rows = []
    for kind in INTERLEAVED:
        name, script = f"{describe_interleaved(kind)}, against --no-pipeline", interleaved_script(kind)
        rows.append(_compare(name, (script,), (script, "--no-pipeline"), 1 if kind == "stabilize" else 0.45))
    return rows


def describe_interleaved(kind: str) -> str:
    return f"4,000 puts and gets, and after every 10 {INTERLEAVED[kind]}"


def interleaved_script(kind: str) -> str:
    """Return random puts and gets of 50 keys on 5 servers, with commands of this *kind* in between."""
    rng, lines = Random(1), [cluster(CLIENTS, CLIENTS)]
    homes = {FIRST_CLIENT + number: number for number in range(CLIENTS)}
    cut = ""
    for number in range(1, 4001):
        client, key = rng.choice([*homes]), f"key{rng.randrange(50)}"
        lines.append(f"put {client} {key} value{number}\n" if rng.random() < 0.5 else f"get {client} {key}\n")
        if number % 10:
            continue
        if kind == "stabilize":
            lines.append("stabilize\n")
        elif kind == "moves":
            old, homes[client] = homes[client], (homes[client] + rng.randrange(1, CLIENTS)) % CLIENTS
            lines.append(f"createConnection {client} {homes[client]}\nbreakConnection {client} {old}\n")
        elif cut:
            lines.append(f"createConnection {cut}\n")
            cut = ""
        else:
            cut = "{} {}".format(*rng.sample(range(CLIENTS), 2))
            lines.append(f"breakConnection {cut}\n")
    return "".join(lines) + "stabilize\n" + prints(CLIENTS)


def _compare(name: str, run: Run, baseline: Run, goal: float) -> Row:
    first, second = (partial(run_script, *one, "--gossip-interval=0") for one in (run, baseline))
    return compare_times(name, first, second, goal)


def workloads() -> Iterable[tuple[str, Run, Run, float]]:
    """Yield the name, the run, its baseline and the goal for their ratio."""
    one, two = cluster(CLIENTS, CLIENTS), _two_connections()
    name = "4,000 alternating puts and gets by clients with two connections, against one"
    yield name, (two + _alternating(0),), (one + _alternating(0),), 1.5
    yield "20,000 gets of 4,000 bytes, against 3,000", (_large_gets(4000),), (_large_gets(3000),), 1.5
    for percent in (1, 10, 50):
        script = two + _stale_first_servers() + _alternating(percent / 100)
        name = f"4,000 alternating puts and gets, {percent}% of the gets fail over, against --no-pipeline"
        yield name, (script,), (script, "--no-pipeline"), 1
    for period in (50, 300, 2000):
        script = two + _stale_first_servers() + _rare_fail_overs(period)
        name = f"20,000 puts and a get that fails over every {period:,} lines, against never batching those gets"
        yield name, (script,), (script.replace("get ", "GET "),), 1.5  # a command in capitals always runs alone


def _two_connections() -> str:
    """Start a cluster in which each client is also connected to the next server."""
    second = (f"createConnection {FIRST_CLIENT + number} {(number + 1) % CLIENTS}\n" for number in range(CLIENTS))
    return cluster(CLIENTS, CLIENTS) + "".join(second)


def _stale_first_servers() -> str:
    """Make each client write its share of the stale keys, and then move that server to the end of its connections."""
    ends = [f"{FIRST_CLIENT + number} {number}" for number in range(CLIENTS)]
    moves = "".join(f"breakConnection {pair}\ncreateConnection {pair}\n" for pair in ends)
    return puts(STALE_KEYS, STALE_KEYS, 16, CLIENTS, "stale") + moves


def _stale_get(number: int) -> str:
    return f"get {FIRST_CLIENT + number % CLIENTS} stale{number % STALE_KEYS}\n"


def _alternating(fail_overs: float) -> str:
    """Return 2,000 puts, each followed by a get of its key or, with the probability *fail_overs*, of a stale key."""
    rng, lines = Random(1), []
    for number in range(2000):
        client, key = FIRST_CLIENT + number % CLIENTS, f"k{number % 1000}"
        lines.append(f"put {client} {key} {number:016d}\n")
        lines.append(_stale_get(number) if rng.random() < fail_overs else f"get {client} {key}\n")
    return "".join(lines)


def _large_gets(size: int) -> str:
    """Return gets from one server. A full batch of them has too large an answer if *size* is above 3,355."""
    return cluster(1, 1) + puts(1, 1, size, 1) + f"get {FIRST_CLIENT} k0\n" * 20_000


def _rare_fail_overs(period: int) -> str:
    return "".join(puts(period - 1, 1000, 16, CLIENTS) + _stale_get(number) for number in range(20_000 // period))
