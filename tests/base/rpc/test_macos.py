"""The code paths for macOS, as far as another system can run them."""

from pathlib import Path

import pytest
from support.incarnations import run_python

AS_MACOS = """
import rpyc, sys  # libraries must see the real platform
sys.platform = "darwin"
"""

REFUSED_AT_FIRST = """
import socket
from base.rpc import addresses, transport

listener = socket.socket(socket.AF_UNIX)
listener.bind(sys.argv[1])
attempts = 0

def listen_on_third_attempt(event, _):
    global attempts
    if event == "socket.connect":
        attempts += 1
        if attempts == 3:
            listener.listen()

sys.addaudithook(listen_on_third_attempt)
addresses.connect("unix:" + sys.argv[1], 30).close()
print(attempts)
"""


@pytest.mark.long
def test_setproctitle_is_not_imported() -> None:
    program = "import client, control.cluster, watchdog; print('setproctitle' in sys.modules)"
    assert run_python(AS_MACOS + program) == "False"


def test_refusal_is_retried(socket_folder: Path) -> None:
    """A socket that isn't listening yet gives the ECONNREFUSED that a full backlog gives on macOS."""
    assert run_python(AS_MACOS + REFUSED_AT_FIRST, socket_folder / "s") == "3"


END_OF_A_DYING_GROUP = """
import os, sys
from support import elsewhere

elsewhere.imitate_macos()
from base.processes.spawner import ForkServer
from scripts.dev.driver import state, wait_until

def keep_write_end(real_pipe=os.pipe):  # like a process that is slow to exit, so that the sentinel stays open
    reader, writer = real_pipe()
    os.dup(writer)
    return reader, writer

os.pipe, real_pipe = keep_write_end, os.pipe
server = ForkServer(sys.exit, sys.argv[1], lambda: None, 1.0)
os.pipe = real_pipe
wait_until(lambda: state(server.pid) == "Z", "the fork server's exit")
server.end(0.01)
print(state(server.pid))
"""


@pytest.mark.long
def test_group_of_zombies_is_not_an_error(tmp_path: Path) -> None:
    """Killing it fails with EPERM."""
    assert run_python(END_OF_A_DYING_GROUP, tmp_path) == "x"
