"""Failure detection: the master's calls to servers and clients, and what happens when one doesn't answer.

Every wait has a timeout, which excludes time during which the master was paused (rpc/deadline.py). A server that times
out is probed on a new connection. If it is only busy, it gets more time. Otherwise its watchdog kills it, and from then
on it is treated like a server that crashed. Clients also probe a server before they report it (rpc/probe.py).
"""

from __future__ import annotations

import selectors
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any, NamedTuple

from control.membership import ClientEntry, Membership, ServerEntry
from formats.limits import EXIT_TIMEOUT_SECONDS, PROBE_SECONDS
from rpc import tracing, transport
from rpc.deadline import Deadline

FEW_SERVERS = 20
"""Up to this many healthy servers answer a probe in time, however few cores they share."""


# -- concurrent calls --------------------------------------------------------------------------------------


Call = tuple[transport.Remote, str, *tuple[Any, ...]]
"""A connection, a method name and the arguments."""

PendingCalls = Mapping[int, transport.Pending | transport.CallError]
"""By server id: the call in flight, or the reason why it couldn't be sent."""


class CallResults(NamedTuple):
    """The results of calls, by server id. Each id is in exactly one of these collections."""

    answers: dict[int, Any]
    unresponsive: set[int]
    """Servers that missed the deadline. Their calls can be gathered again."""
    failures: dict[int, transport.CallError]
    interrupted: set[int]
    """Servers whose calls were sent, but not waited for because of Ctrl-C."""


def send(calls: Mapping[int, Call]) -> PendingCalls:
    """Send all these calls, without waiting for answers."""
    sent: dict[int, transport.Pending | transport.CallError] = {}
    for server_id, (remote, name, *args) in calls.items():
        try:
            sent[server_id] = remote.send(name, *args)
        except transport.CallError as failure:
            sent[server_id] = failure
    return sent


def gather(calls: PendingCalls, deadline: Deadline) -> CallResults:
    """Wait for all these calls until the deadline. Failures are returned, not raised."""
    results = CallResults({}, set(), {}, set())
    for server_id, call in calls.items():
        if isinstance(call, transport.CallError):
            results.failures[server_id] = call
            continue
        try:
            results.answers[server_id] = call.wait(deadline)
        except transport.UnresponsiveError:
            results.unresponsive.add(server_id)
        except transport.CallError as failure:
            results.failures[server_id] = failure
        except transport.CallInterruptedError:
            results.interrupted.add(server_id)
    return results


# -- the supervisor ----------------------------------------------------------------------------------------


