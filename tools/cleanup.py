"""The `cleanup` command: kill the processes of this user's runs, and remove their temporary files.

This module must work without any installed packages.

A master is recognized by its command line: Python running this checkout's master.py or `daadkvs`. A run is recognized
by its directory (base/processes/run_directory.py), whose file `owner` names the master and the session of the other
processes. It is also their working directory. macOS doesn't expose working directories, so there the session alone
decides, and a master without a run directory is found only if its command line has an absolute path. If a run's
directory has been emptied, its processes can be recognized only by their titles, which need setproctitle.

Remote processes exit by themselves when their master is gone. An unreachable host is reported, because its state is
unknown.

Other users can create similar directories, and swap paths at any moment. So each directory is opened before it is
checked, and emptied through that descriptor. Only the empty directory is removed by name. Likewise, a process is
checked again just before it is killed.
"""

import os
import re
import shutil
import socket
import stat
import time
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple

from base.environment import ROOT
from base.processes import run_directory
from base.processes.run_directory import Agent, Owner, Process
from base.system import process_table
from base.system.deadline import Deadline
from base.system.user_errors import escape_message
from tools.cli.shared import print_messages

MASTER = Path(ROOT, "master.py")
DAADKVS = Path(ROOT, "scripts", "subcommands.py")

STARTUP_SECONDS = 60.0
"""The age at which a run directory without an `owner` file is considered abandoned."""

KILL_TIMEOUT_SECONDS = 10.0
"""How long to wait for a killed process. One that is blocked on a broken disk may never exit."""


def _write_line(text: str) -> None:
    """Write text to stdout as one line, escaping the control characters that a file name may contain."""
    with suppress(OSError):  # the cleanup continues even if nobody reads its output
        os.write(1, f"{escape_message(text)}\n".encode())


class _OpenDirectory(NamedTuple):
    """A verified directory of a run or its stores. If it is already deleted, *parent* is None and *name* is empty."""

    folder: int
    parent: int | None
    name: str
    path: str


class Cleanup:
    """One invocation of `cleanup`."""

    def __init__(self, orphans_only: bool, tool_names: Collection[str] = ()) -> None:
        """Treat `daadkvs` as a master too, unless its subcommand is in *tool_names*."""
        self._orphans_only = orphans_only
        self._tool_names = tool_names
        self.failed = False

    def run(self) -> None:
        """Kill the processes and remove the directories."""
        agents = _agents(self._orphans_only)  # first, because a run's directory disappears with its master
        if not self._orphans_only:
            fork_servers = _fork_servers()
            self._kill_matching("master", lambda pid, argv: _is_master(pid, argv, fork_servers, self._tool_names))
        for run in _runs():
            try:
                self._clean_run(run)
            except OSError as error:
                self._fail(f"{error.filename or run.path}: {error.strerror}")
        for agent in agents:
            self._check_reachable(agent)

    def report_removal(self, folder: Path) -> None:
        """Report the outcome of removing a folder that doesn't belong to a run."""
        if os.path.lexists(folder):
            self._fail(f"{folder}: it could not be removed")
        else:
            _write_line(f"removed {folder}")

    def _check_reachable(self, agent: Agent) -> None:
        """Report an error if an agent's host is unreachable."""
        try:
            socket.create_connection((agent.ip, agent.port), agent.host_timeout).close()
        except ConnectionRefusedError:
            pass  # so the host is up
        except OSError:
            ends = f"its processes exit by themselves {agent.host_timeout:g} s after losing the connection"
            self._fail(f"host {agent.host} can't be reached; {ends}")

    def _fail(self, text: str) -> None:
        self.failed = True
        with suppress(OSError):
            print_messages("error", [text])

    def _clean_run(self, run: _OpenDirectory) -> None:
        owner = run_directory.read_owner(run.folder)
        if self._orphans_only:
            if _has_master(run, owner):
                return
        elif owner is not None:
            self._kill_matching("master", lambda pid, _: _is_process(pid, owner.master))
        if not _wait_for_unlock(run):
            self._fail(f"{run.path}: its master cannot be stopped from here; perhaps it runs in another container")
            return
        while self._kill_matching("process", lambda pid, argv: _belongs_to_run(pid, argv, run, owner)):
            pass  # again, since they may have started others meanwhile
        if run.parent is not None:
            self._remove(run, run.parent, owner)

    def _kill_matching(self, label: str, is_target: Callable[[int, list[str]], bool]) -> int:
        """Kill this user's processes for which `is_target(pid, argv)` holds, and return how many were killed."""

        def is_still_target(pid: int) -> bool:
            return any(is_target(pid, argv) for argv in _own_processes(pid).values())

        killed = 0
        for pid, argv in _own_processes().items():
            if not (is_target(pid, argv) and is_still_target(pid)):
                continue  # it may have exited along with an earlier target
            if process_table.kill(pid, KILL_TIMEOUT_SECONDS, is_still_target):
                _write_line(f"ended {label} {pid}")
                killed += 1
            else:
                self._fail(f"{label} {pid} was killed, but has not exited")
        return killed

    def _remove(self, run: _OpenDirectory, parent: int, owner: Owner | None) -> None:
        if owner is not None and owner.stores_in is not None:
            _remove_stores(owner.stores_in, run_directory.stores_prefix(run.name))
        _empty(run.folder)
        try:
            os.rmdir(run.name, dir_fd=parent)
        except FileNotFoundError:
            return  # the run itself has removed it
        _write_line(f"removed {run.path}")


