"""The folder and the environment in which a worker runs its jobs. Each job gets them afresh.

PID/submission/    a copy of the submission
PID/.tmp/          TMPDIR, and HOME in `grade`; in `test` with namespaces, a link into the project
PID/.python/       PYTHONPATH, with a sitecustomize.py
PID/.ports/        the ports that Python programs bind, if runs share the network
PID/.home/         HOME in `test`, with links to the files of the real one, unless an overlay protects that

`grade` hides the teacher's environment. `test` inherits the student's, so that a program finds what it finds in a
shell.
"""

import errno
import gc
import os
import pwd
import re
import shutil
import tempfile
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cached_property
from importlib import import_module
from pathlib import Path
from typing import Any, NamedTuple

from base.system.process_table import HAS_PROC
from tools.grading.running import cmake, folders
from tools.grading.running.hints import sandbox_hint
from tools.grading.running.ports import SharedPorts
from tools.grading.running.program import Activity, EntryPoint, Input, Limits, Program, RunResult, failed_start
from tools.grading.running.sandbox import run
from tools.grading.running.software import caches_in, shebang
from tools.grading.running.view import (
    TEMPORARY,
    Access,
    GradingPolicy,
    Rule,
    View,
    author_rules,
    cache_rules,
    system_files,
)
from tools.grading.running.working_copy import WorkingCopy

NETWORK = "the network"
"""Appears in `RunResult.shared` if a run had no namespaces."""

_INHERITED = (
    *("PATH", "LANG", "LANGUAGE", "LC_ALL", "LC_CTYPE", "TZ", "LD_LIBRARY_PATH", "JAVA_HOME"),
    *("GOROOT", "GOCACHE", "GOMODCACHE", "RUSTUP_HOME", "CARGO_HOME"),
)
"""The environment variables that graded programs inherit. The others may hold the teacher's secrets."""


_FIXED_CACHES = {"CARGO_HOME": ".cargo", "GOPATH": "go"}
"""Folders in HOME whose contents are compiled again if they are reached by another path."""

_SITECUSTOMIZE = """\
import sys
if hasattr(sys.stdout, "reconfigure"):
    sys.stdout.reconfigure(line_buffering=True, write_through=False)
{hook}
sys.path[:] = [folder for folder in sys.path if folder != {folder!a}]
this_module = sys.modules.pop("sitecustomize")
try:
    import sitecustomize
finally:
    sys.modules.setdefault("sitecustomize", this_module)
    sys.path += {packages!a}
"""
"""PYTHONUNBUFFERED saves the answers of a program that has to be killed. But it also makes `print` write a line in
several chunks, which could interleave with another process's output, so this puts whole lines back together. It then
imports the module that it hides. If there is none, Python ignores the error."""

_TMPDIR_IN_PROJECT = ".daadkvs-tmp"

_MAX_ATTEMPTS = 3
"""How often a test is run if the grader is paused each time."""

_PROBE_BYTES = 1 << 13
"""Too large for a file system to store in the inode."""

_NO_SPACE = re.compile(rb"no space left on device", re.IGNORECASE)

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
    """Run in `folder` itself, with the machine's network."""
    cwd: Path = Path()
    """Relative to `folder`."""
    packages: tuple[str, ...] = ()
    """Folders to append to the import path of Python programs."""
    build: str = ""
    """The shell command that builds the program. The paths that it names are visible to the runs too."""


class WorkerConfig(NamedTuple):
    """The settings that all workers of a pool share. `Workers` describes them."""

    folder: Path
    isolate: bool
    user: str | None
    own: str | None
    hidden: Sequence[str]
    inherit: bool
    short_folder: Path
    """Where the workers put links to their folders, for a short TMPDIR. It is `folder` if that is short enough."""
    insists: bool = False
    """Whether namespaces are known to work. A run then fails to start rather than go without them."""


