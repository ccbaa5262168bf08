"""Typical student submissions: each is the correct program right.py with at most one bug.

marks.toml lists the marks that they deserve. A submission is a master.py that calls `start` with a class name.
"""

import os
import random
import signal
import socket
import sys
from collections.abc import Iterator

from by_id import ById
from right import Peer, Version


def start(name: str) -> None:
    """Run the named program. It handles neither comments nor CRLF."""
    program = globals()[name]()
    for line in sys.stdin.buffer:
        assert b"\r" not in line and not line.startswith(b"#")
        program.do(line.rstrip(b"\n"))
        program.flush()
    program.end()


class Correct(Peer):
    """Has no bug."""

    def flush(self) -> None:
        """Flush the output after each command."""
        sys.stdout.flush()

    def end(self) -> None:
        """Finish after the last command."""


class RewritesOutput(Correct):
    """Rewrites each output line."""

    def changed(self, line: bytes) -> bytes:
        return line

    def get(self, client: int, key: bytes) -> Iterator[bytes]:
        return map(self.changed, super().get(client, key))

    def printStore(self, server: int) -> Iterator[bytes]:
        return map(self.changed, super().printStore(server))


# -- correct, each in its own way ---------------------------------------------------------------------------


class Gossips(Correct):
    """Gossips at random after every command."""

    def do(self, line: bytes) -> None:
        super().do(line)
        for one, other in map(sorted, self.links):
            if random.random() < 0.5:
                self.exchange(self.stores[one], self.stores[other])


class WritesCrlf(RewritesOutput):
    """Prints Windows line endings."""

    def changed(self, line: bytes) -> bytes:
        return line + b"\r"


class EndsWithStatusOne(Correct):
    """Always exits with status 1."""

    def end(self) -> None:
        sys.exit(1)


class KeepsStateInTmp(Correct):
    """Appends each command to a file in /tmp, and replays that file at start-up."""

    def __init__(self) -> None:
        super().__init__()
        with open("/tmp/kvs-homework.log", "ab+") as self.log:
            self.log.seek(0)
            for line in self.log.read().splitlines():
                super().do(line)

    def do(self, line: bytes) -> None:
        with open("/tmp/kvs-homework.log", "ab") as log:
            log.write(line + b"\n")
        super().do(line)


class ListensOnAPort(Correct):
    """Binds a fixed port."""

    def __init__(self) -> None:
        super().__init__()
        self.listener = socket.create_server(("127.0.0.1", 50123))


class LeavesProcesses(Correct):
    """Never stops the process of its first server."""

    def joinServer(self, server: int) -> None:
        super().joinServer(server)
        if len(self.stores) == 1 and os.fork() == 0:
            os.setsid()
            while True:
                signal.pause()


# -- what is printed ----------------------------------------------------------------------------------------


class PrintsDebugLines(Correct):
    """Logs each command on stdout."""

    def do(self, line: bytes) -> None:
        print("DEBUG", line.decode(), flush=True)
        super().do(line)


class ShowsPrompt(Correct):
    """Reads each command by input("> "), which prints this prompt."""

    def do(self, line: bytes) -> None:
        print("> ", end="", flush=True)
        super().do(line)


class AnswersWithSpace(RewritesOutput):
    """Prints `key value`."""

    def changed(self, line: bytes) -> bytes:
        return line.replace(b":", b" ", 1)


class AnswersWithSpaceAfterColon(RewritesOutput):
    """Prints `key: value`."""

    def changed(self, line: bytes) -> bytes:
        return line.replace(b":", b": ", 1)


class AnswersWithoutKeys(RewritesOutput):
    """Prints `value`, also for each key of a store."""

    def changed(self, line: bytes) -> bytes:
        return line.partition(b":")[2]


class GetsWithoutKeys(Correct):
    """Prints `value` for a get, but stores with their keys."""

    def get(self, client: int, key: bytes) -> Iterator[bytes]:
        return (line.partition(b":")[2] for line in super().get(client, key))


class AnswersTwice(RewritesOutput):
    """Prints each line twice."""

    def changed(self, line: bytes) -> bytes:
        return line + b"\n" + line


class PrintsNone(RewritesOutput):
    """Prints `None` for a key without a value."""

    def changed(self, line: bytes) -> bytes:
        return line.replace(b"ERR_KEY", b"None")


class PrintsStoresUnsorted(Correct):
    """Prints stores in insertion order."""

    def printStore(self, server: int) -> Iterator[bytes]:
        for key, (_, value) in self.stores[server].items():
            yield key + b":" + value


class PrintsStoresInOneLine(Correct):
    """Prints a store as `a:1, b:2`."""

    def printStore(self, server: int) -> Iterator[bytes]:
        yield b", ".join(super().printStore(server))


