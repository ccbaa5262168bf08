"""The directory given by --data-dir: the master's clock and the folders of all servers.

    DIR/lock             locked while a master uses the directory; holds the last run's incarnation offset
    DIR/clock            a decimal upper bound on all timestamps issued so far (see vector_clock.py)
    DIR/clock.part       the first bound, while it is being written
    DIR/clock.damaged-T  a corrupt clock file, set aside at time T
    DIR/discarded-ID-B   empty; server ID must cut batch B from its log (control/batches/discarded.py)
    DIR/hosts            a line `ID HOST` for each store on another machine; HOST is URL-encoded
    DIR/hosts.part       the next version of that file, while it is being written
    DIR/fingerprint-ID   identifies a remote store on a shared disk (control/remote/fingerprint.py)
    DIR/token-ID         its counterpart on the remote host
    DIR/lock-HOST        on a remote host: locked while the agent of HOST uses DIR
    DIR/server-ID/       the files of one server, described in storage.py

The owner of DIR is trusted with its content. Other users aren't, even if they can create files in it.

Restores and copies
-------------------
Any part of DIR may have been restored from a backup, or moved here from a copy that has been in use too. So no file can
tell what has been issued already, and two runs may start from identical files.

- Timestamps start above both DIR/clock and every store. They also skip a random few, so that two such runs are unlikely
  to issue the same ones while their clocks are ahead of the wall clock.
- An incarnation is a timestamp plus the run's *offset*, which is the last run's plus a large random step. The step
  makes incarnations unique. The last offset only keeps them in the order of their starts, for display.
"""

import errno
import glob
import os
import re
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from pathlib import Path
from random import randrange
from urllib.parse import quote, unquote

from base.formats.store_folder import as_storage_error, largest_timestamp
from base.formats.wal import MAGIC, StorageError
from base.system.files import IN_USE_REMEDY, Lock, make_folder, open_file, remove, sync_folder, write_synced

LARGEST_CLOCK = 1 << 60
"""The largest valid bound. Microseconds since 1970 reach it in the year 38,500."""

MAX_SKIP = 1 << 16
"""How many timestamps a run may skip. That is less time than a run takes, so the wall clock catches up."""

MAX_OFFSET_STEP = 1 << 36
"""Two runs that start from identical files have a chance of one in this many to give a server the same incarnation."""

OFFSET_LIMIT = 1 << 52
"""Where the offset wraps around. Until the year 2112, incarnations stay below 2**53, and so exact in JavaScript."""

_SERVER_FOLDER = re.compile("server-(0|[1-9][0-9]*)")
_STORE_FILE = re.compile(r"(log|snapshot)\.(0|[1-9][0-9]*)(\.part|\.damaged-.*)?")


class CorruptClockError(StorageError):
    """DIR/clock should hold a bound, but doesn't."""


