"""A small correct store, and bugs to plant in it. The store records what each command really printed.

A bug is a subclass, so that several can be combined. The grader runs them through `main`, and the oracle
runs the same classes in its own process to learn the truth. Commands are numbered from 1, and 0 is the start or the
exit. The program runs thousands of times, so it imports almost nothing.
"""

import os
import sys
import zlib

SIGABRT, SIGFPE, SIGSEGV = 6, 8, 11


class CrashError(Exception):
    """The program dies with a status, which is negative for a signal. The command *culprit* has caused that."""

    def __init__(self, status, culprit):
        super().__init__("the store is broken")
        self.status, self.culprit = status, culprit


class Store:
    """Keeps every guarantee. The last put wins."""

    breaks = ()
    """The guarantees that the computed answers may violate."""
    cause = ""
    """What a hint must ask about, so that it leads to this bug."""
    is_ordinary = True
    """Whether the fault shows at once and every time, so that feedback must name its exact line."""
    forks = False
    """Whether the store runs in a child process."""

    def __init__(self, write, is_repetition=False):
        self.write, self.is_repetition = write, is_repetition
        self.stores, self.running, self.links, self.sessions = {}, set(), set(), {}
        self.number = 0
        self.computed = {}  # the answers, by command
        self.printed = []  # each line of stdout, with the command that it belongs to

    def run(self, lines):
        for self.number, line in enumerate(lines, 1):
            self.execute(*line.split())
        self.finish()

    def execute(self, name, *words):
        answer = self.computed[self.number] = getattr(self, name)(*words) or []
        self.show(name, words, answer)

    def show(self, name, words, answer):
        for text in answer:
            self.print(self.number, text)

    def print(self, number, text):
        self.printed.append((number, text))
        self.write(text)

    def finish(self):
        pass

    def exit_status(self, status):
        """Return the status of the whole program, given that of the process with the store."""
        return status

    def joinServer(self, server):
        self.stores.setdefault(server, {})
        for other in self.running:
            self.createConnection(server, other)
        self.running.add(server)

    def killServer(self, server):
        self.running.remove(server)
        self.links -= {(server, other) for other in self.running} | {(other, server) for other in self.running}

    def joinClient(self, client, server):
        self.createConnection(client, server)

    def createConnection(self, one, other):
        self.links |= {(one, other), (other, one)}

    def breakConnection(self, one, other):
        self.links -= {(one, other), (other, one)}

    def neighbours(self, node):
        return [self.stores[server] for server in sorted(self.running) if (node, server) in self.links]

    def gossip(self):
        """Move every write by one hop."""
        offers = {server: [*map(dict, self.neighbours(server))] for server in self.running}
        for server, stores in offers.items():
            for key, write in (item for store in stores for item in store.items()):
                self.stores[server][key] = max(write, self.stores[server].get(key, write))

    def stabilize(self):
        for _ in self.running:
            self.gossip()

    def put(self, client, key, value):
        self.neighbours(client)[0][key] = self.sessions[client, key] = self.number, value

    def get(self, client, key):
        missing = 0, "ERR_KEY"
        for store in self.neighbours(client):
            write = store.get(key, missing)
            if write >= self.sessions.get((client, key), missing):
                self.sessions[client, key] = write
                return [f"{key}:{write[1]}"]
        return [f"{key}:ERR_DEP"]

    def printStore(self, server):
        return [f"{key}:{value}" for key, (_, value) in sorted(self.stores[server].items())]


