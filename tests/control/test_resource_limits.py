"""Runs that hit a limit on processes, threads, memory or descriptors.

The process limit (ulimit -u; a container's pids.max acts alike) doesn't apply to root, so those tests switch to an
unused user id.
"""

import itertools
import os
import re
import resource
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Callable
from pathlib import Path

import pytest
from support import tiers
from support.batches import PADDING

from scripts.dev.driver import ROOT, MasterProcess, Result, run

pytestmark = pytest.mark.long

NO_GOSSIP = ("--gossip-interval", "0")
NO_THREAD = (
    "can't start a thread: the system's limit on processes or on memory is reached (ulimit -u, ulimit -v, pids.max)"
)
NO_PROCESS = "can't start a process: Resource temporarily unavailable"

_uids = itertools.count(300_000 + os.getpid() * 50)


def another_user() -> tuple[int, tuple[str, ...]]:
    """Return an unused user id, and a command prefix that switches to it but keeps our read access."""
    if os.geteuid() != 0:
        pytest.skip("only root can become another user")
    if shutil.which("setpriv") is None or shutil.which("prlimit") is None:
        pytest.skip("setpriv or prlimit is missing")
    uid = next(_uids)
    only = "-all,+dac_read_search"
    rights = [f"--{kind}={only}" for kind in ("inh-caps", "ambient-caps", "bounding-set")]
    return uid, ("setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups", *rights)


def left_by(uid: int) -> list[str]:
    """List a user's processes and run directories."""
    found = []
    for path in (*Path("/proc").iterdir(), *Path("/tmp").glob("daadkvs-*")):
        try:
            if (path.name.isdigit() or path.parent.name == "tmp") and path.stat().st_uid == uid:
                found.append(str(path))
        except OSError:
            pass  # it has just gone
    return found


SCRIPT = """joinServer 0
joinServer 1
joinClient 5 0
put 5 k v
put 5 l v
get 5 k
joinClient 6 1
put 6 k w
stabilize
printStore 0
killServer 1
joinServer 1
get 6 k
"""
PRINTED = b"k:v\nk:w\nl:v\nk:w\n"
NOT_RUNNING = r"(server|client) \d is not running|client \d has only server \d, which is not running"
LIMIT_REACHED = f"({re.escape(NO_THREAD)}|{NO_PROCESS})"
KNOWN = re.compile(
    rf"error: line \d+: \w+: ({NOT_RUNNING}|(server|client) \d could not be started: {LIMIT_REACHED}"
    rf"|server \d: {LIMIT_REACHED}|server \d: can't fetch updates from server \d: {LIMIT_REACHED})"
)


@tiers.parametrize(
    "options", ci=[()], search=[("--no-pipeline", "--fsync", "interval", "--gossip-interval", "0.01")], ids=str
)
def test_every_process_limit(
    options: tuple[str, ...],
) -> None:
    """The limit rises from one process until the whole script succeeds."""
    seen = set()
    for count in range(1, 60):
        uid, become = another_user()
        result = run(PADDING + SCRIPT, *options, prefix=(*become, "prlimit", f"--nproc={count}"))
        assert left_by(uid) == []
        if result == Result(PRINTED, "", 0):
            break
        if count == 1:
            assert result == Result(b"", "error: could not be started: Resource temporarily unavailable\n", 2)
            continue
        assert [error for error in result.errors if not KNOWN.fullmatch(error)] == [], count
        assert result.status == 1
        seen |= {re.sub(r"line \d+|\d", "", error) for error in result.errors}
    else:
        pytest.fail("no limit was high enough")
    for what in (
        "server  could not be started: can't start a p",
        "server  could not be started: can't start a t",
        "put: server : can't start a t",
    ):
        assert any(what in error for error in seen), (what, seen)


class UnprivilegedMaster(MasterProcess):
    """A master that runs as an unused user."""

    def __init__(self) -> None:
        self._become = another_user()[1]
        super().__init__(*NO_GOSSIP, prefix=self._become)

    def limit(self, name: str) -> Callable[[], None]:
        """Forbid a process to start threads or processes, and return a function that lifts the limit."""
        pid = self.pids()[name]

        def set_limit(count: int) -> None:
            subprocess.run([*self._become, "prlimit", f"--pid={pid}", f"--nproc={count}:"], check=True)

        set_limit(0)
        return lambda: set_limit(10_000)


def test_spawner_at_process_limit() -> None:
    with UnprivilegedMaster() as master:
        assert master.do("joinServer 0").errors == []
        lift_limit = master.limit("spawner")
        assert master.do("joinServer 1\njoinClient 5 0").errors == [
            f"joinServer: server 1 could not be started: {NO_PROCESS}",
            f"joinClient: client 5 could not be started: {NO_PROCESS}",
        ]
        lift_limit()
        assert master.do("joinServer 1\njoinClient 5 0\nget 5 k") == (b"k:ERR_KEY\n", [])


def test_watchdog_at_process_limit() -> None:
    with UnprivilegedMaster() as master:
        assert master.do("joinServer 0\njoinClient 5 0\nput 5 k v\nkillServer 0").errors == []
        lift_limit = master.limit("watchdog 0")
        assert master.do("joinServer 0").errors == [f"joinServer: server 0 could not be started: {NO_PROCESS}"]
        lift_limit()
        assert master.do("joinServer 0\nget 5 k") == (b"k:v\n", [])


