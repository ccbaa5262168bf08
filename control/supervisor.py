"""Calls to the servers and clients of a run, and what follows if one does not answer.

May live here: which of them are called, how long they may be silent, which have died, and killing. May not: what a
command calls for, and why (control/cluster.py).

No process is waited for without limit. A server that has been silent for the time-out is probed. If it is busy, waiting
goes on. Otherwise its watchdog kills it, and it counts as killed from then on, like a server that died by itself.
"""

from __future__ import annotations

import selectors
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, NamedTuple

import msgpack

from control.membership import ClientEntry, Membership, ServerEntry
from control.settings import Settings
from formats.limits import BATCH_TIMEOUTS, EXIT_TIMEOUT_SECONDS, PROBE_SECONDS
from formats.wal import StorageError
from protocol.batch import MemberAnswer
from rpc import tracing, transport
from rpc.deadline import Deadline

FEW_SERVERS = 20
"""How many servers answer a probe in time if nothing is wrong with them, however few processors they share."""


# -- many calls at the same time ---------------------------------------------------------------------------


Call = tuple[transport.Remote, str, *tuple[Any, ...]]
"""A call that is to be made: the process, the name of its method, and the arguments."""

Sent = Mapping[int, transport.Pending | transport.CallError]
"""Server id -> its call, which is under way, or the reason why it could not be sent."""


class Gathered(NamedTuple):
    """The results of calls, by server id. Each id is in exactly one of these collections."""

    answers: dict[int, Any]
    silent: set[int]
    """Servers that have not answered by the deadline. Their calls may be gathered again."""
    failures: dict[int, transport.CallError]
    interrupted: set[int]
    """Servers for which waiting was interrupted (`transport.CallInterruptedError`). The calls have been sent."""


def send(calls: Mapping[int, Call]) -> Sent:
    """Send all these calls, without waiting for answers."""
    sent: dict[int, transport.Pending | transport.CallError] = {}
    for ident, (remote, name, *args) in calls.items():
        try:
            sent[ident] = remote.send(name, *args)
        except transport.CallError as failure:
            sent[ident] = failure
    return sent


def gather(calls: Sent, deadline: Deadline) -> Gathered:
    """Wait for all these calls until *deadline* (in seconds of `time.monotonic`). Raises nothing."""
    gathered = Gathered({}, set(), {}, set())
    for ident, call in calls.items():
        if isinstance(call, transport.CallError):
            gathered.failures[ident] = call
            continue
        try:
            gathered.answers[ident] = call.wait(deadline)
        except transport.UnresponsiveError:
            gathered.silent.add(ident)
        except transport.CallError as failure:
            gathered.failures[ident] = failure
        except transport.CallInterruptedError:
            gathered.interrupted.add(ident)
    return gathered


# -- servers and clients that may fail in a call -----------------------------------------------------------


