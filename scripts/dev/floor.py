"""A lower bound for a run with 5 servers and 5 clients: import RPyC, fork the same 16 processes, and ping each once.

The benchmarks run this file as a program. It must import nothing of Daadkvs, and nothing that it doesn't need.
"""

import gc
import os
import socket

Tree = list["Tree"]
"""The children of a process."""

SERVER: Tree = []
CLIENT: Tree = []
WATCHDOG: Tree = [SERVER]
FORK_SERVER: Tree = 5 * [WATCHDOG] + 5 * [CLIENT]

_connections: list[object] = []
"""Keeps connections until the exit. Closing one would wait for a reply that never comes."""


def run_processes(trees: Tree) -> None:
    """Fork a child for each tree, ping all of them at once, and wait until they have exited."""
    import rpyc

    children = []
    for tree in trees:
        ours, theirs = socket.socketpair()
        if (pid := os.fork()) == 0:
            ours.close()
            run_processes(tree)
            connection = rpyc.connect_stream(rpyc.SocketStream(theirs))
            connection.serve(None)
            os._exit(0)
        theirs.close()
        connection = rpyc.connect_stream(rpyc.SocketStream(ours))
        children.append((pid, connection, connection.async_request(rpyc.core.consts.HANDLE_PING, b"ping")))
    for pid, _, reply in children:
        reply.wait()
        os.waitpid(pid, 0)
    _connections.extend(children)


if __name__ == "__main__":
    gc.disable()
    import msgpack  # noqa: F401 - every process of a run needs it

    run_processes([FORK_SERVER])
    os._exit(0)