@pytest.mark.parametrize("commands", ["put 5 k v", "put 5 k v\nput 5 l v\nget 5 k"])
def test_server_at_thread_limit(commands: str) -> None:
    """Existing connections keep working, no put is uncertain, and new ones work once the limit is lifted."""
    with UnprivilegedMaster() as master:
        assert master.do("joinServer 0\njoinServer 1\njoinClient 4 0\njoinClient 5 0\nput 4 m v").errors == []
        lift_limit = master.limit("server 0")
        names = [command.split()[0] for command in commands.splitlines()]
        assert master.do(commands).errors == [f"{name}: server 0: {NO_THREAD}" for name in names]
        reported = f"stabilize: server 1: can't fetch updates from server 0: {NO_THREAD}"
        assert master.do("get 4 m\nput 4 m w\nstabilize") == (b"m:v\n", [reported])
        lift_limit()
        assert master.do("put 5 k v\nstabilize\nprintStore 1") == (b"k:v\nm:w\n", [])


BIG = "x" * (20 << 20)
WITH_LARGE_VALUES = f"""joinServer 0
joinServer 1
joinClient 5 0
put 5 k v
put 5 big {BIG}
get 5 k
put 5 big2 {BIG}
joinClient 6 1
stabilize
printStore 0
killServer 1
joinServer 1
get 6 k
"""
NOT_STARTED = "error: could not be started: out of memory\n"
NO_MEMORY = re.compile(
    rf"error: (line \d+: )?(\w+: )?({NOT_RUNNING}|(could not be started: )?out of memory"
    rf"|(server|client) \d failed, and was killed: out of memory|server \d: {LIMIT_REACHED}"
    rf"|(server|client) \d could not be started: .*(memory(; restart Daadkvs)?|{re.escape(NO_THREAD)})"
    rf"|server \d: can't fetch updates from server \d: {LIMIT_REACHED}"
    rf"|client \d is not running; uncertain: .*|uncertain: the server was lost before it answered; .*)"
)

needs_gil = pytest.mark.skipif(
    bool(sysconfig.get_config_var("Py_GIL_DISABLED")),
    reason="not applicable: a free-threaded Python reserves far more address space",
)
needs_prlimit = pytest.mark.skipif(shutil.which("prlimit") is None, reason="prlimit is missing")


@needs_gil
@needs_prlimit
@tiers.parametrize("mebibytes", ci=[100, 160], search=[56, 72, 140, 200, 300])
def test_memory_limit(mebibytes: int) -> None:
    result = run(WITH_LARGE_VALUES, *NO_GOSSIP, prefix=("prlimit", f"--as={mebibytes << 20}"))
    assert [error[:300] for error in result.errors if not NO_MEMORY.fullmatch(error)] == []
    assert result.status in ((1, 2) if result.errors else (0,))


def with_spare_memory(mebibytes: int) -> tuple[str, ...]:
    """Return a command prefix that limits the address space to that of an idle interpreter, and this much more."""
    status = subprocess.check_output([sys.executable, "-c", "print(open('/proc/self/status').read())"], text=True)
    interpreter = int(re.search(r"VmPeak:\s*(\d+) kB", status)[1]) << 10
    return "prlimit", f"--as={interpreter + (mebibytes << 20)}"


@needs_gil
@needs_prlimit
@pytest.mark.parametrize("mebibytes", [4, 28])
def test_too_little_memory_is_refused_before_the_imports(mebibytes: int) -> None:
    assert run("joinServer 0\n", prefix=with_spare_memory(mebibytes)) == (b"", NOT_STARTED, 2)


@needs_gil
@needs_prlimit
def test_memory_that_passes_the_check_is_enough_for_the_imports() -> None:
    assert run("stabilize\n", prefix=with_spare_memory(38)) == (b"", "", 0)


@needs_gil
@needs_prlimit
def test_package_is_not_blamed_if_memory_is_low(tmp_path: Path) -> None:
    """A shared library that can't be mapped raises ImportError."""
    program = tmp_path / "program.py"
    program.write_text(
        f"import sys\nsys.path.insert(0, {str(ROOT)!r})\nfrom base import environment\nenvironment.enter(__name__)\n"
        "taken = bytes(24 << 20)\nprint('started')\nraise ImportError('failed to map segment', name='msgpack')\n"
    )
    done = subprocess.run([*with_spare_memory(38), sys.executable, program], capture_output=True, text=True)
    assert (done.stdout, done.stderr, done.returncode) == ("started\n", NOT_STARTED, 2)


def test_large_stack_limit_does_not_use_up_the_address_space() -> None:
    if shutil.which("prlimit") is None or resource.getrlimit(resource.RLIMIT_STACK)[1] != resource.RLIM_INFINITY:
        pytest.skip("not applicable: the stack limit can't be raised")
    script = "joinServer 0\njoinServer 1\njoinClient 5 0\nput 5 k v\nstabilize\nprintStore 1\n"
    assert run(script, prefix=("prlimit", f"--stack={512 << 20}", f"--as={1 << 30}")) == (b"k:v\n", "", 0)


# -- descriptors -------------------------------------------------------------------------------------------

JOINS = "".join(f"joinServer {node_id}\n" for node_id in range(16))


def test_soft_descriptor_limit_is_raised() -> None:
    """The master alone has two for each server."""
    assert run(JOINS + "stabilize\n", *NO_GOSSIP, prefix=("sh", "-c", 'ulimit -Sn 24; exec "$0" "$@"')).stderr == ""


def test_hard_descriptor_limit() -> None:
    result = run(JOINS + "stabilize\n", *NO_GOSSIP, prefix=("sh", "-c", 'ulimit -n 24; exec "$0" "$@"'))
    reason = "could not be started: can't open a connection: Too many open files"
    reported = re.compile(rf"error: line \d+: joinServer: server \d+ {reason}")
    assert len(result.errors) > 3 and all(reported.fullmatch(error) for error in result.errors)
