"""The master's calls to clients."""

from typing import Any

from base.diagnostics import tracing
from base.formats.limits import client_timeout
from base.formats.messages import (
    NoUsableServer,
    NoValue,
    OperationSuccess,
    Refusal,
    StaleAnswers,
    UncertainPut,
    Value,
    WireLosses,
    losses_from_wire,
    outcome_from_wire,
)
from base.rpc import transport
from base.rpc.stubs import CLIENT, Call
from control.language.grammar import CommandError, UncertainPutError
from control.membership import ClientEntry, Membership, ServerEntry, no_usable_server, not_running
from control.supervisor import Supervisor


class ClientCalls:
    """Calls clients, and keeps the master's record of their connections."""

    def __init__(self, members: Membership, supervisor: Supervisor, timeout: float) -> None:
        """*timeout* is how many seconds a client gives a server."""
        self._members = members
        self._supervisor = supervisor
        self._timeout = timeout

    def put(self, client: ClientEntry, key: bytes, value: bytes, timestamp: int) -> OperationSuccess:
        """Have a client put. Raises CommandError, which is an UncertainPutError if the value may be stored."""
        return self._operate(client, Call(CLIENT.exposed_put, key, value, timestamp), timestamp, len(key) + len(value))

    def get(self, client: ClientEntry, key: bytes, timestamp: int) -> OperationSuccess:
        """Have a client get. Raises CommandError."""
        return self._operate(client, Call(CLIENT.exposed_get, key, timestamp), timestamp, len(key))

    def create_connection(self, client: ClientEntry, server_id: int) -> None:
        """Connect a running client to a running server, unless it is already."""
        if server_id in client.connections:
            return
        client.connections.append(server_id)
        shapes = self._members.shapes
        if shapes is not None and shapes.has_shape(client.id, [server_id]):
            self._supervisor.notify_client(client, self._shape_call(client, server_id))
        address = self._members.servers[server_id].address
        self._supervisor.ask_client(client, Call(CLIENT.exposed_create_connection, server_id, address, self._timeout))

    def break_connection(self, client: ClientEntry, server_id: int) -> None:
        """Disconnect a client from a server, if they are connected."""
        if server_id in client.connections:
            client.connections.remove(server_id)
            self._supervisor.ask_client(client, Call(CLIENT.exposed_break_connection, server_id))

    def shape_connection(self, client: ClientEntry, server_id: int) -> None:
        """Tell a client that its link to a server has a new shape."""
        self._supervisor.ask_client(client, self._shape_call(client, server_id))

    def server_up(self, server: ServerEntry) -> None:
        """Send the new address of a server that has restarted to its clients. This waits for no answer."""
        self._supervisor.notify_clients(server.id, Call(CLIENT.exposed_server_up, server.id, server.address))

    def _shape_call(self, client: ClientEntry, server_id: int) -> Call[None]:
        shapes = self._members.shapes
        assert shapes is not None
        return Call(CLIENT.exposed_shape_connection, server_id, *shapes.of_client(client.id, server_id), shapes.seed)

    def _operate(
        self, client: ClientEntry, call: Call[tuple[tuple[Any, ...], WireLosses]], timestamp: int, data_bytes: int
    ) -> OperationSuccess:
        """Call a client's put or get, and report the servers that it found to have failed. Raises CommandError."""
        assert client.remote is not None
        if tracing.on:
            tracing.event("issued", timestamps=[timestamp])
        limit = client_timeout(self._supervisor.limit, len(client.connections), data_bytes)
        if self._members.shapes is not None:
            limit += self._members.shapes.extra_time(client.id, client.connections)
        try:
            outcome, losses = client.remote.call(call, limit)
        except transport.CallError as failure:
            self._supervisor.kill_and_report({client.id: failure})
            error = not_running("client", client.id)
            if call[0] == "put":  # the name of the method
                error = UncertainPutError(f"{error}; uncertain: the value may still appear later", timestamp)
            raise error from failure
        if losses:
            self._supervisor.kill_and_report(self._supervisor.diagnose(losses_from_wire(losses)))
        match outcome_from_wire(outcome):
            case Refusal(reason):
                raise CommandError(reason)
            case UncertainPut(why=why):
                raise UncertainPutError(f"uncertain: {why}; the value may still appear later", timestamp)
            case NoUsableServer():
                raise no_usable_server(client.id, client.connections)
            case answer:
                if isinstance(answer, Value | NoValue | StaleAnswers):
                    first = next(self._members.servers_of(client), None)
                    client.first_server_was_stale = first is not None and answer.server != first.id
                return answer
