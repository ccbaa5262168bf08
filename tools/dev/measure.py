"""What benchmarks measure with: runs of Daadkvs, and bare programs to compare them with.

May live here: starting and measuring runs, also of other programs that read the nine commands; programs that know
nothing of Daadkvs. May not: which figures are compared (benchmarks.py, scale_benchmarks.py), and whether they
count (scripts/bench.py).
"""

from __future__ import annotations

import ctypes
import os
import select
import shlex
import signal
import socket
import statistics
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, NamedTuple, cast

import msgpack

from tools.dev.driver import ROOT

# -- runs of Daadkvs ----------------------------------------------------------------------------------------

MASTER = ["env", "MALLOC_ARENA_MAX=1", sys.executable, "-E", str(ROOT / "master.py")]
"""The command that starts a master, as ./master does it (scripts/master.sh), with the Python that runs here."""


class Row(NamedTuple):
    """One line of the table. The goal is about *ratio*; *baseline* says what the figure was divided by, if anything.

    Without a goal, the row is only there to compare with.
    """

    name: str
    figure: str
    baseline: str
    ratio: float
    unit: str
    goal: float | None
    at_least: bool

    @property
    def met(self) -> bool:
        if self.goal is None:
            return True
        return self.ratio >= self.goal if self.at_least else self.ratio <= self.goal


def run_script(script: str, *options: str, prefix: tuple[str, ...] = ()) -> float:
    """Run a whole script; returns the seconds, start-up and exit included. Raises RuntimeError if it had an error.

    *prefix*: a command that becomes the master.
    """
    start = time.perf_counter()
    command = [*prefix, *MASTER, *options]
    done = subprocess.run(command, input=script.encode(), capture_output=True, check=False)
    seconds = time.perf_counter() - start
    if done.returncode or done.stderr:
        raise RuntimeError(done.stderr.decode())
    return seconds


class Conversation:
    """A master that is fed line by line."""

    def __init__(self, *options: str, prefix: tuple[str, ...] = ()) -> None:
        command = [*prefix, *MASTER, *options]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        assert self.process.stdin and self.process.stdout
        self.input, self.output = self.process.stdin, self.process.stdout

    def do(self, script: str, client: int = 99) -> float:
        """Carry out commands; returns the seconds until all are done. *client* must be connected to a server."""
        data = f"{script}\nget {client} done\n".encode()
        start = time.perf_counter()
        writing = threading.Thread(target=self._write, args=(data,))  # else both sides might wait for ever
        writing.start()
        answer = b""
        while not answer.endswith(b"done:ERR_KEY\n"):
            answer = answer[-64:] + os.read(self.output.fileno(), 1 << 20)
        writing.join()
        return time.perf_counter() - start

    def _write(self, data: bytes) -> None:
        view = memoryview(data)
        while view:
            view = view[self.input.write(view) :]

    def pids(self, what: str) -> list[int]:
        """Find the processes of this run whose title begins with "daadkvs " and *what*."""
        found = []
        mine = {self.process.pid}
        parents = {}
        for entry in Path("/proc").iterdir():
            if entry.name.isdigit():
                try:
                    title = (entry / "cmdline").read_text("utf-8", "replace")
                    parents[int(entry.name)] = int((entry / "stat").read_text().rpartition(")")[2].split()[1]), title
                except OSError:
                    continue
        grown = True
        while grown:
            more = {pid for pid, (parent, _) in parents.items() if parent in mine} - mine
            grown = bool(more)
            mine |= more
        for pid in mine:
            if parents[pid][1].startswith(f"daadkvs {what}"):
                found.append(pid)
        return sorted(found)

    def end(self) -> None:
        """Close stdin, and wait for the end of the master."""
        self.input.close()
        self.process.wait()


@contextmanager
def conversation(*options: str, prefix: tuple[str, ...] = ()) -> Iterator[Conversation]:
    talk = Conversation(*options, prefix=prefix)
    try:
        yield talk
    finally:
        talk.end()


def cluster(servers: int, clients: int, first: int = 100) -> str:
    """Return commands that start servers 0, 1, … and clients *first*, …, which are spread over the servers."""
    lines = [f"joinServer {server}" for server in range(servers)]
    lines += [f"joinClient {first + client} {client % servers}" for client in range(clients)]
    return "\n".join(lines) + "\n"


