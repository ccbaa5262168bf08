"""Gossip converges after every short sequence of topology changes. `scripts/simulate.py --exhaustive` goes deeper."""

from __future__ import annotations

import pytest

from checking.simulator.exhaustive import search
from formats.messages import Command


@pytest.mark.parametrize("gossip_between", [False, True])
@pytest.mark.parametrize("with_data", [False, True])
@pytest.mark.parametrize("depth", [4, pytest.param(5, marks=pytest.mark.long)])
def test_gossip_converges(depth: int, with_data: bool, gossip_between: bool) -> None:
    assert search(depth, with_data=with_data, gossip_between=gossip_between) > 50


def test_joins_bridge_partitions() -> None:
    """Server 3 believes that it is alone, and its place in the gossip tree changes before anyone has contacted it."""
    prefix = [Command("joinServer", (0,)), Command("joinServer", (3,)), Command("breakConnection", (0, 3))]
    prefix += [Command("joinServer", (1,)), Command("joinServer", (2,))]
    assert search(2, with_data=False, gossip_between=False, prefix=prefix) > 50
