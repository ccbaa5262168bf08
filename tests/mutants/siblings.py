"""Mutants of siblings, and of the session's check of versions."""

from mutants.mutant import Mutant, fails, violates

MUTANTS = [
    Mutant(
        "the clocks of writes are empty",
        "vector_clock.py",
        "self._counter, self._past.pack())",
        "self._counter, VectorClock().pack())",
        fails(
            "master/test_siblings.py::test_cart_is_merged_without_losing_an_item",
            "assert (both.value, counters(both.clock)) ==",
        ),
    ),
    Mutant(
        "the loser of a conflict is dropped",
        "model.py",
        "key=rank, reverse=True)\n",
        "key=rank, reverse=True)[:1]\n",
        violates("has the siblings"),
    ),
    Mutant(
        "a write survives the clock that counts just it",
        "vector_clock.py",
        "covered = clock[replica]",
        "covered = clock[replica] - 1",
        violates("know of the same writes, but hold"),
    ),
    Mutant(
        "only the clock of the winner makes writes obsolete",
        "vector_clock.py",
        "map(past_of, by)",
        "map(past_of, sorted(by, key=rank)[-1:])",
        violates("know of the same writes, but hold"),
    ),
    Mutant(
        "a clock counts one put too many",
        "vector_clock.py",
        "[clock.get(replica, 0) for",
        "[clock.get(replica, -1) + 1 for",
        violates("has the siblings"),
    ),
    Mutant(
        "one dot of a put that failed over is dropped",
        "model.py",
        "sorted([*mine, *theirs], key=rank,",
        "sorted({one.timestamp: one for one in sorted([*mine, *theirs], key=rank)}.values(), key=rank,",
        violates("has the siblings"),
    ),
    Mutant(
        "a loser is sent before its winner",
        "model.py",
        "self._losers_after_winners(rest, theirs)",
        "rest",
        violates("but was sent a loser of"),
    ),
    Mutant(
        "a replayed duplicate is not recognised as the winner",
        "model.py",
        "if write == winner:",
        "if write is winner:",
        violates("a pull from server"),
        also=(
            ("extend(new - old)", "extend(theirs if merged == theirs else new - old)"),
            ("extend(old - new)", "extend(mine if merged == theirs else old - new)"),
        ),
    ),
    Mutant(
        "a pull goes on after an idle pass",
        "protocol/peer.py",
        "if self._pull.pass_was_idle:",
        "if False:",
        fails(
            "protocol/test_gossip.py::test_idle_pass_ends_an_exchange_until_the_next_interval",
            "assert (exchange.done, cluster.loops[3].in_flight)",
        ),
    ),
    Mutant(
        "a snapshot has only the winners",
        "model.py",
        "_snapshot_deltas(self.siblings(),",
        "_snapshot_deltas(self.winners(),",
        violates("the context of server"),
    ),
    Mutant(
        "the dots of a partial answer are not added to the context",
        "model.py",
        "self.context.add_dots_of(writes)",
        "pass",
        fails("test_model.py::test_interrupted_pull_resumes", "AssertionError: not done after 2000 answers"),
    ),
    Mutant(
        "the second dot of a put counts as older",
        "vector_clock.py",
        "if version.timestamp == other.timestamp:",
        "if False:",
        fails(
            "protocol/test_session.py::test_session_guarantees[one put under two dots]",
            'assert read(session, b"k", found) == (error or (b"v", found.timestamp))',
        ),
    ),
    Mutant(
        "a session compares only timestamps",
        "protocol/session.py",
        "is_older(found, seen)",
        "found.timestamp < seen.timestamp",
        fails(
            "protocol/test_session.py::test_session_guarantees[before, with a later timestamp]",
            'assert read(session, b"k", found) == (error or (b"v", found.timestamp))',
        ),
    ),
    Mutant(
        "format 1 is replayed by its clocks",
        "model.py",
        "if isinstance(delta, Format1Delta):",
        "if False:",
        fails(
            "test_model.py::test_format_1_is_replayed_by_timestamp",
            'assert [write.value for write in m.siblings()] == [b"acknowledged"]',
        ),
    ),
    Mutant(
        "a format 1 clock makes its own write obsolete",
        "model.py",
        "order.not_covered(mine, by=theirs)",
        "order.not_covered(mine, by=[*theirs, *mine])",
        fails(
            "test_model.py::test_format_1_clock_does_not_make_its_own_write_obsolete",
            'assert [write.value for write in a.siblings()] == [b"later", b"earlier"]',
        ),
    ),
    Mutant(
        "the size of a batch ignores clocks",
        "protocol/batch.py",
        " + sum(map(len, pasts))",
        "",
        fails("protocol/test_batch.py::test_size_of_a_reply_counts_each_distinct_clock", "assert reply_bytes("),
    ),
    Mutant(
        "a merge ignores the dots of the other side",
        "vector_clock.py",
        "own.get(replica)) is None:",
        "None) is None:",
        fails(
            "test_vector_clock.py::test_causal_order_agrees_with_happened_before",
            "assert order.not_covered(writes, by=others) == expected",
        ),
    ),
    Mutant(
        "a merge undoes a put that came meanwhile",
        "model.py",
        "if self._store[key] is not plan.before.get(key)}",
        "if False}",
        fails("test_model.py::test_put_during_a_merge_is_kept", "assert a.siblings() == [mine, *theirs]"),
    ),
    Mutant(
        "recovery keeps every put of a batch",
        "model.py",
        "if delta.clock is None:",
        "if False:",
        fails("test_model.py::test_commit_matches_replay", "assert state(origin) == state(learner)"),
    ),
    Mutant(
        "a duplicate answer is merged",
        "protocol/peer.py",
        "self.model.context.not_covered(answer.delta.writes)",
        "answer.delta.writes",
        fails(
            "rpc/test_merge_work.py::test_writes_that_another_exchange_has_brought_are_not_merged",
            "assert receiver.model.merges == len(KEYS)",
        ),
    ),
    Mutant(
        "losers wait for the next pass",
        "model.py",
        "yield from context.not_covered(siblings)",
        "yield write",
        fails("test_model.py::test_long_pull_merges_each_key_about_once", "<= 100 + len(chunks)"),
    ),
    Mutant(
        "the siblings of a new key are not sorted",
        "model.py",
        " and len(theirs) == 1:",
        ":",
        fails("test_model.py::test_only_new_keys_with_several_writes_are_merged", "assert state(a) == state(b)"),
    ),
    Mutant(
        "an empty chunk ends an exchange",
        "protocol/gossip_loop.py",
        "if writes and all(",
        "if all(",
        fails(
            "protocol/test_gossip.py::test_empty_chunk_does_not_end_an_exchange",
            "assert len(cluster.peers[2].model.siblings()) == 20",
        ),
    ),
    Mutant(
        "a merge is computed again under the lock",
        "rpc/exchanges.py",
        "time.monotonic(), plan)",
        "time.monotonic())",
        fails(
            "rpc/test_merge_work.py::test_merge_runs_outside_the_lock_in_counted_steps",
            "peer.model.merges - merges",
        ),
    ),
]