def puts(count: int, keys: int, size: int, clients: int, prefix: str = "k", first: int = 100) -> str:
    """Return puts of *size* bytes, which the clients make in turn; *first*: the id of the first one."""
    fill = "v" * max(0, size - 8)
    return "".join(
        f"put {first + number % clients} {prefix}{number % keys} {number:08d}{fill}\n" for number in range(count)
    )


def prints(servers: int) -> str:
    return "".join(f"printStore {server}\n" for server in range(servers))


def whole(count: int, keys: int, size: int) -> str:
    """Return a whole script: 5 servers and 5 clients, puts, stabilize, and prints of all stores."""
    return cluster(5, 5) + puts(count, keys, size, 5) + "stabilize\n" + prints(5)


def median(measure: Callable[[], float], times: int = 5) -> float:
    return statistics.median(measure() for _ in range(times))


def by_turns(measure: Callable[[], float], baseline: Callable[[], float], times: int = 5) -> tuple[float, float, float]:
    """Measure something and its baseline in turn; returns both medians, and the median of the ratios."""
    pairs = [(measure(), baseline()) for _ in range(times)]
    one, other = (statistics.median(column) for column in zip(*pairs, strict=True))
    return one, other, statistics.median(measured / base for measured, base in pairs)


def cpu_seconds(pids: list[int]) -> float:
    """Return the CPU time that these processes have used, in seconds.

    This is exact. (/proc/PID/stat has hundredths of a second, rounded down, and so misses most of what a process has
    used that was just started.)
    """
    clock, seconds = ctypes.c_int(), 0.0
    for pid in pids:
        if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
            raise OSError(error, os.strerror(error))
        seconds += time.clock_gettime(clock.value)
    return seconds


def memory_of(pid: int) -> int:
    """Return the private memory of a process, in bytes."""
    total = 0
    for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines():
        if line.startswith(("Private_Clean", "Private_Dirty")):
            total += int(line.split()[1]) << 10
    return total


def peak_of(pid: int) -> int:
    """Return the peak memory of a process, in bytes. Raises ValueError."""
    for line in Path(f"/proc/{pid}/status").read_text().splitlines():
        if line.startswith("VmHWM"):
            return int(line.split()[1]) << 10
    raise ValueError("no VmHWM")


# -- bare programs ------------------------------------------------------------------------------------------

LENGTH = struct.Struct("<I")


def _read_exactly(sock: socket.socket, count: int) -> bytes:
    data = b""
    while len(data) < count:
        piece = sock.recv(count - len(data))
        if not piece:
            raise EOFError
        data += piece
    return data


def _receive(sock: socket.socket) -> object:
    return msgpack.unpackb(_read_exactly(sock, LENGTH.unpack(_read_exactly(sock, LENGTH.size))[0]))


def _send(sock: socket.socket, message: object) -> None:
    packed = msgpack.packb(message)
    sock.sendall(LENGTH.pack(len(packed)) + packed)


@contextmanager
def _two_hops() -> Iterator[socket.socket]:
    """Yield a socket to a process that passes each message on to another process, which stores it."""
    ours, near = socket.socketpair()
    far, last = socket.socketpair()
    pids = []
    for role in ("pass", "store"):
        pid = os.fork()
        if pid:
            pids.append(pid)
            continue
        try:
            ours.close()
            store: dict[bytes, bytes] = {}
            while True:
                if role == "pass":
                    _send(far, _receive(near))
                    _send(near, _receive(far))
                else:
                    for key, value in cast(list[list[bytes]], _receive(last)):
                        store[key] = value
                    _send(last, True)
        except BaseException:
            os._exit(0)
    for sock in (near, far, last):
        sock.close()
    try:
        yield ours
    finally:
        ours.close()
        for pid in pids:
            os.kill(pid, 9)
            os.waitpid(pid, 0)


def bare_put_seconds(size: int, puts: int = 5000) -> float:
    """Measure how long one put takes in the bare two-hop program, on average."""
    value = b"v" * size
    with _two_hops() as sock:
        for _ in range(100):
            _send(sock, [(b"key", value)])
            _receive(sock)
        start = time.perf_counter()
        for number in range(puts):
            _send(sock, [(b"key%d" % (number % 1000), value)])
            _receive(sock)
        return (time.perf_counter() - start) / puts


def bare_cpu_seconds(line: bytes, count: int = 100_000) -> float:
    """Measure the CPU time, for each line, of a single process that has only the data of a put or get to handle.

    It splits the line, packs and unpacks its words once, and puts the value into a dict, or gets it from there.
    """
    lines = [line % (number % 1000) for number in range(count)]
    store: dict[bytes, bytes] = {}
    start = time.process_time()
    for each in lines:
        words = msgpack.unpackb(msgpack.packb(each.split(None, 3)))
        if len(words) == 4:
            store[words[2]] = words[3]
        else:
            store.get(words[2])
    return (time.process_time() - start) / count


