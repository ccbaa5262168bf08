"""A checker that demands only what every correct implementation of the nine commands must do.

Theory of operation
-------------------
The checker assumes that the writes to each key have one total order that respects sessions, and that a server shows the
newest write that it has. It knows neither that order, nor when gossip ran, nor which of its servers a client used.

Instead of searching for them, it keeps what is certain: bounds on where each write is (`Spread`), and the part of the
order that sessions and answers have revealed (`WriteOrder`). An answer that contradicts this knowledge is a violation;
any other answer adds to it. This needs only set operations and reachability, so it takes polynomial time. The price is
that it misses violations that only a case analysis would show. docs/testing.md lists the rules and the blind spots.

The checker returns only facts. findings.py words them.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Set
from enum import Enum
from typing import NamedTuple, assert_never

from base.formats.commands import Command, CommandName
from tools.grading.judging.case import ERRORS
from tools.grading.judging.spread import Agreement, Spread, union
from tools.grading.judging.write_order import WriteOrder, bits

ERR_KEY, ERR_DEP = ERRORS


class Kind(Enum):
    """A kind of failure. Most are named after the guarantee that is violated."""

    CRASH = "Crash"
    HANG = "Hang"
    FORMAT = "Wrong output format"
    UNEXPECTED = "Unexpected output"
    UNCLEAR = "Several possible faults"
    VALIDITY = "Validity"
    ISOLATION = "Partition Isolation"
    READ_YOUR_WRITES = "Read Your Writes"
    MONOTONIC_READS = "Monotonic Reads"
    MISSING_ERR_DEP = "ERR_KEY instead of ERR_DEP"
    CONVERGENCE = "Eventual Consistency"
    RETENTION = "Write Retention"
    DURABILITY = "Durability"
    AVAILABILITY = "Availability"


class RunViolation(NamedTuple):
    """Something that no correct implementation does."""

    kind: Kind
    line: int
    """The line whose answer completes the violation, or 0 if the run as a whole is at fault."""
    message: str
    contradicts: int = 0
    """If servers disagree after a stabilize, the line with the other answer."""
    unanswered: int = 0
    """After a crash or a hang, a line at or before which the first missing answer is."""
    output_line: int = 0
    """If the format is wrong, the offending line of the output, counting its non-empty lines from 1."""
    lines: tuple[int, ...] = ()
    """The script lines that are blamed, the likeliest first. Of contradictory answers, those that can be corrected."""
    evidence: tuple[int, ...] = ()
    """The other script lines that the argument needs, including the other answers of a contradiction."""
    is_conditional: bool = False
    """Whether this guarantee is violated only if the earlier answers of the contradiction are right."""
    hint: str = ""
    """A question that names the usual causes. The output can't tell which of them it is."""
    gist: str = ""
    """The part of the `message` to show in a list of failures, unless that is all of it."""

    @property
    def headline(self) -> str:
        """The title of a report."""
        if self.is_conditional:
            return "Contradictory answers"
        others = Kind.CRASH, Kind.HANG, Kind.FORMAT, Kind.UNEXPECTED, Kind.UNCLEAR, Kind.MISSING_ERR_DEP
        return self.kind.value if self.kind in others else f"{self.kind.value} violated"

    @property
    def at_fault(self) -> tuple[int, ...]:
        """The script lines whose answers are, or may be, wrong or missing."""
        return tuple(sorted({*(self.lines or [self.line])} - {0}))

    def with_details(self, *sentences: str) -> RunViolation:
        """Add sentences to the message, which a list of failures leaves out."""
        return self._replace(message=" ".join([self.message, *sentences]), gist=self.gist or self.message)


class Access(NamedTuple):
    """One key and its value, as written by a put or shown by a get or printStore."""

    line: int
    command: CommandName
    node: int
    key: bytes
    value: bytes
    """ERR_KEY if a store doesn't have the key."""


