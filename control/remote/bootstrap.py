"""What runs on a host before its agent does, and until that has ended: it starts the agent, and clears up behind it.

May live here: this, and only with what Python itself has. The file is sent to hosts as text, since these may have
another version of Python, and nothing of Daadkvs. It is run there by ssh (control/remote/ssh_hosts.py), or as a task of a
Dask worker (control/remote/dask_cluster.py).

An agent is wanted as long as its standard input is open. Whoever runs this file holds the other end. So the agent ends
with this process as well, whatever has ended it.

Nothing is raised: a Dask worker would write the arguments of a task that fails to its log, and there are keys in them.
"""

from __future__ import annotations

import glob
import io
import json
import os
import pickle
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Callable
from typing import Any

LOOK_SECONDS = 0.2
"""How often to look whether the agent is still wanted."""

END_SECONDS = 1.5
"""How long an agent may take to end by itself, with all that it has started."""

MARK = b"daadkvs: "
"""How the line begins that is told by way of ssh."""

BEGIN = """
import gc
gc.disable()  # what is imported is no garbage
import json, os, sys
data = b""
while data.count(b"\\n") < 2:
    more = os.read(0, 1 << 16)
    data += more or sys.exit(1)
path, terms, _ = data.split(b"\\n")
sys.path[:] = json.loads(path)
try:
    from control.remote import agent
except Exception as error:
    print(json.dumps({"error": f"{type(error).__name__}: {error}"}), flush=True)
    os._exit(1)
agent.main(terms, sys.argv[1])
"""
"""The program of an agent; its standard input begins with two lines: where modules are, and the terms."""


def deliver(parcel: bytes, say: Callable[[str], object], is_wanted: Callable[[], bool]) -> None:
    """Start an agent, and return when it has ended, or has been ended since it is not wanted any more.

    *parcel*: the two archives of `certificates_and_code.packed_code`, the packed `control.remote.agent.Terms`, and a part
    of the name of the agent's folder, pickled. *say* is called once, with what the agent says of itself, or why there
    is none: JSON.
    """
    agent, folder, is_told = None, "", False
    try:
        modules, packages, terms, checkout = pickle.loads(parcel)
        base = "/tmp" if os.access("/tmp", os.W_OK | os.X_OK) else tempfile.gettempdir()
        folder = tempfile.mkdtemp(prefix=f"daadkvs-{os.geteuid()}-{checkout}-", dir=base)
        agent = _start(modules, packages, terms, folder)
        while is_wanted():
            if select.select([agent.stdout], [], [], LOOK_SECONDS)[0]:
                line = agent.stdout.readline().decode()
                if not line:
                    break  # it has ended
                say(line)
                is_told = True
        if not is_told:
            say(json.dumps({"error": "the agent has ended as it started"}))
    except BaseException as error:
        if not is_told:
            say(json.dumps({"error": f"{type(error).__name__}: {error}"}))
    finally:
        _clear_up(agent, folder)


def _start(modules: bytes, packages: bytes, terms: bytes, folder: str) -> Any:
    archive, unpacked = os.path.join(folder, "modules.zip"), os.path.join(folder, "packages")
    with open(archive, "wb") as file:
        file.write(modules)
    with zipfile.ZipFile(io.BytesIO(packages)) as packed:
        packed.extractall(unpacked)
    environment = {"MALLOC_ARENA_MAX": "1", **os.environ}  # as scripts/master.sh has it
    environment.pop("MALLOC_TRIM_THRESHOLD_", None)  # Dask sets it; servers would spend their time on giving back
    agent = subprocess.Popen(
        [sys.executable, "-I", "-S", "-c", BEGIN, folder],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=None if "DAADKVS_DEBUG" in os.environ else subprocess.DEVNULL,
        cwd=folder,
        env=environment,
        start_new_session=True,
    )
    assert agent.stdin is not None
    path = [archive, unpacked, *(entry for entry in sys.path if entry)]
    agent.stdin.write(json.dumps(path).encode() + b"\n" + terms + b"\n")
    agent.stdin.flush()
    return agent


def _clear_up(agent: Any, folder: str) -> None:
    """Have an agent end, or kill it with all that it has started; and remove its folders, if that is left to do."""
    if agent is not None:
        try:
            agent.stdin.close()
            select.select([agent.stdout], [], [], END_SECONDS)
            os.killpg(agent.pid, signal.SIGKILL)
        except OSError:
            pass  # it has ended before, and so has everything in its session
        agent.wait()
    if folder:
        shutil.rmtree(folder, ignore_errors=True)
        for stores in glob.glob(f"{glob.escape(tempfile.gettempdir())}/{os.path.basename(folder)}-stores-*"):
            shutil.rmtree(stores, ignore_errors=True)


# -- the two ways by which it is run -----------------------------------------------------------------------


def by_ssh() -> None:
    """Run as the command of an ssh connection: the parcel is on standard input, which ends when ssh does."""

    def is_wanted() -> bool:
        return not select.select([0], [], [], 0)[0]

    length = int(sys.stdin.buffer.readline())
    deliver(sys.stdin.buffer.read(length), lambda line: print(MARK.decode() + line, flush=True), is_wanted)


def by_dask(parcel: bytes, topic: str, mark: str) -> None:
    """Run as a task of a Dask worker, until the future of this task is released or cancelled.

    What the agent says is an event under this *topic*: (mark, line).
    """
    from distributed import get_worker, secede

    worker = get_worker()
    key = worker.get_current_task()
    secede()  # so that the worker has a thread for other tasks

    def is_wanted() -> bool:
        task = worker.state.tasks.get(key)
        return task is not None and task.state != "cancelled"

    deliver(parcel, lambda line: worker.log_event(topic, (mark, line)), is_wanted)
