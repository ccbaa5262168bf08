"""docs/json.md, "Snapshots"; docs/python.md: snapshot() and hosts()."""

import json
import os
import subprocess
import sys
from typing import Any

from daadkvs import Run

START = "joinServer 0\njoinServer 1\njoinClient 5 0\n"
WRITE = f"put 5 colour red\nput 5 long {'x' * 150}\nstabilize\n"


def show(snapshot: dict[str, Any]) -> None:
    """Print the documented fields."""
    print(snapshot["type"], snapshot["number"], "line" in snapshot, snapshot["time"] > 0)
    # Snapshot 2 follows the puts, which may change fields that a later release adds to the status.
    if snapshot["number"] != 2 and (status := snapshot.get("status")):
        print("  partitions", status["partitions"])
        print("  servers", [(one["id"], one["state"], one["links"], one["pid"] > 0) for one in status["servers"]])
        print("  clients", [(one["id"], one["state"], one["connections"]) for one in status["clients"]])
    for store in snapshot.get("stores", ()):
        print("  store", store["id"], "whole" in store)
        for key, value, timestamp, size in sorted(store["entries"]):
            print("   ", key, value[:5], len(value), timestamp > 0, size)
    for told in snapshot.get("told", ()):
        if told["keys"]:
            print("  told", told["from"], told["to"], sorted(told["keys"]), told["time"] > 0)


master = [sys.executable, f"{os.environ['DAADKVS']}/master.py", "--json", "--record", "--gossip-interval=0"]
script = f"{START}snapshot 0\n{WRITE}snapshot 1\nsnapshot 2\nsnapshot 1\nget 5 colour\n"
for line in subprocess.check_output(master, input=script, text=True).splitlines()[1:]:
    answer = json.loads(line)
    if answer["type"] == "snapshot":
        show(answer)
    else:
        print(answer["type"], answer["line"], answer["f"])

with Run(gossip_interval=0) as run:
    run.script(START)
    show(first := run.snapshot())
    run.script(WRITE)
    show(second := run.snapshot(since=first["number"]))
    run.break_connection(0, 1)
    show(run.snapshot(second["number"]))
    print(run.hosts(), "snapshot" in str(run.history()))
    run.shape_connection(5, 0, "1ms", loss="50%")
    run.script("get 5 colour\nprintStore 0\n" * 20)
    lost = run.snapshot()["lost"]
    print("lost", {frozenset((one["from"], one["to"])) for one in lost}, all(one["time"] > 0 for one in lost))
