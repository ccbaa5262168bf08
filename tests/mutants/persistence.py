"""Mutants of restores and copies of a data directory, of syncs, and of the end of a run."""

from mutants.mutant import Mutant, fails, hangs, violates

MUTANTS = [
    Mutant(
        "a restored directory repeats its incarnations",
        "control/data_directory.py",
        "last + 1 + self._random_below(MAX_OFFSET_STEP)",
        "last + 1",
        violates("names both"),
    ),
    Mutant(
        "a restored clock is trusted",
        "control/data_directory.py",
        "bound = max(bound, self.read_clock())",
        "bound = self.read_clock()",
        violates("but an earlier one stored"),
    ),
    Mutant(
        "records after the last timestamp record are ignored",
        "base/formats/store_folder.py",
        "max([timestamp, *map(largest_timestamp_in, scan.deltas(index))])",
        "timestamp",
        violates("but an earlier one stored"),
    ),
    Mutant(
        "an incarnation is a timestamp",
        "control/launcher.py",
        " + self._incarnation_offset",
        "",
        fails(
            "control/test_restores.py::test_incarnations_ascend_but_are_not_timestamps",
            'assert started[1] > int((tmp_path / "clock").read_text())',
        ),
    ),
    Mutant(
        "two copies issue the same timestamps",
        "control/data_directory.py",
        "bound + self._random_below(MAX_SKIP)",
        "bound",
        fails(
            "control/test_data_directory.py::test_copies_start_differently",
            "assert len({copy.recover_clock(lambda: 0, pytest.fail) for copy in copies}) > len(copies) // 2",
        ),
    ),
    Mutant(
        "the reservation is kept at the exit",
        "control/cluster.py",
        "self._clock.release()",
        "pass",
        fails(
            "control/test_restores.py::test_exit_gives_back_the_reservation",
            'assert int((tmp_path / "clock").read_text()) <= time.time_ns() // 1000',
        ),
    ),
    Mutant(
        "a log records its largest timestamp only once",
        "storage.py",
        " or log.size - offset >= TIMESTAMP_BYTES",
        "",
        fails(
            "storage/test_largest_timestamp.py::test_only_the_end_is_read",
            "assert bytes_read(tmp_path, monkeypatch) < 100_000",
        ),
    ),
    Mutant(
        "a batch is acknowledged before it is synced",
        "storage.py",
        'self._fsync == "always"',
        'self._fsync == "always" and batch is None',
        fails(
            "storage/test_power_loss.py::test_always_keeps_acknowledged_writes",
            "assert restarted.state() in replica.states[number : number + 2]",
        ),
    ),
    Mutant(
        "the sync thread ends after its first sync",
        "server.py",
        "self._log.storage.sync()",
        "return self._log.storage.sync()",
        hangs("control/test_fsync.py::test_interval_keeps_syncing", "still waiting for the sync of the batch"),
    ),
    Mutant(
        "a log is continued after the watchdog's fsync has failed",
        "server.py",
        ", options.rewrite_store",
        "",
        fails("control/test_failed_sync.py::test_crash", "assert names(folder) == REWRITTEN"),
    ),
    Mutant(
        "the last puts are not synced",
        "base/formats/store_folder.py",
        "may delete the older ones\n            sync_path(path)",
        "may delete the older ones\n            pass",
        fails(
            "storage/test_power_loss.py::test_interval_keeps_all_after_the_last_sync",
            "assert recover(image).state() == replica.state()",
        ),
    ),
    Mutant(
        "a deleted log acknowledges puts",
        "storage.py",
        "self._persistent and self._generations.log.is_detached()",
        "False",
        fails(
            "control/test_restores.py::test_deleted_folder",
            'assert master.do("put 5 b v\\nget 5 a") == (b"a:v\\n", [refused])',
        ),
    ),
    Mutant(
        "a log before an empty one may not be torn",
        "storage.py",
        "elif scan.records or scan.corruptions:",
        "else:",
        fails(
            "storage/test_upgrade.py::test_crash_at_any_moment_of_the_upgrade[4a4d5ae-server-0-torn]",
            "assert (restarted.corruptions, restarted.state()) == ([], expected)",
        ),
    ),
    Mutant(
        "a new header counts the torn record of the previous log",
        "storage.py",
        "{scan.path: scan.end for",
        "{scan.path: scan.size for",
        fails(
            "storage/test_upgrade.py::test_two_kills_during_the_upgrade[4a4d5ae-server-0]",
            "assert (restarted.corruptions, restarted.state()) == ([], expected)",
        ),
    ),
    Mutant(
        "a stray file counts as a generation",
        "base/formats/store_folder.py",
        ".generation == number:",
        ".generation is not None:",
        fails(
            "storage/test_corruption.py::test_stray_files[log.20260131-True]",
            "assert sorted(recovered.corruptions) == [",
        ),
    ),
    Mutant(
        "an obsolete file is deleted because of its number",
        "storage.py",
        "if not all(map(source.covers, scan.deltas())):",
        "if False:",
        fails(
            "storage/test_returned_files.py::test_file_with_other_writes_is_set_aside[log.0-early]",
            "assert set_aside(folder) == taken",
        ),
    ),
    Mutant(
        "every obsolete file is set aside",
        "storage.py",
        "if not all(map(source.covers, scan.deltas())):",
        "if True:",
        fails("storage/test_returned_files.py::test_old_backup_is_deleted_silently", "assert (restarted.warnings, "),
    ),
    Mutant(
        "a file is deleted before its resent writes are synced",
        "storage.py",
        "            self._log.sync()\n",
        "            if self._durable:\n                self._log.sync()\n",
        fails(
            "storage/test_returned_files.py::test_resent_writes_are_synced_before_their_file_is_deleted",
            'assert b"late" in restarted.store()',
        ),
    ),
    Mutant(
        "compaction deletes files that it has not read",
        "storage.py",
        "            self._delete(path)\n\n    def _check",
        "            self._delete(path)\n        [*map(remove, list_files(self._folder).obsolete)]\n\n    def _check",
        fails(
            "storage/test_returned_files.py::test_compaction_deletes_only_its_own_files[log.0]",
            "assert files(folder).keys() ==",
        ),
    ),
    Mutant(
        "a snapshot overwrites a file that has returned",
        "storage.py",
        "self._claim(path)\n            part.rename",
        "self._own_files.add(path)\n            part.rename",
        fails(
            "storage/test_returned_files.py::test_file_returns_while_its_namesake_is_written",
            "assert (set_aside(restarted.folder), ",
        ),
    ),
    Mutant(
        "the leftover of a failed compaction blocks the next",
        "storage.py",
        "path not in self._own_files and ",
        "",
        fails("storage/test_returned_files.py::test_own_leftovers_do_not_block_compaction[log.1]", "was not reached"),
    ),
    Mutant(
        "only the lock file protects a store",
        "storage.py",
        "(FolderLock if persistent else Lock)",
        "Lock",
        fails("storage/test_folder_lock.py::test_second_server_is_refused[deleted]", "assert run_python("),
    ),
    Mutant(
        "the folder's lock replaces the record lock",
        "base/system/files.py",
        "return super()._try_acquire()",
        "return True",
        fails("storage/test_folder_lock.py::test_record_lock_is_held_too", "assert run_python("),
    ),
    Mutant(
        "a folder that can't be locked counts as in use",
        "base/system/files.py",
        "pass  # not every file system can lock a folder",
        "return False",
        fails("storage/test_folder_lock.py::test_file_system_without_folder_locks[EBADF]", "in use by another"),
    ),
]