class AsksInOrder(Store):
    """This is no bug. As in Daadkvs, a client tries its servers in the order in which it was connected to them."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.linked_in = {}

    def createConnection(self, one, other):
        if (one, other) not in self.links:
            self.linked_in[one, other] = self.linked_in[other, one] = self.number
        super().createConnection(one, other)

    def neighbours(self, node):
        servers = [server for server in self.running if (node, server) in self.links]
        return [self.stores[server] for server in sorted(servers, key=lambda server: self.linked_in[node, server])]


# -- wrong answers, each printed in its place ---------------------------------------------------------------


class StaleReads(Store):
    breaks = "Read Your Writes", "Monotonic Reads", "ERR_KEY instead of ERR_DEP"
    cause = "forget what it has seen"

    def get(self, client, key):
        self.sessions.clear()
        return super().get(client, key)


class OneHop(Store):
    breaks = "Eventual Consistency", "Availability"
    cause = "miss a server or a link"

    def stabilize(self):
        self.gossip()


class IgnoresPartitions(Store):
    breaks = ("Partition Isolation",)
    cause = "use a broken link"

    def stabilize(self):
        links, self.links = self.links, {(one, other) for one in self.running for other in self.running}
        super().stabilize()
        self.links = links


_BY_LOST_WRITES = "Write Retention", "Eventual Consistency", "Availability", "Read Your Writes", "Monotonic Reads"


class KeepsFirstServer(Store):
    """A client uses the server that it joined for as long as that runs."""

    breaks = "Partition Isolation", *_BY_LOST_WRITES
    cause = "a client ignores a change of its connections"
    homes = None

    def joinClient(self, client, server):
        self.homes = {client: server} | (self.homes or {})
        super().joinClient(client, server)

    def neighbours(self, node):
        home = (self.homes or {}).get(node)
        return [self.stores[home]] if home in self.running else super().neighbours(node)


class DropsPutsOfGuests(Store):
    """A server ignores the puts of a client that joined another."""

    breaks = _BY_LOST_WRITES
    cause = "a server lose a write"
    homes = None

    def joinClient(self, client, server):
        self.homes = {client: server} | (self.homes or {})
        super().joinClient(client, server)

    def put(self, client, key, value):
        self.sessions[client, key] = self.number, value
        if self.neighbours(client)[0] is self.stores[self.homes[client]]:
            super().put(client, key, value)


class GetAddsKey(Store):
    breaks = ("Validity",)
    cause = "add the key to the store"

    def get(self, client, key):
        answer = super().get(client, key)
        self.neighbours(client)[0].setdefault(key, (0, ""))
        return [f"{key}:ERR_KEY"] if answer == [f"{key}:"] else answer


class GetAddsError(Store):
    breaks = ("Validity",)
    cause = "add the key to the store"

    def get(self, client, key):
        self.neighbours(client)[0].setdefault(key, (0, "ERR_KEY"))
        return super().get(client, key)


class AnswersAlike(Store):
    """A stub, as a student writes it first."""

    breaks = "Validity", *_BY_LOST_WRITES

    def get(self, client, key):
        return ["x:v1"]


class CutsValues(Store):
    breaks = ("Validity",)

    def put(self, client, key, value):
        super().put(client, key, value[:100])


# -- lost and extra lines -----------------------------------------------------------------------------------


class SilentErrors(Store):
    def show(self, name, words, answer):
        super().show(name, words, [text for text in answer if ":ERR_" not in text])


class SpacesInStore(Store):
    def show(self, name, words, answer):
        super().show(name, words, [text.replace(":", " ") for text in answer] if name == "printStore" else answer)


class RepeatsEndOfStore(Store):
    def show(self, name, words, answer):
        super().show(name, words, answer + answer[-1:] if name == "printStore" else answer)


class EchoesPuts(Store):
    def show(self, name, words, answer):
        super().show(name, words, [":".join(words[1:])] if name == "put" else answer)


class StabilizePrintsStore(Store):
    def show(self, name, words, answer):
        super().show(name, words, self.printStore(min(self.running)) if name == "stabilize" else answer)


class LogsBreaks(Store):
    def show(self, name, words, answer):
        super().show(name, words, ["link is down"] if name == "breakConnection" else answer)


class LogsKills(Store):
    def show(self, name, words, answer):
        super().show(name, words, ["server is down"] if name == "killServer" else answer)


class LosesFirstAnswer(Store):
    """No command is at fault: without the first, it loses the next."""

    is_ordinary = False
    has_answered = False

    def show(self, name, words, answer):
        if self.has_answered:
            super().show(name, words, answer)
        self.has_answered |= bool(answer)


class DumpsStoreAtExit(Store):
    is_ordinary = False

    def finish(self):
        for server in sorted(self.running)[:1]:
            for text in self.printStore(server):
                self.print(0, text)
        super().finish()


# -- late lines ---------------------------------------------------------------------------------------------


class Queued(Store):
    """Its lines wait in a queue."""

    is_ordinary = False
    queue = ()

    def print(self, number, text):
        self.queue += ((number, text),)

    def release(self, count):
        released, self.queue = self.queue[:count], self.queue[count:]
        for number, text in released:
            super().print(number, text)


class LosesLastLine(Queued):
    """Each line is flushed by the next one."""

    def print(self, number, text):
        self.release(1)
        super().print(number, text)


class ExitsTooEarly(Queued):
    """An answer takes as long as two more commands, and the program doesn't wait for it."""

    def execute(self, name, *words):
        self.release(sum(number <= self.number - 2 for number, _ in self.queue))
        super().execute(name, *words)


