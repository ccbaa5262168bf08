"""Mutants of the vector clocks and of their storage."""

from mutants.mutant import Mutant, fails, violates

MUTANTS = [
    Mutant(
        "a put ignores its client's clock",
        "model.py",
        "decision.clock.merge(client)",
        "pass",
        violates("but has heard of"),
    ),
    Mutant(
        "a client ignores the clocks of replies",
        "node/protocol/session.py",
        "        self.clock = self.clock.merge(reply.clock)\n",
        "",
        violates("but has heard of"),
    ),
    Mutant(
        "a pull ignores the sender's clock",
        "model.py",
        "self.clock.merge(clock)",
        "pass",
        violates("but has heard of"),
    ),
    Mutant(
        "a partial answer has no clock",
        "model.py",
        "pack_delta(ready, None, clock)",
        "pack_delta(ready)",
        violates("but has heard of"),
    ),
    Mutant(
        "a refused put ticks the clock",
        "model.py",
        "copy(self.clock)",
        "self.clock",
        violates("but has heard of"),
    ),
    Mutant(
        "a late put is accepted",
        "vector_clock.py",
        "if timestamp < self._latest:",
        "if False:",
        violates("but has a later timestamp"),
    ),
    Mutant(
        "a late put is accepted after a pull",
        "vector_clock.py",
        "max(self.latest, other.latest)",
        "self.latest",
        violates("but has a later timestamp"),
    ),
    Mutant(
        "a discarded batch stays in the client's clock",
        "node/protocol/batches/client_side.py",
        "            self._session.clock = clock\n",
        "",
        violates("but has heard of"),
    ),
    Mutant(
        "a batch reply has the final clock",
        "model.py",
        "        return decision\n",
        "        last = decision.clock.read()\n"
        "        return decision._replace(replies={at: Reply(values[at], versions[at], last) for at in values})\n",
        violates("but has heard of"),
    ),
    Mutant(
        "recovery ignores the clocks of puts",
        "model.py",
        "if clock is None and writes:",
        "if False:",
        violates("but has heard of"),
    ),
    Mutant(
        "recovery takes the clock from the context",
        "model.py",
        "NodeClock(clock_of(version), version.timestamp)",
        "NodeClock(type(clock_of(version))(self.context.vector), version.timestamp)",
        violates("but has heard of"),
    ),
    Mutant(
        "a snapshot has no clock",
        "model.py",
        "self.context.copy(), self.clock.read())",
        "self.context.copy(), NodeClock())",
        fails(
            "test_model.py::test_snapshot_has_the_clock_in_every_record", "assert back.clock.read() == m.clock.read()"
        ),
    ),
    Mutant(
        "a restart reuses the clock entry of its server",
        "vector_clock.py",
        "self._past.with_dot(Dot(self._replica, self._counter))",
        "self._past.with_dot(Dot(Replica(self._replica.server, 0), self._counter))",
        violates("but has heard of"),
    ),
    Mutant(
        "a clock that changes alone is not logged",
        "model.py",
        "if clock is not None and not clock.vector <= self.clock.read().vector:",
        "if False:",
        fails(
            "test_model.py::test_clock_alone_is_a_change",
            "assert replica(0).would_change([], None, NodeClock(VectorClock({Replica(1, 1): 1}), 1))",
        ),
    ),
    Mutant(
        "the first copy of a put makes the second late",
        "vector_clock.py",
        "if timestamp < self._latest:",
        "if timestamp <= self._latest:",
        fails("test_vector_clock.py::test_late_put_is_refused", "LatePutError: the put arrived after a later one"),
    ),
    Mutant(
        "compaction ignores the size of clocks",
        "storage.py",
        "return source.live_bytes + self.underestimate",
        "return source.live_bytes",
        fails("storage/test_compaction.py::test_restarts_cause_few_compactions", "assert generation(replica) < 10"),
    ),
    Mutant(
        "a restart forgets the size of clocks",
        "storage.py",
        "scans[0].underestimate if scans else 0",
        "0",
        fails(
            "storage/test_compaction.py::test_long_clocks_do_not_cause_endless_compaction",
            "assert generation(replica) == 1",
        ),
    ),
    Mutant(
        "a snapshot mixes writes with different clocks",
        "model.py",
        "by_past[write.past].append(write)",
        'by_past[b""].append(write)',
        fails(
            "storage/test_compaction.py::test_snapshot_keeps_writes_with_one_clock_together",
            "assert sum(heard.vector.pack() in delta for delta in deltas) <= len(deltas) // 2 + 1",
        ),
    ),
    Mutant(
        "an old log is continued",
        "storage.py",
        " and not self._generations.has_old_format:",
        ":",
        fails(
            "storage/test_upgrade.py::test_old_log_is_never_continued[4a4d5ae-server-0]",
            "Failed: DID NOT RAISE StorageError",
        ),
    ),
    Mutant(
        "old clocks are not merged on recovery",
        "base/formats/delta.py",
        "        vector = vector.merge(VectorClock.unpack(past))\n",
        "        pass\n",
        fails(
            "storage/test_upgrade.py::test_clock_of_an_old_delta_covers_its_writes",
            "assert (clock.vector.to_wire(), clock.latest) == ((0, 1, 2, 5, 1, 9), 7)",
        ),
    ),
]
