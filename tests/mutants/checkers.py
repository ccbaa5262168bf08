"""Mutants of the history checker and the outcome analysis."""

from mutants.mutant import Mutant, pytest_run

PUZZLES = pytest_run("tests/checking/history/test_checker.py", "-k", "puzzles")
RELAYS = pytest_run("tests/checking/history/test_propagation.py", "-k", "relay")
OUTCOMES = pytest_run("tests/checking/outcomes/test_analysis.py", "-k", "matches_brute_force", "--seeds", "24")

MUTANTS = [
    Mutant(
        "checker: a server can forward a version that it has already superseded",
        "checking/history/propagation.py",
        "passed = links.first_delivery(time, ends[server], begins[other])",
        "passed = links.first_delivery(time, FOREVER, begins[other])",
        PUZZLES,
    ),
    Mutant(
        "checker: stabilize does not propagate upper bounds",
        "checking/history/propagation.py",
        "self.upper = self._propagate_upper(upper) if self.stabilizes else upper",
        "self.upper = upper",
        RELAYS,
    ),
    Mutant(
        "checker: stabilize does not propagate lower bounds",
        "checking/history/propagation.py",
        "self.lower = self._propagate_lower(lower) if self.stabilizes else lower",
        "self.lower = lower",
        PUZZLES,
    ),
    Mutant(
        "checker: paths need not be compatible",
        "checking/history/search.py",
        "            constraints.tighten_upper(upper, parent, time, arrivals.version)\n",
        "",
        RELAYS,
    ),
    Mutant(
        "checker: the base version is lost after a full stabilize",
        "checking/history/propagation.py",
        "return self.base if timeline.first_starts[server] < self.base_time else 0",
        "return 0",
        PUZZLES,
    ),
    Mutant(
        "checker: every session depends on the newest write",
        "checking/history/checker.py",
        "dependency = seen[-1].version if seen else 0",
        "dependency = key.log.newest",
        pytest_run("tests/checking/history/test_checker.py", "-k", "longer"),
    ),
    Mutant(
        "checker: a get asks all servers at the same tick",
        "checking/history/checker.py",
        "                time += 2  # one after another",
        "                time += 0  # one after another",
        pytest_run("tests/checking/history/test_propagation.py", "-k", "gossip_during_get"),
    ),
    Mutant(
        "checker: a dead client is forgotten immediately",
        "checking/history/membership.py",
        "return dead_client if died_at > began else None",
        "return None",
        pytest_run("tests/checking/history/test_membership.py", "-k", "client_dies"),
    ),
    Mutant(
        "a new connection is not sent its shape",
        "control/cluster.py",
        "if shapes is not None and shapes.has_shape(client.id, [server]):",
        "if False:",
        pytest_run("tests/control/test_shapes.py"),
    ),
    Mutant(
        "checker: every error text is trusted",
        "checking/history/membership.py",
        "if cause.node is not None and (refutation",
        "if False and (refutation",
        pytest_run("tests/checking/history/test_membership.py", "-k", "error_text"),
    ),
    Mutant(
        "history: the invoke line is written only on completion",
        "control/history.py",
        "            self.in_flight += 1\n        self.flush()\n",
        "            self.in_flight += 1\n",
        pytest_run("tests/control/test_history.py", "-k", "invoke_is_written"),
    ),
    Mutant(
        "outcomes: writes travel only one hop",
        "checking/outcomes/knowledge.py",
        "                yield from self._before(end.prepend(exchange, interval), max(above, version))",
        "                pass",
        OUTCOMES,
    ),
    Mutant(
        "outcomes: gossip crosses a broken link",
        "checking/outcomes/knowledge.py",
        "received = min(end.until, interval.end - 1)",
        "received = end.until",
        OUTCOMES,
    ),
    Mutant(
        "outcomes: a get does not fail over to the next server",
        "checking/outcomes/search.py",
        "            waiting = behind\n",
        "            waiting = behind\n            break\n",
        pytest_run("tests/checking/outcomes/test_analysis.py", "-k", "get_fails_over"),
    ),
    Mutant(
        "outcomes: earlier observations are not rechecked",
        "checking/outcomes/search.py",
        "if self._is_consistent(extended, state):",
        "if True:",
        OUTCOMES,
    ),
    Mutant(
        "outcomes: a relay forwards late",
        "checking/outcomes/knowledge.py",
        "            rest = (rest[0]._replace(sent=max(exchange.received, self.link_start + 1)), *rest[1:])\n",
        "            pass\n",
        pytest_run("tests/checking/outcomes/test_analysis.py", "-k", "relay_forwards"),
    ),
    Mutant(
        "outcomes: a shortcut uses a broken link",
        "checking/outcomes/plan.py",
        "return self.start < first and last < self.end",
        "return self.start < first",
        OUTCOMES,
    ),
    Mutant(
        "outcomes: any stabilize makes all servers equal",
        "checking/outcomes/plan.py",
        "return len(step.components) == 1 and",
        "return bool(step.components) or",
        pytest_run("tests/checking/outcomes/test_analysis.py", "-k", "partial_stabilize"),
    ),
    Mutant(
        "outcomes: a crash before stabilize is ignored",
        "checking/outcomes/plan.py",
        "        for server in self._members.servers:\n            self._depends_on(server)\n",
        "",
        pytest_run("tests/checking/outcomes/test_analysis.py", "-k", "just_before_stabilize"),
    ),
]
