"""The directory given by --data-dir: the master's clock and the folders of all servers.

    DIR/lock             locked while a master uses the directory
    DIR/clock            a decimal upper bound on all timestamps issued so far (see vector_clock.py)
    DIR/clock.part       the first bound, while it is being written
    DIR/clock.damaged-T  a corrupt clock file, set aside at time T
    DIR/hosts            a line `ID HOST` for each store on another machine; HOST is URL-encoded
    DIR/hosts.part       the next version of that file, while it is being written
    DIR/fingerprint-ID   identifies a remote store on a shared disk (control/remote/fingerprint.py)
    DIR/token-ID         its counterpart on the remote host
    DIR/lock-HOST        on a remote host: locked while the agent of HOST uses DIR
    DIR/server-ID/       the files of one server, described in storage.py

If the clock is corrupt, or missing although there are stores, a new bound is found by reading every record of every
store. The owner of DIR is trusted with its content. Other users aren't, even if they can create files in it.
"""

from __future__ import annotations

import errno
import os
import re
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from urllib.parse import quote, unquote

from formats.delta import largest_number_in
from formats.files import Lock, make_folder, open_file, remove, sync, sync_folder, write_all
from formats.wal import Scan, StorageError, printable

LARGEST_CLOCK = 1 << 60
"""The largest valid bound. Microseconds since 1970 reach it in the year 38,500."""


class CorruptClockError(StorageError):
    """DIR/clock should hold a bound, but doesn't."""


class DataDirectory:
    """A data directory, which one master uses at a time."""

    def __init__(self, path: Path) -> None:
        """Create the directory if necessary, and lock it. Raises StorageError."""
        self.path = path
        try:
            make_folder(path, sync=True)
            self._lock = Lock(path / "lock")
            if not self._lock.acquire():
                raise StorageError(f"{path}: in use by another master")
        except OSError as error:
            raise StorageError(f"{error.filename or path}: {error.strerror}") from error

    def recover_clock(self, now: Callable[[], int], warn: Callable[[str], None]) -> int:
        """Return the bound that new timestamps must exceed, rebuilding it if necessary. Raises StorageError.

        *now* returns the wall-clock time in microseconds. Corruption is reported to *warn*.
        """
        try:
            return self.read_clock()
        except CorruptClockError as error:
            bound, unreadable = self.find_bound(largest_number_in)
            set_aside = "the file is set aside, and " if self.set_clock_aside(max(now(), bound + 1)) else ""
            missed = f" (except {', '.join(unreadable)}, which can't be read)" if unreadable else ""
            warn(f"{error}; {set_aside}timestamps continue above the largest one in all stores there{missed}")
            return bound

    def read_clock(self) -> int:
        """Return the reserved bound, or 0 for a new directory. Raises CorruptClockError, StorageError."""
        file = self.path / "clock"
        try:
            with open(open_file(file, os.O_RDONLY), encoding="ascii") as opened:
                text = opened.read().strip()
            if not re.fullmatch("[0-9]{1,20}", text) or int(text) > LARGEST_CLOCK:
                raise ValueError
            return int(text)
        except FileNotFoundError:
            if any(self._store_files()):
                raise CorruptClockError(f"{file}: missing, although there are stores") from None
            return 0
        except ValueError:
            raise CorruptClockError(f"{file}: not a valid timestamp") from None
        except OSError as error:
            kind = CorruptClockError if error.errno == errno.EIO else StorageError
            raise kind(f"{file}: {error.strerror}") from error

    def find_bound(self, largest_in: Callable[[bytes], int]) -> tuple[int, list[str]]:
        """Scan all stores, and return their largest clock value and the unreadable files.

        *largest_in* finds that value in one delta, and may raise ValueError or TypeError.
        """
        bound, unreadable = 0, []
        for path in self._store_files():
            try:
                bound = max(bound, Scan(path, 0).largest_number(largest_in))
            except (OSError, StorageError, ValueError, TypeError):
                unreadable.append(printable(str(path)))
        return bound, unreadable

    def _store_files(self) -> Iterator[Path]:
        """Yield all logs and snapshots, including those that are incomplete or set aside."""
        for pattern in ("server-*/log.*", "server-*/snapshot.*"):
            yield from self.path.glob(pattern)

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
        lower it. The very first number is written to a temporary file and renamed.
        """
        file, part = self.path / "clock", self.path / "clock.part"
        number = b"%020d\n" % bound
        try:
            try:
                _write(file, os.O_WRONLY, number)
            except FileNotFoundError:
                try:
                    _write(part, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, number)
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
            with open(open_file(file, os.O_RDONLY), encoding="ascii") as opened:
                lines = opened.read().splitlines()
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
            _write(part, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, text.encode("ascii"))
            part.rename(file)
            sync_folder(self.path)
        except OSError as error:
            remove(part)
            raise StorageError(f"{file}: {error.strerror}") from error


def _write(file: Path, flags: int, content: bytes) -> None:
    fd = open_file(file, flags)
    try:
        write_all(fd, content, 0)
        sync(fd)
    finally:
        os.close(fd)
