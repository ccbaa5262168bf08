"""Runs on a host to unpack the code, start the agent and clean up after it.

ssh and Dask send this file as source text, so it may import only the standard library. The agent runs for as long as
its standard input is open. This process holds the other end, so the agent exits when it dies.

No exception may escape: Dask logs the arguments of a failed task, and they include a private key.
"""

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

POLL_SECONDS = 0.2
"""How often to check whether the agent is still needed."""

EXIT_SECONDS = 1.5
"""How long an agent and its children may take to exit before they are killed."""

MARKER = "daadkvs-agent-greeting: "
"""Separates the agent's greeting from whatever the login shell prints."""

AGENT_MAIN = """
import gc
gc.disable()  # imports create no garbage
import json, os, sys
data = b""
while data.count(b"\\n") < 2:
    more = os.read(0, 1 << 16)
    data += more or sys.exit(1)
path, config, _ = data.split(b"\\n")
sys.path[:] = json.loads(path)
try:
    from control.remote import agent
except Exception as error:
    print(json.dumps({"error": f"{type(error).__name__}: {error}"}), flush=True)
    os._exit(1)
agent.main(config, sys.argv[1])
"""
"""The agent's main program. Its standard input starts with two lines: `sys.path` and the `AgentConfig`."""


def run_agent(payload: bytes, report: Callable[[str], object], is_needed: Callable[[], bool]) -> None:
    """Run an agent until it exits or *is_needed* returns false.

    *payload* is a pickled tuple: the two archives of a `Bundle`, an encoded `AgentConfig` and the checkout's hash.
    *report* is called once with a line of JSON: the agent's greeting or an error.
    """
    agent, folder, has_reported = None, "", False
    try:
        modules, packages, config, checkout = pickle.loads(payload)
        base = "/tmp" if os.access("/tmp", os.W_OK | os.X_OK) else _temporary_folder()
        folder = tempfile.mkdtemp(prefix=f"daadkvs-{os.geteuid()}-{checkout}-", dir=base)
        agent = _start(modules, packages, config, folder)
        while is_needed():
            if select.select([agent.stdout], [], [], POLL_SECONDS)[0]:
                line = agent.stdout.readline().decode()
                if not line:
                    break  # the agent has exited
                report(line)
                has_reported = True
        if not has_reported:
            report(json.dumps({"error": "the agent exited during start-up"}))
    except BaseException as error:
        if not has_reported:
            report(json.dumps({"error": f"{type(error).__name__}: {error}"}))
    finally:
        _clean_up(agent, folder)


def _temporary_folder() -> str:
    return os.path.abspath(tempfile.gettempdir())  # it returns "." for TMPDIR=.


def _start(modules: bytes, packages: bytes, config: bytes, folder: str) -> Any:
    archive, unpacked = os.path.join(folder, "modules.zip"), os.path.join(folder, "packages")
    with open(archive, "wb") as file:
        file.write(modules)
    with zipfile.ZipFile(io.BytesIO(packages)) as packed:
        packed.extractall(unpacked)
    environment = {"MALLOC_ARENA_MAX": "1", **os.environ}  # as in scripts/master.sh
    environment["TMPDIR"] = _temporary_folder()  # the agent has another working directory
    environment.pop("MALLOC_TRIM_THRESHOLD_", None)  # set by Dask; it slows the servers down
    agent = subprocess.Popen(
        [sys.executable, "-I", "-S", "-c", AGENT_MAIN, folder],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=None if "DAADKVS_DEBUG" in os.environ else subprocess.DEVNULL,
        cwd=folder,
        env=environment,
        start_new_session=True,
    )
    assert agent.stdin is not None
    path = [archive, unpacked, *(entry for entry in sys.path if entry)]
    agent.stdin.write(json.dumps(path).encode() + b"\n" + config + b"\n")
    agent.stdin.flush()
    return agent


def _clean_up(agent: Any, folder: str) -> None:
    """Stop the agent and its children, by force if necessary, and remove any folders that it left."""
    if agent is not None:
        try:
            agent.stdin.close()
            select.select([agent.stdout], [], [], EXIT_SECONDS)
            os.killpg(agent.pid, signal.SIGKILL)
        except OSError:
            pass  # the agent and its children have already exited
        agent.wait()
    if folder:
        shutil.rmtree(folder, ignore_errors=True)
        for stores in glob.glob(f"{glob.escape(_temporary_folder())}/{os.path.basename(folder)}-stores-*"):
            shutil.rmtree(stores, ignore_errors=True)


# -- entry points ----------------------------------------------------------------------------------------


def run_from_ssh() -> None:
    """Run as an ssh command. The payload is on standard input, which closes when ssh exits."""

    def is_needed() -> bool:
        return not select.select([0], [], [], 0)[0]

    length = int(sys.stdin.buffer.readline())
    run_agent(sys.stdin.buffer.read(length), lambda line: print(MARKER + line, flush=True), is_needed)


def run_from_dask(payload: bytes, topic: str, tag: str) -> None:
    """Run as a Dask task until its future is released. The greeting is sent as the event (*tag*, line)."""
    from distributed import get_worker, secede

    worker = get_worker()
    key = worker.get_current_task()
    secede()  # free the worker's thread for other tasks

    def is_needed() -> bool:
        task = worker.state.tasks.get(key)
        return task is not None and task.state != "cancelled"

    run_agent(payload, lambda line: worker.log_event(topic, (tag, line)), is_needed)
