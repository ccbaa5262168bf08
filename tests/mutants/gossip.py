"""Mutants of gossip and the router."""

from mutants.mutant import Mutant, pytest_run


def gossip_test(name: str) -> tuple[str, ...]:
    return pytest_run("tests/protocol/test_gossip.py", "-k", name)


def exhaustive_search(name: str) -> tuple[str, ...]:
    return pytest_run("tests/checking/simulator/test_exhaustive.py", "-k", name)


MUTANTS = [
    Mutant(
        "failed gossip is not retried",
        "protocol/gossip.py",
        "        self._pull_at[neighbour] = now + self._interval\n",
        "",
    ),
    Mutant(
        "a contacted neighbour stays up to date forever",
        "protocol/gossip.py",
        "return known is not None and known.includes(self._own_knowledge())",
        "return known is not None",
    ),
    Mutant(
        "a neighbour does not pull in return",
        "protocol/gossip.py",
        'self._pull_at.setdefault(neighbour, float("-inf"))',
        "pass",
    ),
    Mutant(
        "stabilize cancels the gossip of a late put",
        "protocol/gossip.py",
        "if shared.includes(self._model.context):",
        "if True:",
        gossip_test("cancelled_rounds"),
    ),
    Mutant(
        "stabilize cancels a pull in return",
        "protocol/gossip.py",
        "        if shared.includes(self._model.context):\n",
        "        if shared.includes(self._model.context):\n            self._pull_at.clear()\n",
        gossip_test("announced_late_put"),
    ),
    Mutant(
        "a cut survives a restart",
        "router.py",
        "if 0 < self.joined_at(server) < later.joined_at:",
        "if 0 < self.joined_at(server):",
        pytest_run("tests/test_router.py"),
    ),
    Mutant(
        "stale membership entries are applied",
        "router.py",
        "            if entry.epoch > self.epoch:\n",
        "            if True:\n",
        pytest_run("tests/test_router.py"),
    ),
    Mutant(
        "a cut is recorded for the earlier server",
        "router.py",
        "return (first, second) if first.joined_at < second.joined_at else (second, first)",
        "return (second, first) if first.joined_at < second.joined_at else (first, second)",
        pytest_run("tests/test_router.py"),
    ),
    Mutant(
        "membership changes are not forwarded",
        "protocol/gossip.py",
        "            self.first_contacts = {*self._router.partners()}\n        self.schedule(now)\n",
        "            self.first_contacts = {*self._router.partners()}\n            self.schedule(now)\n",
        gossip_test("reroutes"),
    ),
    Mutant(
        "failed gossip outside the overlay is not retried",
        "protocol/gossip.py",
        "self._pull_at[neighbour] = now + self._interval",
        "self.schedule(now)",
        gossip_test("retry_outside_overlay"),
    ),
    Mutant(
        "a failed exchange postpones the next round",
        "protocol/gossip.py",
        "self._pull_at[neighbour] = now + self._interval",
        "self._pull_at[neighbour] = now + self._interval; self.schedule(now)",
        gossip_test("does_not_postpone"),
    ),
    Mutant(
        "a request brings a retry forward",
        "protocol/gossip.py",
        'self._pull_at.setdefault(neighbour, float("-inf"))',
        'self._pull_at[neighbour] = float("-inf")',
        gossip_test("two_full_disks"),
    ),
    Mutant(
        "the overlay is cached forever",
        "router.py",
        "        self._overlay.clear()\n",
        "",
        pytest_run("tests/test_router.py", "-k", "MembershipMachine"),
    ),
    Mutant(
        "an update during an exchange is not forwarded",
        "protocol/gossip_loop.py",
        "            self._partners.append(exchange.neighbour)\n",
        "",
        gossip_test("one_exchange_per_neighbour"),
    ),
    Mutant(
        "two exchanges with one neighbour overlap",
        "protocol/gossip_loop.py",
        "            if neighbour in self.in_flight:\n",
        "            if False:\n",
        gossip_test("one_exchange_per_neighbour"),
    ),
    Mutant(
        "a long answer is fetched from every partner",
        "protocol/gossip_loop.py",
        "            raise RedundantExchangeError\n",
        "            pass\n",
        gossip_test("fetched_once"),
    ),
    Mutant(
        "a new server contacts only its current partners",
        "protocol/gossip.py",
        "self._partners_of_round() | self.first_contacts",
        "self._partners_of_round() | (self.first_contacts and self._router.partners())",
        exhaustive_search("bridge_partitions"),
    ),
    Mutant(
        "an empty server does not contact its few neighbours",
        "protocol/gossip.py",
        "        if self._router.has_few_neighbours:\n",
        "        if False:\n",
        gossip_test("becomes_small"),
    ),
    Mutant(
        "gossip follows one spanning tree",
        "router.py",
        "return self.neighbours if self.has_few_neighbours else self.table.overlay_neighbours(self.server)",
        "tree = spanning_tree(self.table, centre(self.table, min(self.reachable()))).parents; "
        "return {one for one in self.neighbours if self.server == tree.get(one) or one == tree.get(self.server)}",
        exhaustive_search("small_partition"),
    ),
    Mutant(
        "the overlay has no bypass links",
        "router.py",
        "(*tree.parents.items(), *_bypass_links(graph, tree))",
        "tree.parents.items()",
        exhaustive_search("large_partition"),
    ),
    Mutant(
        "only the root is bypassed",
        "router.py",
        "for failed, children in tree.children().items():",
        "for failed, children in [(tree.root, tree.level(1))]:",
        pytest_run("tests/test_router.py", "-k", "large_irregular"),
    ),
    Mutant(
        "a partition of ten servers uses the overlay",
        "router.py",
        "len(self.neighbours) <= FEW_NEIGHBOURS",
        "len(self.neighbours) < FEW_NEIGHBOURS",
        gossip_test("any_faults"),
    ),
    Mutant(
        "exchanges run one after another",
        "rpc/exchanges.py",
        "transport.start_thread(self._gossip_with, exchange)",
        "self._gossip_with(exchange)",
        pytest_run("tests/rpc/test_exchanges.py", "-k", "holds_up"),
    ),
]