class Supersession(NamedTuple):
    """The proof that a write supersedes one by another client."""

    winner: Access
    lines: frozenset[int]
    """The puts and answers that establish the order."""
    predecessor: Access | None
    """If that is the whole proof: the read of the older write by the winner's client."""


class Breach(NamedTuple):
    """A read that no correct implementation gives, with the facts that show it."""

    kind: Kind
    read: Access
    other: Access | None = None
    """The put or the earlier answer that the read is in conflict with."""
    servers: Set[int] = frozenset()
    """The servers that may have answered, unless they don't matter."""
    since: int = 0
    """The line since which those servers must have a write, or must agree."""
    killed: int = 0
    """The line of the kill that a write had to survive."""
    supersession: Supersession | None = None
    clients_carry: bool = False
    """Whether an isolated write could have travelled through a client."""
    is_cached: bool = False
    """Whether a client cache would explain an isolated write."""
    alternatives: tuple[Breach, ...] = ()
    """The breaches for the other puts of the same value."""


class GuaranteeChecker:
    """Checks one run. For each command in order, call `check` if it has an answer, and then `apply`.

    An answer maps keys to values or errors.
    """

    def __init__(self, durable: bool, client_cache: bool, allow_err_key: bool = False) -> None:
        self._client_cache = client_cache
        self._allow_err_key = allow_err_key
        self._spread = Spread(durable, client_cache)
        self._order = WriteOrder()
        self._puts: list[Access] = []  # by write number
        self._predecessors: dict[int, Access] = {}  # by write: what its client had last seen of the key
        self._writes_to: defaultdict[bytes, int] = defaultdict(int)  # a bit set for each key
        self._writes_of: dict[tuple[bytes, bytes], tuple[int, ...]] = {}  # by key and value
        self._sessions: dict[tuple[int, bytes], tuple[int, Access]] = {}  # a client's latest write or read of a key
        self._cached: dict[tuple[int, bytes], bytes | None] = {}  # by client and key; None if it could be any value
        self._dependencies: defaultdict[int, int] = defaultdict(int)  # what each client may require of a server
        self._agreed: dict[tuple[Agreement, bytes], Access] = {}  # the first answer that each agreement covered
        self._stabilize_lines: set[int] = set()

    @property
    def keys(self) -> Collection[bytes]:
        """The keys so far. A store that leaves one out is checked as if its value were ERR_KEY."""
        return self._writes_to.keys()

    def required_keys(self, server: int) -> set[bytes]:
        """Return the keys that a server's store must have."""
        certain = self._spread.must[server]
        return {
            key for key, puts in self._writes_to.items() if puts & certain and (key, ERR_KEY) not in self._writes_of
        }

    def check(self, line: int, command: Command, answer: Mapping[bytes, bytes]) -> dict[bytes, Breach]:
        """Return the breaches in the answer to a get or printStore, by key."""
        reads = self._reads(line, command, answer)
        return {read.key: breach for read in reads if (breach := self.check_read(read))}

    def is_wrong(self, line: int, command: Command, key: bytes, value: bytes) -> bool:
        """Check one line of an answer. The result doesn't depend on the other lines."""
        return self.check_read(Access(line, command.standard_name, command.ids[0], key, value)) is not None

    def apply(self, line: int, command: Command, answer: Mapping[bytes, bytes] | None = None) -> None:
        """Advance past a valid command, and learn from its answer if that is known."""
        match command.standard_name:
            case "get" | "printStore":
                self.apply_reads(command, () if answer is None else self._reads(line, command, answer))
            case "put":
                self._put(Access(line, "put", command.ids[0], command.key, command.value))
                self._dependencies[command.ids[0]] = self._spread.heard_of[command.ids[0]]
            case "stabilize":
                self._stabilize_lines.add(line)
                self._spread.stabilize(line)
            case "joinServer" | "killServer" | "joinClient" | "breakConnection" | "createConnection":
                self._spread.reconfigure(line, command)
            case _:
                assert_never(command.standard_name)

    def apply_reads(self, command: Command, reads: Collection[Access]) -> None:
        """Advance past a get or printStore, and learn from the part of its answer that is known."""
        for read in reads:
            self._learn(read)
        if command.name == "get":
            client = command.ids[0]
            self._dependencies[client] = self._spread.heard_of[client]
            if not reads:
                self._cached[client, command.key] = None

    def _reads(self, line: int, command: Command, answer: Mapping[bytes, bytes]) -> list[Access]:
        name, node = command.standard_name, command.ids[0]
        keys = [command.key] if name == "get" else sorted({*self._writes_to, *answer})
        return [Access(line, name, node, key, answer.get(key, ERR_KEY)) for key in keys]

    def _servers(self, read: Access) -> set[int]:
        """Return the servers that may have answered."""
        return self._spread.network.servers_of(read.node) if read.command == "get" else {read.node}

    def _may_refuse(self, read: Access) -> bool:
        """Check whether one of the client's servers may be missing a write that the client depends on."""
        return bool(self._dependencies[read.node] & ~self._spread.certain(self._servers(read)))

    def _may_be_cached(self, read: Access) -> bool:
        """Check whether the client may have answered from its cache instead of printing ERR_DEP."""
        has_value = self._cached.get((read.node, read.key), b"") in (None, read.value)
        return self._client_cache and has_value and self._may_refuse(read)

    def _agreement(self, read: Access) -> Agreement | None:
        return self._spread.agreement(self._servers(read), self._writes_to[read.key])

    # -- learning ------------------------------------------------------------------------------------------

    def _put(self, put: Access) -> None:
        write = self._order.add()
        self._puts.append(put)
        self._writes_to[put.key] |= 1 << write
        self._writes_of[put.key, put.value] = (*self._writes_of.get((put.key, put.value), ()), write)
        self._spread.put(put.line, put.node, write)
        if (put.node, put.key) in self._sessions:
            _, self._predecessors[write] = self._sessions[put.node, put.key]
        self._advance_session(put, write)
        self._cached[put.node, put.key] = put.value

    def _advance_session(self, access: Access, write: int) -> None:
        previous, _ = self._sessions.get((access.node, access.key), (None, None))
        if previous != write:
            self._sessions[access.node, access.key] = write, access
            if previous is not None:
                self._order.learn(1 << previous, write, access.line)

    def _learn(self, read: Access) -> None:
        if read.value == ERR_DEP:
            return
        from_server = not self._may_be_cached(read)
        agreement = self._agreement(read) if from_server else None
        if read.value == ERR_KEY:
            if agreement and not self.check_read(read):
                self._agreed.setdefault((agreement, read.key), read)
            return
        writes = [write for write in self._writes_of.get((read.key, read.value), ()) if not self._rule_out(read, write)]
        if agreement and writes:
            self._agreed.setdefault((agreement, read.key), read)
        if read.command == "get":
            self._cached[read.node, read.key] = read.value if writes else None
        if len(writes) != 1:  # the answer is wrong, or several puts wrote this value
            return
        (write,) = writes
        if read.command == "get":
            self._advance_session(read, write)
        if from_server:
            servers = self._servers(read)
            self._order.learn(self._spread.certain(servers) & self._writes_to[read.key], write, read.line)
            self._spread.held_by_one(read.line, servers, 1 << write)
        if agreement:
            self._spread.held_by_all(agreement.line, agreement.servers, 1 << write)

    # -- the rules -----------------------------------------------------------------------------------------

    def check_read(self, read: Access) -> Breach | None:
        """Return the breach in one key of an answer, if there is one."""
        writes = self._writes_of.get((read.key, read.value))
        if read.value in ERRORS:
            if writes:  # the script put this very text, so it may be a value
                return None
            return self._check_refusal(read) if read.value == ERR_DEP else self._rule_out(read, None)
        if not writes:
            return Breach(Kind.VALIDITY, read)
        breaches = [breach for write in reversed(writes) if (breach := self._rule_out(read, write))]
        if len(breaches) < len(writes):
            return None
        # If some put of this value was within reach, nothing needs to have leaked.
        first, *others = sorted(breaches, key=lambda breach: breach.kind is Kind.ISOLATION)
        return first._replace(alternatives=tuple(others))

    def _check_refusal(self, read: Access) -> Breach | None:
        if self._may_refuse(read):
            return None
        servers, dependencies = self._servers(read), self._dependencies[read.node]
        if not dependencies:
            return Breach(Kind.AVAILABILITY, read)
        since = max(self._spread.certain_since(servers, write) for write in bits(dependencies))
        return Breach(Kind.AVAILABILITY, read, servers=servers, since=since)

    def _rule_out(self, read: Access, write: int | None) -> Breach | None:
        """Return the reason why a read can't have returned this write (None for no value), if there is one."""
        newer = self._writes_to[read.key] if write is None else self._order.newer_than(write)
        breach = self._check_session(read, write, newer)
        if breach or self._may_be_cached(read):
            return breach
        return self._check_reach(read, write) or self._check_agreement(read) or self._check_stored(read, write, newer)

    def _check_session(self, read: Access, write: int | None, newer: int) -> Breach | None:
        if (read.node, read.key) not in self._sessions:
            return None
        latest, earlier = self._sessions[read.node, read.key]
        if not newer >> latest & 1:
            return None
        if write is None and not (self._check_agreement(read) or self._check_stored(read, None, newer)):
            return None if self._allow_err_key else Breach(Kind.MISSING_ERR_DEP, read, earlier)
        kind = Kind.READ_YOUR_WRITES if earlier.command == "put" else Kind.MONOTONIC_READS
        return Breach(kind, read, earlier, supersession=self._supersession(write, latest))

    def _check_reach(self, read: Access, write: int | None) -> Breach | None:
        servers = self._servers(read)
        if write is None or union(self._spread.may, servers) >> write & 1:
            return None
        is_cached = self._cached.get((read.node, read.key)) == read.value
        put = self._puts[write]
        return Breach(Kind.ISOLATION, read, put, servers, clients_carry=self._client_cache, is_cached=is_cached)

    def _check_agreement(self, read: Access) -> Breach | None:
        agreement = self._agreement(read)
        if agreement is None or (first := self._agreed.get((agreement, read.key), read)).value == read.value:
            return None
        return Breach(Kind.CONVERGENCE, read, first, self._servers(read), agreement.line)

    def _check_stored(self, read: Access, write: int | None, newer: int) -> Breach | None:
        servers = self._servers(read)
        missing = self._spread.certain(servers) & newer
        if not missing:
            return None
        lost = missing.bit_length() - 1
        since = self._spread.certain_since(servers, lost)
        killed = min(self._spread.killed_in.get(server, 0) for server in servers)
        kind = Kind.CONVERGENCE if since in self._stabilize_lines else Kind.RETENTION
        breach = Breach(kind, read, self._puts[lost], servers, since, supersession=self._supersession(write, lost))
        return breach._replace(kind=Kind.DURABILITY, killed=killed) if killed > since else breach

    def _supersession(self, older: int | None, newer: int) -> Supersession | None:
        """Prove the order of two writes, unless one client made both. Only earlier answers can order the others."""
        if older is None or self._puts[older].node == self._puts[newer].node:
            return None
        chain = self._order.chain(older, newer)
        lines = {line for line, _ in chain}
        lines |= {self._predecessors[write].line for line, write in chain if line == self._puts[write].line}
        predecessor = self._predecessors[newer] if chain == [(self._puts[newer].line, newer)] else None
        return Supersession(self._puts[newer], frozenset(lines), predecessor)
