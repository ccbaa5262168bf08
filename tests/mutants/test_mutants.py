"""Deliberate mistakes, each of which the tests must catch: a checker that catches nothing proves nothing.

Each mutant is one small change to one file, as somebody might make it. It is applied to a copy of the project, and
what should catch it is run there: the simulator, or a test. The simulator must name a promise that was broken; that
the code falls over is not enough. For each that the simulator catches, the smallest schedule that shows it stands in
tests/schedules/, as it was shrunk: a story of a few steps in which the mistake breaks a promise. It must still do so.
With --search, the simulator must also find the mistake again among a few thousand random schedules.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest
from support.sources import FOLDERS

from tools.dev.driver import ROOT

SIMULATOR = ("scripts/simulate.py", "--schedules", "4000", "--no-shrink")
SCHEDULES = ROOT / "tests" / "schedules"
PARTS = ("*.py", "__pycache__", *FOLDERS, "tests", "pyproject.toml")


def pytest_run(*arguments: str) -> tuple[str, ...]:
    """A run of some tests."""
    return ("-m", "pytest", "-x", "--tb=line", "--hypothesis-profile=unshrunk", *arguments)


def given_up(which: str, seeds: int) -> tuple[str, ...]:
    """A run of random scripts whose groups are given up."""
    return pytest_run(
        "tests/master/test_aborted_batches.py", "-k", f"random_scripts and {which}", "--seeds", str(seeds)
    )


PUZZLES = pytest_run("tests/checking/history/test_checker.py", "-k", "puzzles")
RELAYS = pytest_run("tests/checking/history/test_checker.py", "-k", "relay")
OUTCOMES = pytest_run("tests/checking/outcomes/test_analysis.py", "-k", "tiny_scripts_have", "--seeds", "24")


class Mutant(NamedTuple):
    """A mistake: *right* in *file* becomes *wrong*."""

    name: str
    file: str
    right: str
    wrong: str
    catcher: tuple[str, ...] = SIMULATOR
    differential: tuple[str, ...] = ()
    """A second catcher: random scripts that real processes run in several ways."""


MUTANTS = [
    Mutant(
        "versions are compared by the replica's own counter",
        "model.py",
        "if standing is None or standing.version < write.version:",
        "if standing is None or standing.counter < write.counter:",
    ),
    Mutant(
        "a vector clock that is concurrent counts as before",
        "vector_clock.py",
        "below, above = self <= other, other <= self",
        "below, above = not other <= self, other <= self",
        pytest_run("tests/test_vector_clock.py"),
    ),
    Mutant(
        "the write that came last stands",
        "model.py",
        "if standing is None or standing.version < write.version:",
        "if True:",
    ),
    Mutant(
        "the context is joined before the last part has come",
        "model.py",
        "return [pack_delta(chunk), [last.server,",
        "return [pack_delta(chunk, self.context), [last.server,",
    ),
    Mutant(
        "the context comes at the end of an answer in parts without another look from the start",
        "model.py",
        "whole = cursor is None",
        "whole = True",
    ),
    Mutant(
        "the cloud is left out of the comparison of contexts",
        "vector_clock.py",
        "self.covers(Dot(replica, counter)) for replica, counters in other.cloud",
        "True for replica, counters in other.cloud",
    ),
    Mutant(
        "a dot beyond a hole moves the version vector over the hole",
        "vector_clock.py",
        "self.cloud.setdefault(replica, set()).add(counter)",
        "self.vector[replica] = counter",
    ),
    Mutant(
        "a context is believed after damage",
        "protocol/peer.py",
        "self.model.apply(writes, None if damaged else context)",
        "self.model.apply(writes, context)",
    ),
    Mutant(
        "a revived server goes on under its old name, so that dots are used twice",
        "model.py",
        "        self.replica = replica\n        self.context = Context()",
        "        self.replica = Replica(replica.server, 0)\n        self.context = Context()",
    ),
    Mutant(
        "a put that the log has refused keeps its place",
        "protocol/peer.py",
        "            self._log.append(pack_delta(decision.writes), self.model, group)\n"
        "            self.model.take(decision)\n",
        "            self.model.take(decision)\n"
        "            self._log.append(pack_delta(decision.writes), self.model, group)\n",
    ),
    Mutant(
        "a put is acknowledged, and only the next one brings it into the log",
        "protocol/peer.py",
        "            self._log.append(pack_delta(decision.writes), self.model, group)\n",
        "            if hasattr(self, 'late'):\n"
        "                self._log.append(self.late, self.model, group)\n"
        "            self.late = pack_delta(decision.writes)\n",
    ),
    Mutant(
        "what a neighbour has sent is not logged",
        "protocol/peer.py",
        "            self._log.append(answer.pull[0], self.model)\n",
        "",
    ),
    Mutant(
        "an answer is taken in over a link that was broken meanwhile",
        "protocol/peer.py",
        "if answer is None or self._peer.link(self.neighbour) is not self.link:",
        "if answer is None:",
    ),
    Mutant(
        "anybody's request is answered",
        "protocol/peer.py",
        "if started != links.started(neighbour) or self.link(neighbour) is None:",
        "if started != links.started(neighbour):",
    ),
    Mutant(
        "the dependency is dropped when the session goes on to its next server",
        "protocol/session.py",
        "                unsatisfied = True",
        "                unsatisfied, operation = True, operation._replace(seen=None)",
    ),
    Mutant(
        "a put that goes on to the next server counts as refused by the first",
        "protocol/session.py",
        "                self.mark(server, False)\n                cut_short = cut_short or loss.cut_short",
        "                return UncertainPut(timestamp)",
    ),
    Mutant(
        "a session forgets what it has written",
        "protocol/session.py",
        "                    self._seen[key] = seen\n",
        "                    self._seen[key] = seen if value is None else operation.seen\n",
    ),
    Mutant(
        "a session forgets what it has read",
        "protocol/session.py",
        "                    self._seen[key] = seen\n",
        "                    self._seen[key] = seen if value is not None else operation.seen\n",
    ),
    Mutant(
        "a missing value is no older than what the session has seen",
        "model.py",
        "return Missing.KEY if seen is None else Missing.DEPENDENCY",
        "return Missing.KEY",
    ),
    Mutant(
        "a session does not read its own write",
        "model.py",
        "standing.timestamp < seen[0]",
        "standing.timestamp <= seen[0]",
    ),
    Mutant(
        "within a group a get does not see the put before it",
        "model.py",
        "standing = fresh.get(key) or self._store.get(key)",
        "standing = self._store.get(key)",
    ),
    Mutant(
        "a group that was lost with its server comes back with it",
        "storage.py",
        "                os.truncate(newest, last[1])",
        "                pass",
    ),
    Mutant(
        "a torn record stays in front of the next",
        "storage.py",
        "log_size = scans[-1].end if scans else 0",
        "log_size = scans[-1].size if scans else 0",
    ),
    Mutant(
        "a record's checksum is not looked at",
        "formats/wal.py",
        "if zlib.crc32(payload) == payload_check:",
        "if payload:",
        pytest_run("tests/formats/test_wal.py", "-k", "flipped"),
    ),
    Mutant(
        "the context in a snapshot speaks of writes that came while it was written",
        "model.py",
        "_deltas(list(self._store.values()), self.context.copy())",
        "_deltas(list(self._store.values()), self.context)",
        pytest_run("tests/storage/test_compaction.py", "-k", "does_not_speak_of_writes"),
    ),
    Mutant(
        "the old log is deleted before the snapshot is complete",
        "storage.py",
        "            self._switch_to(self._new_log())",
        "            new = self._new_log()\n            self.log.discard()\n            self._switch_to(new)",
    ),
    Mutant(
        "a snapshot gets its name before it is on the disk itself",
        "storage.py",
        "                if self._syncs_snapshots:\n                    file.sync()\n            part.rename(path)",
        "            part.rename(path)",
        pytest_run("tests/storage/test_power_loss.py", "-k", "compaction_loses"),
    ),
    Mutant(
        "an append waits until a snapshot is on the disk itself",
        "storage.py",
        "executor = self._start_executor() if self._start_executor is not None else None",
        "executor = None",
        pytest_run("tests/storage/test_compaction.py", "-k", "no_append"),
    ),
    Mutant(
        "a log that lost all that it had is taken for a new one",
        "storage.py",
        "if self._was_begun(generation, files):",
        "if False:",
        pytest_run("tests/storage/test_corruption.py", "-k", "lost_all or two_empty or very_first"),
    ),
    Mutant(
        "a log is trusted again after a sync of it has failed",
        "storage.py",
        "        if self._generations.log.failure is not None:\n            self.renew(source)\n",
        "        self._generations.log.failure = None\n",
        pytest_run("tests/storage/test_power_loss.py", "-k", "where_syncs_fail"),
    ),
    Mutant(
        "a log of another server is taken for one's own",
        "formats/wal.py",
        "        elif self.lineage not in (None, lineage):",
        "        elif False:",
        pytest_run("tests/storage/test_corruption.py", "-k", "exchanged"),
    ),
    Mutant(
        "what is older than a snapshot is removed before that is on the disk itself",
        "storage.py",
        "self._syncs_snapshots = syncs or kept",
        "self._syncs_snapshots = syncs",
        pytest_run("tests/storage/test_power_loss.py", "-k", "compaction_loses"),
    ),
    Mutant(
        "links are taken note of though what came along was refused",
        "protocol/peer.py",
        "        if answer.pull is not None and self.model.is_news(",
        "        self.router.links.learn(answer.entries)\n        if answer.pull is not None and self.model.is_news(",
        pytest_run("tests/protocol/test_peer.py"),
    ),
    Mutant(
        "an exchange of gossip that has failed is not tried again",
        "protocol/peer.py",
        "            self._failed.add(neighbour)\n",
        "",
    ),
    Mutant(
        "a neighbour is thought to know what it was told, news or not",
        "protocol/peer.py",
        "return known is not None and known.includes(self._known())",
        "return known is not None",
    ),
    Mutant(
        "a neighbour that lacks something does not ask for it",
        "protocol/peer.py",
        "                self._ahead.add(neighbour)\n",
        "                pass\n",
    ),
    Mutant(
        "a new master's clock starts at the time of day, however far that was set back",
        "vector_clock.py",
        "self._last = bound",
        "self._last = 0",
    ),
    Mutant(
        "a cut outlives the earlier of the two servers",
        "router.py",
        "if 0 < self.started(server) < later.started:",
        "if 0 < self.started(server):",
        pytest_run("tests/test_router.py"),
    ),
    Mutant(
        "an older copy of the book of links replaces a newer one",
        "router.py",
        "            if number > self.number:\n",
        "            if True:\n",
        pytest_run("tests/test_router.py"),
    ),
    Mutant(
        "the earlier server's entry says that it was cut",
        "router.py",
        "return (first, second) if first.started < second.started else (second, first)",
        "return (second, first) if first.started < second.started else (first, second)",
        pytest_run("tests/test_router.py"),
    ),
    Mutant(
        "what a server has asked in an earlier life is answered",
        "protocol/peer.py",
        "if started != links.started(neighbour) or self.link(neighbour) is None:",
        "if self.link(neighbour) is None:",
        pytest_run("tests/protocol/test_peer.py"),
    ),
    Mutant(
        "a server that is started is not known to those that it asks",
        "protocol/peer.py",
        "entries = [] if self._number is None else links.since(self._number)",
        "entries: list[Any] = []",
        pytest_run("tests/protocol/test_peer.py"),
    ),
    Mutant(
        "a link that was made again is the one that was cut",
        "protocol/peer.py",
        "                    self._forget(neighbour)\n",
        "                    pass\n",
        pytest_run("tests/protocol/test_peer.py"),
    ),
    Mutant(
        "stabilize gathers, and forgets to scatter",
        "control/stabilize.py",
        "        steps.append({server: [tree.parents[server]] for tree in trees for server in tree.level(level)})\n",
        "        pass\n",
    ),
    Mutant(
        "breakConnection forgets to tell the servers",
        "control/cluster.py",
        '            self._tell_ends("unlink", first.id, second.id)\n',
        "",
        pytest_run("tests/master/test_scripts.py", "-k", "random and 0.002"),
    ),
    Mutant(
        "a client keeps the connection that was broken",
        "control/cluster.py",
        '            self._supervisor.ask_client(client, "disconnect", server)\n',
        "",
        pytest_run("tests/master/test_transcripts.py", "-k", "session or break"),
    ),
    Mutant(
        "what a group leaves undone is carried out with a new timestamp",
        "protocol/batch.py",
        "[Undone(self._first + place) for place in range(self.size)]",
        "[Undone(None) for place in range(self.size)]",
        differential=given_up("both_ways", 3),
    ),
    Mutant(
        "exchanges are not held while a group is under way",
        "protocol/batch.py",
        "            self.held = self._holds\n",
        "",
        differential=given_up("gossip", 5),
    ),
    Mutant(
        "a part of a group is carried out again when it comes late",
        "protocol/batch.py",
        "return group if group.number == number and not group.closed else None",
        "return group if group.number == number else None",
        differential=given_up("both_ways", 10),
    ),
    Mutant(
        "a group's release is forgotten",
        "protocol/peer.py",
        "        self.groups.release()\n",
        "",
        differential=given_up("gossip", 1),
    ),
    Mutant(
        "a group that a lost client is asked for may still be completed",
        "protocol/batch.py",
        "        self._latest.give_up()\n",
        "",
    ),
    Mutant(
        "what a lost client was answered in a group is not asked for",
        "protocol/batch.py",
        "            self._ask_server_of(client, calls, answered, lost)\n",
        "",
    ),
    Mutant(
        "a client remembers what a group brought that was taken back",
        "protocol/batch.py",
        "                    calls.undo(client)\n",
        "                    pass\n",
    ),
    Mutant(
        "a group is not cut off the log of a server that was lost in it",
        "protocol/batch.py",
        "            calls.roll_back(server, loss, self._number)\n",
        "",
    ),
    Mutant(
        "the log is written anew, with a group in it that is not settled",
        "protocol/peer.py",
        "        if self._ends_with_batch:\n            return False\n",
        "",
    ),
    Mutant(
        "clients with several connections take part in groups",
        "protocol/batch.py",
        "return len(connections) == 1 and",
        "return len(connections) > 0 and",
        pytest_run("tests/master/test_batching.py", "-k", "mixed", "--seeds", "2"),
    ),
    Mutant(
        "only the last server that was lost makes a put uncertain",
        "protocol/session.py",
        "cut_short = cut_short or loss.cut_short",
        "cut_short = loss.cut_short",
        pytest_run("tests/protocol/test_session.py", "-k", "cut_short"),
    ),
    Mutant(
        "what is left of a long torn record stays behind a short one",
        "formats/wal.py",
        "self._dirty_tail = os.fstat(self._fd).st_size > size",
        "self._dirty_tail = False",
        pytest_run("tests/formats/test_wal.py", "-k", "long_torn"),
    ),
    Mutant(
        "what the clients of a group have read is shown client by client",
        "protocol/batch.py",
        "for client, key in self._gets for piece",
        "for client, key in sorted(self._gets) for piece",
        pytest_run("tests/master/test_transcripts.py", "-k", "groups-print-in-script-order"),
    ),
    Mutant(
        "a server that was revived is taken for one that has all that it had shown",
        "control/explain.py",
        "seen.life == self._lives.get(seen.server, 0)",
        "True",
        pytest_run("tests/control/test_explain.py"),
    ),
    Mutant(
        "a server that is silent is thought to have nothing",
        "control/explain.py",
        "if silent and not able:",
        "if False:",
        pytest_run("tests/control/test_explain.py"),
    ),
    Mutant(
        "a server that has changed its process is the same as before",
        "console/status.py",
        "said[ident] = overview.servers[ident], overview.links[ident], *facts",
        "said[ident] = overview.links[ident], *facts",
        pytest_run("tests/console/test_status.py", "-k", "changed"),
    ),
    Mutant(
        "a group's size is that of its commands alone",
        "protocol/batch.py",
        "            self.bytes += len(value)\n",
        "            pass\n",
        pytest_run("tests/master/test_batching.py", "-k", "many_large"),
    ),
    Mutant(
        "what a session has seen in a group is taken in for other keys",
        "protocol/batch.py",
        "self._session.saw(self._keys, msgpack.unpackb(seen, use_list=False))",
        "self._session.saw(self._keys[::-1], msgpack.unpackb(seen, use_list=False))",
    ),
    Mutant(
        "the commands of a client follow each other in a group, whatever stands between them",
        "protocol/batch.py",
        "[first + place for place in part.places]",
        "[first + place for place in range(len(part.places))]",
    ),
    Mutant(
        "the timestamps of a group overlap those of the next commands",
        "vector_clock.py",
        "self._last = last",
        "self._last = first",
    ),
    Mutant(
        "what is neither nil nor a version passes for nothing seen",
        "formats/messages.py",
        "check_versions([version for version in seen if version is not None])",
        "check_versions(list(filter(None, seen)))",
        pytest_run("tests/master/test_malformed_input.py", "-k", "malformed_operations"),
    ),
    Mutant(
        "writes of a server that came in another order are taken for sorted",
        "model.py",
        "            self._unsorted.add(replica)\n",
        "            pass\n",
    ),
    Mutant(
        "a group answers with any number of large values",
        "protocol/batch.py",
        "return model.answer_bytes(operations) <= self._answer_bytes",
        "return True",
        pytest_run("tests/master/test_batching.py", "-k", "too_large"),
    ),
    Mutant(
        "a server that has no descriptor left takes no connection any more",
        "rpc/connection.py",
        "_NO_ROOM = (errno.ECONNABORTED, errno.EMFILE, errno.ENFILE,",
        "_NO_ROOM = (errno.ECONNABORTED,",
        pytest_run("tests/control/test_failures.py", "-k", "without_descriptors_makes"),
    ),
    Mutant(
        "a client keeps the socket of a connection that was broken",
        "client.py",
        "        self._lost.pop(server, None)\n        self._hang_up(server)\n\n    def exposed_server_up",
        "        self._lost.pop(server, None)\n\n    def exposed_server_up",
        pytest_run("tests/control/test_processes.py", "-k", "broken_connection"),
    ),
    Mutant(
        "what a client is told and doesn't answer for is left unread",
        "control/supervisor.py",
        "client.remote.tell(name, *args)",
        "client.remote.send(name, *args)",
        pytest_run("tests/control/test_failures.py", "-k", "asked_nothing"),
    ),
    Mutant(
        "a change of links is no news",
        "protocol/peer.py",
        "            if has_just_started or self.model.largest_timestamp:\n",
        "            if has_just_started:\n",
        pytest_run("tests/protocol/test_peer.py", "-k", "goes_another_way"),
    ),
    Mutant(
        "a failed exchange with a neighbour beside the tree is forgotten",
        "protocol/peer.py",
        "failed, self._failed = self._failed, set()",
        "failed, self._failed = self._failed & found, set()",
        pytest_run("tests/protocol/test_peer.py", "-k", "beside_the_tree_that_fails"),
    ),
    Mutant(
        "the tree is that of the links that were known first",
        "router.py",
        "        self._trees.clear()\n",
        "",
        pytest_run("tests/test_router.py", "-k", "BookOfLinks"),
    ),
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
        "checking/history/timeline.py",
        "return ghost if died_at > began else None",
        "return None",
        pytest_run("tests/checking/history/test_checker.py", "-k", "client_may_have_answered"),
    ),
    Mutant(
        "the checker believes any reason why a command failed",
        "checking/history/timeline.py",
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
        "a get's timestamp in the history is that of the get",
        "formats/messages.py",
        "return Value(value, server, timestamp)",
        "return Value(value, server, issued)",
        pytest_run("tests/checking/history/test_checker.py", "-k", "random_scripts", "--seeds", "1"),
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
    Mutant(
        "a message overtakes one that was sent before",
        "protocol/shaping.py",
        "self._last = max(self._last, now + delay)",
        "self._last = now + delay",
        pytest_run("tests/protocol/test_shaping.py"),
    ),
    Mutant(
        "a message can be lost for ever",
        "protocol/shaping.py",
        "if lost and losses < MOST_LOSSES:",
        "if lost:",
        pytest_run("tests/protocol/test_shaping.py"),
    ),
    Mutant(
        "a call and its answer have the same fate",
        "protocol/shaping.py",
        'f"{seed}: {called} answers {caller}"',
        'f"{seed}: {caller} calls {called}"',
        pytest_run("tests/protocol/test_shaping.py"),
    ),
    Mutant(
        "messages wait behind one of a link that was broken",
        "protocol/peer.py",
        "                lanes.clear()\n",
        "                pass\n",
        pytest_run("tests/protocol/test_peer.py"),
    ),
    Mutant(
        "news that comes while an exchange is under way is kept from the neighbour",
        "protocol/peer.py",
        "            self._partners.append(exchange.neighbour)\n",
        "",
        pytest_run("tests/protocol/test_peer.py"),
    ),
    Mutant(
        "a second exchange begins while one with the same neighbour is under way",
        "protocol/peer.py",
        "            if neighbour in self.under_way:\n",
        "            if False:\n",
        pytest_run("tests/protocol/test_peer.py"),
    ),
    Mutant(
        "what was under way when the shape of its link changed arrives",
        "protocol/peer.py",
        "            self._links[neighbour] = link._replace(lanes=lanes)\n",
        "            pass\n",
        pytest_run("tests/protocol/test_peer.py"),
    ),
    Mutant(
        "an answer over a slow link arrives at once",
        "rpc/delayed_calls.py",
        '    yield from _cross(lanes.answers, send, patient, ["answer", name, called, pending.stamp])\n',
        "",
        pytest_run("tests/rpc/test_delayed_calls.py", "-k", "equal_seeds"),
    ),
    Mutant(
        "a message of a put that was lost is not sent again",
        "rpc/delayed_calls.py",
        "        if not patient:\n",
        "        if True:\n",
        pytest_run("tests/rpc/test_delayed_calls.py", "-k", "equal_seeds"),
    ),
]


def copy(folder: Path) -> None:
    """A copy of the project, without its documents and tools; but with what Python has compiled, and when."""
    for pattern in PARTS:
        for path in ROOT.glob(pattern):
            if path.is_dir():
                shutil.copytree(path, folder / path.name, copy_function=link)
            else:
                link(str(path), str(folder / path.name))


def link(path: str, to: str) -> None:
    """Have a file in a second place. Whoever writes it anew there must remove it first."""
    try:
        os.link(path, to)
    except OSError:  # another file system
        shutil.copy2(path, to)


def run(folder: Path, catcher: tuple[str, ...]) -> subprocess.CompletedProcess[str]:
    environment = os.environ | {"DAADKVS_PATIENCE": "15"}  # with a mistake, what is awaited may never come
    command = [sys.executable, *catcher]
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    "mutant",
    [
        # A schedule for the simulator catches a mistake in a second, and any other catcher takes longer.
        pytest.param(mutant, marks=() if mutant.catcher is SIMULATOR else pytest.mark.long)
        for mutant in MUTANTS
    ],
    ids=lambda mutant: mutant.name.replace(" ", "-"),
)
def test_a_deliberate_mistake_is_caught(mutant: Mutant, tmp_path: Path, request: pytest.FixtureRequest) -> None:
    make(mutant, tmp_path)
    if mutant.catcher is not SIMULATOR or request.config.getoption("--search"):
        assert_catches(tmp_path, mutant.catcher)
    if mutant.catcher is SIMULATOR:
        done = run(tmp_path, ("scripts/simulate.py", "--replay", str(schedule_of(mutant))))
        assert done.returncode == 1, done.stdout + done.stderr
        assert re.search("^Violation: ", done.stdout, re.MULTILINE), done.stdout


@pytest.mark.long
@pytest.mark.parametrize(
    "mutant", [mutant for mutant in MUTANTS if mutant.differential], ids=lambda mutant: mutant.name.replace(" ", "-")
)
def test_a_mistake_about_groups_is_caught_by_random_scripts_as_well(mutant: Mutant, tmp_path: Path) -> None:
    make(mutant, tmp_path)
    assert_catches(tmp_path, mutant.differential)


def make(mutant: Mutant, folder: Path) -> None:
    """A copy of the project, with the mistake."""
    copy(folder)
    file = folder / mutant.file
    text = file.read_text()
    assert text.count(mutant.right) == 1, f"{mutant.file} has {text.count(mutant.right)} times {mutant.right!r}"
    file.unlink()
    file.write_text(text.replace(mutant.right, mutant.wrong))


def assert_catches(folder: Path, catcher: tuple[str, ...]) -> None:
    done = run(folder, catcher)
    assert done.returncode == 1, done.stdout + done.stderr
    assert re.search("^(seed .*: Violation: |FAILED tests/)", done.stdout, re.MULTILINE), done.stdout


def schedule_of(mutant: Mutant) -> Path:
    """The smallest schedule that shows a mistake."""
    return SCHEDULES / (re.sub("[^a-z0-9]+", "-", mutant.name) + ".txt")


def test_each_schedule_is_that_of_a_mistake() -> None:
    assert sorted(SCHEDULES.iterdir()) == sorted(schedule_of(m) for m in MUTANTS if m.catcher is SIMULATOR)


@pytest.mark.long
def test_a_copy_without_a_mistake_passes(tmp_path: Path) -> None:
    """(All of the catchers pass in the project itself: they are part of its tests.)"""
    copy(tmp_path)
    for catcher in (("scripts/simulate.py", "--schedules", "100"), pytest_run("tests/test_router.py")):
        done = run(tmp_path, catcher)
        assert done.returncode == 0, done.stdout + done.stderr