def _remove_stores(base: str, prefix: str) -> None:
    for stores in _open_private(_paths_in(base, lambda name: name.startswith(prefix))):
        if "owner" not in os.listdir(stores.folder):  # otherwise it is a run directory, whatever its name
            _empty(stores.folder)
            os.rmdir(stores.name, dir_fd=stores.parent)


def _paths_in(base: str, is_wanted: Callable[[str], bool]) -> list[str]:
    """Return the paths of the wanted names in a directory. There are none if it can't be read."""
    try:
        return [os.path.join(base, name) for name in os.listdir(base) if is_wanted(name)]
    except OSError:
        return []


def _open_private(paths: Iterable[str]) -> Iterator[_OpenDirectory]:
    """Yield the private directories of this user among *paths*. Each stays open until the next is requested."""
    for path in paths:
        base, name = os.path.split(path)
        with ExitStack() as opened:
            try:
                parent = os.open(base, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
                opened.callback(os.close, parent)
                folder = run_directory.open_private(name, parent)
                opened.callback(os.close, folder)
            except OSError:
                continue  # somebody else's, or gone
            yield _OpenDirectory(folder, parent, name, path)


def _empty(folder: int) -> None:
    """Delete the contents of an open directory. Raises OSError, except for entries that are already gone."""
    for name in os.listdir(folder):
        with suppress(FileNotFoundError):
            if stat.S_ISDIR(os.lstat(name, dir_fd=folder).st_mode):
                shutil.rmtree(name, dir_fd=folder)  # follows no links
            else:
                os.unlink(name, dir_fd=folder)


# -- runs ----------------------------------------------------------------------------------------------------------


def _runs() -> Iterator[_OpenDirectory]:
    """Find all run directories of this user and this checkout."""
    paths, removed = _paths()
    yield from _open_private(sorted(paths))
    for pid, cwd in removed.items():
        try:
            folder = os.open(cwd, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        except OSError:
            continue
        try:
            if os.fstat(folder).st_uid == os.geteuid():
                yield _OpenDirectory(folder, None, "", f"the directory of process {pid}, which has been removed")
        finally:
            os.close(folder)


def _agents(orphans_only: bool) -> list[Agent]:
    """Return the latest agent on each host, for the runs that will be stopped."""
    found = {}
    for run in _runs():
        owner = run_directory.read_owner(run.folder)
        if owner is not None and not (orphans_only and _has_master(run, owner)):
            found.update({(run.path, agent.host): agent for agent in owner.agents})
    return list(found.values())


def _fork_servers() -> set[int]:
    """Return the ids of the fork servers. Members of their sessions are not masters."""
    owners = (run_directory.read_owner(run.folder) for run in _runs())
    found = [owner.spawner for owner in owners if owner is not None and owner.spawner is not None]
    return {spawner.pid for spawner in found if _is_process(spawner.pid, spawner)}


def _paths() -> tuple[set[str], dict[int, str]]:
    """Find candidate run directories, including deleted ones that are still a process's working directory.

    Return the paths of the existing ones, and a map from process id to /proc path for the deleted ones.
    """
    paths = {path for base in run_directory.search_paths() for path in _paths_in(base, run_directory.is_run_name)}
    removed = {}
    for pid in _own_processes():
        cwd = process_table.working_directory(pid)
        try:
            path = os.readlink(cwd) if cwd else ""
        except OSError:
            continue
        if run_directory.is_run_name(os.path.basename(path)):
            paths.add(path)
        elif run_directory.is_run_name(os.path.basename(path.removesuffix(" (deleted)"))):
            removed[pid] = cwd or ""
    return paths, removed


def _has_master(run: _OpenDirectory, owner: Owner | None) -> bool:
    """Check whether a run has a live master, or may still be starting."""
    if run_directory.is_in_use(run.folder):
        return True
    if owner is not None:
        return any(_is_process(pid, owner.master) for pid in _own_processes(owner.master.pid))
    return run.parent is not None and time.time() - os.fstat(run.folder).st_mtime < STARTUP_SECONDS


def _wait_for_unlock(run: _OpenDirectory) -> bool:
    """Return whether the run's lock is released soon. A child that was being forked may briefly hold it."""
    return Deadline(1.0).poll(lambda: not run_directory.is_in_use(run.folder), 0.02)


# -- processes -----------------------------------------------------------------------------------------------------


def _own_processes(*pids: int) -> dict[int, list[str]]:
    """Return the argv of this user's processes by id, optionally only for *pids*."""
    return process_table.commands(*pids, user=os.geteuid())


def _is_process(pid: int, expected: Process) -> bool:
    return pid == expected.pid and run_directory.process(pid) == expected


def _belongs_to_run(pid: int, argv: list[str], run: _OpenDirectory, owner: Owner | None) -> bool:
    """Check whether a process belongs to a run, other than as its master."""
    spawner = owner and owner.spawner
    if spawner and _is_process(pid, spawner):
        return True
    cwd = process_table.working_directory(pid)
    try:
        in_session = spawner is not None and os.getsid(pid) == spawner.pid
        if cwd is None:
            return in_session and run_directory.process(os.getsid(pid)) in (spawner, None)
        if not os.path.samestat(os.stat(cwd), os.fstat(run.folder)):
            return False
        return in_session or argv[0].startswith("daadkvs ")  # the title decides if `owner` is gone
    except OSError:
        return False


def _is_master(pid: int, argv: list[str], fork_servers: set[int], tool_names: Collection[str]) -> bool:
    """Check by its command line whether a process is a master of this checkout. See `Cleanup` for the arguments."""
    script = _script(argv)
    try:
        if script is None or os.getsid(pid) in fork_servers:
            return False
        found = os.stat(os.path.join(process_table.working_directory(pid) or "/nowhere", script))
        if os.path.samestat(found, os.stat(DAADKVS)):
            return argv[argv.index(script) + 1 :][:1] not in ([name] for name in tool_names)
        return os.path.samestat(found, os.stat(MASTER))
    except OSError, ValueError:
        return False


def _script(argv: list[str]) -> str | None:
    """Return the script that a Python command line runs, or None if it isn't Python or runs no script."""
    if not argv or not os.path.basename(argv[0]).lower().startswith("python"):  # macOS has .../MacOS/Python
        return None
    rest = iter(argv[1:])
    for argument in rest:
        if not argument.startswith("-"):
            return argument or None
        if argument == "--check-hash-based-pycs":
            next(rest, None)
        elif not argument.startswith("--"):
            option = re.search("[cmXW]", argument)  # options with an argument, which may be the next word
            if option and option[0] in "cm":
                return None
            if option and option.end() == len(argument):
                next(rest, None)
    return None
