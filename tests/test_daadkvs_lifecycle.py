"""A `Run` under threads, signals, forks and shutdown."""

import gc
import os
import random
import resource
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from daadkvs import DaadkvsError, Run
from scripts.dev.driver import LIMIT_SECONDS, ROOT, processes, run_directory, send_signal, wait_until

pytest_plugins = ["scripts.fixtures"]


def populate(run: Run) -> Run:
    """Start servers 0 and 1, and client 5, which writes colour = red to server 0."""
    run.script("joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 colour red")
    return run


def directory_of(run: Run) -> Path:
    directory = run_directory(run.pid)
    assert directory is not None
    return directory


def freeze_server(run: Run, server: int = 0) -> int:
    """Stop a server with SIGSTOP and return its pid."""
    pid = run.status().servers[server].pid
    assert pid
    send_signal(pid, signal.SIGSTOP, f"server {server}")
    return pid


def wait_for_cleanup(directory: Path) -> None:
    wait_until(lambda: not processes(directory) and not directory.exists(), f"the end of all in {directory}")


@pytest.mark.long
def test_threads(daadkvs_run: Run) -> None:
    populate(daadkvs_run)
    wrong: list[object] = []

    def use(name: int) -> None:
        for number in range(50):
            daadkvs_run.put(5, f"key-{name}", f"{name}-{number}")
            found = daadkvs_run.get(5, f"key-{name}").value
            if found != f"{name}-{number}":
                wrong.append(found)

    threads = [threading.Thread(target=use, args=(name,)) for name in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(LIMIT_SECONDS)
    assert wrong == []
    assert len(daadkvs_run.store(0)) == 9


@pytest.mark.long
def test_ctrl_c_keeps_run_usable(daadkvs_run: Run) -> None:
    populate(daadkvs_run)
    pid = freeze_server(daadkvs_run)
    waits = threading.Event()

    def interrupt() -> None:
        waits.wait()
        os.kill(os.getpid(), signal.SIGINT)
        os.kill(pid, signal.SIGCONT)

    thread = threading.Thread(target=interrupt)
    thread.start()
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            waits.set()
            daadkvs_run.put(5, "colour", "blue")
            time.sleep(LIMIT_SECONDS)  # in case the signal arrives after the put
    finally:
        signal.signal(signal.SIGINT, before)
    thread.join()
    assert daadkvs_run.put(5, "shape", "round").type == "ok"
    assert daadkvs_run.get(5, "shape").value == "round"


def interrupt(*_: object) -> None:
    """Raise from a signal handler, as Ctrl-C does."""
    raise TimeoutError


@contextmanager
def alarms(handler: Callable[..., None]) -> Iterator[None]:
    """Handle SIGALRM in this block, and cancel the timer at its end."""
    before = signal.signal(signal.SIGALRM, handler)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


@contextmanager
def alarm_during_command(run: Run) -> Iterator[None]:
    """Send SIGALRM to this thread as soon as a command is in flight."""
    waiting = threading.get_ident()

    def send() -> None:
        wait_until(lambda: run._master._pending.missing, "a command in flight")
        signal.pthread_kill(waiting, signal.SIGALRM)

    thread = threading.Thread(target=send)
    thread.start()
    try:
        yield
    finally:
        thread.join()


@pytest.mark.long
def test_interrupts_at_any_moment(daadkvs_run: Run) -> None:
    """A timer raises in the middle of commands, some larger than a pipe. Replies must still match their commands."""
    populate(daadkvs_run)
    rng = random.Random(1)
    long = "x" * 200_000
    interrupted = 0
    with alarms(interrupt):
        for number in range(300):
            try:
                signal.setitimer(signal.ITIMER_REAL, rng.uniform(1e-6, 2e-3))
                daadkvs_run.put(5, "many", long if number % 5 == 0 else str(number))
                daadkvs_run.get(5, "many")
                signal.setitimer(signal.ITIMER_REAL, 0)
            except TimeoutError:
                interrupted += 1
            if number % 5 == 4:
                assert daadkvs_run.put(5, "mine", str(number)).type == "ok"
                assert daadkvs_run.get(5, "mine").value == str(number)
    assert interrupted


@pytest.mark.long
def test_reentrant_call_is_refused(daadkvs_run: Run) -> None:
    populate(daadkvs_run)
    pid = freeze_server(daadkvs_run)
    errors: list[str] = []

    def ask(*_: object) -> None:
        try:
            daadkvs_run.get(5, "colour")
        except DaadkvsError as error:
            errors.append(str(error))
        os.kill(pid, signal.SIGCONT)

    with alarms(ask), alarm_during_command(daadkvs_run):
        assert daadkvs_run.put(5, "colour", "blue").type == "ok"
    assert errors == ["this thread is already waiting for another command"]


@pytest.mark.long
def test_use_after_close() -> None:
    run = Run()
    directory = directory_of(populate(run))
    run.close()
    wait_for_cleanup(directory)
    run.close()
    with pytest.raises(DaadkvsError, match="the run has ended"):
        run.get(5, "colour")


@pytest.mark.long
@pytest.mark.parametrize("turn", [0, 1, *(pytest.param(turn, marks=pytest.mark.search) for turn in range(2, 6))])
def test_interrupted_close(turn: int) -> None:
    """A second `close` finishes the shutdown, wherever the first was interrupted."""
    run = populate(Run(gossip_interval=0, trace=False))
    directory = directory_of(run)

    with suppress(TimeoutError), alarms(interrupt):
        signal.setitimer(signal.ITIMER_REAL, 1e-5 + turn * 2e-3)
        run.close()
        signal.setitimer(signal.ITIMER_REAL, 0)
    run.close()
    with pytest.raises(DaadkvsError, match="the run has ended"):
        run.get(5, "colour")
    wait_for_cleanup(directory)


@pytest.mark.long
def test_close_after_interrupt(daadkvs_run: Run) -> None:
    populate(daadkvs_run)
    freeze_server(daadkvs_run)
    with alarms(interrupt), alarm_during_command(daadkvs_run), pytest.raises(TimeoutError):
        daadkvs_run.put(5, "colour", "blue")
    daadkvs_run.close()
    with pytest.raises(DaadkvsError, match="the run has ended"):
        daadkvs_run.get(5, "colour")


def test_killed_master() -> None:
    with Run() as run:
        directory = directory_of(populate(run))
        os.kill(run.pid, signal.SIGKILL)
        for _ in range(2):
            with pytest.raises(DaadkvsError, match=r"^the master was killed by signal 9$"):
                run.get(5, "colour")
    wait_for_cleanup(directory)


@pytest.mark.long
def test_recording_after_the_masters_death(tmp_path: Path) -> None:
    with Run() as run, Run(f"--history={tmp_path}/history") as keeping:
        for one in (run, keeping):
            directory = directory_of(one)
            os.kill(one.pid, signal.SIGTERM)
            wait_for_cleanup(directory)
        for ask in (run.history, run.diagram, lambda: run.report(tmp_path / "report.html")):
            with pytest.raises(DaadkvsError, match="deleted when its master exits"):
                ask()
        assert keeping.history()


@pytest.mark.long
def test_close_during_command() -> None:
    run = populate(Run(gossip_interval=0))
    directory = directory_of(run)
    freeze_server(run)
    errors: list[str] = []

    def wait() -> None:
        try:
            run.put(5, "colour", "blue")
        except DaadkvsError as error:
            errors.append(str(error))

    thread = threading.Thread(target=wait)
    thread.start()
    wait_until(lambda: run._master._pending.missing or errors, "the thread to wait")
    run.close()
    thread.join(LIMIT_SECONDS)
    assert len(errors) == 1
    wait_for_cleanup(directory)


@pytest.mark.long
def test_concurrent_close(monkeypatch: pytest.MonkeyPatch) -> None:
    """One thread is delayed just before a read. If the other closed the pipe, a new run could reuse its number."""
    run = populate(Run(gossip_interval=0))
    directory = directory_of(run)
    read, others = os.read, []

    def read_late(fd: int, size: int) -> bytes:
        monkeypatch.undo()
        others.append(pool.submit(run.close))
        with suppress(TimeoutError):  # It should wait for this thread.
            others[0].result(1)
        assert os.path.exists(f"/dev/fd/{fd}")
        return read(fd, size)

    monkeypatch.setattr(os, "read", read_late)
    with ThreadPoolExecutor(1) as pool:
        run.close()
        others[0].result(LIMIT_SECONDS)
    assert os.read is read, "nothing was read"
    wait_for_cleanup(directory)


@pytest.mark.long
def test_close_without_free_descriptors(daadkvs_run: Run) -> None:
    """Another thread is in a command, sees the master exit first, and also waits for the process."""
    populate(daadkvs_run)
    directory = directory_of(daadkvs_run)
    freeze_server(daadkvs_run)
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(daadkvs_run.put, 5, "colour", "blue")
        wait_until(lambda: daadkvs_run._master._pending.missing, "the thread to wait")
        limits = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (3, limits[1]))
        try:
            daadkvs_run.close()
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, limits)
        with pytest.raises(DaadkvsError):
            waiting.result()
    wait_for_cleanup(directory)