class BuffersOutput(Queued):
    """This is no bug, but a crash loses up to three lines."""

    is_ordinary = True

    def print(self, number, text):
        super().print(number, text)
        if len(self.queue) == 4:
            self.release(4)

    def finish(self):
        super().finish()
        self.release(len(self.queue))


class ClientsFlushAtExit(Store):
    """The answers to gets come from a process with its own buffer, so they follow all stores."""

    is_ordinary = False
    held = ()

    def show(self, name, words, answer):
        if name == "get":
            self.held += tuple((self.number, text) for text in answer)
        else:
            super().show(name, words, answer)

    def finish(self):
        for number, text in self.held:
            self.print(number, text)
        super().finish()


class EchoesPutsLate(Store):
    """The echo of a put appears during the next command."""

    is_ordinary = False
    echo = None

    def show(self, name, words, answer):
        if self.echo:
            self.print(*self.echo)
        self.echo = (self.number, ":".join(words[1:])) if name == "put" else None
        super().show(name, words, answer)


# -- crashes, all with the same stderr ----------------------------------------------------------------------


class RaisesOnBreak(Store):
    def breakConnection(self, one, other):
        raise CrashError(1, self.number)


class SegfaultsOnKill(Store):
    def killServer(self, server):
        raise CrashError(-SIGSEGV, self.number)


class DividesByEmptyStore(Store):
    def printStore(self, server):
        if not self.stores[server]:
            raise CrashError(-SIGFPE, self.number)
        return super().printStore(server)


class AbortsAfterBreak(Store):
    """A thread aborts while the next command runs, whichever that is."""

    is_ordinary = False
    culprit = 0

    def execute(self, name, *words):
        if self.culprit:
            raise CrashError(-SIGABRT, self.culprit)
        super().execute(name, *words)
        if name == "breakConnection":
            self.culprit = self.number


class RaisesAtExit(Store):
    """This alone costs no points."""

    def finish(self):
        super().finish()
        raise CrashError(1, 0)


# -- several processes: the store runs in a child, and its parent chooses the exit status -------------------


class InShell(Store):
    forks = True

    def exit_status(self, status):
        return 128 - status if status < 0 else status


class IgnoresChild(Store):
    forks = True
    is_ordinary = False

    def exit_status(self, status):
        return 0


# -- races --------------------------------------------------------------------------------------------------


class Racy(Store):
    """Chance depends on the whole script, so a test is repeatable, but each prefix has other luck."""

    is_ordinary = False

    def run(self, lines):
        self.script = [line.strip() for line in lines]
        super().run(self.script)

    def happens(self, one_in):
        seed = f"{self.number} {self.script} {one_in}".encode()
        return not self.is_repetition and zlib.crc32(seed) % one_in == 0


class Gossips(Racy):
    """This is no bug."""

    def execute(self, name, *words):
        if self.happens(3):
            self.gossip()
        super().execute(name, *words)


class SometimesSilent(Racy):
    def show(self, name, words, answer):
        super().show(name, words, [] if name == "get" and self.happens(5) else answer)


class SometimesTwice(Racy):
    def show(self, name, words, answer):
        super().show(name, words, answer * 2 if self.happens(7) else answer)


class SometimesSegfaults(Racy):
    def execute(self, name, *words):
        if self.happens(23):
            raise CrashError(-SIGSEGV, self.number)
        super().execute(name, *words)


# -- the program --------------------------------------------------------------------------------------------


def combine(bugs):
    """Return the class of a store with these bugs. *bugs* has their names, joined by "+"."""
    classes = tuple(globals()[name] for name in bugs.split("+"))
    breaks = [guarantee for one in classes for guarantee in one.breaks]
    return type(bugs, classes, {"breaks": breaks, "is_ordinary": all(one.is_ordinary for one in classes)})


def main(bugs):
    """Run a store on stdin."""
    store = combine(bugs)(lambda text: print(text, flush=True))
    print("store: starting", file=sys.stderr, flush=True)
    if store.forks and os.fork():
        sys.exit(store.exit_status(os.waitstatus_to_exitcode(os.wait()[1])))
    try:
        store.run(sys.stdin)
    except CrashError as crash:
        if crash.status < 0:
            os.kill(os.getpid(), -crash.status)
        raise
