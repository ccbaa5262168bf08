"""What `cleanup` does: it finds the processes and temporary files of this user's runs, and ends and removes them.

May live here: finding what is left, ending and removing it. May not: how runs name and mark what belongs to them
(control/run_directory.py), and anything that is not part of Python itself: this must work where nothing is installed.

A master is recognized by its command line: Python running the master.py of this checkout, or its `daadkvs`. A run is
recognized by its directory, /tmp/daadkvs-UID-HASH-…, where HASH is a hash of the path of this checkout. The directory
counts only if it belongs to this user, nobody else can enter it, and it is not a link. Its file `owner` names the
master and the session of the other processes, whose current directory it is.

With an engine, the processes on other hosts end by themselves when their master has ended. A host that can't be reached
is named, since nobody can tell what is left there.

Other users may make folders with such names, and replace what is at a path at any moment. So a folder is opened first
and examined then, and everything is removed below the descriptor that was examined; in the end, only an empty folder
is removed by its name. A process is examined once more at the moment when it is killed.

Where the system does not tell which folder is the current one of a process (on macOS), a run's processes are those of
the session that its spawner leads, and masters without a run are found if their command lines have a whole path.
"""

from __future__ import annotations

import os
import re
import shutil
import socket
import stat
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from control import run_directory
from control.run_directory import Agent, Owner, Process
from rpc import process_table

MASTER = Path(__file__).resolve().parent.parent / "master.py"

BEGINNING_SECONDS = 60.0
"""How old a run directory without a note must be for its run to count as one that will never begin."""

KILL_TIMEOUT_SECONDS = 10.0
"""How long a killed process may take to end; one that waits for a broken disk may never end."""


def _write(fd: int, text: str) -> None:
    """Write a text; if nobody reads it, cleaning up goes on all the same."""
    try:
        os.write(fd, text.encode("utf-8", "surrogateescape"))
    except OSError:
        pass


def _line(text: str) -> str:
    """Return the text as one line, whatever a file name in it may hold."""
    return "".join(f"\\x{ord(c):02x}" if c < " " else c for c in text) + "\n"


class _Run(NamedTuple):
    """A run directory that has been examined.

    If it was removed already, *parent* is None and *name* is empty.
    """

    folder: int
    parent: int | None
    name: str
    path: str