class Supervisor:
    """Calls members, and makes sure that those that fail in a call are dead."""

    def __init__(self, members: Membership, timeout: float, report: Callable[[int, str], None]) -> None:
        """*timeout*: how long a member may be silent, in seconds.

        *report* is called with the id of each member that has died, and a description.
        """
        self.limit = timeout
        """How long a server may be silent at present, in seconds; `patience` changes it."""
        self._members = members
        self._timeout = timeout
        self._report = report
        self._open = selectors.DefaultSelector()  # it needs no more time for a thousand connections than for ten
        self._closed: dict[
            transport.Remote, ServerEntry | ClientEntry
        ] = {}  # those that a failed call has closed at this end

    @contextmanager
    def patience(self, seconds: float) -> Iterator[None]:
        """Within this block, a server may be silent for *seconds* only."""
        usual, self.limit = self.limit, min(seconds, self.limit)
        try:
            yield
        finally:
            self.limit = usual

    # -- servers -------------------------------------------------------------------------------------------

    def ask_servers(self, calls: Mapping[int, tuple[Any, ...]]) -> dict[int, Any]:
        """Call running servers, all at the same time; returns the answers of those that gave one.

        *calls*: server id -> the method's name and its arguments. When this returns, servers that can't be reached, are
        silent, or fail in the call have been reported and killed (`lose`). Raises Interrupted, but only after all calls
        have been sent; then only servers that are known to be dead have been reported.
        """
        answers: dict[int, Any] = {}
        lost: dict[int, transport.CallError] = {}
        sent = send(self._to_running(calls))
        waited = 0.0
        try:
            while sent:
                gathered = gather(sent, Deadline(self.limit))
                answers |= gathered.answers
                lost |= gathered.failures
                if gathered.interrupted:
                    raise transport.CallInterruptedError
                waited += self.limit
                busy = self.probe(gathered.silent) if gathered.silent and waited <= self._timeout else set()
                lost |= dict.fromkeys(gathered.silent - busy, transport.UnresponsiveError())
                sent = {ident: sent[ident] for ident in busy}
        finally:
            self.lose(lost)
        return answers

    def ask_without_killing(self, *asked: tuple[Any, ...] | Mapping[int, tuple[Any, ...]]) -> list[dict[int, Any]]:
        """Call these methods, each with its arguments, of all running servers, or of those in a mapping.

        Returns, for each method, the answers by server id.

        Blocks for `PROBE_SECONDS` at most, or until Ctrl-C. A server that has not answered by then is not killed. When
        this returns, servers that failed in another way have been reported and killed.
        """
        deadline = Deadline(PROBE_SECONDS)
        calls = [one if isinstance(one, Mapping) else dict.fromkeys(self._members.servers, one) for one in asked]
        sent = [send(self._to_running(each)) for each in calls]
        gathered = [gather(calls, deadline) for calls in sent]
        self.lose({ident: failure for results in gathered for ident, failure in results.failures.items()})
        return [results.answers for results in gathered]

    def _to_running(self, calls: Mapping[int, tuple[Any, ...]]) -> dict[int, Call]:
        found = {ident: self._members.servers[ident].remote for ident in calls}
        return {ident: (remote, *calls[ident]) for ident, remote in found.items() if remote is not None}

    def probe(self, idents: Collection[int]) -> set[int]:
        """Those of these servers that are alive, though they may be busy. Raises Interrupted.

        A server is alive if it answers an empty call over a connection of its own (or answers that it has no room for
        the connection), and if no write to its log has taken as long as a server may be silent. If a write to a log is
        under way, this blocks until it has ended or has taken that long. A server that does not answer, but has had
        processor time meanwhile, or waits for it, is alive as well if there are more than `FEW_SERVERS`.
        """
        activities = {ident: self._activity(ident) for ident in idents} if self._has_many_servers() else {}
        limit = min(PROBE_SECONDS, self.limit / 2)
        remotes: dict[int, transport.Remote] = {}
        alive: set[int] = set()
        for ident in idents:
            try:
                server = self._members.servers[ident]
                assert server.host is not None
                remotes[ident] = server.host.connect(server.address, limit)
            except transport.ResourceLimitError:
                alive.add(ident)
            except transport.CallError:
                pass
        try:
            answers = self._ask_probes(remotes, limit, "ping")
            answering = {ident: remotes[ident] for ident in answers}
            answers |= self._ask_probes(answering, self.limit + limit, "is_hung", self.limit)
        finally:
            for remote in remotes.values():
                remote.close()
        alive |= {ident for ident, is_hung in answers.items() if not is_hung}
        return alive | {ident for ident in activities.keys() - answers.keys() if self._is_active(ident, activities)}

    def _has_many_servers(self) -> bool:
        return len(self._members.links) > FEW_SERVERS

    def _is_active(self, ident: int, before: Mapping[int, tuple[int, bool]]) -> bool:
        """Whether a server does anything, or would if it had a processor. *before*: what it did a moment ago."""
        (earlier, _), (time, wants) = before[ident], self._activity(ident)
        return wants or time > earlier

    def _activity(self, ident: int) -> tuple[int, bool]:
        server = self._members.servers[ident]
        return server.host.activity(server.pid) if server.host is not None and server.pid else (0, False)

    def _ask_probes(
        self, remotes: Mapping[int, transport.Remote], limit: float, name: str, *args: Any
    ) -> dict[int, Any]:
        """Call these servers, all at the same time; returns the answers of those that gave one.

        The answer of a server without room for the call counts as None. When this returns, servers that failed in the
        call have been reported and killed.
        """
        sent = send({ident: (remote, name, *args) for ident, remote in remotes.items()})
        gathered = gather(sent, Deadline(limit))
        if gathered.interrupted:
            raise transport.CallInterruptedError
        failures = gathered.failures
        full = {ident for ident, failure in failures.items() if isinstance(failure, transport.ResourceLimitError)}
        self.lose({ident: how for ident, how in failures.items() if isinstance(how, transport.RemoteError)})
        return gathered.answers | dict.fromkeys(full)

    # -- clients -------------------------------------------------------------------------------------------

    def ask_client(self, client: ClientEntry, name: str, *args: Any) -> None:
        """Call a client, if it is running, and wait for the answer. A client that does not answer is killed."""
        if client.remote is not None:
            try:
                client.remote.call(name, *args)
            except transport.CallError as failure:
                self.lose_client(client, failure)

    def tell_clients(self, server: int, name: str, *args: Any) -> None:
        """Call all clients that have a connection to *server*, without waiting for answers.

        The clients carry this call out before any later one, since it comes over the same connection.
        """
        for client in self._members.clients.values():
            if server in client.connections and client.remote is not None:
                try:
                    client.remote.tell(name, *args)
                except transport.CallError as failure:
                    self.lose_client(client, failure)

    # -- connections that end ------------------------------------------------------------------------------

    def watch(self, remote: transport.Remote, end: ServerEntry | ClientEntry) -> None:
        """Have `notice_deaths` report *end* once this connection to it, or to its watchdog, has ended."""

        def closing() -> None:  # a selector says nothing of a descriptor that is closed
            self._open.unregister(remote.descriptor)
            self._closed[remote] = end

        self._open.register(remote.descriptor, selectors.EVENT_READ, (remote, end))
        remote.on_close = closing

    def _unwatch(self, remote: transport.Remote) -> None:
        """Close a connection, and forget it."""
        remote.close()
        self._closed.pop(remote, None)

    def _ended(self) -> list[ServerEntry | ClientEntry]:
        """The members to which a connection has ended, by id. Never blocks."""
        readable = [key.data for key, _ in self._open.select(0)]  # some have only sent an answer
        ended = [end for remote, end in readable if not remote.alive]
        return sorted([*ended, *self._closed.values()], key=lambda end: end.id)

    def close(self) -> None:
        """Close all connections, which makes their processes end."""
        remotes = [remote for server in self._members.servers.values() for remote in (server.watchdog, server.remote)]
        for remote in (*remotes, *(client.remote for client in self._members.clients.values())):
            if remote is not None:
                remote.close()
        self._open.close()

    # -- deaths --------------------------------------------------------------------------------------------

    def notice_deaths(self) -> None:
        """Report the servers and clients that have died by themselves. From then on they count as killed."""
        for end in self._ended():
            if isinstance(end, ClientEntry):
                self.lose_client(end, _ending(end))
            else:
                self.lose({end.id: _ending(end)})
                end.loss = None
                if end.watchdog is not None and not end.watchdog.alive:
                    self.drop_watchdog(end)

    def lose(self, failures: Mapping[int, transport.CallError]) -> None:
        """Report servers that have died, are silent or have failed in a call, and make sure that they are dead."""
        lost = [ident for ident in failures if self._members.servers[ident].running]
        for ident in lost:
            self._report(ident, _how_lost(self._members.servers[ident], failures[ident], self.limit))
        if lost:  # it is empty for nearly every command
            self.take_down(lost)

    def lose_as_told(self, losses: Mapping[int, str]) -> None:
        """`lose` servers, as another process has told of each loss: "died", "silent" or any other text."""
        self.lose({ident: self.diagnose(ident, how) for ident, how in losses.items()})

    def diagnose(self, server_id: int, loss: str) -> transport.CallError:
        """Turn another process's report of a lost server into an error, which names a network fault if there is one."""
        if loss not in ("died", "silent"):
            return transport.RemoteError(loss)
        server = self._members.servers[server_id]
        if server.running and server.host is not None and (fault := server.host.find_network_fault(server.address)):
            return transport.RemoteError(fault)
        return transport.CallError() if loss == "died" else transport.UnresponsiveError()

    def take_down(self, idents: Iterable[int]) -> None:
        """Kill servers. When this returns, they are gone, their neighbours have removed the links to them, and each
        client learns of it before any later call."""
        servers, links = self._members.servers, self._members.links
        gone = [servers[ident] for ident in idents]
        self.kill(gone)
        lost: dict[int, list[int]] = {}  # server -> those of its neighbours that are gone
        for server in gone:
            was_running = server.running
            self.forget_process(server)
            if was_running:
                tracing.event("killed", server=server.id)
            for other in links.get(server.id, ()):
                lost.setdefault(other, []).append(server.id)
            if server.id in links:
                links.kill(server.id)
        told = sorted(ident for ident in lost if servers[ident].running)
        try:
            self.ask_servers(
                {ident: ("unlink", tuple(lost[ident]), self._members.news_of_links(ident)) for ident in told}
            )
        except transport.CallInterruptedError:
            pass  # all of them have been called
        for server in gone:
            self.tell_clients(server.id, "server_down", server.id)

    def kill(self, servers: Iterable[ServerEntry]) -> None:
        """Have the watchdogs kill their servers, all at the same time.

        A watchdog that does not do so is killed together with its server. If waiting is interrupted, the servers are
        killed from here, and their watchdogs reap them later.
        """
        by_ident = {server.id: server for server in servers}
        watchdogs = {ident: server.watchdog for ident, server in by_ident.items()}
        sent = send({ident: (watchdog, "kill") for ident, watchdog in watchdogs.items() if watchdog is not None})
        gathered = gather(sent, Deadline(self.limit / 2))
        for ident in sent:
            server = by_ident[ident]
            by_force = ident in gathered.interrupted and server.pid
            if by_force and _kill(server, server.pid):
                continue
            if ident not in gathered.answers:
                self.drop_watchdog(server)  # the call that it may still be carrying out ends as well

    def drop_watchdog(self, server: ServerEntry) -> None:
        """Kill a watchdog, together with its server. The next joinServer starts another watchdog."""
        if server.watchdog is None:
            return
        self._unwatch(server.watchdog)
        server.watchdog = None
        if server.pid:
            _kill(server, server.pid)
        _kill(server, server.watchdog_pid)

    def forget_process(self, server: ServerEntry) -> None:
        """Note that a server's process has ended."""
        server.pid = 0
        if server.remote is not None:
            self._unwatch(server.remote)
            server.remote = None

    def lose_client(self, client: ClientEntry, failure: transport.CallError, limit: float | None = None) -> None:
        """Report a client that has died, is silent or has failed in a call, and make sure that it is dead.

        *limit*: how long it was allowed to be silent, in seconds (default: the time-out).
        """
        if client.remote is None:
            return
        self._report(client.id, _how_lost(client, client.loss or failure, limit or self._timeout))
        self._unwatch(client.remote)
        client.remote = None
        client.connections = []
        self.kill_client(client)

    def kill_client(self, client: ClientEntry) -> None:
        """Kill a client's process, if there is one."""
        pid, client.pid = client.pid, 0  # only once, since the system may soon give the id to another process
        if pid:
            _kill(client, pid)


