"""Mutants of siblings, and of the session's check of versions."""

from mutants.mutant import Mutant, pytest_run

CART = pytest_run("tests/master/test_siblings.py", "-k", "cart")

MUTANTS = [
    Mutant(
        "the clocks of writes are empty",
        "vector_clock.py",
        "self._counter, self._past.pack())",
        "self._counter, VectorClock().pack())",
        CART,
    ),
    Mutant(
        "the loser of a conflict is dropped",
        "vector_clock.py",
        "    return siblings\n",
        "    return siblings[:1]\n",
    ),
    Mutant(
        "a write survives the clock that counts just it",
        "vector_clock.py",
        "one.counter > count(",
        "one.counter >= count(",
    ),
    Mutant(
        "only the clock of the winner makes writes obsolete",
        "vector_clock.py",
        "if one.past not in pasts)",
        "if not pasts)",
    ),
    Mutant(
        "a clock counts one put too many",
        "vector_clock.py",
        "one.counter > count(",
        "one.counter - 1 > count(",
    ),
    Mutant(
        "one dot of a put that failed over is dropped",
        "vector_clock.py",
        "    return siblings\n",
        "    return list({one.timestamp: one for one in reversed(siblings)}.values())[::-1]\n",
    ),
    Mutant(
        "a loser is sent before its winner",
        "model.py",
        "if not self._awaits_winner(write, theirs))",
        ")",
    ),
    Mutant(
        "a snapshot has only the winners",
        "model.py",
        "_snapshot_deltas(self.siblings(),",
        "_snapshot_deltas(self.winners(),",
    ),
    Mutant(
        "the dots of a partial answer are not added to the context",
        "model.py",
        "in groupby(writes, replica_of):\n",
        "in ():\n",
        pytest_run("tests/test_model.py", "-k", "interrupted_pull_resumes"),
    ),
    Mutant(
        "the second dot of a put counts as older",
        "vector_clock.py",
        "if version.timestamp == other.timestamp:",
        "if False:",
        pytest_run("tests/protocol/test_session.py", "-k", "session_guarantees"),
    ),
    Mutant(
        "a session compares only timestamps",
        "protocol/session.py",
        "is_older(answer.version, seen)",
        "answer.version.timestamp < seen.timestamp",
        pytest_run("tests/protocol/test_session.py", "-k", "session_guarantees"),
    ),
    Mutant(
        "format 1 is replayed by its clocks",
        "model.py",
        "if isinstance(delta, Format1Delta) else",
        "if False else",
        pytest_run("tests/test_model.py", "-k", "format_1"),
    ),
    Mutant(
        "a format 1 clock makes its own write obsolete",
        "vector_clock.py",
        " or one is write]",
        "]",
        pytest_run("tests/test_model.py", "-k", "format_1"),
    ),
    Mutant(
        "the size of a batch ignores clocks",
        "model.py",
        "return total + sum(len(past) for _, past in pasts)",
        "return total",
        pytest_run("tests/test_model.py", "-k", "size_of_answers"),
    ),
]