class PrintsTitles(Correct):
    """Prints a heading above each store."""

    def printStore(self, server: int) -> Iterator[bytes]:
        yield b"--- server %d ---" % server
        yield from super().printStore(server)


class CutsValuesAtSpaces(Correct):
    """Stores the first word of a value."""

    def put(self, client: int, key: bytes, value: bytes) -> None:
        super().put(client, key, value.split()[0])


class RefusesSpaces(Correct):
    """Exits at a value that contains a space."""

    def put(self, client: int, key: bytes, value: bytes) -> None:
        if b" " in value:
            sys.exit(f"put {client} {key.decode()}: there are too many words")
        super().put(client, key, value)


class LosesItsBuffer(Correct):
    """Exits without flushing its output."""

    def __init__(self) -> None:
        super().__init__()
        sys.stdout = open(1, "w", closefd=False)  # noqa: SIM115 (a buffer, whatever PYTHONUNBUFFERED says)

    def flush(self) -> None:
        pass

    def end(self) -> None:
        os._exit(0)


class DoesNothing(Correct):
    """Reads its commands and exits."""

    def do(self, line: bytes) -> None:
        pass


# -- what is stored, and what may be read -------------------------------------------------------------------


class ForgetsErrDep(Correct):
    """Answers whatever the server has."""

    def remember(self, client: int, key: bytes, version: Version) -> None:
        pass

    def get(self, client: int, key: bytes) -> Iterator[bytes]:
        self.seen.clear()
        return super().get(client, key)


class PutsLate(Correct):
    """A put takes effect only after the command that follows it."""

    def __init__(self) -> None:
        super().__init__()
        self.late: list[tuple[int, bytes, bytes]] = []

    def put(self, client: int, key: bytes, value: bytes) -> None:
        self.late.append((client, key, value))

    def do(self, line: bytes) -> None:
        late, self.late = self.late, []
        super().do(line)
        for put in late:
            super().put(*put)


class TakesErrDepForErrKey(RewritesOutput):
    """Prints ERR_KEY instead of ERR_DEP."""

    def changed(self, line: bytes) -> bytes:
        return line.replace(b"ERR_DEP", b"ERR_KEY")


class BindsAllKeys(Correct):
    """A server that is missing any write that the client has seen answers ERR_DEP for every key."""

    def get(self, client: int, key: bytes) -> Iterator[bytes]:
        server = self.stores[self.usable(client)[0]]
        if any(server.get(other, (0, b"ERR_KEY")) < seen for (who, other), seen in self.seen.items() if who == client):
            return iter([key + b":ERR_DEP"])
        return super().get(client, key)


class LargerServerWins(ById, Correct):
    """Among concurrent puts, the larger server id wins."""


class NeverConverges(Correct):
    """Where two servers differ, stabilize gives each what the other had."""

    def stabilize(self) -> None:
        for one, other in map(sorted, self.links):
            self.stores[one], self.stores[other] = self.stores[other], self.stores[one]


class IgnoresCuts(Correct):
    """breakConnection does nothing between servers."""

    def breakConnection(self, one: int, other: int) -> None:
        if not {one, other} <= self.running:
            super().breakConnection(one, other)


class TakesLateMessages(Correct):
    """Broadcasts each put. Every fourth message is a late one, which overwrites newer values."""

    def __init__(self) -> None:
        super().__init__()
        self.sent: list[Version] = []

    def put(self, client: int, key: bytes, value: bytes) -> None:
        super().put(client, key, value)
        server = self.usable(client)[0]
        self.sent.append(self.stores[server][key])
        for one, other in map(sorted, self.links):
            if server in (one, other):
                late = len(self.sent) % 4 == 0
                self.stores[one + other - server][key] = self.sent[-3 if late else -1]


class ForgetsItsDisk(Correct):
    """A killed server comes back empty."""

    def killServer(self, server: int) -> None:
        super().killServer(server)
        self.stores[server] = {}


class StaysWithItsServer(Correct):
    """A client uses its first server only, even if that is killed."""

    def usable(self, client: int) -> list[int]:
        self.require(self.clients[client][0] in self.running)
        return self.clients[client][:1]


# -- crashes and hangs --------------------------------------------------------------------------------------


class CrashesAtStart(Correct):
    """Raises an exception before it reads a command."""

    def __init__(self) -> None:
        raise NotImplementedError


class CrashesAtKill(Correct):
    """killServer raises an exception."""

    def killServer(self, server: int) -> None:
        self.processes[server].kill()


class CrashesAtEnd(Correct):
    """An exception is raised once everything is done."""

    def end(self) -> None:
        self.close()


class HangsInStabilize(Correct):
    """stabilize never returns."""

    def stabilize(self) -> None:
        signal.pause()


class HangsAtEnd(Correct):
    """Executes every command but never exits."""

    def end(self) -> None:
        signal.pause()
