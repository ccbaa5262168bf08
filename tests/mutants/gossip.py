"""Mutants of gossip and the router."""

from mutants.mutant import Mutant, fails, hangs, violates

MUTANTS = [
    Mutant(
        "failed gossip is not retried",
        "node/protocol/gossip.py",
        "        self._pull_at[neighbour] = now + self._interval\n",
        "",
        violates("gossip has stopped, but servers"),
    ),
    Mutant(
        "a contacted neighbour stays up to date forever",
        "node/protocol/gossip.py",
        "return known is not None and known.includes(self._own_knowledge())",
        "return known is not None",
        violates("gossip has stopped, but servers"),
    ),
    Mutant(
        "a neighbour does not pull in return",
        "node/protocol/gossip.py",
        'self._pull_at.setdefault(neighbour, float("-inf"))',
        "pass",
        violates("gossip has stopped, but servers"),
    ),
    Mutant(
        "stabilize cancels the gossip of a late put",
        "node/protocol/gossip.py",
        "if shared.includes(self._model.context):",
        "if True:",
        fails("node/protocol/test_gossip.py::test_cancelled_rounds_lose_nothing[3]", "do not converge"),
    ),
    Mutant(
        "stabilize cancels a pull in return",
        "node/protocol/gossip.py",
        "        if shared.includes(self._model.context):\n",
        "        if shared.includes(self._model.context):\n            self._pull_at.clear()\n",
        fails("node/protocol/test_gossip.py::test_announced_late_put_is_still_pulled", "do not converge"),
    ),
    Mutant(
        "a cut survives a restart",
        "router.py",
        "if 0 < self.joined_at(server) < later.joined_at:",
        "if 0 < self.joined_at(server):",
        fails("test_router.py::test_restart_clears_cuts[0]", "assert links == copy_of(links) == {0: {1}, 1: {0}}"),
    ),
    Mutant(
        "stale membership entries are applied",
        "router.py",
        "            if entry.epoch > self.epoch:\n",
        "            if True:\n",
        fails("test_router.py::test_stale_entries_are_ignored", "assert copy == {0: set(), 1: set()}"),
    ),
    Mutant(
        "a cut is recorded for the earlier server",
        "router.py",
        "return (first, second) if first.joined_at < second.joined_at else (second, first)",
        "return (second, first) if first.joined_at < second.joined_at else (first, second)",
        fails("test_router.py::test_cut_and_restore", "assert links == {0: {1}, 1: {0, 2}, 2: {1}}"),
    ),
    Mutant(
        "membership changes are not forwarded",
        "node/protocol/gossip.py",
        "            self.first_contacts = {*self._router.partners()}\n        self.schedule(now)\n",
        "            self.first_contacts = {*self._router.partners()}\n            self.schedule(now)\n",
        fails("node/protocol/test_gossip.py::test_cut_reroutes", "do not converge"),
    ),
    Mutant(
        "failed gossip outside the overlay is not retried",
        "node/protocol/gossip.py",
        "self._pull_at[neighbour] = now + self._interval",
        "self.schedule(now)",
        fails("node/protocol/test_gossip.py::test_retry_outside_overlay", "assert exchange is not None"),
    ),
    Mutant(
        "a failed exchange postpones the next round",
        "node/protocol/gossip.py",
        "self._pull_at[neighbour] = now + self._interval",
        "self._pull_at[neighbour] = now + self._interval; self.schedule(now)",
        fails(
            "node/protocol/test_gossip.py::test_failure_does_not_postpone_other_neighbours",
            "assert second.neighbour in cluster.peers[0].gossip.partners(cluster.now + 1)",
        ),
    ),
    Mutant(
        "a request brings a retry forward",
        "node/protocol/gossip.py",
        'self._pull_at.setdefault(neighbour, float("-inf"))',
        'self._pull_at[neighbour] = float("-inf")',
        fails(
            "node/protocol/test_gossip.py::test_two_full_disks_do_not_prompt_each_other",
            "assert [peer.gossip.due for peer in cluster.peers.values()] == [cluster.now + 1] * 2",
        ),
    ),
    Mutant(
        "the overlay is cached forever",
        "router.py",
        "        self._overlay.clear()\n",
        "",
        fails("test_router.py::TestMembershipMachine::runTest", "KeyError"),
    ),
    Mutant(
        "an update during an exchange is not forwarded",
        "node/protocol/gossip_loop.py",
        "            self._partners.append(exchange.neighbour)\n",
        "",
        fails("node/protocol/test_gossip.py::test_one_exchange_per_neighbour", "assert exchange is not None"),
    ),
    Mutant(
        "two exchanges with one neighbour overlap",
        "node/protocol/gossip_loop.py",
        "            if neighbour in self.in_flight:\n",
        "            if False:\n",
        fails("node/protocol/test_gossip.py::test_one_exchange_per_neighbour", "assert loop.next(later) is None"),
    ),
    Mutant(
        "a long answer is fetched from every partner",
        "node/protocol/gossip_loop.py",
        "            raise RedundantExchangeError\n",
        "            pass\n",
        fails(
            "node/protocol/test_gossip.py::test_long_answer_is_fetched_once", "assert cluster.bytes < 2 * 100 * 1000"
        ),
    ),
    Mutant(
        "a new server contacts only its current partners",
        "node/protocol/gossip.py",
        "self._partners_of_round() | self.first_contacts",
        "self._partners_of_round() | (self.first_contacts and self._router.partners())",
        fails("checking/simulator/test_exhaustive.py::test_joins_bridge_partitions", "do not converge"),
    ),
    Mutant(
        "an empty server does not contact its few neighbours",
        "node/protocol/gossip.py",
        "        if self._router.has_few_neighbours:\n",
        "        if False:\n",
        fails(
            "node/protocol/test_gossip.py::test_partition_that_becomes_small_uses_every_link",
            "assert cluster.spread(2, 1) == {2: 0, 11: 1}",
        ),
    ),
    Mutant(
        "gossip follows one spanning tree",
        "router.py",
        "return self.neighbours if self.has_few_neighbours else self.table.overlay_neighbours(self.server)",
        "tree = spanning_tree(self.table, centre(self.table, min(self.reachable()))).parents; "
        "return {one for one in self.neighbours if self.server == tree.get(one) or one == tree.get(self.server)}",
        fails(
            "checking/simulator/test_exhaustive.py::test_small_partition_survives_many_stalls[False]", "do not converge"
        ),
    ),
    Mutant(
        "the overlay has no bypass links",
        "router.py",
        "(*tree.parents.items(), *_bypass_links(graph, tree))",
        "tree.parents.items()",
        fails(
            "checking/simulator/test_exhaustive.py::test_large_partition_survives_one_stall[False]", "do not converge"
        ),
    ),
    Mutant(
        "only the root is bypassed",
        "router.py",
        "for failed, children in tree.children().items():",
        "for failed, children in [(tree.root, tree.level(1))]:",
        fails(
            "test_router.py::test_overlay_of_large_irregular_graph[0]",
            "assert all(found[one] == found[other] for one, other in all_links if not fault <= {one,",
        ),
    ),
    Mutant(
        "a partition of ten servers uses the overlay",
        "router.py",
        "len(self.neighbours) <= FEW_NEIGHBOURS",
        "len(self.neighbours) < FEW_NEIGHBOURS",
        fails(
            "node/protocol/test_gossip.py::test_small_partition_survives_any_faults[7]",
            "assert cluster.spread(source, 10) == hops",
        ),
    ),
    Mutant(
        "exchanges run one after another",
        "node/exchanges.py",
        "transport.start_thread(self._gossip_with, exchange)",
        "self._gossip_with(exchange)",
        hangs("node/test_exchanges.py::test_stalled_exchange_holds_up_no_other[connect]", "TimeoutError: timed out"),
    ),
]
