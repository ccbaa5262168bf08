"""The folder and the environment in which a worker runs its jobs. Each job gets them afresh.

PID/submission/    a copy of the submission
PID/tmp/           HOME and TMPDIR
PID/python/        PYTHONPATH, with a sitecustomize.py
"""

from __future__ import annotations

import gc
import os
import pwd
import re
from collections.abc import Sequence
from functools import cached_property
from importlib import import_module
from pathlib import Path
from typing import Any, NamedTuple

from tools.grading import folders
from tools.grading.sandbox import EntryPoint, Input, Limits, Program, RunResult, run
from tools.grading.view import TEMPORARY, Rule, View, shebang, system_files, visibility_rules

_INHERITED = (
    *("PATH", "LANG", "LANGUAGE", "LC_ALL", "LC_CTYPE", "TZ", "LD_LIBRARY_PATH", "JAVA_HOME"),
    *("GOROOT", "GOCACHE", "GOMODCACHE", "RUSTUP_HOME", "CARGO_HOME"),
)
"""The environment variables that programs inherit. The others may hold the teacher's secrets."""

_SITECUSTOMIZE = """\
import sys
sys.path += {packages!a}
if hasattr(sys.stdout, "reconfigure"):
    sys.stdout.reconfigure(line_buffering=True, write_through=False)
"""
"""PYTHONUNBUFFERED saves the answers of a program that has to be killed. But it also makes `print` write a line in
several chunks, which could interleave with another process's output, so this puts whole lines back together."""

_JAVA_NOTICE = re.compile(rb"^Picked up JAVA_TOOL_OPTIONS: .*\n", re.MULTILINE)


class Job(NamedTuple):
    """One run of a program."""

    token: Any
    """Identifies the job to the caller. It isn't sent to the worker."""
    command: tuple[str, ...]
    folder: Path | None
    """The program runs in a copy of this folder, or in an empty one."""
    origin: Path | None
    """The submission as it was handed in, to which the copied files may refer."""
    given: Input
    limits: Limits
    warm: bool = False
    """Fork the preloaded master with the command's arguments, instead of executing the command."""
    builds: bool = False
    """Run without namespaces, to reach the network and shared caches. On success, the copy replaces `folder`."""
    cwd: Path = Path()
    """Relative to `folder`."""
    packages: tuple[str, ...] = ()
    """Folders to append to the import path of Python programs."""


class WorkerConfig(NamedTuple):
    """The settings that all workers of a pool share. `Workers` describes them."""

    folder: Path
    isolate: bool
    user: str | None
    own: str | None
    hidden: Sequence[str]


