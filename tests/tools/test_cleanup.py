"""scripts/cleanup.sh removes the runs of its own checkout, and nothing else."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack
from pathlib import Path

import pytest
from support import tiers
from support.background import running, starting_master
from support.leftovers import remove_run_folders
from support.sources import copy_sources

from base.processes import run_directory as run_directories
from base.system import process_table
from scripts.dev.driver import LIMIT_SECONDS, MasterProcess, processes, run_directory, state, wait_until
from tools.cleanup import Cleanup, _runs

pytestmark = pytest.mark.long

NOBODY = 65534
needs_other_user = pytest.mark.skipif(os.geteuid() != 0, reason="only root can become another user")


class IdleRun:
    """A master with one server and one client, which waits for more input."""

    def __init__(self, checkout: Path, environment: dict[str, str] | None = None, *, alone: bool = False) -> None:
        """Start the run. *environment* extends ours, or with *alone* replaces it."""
        self.process = subprocess.Popen(
            [sys.executable, checkout / "master.py"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env={**({} if alone else os.environ), **(environment or {})},
        )
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(b"joinServer 0\njoinClient 5 0\nput 5 key value\nget 5 key\n")
        self.process.stdin.flush()
        assert self.process.stdout.readline() == b"key:value\n"
        directory = run_directory(self.process.pid)
        assert directory is not None
        self.directory = directory
        self.pids = processes(directory) or members(directory)
        assert len(self.pids) == 4

    def is_gone(self) -> bool:
        return all(state(pid) in "xZ" for pid in self.pids.values()) and not self.directory.exists()

    def is_healthy(self) -> bool:
        return self.process.poll() is None and all(state(pid) not in "xZ" for pid in self.pids.values())

    def end(self) -> None:
        for pid in (*self.pids.values(), self.process.pid):
            if state(pid) not in "xZ":
                os.kill(pid, signal.SIGKILL)
        self.process.wait()
        for stream in (self.process.stdin, self.process.stdout):
            assert stream is not None
            stream.close()
        remove_run_folders(self.directory)


def members(directory: Path) -> dict[str, int]:
    """Find the processes of a run by their working directory."""
    found = {}
    for entry in Path("/proc").iterdir():
        try:
            if entry.name.isdigit() and (entry / "cwd").readlink() == directory:
                found[f"process {entry.name}"] = int(entry.name)
        except OSError:
            pass
    return found


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """Copy the sources to make a second checkout."""
    copy = tmp_path / "a checkout"
    copy.mkdir()
    copy_sources(copy)
    return copy


@pytest.fixture
def started() -> Iterator[list[IdleRun]]:
    runs: list[IdleRun] = []
    yield runs
    for run in runs:
        run.end()


def stem_of(checkout: Path) -> str:
    """Return the name prefix of a checkout's run directories, without starting a run."""
    code = "from base.processes.run_directory import _name_prefix; print(_name_prefix())"
    return subprocess.check_output([sys.executable, "-S", "-c", code], cwd=checkout, text=True).strip()


def orphan(run: IdleRun) -> None:
    """Kill the master after freezing the other processes, the fork server first, so that these remain."""
    for name in sorted(run.pids, key=lambda name: name != "spawner"):
        os.kill(run.pids[name], signal.SIGSTOP)
    run.process.kill()
    run.process.wait()


def cleanup(checkout: Path, *options: str, cwd: Path | None = None, environment: dict[str, str] | None = None) -> str:
    """Run cleanup.sh. *environment* is added to the variables of this process."""
    done = subprocess.run(
        [checkout / "scripts" / "cleanup.sh", *options],
        check=False,
        capture_output=True,
        text=True,
        timeout=LIMIT_SECONDS,
        cwd=cwd,
        env={**os.environ, **(environment or {})},
    )
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def test_only_own_checkout_is_cleaned(checkout: Path, started: list[IdleRun]) -> None:
    with MasterProcess() as other_checkout:
        other_checkout.do("joinServer 0\njoinClient 5 0\nput 5 key value")
        for _ in range(2):
            started.append(IdleRun(checkout))
        hung, orphaned = started
        os.kill(hung.process.pid, signal.SIGSTOP)
        orphan(orphaned)
        reported = cleanup(checkout)
        assert f"ended master {hung.process.pid}" in reported
        wait_until(lambda: hung.is_gone() and orphaned.is_gone(), "the end of both runs")
        assert hung.process.wait() == -signal.SIGKILL
        assert other_checkout.do("get 5 key").lines == ["key:value"]
        assert cleanup(checkout) == ""


