"""Mutants of gossip and the router."""

from mutants.mutant import Mutant, pytest_run

MUTANTS = [
    Mutant(
        "failed gossip is not retried",
        "protocol/gossip.py",
        "        self._failed.add(neighbour)\n",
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
        "                self._ahead.add(neighbour)\n",
        "                pass\n",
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
        "        if has_just_joined or self._model.largest_timestamp:\n",
        "        if has_just_joined:\n",
        pytest_run("tests/protocol/test_peer.py", "-k", "reroutes"),
    ),
    Mutant(
        "failed gossip outside the tree is not retried",
        "protocol/gossip.py",
        "failed, self._failed = self._failed, set()",
        "failed, self._failed = self._failed & targets, set()",
        pytest_run("tests/protocol/test_peer.py", "-k", "retry_outside_tree"),
    ),
    Mutant(
        "the spanning tree is cached forever",
        "router.py",
        "        self._trees.clear()\n",
        "",
        pytest_run("tests/test_router.py", "-k", "MembershipMachine"),
    ),
    Mutant(
        "an update during an exchange is not forwarded",
        "protocol/gossip_loop.py",
        "            self._partners.append(exchange.neighbour)\n",
        "",
        pytest_run("tests/protocol/test_peer.py"),
    ),
    Mutant(
        "two exchanges with one neighbour overlap",
        "protocol/gossip_loop.py",
        "            if neighbour in self.in_flight:\n",
        "            if False:\n",
        pytest_run("tests/protocol/test_peer.py"),
    ),
    Mutant(
        "a new server contacts only its current tree neighbours",
        "protocol/gossip.py",
        "self._router.tree_neighbours() | self.first_contacts",
        "self._router.tree_neighbours()",
        pytest_run("tests/checking/simulator/test_exhaustive.py", "-k", "bridge_partitions"),
    ),
]