class Cleanup:
    """One call of `cleanup`."""

    def __init__(self, orphans_only: bool, commands: Collection[str] = (), others: Collection[str] = ()) -> None:
        """*commands*: the files that are `daadkvs`. *others*: those of its subcommands that are not masters."""
        self._orphans_only = orphans_only
        self._commands = commands
        self._others = others
        self.failed = False

    def run(self) -> None:
        """End and remove what is left of runs."""
        agents = _agents(self._orphans_only)  # first, since the directory of a run goes with its master
        if not self._orphans_only:
            spawners = _spawners()
            self._end("master", lambda pid, words: _is_master(pid, words, spawners, self._commands, self._others))
        for run in _runs():
            try:
                self._end_run(run)
            except OSError as error:
                self._fail(f"{error.filename or run.path}: {error.strerror}")
        for agent in agents:
            self._ask_after(agent)

    def _ask_after(self, agent: Agent) -> None:
        """Say so if the host of an agent can't be reached."""
        try:
            socket.create_connection((agent.ip, agent.port), agent.host_timeout).close()
        except ConnectionRefusedError:
            pass  # by the host itself
        except OSError:
            ends = f"what is left there ends by itself {agent.host_timeout:g} s after it was cut off"
            self._fail(f"host {agent.host} can't be reached; {ends}")

    def _fail(self, text: str) -> None:
        self.failed = True
        _write(2, _line(f"error: {text}"))

    def _end_run(self, run: _Run) -> None:
        owner = run_directory.read_owner(run.folder)
        if self._orphans_only:
            if _has_master(run, owner):
                return
        elif owner is not None:
            self._end("master", lambda pid, _: _is(pid, owner.master))
        if not _is_left(run):
            self._fail(f"{run.path}: its master cannot be ended from here; perhaps it runs in another container")
            return
        while self._end("process", lambda pid, words: _is_of(pid, words, run, owner)):
            pass  # again, since they may have started others meanwhile
        if run.parent is not None:
            self._remove(run, run.parent, owner)

    def _end(self, what: str, is_meant: Callable[[int, list[str]], bool]) -> int:
        """Kill those processes of this user that are meant, by id and command line; returns how many have ended."""

        def is_still_meant(pid: int) -> bool:
            return any(is_meant(pid, words) for words in _ours(pid).values())

        ended = 0
        for pid, words in _ours().items():
            if not (is_meant(pid, words) and is_still_meant(pid)):
                continue  # it may have ended with one that was killed before
            if process_table.kill(pid, KILL_TIMEOUT_SECONDS, is_still_meant):
                _write(1, _line(f"ended {what} {pid}"))
                ended += 1
            else:
                self._fail(f"{what} {pid} was killed, but does not end")
        return ended

    def _remove(self, run: _Run, parent: int, owner: Owner | None) -> None:
        if owner is not None and owner.stores_in is not None:
            self._remove_stores(owner.stores_in, run_directory.stores_prefix(run.name))
        _empty(run.folder)
        try:
            os.rmdir(run.name, dir_fd=parent)
        except FileNotFoundError:
            return  # the run itself has removed it
        _write(1, _line(f"removed {run.path}"))

    def _remove_stores(self, base: str, prefix: str) -> None:
        try:
            parent = os.open(base, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        except OSError:
            return  # gone as a whole
        with _closing(parent):
            for name in os.listdir(parent):
                if not name.startswith(prefix):
                    continue
                try:
                    folder = run_directory.open_private(name, parent)
                except OSError:
                    continue  # somebody else's, or gone
                with _closing(folder):
                    if "owner" not in os.listdir(folder):  # a run directory, whatever it is called
                        _empty(folder)
                        os.rmdir(name, dir_fd=parent)


@contextmanager
def _closing(fd: int) -> Iterator[None]:
    try:
        yield
    finally:
        os.close(fd)


def _empty(folder: int) -> None:
    """Remove all that is in the folder with this descriptor. Raises OSError, unless somebody else was faster."""
    for name in os.listdir(folder):
        try:
            if stat.S_ISDIR(os.lstat(name, dir_fd=folder).st_mode):
                shutil.rmtree(name, dir_fd=folder)  # follows no links
            else:
                os.unlink(name, dir_fd=folder)
        except FileNotFoundError:
            pass


# -- runs ----------------------------------------------------------------------------------------------------------


def _runs() -> Iterator[_Run]:
    """Find all run directories of this user and this checkout."""
    paths, removed = _paths()
    for path in sorted(paths):
        base, name = os.path.split(path)
        try:
            parent = os.open(base, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        except OSError:
            continue
        with _closing(parent):
            try:
                folder = run_directory.open_private(name, parent)
            except OSError:
                continue  # somebody else's, or gone
            with _closing(folder):
                yield _Run(folder, parent, name, path)
    for pid, current in removed.items():
        try:
            folder = os.open(current, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        except OSError:
            continue
        with _closing(folder):
            if os.fstat(folder).st_uid == os.geteuid():
                yield _Run(folder, None, "", f"the directory of process {pid}, which has been removed")


def _agents(orphans_only: bool) -> list[Agent]:
    """The agents on other hosts of the runs that are to be ended; of each host the last."""
    found = {}
    for run in _runs():
        owner = run_directory.read_owner(run.folder)
        if owner is not None and not (orphans_only and _has_master(run, owner)):
            found.update({(run.path, agent.host): agent for agent in owner.agents})
    return list(found.values())


def _spawners() -> set[int]:
    """The processes that lead the sessions of runs: what is in there is no master."""
    owners = (run_directory.read_owner(run.folder) for run in _runs())
    found = [owner.spawner for owner in owners if owner is not None and owner.spawner is not None]
    return {spawner.pid for spawner in found if _is(spawner.pid, spawner)}


def _paths() -> tuple[set[str], dict[int, str]]:
    """Return where run directories may be, and what leads to those that were removed, by a process that is in there."""
    paths = set()
    for base in run_directory.places():
        try:
            paths |= {os.path.join(base, name) for name in os.listdir(base) if run_directory.holds_run(name)}
        except OSError:
            pass
    removed = {}
    for pid in _ours():
        current = process_table.working_directory(pid)
        try:
            path = os.readlink(current) if current else ""
        except OSError:
            continue
        if run_directory.holds_run(os.path.basename(path)):
            paths.add(path)
        elif run_directory.holds_run(os.path.basename(path.removesuffix(" (deleted)"))):
            removed[pid] = current or ""
    return paths, removed


def _has_master(run: _Run, owner: Owner | None) -> bool:
    """Whether a run has a master, or may be about to begin."""
    if run_directory.is_in_use(run.folder):
        return True
    if owner is not None:
        return any(_is(pid, owner.master) for pid in _ours(owner.master.pid))
    return run.parent is not None and time.time() - os.fstat(run.folder).st_mtime < BEGINNING_SECONDS


def _is_left(run: _Run) -> bool:
    """Whether the master has ended. A process that was just being forked may hold its lock a moment longer."""
    for _ in range(50):
        if not run_directory.is_in_use(run.folder):
            return True
        time.sleep(0.02)
    return False


# -- processes -----------------------------------------------------------------------------------------------------


def _ours(*pids: int) -> dict[int, list[str]]:
    """This user's processes, or those of *pids* among them, with the words of their command lines."""
    return process_table.commands(*pids, user=os.geteuid())


def _is(pid: int, meant: Process) -> bool:
    return pid == meant.pid and run_directory.process(pid) == meant


def _is_of(pid: int, words: list[str], run: _Run, owner: Owner | None) -> bool:
    """Whether a process belongs to a run, but is not its master."""
    spawner = owner and owner.spawner
    if spawner and _is(pid, spawner):
        return True
    current = process_table.working_directory(pid)
    try:
        is_led = spawner is not None and os.getsid(pid) == spawner.pid
        if current is None:
            return is_led and run_directory.process(os.getsid(pid)) in (spawner, None)
        if not os.path.samestat(os.stat(current), os.fstat(run.folder)):
            return False
        return is_led or words[0].startswith("daadkvs ")  # the note is gone
    except OSError:
        return False


def _is_master(
    pid: int, words: list[str], spawners: set[int], commands: Collection[str], others: Collection[str]
) -> bool:
    """Whether a process is a master of this checkout, even if it has no run directory yet, or none any more.

    *commands*, *others*: as in `Cleanup`.
    """
    script = _script(words)
    try:
        if script is None or os.getsid(pid) in spawners:
            return False
        found = os.stat(os.path.join(process_table.working_directory(pid) or "/nowhere", script))
        if any(os.path.samestat(found, os.stat(command)) for command in commands):
            return words[words.index(script) + 1 :][:1] not in ([name] for name in others)
        return os.path.samestat(found, os.stat(MASTER))
    except (OSError, ValueError):
        return False


def _script(words: list[str]) -> str | None:
    """Return the file that a Python with this command line runs; None if it is not Python, or runs no file."""
    if not words or not os.path.basename(words[0]).lower().startswith("python"):  # macOS has .../MacOS/Python
        return None
    rest = iter(words[1:])
    for word in rest:
        if not word.startswith("-"):
            return word or None
        if word == "--check-hash-based-pycs":
            next(rest, None)
        elif not word.startswith("--"):
            option = re.search("[cmXW]", word)  # options with an argument, which may be the next word
            if option and option[0] in "cm":
                return None
            if option and option.end() == len(word):
                next(rest, None)
    return None
