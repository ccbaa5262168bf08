"""docs/json.md, "Snapshots": node_clocks, empty_exchanges, and the clocks of exchanges and sessions.

The clocks are exact: they follow the rules under "Vector clocks" in docs/protocol.md. Which exchanges are empty depends
on what servers keep, so only their combined effect is recorded.
"""

from typing import Any

from daadkvs import Run


def counters(clock: list[list[int]]) -> dict[int, int]:
    """Return the counter of each server. No server restarts here."""
    return {server: counter for server, _incarnation, counter in sorted(clock)}


def versions(owner: dict[str, Any]) -> list[tuple[str, dict[int, int]]]:
    """Return the key and clock of each version."""
    return [(one["key"], counters(one["clock"])) for one in sorted(owner["versions"], key=lambda one: one["key"])]


def step(script: str, field: str = "") -> dict[str, Any]:
    """Run a script, print the node clocks that it changed and the versions in *field*, and return the snapshot."""
    run.script(script)
    snapshot = run.snapshot(numbers[-1])
    numbers.append(snapshot["number"])
    print(script.replace("\n", "; "))
    print("  node_clocks", sorted((one["id"], counters(one["clock"])) for one in snapshot.get("node_clocks", ())))
    for one in snapshot.get(field, ()):
        if one["versions"]:
            print(f"  {field}", one["id"], versions(one))
    return snapshot


numbers = [0]
with Run(gossip_interval=0) as run:
    step("joinServer 0\njoinServer 1\njoinServer 2\njoinClient 5 0\njoinClient 6 1")
    step("breakConnection 0 1\nbreakConnection 0 2\nbreakConnection 1 2")
    step("put 5 colour red", "clocks")
    step("put 6 shape round", "clocks")
    step("createConnection 5 1\nbreakConnection 5 0\nget 5 shape", "sessions")
    step("put 5 size large", "clocks")
    for one in step("createConnection 1 2\nstabilize")["exchanges"]:
        clocks = {name: counters(one[name]) for name in ("vector", "clock", "merged")}
        print("  exchange", one["from"], one["to"], clocks, versions(one))

with Run(gossip_interval=0) as run:
    step("joinServer 0\njoinServer 1\njoinClient 5 0\njoinClient 6 1\nput 6 colour red\nput 5 colour blue")
    snapshot = step("stabilize")
    empty = snapshot.get("empty_exchanges", [])
    print("  empty exchanges carry no writes:", not any(one["versions"] for one in empty))
    exchanges = sorted(snapshot["exchanges"] + empty, key=lambda one: one["time"])
    print("  merged last", sorted({one["to"]: counters(one["merged"]) for one in exchanges}.items()))
