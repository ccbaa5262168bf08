"""docs/json.md: Versions, Snapshots, Pausing gossip. docs/python.md: Resolving a conflict."""

import time

from daadkvs import DaadkvsError, Run

CLUSTER = "joinServer 0\njoinServer 1\njoinClient 10 0\njoinClient 11 1\n"


def counters(clock: list[list[int]]) -> dict[int, int]:
    """Return the counter of each server. No server restarts here."""
    return {server: counter for server, _incarnation, counter in sorted(clock)}


with Run(gossip_interval=0) as run:
    run.script(CLUSTER + "put 10 cart milk\nput 11 cart eggs\nput 11 note " + "n" * 300 + "\nstabilize")
    carts = run.versions(0, "cart")
    print([(cart.value, counters(cart.clock)) for cart in carts], carts[0].timestamp > carts[1].timestamp)
    print(run.versions(0, "nothing"))
    for line in ("versions 0", "versions 0 cart", "versions 10", "versions 11 note"):
        reply = run.command(line).json
        print(line, reply["f"], reply["ids"], reply.get("key"), counters(reply["clock"]))
        for one in reply["versions"]:
            print(" ", one["key"], len(one.get("value", "")), counters(one["clock"]), one["timestamp"] > 0)
    for server in run.snapshot()["siblings"]:
        print("siblings", server["id"], [(one["key"], one["value"], one["size"]) for one in server["versions"]])
    run.put(10, "cart", "eggs milk")
    run.stabilize()
    print([(cart.value, counters(cart.clock)) for cart in run.versions(1, "cart")])
    try:
        run.versions(7, "cart")
    except DaadkvsError:
        print("an unknown id is an error")

with Run(gossip_interval=0.01) as run:
    run.pause_gossip()
    run.script(CLUSTER + "put 10 colour red")
    time.sleep(0.2)
    print("paused", run.store(1))
    run.resume_gossip()
    for _ in range(6000):
        if run.store(1):
            break
        time.sleep(0.01)
    print("resumed", run.store(1))
