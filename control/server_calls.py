"""The master's calls to servers. A method `NAME` here calls `exposed_NAME` in server.py.

The calls of stabilize are in stabilize.py, and those that start and kill a server go to its watchdog (launcher.py and
supervisor.py).
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal

from control.membership import Membership
from control.supervisor import Supervisor


class ServerCalls:
    """Calls servers. One that fails is reported and killed, which a command can see in the membership afterwards."""

    def __init__(self, members: Membership, supervisor: Supervisor) -> None:
        self._members = members
        self._supervisor = supervisor

    def join_server(self, server_id: int, is_gossip_paused: bool) -> None:
        """Send a server that has just started the shapes of its links, and the membership table."""
        self._supervisor.notify_servers(self._shape_calls(server_id))
        call = "join_server", is_gossip_paused, self._members.unsent_changes(server_id)
        self._supervisor.ask_servers({server_id: call})

    def create_connection(self, one: int, other: int) -> None:
        """Tell two servers that their link has been restored."""
        self._ask_both("create_connection", one, other)

    def break_connection(self, one: int, other: int) -> None:
        """Tell two servers that their link has been cut."""
        self._ask_both("break_connection", one, other)

    def shape_connection(self, one: int, other: int) -> None:
        """Tell two servers that their link has a new shape."""
        self._supervisor.ask_servers(self._shape_calls(one, other))

    def print_store(self, server_id: int, with_timestamps: bool) -> Iterator[bytes]:
        """Yield the chunks of a server's store. Raises CommandError if the server fails."""
        call: tuple[object, ...] = "print_store", with_timestamps
        while chunk := self._supervisor.ask_servers({server_id: call}).get(server_id):
            yield chunk
            call = ("next_chunk",)
        self._members.check_server_is_running(server_id)

    def _ask_both(self, method: Literal["create_connection", "break_connection"], one: int, other: int) -> None:
        ends = ((one, other), (other, one))
        self._supervisor.ask_servers({end: (method, (far,), self._members.unsent_changes(end)) for end, far in ends})

    def _shape_calls(self, *server_ids: int) -> dict[int, tuple[object, ...]]:
        """Return the calls that send servers the individual shapes of their links. They got the default at start-up."""
        shapes = self._members.shapes
        calls = {server_id: shapes.server_call(server_id) for server_id in server_ids} if shapes is not None else {}
        return {server_id: call for server_id, call in calls.items() if call is not None}
