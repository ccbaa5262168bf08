"""docs/python.md, "Counting messages", and its use in docs/measure-the-store.md."""

from collections import Counter

from daadkvs import Run

with Run(gossip_interval=0) as run:
    run.script("joinServer 0\njoinServer 1\njoinServer 2\njoinClient 5 0")
    put = run.put(5, "colour", "red")
    stabilize = run.stabilize()
    run.stores()
    messages = run.messages()

for message in messages:
    if message["line"] == put.line and message["name"] == "put":
        print(*(message[field] for field in ("sender", "receiver", "name", "kind", "lost")), sep=", ")
pulls = [message for message in messages if message["line"] == stabilize.line and message["name"] == "pull"]
print(sorted(Counter((message["kind"], message["sender"]) for message in pulls).items()))
times = [message["time"] for message in messages]
print("in order:", times == sorted(times))
