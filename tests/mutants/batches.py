"""Mutants of batches: preparing, committing and discarding them, and choosing their size."""

from mutants.mutant import Mutant, aborted_batches, pytest_run

ATOMIC = "tests/master/test_atomic_batches.py"

MUTANTS = [
    Mutant(
        "a batched get misses an earlier put",
        "model.py",
        "last_puts.get(key) or self.winner(key)",
        "self.winner(key)",
    ),
    Mutant(
        "batch output is ordered by client",
        "protocol/batch.py",
        "for client, key in self._gets for chunk",
        "for client, key in sorted(self._gets) for chunk",
        pytest_run("tests/master/test_transcripts.py", "-k", "print-in-script-order"),
    ),
    Mutant(
        "batch size ignores values",
        "protocol/batch.py",
        "            self.bytes += len(value)\n",
        "            pass\n",
        pytest_run("tests/master/test_batching.py", "-k", "many_large"),
    ),
    Mutant(
        "batch tokens go to the wrong keys",
        "protocol/batch.py",
        "self._session.receive(self._keys,",
        "self._session.receive(self._keys[::-1],",
    ),
    Mutant(
        "batch timestamps are counted per client",
        "protocol/batch.py",
        "[first_timestamp + position for position in sub_batch.positions]",
        "[first_timestamp + position for position in range(len(sub_batch.positions))]",
    ),
    Mutant(
        "batch timestamps are reissued",
        "vector_clock.py",
        "self._last = last",
        "self._last = first",
    ),
    Mutant(
        "cutting a batch leaves it in the log",
        "storage.py",
        "                os.truncate(last.path, offset)",
        "                pass",
    ),
    Mutant(
        "a batch commits although a get missed",
        "protocol/batch.py",
        "if is_prepared and not misses:",
        "if is_prepared:",
        differential=pytest_run("tests/master/test_vector_clocks.py", "-k", "random_scripts and batched"),
    ),
    Mutant(
        "a prepared batch is applied at once",
        "protocol/peer.py",
        "        batch.replies = {",
        "        self.model.commit(decision)\n        batch.replies = {",
        differential=aborted_batches("both_ways", 2),
    ),
    Mutant(
        "a committed batch is not applied",
        "protocol/peer.py",
        "        self._apply(decision, now)\n        self.batches.prepared = None\n",
        "        self.batches.prepared = None\n",
    ),
    Mutant(
        "exchanges continue while a batch is prepared",
        "protocol/batch.py",
        "return self.prepared is not None",
        "return False",
    ),
    Mutant(
        "a stray put takes the dots of a prepared batch",
        "protocol/peer.py",
        "        self.check_not_paused()\n        decision = ",
        "        decision = ",
    ),
    Mutant(
        "a new batch replaces a prepared one",
        "protocol/batch.py",
        " and self.prepared is None:",
        ":",
        pytest_run("tests/protocol/test_batch.py", "-k", "only_its_own"),
    ),
    Mutant(
        "a sub-batch is prepared after the discard",
        "protocol/batch.py",
        "if (batch := self.open(batch_id, 0)) is not None:",
        "if (batch := self.latest).batch_id == batch_id:",
    ),
    Mutant(
        "the log is replaced while a batch is prepared",
        "protocol/peer.py",
        "        if self.batches.prepared is not None:\n            return False\n",
        "",
    ),
    Mutant(
        "a running server keeps a discarded batch in its log",
        "protocol/peer.py",
        "self._log.discard_batch(self.model)",
        "pass",
    ),
    Mutant(
        "the truncation of a discarded batch is not synced",
        "storage.py",
        'if self._persistent or self._fsync != "never":',
        'if self._fsync != "never":',
    ),
    Mutant(
        "a failed truncation is ignored",
        "storage.py",
        "                log.sync()\n        except (StorageError, OSError):\n",
        "                log.sync()\n        except (StorageError, OSError):\n            return\n",
    ),
    Mutant(
        "a failed server keeps a discarded batch",
        "protocol/batch.py",
        "for server in (*losses, *unconfirmed):",
        "for server in unconfirmed:",
    ),
    Mutant(
        "a server that fails to discard keeps the batch",
        "protocol/batch.py",
        "for server in (*losses, *unconfirmed):",
        "for server in losses:",
    ),
    Mutant(
        "a client remembers a discarded batch",
        "protocol/batch.py",
        "calls.undo(client)",
        "pass",
        differential=aborted_batches("both_ways", 2),
    ),
    Mutant(
        "batch answers have no size limit",
        "protocol/peer.py",
        "if self.model.answer_bytes(operations) > self._batch_limit:",
        "if False:",
        pytest_run("tests/master/test_batching.py", "-k", "too_large"),
    ),
    Mutant(
        "misses shrink batches",
        "protocol/batch_planner.py",
        "if misses:",
        "if False:",
        pytest_run(ATOMIC, "-k", "run_alone"),
    ),
    Mutant(
        "the history invokes a discarded command twice",
        "console/script_runner.py",
        "steps[runner.history.in_flight :]",
        "steps",
        pytest_run(ATOMIC, "-k", "run_alone"),
    ),
    Mutant(
        "a death is reported at the first line of its batch",
        "control/supervisor.py",
        "member.state = State.POSTPONED",
        "pass",
        pytest_run(ATOMIC, "-k", "first_command"),
    ),
]
