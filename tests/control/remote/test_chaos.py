"""Chaos tests on several hosts, with killed workers and agents and with network outages.

`--search --hosts ROUNDS` runs more and longer rounds. `scripts/chaos.py --hosts` runs for any length of time.
"""

import pytest

from scripts.dev.chaos import EPOCHS, run_rounds
from scripts.dev.lab_chaos import ClusterRound
from scripts.dev.lab_dask import LabDaskCluster

pytestmark = [pytest.mark.long, pytest.mark.search]


@pytest.mark.parametrize("fresh_cluster", ["dask"], indirect=True)
def test_chaos_on_several_hosts(fresh_cluster: LabDaskCluster, pytestconfig: pytest.Config) -> None:

    times = pytestconfig.getoption("--hosts")

    def make(seed: int) -> ClusterRound:
        this = ClusterRound(seed, fresh_cluster)
        this.epochs = EPOCHS if times else 1
        return this

    for seed in range(14, 24):  # faults come at random times, so a short round may end without any
        killed, counts, rounds = run_rounds(seed, max(1, times), float("inf"), float("inf"), make=make)
        if killed.total():
            break
    assert rounds == max(1, times)
    assert killed.total() > 0
    assert counts["acknowledged puts"] > 0
    assert fresh_cluster.run_processes() == {}