class Workspace:
    """Runs the jobs of one worker."""

    def __init__(self, config: WorkerConfig) -> None:
        self._config = config
        self._folder = config.folder / str(os.getpid())
        self._copy = self._folder / "submission"
        self._scratch = self._folder / "tmp"
        self._python_path = self._folder / "python"
        self._view = View(self._folder, config.folder / "root")
        self._latest_view: dict[object, View] = {}  # Consecutive jobs usually run the same submission.
        self._inherited = {name: os.environ[name] for name in _INHERITED if name in os.environ}
        if os.path.isdir(toolchains := os.path.expanduser("~/.rustup")):  # cargo would look for it under the new HOME
            self._inherited.setdefault("RUSTUP_HOME", toolchains)

    def run(self, job: Job) -> RunResult:
        """Run a job, and remove everything that it has written."""
        try:
            self._set_up(job)
            if job.builds:
                return self._build(job)
            if job.warm and self._config.own:
                return self._run_warm(job)
            return self._run_test(job)
        except OSError as error:
            return RunResult(b"", b"", "failed", error.errno or 1)
        finally:
            folders.remove(self._folder)

    def _set_up(self, job: Job) -> None:
        for folder in (self._folder, self._copy, self._scratch, self._python_path):
            folder.mkdir(mode=0o700)
        (self._python_path / "sitecustomize.py").write_text(_SITECUSTOMIZE.format(packages=job.packages))
        if job.folder:
            folders.copy(job.folder, self._copy)
        if self._config.user and self._account:
            folders.change_owner(self._folder, self._account.pw_uid, self._account.pw_gid)

    def _program(self, job: Job, **extra: str) -> Program:
        variables = self._inherited | {"HOME": str(self._scratch), "TMPDIR": str(self._scratch)} | extra
        return Program(job.command, self._copy / job.cwd, variables, job.limits, user=self._config.user)

    def _build(self, job: Job) -> RunResult:
        result = run(self._program(job), job.given)
        if job.folder and (result.ending, result.status) == ("ended", 0):
            folders.remove(job.folder)
            self._copy.rename(job.folder)
            self._folder.with_suffix(".built").touch()
        return result

    def _run_warm(self, job: Job) -> RunResult:
        """Run our own master. It needs no isolation, since it opens no port and leaves no file or process behind."""
        program = self._program(job, TMPDIR=os.environ.get("TMPDIR", "/tmp"))
        return run(program._replace(entry_point=self._preloaded_master), job.given)

    def _run_test(self, job: Job) -> RunResult:
        variables = {"PYTHONUNBUFFERED": "1", "PYTHONPATH": str(self._python_path)}
        is_python = "python" in (shebang(self._copy / job.cwd / job.command[0]) or "") + Path(job.command[0]).name
        if self._config.isolate and (self._trial.ending, self._trial.status) == ("ended", 0):
            result = run(self._program(job, **variables)._replace(view=self._view_for(job)), job.given)
        else:
            # Java ignores HOME and TMPDIR.
            variables["JAVA_TOOL_OPTIONS"] = f'-Duser.home="{self._scratch}" -Djava.io.tmpdir="{self._scratch}"'
            result = run(self._program(job, **variables), job.given)
            result = result._replace(
                stdout=_JAVA_NOTICE.sub(b"", result.stdout),
                stderr=_JAVA_NOTICE.sub(b"", result.stderr),
                shared=(*TEMPORARY, "the network", "the rest of the file system"),
            )
        return result._replace(may_buffer=not is_python)

    def _view_for(self, job: Job) -> View:
        key = job.command, job.folder, job.origin
        if key not in self._latest_view:
            is_private = self._real_home and self._real_home not in self._trial.shared
            home = self._real_home if is_private else str(self._scratch)
            hidden = [str(self._config.folder), *self._config.hidden]
            cwd, variables = self._copy / job.cwd, self._inherited.values()
            # A build may have recorded absolute paths in another worker's folder, as CMake and venv do.
            builders = {marker.with_suffix("") for marker in self._config.folder.glob("*.built")}
            view = self._view._replace(
                rules=visibility_rules(job.command, cwd, job.origin, variables, hidden, home),
                files=system_files(self._account, home),
                aliases=sorted(builders - {self._folder}),
            )
            self._latest_view = {key: view}
        return self._latest_view[key]

    @cached_property
    def _trial(self) -> RunResult:
        """Run an empty program, to find out how much isolation the kernel allows the programs' user."""
        view = self._view._replace(rules=[Rule(self._real_home, visible=True)] if self._real_home else [])
        return run(Program([], Path("/"), {}, Limits(), view, self._config.user, lambda _: os._exit(0)), Input(()))

    @cached_property
    def _account(self) -> pwd.struct_passwd | None:
        try:
            return pwd.getpwnam(self._config.user) if self._config.user else pwd.getpwuid(os.geteuid())
        except KeyError:  # Containers often run under a user id that has no account.
            return None

    @cached_property
    def _real_home(self) -> str:
        """Return the home folder of the programs' user, or "" for an account such as `nobody` that has none."""
        account = self._account
        if account and os.path.isdir(account.pw_dir) and os.stat(account.pw_dir).st_uid == account.pw_uid:
            return os.path.realpath(account.pw_dir).rstrip("/")
        return ""

    @cached_property
    def _preloaded_master(self) -> EntryPoint:
        assert self._config.own
        module = import_module(self._config.own)
        module.preload()
        gc.freeze()
        entry_point: EntryPoint = module.run_master
        return entry_point