class DataDirectory:
    """A data directory, which one master uses at a time."""

    def __init__(self, path: Path, random_below: Callable[[int], int] = randrange) -> None:
        """Create the directory if necessary, and lock it. Raises StorageError."""
        self.path = path
        self._random_below = random_below
        self._open()

    def _open(self) -> None:
        path = self.path
        with as_storage_error(path), ExitStack() as on_failure:
            make_folder(path, sync=True)
            self._identity = path.stat()
            self._lock = Lock(path / "lock")  # no FolderLock: the master forks, and users may run `flock DIR ./master`
            on_failure.callback(self.close)
            if not self._lock.acquire():
                raise StorageError(f"{path}: in use by another master; {IN_USE_REMEDY}")
            if self._is_lock_foreign():
                raise StorageError(f"{path / 'lock'}: not a Daadkvs lock file; move it, or use another directory")
            on_failure.pop_all()

    def reopen_if_removed(self) -> None:
        """Create and lock the directory again if it or its lock file was deleted or moved. Raises StorageError."""
        if not self._lock.is_at(self.path / "lock"):
            self.close()
            self._open()

    def _is_lock_foreign(self) -> bool:
        """Check whether DIR/lock is a user's file. Beside a clock or a store it is ours, even if it is corrupt."""
        if os.path.lexists(self.path / "clock") or any(self.path.glob("server-*")):
            return False
        try:
            int(self._lock.read() or 0)
        except ValueError:
            return True
        return False

    def close(self) -> None:
        """Unlock the directory. Calling this again does nothing."""
        self._lock.release()

    def is_gone(self) -> bool:
        """Check whether the directory has been deleted or moved, even if another one has taken its place.

        A pooled file system may give an intact directory a new inode number, so our lock file identifies it too.
        """
        try:
            return not (os.path.samestat(self._identity, self.path.stat()) or self._lock.is_at(self.path / "lock"))
        except OSError as error:
            return isinstance(error, FileNotFoundError | NotADirectoryError)

    def check_present(self) -> None:
        """Raise StorageError if the directory is gone. Nothing keeps another master from using its path then."""
        if self.is_gone():
            raise StorageError("this run has lost its lock")

    def next_incarnation_offset(self) -> int:
        """Choose the number that this run adds to a timestamp to get an incarnation."""
        try:
            last = int(self._lock.read())
        except OSError, ValueError:
            last = 0
        offset = (last + 1 + self._random_below(MAX_OFFSET_STEP)) % OFFSET_LIMIT
        self._lock.write(b"%020d\n" % offset)
        return offset

    def find_misplaced(self) -> list[Path]:
        """Return the files and folders with logs or snapshots that no server would read.

        This finds a backup that was unpacked one level too deep or too high, and copies under another name.
        """
        used: list[Path] = []
        unused: dict[Path, Path] = {}  # file -> the first part of its path that is wrong
        for pattern in ("server-*/*", "*/server-*/*", "log.*"):
            for name in glob.glob(pattern, root_dir=self.path):
                file, (first, *rest) = self.path / name, Path(name).parts
                if not rest or not _SERVER_FOLDER.fullmatch(first):
                    unused[file] = self.path / first
                elif not _STORE_FILE.fullmatch(rest[0]):
                    unused[file] = self.path / first / rest[0]
                else:
                    used.append(file)
        linked = {*map(os.path.realpath, used)} if unused else set()
        return sorted({unused[file] for file in unused if _has_records(file) and os.path.realpath(file) not in linked})

    # -- the clock -----------------------------------------------------------------------------------------

    def recover_clock(self, now: Callable[[], int], warn: Callable[[str], None]) -> int:
        """Return the bound that new timestamps must exceed. Raises StorageError.

        *now* returns the wall-clock time in microseconds. A corrupt clock file is reported to *warn*.
        """
        bound, unreadable = largest_timestamp(self.path)
        try:
            bound = max(bound, self.read_clock())
        except CorruptClockError as error:
            set_aside = "the file is set aside, and " if self.set_clock_aside(max(now(), bound + 1)) else ""
            missed = f" (except {', '.join(unreadable)}, which can't be read)" if unreadable else ""
            warn(f"{error}; {set_aside}timestamps continue above the largest one in all stores there{missed}")
        return bound + self._random_below(MAX_SKIP)

    def read_clock(self) -> int:
        """Return the reserved bound, or 0 for a new directory. Raises CorruptClockError, StorageError."""
        file = self.path / "clock"
        try:
            text = _read_text(file).strip()
            if not re.fullmatch("[0-9]{1,20}", text) or int(text) > LARGEST_CLOCK:
                raise ValueError
            return int(text)
        except FileNotFoundError:
            if any(self.path.glob("server-*/log.*")) or any(self.path.glob("server-*/snapshot.*")):
                raise CorruptClockError(f"{file}: missing, although there are stores") from None
            return 0
        except ValueError:
            raise CorruptClockError(f"{file}: not a valid timestamp") from None
        except OSError as error:
            kind = CorruptClockError if error.errno == errno.EIO else StorageError
            raise kind(f"{file}: {error.strerror}") from error

    def set_clock_aside(self, timestamp: int) -> bool:
        """Rename a corrupt clock file, and return whether there was one. Raises StorageError."""
        file = self.path / "clock"
        try:
            file.rename(file.with_name(f"clock.damaged-{timestamp}"))
            return True
        except FileNotFoundError:
            return False
        except OSError as error:
            raise StorageError(f"{file}: {error.strerror}") from error

    def write_clock(self, bound: int) -> None:
        """Durably reserve all timestamps up to *bound*. Raises StorageError.

        The number is overwritten in place, which works on a full disk. A torn write of only the leading digits can't
        lower a rising bound. The very first number is written to a temporary file and renamed.
        """
        self.check_present()
        file, part = self.path / "clock", self.path / "clock.part"
        number = b"%020d\n" % bound
        try:
            try:
                write_synced(file, os.O_WRONLY, number)
            except FileNotFoundError:
                try:
                    write_synced(part, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, number)
                    part.rename(file)
                except OSError:
                    remove(part)
                    raise
                sync_folder(self.path)
        except OSError as error:
            raise StorageError(f"{file}: {error.strerror}") from error

    # -- hosts ---------------------------------------------------------------------------------------------

    def read_hosts(self) -> dict[int, str]:
        """Return the host of each remote store, by server id. Raises StorageError."""
        file = self.path / "hosts"
        try:
            lines = _read_text(file).splitlines()
        except FileNotFoundError:
            return {}
        except OSError as error:
            raise StorageError(f"{file}: {error.strerror}") from error
        except ValueError as error:
            raise StorageError(f"{file}: invalid format") from error
        matches = [re.fullmatch(r"([0-9]{1,18}) (\S+)", line) for line in lines]
        if None in matches:
            raise StorageError(f"{file}: line {matches.index(None) + 1} is not of the form `ID HOST`")
        return {int(match[1]): unquote(match[2]) for match in matches if match}

    def write_hosts(self, hosts: Mapping[int, str]) -> None:
        """Durably record the host of each remote store. Raises StorageError."""
        file, part = self.path / "hosts", self.path / "hosts.part"
        text = "".join(f"{server} {quote(host, safe='')}\n" for server, host in sorted(hosts.items()))
        try:
            write_synced(part, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, text.encode("ascii"))
            part.rename(file)
            sync_folder(self.path)
        except OSError as error:
            remove(part)
            raise StorageError(f"{file}: {error.strerror}") from error


def _read_text(file: Path) -> str:
    """Read an ASCII file. Raises OSError or ValueError. An opener's descriptor is closed even if that is a folder's."""
    with open(file, encoding="ascii", opener=lambda _, flags: open_file(file, flags)) as opened:
        return opened.read()


def _has_records(file: Path) -> bool:
    """Check whether a file starts like a log or a snapshot."""
    try:
        if not file.is_file():
            return False
        with open(open_file(file, os.O_RDONLY), "rb") as opened:
            return opened.read(len(MAGIC)) == MAGIC
    except OSError:
        return False
