"""Mutants of the vector clocks and of their storage."""

from mutants.mutant import Mutant, pytest_run

MUTANTS = [
    Mutant(
        "a put ignores its client's clock",
        "model.py",
        "                    clock.merge(client_clock)\n",
        "                    pass\n",
    ),
    Mutant(
        "a client ignores the clocks of replies",
        "protocol/session.py",
        "        self.clock = self.clock.merge(reply.clock)\n",
        "",
    ),
    Mutant(
        "a pull ignores the sender's clock",
        "model.py",
        "            self.clock.merge(clock)\n",
        "",
    ),
    Mutant(
        "a partial answer has no clock",
        "model.py",
        "PullAnswer(pack_delta(chunk, None, clock), (",
        "PullAnswer(pack_delta(chunk), (",
    ),
    Mutant(
        "a refused put ticks the clock",
        "model.py",
        "copy(self.clock)",
        "self.clock",
    ),
    Mutant(
        "a late put is accepted",
        "vector_clock.py",
        "if timestamp < self._latest:",
        "if False:",
    ),
    Mutant(
        "a late put is accepted after a pull",
        "vector_clock.py",
        "max(self.latest, other.latest)",
        "self.latest",
    ),
    Mutant(
        "a discarded batch stays in the client's clock",
        "protocol/batch.py",
        "        self._session.clock = self._clock\n",
        "",
    ),
    Mutant(
        "a batch reply has the final clock",
        "model.py",
        "    return decision\n\n    def commit",
        "    return decision._replace(replies={at: Reply(answers[at], clock.read()) for at in answers})\n\n"
        "    def commit",
    ),
    Mutant(
        "recovery ignores the clocks of puts",
        "model.py",
        "if clock is None and writes:",
        "if False:",
    ),
    Mutant(
        "recovery takes the clock from the context",
        "model.py",
        "NodeClock(clock_of(version), version.timestamp)",
        "NodeClock(type(clock_of(version))(self.context.vector), version.timestamp)",
    ),
    Mutant(
        "a snapshot has no clock",
        "model.py",
        "self.context.copy(), self.clock.read())",
        "self.context.copy(), NodeClock())",
        pytest_run("tests/test_model.py", "-k", "snapshot_has_the_clock"),
    ),
    Mutant(
        "a restart reuses the clock entry of its server",
        "vector_clock.py",
        "self._past.with_dot(Dot(self._replica, self._counter))",
        "self._past.with_dot(Dot(Replica(self._replica.server, 0), self._counter))",
    ),
    Mutant(
        "a clock that changes alone is not logged",
        "model.py",
        "if clock is not None and not clock.vector <= self.clock.read().vector:",
        "if False:",
        pytest_run("tests/test_model.py", "-k", "clock_alone"),
    ),
    Mutant(
        "the first copy of a put makes the second late",
        "vector_clock.py",
        "if timestamp < self._latest:",
        "if timestamp <= self._latest:",
        pytest_run("tests/test_vector_clock.py", "-k", "late_put"),
    ),
    Mutant(
        "compaction ignores the size of clocks",
        "storage.py",
        "return source.live_bytes + self.underestimate",
        "return source.live_bytes",
        pytest_run("tests/storage/test_compaction.py", "-k", "few_compactions"),
    ),
    Mutant(
        "a restart forgets the size of clocks",
        "storage.py",
        "scans[0].underestimate if scans else 0",
        "0",
        pytest_run("tests/storage/test_compaction.py", "-k", "endless"),
    ),
    Mutant(
        "a snapshot mixes writes with different clocks",
        "model.py",
        "by_past[write.past].append(write)",
        'by_past[b""].append(write)',
        pytest_run("tests/storage/test_compaction.py", "-k", "one_clock"),
    ),
    Mutant(
        "an old log is continued",
        "storage.py",
        " and not self._generations.has_old_format:",
        ":",
        pytest_run("tests/storage/test_upgrade.py", "-k", "never_continued"),
    ),
    Mutant(
        "old clocks are not merged on recovery",
        "formats/delta.py",
        "        vector = vector.merge(VectorClock.unpack(past))\n",
        "        pass\n",
        pytest_run("tests/storage/test_upgrade.py", "-k", "old_delta"),
    ),
]
