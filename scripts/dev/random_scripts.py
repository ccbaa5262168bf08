"""Random scripts, with some invalid lines, for comparing a master with the oracle."""

from random import Random

from scripts.dev.oracle import FENCE

OBSERVER = 900
"""The client that gets the keys of `FENCE`."""

SERVERS = (0, 1, 2, 3, 4)

CLIENTS = (10, 11, 12, 13)

KEYS = (b"a", b"b", b"a:b", b"K", b"\xff\x80", "ключ".encode(), b"#", b"0")

BAD_LINES = (
    b"jump 1",
    b"joinServre 1",
    b"joinServer",
    b"joinServer -1",
    b"joinServer 1234567890123456789",
    b"joinServer 0 1",
    b"killServer x",
    b"joinClient 1",
    b"stabilize 1",
    b"printStore",
    b"put 10 a",
    b"put ten a b",
    b"put",
    b"get 10",
    b"get 10 a b",
    b"get 1e1 a",
    b"breakConnection 0",
    b"createConnection 0 1 2",
    b"help",
    b"status",
    b"exit",
    b"\xff\xfe\x00",
    b"joinServer 1\v2",
)

IDLE_LINES = (b"", b"   \t ", b"# a comment", b"  # joinServer 3", b"#")


class Writer:
    """Writes random scripts, mostly of valid lines."""

    def __init__(self, random: Random) -> None:
        self.random = random
        self.script: list[bytes] = []
        self.puts = 0
        self.fences = 0

    def line(self, *words: bytes | int) -> None:
        """Add a line, spelled in one of several equivalent ways."""
        blank = (b" ",) * 12 + (b"  ", b"\t", b" \t ")
        spelled = b""
        for word in words:
            text = word if isinstance(word, bytes) else str(word).encode()
            if isinstance(word, int) and self.random.random() < 0.05:
                text = text.zfill(self.random.randint(1, 18))
            spelled += text + self.random.choice(blank)
        if spelled.startswith(b"put"):
            self.puts += 1
            filling = self.random.choice((b"",) * 9 + (b" x  y", b"\0\t\xff", b":", b"\f.", b" x" * 2000))
            spelled += b"v%d" % self.puts + filling
        else:
            spelled = spelled.rstrip()
        if self.random.random() < 0.05:
            spelled = b" \t" + spelled + b"  "
        self.script.append(spelled + (b"\r\n" if self.random.random() < 0.1 else b"\n"))

    def server(self) -> int:
        return self.random.choice(SERVERS)

    def client(self) -> int:
        return self.random.choice(CLIENTS)

    def any_id(self) -> int:
        return self.random.choice((*SERVERS, *SERVERS, *CLIENTS, 77))

    def key(self) -> bytes:
        return self.random.choice(KEYS[: self.random.choice((2, len(KEYS)))])

    def print_store(self, server: int) -> None:
        self.fences += 1
        self.line(b"joinClient", OBSERVER, server)
        self.line(b"printStore", server)
        self.line(b"get", OBSERVER, FENCE + b"%d" % self.fences)

    def add(self, kind: str) -> None:
        if kind == "put":
            self.line(b"put", self.client(), self.key())
        elif kind == "get":
            self.line(b"get", self.client(), self.key())
        elif kind in ("joinServer", "killServer"):
            self.line(kind.encode(), self.server())
        elif kind == "joinClient":
            self.line(b"joinClient", self.client(), self.server())
        elif kind in ("breakConnection", "createConnection"):
            first = self.server()
            self.line(kind.encode(), *self.random.sample((first, self.any_id()), 2))
        elif kind == "stabilize":
            self.line(b"stabilize")
        elif kind == "printStore":
            self.print_store(self.server())
        elif kind == "nonsense":
            self.script.append(self.random.choice(BAD_LINES) + b"\n")
        elif kind == "confusion":
            command = self.random.choice((b"joinServer", b"killServer", b"printStore", b"joinClient", b"get"))
            following: dict[bytes, list[bytes | int]] = {b"joinClient": [self.any_id()], b"get": [self.key()]}
            more = following.get(command, [])
            if command == b"printStore":
                self.print_store(self.any_id())
            else:
                self.line(command, self.any_id(), *more)
        else:
            self.script.append(self.random.choice(IDLE_LINES) + b"\n")

    def write(self, length: int) -> list[bytes]:
        for server in self.random.sample(SERVERS, 3):
            self.line(b"joinServer", server)
            self.line(b"joinClient", self.client(), server)
        weights = {
            "put": 30 * self.random.random() + 5,
            "get": 30 * self.random.random() + 5,
            "joinServer": 6,
            "killServer": 6 * self.random.random(),
            "joinClient": 5,
            "breakConnection": 12 * self.random.random(),
            "createConnection": 8 * self.random.random(),
            "stabilize": 5 * self.random.random(),
            "printStore": 5,
            "nonsense": 1,
            "confusion": 1,
            "idle": 1,
        }
        while len(self.script) < length:
            (kind,) = self.random.choices(list(weights), list(weights.values()))
            for _ in range(self.random.choice((1, 1, 4)) if kind in ("put", "get") else 1):
                self.add(kind)
        self.line(b"stabilize")
        for server in SERVERS:
            self.print_store(server)
        return self.script


def random_script(random: Random, length: int) -> list[bytes]:
    """Return the lines of a random script, with their line endings."""
    return Writer(random).write(length)
