"""Mutants of the history checker and the outcome analysis."""

from mutants.mutant import Mutant, fails

MUTANTS = [
    Mutant(
        "checker: a server can forward a version that it has already superseded",
        "checking/history/propagation.py",
        "passed = links.first_delivery(time, ends[server], begins[other])",
        "passed = links.first_delivery(time, FOREVER, begins[other])",
        fails(
            "checking/history/test_checker.py::test_agrees_on_puzzles",
            'assert set(found) <= {("valid", True), ("invalid", False)}',
        ),
    ),
    Mutant(
        "checker: stabilize does not propagate upper bounds",
        "checking/history/propagation.py",
        "self.upper = self._propagate_upper(upper) if self.replications else upper",
        "self.upper = upper",
        fails(
            "checking/history/test_propagation.py::test_relay_takes_part_in_stabilize",
            'assert verdict_of(both, tmp_path).verdict == "invalid"',
        ),
    ),
    Mutant(
        "checker: stabilize does not propagate lower bounds",
        "checking/history/propagation.py",
        "self.lower = self._propagate_lower(lower) if self.replications else lower",
        "self.lower = lower",
        fails(
            "checking/history/test_checker.py::test_agrees_on_puzzles",
            'assert set(found) <= {("valid", True), ("invalid", False)}',
        ),
    ),
    Mutant(
        "checker: paths need not be compatible",
        "checking/history/search.py",
        "            constraints.tighten_upper(upper, parent, time, arrivals.version)\n",
        "",
        fails(
            "checking/history/test_propagation.py::test_incompatible_paths_through_one_relay",
            'assert verdict.verdict == "invalid"',
        ),
    ),
    Mutant(
        "checker: the base version is lost after a full stabilize",
        "checking/history/propagation.py",
        "return self.base if timeline.first_starts[server] < self.base_time else 0",
        "return 0",
        fails(
            "checking/history/test_checker.py::test_agrees_on_puzzles",
            'assert set(found) <= {("valid", True), ("invalid", False)}',
        ),
    ),
    Mutant(
        "checker: every session depends on the newest write",
        "checking/history/checker.py",
        "dependency = seen[-1].version if seen else 0",
        "dependency = key.newest",
        fails(
            "checking/history/test_checker.py::test_agrees_on_longer_histories[True]",
            'assert set(found) <= {("valid", True), ("invalid", False)}',
        ),
    ),
    Mutant(
        "checker: a get asks all servers at the same tick",
        "checking/history/checker.py",
        "                time += 2  # one after another",
        "                time += 0  # one after another",
        fails(
            "checking/history/test_propagation.py::test_gossip_during_get",
            'assert verdict_of(text, tmp_path).verdict == "valid"',
        ),
    ),
    Mutant(
        "checker: a dead client is forgotten immediately",
        "checking/history/membership.py",
        "return dead_client if died_at > began else None",
        "return None",
        fails(
            "checking/history/test_membership.py::test_client_dies_after_answering",
            'assert (verdict.verdict, verdict.why) == ("valid", "")',
        ),
    ),
    Mutant(
        "a new connection is not sent its shape",
        "control/client_calls.py",
        "if shapes is not None and shapes.has_shape(client.id, [server_id]):",
        "if False:",
        fails(
            "control/test_shapes.py::test_restarted_client_gets_its_shape",
            'assert {event.details["way"] for event in events if event.name == "delayed"} == {"call",',
        ),
    ),
    Mutant(
        "checker: every error text is trusted",
        "checking/history/membership.py",
        "if cause.node is not None and (refutation",
        "if False and (refutation",
        fails(
            "checking/history/test_membership.py::test_error_text_must_be_true",
            'assert verdict.verdict == ("valid" if why is None else "invalid")',
        ),
    ),
    Mutant(
        "history: the invoke line is written only on completion",
        "control/history.py",
        "            self.in_flight += 1\n        self.flush()\n",
        "            self.in_flight += 1\n",
        fails(
            "control/test_history.py::test_invoke_is_written_before_execution",
            'assert not any(line[0] != "invoke" for line in brief(read(path))[6:])',
        ),
    ),
    Mutant(
        "outcomes: writes travel only one hop",
        "checking/outcomes/paths.py",
        "yield from self._before(longer, relayed, indirect)",
        "pass",
        fails(
            "checking/outcomes/test_analysis.py::test_matches_brute_force",
            "assert found.stdouts == expected",
            "--seeds=24",
        ),
    ),
    Mutant(
        "outcomes: gossip crosses a broken link",
        "checking/outcomes/paths.py",
        "min(end.until, interval.end - 1)",
        "end.until",
        fails(
            "checking/outcomes/test_analysis.py::test_matches_brute_force",
            "assert found.stdouts == expected",
            "--seeds=24",
        ),
    ),
    Mutant(
        "outcomes: a get does not fail over to the next server",
        "checking/outcomes/search.py",
        "            waiting = behind\n",
        "            waiting = behind\n            break\n",
        fails(
            "checking/outcomes/test_analysis.py::test_get_fails_over",
            'assert outcomes(moved.encode()).stdouts == {b"k:v\\n"}',
        ),
    ),
    Mutant(
        "outcomes: earlier observations are not rechecked",
        "checking/outcomes/search.py",
        "return run if _is_consistent(run, path[0].received) else None",
        "return run",
        fails(
            "checking/outcomes/test_analysis.py::test_matches_brute_force",
            "assert found.stdouts == expected",
            "--seeds=24",
        ),
    ),
    Mutant(
        "outcomes: a relay forwards late",
        "checking/outcomes/paths.py",
        "self.exchanges[0]._replace(sent=max(exchange.received, self.link_start + 1))",
        "self.exchanges[0]",
        fails(
            "checking/outcomes/test_analysis.py::test_relay_forwards_immediately",
            "assert outcomes(script.encode()).stdouts == expected",
        ),
    ),
    Mutant(
        "outcomes: a relay leaves no time for a later path",
        "checking/outcomes/paths.py",
        "end = min(end, self._network.next_break(start), *changes)",
        "pass",
        fails(
            "checking/outcomes/test_analysis.py::test_relay_forwards_before_a_later_answer_needs_it",
            "(outcome,) = (one for one in found.outcomes if one.stdout == stdout)",
        ),
    ),
    Mutant(
        "outcomes: a shortcut uses a broken link",
        "checking/outcomes/network.py",
        "any(self.intervals(one, other, last, first))",
        "any(self.intervals(one, other, 0, first))",
        fails(
            "checking/outcomes/test_analysis.py::test_matches_brute_force",
            "assert found.stdouts == expected",
            "--seeds=24",
        ),
    ),
    Mutant(
        "outcomes: a gossip command that brings nothing is no deadline",
        "checking/outcomes/knowledge.py",
        "self._record(event.target, time, self.at(event.target, time) | self.at(",
        "self._learn(event.target, time, self.at(event.target, time), self.at(",
        fails("checking/outcomes/test_analysis.py::test_relay_forwards_before_a_gossip_command", "assert b"),
    ),
    Mutant(
        "outcomes: a forced schedule has no relay",
        "checking/outcomes/instant_paths.py",
        "suffixes.append(path)",
        "pass",
        fails("checking/outcomes/test_forcing.py::test_relay_replaces_a_delay", "KeyError"),
    ),
    Mutant(
        "outcomes: any stabilize makes all servers equal",
        "checking/outcomes/plan.py",
        "return len(step.components) == 1 and",
        "return bool(step.components) or",
        fails(
            "checking/outcomes/test_analysis.py::test_partial_stabilize_keeps_earlier_gossip[partition]",
            'assert outcomes(script.encode()).stdouts == {b"k:ERR_KEY\\n", b"k:v\\n", b"k:v\\nk:v\\n"}',
        ),
    ),
    Mutant(
        "outcomes: a crash before stabilize is ignored",
        "checking/outcomes/plan.py",
        "        for server in self._members.servers:\n            self._depends_on(server)\n",
        "",
        fails(
            "checking/outcomes/test_analysis.py::test_crash_just_before_stabilize",
            "assert outcomes(script.encode(), deaths=1).stdouts == expected",
        ),
    ),
]