class Supervisor:
    """Calls servers and clients, and makes sure that those that fail are dead."""

    def __init__(self, members: Membership, timeout: float, report: Callable[[int, str], None]) -> None:
        """Supervise *members* with a *timeout* in seconds. *report* receives the id and a description of each death."""
        self.limit = timeout
        """The current server timeout in seconds."""
        self._members = members
        self._timeout = timeout
        self._report = report
        self._open = selectors.DefaultSelector()  # unlike poll, its cost doesn't grow with the cluster
        self._closed: dict[transport.Remote, ServerEntry | ClientEntry] = {}  # closed locally by a failed call
        self._postponed: set[ServerEntry | ClientEntry] = set()  # see `postpone_report`

    @contextmanager
    def shorter_timeout(self, seconds: float) -> Iterator[None]:
        """Lower the server timeout to *seconds* within a block."""
        previous, self.limit = self.limit, min(seconds, self.limit)
        try:
            yield
        finally:
            self.limit = previous

    # -- servers -------------------------------------------------------------------------------------------

    def ask_servers(self, calls: Mapping[int, tuple[Any, ...]]) -> dict[int, Any]:
        """Call running servers concurrently, and return the answers by server id.

        *calls* maps a server id to a method name and its arguments. Servers that are unreachable, time out or fail are
        reported and killed. Raises CallInterruptedError only after all calls have been sent, and then reports only the
        servers that are known to be dead.
        """
        lost: dict[int, transport.CallError] = {}
        try:
            return self._call_servers(calls, lost)
        finally:
            self.lose(lost)

    def try_servers(
        self, calls: Mapping[int, tuple[Any, ...]]
    ) -> tuple[dict[int, Any], dict[int, transport.CallError]]:
        """Call servers as `ask_servers` does, but return the failures too, and leave them to the caller."""
        lost: dict[int, transport.CallError] = {}
        return self._call_servers(calls, lost), lost

    def _call_servers(
        self, calls: Mapping[int, tuple[Any, ...]], lost: dict[int, transport.CallError]
    ) -> dict[int, Any]:
        """Return the answers, and add the failures to *lost*, where they outlast a CallInterruptedError."""
        answers: dict[int, Any] = {}
        sent = send(self._to_running(calls))
        waited = 0.0
        while sent:
            results = gather(sent, Deadline(self.limit))
            answers |= results.answers
            lost |= results.failures
            if results.interrupted:
                raise transport.CallInterruptedError
            waited += self.limit
            busy = self.probe(results.unresponsive) if results.unresponsive and waited <= self._timeout else set()
            lost |= dict.fromkeys(results.unresponsive - busy, transport.UnresponsiveError())
            sent = {server_id: sent[server_id] for server_id in busy}
        return answers

    def ask_without_killing(
        self, *requests: tuple[Any, ...] | Mapping[int, tuple[Any, ...]], seconds: float = PROBE_SECONDS
    ) -> list[dict[int, Any]]:
        """Query servers for up to *seconds* or until Ctrl-C, and return each request's answers by server id.

        A request is one call for all running servers, or a mapping as in `ask_servers`. A slow server is left out but
        not killed. A server that fails in any other way is reported and killed.
        """
        deadline = Deadline(seconds)
        calls = [one if isinstance(one, Mapping) else dict.fromkeys(self._members.servers, one) for one in requests]
        sent = [send(self._to_running(each)) for each in calls]
        all_results = [gather(calls, deadline) for calls in sent]
        self.lose({server_id: failure for results in all_results for server_id, failure in results.failures.items()})
        return [results.answers for results in all_results]

    def notify_servers(self, calls: Mapping[int, tuple[Any, ...]]) -> None:
        """Call servers as `ask_servers` does, but without waiting. Each one runs its call before any later one."""
        for remote, name, *args in self._to_running(calls).values():
            with suppress(transport.CallError):  # the next call, or `notice_deaths`, reports it
                remote.notify(name, *args)

    def _to_running(self, calls: Mapping[int, tuple[Any, ...]]) -> dict[int, Call]:
        found = {server_id: self._members.servers[server_id].remote for server_id in calls}
        return {server_id: (remote, *calls[server_id]) for server_id, remote in found.items() if remote is not None}

    def probe(self, server_ids: Collection[int]) -> set[int]:
        """Return those of the servers that are alive, though perhaps busy. Raises CallInterruptedError.

        A server is alive if it answers a ping on a new connection (even with a ResourceLimitError) and no write to its
        log exceeds the timeout. If a write is in progress, this waits to find out. With more than `FEW_SERVERS`, a
        server that doesn't answer is also considered alive if it is using or waiting for a CPU.
        """
        activities = (
            {server_id: self._activity(server_id) for server_id in server_ids} if self._has_many_servers() else {}
        )
        limit = min(PROBE_SECONDS, self.limit / 2)
        remotes: dict[int, transport.Remote] = {}
        alive: set[int] = set()
        for server_id in server_ids:
            try:
                server = self._members.servers[server_id]
                assert server.host is not None
                remotes[server_id] = server.host.connect(server.address, limit)
            except transport.ResourceLimitError:
                alive.add(server_id)
            except transport.CallError:
                pass
        try:
            answers = self._ask_probes(remotes, limit, "ping")
            answering = {server_id: remotes[server_id] for server_id in answers}
            answers |= self._ask_probes(answering, self.limit + limit, "is_hung", self.limit)
        finally:
            for remote in remotes.values():
                remote.close()
        alive |= {server_id for server_id, is_hung in answers.items() if not is_hung}
        return alive | {
            server_id for server_id in activities.keys() - answers.keys() if self._is_active(server_id, activities)
        }

    def _has_many_servers(self) -> bool:
        return len(self._members.links) > FEW_SERVERS

    def _is_active(self, server_id: int, before: Mapping[int, tuple[int, bool]]) -> bool:
        """Check whether a server is runnable or has used CPU time since the sample in *before*."""
        (earlier, _), (cpu_time, is_runnable) = before[server_id], self._activity(server_id)
        return is_runnable or cpu_time > earlier

    def _activity(self, server_id: int) -> tuple[int, bool]:
        server = self._members.servers[server_id]
        return server.host.activity(server.pid) if server.host is not None and server.pid else (0, False)

    def _ask_probes(
        self, remotes: Mapping[int, transport.Remote], limit: float, name: str, *args: Any
    ) -> dict[int, Any]:
        """Make one call on each probe connection, and return the answers by server id.

        A ResourceLimitError counts as the answer None. Servers that raise another error are reported and killed.
        """
        sent = send({server_id: (remote, name, *args) for server_id, remote in remotes.items()})
        results = gather(sent, Deadline(limit))
        if results.interrupted:
            raise transport.CallInterruptedError
        failures = results.failures
        exhausted = {
            server_id for server_id, failure in failures.items() if isinstance(failure, transport.ResourceLimitError)
        }
        self.lose({server_id: how for server_id, how in failures.items() if isinstance(how, transport.RemoteError)})
        return results.answers | dict.fromkeys(exhausted)

    # -- clients -------------------------------------------------------------------------------------------

    def ask_client(self, client: ClientEntry, name: str, *args: Any) -> None:
        """Call a client, if it is running, and wait for the answer. A client that does not answer is killed."""
        if client.remote is not None:
            try:
                client.remote.call(name, *args)
            except transport.CallError as failure:
                self.lose_client(client, failure)

    def notify_clients(self, server: int, name: str, *args: Any) -> None:
        """Call all clients of *server* without waiting. Each client runs this call before any later one."""
        for client in self._members.clients.values():
            if server in client.connections and client.remote is not None:
                try:
                    client.remote.notify(name, *args)
                except transport.CallError as failure:
                    self.lose_client(client, failure)

    # -- closed connections --------------------------------------------------------------------------------

    def watch(self, remote: transport.Remote, member: ServerEntry | ClientEntry) -> None:
        """Make `notice_deaths` report *member* when this connection to it or to its watchdog closes."""

        def closing() -> None:  # a selector doesn't report a closed descriptor
            self._open.unregister(remote.descriptor)
            self._closed[remote] = member

        self._open.register(remote.descriptor, selectors.EVENT_READ, (remote, member))
        remote.on_close = closing

    def _unwatch(self, remote: transport.Remote) -> None:
        """Close a connection, and forget it."""
        remote.close()
        self._closed.pop(remote, None)

    def _disconnected(self) -> set[ServerEntry | ClientEntry]:
        """Return the members with a closed connection, without blocking."""
        readable = [key.data for key, _ in self._open.select(0)]  # some have only sent an answer
        return {*(member for remote, member in readable if not remote.alive), *self._closed.values()}

    def close(self) -> None:
        """Close all connections, which makes their processes exit."""
        remotes = [remote for server in self._members.servers.values() for remote in (server.watchdog, server.remote)]
        for remote in (*remotes, *(client.remote for client in self._members.clients.values())):
            if remote is not None:
                remote.close()
        self._open.close()

    # -- deaths --------------------------------------------------------------------------------------------

    def notice_deaths(self, used: Iterable[ServerEntry | ClientEntry] | None = None) -> None:
        """Report the servers and clients that have crashed, and treat them as killed from now on.

        If the members that the next command uses are given as *used*, postponed reports about others keep waiting.
        """
        dead = self._disconnected() | self._postponed
        if used is not None and self._postponed:
            dead -= self._postponed.difference(used)
        for member in sorted(dead, key=lambda member: member.id):
            if isinstance(member, ClientEntry):
                self.lose_client(member, _disconnect_reason(member))
            else:
                self.lose({member.id: _disconnect_reason(member)})
                if member.watchdog is not None and not member.watchdog.alive:
                    self.drop_watchdog(member)

    def kill_unreported(self, member: ServerEntry | ClientEntry, failure: transport.CallError | None) -> None:
        """Kill a member that failed in a batch, and leave the report to `notice_deaths`."""
        if not member.running:
            return
        if isinstance(member, ClientEntry):
            member.loss = failure
            self.kill_client(member)
        else:
            member.loss = None if type(failure) is transport.CallError else failure
            self.kill([member])

    def postpone_report(self, member: ServerEntry | ClientEntry) -> None:
        """Report a member that failed in a discarded batch only when a command uses it, as a serial run would.

        The processes of a lost host are all reported together, so they are not postponed.
        """
        if member.running and not (member.host is not None and member.host.is_lost):
            self._postponed.add(member)

    def is_postponed(self, member: ServerEntry | ClientEntry) -> bool:
        """Return whether a member is dead, and the report waits for a command that uses it."""
        return member in self._postponed

    def lose(self, failures: Mapping[int, transport.CallError]) -> None:
        """Report failed servers, and make sure that they are dead."""
        lost = [server_id for server_id in failures if self._members.servers[server_id].running]
        for server_id in lost:
            server = self._members.servers[server_id]
            self._report(server_id, _describe_loss(server, server.loss or failures[server_id], self.limit))
        if lost:  # it is empty for nearly every command
            self.take_down(lost)

    def lose_reported(self, losses: Mapping[int, str]) -> None:
        """Report and kill the servers that another process found to have failed.

        *losses* maps each server to the cause: "died", "silent" (timed out) or an error message.
        """
        self.lose({server_id: self.diagnose(server_id, how) for server_id, how in losses.items()})

    def diagnose(self, server_id: int, loss: str) -> transport.CallError:
        """Turn another process's report of a lost server into an error, naming any network fault behind it."""
        if loss not in ("died", "silent"):
            return transport.RemoteError(loss)
        server = self._members.servers[server_id]
        if server.running and server.host is not None and (fault := server.host.find_network_fault(server.address)):
            return transport.RemoteError(fault)
        return transport.CallError() if loss == "died" else transport.UnresponsiveError()

    def take_down(self, server_ids: Iterable[int]) -> None:
        """Kill servers, remove their neighbours' links to them, and notify their clients."""
        servers, links = self._members.servers, self._members.links
        gone = [servers[server_id] for server_id in server_ids]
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
        neighbours = sorted(server_id for server_id in lost if servers[server_id].running)
        try:
            self.ask_servers(
                {
                    server_id: ("unlink", tuple(lost[server_id]), self._members.unsent_changes(server_id))
                    for server_id in neighbours
                }
            )
        except transport.CallInterruptedError:
            pass  # all of them have been called
        for server in gone:
            self.notify_clients(server.id, "server_down", server.id)

    def kill(self, servers: Iterable[ServerEntry]) -> None:
        """Ask the watchdogs to kill their servers, concurrently.

        A watchdog that doesn't answer is killed along with its server. After Ctrl-C, the master kills the servers
        itself, and their watchdogs reap them later.
        """
        by_id = {server.id: server for server in servers}
        watchdogs = {server_id: server.watchdog for server_id, server in by_id.items()}
        sent = send(
            {server_id: (watchdog, "kill") for server_id, watchdog in watchdogs.items() if watchdog is not None}
        )
        results = gather(sent, Deadline(self.limit / 2))
        for server_id in sent:
            server = by_id[server_id]
            by_force = server_id in results.interrupted and server.pid
            if by_force and _kill(server, server.pid):
                continue
            if server_id not in results.answers:
                self.drop_watchdog(server)  # also stops any call that it is still running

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
        """Record that a server's process is gone."""
        server.pid, server.loss = 0, None
        self._postponed.discard(server)
        if server.remote is not None:
            self._unwatch(server.remote)
            server.remote = None

    def lose_client(self, client: ClientEntry, failure: transport.CallError, limit: float | None = None) -> None:
        """Report a failed client, and make sure that it is dead. *limit* is the timeout that applied, if unusual."""
        if client.remote is None:
            return
        self._report(client.id, _describe_loss(client, client.loss or failure, limit or self._timeout))
        self._unwatch(client.remote)
        client.remote = None
        client.connections = []
        self._postponed.discard(client)
        self.kill_client(client)

    def kill_client(self, client: ClientEntry) -> None:
        """Kill a client's process, if there is one."""
        pid, client.pid = client.pid, 0  # kill only once, because the id may be reused
        if pid:
            _kill(client, pid)


def _kill(member: ServerEntry | ClientEntry, pid: int) -> bool:
    """Kill one of a member's processes, and return whether it is gone or its host is unreachable."""
    assert member.host is not None
    return member.host.kill(pid, EXIT_TIMEOUT_SECONDS)


def _disconnect_reason(member: ServerEntry | ClientEntry) -> transport.CallError:
    """Return the error that explains why a member's connection closed."""
    if member.loss is not None:
        return member.loss
    return transport.CallError() if member.remote is None or member.remote.alive else member.remote.close_after_hangup()


def _describe_loss(member: ServerEntry | ClientEntry, failure: transport.CallError, limit: float) -> str:
    """Describe a loss for the user. *limit* is the timeout that applied, in seconds."""
    if member.host is not None and member.host.is_lost:
        return f"{member.kind} {member.id} died with its host, {member.host.name}"
    if isinstance(failure, transport.UnresponsiveError):
        return f"{member.kind} {member.id} made no progress for {limit:g} s, and was killed"
    if isinstance(failure, transport.RemoteError):
        return f"{member.kind} {member.id} failed, and was killed: {failure}"
    return f"{member.kind} {member.id} died"
