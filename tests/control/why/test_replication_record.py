"""Tests for the record of which writes each server has received, against a model that copies whole stores."""

from random import Random

import pytest

from control.why.replication_record import ReplicationRecord
from control.why.whereabouts import HeldWrite

SERVERS, KEYS = range(4), (b"a", b"b", b"c")


@pytest.mark.parametrize("seed", range(5))
def test_record_follows_the_stores(seed: int) -> None:
    """A restart keeps everything, or brings back an older copy of the disk."""
    rng, record = Random(seed), ReplicationRecord()
    stores: dict[int, dict[bytes, int]] = {server: {} for server in SERVERS}
    backups: dict[int, list[dict[bytes, int]]] = {server: [{}] for server in SERVERS}
    losses: dict[bytes, dict[int, tuple[int, str]]] = {key: {} for key in KEYS}
    for line in range(1, 300):
        group, key, kind = rng.sample(SERVERS, rng.randint(1, 3)), rng.choice(KEYS), rng.randrange(6)
        server = group[0]
        if kind < 3:
            record.put(key, HeldWrite("v", line), (server,))
            stores[server] = stores[server] | {key: line}
        elif kind < 5:
            targets = group if kind == 3 else [server]
            record.copied(group, targets)
            merged = {one: max(stores[source].get(one, 0) for source in group) for one in KEYS}
            stores |= dict.fromkeys(targets, merged)
        else:
            before, stores[server] = stores[server], rng.choice([stores[server], rng.choice(backups[server])])
            stores[server] = {one: min(time, before.get(one, 0)) for one, time in stores[server].items()}
            record.restarted(server, f"line {line}", stores[server])
            for one, time in before.items():
                if time > stores[server].get(one, 0):
                    losses[one][server] = time, f"line {line}"
        backups[server].append(stores[server])
        winners = {one: write.timestamp for one, write in record.winners(key, SERVERS, 0).items()}
        assert winners == {one: store[key] for one, store in stores.items() if store.get(key)}
        lost = {one: (write.timestamp, where) for one, (write, where) in record.losses(key, 0, 0).items()}
        assert lost == losses[key]