def _kill(end: ServerEntry | ClientEntry, pid: int) -> bool:
    """Kill a process of a member; returns whether it is gone, as far as it can be known."""
    assert end.host is not None
    return end.host.kill(pid, EXIT_TIMEOUT_SECONDS)


def _ending(end: ServerEntry | ClientEntry) -> transport.CallError:
    """How a member whose connection has ended was lost."""
    if end.loss is not None:
        return end.loss
    return transport.CallError() if end.remote is None or end.remote.alive else end.remote.ended()


def _how_lost(end: ServerEntry | ClientEntry, failure: transport.CallError, limit: float) -> str:
    """The description of a loss, for the user. *limit*: how long the member was allowed to be silent, in seconds."""
    if end.host is not None and end.host.is_lost:
        return f"{end.kind} {end.id} died with its host, {end.host.name}"
    if isinstance(failure, transport.UnresponsiveError):
        return f"{end.kind} {end.id} made no progress for {limit:g} s, and was killed"
    if isinstance(failure, transport.RemoteError):
        return f"{end.kind} {end.id} failed, and was killed: {failure}"
    return f"{end.kind} {end.id} died"


# -- calls for a group -------------------------------------------------------------------------------------


class BatchCalls:
    """The calls to other processes that one group needs (`protocol.batch.Calls`)."""

    def __init__(
        self, settings: Settings, members: Membership, supervisor: Supervisor, warn: Callable[[str], None]
    ) -> None:
        """*warn* is called if a group can't be cut off a server's log."""
        self._settings = settings
        self._members = members
        self._supervisor = supervisor
        self._warn = warn
        self._pending: dict[int, transport.Pending] = {}
        self._deadline = Deadline(BATCH_TIMEOUTS * settings.timeout)

    def send(self, client: int, number: int, members: int, keys: bytes, rest: bytes) -> None:
        remote = self._members.clients[client].remote
        assert remote is not None
        try:
            self._pending[client] = remote.send("execute_batch", number, members, keys, rest)
        except transport.CallError:
            pass  # the client has died, and `wait` will return None

    def wait(self, client: int) -> MemberAnswer | None:
        end = self._members.clients[client]
        try:
            answers, losses = self._pending[client].wait(self._deadline)
        except (KeyError, transport.CallError) as failure:
            end.loss = failure if isinstance(failure, transport.CallError) else None
            return None
        return MemberAnswer(None if answers is None else msgpack.unpackb(answers), losses[-1][1] if losses else None)

    def kill_client(self, client: int) -> None:
        self._supervisor.kill_client(self._members.clients[client])

    def answers_of(self, server: int, number: int, client: int) -> list[Any] | None:
        answers = self._supervisor.ask_servers({server: ("batch_answers", number, client)}).get(server)
        return None if answers is None else msgpack.unpackb(answers[0])

    def is_running(self, server: int) -> bool:
        return self._members.servers[server].running

    def roll_back(self, server: int, loss: str, number: int) -> None:
        lost = self._members.servers[server]
        if lost.running:
            failure = self._supervisor.diagnose(server, loss)
            lost.loss = None if type(failure) is transport.CallError else failure
            self._supervisor.kill([lost])
        try:
            assert lost.host is not None
            lost.host.cut_batch(server, number, self._settings.fsync)
        except transport.CallError:
            lost.uncut = number  # its host is lost as well; what is there can wait until the server is to be revived
        except StorageError as error:
            self._warn(f"{error}; server {server} may keep the last puts of its clients")

    def undo(self, client: int) -> None:
        self._supervisor.ask_client(self._members.clients[client], "undo_batch")
