"""Batches: many puts and gets in flight at once, with the same results as running them one at a time.

Batches exist only for speed, so a first reading can skip every folder that is named `batches`. This one has the logic
of all three sides, without I/O. The master's calls are in control/batches/, and the others' in node/batches/.
Only an ordinary run of the unedited store uses batches (control/batches/guard.py).

Theory of operation
-------------------
On its own, a command costs two round trips: master to client, and client to server. The master therefore sends
consecutive puts and gets together if they are already waiting on its standard input.

The commands of a *batch* get consecutive timestamps. Those of one client form its *sub-batch*, which travels as columns
(base/formats/messages.py). The client adds its vector clock, and sends the sub-batch to its first running server.
A batch takes effect on all its servers or on none, by two-phase commit:

    master                clients                server
    | -- sub-batches ---> | -- sub-batch ------> |   waits for all sub-batches,
    |                     |                      |   decides and logs everything at once
    | <- answers -------- | <- reply ----------- |
    | -- commit or discard --------------------> |   applies the writes, or truncates its log

1. *Prepare.* A server waits for the sub-batches of all clients that use it in this batch. It decides their commands
   in timestamp order, which is script order, and logs the writes in one record, but does not apply them.
   It *aborts* instead if a sub-batch is late, if the answers would be too large for a message, or if logging fails.
2. *Commit*, if every client has returned its answers and no get has *missed*. A get misses if the session rejects
   its answer and has another server to ask. The master then prints the answers in script order.
3. Otherwise *discard*. Servers drop their decisions and truncate their logs, and clients restore their sessions.
   Nothing of the batch remains, so its commands run again as if they were new, with new timestamps (planner.py).

While a server is prepared, nothing else changes its replica or its log: exchanges and single operations wait. So the
batch appears to run at the instant at which the last server prepares, and its record stays last in each log.

Changes of connections
----------------------
While gossip is off, a batch may span createConnection and breakConnection. They take effect after the commit
(connection_changes.py). A link between servers can't affect a put or get meanwhile. A client may *move*, though: get
another first server. It then has one sub-batch for each stay on a server, and sends each after the reply to the one
before, because its clock must carry that reply to the next server.

So in a batch with moves, a server can't wait for all sub-batches before it replies. The master numbers each server's
sub-batches by their first commands, and says where the next one starts (`Turn`). Once sub-batches 0 to n have arrived,
the server decides all commands before that point, and replies to each sub-batch that is then complete. This can't
deadlock: the earliest command that is undecided anywhere waits for no other.

A server still logs only once, before it replies to the sub-batch that arrives last. So when all clients have all their
answers, every server has logged.

Failures
--------
A server that fails after it has answered all sub-batches keeps the writes in its log, so the batch can still commit.
If the batch is discarded, the master kills each server that does not confirm this, and truncates that server's log.

That truncation can fail too, and the discarded writes then return with the server. If a client moved in the batch,
their clocks count puts that other servers have discarded. A new put that took one of those dots would seem to have
happened before them, and be replaced. So if a batch with moves loses a server, the other servers *skip* its dots.

Only the master ends a prepared batch. If a signal stops the run first, the master truncates all logs. If it is killed,
the writes, which nobody was told of, survive in some logs.

May import: base/formats/, model.py, vector_clock.py, node/protocol/session.py.
"""
