"""Mutants of the history checker and the outcome analysis."""

from mutants.mutant import Mutant, pytest_run

PUZZLES = pytest_run("tests/checking/history/test_checker.py", "-k", "puzzles")
RELAYS = pytest_run("tests/checking/history/test_checker.py", "-k", "relay")
OUTCOMES = pytest_run("tests/checking/outcomes/test_analysis.py", "-k", "tiny_scripts_have", "--seeds", "24")

MUTANTS = [
    Mutant(
        "the checker lets a version pass over a server that has a larger one",
        "checking/history/propagation.py",
        "passed = links.first_late(time, ends[server], begins[other])",
        "passed = links.first_late(time, FOREVER, begins[other])",
        PUZZLES,
    ),
    Mutant(
        "the checker forgets what servers held before a stabilize",
        "checking/history/propagation.py",
        "self.ups = self._carry_ups(ups) if self.stabilizes else ups",
        "self.ups = ups",
        RELAYS,
    ),
    Mutant(
        "the checker forgets what stabilize has brought",
        "checking/history/propagation.py",
        "self.lows = self._carry_lows(lows) if self.stabilizes else lows",
        "self.lows = lows",
        PUZZLES,
    ),
    Mutant(
        "the checker chooses paths without regard to each other",
        "checking/history/search.py",
        "            case.add_up(ups, parent, time, arrivals.version)\n",
        "",
        RELAYS,
    ),
    Mutant(
        "the checker forgets all that was known when all servers held the same",
        "checking/history/propagation.py",
        "return self.base if timeline.births[server] < self.base_time else 0",
        "return 0",
        PUZZLES,
    ),
    Mutant(
        "the checker takes any session's ERR_DEP for due",
        "checking/history/checker.py",
        "dependency = seen[-1].version if seen else 0",
        "dependency = key.log.newest",
        pytest_run("tests/checking/history/test_checker.py", "-k", "longer"),
    ),
    Mutant(
        "the checker has a get ask all servers at one moment",
        "checking/history/checker.py",
        "                time += 2  # one after another",
        "                time += 0  # one after another",
        pytest_run("tests/checking/history/test_checker.py", "-k", "asks_one_server_after_another"),
    ),
    Mutant(
        "the checker forgets at once what a client was that has died",
        "checking/history/membership.py",
        "return ghost if died_at > began else None",
        "return None",
        pytest_run("tests/checking/history/test_checker.py", "-k", "client_may_have_answered"),
    ),
    Mutant(
        "the checker believes any reason why a command failed",
        "checking/history/membership.py",
        "self._speaks_against(excuse, int(found[1])) if found else None",
        "None",
        pytest_run("tests/checking/history/test_checker.py", "-k", "fails_only_for_a_reason"),
    ),
    Mutant(
        "the invocation comes into the history when the command is done",
        "control/history.py",
        "            self.under_way += 1\n        self.flush()\n",
        "            self.under_way += 1\n",
        pytest_run("tests/control/test_history.py", "-k", "an_invocation_is_there"),
    ),
    Mutant(
        "outcomes: only neighbours exchange, and hops are forgotten",
        "checking/outcomes/knowledge.py",
        "                yield from self._before(end.after(exchange, life), max(above, version))",
        "                pass",
        OUTCOMES,
    ),
    Mutant(
        "outcomes: gossip goes on over a broken link",
        "checking/outcomes/knowledge.py",
        "taken = min(end.until, life.end - 1)",
        "taken = end.until",
        OUTCOMES,
    ),
    Mutant(
        "outcomes: a get does not go on to the next server",
        "checking/outcomes/search.py",
        "            waiting = behind\n",
        "            waiting = behind\n            break\n",
        pytest_run("tests/checking/outcomes/test_analysis.py", "-k", "goes_on_to_the_next"),
    ),
    Mutant(
        "outcomes: what was seen before is not looked at again",
        "checking/outcomes/search.py",
        "if self._agrees(knowledge_then, state):",
        "if True:",
        OUTCOMES,
    ),
    Mutant(
        "outcomes: what is handed on is shown late",
        "checking/outcomes/knowledge.py",
        "            rest = (rest[0]._replace(shown=max(exchange.taken, self.link_start + 1)), *rest[1:])\n",
        "            pass\n",
        pytest_run("tests/checking/outcomes/test_analysis.py", "-k", "shown_at_once"),
    ),
    Mutant(
        "outcomes: a shortcut counts though its link is broken by then",
        "checking/outcomes/plan.py",
        "return self.start < first and last < self.end",
        "return self.start < first",
        OUTCOMES,
    ),
    Mutant(
        "outcomes: any stabilize makes all servers equal",
        "checking/outcomes/knowledge.py",
        "if len(step.components) == 1 and",
        "if True or",
        OUTCOMES,
    ),
    Mutant(
        "outcomes: a death matters to puts and gets alone",
        "checking/outcomes/plan.py",
        "        for server in self._members.servers:\n            self._matters(server)\n",
        "",
        pytest_run("tests/checking/outcomes/test_analysis.py", "-k", "just_before_stabilize"),
    ),
]
