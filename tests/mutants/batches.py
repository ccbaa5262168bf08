"""Mutants of batches: preparing, committing and discarding them, and choosing their size."""

from mutants.mutant import Mutant, fails, violates

MUTANTS = [
    Mutant(
        "a batched get misses an earlier put",
        "model.py",
        "last_puts.get(key) or self.get(key)",
        "self.get(key)",
        violates(", not Value"),
    ),
    Mutant(
        "batch output is ordered by client",
        "node/protocol/batch.py",
        "for client, key in self._gets for chunk",
        "for client, key in sorted(self._gets) for chunk",
        fails("master/test_transcripts.py::test_transcript[batches-print-in-script-order]", "assert actual == lines"),
    ),
    Mutant(
        "batch size ignores values",
        "node/protocol/batch.py",
        "            self.bytes += len(value)\n",
        "            pass\n",
        fails(
            "node/protocol/test_batch.py::test_size_counts_keys_and_values",
            "assert (batch.size, batch.bytes) == (2, 17)",
        ),
    ),
    Mutant(
        "batch tokens go to the wrong keys",
        "node/protocol/batch.py",
        "self._session.receive(self._keys,",
        "self._session.receive(self._keys[::-1],",
        violates(", not NoValue"),
    ),
    Mutant(
        "batch timestamps are counted per client",
        "node/protocol/batch.py",
        "[first_timestamp + position for position in sub_batch.positions]",
        "[first_timestamp + position for position in range(len(sub_batch.positions))]",
        violates("was issued with the timestamp"),
    ),
    Mutant(
        "batch timestamps are reissued",
        "control/hybrid_clock.py",
        "self._last = last",
        "self._last = first",
        violates("the clock has issued"),
    ),
    Mutant(
        "cutting a batch leaves it in the log",
        "base/formats/store_folder.py",
        "os.truncate(last.path, offset)",
        "pass",
        violates("which nobody has written"),
    ),
    Mutant(
        "a batch commits although a get missed",
        "node/protocol/batch.py",
        "if is_prepared and not misses:",
        "if is_prepared:",
        violates("did not fail over to"),
        differential=fails(
            "master/test_vector_clocks.py::test_random_scripts[2-batched]",
            'assert (done.stdout.decode().splitlines(), done.stderr) == (world.printed, "")',
        ),
    ),
    Mutant(
        "a prepared batch is applied at once",
        "node/protocol/peer.py",
        "        batch.replies = {",
        "        self.model.commit(decision)\n        batch.replies = {",
        violates("which nobody has written"),
        differential=fails(
            "master/test_aborted_batches.py::test_random_scripts_match_both_ways", "assert wrong == []", "--seeds=2"
        ),
    ),
    Mutant(
        "a committed batch is not applied",
        "node/protocol/peer.py",
        "        self._apply(decision, now)\n        self.batches.prepared = None\n",
        "        self.batches.prepared = None\n",
        violates("but has heard of"),
    ),
    Mutant(
        "exchanges continue while a batch is prepared",
        "node/protocol/batch.py",
        "return self.prepared is not None",
        "return False",
        violates("but has heard of"),
    ),
    Mutant(
        "a stray put takes the dots of a prepared batch",
        "node/protocol/peer.py",
        "        self.check_not_paused()\n        decision = ",
        "        decision = ",
        violates(", not Value"),
    ),
    Mutant(
        "a new batch replaces a prepared one",
        "node/protocol/batch.py",
        " and self.prepared is None:",
        ":",
        fails(
            "node/protocol/test_batch.py::test_only_its_own_commit_or_discard_ends_a_batch",
            "assert peer.batches.open(6, 1) is None",
        ),
    ),
    Mutant(
        "a sub-batch is prepared after the discard",
        "node/protocol/batch.py",
        "if (batch := self.open(batch_id, 0)) is not None:",
        "if (batch := self.latest).batch_id == batch_id:",
        violates("are still prepared after the batch"),
    ),
    Mutant(
        "the log is replaced while a batch is prepared",
        "node/protocol/peer.py",
        "        if self.batches.prepared is not None:\n            return False\n",
        "",
        violates("has come back with"),
    ),
    Mutant(
        "a running server keeps a discarded batch in its log",
        "node/protocol/peer.py",
        "self._log.discard_batch(self.model)",
        "pass",
        violates("which nobody has written"),
    ),
    Mutant(
        "the truncation of a discarded batch is not synced",
        "storage.py",
        'if self._persistent or self._fsync != "never":',
        'if self._fsync != "never":',
        violates("which nobody has written"),
    ),
    Mutant(
        "a failed truncation is ignored",
        "storage.py",
        "                log.sync()\n        except (StorageError, OSError):\n",
        "                log.sync()\n        except (StorageError, OSError):\n            return\n",
        violates("which nobody has written"),
    ),
    Mutant(
        "a failed server keeps a discarded batch",
        "node/protocol/batch.py",
        "for server in (*losses, *unconfirmed):",
        "for server in unconfirmed:",
        violates("which nobody has written"),
    ),
    Mutant(
        "a server that fails to discard keeps the batch",
        "node/protocol/batch.py",
        "for server in (*losses, *unconfirmed):",
        "for server in losses:",
        violates("which nobody has written"),
    ),
    Mutant(
        "a client remembers a discarded batch",
        "node/protocol/batch.py",
        "calls.undo(client)",
        "pass",
        violates("a discarded batch has changed the session of"),
        differential=fails(
            "master/test_aborted_batches.py::test_random_scripts_match_both_ways", "assert wrong == []", "--seeds=2"
        ),
    ),
    Mutant(
        "batch answers have no size limit",
        "node/protocol/peer.py",
        "if sum(map(reply_bytes, decision.replies.values())) > self._batch_limit:",
        "if False:",
        fails(
            "master/test_batching.py::test_answers_too_large_for_batch",
            'assert (result.stderr, result.status) == ("", 0)',
        ),
    ),
    Mutant(
        "misses shrink batches",
        "node/protocol/batch_planner.py",
        "if misses:",
        "if False:",
        fails(
            "master/test_atomic_batches.py::test_only_gets_that_fail_over_run_alone",
            'assert (events["failover"], events["group"], events["command"]) == (1, 1 + 5,',
        ),
    ),
    Mutant(
        "the history invokes a discarded command twice",
        "control/console/runners/script_runner.py",
        "steps[runner.history.in_flight :]",
        "steps",
        fails(
            "master/test_atomic_batches.py::test_only_gets_that_fail_over_run_alone",
            'assert Counter(entry["type"] for entry in entries) == {"invoke": commands, "ok": commands}',
        ),
    ),
    Mutant(
        "a death is reported at the first line of its batch",
        "control/supervisor.py",
        "member.state = State.POSTPONED",
        "pass",
        fails(
            "master/test_atomic_batches.py::test_death_is_reported_by_first_command_that_uses_the_process[1-server 1]",
            'assert output.errors[0] == "get: " + timed_out(frozen, waited)',
        ),
    ),
    Mutant(
        "recovery keeps a recorded batch",
        "server.py",
        "storage.recover(options.discarded_batches)",
        "storage.recover()",
        fails("control/test_discard_records.py::test_record_waits_for_its_server", "assert store(data) == OLD"),
    ),
    Mutant(
        "a stale record cuts a committed batch",
        "base/formats/wal.py",
        " and self._batch_number(last) in batches",
        "",
        fails(
            "control/test_discard_records.py::TestRuns::test_record_outlives_the_cut[stale]",
            "assert store(data) == expected",
        ),
    ),
]
