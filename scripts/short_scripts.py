"""The random scripts of `daadkvs test`: short workloads with few keys and frequent faults.

Each script has its own mix of faults, because a bug that one kind of fault exposes is often masked by another.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count
from random import Random

from control.grammar import parse
from scripts import workload
from scripts.workload import TOPOLOGIES, Sizes, Workload, WorkloadPlan
from tools.grading.bug_search.portable import FIRST_CLIENT, Commands, make_portable
from tools.grading.case import CaseCommand

_KEYS = {b"": b"", b"key0": b"x", b"key1": b"y", b"key2": b"z"}


def short_scripts(seed: int) -> Iterator[Commands]:
    """Yield an endless sequence of scripts with servers 0 to 4, clients 5 to 9, and a unique value in every put."""
    rng = Random(seed)
    while True:
        yield make_portable(_commands(_random_plan(rng), rng))


def _random_plan(rng: Random) -> WorkloadPlan:
    return WorkloadPlan(
        operations=rng.randint(8, 24),
        servers=rng.choice((2, 2, 3, 3, 4, 5)),
        clients=rng.choice((1, 2, 2, 2, 3, 3, 5)),
        topology=rng.choice(TOPOLOGIES),
        reads=0.6,
        keys=rng.choice((1, 1, 2, 3)),
        distribution="uniform",
        value_size=Sizes("1"),
        stabilize_every=rng.choice((0, 3, 5, 8)),
        partition_every=rng.choice((0, 2, 4, 4)),
        kill_every=rng.choice((0, 0, 6)),
        move_every=rng.choice((0, 2, 4)),
        seed=rng.getrandbits(64),
    )


def _commands(plan: WorkloadPlan, rng: Random) -> Iterator[CaseCommand]:
    """Give a workload small ids and short names, and print some stores along the way."""
    values = (b"v%d" % number for number in count(1))
    clients = {workload.FIRST_CLIENT + index: FIRST_CLIENT + index for index in range(plan.clients)}
    for command in filter(None, (parse(line.encode()) for line in Workload(plan).lines())):
        ids = tuple(clients.get(node, node) for node in command.ids)
        yield CaseCommand(command.name, ids, _KEYS[command.key], next(values) if command.value else b"")
        if rng.random() < (0.5 if command.name == "stabilize" else 0.03):
            yield CaseCommand("printStore", (rng.randrange(plan.servers),))
