"""A program that imports some modules once, and forks a process for each request. support/forking.py is its client.

Its arguments are the checkout and the modules. A request is one byte on standard input, which is a Unix socket. It
carries four descriptors: a channel, and the new process's stdin, stdout and stderr. The client writes a line of JSON to
the channel, which describes the process. It reads two lines back: the process id, and later the exit status.
"""

import fcntl
import gc
import json
import os
import runpy
import signal
import socket
import sys
import tempfile
import termios
from contextlib import suppress
from importlib import import_module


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
    os._exit(0)


def take_terminal() -> None:
    """Lead a new session, whose terminal is the one among the standard streams."""
    os.setsid()
    fcntl.ioctl(next(filter(os.isatty, range(3))), termios.TIOCSCTTY, 0)


def fork(channel: int, streams: list[int]) -> list[str]:
    """Fork again, and return the command line in the child. The parent stays to report the exit status."""
    with open(channel, "rb", closefd=False) as lines:
        argv, directory, environment, terminal = json.loads(lines.readline())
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
    if terminal:
        take_terminal()
    for number, name in enumerate(("stdin", "stdout", "stderr")):  # the old objects describe other kinds of file
        old, buffering = getattr(sys, name), 1 if number == 2 else -1
        new = open(number, old.mode, buffering, old.encoding, old.errors, newline="\n", closefd=False)  # noqa: SIM115
        setattr(sys, name, new)
        setattr(sys, f"__{name}__", new)
    os.chdir(directory)
    os.environ.clear()
    os.environ.update(environment)
    tempfile.tempdir = None
    return argv


def main() -> None:
    """Serve requests. Each program runs as `__main__` and exits through the interpreter, as usual."""
    sys.path.insert(0, sys.argv[1])
    for name in sys.argv[2:]:
        import_module(name)
    del sys.path[0]
    with suppress(ModuleNotFoundError):
        from setproctitle import getproctitle

        getproctitle()  # it can find the space for titles only while the environment is unchanged
    gc.freeze()
    channel, *streams = serve()
    sys.orig_argv = fork(channel, streams)
    globals()["__name__"] = "runpy"  # this stands in for the interpreter, and must not look like a host such as pdb
    if sys.orig_argv[1] == "-m":
        sys.argv = sys.orig_argv[2:]
        sys.path.insert(0, os.getcwd())
        runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
    elif sys.orig_argv[1] == "-c":
        sys.argv = ["-c", *sys.orig_argv[3:]]
        sys.path.insert(0, "")
        exec(sys.orig_argv[2], {"__name__": "__main__"})
    else:
        sys.argv = sys.orig_argv[1:]
        runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
