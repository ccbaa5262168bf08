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
            "ValueError: too many values to unpack",
        ),
    ),
    Mutant(
        "the loser of a conflict is dropped",
        "vector_clock.py",
        "    return siblings\n",
        "    return siblings[:1]\n",
        violates("has the siblings"),
    ),
    Mutant(
        "a write survives the clock that counts just it",
        "vector_clock.py",
        "one.counter > count(",
        "one.counter >= count(",
        violates("has the siblings"),
    ),
    Mutant(
        "only the clock of the winner makes writes obsolete",
        "vector_clock.py",
        "if one.past not in pasts)",
        "if not pasts)",
        violates("know of the same writes, but hold"),
    ),
    Mutant(
        "a clock counts one put too many",
        "vector_clock.py",
        "one.counter > count(",
        "one.counter - 1 > count(",
        violates("which it is missing"),
    ),
    Mutant(
        "one dot of a put that failed over is dropped",
        "vector_clock.py",
        "    return siblings\n",
        "    return list({one.timestamp: one for one in reversed(siblings)}.values())[::-1]\n",
        violates("has the siblings"),
    ),
    Mutant(
        "a loser is sent before its winner",
        "model.py",
        "if not self._awaits_winner(write, theirs))",
        ")",
        violates("but was sent a loser of"),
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
        "in groupby(writes, replica_of):\n",
        "in ():\n",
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
        "is_older(answer.version, seen)",
        "answer.version.timestamp < seen.timestamp",
        fails(
            "protocol/test_session.py::test_session_guarantees[before, with a later timestamp]",
            'assert read(session, b"k", found) == (error or (b"v", found.timestamp))',
        ),
    ),
    Mutant(
        "format 1 is replayed by its clocks",
        "model.py",
        "if isinstance(delta, Format1Delta) else",
        "if False else",
        fails(
            "test_model.py::test_format_1_is_replayed_by_timestamp",
            'assert [write.value for write in m.siblings()] == [b"acknowledged"]',
        ),
    ),
    Mutant(
        "a format 1 clock makes its own write obsolete",
        "vector_clock.py",
        " or one is write]",
        "]",
        fails(
            "test_model.py::test_format_1_clock_does_not_make_its_own_write_obsolete",
            'assert [write.value for write in a.siblings()] == [b"later", b"earlier"]',
        ),
    ),
    Mutant(
        "the size of a batch ignores clocks",
        "model.py",
        "return total + sum(len(past) for _, past in pasts)",
        "return total",
        fails(
            "test_model.py::test_size_of_answers_counts_each_distinct_clock_per_session",
            "assert m.answer_bytes(gets) == 4 + 2 * len(a.past) + len(c.past)",
        ),
    ),
]
