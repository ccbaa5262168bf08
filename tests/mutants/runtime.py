"""Mutants of storage, RPC and failure detection."""

from mutants.mutant import Mutant, pytest_run

MUTANTS = [
    Mutant(
        "a group that was lost with its server comes back with it",
        "storage.py",
        "                os.truncate(newest, offset)",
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
        "if zlib.crc32(payload) == payload_crc:",
        "if payload:",
        pytest_run("tests/formats/test_wal.py", "-k", "flipped"),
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
        "if self._had_header(generation, files):",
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
        "self._syncs_snapshots = durable or kept",
        "self._syncs_snapshots = durable",
        pytest_run("tests/storage/test_power_loss.py", "-k", "compaction_loses"),
    ),
    Mutant(
        "what is left of a long torn record stays behind a short one",
        "formats/wal.py",
        "self._dirty_tail = os.fstat(self._fd).st_size > size",
        "self._dirty_tail = False",
        pytest_run("tests/formats/test_wal.py", "-k", "long_torn"),
    ),
    Mutant(
        "a server that has no descriptor left takes no connection any more",
        "rpc/connection.py",
        "_NO_ROOM = (errno.ECONNABORTED, errno.EMFILE, errno.ENFILE,",
        "_NO_ROOM = (errno.ECONNABORTED,",
        pytest_run("tests/control/test_failures.py", "-k", "without_descriptors_makes"),
    ),
    Mutant(
        "what a client is told and doesn't answer for is left unread",
        "control/supervisor.py",
        "client.remote.tell(name, *args)",
        "client.remote.send(name, *args)",
        pytest_run("tests/control/test_failures.py", "-k", "asked_nothing"),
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
