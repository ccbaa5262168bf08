"""Queries for `status`, `versions`, `why` and snapshots. They change no store, and kill nobody for being slow."""

from collections.abc import Callable, Mapping

from base.formats.limits import MAX_VALUE, PROBE_SECONDS
from base.formats.messages import EMPTY_CONTEXT, ServerChanges, SessionState, unpack_brief, unpack_context
from base.rpc import transport
from base.rpc.stubs import CLIENT, SERVER, Call
from base.system.deadline import Deadline
from control.concurrent_calls import gather, send_if_room
from control.language.grammar import CommandError
from control.membership import Membership, Overview
from control.supervisor import Supervisor
from vector_clock import Context, VectorClock


class Inspector:
    """Queries the servers and clients of one run."""

    def __init__(
        self,
        members: Membership,
        supervisor: Supervisor,
        has_gossip: Callable[[], bool],
        gossiped_until: Callable[[], int],
    ) -> None:
        self._members = members
        self._supervisor = supervisor
        self.overview = members.overview
        self.has_gossip = has_gossip
        """Returns False if gossip is off or paused."""
        self.gossiped_until = gossiped_until
        """Returns a timestamp: background gossip has moved no write with a later one."""

    def servers_of(self, client_id: int) -> list[int]:
        """Return a client's running servers in the order in which it tries them."""
        return [server.id for server in self._members.servers_of(self._members.clients[client_id])]

    def status(self) -> Overview:
        """Return the overview, plus each server's context and the servers that it believes it can reach.

        A server that does not answer within `PROBE_SECONDS`, or before Ctrl-C, is left out but not killed.
        """
        self._supervisor.report_deaths_promptly()
        supervisor, links, deadline = self._supervisor, self._members.links, Deadline(PROBE_SECONDS)
        context_queries = supervisor.send_queries(dict.fromkeys(links, Call(SERVER.exposed_context, b"")))
        reachable_queries = supervisor.send_queries(dict.fromkeys(links, Call(SERVER.exposed_reachable)))
        packed = supervisor.await_queries(context_queries, deadline)
        reachable = supervisor.await_queries(reachable_queries, deadline)
        return self.overview()._replace(
            contexts={server_id: unpack_context(context) for server_id, context in packed.items()},
            # A server may not have heard of its newer neighbours yet, but it can reach them.
            reachable={
                server_id: frozenset(others).union(links.get(server_id, ())) for server_id, others in reachable.items()
            },
        )

    def context(self, server_id: int, seconds: float) -> Context | None:
        """Return a server's context, or None if it is not running or does not answer within *seconds*."""
        if server_id not in self._members.links:
            return None
        sent = self._supervisor.send_queries({server_id: Call(SERVER.exposed_context, b"")})
        packed = gather(sent, Deadline(seconds)).answers.get(server_id)
        return None if packed is None else unpack_context(packed)

    def current_values(self, key: bytes) -> dict[int, tuple[bytes, int] | None]:
        """Return the (value, timestamp) of *key* on each server that answers, with None for no value.

        Return nothing if a reply is malformed. The next command will report that server.
        """
        winner = Call(SERVER.exposed_winner, key)
        try:
            return self._supervisor.ask_skipping_slow(dict.fromkeys(self._members.links, winner))
        except transport.CallError:
            return {}

    def sessions(
        self, keys: Mapping[int, tuple[bytes, ...] | None], seconds: float = PROBE_SECONDS
    ) -> dict[int, SessionState]:
        """Return what clients have seen. *keys* maps each client to the keys of interest (None for all).

        A client that is dead or does not answer within *seconds* is left out, and is not killed.
        """
        clients = [client for client in self._members.clients.values() if client.id in keys]
        sent = send_if_room(
            {one.id: (one.remote, Call(CLIENT.exposed_versions, keys[one.id])) for one in clients if one.remote}
        )
        answers = gather(sent, Deadline(seconds)).answers
        return {client_id: SessionState.unpack(packed) for client_id, packed in answers.items()}

    def changes_since(
        self, known: Mapping[int, bytes], max_value_bytes: int, key: bytes | None = None, seconds: float = PROBE_SECONDS
    ) -> dict[int, ServerChanges]:
        """Fetch each server's siblings: of *key*, or of all keys that have one beyond its packed context in *known*.

        A server that takes more than *seconds* for any chunk is left out, and is not killed.
        """
        calls = {one: Call(SERVER.exposed_changes_since, known[one], max_value_bytes, key) for one in known}
        answers = self._supervisor.ask_skipping_slow(calls, seconds)
        found = {
            server_id: ServerChanges(context, VectorClock.unpack(clock), unpack_brief(chunk))
            for server_id, (context, clock, chunk) in answers.items()
        }
        more = {server_id for server_id, changes in found.items() if changes.siblings}
        while more:
            chunks = self._supervisor.ask_skipping_slow(dict.fromkeys(more, Call(SERVER.exposed_next_chunk)), seconds)
            for server_id in more - chunks.keys():
                del found[server_id]  # it timed out; the next call fetches all of this again
            more = {server_id for server_id, chunk in chunks.items() if chunk}
            for server_id in more:
                found[server_id].siblings.extend(unpack_brief(chunks[server_id]))
        return found

    def versions(self, node_id: int, key: bytes | None) -> ServerChanges | SessionState:
        """Return the vector clock and the versions of a server or client, for one key or for all.

        Raises CommandError if it is not running or does not answer within the timeout. It is not killed for that.
        """
        self._supervisor.report_deaths_promptly()
        if node_id not in self._members.clients and node_id not in self._members.servers:
            raise CommandError(f"there is no server or client {node_id}")
        member, seconds = self._members.member(node_id), self._supervisor.limit
        self._members.check_running(member)
        found: ServerChanges | SessionState | None
        if node_id in self._members.clients:
            found = self.sessions({node_id: None if key is None else (key,)}, seconds).get(node_id)
        else:
            found = self.changes_since({node_id: EMPTY_CONTEXT}, MAX_VALUE, key, seconds).get(node_id)
        if found is None:
            raise CommandError(f"{member.kind} {node_id} did not answer")
        return found