# -- other programs that read the nine commands, side by side with Daadkvs -----------------------------------

LIMIT_SECONDS = 120.0
GETS = 500


class Comparison(NamedTuple):
    """What a script took, in seconds; the median of several runs. None where a program has failed in it."""

    name: str
    ours: float | None
    theirs: float | None
    note: str = ""

    def __str__(self) -> str:
        both = self.ours is not None and self.theirs is not None
        ratio = f"{self.theirs / self.ours:.2f} ×" if both and self.theirs and self.ours else ""
        return f"| {self.name} | {_shown(self.ours)} | {_shown(self.theirs)} | {ratio} | {self.note} |"


def _shown(seconds: float | None) -> str:
    return "failed" if seconds is None else f"{seconds:.3f} s"


def compare(command: str, runs: int = 5) -> list[Callable[[], Comparison]]:
    """What can be compared with a program that is started by *command*, a line of words; each blocks while it runs."""
    theirs = shlex.split(command)
    scripts = {
        "start and end of 5 + 5, 40 puts, stabilize, print": whole(40, 40, 16),
        "4,000 puts of 16 bytes": whole(4000, 1000, 16),
        "4,000 puts of 800 bytes": whole(4000, 1000, 800),
    }
    compared = [_whole(name, script, theirs, runs) for name, script in scripts.items()]
    return [*compared, lambda: _by_turns(f"{GETS} gets, one by one", theirs, _lock_step, runs)]


def _whole(name: str, script: str, theirs: list[str], runs: int) -> Callable[[], Comparison]:
    def run(command: list[str]) -> float:
        start = time.perf_counter()
        subprocess.run(command, input=script.encode(), capture_output=True, check=True, timeout=LIMIT_SECONDS)
        return time.perf_counter() - start

    def compared() -> Comparison:
        found = _by_turns(name, theirs, run, runs)
        if found.theirs is None:
            return found
        outputs = [
            subprocess.run(command, input=script.encode(), capture_output=True, check=False).stdout
            for command in (MASTER, theirs)
        ]
        return found if outputs[0] == outputs[1] else found._replace(note="prints something else")

    return compared


def _by_turns(name: str, theirs: list[str], run: Callable[[list[str]], float], runs: int) -> Comparison:
    note = ""
    times: tuple[list[float], list[float]] = [], []
    for _ in range(runs):
        for command, found in zip((MASTER, theirs), times, strict=True):
            try:
                found.append(run(command))
            except (OSError, EOFError, subprocess.SubprocessError) as error:
                note = _why(error)
        if note:
            break
    medians = [statistics.median(found) if len(found) == runs else None for found in times]
    return Comparison(name, medians[0], medians[1], note)


def _why(error: Exception) -> str:
    if isinstance(error, subprocess.TimeoutExpired):
        return f"it had not ended after {LIMIT_SECONDS:.0f} s"
    if isinstance(error, subprocess.CalledProcessError):
        return f"its exit status was {error.returncode}"
    return str(error) or "it ended too early"


def _lock_step(command: list[str]) -> float:
    """The seconds that gets take, each asked for after the answer to the one before. Raises OSError, EOFError."""
    program = subprocess.Popen(
        command,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        bufsize=0,
        start_new_session=True,  # so that all of it can be ended
    )
    assert program.stdin and program.stdout
    try:
        program.stdin.write((cluster(2, 1) + "put 100 k v\nget 100 k\n").encode())
        _await_line(program.stdout)
        start = time.perf_counter()
        for _ in range(GETS):
            program.stdin.write(b"get 100 k\n")
            _await_line(program.stdout)
        seconds = time.perf_counter() - start
        program.stdin.close()
        program.wait(LIMIT_SECONDS)
        return seconds
    finally:
        if program.poll() is None:
            os.killpg(program.pid, signal.SIGKILL)
            program.wait()
        program.stdout.close()


def _await_line(stdout: IO[bytes]) -> None:
    answer = b""
    while not answer.endswith(b"\n"):
        if not select.select([stdout], [], [], LIMIT_SECONDS)[0]:
            raise EOFError("it did not answer while its input was open")
        piece = stdout.read(1 << 16)
        if not piece:
            raise EOFError("it ended before it had answered")
        answer += piece