def test_master_without_run_directory(checkout: Path) -> None:
    """The bystanders merely have master.py in their arguments."""
    with (
        starting_master([sys.executable, "master.py"], cwd=checkout) as waiting,
        running(["tail", "-f", checkout / "master.py"], stdout=subprocess.DEVNULL) as other,
        running([sys.executable, "-c", "input()", checkout / "master.py"], stdin=subprocess.PIPE) as reader,
    ):
        assert f"ended master {waiting.pid}\n" == cleanup(checkout)
        assert waiting.wait(LIMIT_SECONDS) == -signal.SIGKILL
        assert other.poll() is None and reader.poll() is None


def test_other_subcommands_survive(checkout: Path) -> None:
    command = [sys.executable, str(checkout / "scripts" / "subcommands.py")]
    with (
        starting_master(command) as one,
        starting_master([*command, "run"]) as another,
        subprocess.Popen([*command, "outcomes", "-"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as tool,
    ):
        wait_until(lambda: b"subcommands.py" in Path(f"/proc/{tool.pid}/cmdline").read_bytes(), "the program")
        assert sorted(cleanup(checkout).splitlines()) == sorted(f"ended master {run.pid}" for run in (one, another))
        assert one.wait(LIMIT_SECONDS) == another.wait(LIMIT_SECONDS) == -signal.SIGKILL
        assert tool.poll() is None


def test_orphans_only(checkout: Path, started: list[IdleRun]) -> None:
    for _ in range(2):
        started.append(IdleRun(checkout))
    healthy, orphaned = started
    orphan(orphaned)
    cleanup(checkout, "--orphans")
    wait_until(orphaned.is_gone, "the end of the orphans")
    assert healthy.is_healthy()


def test_stores_in_tmpdir_are_removed(checkout: Path, started: list[IdleRun], tmp_path: Path) -> None:
    folder = tmp_path / "temporary files"
    folder.mkdir()
    started.append(IdleRun(checkout, {"TMPDIR": str(folder)}))
    assert list(folder.iterdir())
    orphan(started[0])
    cleanup(checkout)
    wait_until(started[0].is_gone, "the end of the orphans")
    assert not list(folder.iterdir())


# -- runs that are hard to find ------------------------------------------------------------------------------------


@tiers.parametrize("options", ci=[["--orphans"]], search=[[]], ids=str)
def test_orphans_without_titles(checkout: Path, started: list[IdleRun], options: list[str]) -> None:
    """An empty environment leaves no space for a process title."""
    started.append(IdleRun(checkout, alone=True))
    assert not processes(started[0].directory)
    orphan(started[0])
    cleanup(checkout, *options)
    assert started[0].is_gone()


@pytest.mark.parametrize("options", [[], ["--orphans"]], ids=str)
def test_orphans_with_deleted_directory(checkout: Path, started: list[IdleRun], options: list[str]) -> None:
    for _ in range(2):
        started.append(IdleRun(checkout))
    healthy, orphaned = started
    orphan(orphaned)
    for run in started:
        shutil.rmtree(run.directory)
    cleanup(checkout, *options)
    wait_until(orphaned.is_gone, "the end of the orphans")
    if options:
        assert healthy.is_healthy()
    else:
        wait_until(healthy.is_gone, "the end of the other run")


def test_missing_owner_file(checkout: Path, started: list[IdleRun]) -> None:
    """A service may remove old files from /tmp."""
    started.append(IdleRun(checkout))
    (run,) = started
    (run.directory / "owner").unlink()
    os.utime(run.directory, (0, 0))
    assert cleanup(checkout, "--orphans") == ""
    assert run.is_healthy()
    orphan(run)
    assert cleanup(checkout, "--orphans").endswith(f"removed {run.directory}\n")
    assert run.is_gone()


def test_stale_owner_file(checkout: Path, started: list[IdleRun]) -> None:
    """Process and session ids get reused, and a bystander may have the run directory as its working directory."""
    started.append(IdleRun(checkout))
    stem, directory = stem_of(checkout), started[0].directory
    orphan(started[0])
    old = Path(tempfile.mkdtemp(prefix=stem, dir="/tmp"))
    with bystander() as other, running(["sleep", "1000"], cwd=directory) as visitor:
        (old / "owner").write_text(f"master {other.pid} 1\nspawner {other.pid} 1\n")
        reported = cleanup(checkout)
        assert f"removed {old}\n" in reported and f"removed {directory}\n" in reported
        assert not old.exists() and started[0].is_gone()
        assert other.poll() is None and visitor.poll() is None


def test_without_proc(checkout: Path, started: list[IdleRun], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """`ps` doesn't show working directories."""
    monkeypatch.setattr(process_table, "HAS_PROC", False)
    with (checkout / "base" / "system" / "process_table.py").open("a") as file:
        file.write("\nHAS_PROC = False\n")
    plain = tmp_path / "checkout"
    checkout.rename(plain)
    for _ in range(3):
        started.append(IdleRun(plain))
    healthy, hung, orphaned = started
    orphan(orphaned)
    cleanup(plain, "--orphans")
    assert orphaned.is_gone() and healthy.is_healthy() and hung.is_healthy()
    os.kill(hung.process.pid, signal.SIGSTOP)
    with (
        starting_master([sys.executable, plain / "master.py"]) as waiting,
        running(["tail", "-f", plain / "master.py"], stdout=subprocess.DEVNULL) as other,
    ):
        masters = {process.pid for process in (healthy.process, hung.process, waiting)}
        reported = cleanup(plain).splitlines()
        assert {int(line.split()[-1]) for line in reported if line.startswith("ended master ")} == masters
        assert waiting.wait(LIMIT_SECONDS) == -signal.SIGKILL
        assert other.poll() is None
    wait_until(lambda: healthy.is_gone() and hung.is_gone(), "the end of all runs")


@tiers.parametrize(
    "variables",
    ci=[{"PATH": "{bare}"}, {"PYTHONPATH": "{bare}"}],
    search=[{"PYTHONHOME": "/nonexistent"}, {"PYTHONSAFEPATH": "1", "PYTHONWARNINGS": "error", "PYTHONOPTIMIZE": "2"}],
    ids=lambda variables: next(iter(variables)),
)
def test_needs_only_python(checkout: Path, started: list[IdleRun], tmp_path: Path, variables: dict[str, str]) -> None:
    """No ps, coreutils or .venv is needed, and modules that shadow the standard library are ignored."""
    bare = tmp_path / "bare"
    bare.mkdir()
    (bare / "python3").symlink_to(Path(sys.executable).resolve())
    for name in ("json", "re", "tempfile", "run_directory"):
        (bare / f"{name}.py").write_text("raise SystemExit('the wrong one')\n")
    (checkout / ".venv" / "bin").mkdir(parents=True)
    (checkout / ".venv" / "bin" / "python").symlink_to("/nonexistent/python")
    started.append(IdleRun(checkout))
    orphan(started[0])
    cleanup(checkout, environment={name: value.format(bare=bare) for name, value in variables.items()})
    assert started[0].is_gone()


# -- other users' files --------------------------------------------------------------------------------------------


@pytest.fixture
def shared() -> Iterator[Path]:
    """Create a world-writable directory, like /tmp."""
    folder = Path(tempfile.mkdtemp(prefix="daadkvs-test-", dir="/tmp"))
    folder.chmod(0o1777)
    yield folder
    shutil.rmtree(folder)


def chown_to_nobody(path: Path) -> Path:
    """Give a file, a link, or a folder with its content to another user."""
    for each in [path, *path.rglob("*")] if path.is_dir() and not path.is_symlink() else [path]:
        os.lchown(each, NOBODY, NOBODY)
    return path


def bystander() -> AbstractContextManager[subprocess.Popen[bytes]]:
    """Start a process that belongs to no run."""
    return running(["sleep", "1000"], start_new_session=True)


def identity_of(process: subprocess.Popen[bytes]) -> str:
    """Format a process as in an `owner` file."""
    found = run_directories.process(process.pid)
    assert found is not None
    return f"{found.pid} {found.started}"


def owner_text(process: subprocess.Popen[bytes], stores: Path) -> str:
    """Return an `owner` file that names this process and these stores, in both the old and current formats."""
    return (
        f'master {identity_of(process)}\nstores {stores}\nstores-in "{stores.parent}"\nspawner {identity_of(process)}\n'
    )


@needs_other_user
@pytest.mark.parametrize("mode", [0o700, 0o777], ids=oct)
def test_foreign_directories_are_ignored(checkout: Path, started: list[IdleRun], shared: Path, mode: int) -> None:
    """They name a process as the master, or a live run as their stores."""
    started.append(IdleRun(checkout))
    (run,) = started
    folder = shared / f"{stem_of(checkout)}abcdefgh"
    folder.mkdir()
    folder.chmod(mode)
    there = {"TMPDIR": str(shared)}
    with bystander() as process:
        text = owner_text(process, run.directory)
        (folder / "owner").write_text(text.replace(identity_of(process), f"{process.pid} 1"))
        chown_to_nobody(folder)
        assert cleanup(checkout, "--orphans", environment=there) == ""
        assert run.is_healthy()
        (folder / "owner").write_text(text)
        assert f"removed {folder}" not in cleanup(checkout, environment=there)
        assert process.poll() is None
        assert folder.exists()
    wait_until(run.is_gone, "the end of the run")


@needs_other_user
@pytest.mark.parametrize("kind", ["a pipe", "a link", "a file"])
def test_foreign_owner_file_is_ignored(
    checkout: Path, started: list[IdleRun], shared: Path, tmp_path: Path, kind: str
) -> None:
    """This holds even in a folder of this user, which may have been open to others before."""
    started.append(IdleRun(checkout))
    (run,) = started
    folder = shared / f"{stem_of(checkout)}abcdefgh"
    folder.mkdir(mode=0o700)
    with bystander() as process:
        text = owner_text(process, run.directory)
        if kind == "a pipe":
            os.mkfifo(folder / "owner")
        elif kind == "a link":
            (tmp_path / "note").write_text(text)
            (folder / "owner").symlink_to(tmp_path / "note")
        else:
            (folder / "owner").write_text(text)
        chown_to_nobody(folder / "owner")
        os.utime(folder, (0, 0))
        assert cleanup(checkout, "--orphans", environment={"TMPDIR": str(shared)}) == f"removed {folder}\n"
        assert process.poll() is None and run.is_healthy()
        assert not (tmp_path / "note").exists() or (tmp_path / "note").read_text() == text


@pytest.mark.parametrize("separator", ["\n", "\n/", " "], ids=repr)
def test_whitespace_in_names(checkout: Path, shared: Path, tmp_path: Path, separator: str) -> None:
    """The second line of such a name must not be taken for a folder of its own."""
    precious = tmp_path / "precious"
    precious.mkdir(mode=0o700)
    (precious / "file").touch()
    folder = shared / f"{stem_of(checkout)}abcdefgh{separator}precious"
    folder.mkdir(parents=True, mode=0o700)
    cleanup(checkout, cwd=tmp_path, environment={"TMPDIR": str(shared)})
    assert (precious / "file").exists()
    assert folder.exists()


@pytest.mark.parametrize("kind", ["open to others", "open to a group", "a link", "a file", "a pipe"])
def test_non_private_paths_are_ignored(checkout: Path, shared: Path, tmp_path: Path, kind: str) -> None:
    path = shared / f"{stem_of(checkout)}abcdefgh"
    target = tmp_path / "target"
    target.mkdir(mode=0o700)
    with bystander() as process:
        (target / "owner").write_text(owner_text(process, tmp_path))
        if kind == "a link":
            path.symlink_to(target)
        elif kind == "a file":
            path.touch(mode=0o700)
        elif kind == "a pipe":
            os.mkfifo(path, 0o700)
        else:
            shutil.copytree(target, path)
            path.chmod(0o755 if kind == "open to others" else 0o710)
        cleanup(checkout, environment={"TMPDIR": str(shared)})
        assert process.poll() is None
        assert path.exists()
        assert (target / "owner").exists()


@pytest.mark.parametrize("kind", ["a link", "another run", "not private", "another name"])
def test_only_own_stores_are_removed(checkout: Path, started: list[IdleRun], shared: Path, kind: str) -> None:
    """Other users can make or rename folders beside them."""
    started.append(IdleRun(checkout, {"TMPDIR": str(shared)}))
    (run,) = started
    (stores,) = shared.iterdir()
    assert stores.name.startswith(f"{run.directory.name}-stores-")
    target = shared / "target"
    target.mkdir(mode=0o700)
    (target / "owner" if kind == "another run" else target / "file").touch()
    odd = shared / (f"{run.directory.name}x-stores-1" if kind == "another name" else f"{run.directory.name}-stores-1")
    if kind == "a link":
        odd.symlink_to(target)
    else:
        target.rename(odd)
        odd.chmod(0o755 if kind == "not private" else 0o700)
    orphan(run)
    cleanup(checkout)
    assert run.is_gone()
    assert not stores.exists()
    assert list(odd.iterdir())


@pytest.mark.parametrize("by", ["a link", "another folder"])
def test_swapped_directory_survives(shared: Path, monkeypatch: pytest.MonkeyPatch, by: str) -> None:
    """In a folder without the sticky bit, another user may rename its content at any moment."""
    monkeypatch.setattr(run_directories, "search_paths", lambda: [str(shared)])
    monkeypatch.setattr(run_directories, "_name_prefix", lambda: "daadkvs-0-0123456789-")
    path, precious, aside = shared / "daadkvs-0-0123456789-abcdefgh", shared / "precious", shared / "aside"
    for folder in (path, precious):
        folder.mkdir(mode=0o700)
        (folder / "file").touch()
    with ExitStack() as stack:
        runs = _runs()
        stack.callback(runs.close)  # type: ignore[attr-defined]
        run = next(runs)
        path.rename(aside)
        path.symlink_to(precious) if by == "a link" else precious.rename(path)
        with pytest.raises(OSError, match=r"Not a directory|not empty"):
            Cleanup(orphans_only=True)._remove(run, run.parent, None)  # type: ignore[arg-type]
    assert not (aside / "file").exists()
    assert (path / "file").exists()


# -- the command line ----------------------------------------------------------------------------------------------


def test_closed_stdout(checkout: Path, started: list[IdleRun]) -> None:
    started.append(IdleRun(checkout))
    orphan(started[0])
    reader, writer = os.pipe()
    os.close(reader)
    done = subprocess.run(
        [checkout / "scripts" / "cleanup.sh"], stdout=writer, stderr=subprocess.PIPE, timeout=LIMIT_SECONDS, check=False
    )
    os.close(writer)
    assert (done.returncode, done.stderr) == (0, b"")
    assert started[0].is_gone()


@pytest.mark.parametrize("options", [["--all"], ["--orphans", "--all"]], ids=" ".join)
def test_unknown_option(checkout: Path, options: list[str]) -> None:
    command = [str(checkout / "scripts" / "cleanup.sh"), *options]
    done = subprocess.run(command, check=False, capture_output=True, text=True)
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.startswith("usage: ")
    assert done.stderr.endswith("error: unrecognized arguments: --all\n")


def test_help(checkout: Path) -> None:
    shown = cleanup(checkout, "--help")
    assert "--orphans" in shown
    assert "  python3 -m daadkvs cleanup\n" in shown  # make has not run there
