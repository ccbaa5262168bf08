"""docs/json.md, "Snapshots": clocks, sessions, exchanges and lost.

Only what any correct vector clock gives is recorded: a clock has its own write, and the versions of its key that the
writer had seen. It may have more.
"""

from typing import Any

from daadkvs import Run


def counters(clock: list[list[int]]) -> dict[int, int]:
    """Return the counter of each server. No server restarts here."""
    return {server: counter for server, _incarnation, counter in clock}


def show(versions: list[dict[str, Any]]) -> list[tuple[str, str, bool]]:
    """Return the key and value of each version, and whether its clock has the entries that it must have."""
    shown = []
    for version in versions:
        value, entries = puts[version["timestamp"]]
        clock = counters(version["clock"])
        shown.append((version["key"], value, all(clock.get(server, 0) >= entries[server] for server in entries)))
    return sorted(shown)


with Run(gossip_interval=0) as run:
    run.script("joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1")
    puts = {run.put(5, "colour", "red").timestamp: ("red", {0: 1})}
    run.script("createConnection 5 1\nbreakConnection 5 0")
    puts[run.put(5, "colour", "blue").timestamp] = ("blue", {0: 1, 1: 1})
    puts[run.put(6, "shape", "round").timestamp] = ("round", {1: 2})
    first = run.snapshot()
    for store in first["clocks"]:
        print("clocks", store["id"], show(store["versions"]))
    for session in first["sessions"]:
        print("session", session["id"], "whole" in session, show(session["versions"]))

    run.stabilize()
    run.get(5, "shape")
    second = run.snapshot(first["number"])
    for store in second["clocks"]:
        if store["versions"]:
            print("clocks", store["id"], show(store["versions"]))
    for session in second["sessions"]:
        if session["id"] == 5:
            print("session 5", [entry for entry in show(session["versions"]) if entry[0] == "shape"])
    for one in second["exchanges"]:
        if one["to"] == 0 and one["versions"]:
            print("exchange", one["from"], one["time"] > 0, counters(one["vector"]), show(one["versions"]))

    run.shape_connection(5, 1, "1ms", loss="50%")
    run.script("get 5 shape\nprintStore 1\n" * 20)
    lost = run.snapshot(second["number"])["lost"]
    print("lost", {frozenset((one["from"], one["to"])) for one in lost}, all(one["time"] > 0 for one in lost))
