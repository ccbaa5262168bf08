"""The master's calls to servers.

The calls of stabilize are in stabilize.py, and those that start and kill a server go to its watchdog (launcher.py and
supervisor.py).
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from base.rpc.stubs import SERVER, Call
from control.membership import Membership
from control.supervisor import Supervisor
from node.protocol.shaping import NO_SHAPE, Shape


class ServerCalls:
    """Calls servers. One that fails is reported and killed, which a command can see in the membership afterwards."""

    def __init__(self, members: Membership, supervisor: Supervisor) -> None:
        self._members = members
        self._supervisor = supervisor

    def join_server(self, server_id: int, is_gossip_paused: bool) -> None:
        """Send a server that has just started the shapes of its links, and the membership table."""
        self._supervisor.notify_servers(self._shape_calls(server_id))
        call = Call(SERVER.exposed_join_server, is_gossip_paused, self._members.unsent_changes(server_id))
        self._supervisor.ask_servers({server_id: call})

    def create_connection(self, one: int, other: int) -> None:
        """Tell two servers that their link has been restored."""
        self._ask_both(SERVER.exposed_create_connection, one, other)

    def break_connection(self, one: int, other: int) -> None:
        """Tell two servers that their link has been cut."""
        self._ask_both(SERVER.exposed_break_connection, one, other)

    def shape_connection(self, one: int, other: int) -> None:
        """Tell two servers that their link has a new shape."""
        self._supervisor.ask_servers(self._shape_calls(one, other))

    @contextmanager
    def unshaped(self, server_id: int, neighbour: int) -> Iterator[None]:
        """Suspend the delay and loss of a server's calls to a neighbour."""

        def send(shape: Shape) -> None:
            call = Call(SERVER.exposed_shape_connection, ((neighbour, *shape),))
            self._supervisor.notify_servers({server_id: call})

        shapes = self._members.shapes
        send(NO_SHAPE)
        try:
            yield
        finally:
            send(shapes.of_server(server_id).get(neighbour, shapes.default) if shapes else NO_SHAPE)

    def print_store(self, server_id: int, with_timestamps: bool) -> Iterator[bytes]:
        """Yield the chunks of a server's store. Raises CommandError if the server fails."""
        call = Call(SERVER.exposed_print_store, with_timestamps)
        while chunk := self._supervisor.ask_servers({server_id: call}).get(server_id):
            yield chunk
            call = Call(SERVER.exposed_next_chunk)
        self._members.check_server_is_running(server_id)

    def _ask_both(self, method: Callable[[tuple[int, ...], bytes], None], one: int, other: int) -> None:
        ends, unsent = ((one, other), (other, one)), self._members.unsent_changes
        self._supervisor.ask_servers({end: Call(method, (far,), unsent(end)) for end, far in ends})

    def _shape_calls(self, *server_ids: int) -> dict[int, Call[None]]:
        """Return the calls that send servers the individual shapes of their links. They got the default at start-up."""
        shapes = self._members.shapes
        return {
            server_id: Call(SERVER.exposed_shape_connection, tuple((other, *shape) for other, shape in links.items()))
            for server_id in server_ids
            if shapes is not None and (links := shapes.of_server(server_id))
        }