@pytest.mark.long
def test_garbage_collection() -> None:
    run = populate(Run())
    directory = directory_of(run)
    del run
    gc.collect()
    wait_for_cleanup(directory)


FORGOTTEN = f"""
import sys
sys.path.insert(0, {str(ROOT)!r})
from daadkvs import Run
run = Run()
run.script("joinServer 0\\njoinClient 5 0\\nput 5 k v")
print(run.pid, flush=True)
sys.stdin.readline()
{{end}}
"""


@pytest.mark.long
@pytest.mark.parametrize(
    "end",
    [
        "",
        "raise SystemExit(3)",
        "import os; os._exit(0)",
        "import os; os.kill(os.getpid(), 9)",
        "import os, signal; signal.signal(2, signal.SIG_DFL); os.killpg(0, 2)",
        "import os, time\nif os.fork():\n    os.kill(os.getpid(), 9)\ntime.sleep(600)",
    ],
    ids=["at its end", "by SystemExit", "by _exit", "by SIGKILL", "by Ctrl-C", "with a surviving child"],
)
def test_run_ends_with_interpreter(end: str) -> None:
    program = subprocess.Popen(
        [sys.executable, "-c", FORGOTTEN.format(end=end)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        start_new_session=True,
    )
    assert program.stdin and program.stdout and program.stderr
    try:
        directory = run_directory(int(program.stdout.readline()))
        assert directory is not None and len(processes(directory)) == 4
        program.stdin.write(b"\n")
        program.stdin.flush()
        program.wait(LIMIT_SECONDS)
        wait_for_cleanup(directory)
        if "fork" not in end:
            assert program.stderr.read() == b""
    finally:
        try:
            os.killpg(program.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass  # all have ended
        program.wait()
        for stream in (program.stdin, program.stdout, program.stderr):
            stream.close()


@pytest.mark.long
def test_forked_child_is_refused(daadkvs_run: Run) -> None:
    populate(daadkvs_run)
    child = os.fork()
    if not child:
        try:
            daadkvs_run.get(5, "colour")
        except DaadkvsError as error:
            os._exit(0 if "forked" in str(error) else 2)
        os._exit(1)
    assert os.waitpid(child, 0)[1] == 0
    assert daadkvs_run.get(5, "colour").value == "red"


def deep(folder: Path) -> Path:
    """Return a path of nearly the greatest length, which makes each warning about a store long: 3.7 kB on Linux."""
    return folder.joinpath(*(os.pathconf(folder, "PC_PATH_MAX") - 200 - len(str(folder))) // 201 * ["d" * 200])


@pytest.mark.parametrize("servers", [1, pytest.param(20, marks=pytest.mark.long, id="more than a pipe holds")])
def test_close_keeps_the_last_warnings(tmp_path: Path, servers: int) -> None:
    data = deep(tmp_path)
    with Run(data_dir=data, gossip_interval=0, trace=False) as run:
        for server in range(servers):
            run.join_server(server)
            shutil.rmtree(data / f"server-{server}")
    run.close()
    assert all(str(data) in event.text for event in run.events)
    assert [(event.type, event.text.endswith("its store is lost")) for event in run.events] == servers * [
        ("warning", True)
    ]


@pytest.mark.parametrize("servers", [1, pytest.param(40, marks=pytest.mark.long, id="more than a pipe holds")])
def test_close_in_the_middle_of_a_reply(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, servers: int) -> None:
    """The reply doesn't fit in the pipe, and isn't read until the master has been told to stop."""
    data = deep(tmp_path)
    kill, signalled, closing = os.kill, threading.Event(), []

    def kill_and_notify(pid: int, signum: int) -> None:
        kill(pid, signum)
        signalled.set()

    def close_and_read(fd: int, size: int) -> bytes:
        closing.append(pool.submit(run.close))
        assert signalled.wait(LIMIT_SECONDS)
        monkeypatch.undo()
        return os.read(fd, size)

    with ThreadPoolExecutor(1) as pool, Run(data_dir=data, gossip_interval=0, trace=False) as run:
        run.script(f"joinServer 0\njoinClient 999 0\nput 999 large {'x' * 3_000_000}")
        for server in range(1, servers + 1):
            run.join_server(server)
            shutil.rmtree(data / f"server-{server}")
        monkeypatch.setattr(os, "kill", kill_and_notify)
        monkeypatch.setattr(os, "read", close_and_read)
        with pytest.raises(DaadkvsError):
            run.get(999, "large")
        closing[0].result(LIMIT_SECONDS)
    assert [event.text.endswith("its store is lost") for event in run.events] == servers * [True]


def test_close_keeps_the_warnings_of_start_up(tmp_path: Path) -> None:
    (tmp_path / "clock").write_text("garbage")
    with Run(data_dir=tmp_path) as run:
        pass
    (event,) = run.events
    assert "not a valid timestamp" in event.text


@pytest.mark.long
def test_close_during_a_command_keeps_the_last_warnings(tmp_path: Path) -> None:
    with ThreadPoolExecutor() as threads, Run("--timeout=600", data_dir=tmp_path, gossip_interval=0) as run:
        freeze_server(populate(run))
        shutil.rmtree(tmp_path / "server-1")
        waiting = threads.submit(run.get, 5, "colour")
        wait_until(lambda: run.history()[-1].get("f") == "get", "the start of the get")
    assert isinstance(waiting.exception(), DaadkvsError)
    (event,) = run.events
    assert event.text.endswith("its store is lost")
