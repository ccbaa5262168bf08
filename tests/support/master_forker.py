"""A program that imports the master once, and forks one for each request. support/forked_masters.py is its client.

A request is one byte on standard input, which is a Unix socket. It carries four descriptors: a channel, and the
master's stdin, stdout and stderr. The client writes a line of JSON to the channel, with the command line and the
directory. It reads two lines back: the master's process id, and later its exit status.
"""

from __future__ import annotations

import gc
import json
import os
import runpy
import signal
import socket
import sys
from contextlib import suppress


def reap() -> None:
    """Collect the children that have exited."""
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass


def serve() -> list[int]:
    """Fork for each request, and return its descriptors in the child. Exit when the client is gone."""
    signal.signal(signal.SIGCHLD, lambda *_: reap())
    with socket.socket(fileno=os.dup(0)) as requests:
        while descriptors := socket.recv_fds(requests, 1, 4)[1]:
            if os.fork() == 0:
                signal.signal(signal.SIGCHLD, signal.SIG_DFL)
                return descriptors
            for descriptor in descriptors:
                os.close(descriptor)
    sys.exit()


def fork_master(channel: int, streams: list[int]) -> None:
    """Fork again, and return in the child, set up as the master. The parent stays to report its exit status."""
    with open(channel, "rb", closefd=False) as lines:
        argv, directory = json.loads(lines.readline())
    if pid := os.fork():
        try:
            for stream in streams:
                os.close(stream)
            os.write(channel, b"%d\n" % pid)
            os.write(channel, b"%d\n" % os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
        finally:
            os._exit(0)
    os.close(channel)
    for standard, stream in enumerate(streams):
        os.dup2(stream, standard)
        os.close(stream)
    os.chdir(directory)
    sys.orig_argv, sys.argv = argv, argv[1:]


def main() -> None:
    """Serve requests. Each master runs master.py as `__main__` and exits through the interpreter, as usual."""
    sys.path.insert(0, sys.argv[1])
    from scripts.forked_masters import preload

    preload()
    gc.freeze()
    channel, *streams = serve()
    fork_master(channel, streams)
    runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
