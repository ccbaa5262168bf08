"""Mutants of storage, RPC and failure detection."""

from mutants.mutant import Mutant, fails, hangs, violates

MUTANTS = [
    Mutant(
        "a torn record is not truncated",
        "storage.py",
        "log_size = scans[-1].end if scans else 0",
        "log_size = scans[-1].size if scans else 0",
        violates("reports corruption in intact files"),
    ),
    Mutant(
        "record checksums are ignored",
        "base/formats/wal.py",
        "if zlib.crc32(payload) == payload_crc:",
        "if payload:",
        fails("base/formats/test_wal.py::test_flipped_byte_in_log[False]", "assert recovered.corruptions"),
    ),
    Mutant(
        "the old log is deleted before the snapshot is complete",
        "storage.py",
        "            self._switch_to(self._new_log())",
        "            new = self._new_log()\n            self.log.discard()\n            self._switch_to(new)",
        violates("reports corruption in intact files"),
    ),
    Mutant(
        "a snapshot is renamed before it is synced",
        "storage.py",
        "                if self._syncs_snapshots:\n                    file.sync()\n            self._claim(path)",
        "            self._claim(path)",
        fails(
            "storage/test_power_loss.py::test_compaction_loses_no_flushed_data[inline]",
            "assert isinstance(held, Write)",
        ),
    ),
    Mutant(
        "appends wait for the snapshot",
        "storage.py",
        "executor = self._start_executor() if self._start_executor is not None else None",
        "executor = None",
        fails(
            "storage/test_compaction.py::test_no_append_waits_for_compaction",
            "assert threading.get_ident() != appending, path",
        ),
    ),
    Mutant(
        "an emptied log is treated as new",
        "storage.py",
        "if self._had_header(generation, files):",
        "if False:",
        fails(
            "storage/test_corruption.py::test_truncated_first_header[0]",
            "assert len(restarted.corruptions) == expected",
        ),
    ),
    Mutant(
        "a log is reused after a failed fsync",
        "storage.py",
        "        self.renew(source)\n",
        "        self._generations.log.failure = None\n",
        fails(
            "storage/test_power_loss.py::test_failing_syncs_lose_nothing",
            "assert held.version >= write.version",
        ),
    ),
    Mutant(
        "another server's log is accepted",
        "base/formats/wal.py",
        "        elif self.lineage not in (None, lineage):",
        "        elif False:",
        fails(
            "storage/test_corruption.py::test_files_swapped_between_servers[log]",
            'assert recovered.corruptions == [f"{folder}/log.{generation}: offset 0: the file belongs to',
        ),
    ),
    Mutant(
        "old files are deleted before the snapshot is synced",
        "storage.py",
        "self._syncs_snapshots = durable or persistent",
        "self._syncs_snapshots = durable",
        fails(
            "storage/test_power_loss.py::test_compaction_loses_no_flushed_data[inline]",
            "assert isinstance(held, Write)",
        ),
    ),
    Mutant(
        "the tail of a long torn record survives a short append",
        "base/formats/wal.py",
        "self._dirty_tail = os.fstat(self._fd).st_size > size",
        "self._dirty_tail = False",
        fails("base/formats/test_wal.py::test_long_torn_record_is_removed", "assert last.corruptions == []"),
    ),
    Mutant(
        "a server stops accepting when it runs out of descriptors",
        "base/rpc/listener.py",
        "_RETRY_ACCEPT = (errno.ECONNABORTED, errno.EMFILE, errno.ENFILE,",
        "_RETRY_ACCEPT = (errno.ECONNABORTED,",
        fails(
            "control/test_failures.py::test_accept_recovers_from_descriptor_limit",
            'assert master.do() == (b"k:v\\nk:v\\n", [])',
        ),
    ),
    Mutant(
        "answers to notifications are never read",
        "base/rpc/transport.py",
        "        self.read_answers()\n",
        "",
        hangs(
            "base/rpc/test_transport.py::test_notifications_never_block_the_peer", "AssertionError: the peer is blocked"
        ),
    ),
    Mutant(
        "answers are not delayed",
        "node/delayed_calls.py",
        "    yield from _transmit(channels.answers,",
        "    _transmit(channels.answers,",
        fails(
            "node/test_delayed_calls.py::test_equal_seeds_lose_equal_messages",
            'assert sum(name == "delayed" for name, _ in first) == 32',
        ),
    ),
    Mutant(
        "a put's lost message is not retransmitted",
        "node/delayed_calls.py",
        "        if not retransmit:\n",
        "        if True:\n",
        fails(
            "node/test_delayed_calls.py::test_equal_seeds_lose_equal_messages",
            'assert sum(name == "delayed" for name, _ in first) == 32',
        ),
    ),
    Mutant(
        "an interrupted compaction is not finished",
        "storage.py",
        "if (plan.compaction_unfinished and not rewrite) or ",
        "if ",
        fails("storage/test_compaction.py::test_short_runs_finish_compaction", "assert len(contents) <= 4"),
    ),
    Mutant(
        "the compaction threshold ignores the incoming record",
        "storage.py",
        "self.total_bytes() + incoming >=",
        "self.total_bytes() >=",
        fails(
            "storage/test_compaction.py::test_batches_do_not_overshoot_threshold",
            "assert sum(map(len, files(replica.folder).values())) < 1.5 * replica.model.live_bytes +",
        ),
    ),
    Mutant(
        "a pause counts against timeouts",
        "base/system/deadline.py",
        "step if was_paused else elapsed",
        "elapsed",
        fails("base/system/test_deadline.py::test_pause_does_not_count", "assert deadline.remaining > 0.15"),
    ),
    Mutant(
        "waiting for a CPU counts against timeouts",
        "base/rpc/fair_deadline.py",
        "            if is_runnable:",
        "            if False:",
        fails(
            "base/rpc/test_fair_deadline.py::test_starved_process_keeps_its_time[True]",
            "assert steps_until_expiry(*waiting_for_it, pid, limit=2 * STEPS) == 2 * STEPS",
        ),
    ),
    Mutant(
        "a stopped run leaves part of a batch",
        "control/batches/coordinator.py",
        "if self._unfinished is not None:",
        "if False:",
        fails(
            "master/test_atomic_batches.py::test_stopped_run_leaves_no_part_of_a_batch[2]",
            'assert run(script, "--data-dir", str(tmp_path)) == (b"before:v\\n", "", 0)',
        ),
    ),
]