class Workspace:
    """Runs the jobs of one worker."""

    def __init__(self, config: WorkerConfig, observer: Callable[[Activity], None]) -> None:
        """*observer* is called during the isolated runs of tests."""
        self._config = config
        self._observer = observer
        self._folder = config.folder / str(os.getpid())
        self._scratch = self._folder / ".tmp"
        self._python_path = self._folder / ".python"
        self._shortcut = config.short_folder / self._folder.name
        self._tmpdir = self._shortcut / self._scratch.name
        self._port_folder = self._folder / ".ports"
        self._ports = SharedPorts(self._port_folder)
        self._home = WorkingCopy(self._folder / ".home")
        self._home_template: Path | None = None  # made when a run first needs it
        self._private_home = self._home.path if config.inherit else self._scratch
        self._owner = (self._account.pw_uid, self._account.pw_gid) if config.user and self._account else None
        self._copy = WorkingCopy(self._folder / "submission", self._owner)
        self._view = View(self._folder, config.folder / "root")
        self._latest_view: dict[object, View] = {}  # Consecutive jobs usually run the same submission.
        self._inherited = _inherit_all() if config.inherit else _inherit_toolchains()

    def run(self, job: Job) -> RunResult:
        """Run a job. Nothing that it writes reaches the next one."""
        try:
            if job.builds:
                result = self._build(job)
            else:
                for _ in range(_MAX_ATTEMPTS):  # After a pause, the program's own timeouts may have expired.
                    if not (result := self._run_test(job)).paused:
                        break
            is_built = job.builds and (result.ending, result.status) == ("ended", 0)
            if not is_built and result.ending != "disk":
                self._check_space(result)
        except OSError as error:
            self._copy.discard()  # Other workers may need the space.
            folders.remove(self._folder)
            return failed_start(error)
        hint = sandbox_hint(result, self._config.folder, self._config.inherit and not self._has_namespaces)
        return result._replace(hint=f"{result.hint} {hint}".strip())

    def _check_space(self, result: RunResult) -> None:
        """Raise OSError if the temporary folder is full, or was before the program removed its files."""
        with tempfile.TemporaryFile(dir=self._config.folder) as probe:
            probe.write(bytes(_PROBE_BYTES))
        is_small = shutil.disk_usage(self._config.folder).free < Limits().disk
        if is_small and _NO_SPACE.search(result.stdout + result.full_stderr):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    def _run_test(self, job: Job) -> RunResult:
        if job.warm and self._config.own:
            return self._run_warm(job)
        if self._has_namespaces:
            result = self._run_isolated(job)
        else:
            result = self._ports.run((job.command, job.folder), lambda: self._run_shared(job))
        cwd = self._copy.path / job.cwd
        program = cwd / job.command[0]
        may_buffer = "python" not in (shebang(program) or "") + program.name
        return result._replace(may_buffer=may_buffer)

    def _set_up(self, job: Job, hook: str = "") -> None:
        """Remove all traces of the previous run. *hook* is additional code for sitecustomize.py."""
        try:
            self._reset(job, hook)
        except folders.LeftoverError:  # That must not affect this job. The final clean-up warns of it.
            self._folder.rename(tempfile.mkdtemp(dir=self._config.folder))
            self._reset(job, hook)

    def _reset(self, job: Job, hook: str) -> None:
        if self._folder.is_symlink():
            self._folder.unlink()
        self._folder.mkdir(exist_ok=True)
        self._folder.chmod(0o700)
        for path in {*self._folder.iterdir()} - {self._copy.path, self._home.path}:
            folders.vacate(path)
        fresh = (self._scratch, self._python_path, self._port_folder)
        for folder in fresh:
            folder.mkdir(mode=0o700)
        code = _SITECUSTOMIZE.format(hook=hook, folder=str(self._python_path), packages=job.packages)
        (self._python_path / "sitecustomize.py").write_text(code)
        if self._owner:
            os.chown(self._folder, *self._owner)
            for folder in fresh:
                folders.change_owner(folder, *self._owner)
        if not self._shortcut.exists():
            self._shortcut.symlink_to(self._folder)
        self._home.reset(self._home_template)
        self._copy.reset(None if job.builds else job.folder)

    def _program(self, job: Job, **extra: str) -> Program:
        is_in_place = self._config.inherit and not job.warm and self._has_namespaces
        cwd = job.origin if job.origin and is_in_place else self._copy.path / job.cwd
        variables = self._inherited | {"HOME": str(self._scratch), "TMPDIR": str(self._tmpdir)} | extra
        variables["PYTHON_COLORS"] = "0"  # Tracebacks are parsed, and FORCE_COLOR would colour them even on a pipe.
        if "PWD" in variables:
            variables["PWD"] = str(cwd)
        config = self._config
        return Program(
            job.command, cwd, variables, job.limits, user=config.user, folder=self._folder, setuid=config.inherit
        )

    def _build(self, job: Job) -> RunResult:
        """Build at the path that the runs will have."""
        assert job.folder
        self._set_up(job)
        program = self._program(job, HOME=self._inherited.get("HOME", str(self._scratch)))
        self._copy.discard()
        job.folder.rename(self._copy.path)
        project = job.origin if self._config.inherit else None
        if self._owner:
            folders.change_owner(self._copy.path, *self._owner)
        if self._has_namespaces:
            program = program._replace(view=self._view_for(job, program.variables["HOME"]), network=True)
        elif project:
            cmake.relocate(self._copy.path / job.cwd, project)
        result = run(program, job.given)
        if project and program.view:  # The program may be a new file next to the project, where intake looks for it.
            for neighbour in {*self._copy.path.iterdir()} - {self._copy.path / job.cwd}:
                folders.remove(neighbour)
            folders.mirror(project.parent, self._copy.path)
        self._copy.path.rename(job.folder)
        self._folder.with_suffix(".built").touch()
        return result

    def _run_warm(self, job: Job) -> RunResult:
        """Run our own master. It needs no isolation, since it opens no port and leaves no file or process behind."""
        self._set_up(job)
        program = self._program(job, TMPDIR=os.environ.get("TMPDIR", "/tmp"))
        return run(program._replace(entry_point=self._preloaded_master), job.given)

    def _run_isolated(self, job: Job) -> RunResult:
        self._set_up(job)
        protected = not (self._config.inherit and self._real_home in self._trial.read_only) and self._real_home
        variables = self._test_variables(inherit_home=bool(protected))
        view = self._view_for(job, protected or str(self._private_home))
        for link in self._linked_environments(job):  # At the project's own path, it would lead to itself.
            link.unlink()
            link.mkdir()
        if self._config.inherit and job.origin:  # No file could be renamed from another mount into the project.
            (self._copy.path / job.cwd / _TMPDIR_IN_PROJECT).mkdir(mode=0o700, exist_ok=True)
            self._scratch.rmdir()
            self._scratch.symlink_to(job.origin / _TMPDIR_IN_PROJECT)
        return run(self._program(job, **variables)._replace(view=view, observer=self._observer), job.given)

    def _run_shared(self, job: Job) -> RunResult:
        self._set_up(job, self._ports.hook)
        variables = self._test_variables(inherit_home=False)
        java = f'-Duser.home="{self._private_home}" -Djava.io.tmpdir="{self._tmpdir}"'  # It ignores HOME and TMPDIR.
        variables["JAVA_TOOL_OPTIONS"] = f"{java} {self._inherited.get('JAVA_TOOL_OPTIONS', '')}".strip()
        program = self._program(job, **variables)._replace(observer=lambda activity: self._ports.sample(activity.pids))
        result = run(program, job.given)
        home = ["the existing entries of your home folder"] if self._config.inherit else []
        return result._replace(
            stdout=_JAVA_NOTICE.sub(b"", result.stdout),
            stderr=_JAVA_NOTICE.sub(b"", result.stderr),
            stderr_head=_JAVA_NOTICE.sub(b"", result.stderr_head),
            shared=(*TEMPORARY, NETWORK, *home, "the rest of the file system"),
        )

    def _test_variables(self, inherit_home: bool) -> dict[str, str]:
        """Return the variables that a test run adds, and fill its private home folder if it needs one."""
        python_path = filter(None, (str(self._python_path), self._inherited.get("PYTHONPATH")))
        variables = {"PYTHONUNBUFFERED": "1", "PYTHONPATH": os.pathsep.join(python_path)}
        home = self._inherited.get("HOME")
        if not home:
            return variables
        if inherit_home:
            return variables | {"HOME": home}
        if not self._home_template:
            self._home_template = self._folder.with_suffix(".home")
            self._home_template.mkdir(mode=0o700)
            folders.mirror(Path(home), self._home_template)
            self._home.reset(self._home_template)
        for name, folder in _FIXED_CACHES.items():
            if name not in self._inherited and os.path.isdir(cache := os.path.join(home, folder)):
                variables[name] = cache
        return variables | {"HOME": str(self._private_home)}

    def _view_for(self, job: Job, home: str) -> View:
        key = job.command, job.folder, job.origin, job.builds
        if key not in self._latest_view:
            # A build may have recorded absolute paths in another worker's folder, as CMake and venv do.
            builders = {marker.with_suffix("") for marker in self._config.folder.glob("*.built")}
            view = self._view._replace(
                rules=self._author_rules(job, home) if self._config.inherit else self._grading_rules(job),
                files=system_files(self._account, home),
                aliases=sorted({*builders, self._shortcut} - {self._folder}),
            )
            self._latest_view = {key: view}
        return self._latest_view[key]

    def _grading_rules(self, job: Job) -> list[Rule]:
        commands = [*job.command, job.build]
        caches = caches_in([*commands, *(f"{name}='{value}'" for name, value in self._inherited.items())])
        for cache in caches if job.builds else ():
            with suppress(OSError):  # It exists, or else the build will report the problem.
                os.makedirs(cache)
                if self._owner:
                    os.chown(cache, *self._owner)
        rules = cache_rules(caches, Access.SHARED if job.builds else Access.PRIVATE)
        return self._policy.rules(commands, self._copy.path / job.cwd / job.command[0], job.packages, job.origin, rules)

    def _author_rules(self, job: Job, home: str) -> list[Rule]:
        cwd = self._copy.path / job.cwd
        mounts = [Rule(str(job.origin), Access.SHARED, str(cwd))] if job.origin else []
        if job.builds:  # The runs need what it writes outside the project too.
            return [Rule("/", Access.SHARED), *mounts, *(Rule(path, Access.HIDDEN) for path in self._scratch_folders)]
        mounts += [Rule(os.readlink(link), Access.PRIVATE) for link in self._linked_environments(job)]
        targets = [os.readlink(link) for link in self._copy.links() if Path(link).is_relative_to(cwd)]
        texts = [*job.command, *self._inherited.values(), *targets, shebang(cwd / job.command[0]) or ""]
        return author_rules(texts, job.origin, home, self._scratch_folders, mounts)

    def _linked_environments(self, job: Job) -> list[Path]:
        """List the links in a student's copy that stand for the project's virtual environments."""
        if not (self._config.inherit and job.origin):
            return []
        cwd = self._copy.path / job.cwd
        links = [link for link in map(Path, self._copy.links()) if link.is_relative_to(cwd)]
        return [link for link in links if link.readlink() == job.origin / link.relative_to(cwd)]

    @property
    def _scratch_folders(self) -> set[str]:
        return {str(self._config.folder), str(self._config.short_folder)}

    @cached_property
    def _policy(self) -> GradingPolicy:
        return GradingPolicy({*self._config.hidden, *self._scratch_folders}, self._real_home, self._inherited)

    @property
    def _has_namespaces(self) -> bool:
        if not (self._config.isolate and HAS_PROC):
            return False
        return self._config.insists or (self._trial.ending, self._trial.status) == ("ended", 0)

    @cached_property
    def _trial(self) -> RunResult:
        """Run an empty program, to find out how much isolation the kernel allows the programs' user."""
        self._folder.mkdir(exist_ok=True)
        view = self._view._replace(rules=[Rule(path, Access.PRIVATE) for path in ("/", self._real_home) if path])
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
        home = self._inherited.get("HOME") or (account.pw_dir if account else "")
        if os.path.isdir(home) and os.stat(home).st_uid == (account.pw_uid if account else os.geteuid()):
            return os.path.realpath(home).rstrip("/")
        return ""

    @cached_property
    def _preloaded_master(self) -> EntryPoint:
        assert self._config.own
        module = import_module(self._config.own)
        module.preload()
        gc.freeze()
        entry_point: EntryPoint = module.run_master
        return entry_point


def _inherit_all() -> dict[str, str]:
    return {name: value for name, value in os.environ.items() if name != "DAADKVS_COMMAND"}  # our launcher's own


def _inherit_toolchains() -> dict[str, str]:
    variables = {name: os.environ[name] for name in _INHERITED if name in os.environ}
    if os.path.isdir(toolchains := os.path.expanduser("~/.rustup")):  # cargo would look for it under the new HOME
        variables.setdefault("RUSTUP_HOME", toolchains)
    return variables
